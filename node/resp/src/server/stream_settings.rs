//! The parameters of CONFIG SET that change what commands do to streams.
//!
//! They belong to one node, but all replicas must apply a command alike. So the node copies them into the commands of its
//! clients.

use millstream_streams::{Command, NodeSize, References, StreamDefaults, TrimPolicy};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StreamSettings {
    /// `stream-node-max-entries` and `stream-node-max-bytes`.
    pub(crate) node_size: NodeSize,
    /// `stream-idmp-duration` and `stream-idmp-maxsize`.
    pub(crate) defaults: StreamDefaults,
}

impl StreamSettings {
    /// The values before any CONFIG SET.
    pub(crate) const INITIAL: Self = Self { node_size: NodeSize::BLOCK, defaults: StreamDefaults::BUILT_IN };

    /// Copies the settings into a command that depends on them, unless the state machine does the same without them.
    pub(crate) fn copy_into(self, command: &mut Command) {
        let defaults = Some(self.defaults).filter(|defaults| *defaults != StreamDefaults::BUILT_IN);
        match command {
            Command::Append(append) => {
                append.defaults = defaults;
                if let Some(policy) = &mut append.trim {
                    self.copy_into_policy(policy);
                }
            }
            Command::CreateGroup(create) => create.defaults = defaults,
            Command::Trim(trim) => self.copy_into_policy(&mut trim.policy),
            _ => {}
        }
    }

    fn copy_into_policy(self, policy: &mut TrimPolicy) {
        // With DELREF and ACKED, the state machine alone counts single entries against LIMIT, and Redis counts whole nodes.
        let counts_entries = policy.references != References::Keep && policy.limit.is_some_and(|limit| 0 < limit);
        if policy.approximate && (self.node_size != NodeSize::BLOCK || counts_entries) {
            policy.node_size = Some(self.node_size);
            // The default of Redis.
            policy.limit.get_or_insert(match u64::from(self.node_size.entries) {
                0 => 10_000,
                entries => (100 * entries).min(1_000_000),
            });
        }
    }
}
