//! Gives the stored settings the defaults of 0.8.0.
//!
//! Earlier releases stored a default like a value that a client had named, so each such value counts as a default.

use std::ops::Bound::Unbounded;

use super::Keyspace;
use super::defaults::Defaults;
use crate::stream::config::{Retention, StreamConfig};
use crate::stream::group::policy::Policy;
use crate::stream::references::References;
use crate::types::blob::Blob;

impl Keyspace {
    /// Retentions spare what groups need, policies get a backoff, and streams remember as many idempotency keys as new ones do.
    /// `keys_max_before` is the earlier default of that number, and `index` the log index. It visits each stream and each group.
    pub(crate) fn adopt_new_defaults(&mut self, keys_max_before: u32, index: u64) {
        let keys_max = self.built_in.idempotency_keys_max;
        let names: Vec<_> = self.streams_from(Unbounded).map(|(name, _)| name.clone()).collect();
        for name in &names {
            let Some(mut stream) = self.stream_mut(name) else { continue };
            let mut config = StreamConfig { retention: sparing(stream.config().retention), ..*stream.config() };
            if config.idempotency_keys_max == keys_max_before {
                config.idempotency_keys_max = keys_max;
            }
            stream.set_config(config);
            let mut policies = Vec::new();
            for (name, group) in &stream.groups {
                let without_backoff = group.policy().filter(|policy| policy.backoff.is_none());
                policies
                    .extend(without_backoff.map(|policy| (name.clone(), Policy::with_default_backoff(policy.clone()))));
            }
            for (name, policy) in policies {
                if let Some((_, group)) = stream.with_group(&name) {
                    // Only other fields for keys or tenants can be refused.
                    let _ = group.store_policy(Some(&policy));
                }
            }
            if stream.schedule.is_some() {
                stream.schedule_mut().date_moves_by_last_ticks();
            }
            stream.touch(index);
        }

        let first = Blob::from("");
        let patterns = self.defaults.iter_from(&first).map(|(pattern, it)| (pattern.clone(), it.clone()));
        for (pattern, defaults) in patterns.collect::<Vec<_>>() {
            self.defaults.set(&pattern, Some(Defaults { retention: defaults.retention.map(sparing), ..defaults }));
        }
    }
}

fn sparing(retention: Retention) -> Retention {
    if retention.has_limit() && retention.references == References::Keep {
        Retention { references: References::Spare, ..retention }
    } else {
        retention
    }
}
