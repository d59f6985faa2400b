//! The quotas of 0.7.0. They did not bound groups, the expiries of fields, redrives, or the keys that LMOVE creates.

use crate::commands::common::quota_check::{Checked, Used, quota_of};
use crate::commands::{Command, Growth, Scope};
use crate::keyspace::Keyspace;
use crate::quotas::{QuotaState, Reserve};
use crate::types::blob::Blob;
use crate::types::quota::{QuotaLimit, QuotaPart, QuotaReached};

fn is_bound(operation: &Command) -> bool {
    match operation {
        Command::WriteValues(write) => write.may_grow || 1 < write.keys.len(),
        Command::Redrive(_) | Command::RunScheduled(_) => false,
        _ => matches!(operation.scope(), Scope::Keys(_)) && operation.growth() == Growth::Unbounded,
    }
}

pub(super) fn checked(operation: &Command, prefix: &Blob, _: &Keyspace) -> Checked {
    if is_bound(operation) && !operation.moves_within(prefix) { Checked::Everything } else { Checked::Nothing }
}

pub(super) fn takes_work(operation: &Command) -> bool {
    operation.takes_work() && !matches!(operation, Command::Redrive(_))
}

pub(super) fn reached(operation: &Command, keyspace: &Keyspace) -> Option<QuotaReached> {
    if !is_bound(operation) {
        return None;
    }
    operation.keys().into_iter().find_map(|key| {
        let (prefix, state) = quota_of(key, keyspace)?;
        let (limit, value) = state.reached().find(|(limit, _)| match limit {
            QuotaLimit::Bytes => true,
            QuotaLimit::Memory => !matches!(operation, Command::Append(_)),
            QuotaLimit::Keys => keyspace.properties(key).is_none(),
        })?;
        Some(QuotaReached::new(prefix, limit, value))
    })
}

pub(super) fn exceeded_part(used: &Used, state: &QuotaState, (limit, max): (QuotaLimit, u64)) -> Option<QuotaPart> {
    let before = used.at_start.total.of(limit);
    let base = max.max(state.row.initial_usage.of(limit));
    let is_within_reserve = used.reserve != Reserve::None && before < base + base.div_ceil(5);
    (before < state.usage.total.of(limit) && !is_within_reserve).then_some(QuotaPart::Data)
}
