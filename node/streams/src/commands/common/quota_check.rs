//! Refuses the requests that would add to keys which have reached their quota.
//!
//! A command, a transaction or a script is refused as a whole if a limit was reached at its start, and it has raised the number that this
//! limit applies to. So a counter, a repeated append and an append that trims enough still succeed. A transaction or a script that by
//! itself adds more bytes than a limit allows is always refused, because it could take the room of all other teams.
//!
//! A worker often stores its result in the transaction that finishes its job. If that were refused, a backlog that fills the quota
//! could never shrink. So a request that also takes or finishes work has a reserve above the limit.

use std::collections::BTreeMap;

use crate::commands::Command;
use crate::keyspace::Keyspace;
use crate::limits::DATABASES;
use crate::quotas::QuotaState;
use crate::types::blob::Blob;
use crate::types::names::{Key, StreamName};
use crate::types::quota::{QuotaLimit, QuotaReached, QuotaUsage};
use crate::types::refusal::Refusal;

/// The reserve is a fifth of the limit. It is bounded, because a worker may add more than it removes.
const RESERVE_DIVISOR: u64 = 5;

/// Follows the operations of one request.
#[derive(Debug, Default)]
pub(super) struct QuotaCheck {
    /// The quotas of its keys, by their prefixes.
    used: BTreeMap<Blob, Used>,
    /// If the last operation takes work: the prefix of its key, and the number of changes before it.
    taking: Option<(Blob, u64)>,
    /// It has had more than one operation.
    is_transaction: bool,
}

#[derive(Debug, Default)]
struct Used {
    at_start: QuotaUsage,
    may_have_added: bool,
    /// The first stream to which it may have added.
    stream: Option<StreamName>,
    has_taken_work: bool,
}

pub(super) fn quota_of<'a>(key: &Key, keyspace: &'a Keyspace) -> Option<(&'a Blob, &'a QuotaState)> {
    if key.db() < DATABASES { keyspace.quotas().find(key.as_bytes()) } else { None }
}

impl QuotaCheck {
    /// Must be called before each operation.
    pub(super) fn note(&mut self, operation: &Command, keyspace: &Keyspace) {
        self.end_operation(keyspace);
        self.is_transaction |= !self.used.is_empty();
        for (position, key) in operation.keys().into_iter().enumerate() {
            let Some((prefix, state)) = quota_of(key, keyspace) else { continue };
            let used = self.used.entry(prefix.clone()).or_insert(Used { at_start: state.usage, ..Used::default() });
            if operation.is_bound_by_quotas() && !operation.moves_within(prefix) {
                used.may_have_added = true;
                if !matches!(operation, Command::WriteValues(_)) {
                    used.stream.get_or_insert_with(|| key.clone());
                }
            }
            if position == 0 && operation.takes_work() {
                self.taking = Some((prefix.clone(), keyspace.change_count()));
            }
        }
    }

    /// An operation that has found nothing to take does not count.
    fn end_operation(&mut self, keyspace: &Keyspace) {
        if let Some((prefix, changes)) = self.taking.take()
            && changes < keyspace.change_count()
            && let Some(used) = self.used.get_mut(&prefix)
        {
            used.has_taken_work = true;
        }
    }

    /// The refusal at the end of the request.
    pub(super) fn refusal(mut self, keyspace: &Keyspace) -> Option<Refusal> {
        self.end_operation(keyspace);
        for (prefix, used) in self.used.into_iter().filter(|(_, used)| used.may_have_added) {
            let Some(state) = keyspace.quotas().get(&prefix) else { continue };
            for (limit, value) in state.row.quota.limits().filter(|(limit, _)| *limit != QuotaLimit::Keys) {
                if self.is_transaction && value < state.usage.of(limit).saturating_sub(used.at_start.of(limit)) {
                    let field = format!("the data for the quota of {:?}", String::from_utf8_lossy(&prefix));
                    return Some(Refusal::LimitExceeded { field, limit: value });
                }
            }
            for (limit, value) in state.row.quota.reached(used.at_start) {
                let before = used.at_start.of(limit);
                // A quota is often set when the backlog is already much larger.
                let base = value.max(state.row.initial_usage.of(limit));
                let is_within_reserve = used.has_taken_work && before < base + base.div_ceil(RESERVE_DIVISOR);
                if before < state.usage.of(limit) && !is_within_reserve {
                    let reached = QuotaReached { prefix, limit, value, stream: used.stream };
                    return Some(Refusal::QuotaReached(Box::new(reached)));
                }
            }
        }
        None
    }
}
