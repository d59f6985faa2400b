//! The parameters of CONFIG SET that change what commands do to streams.
//!
//! They belong to one node, but all replicas must apply a command alike. So the node copies them into the commands of its
//! clients.

use minicbor::{Decode, Encode};

use super::config::StreamDefaults;
use super::node_size::NodeSize;
use super::references::References;
use super::trim::TrimPolicy;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct StreamSettings {
    /// `stream-node-max-entries` and `stream-node-max-bytes`.
    #[n(0)]
    pub node_size: NodeSize,
    /// `stream-idmp-duration` and `stream-idmp-maxsize`.
    #[n(1)]
    pub defaults: StreamDefaults,
}

impl StreamSettings {
    /// The values before any CONFIG SET.
    pub const INITIAL: Self = Self { node_size: NodeSize::BLOCK, defaults: StreamDefaults::BUILT_IN };

    pub(crate) fn copy_into_policy(self, policy: &mut TrimPolicy) {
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
