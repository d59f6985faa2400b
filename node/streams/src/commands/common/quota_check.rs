//! Refuses the requests that would add to keys which have reached their quota.
//!
//! A command, a transaction or a script is refused as a whole if a limit was reached at its start, and it has raised the number that this
//! limit applies to. So a counter, a repeated append and an append that trims enough still succeed. A transaction or a script that by
//! itself adds more bytes than a limit allows is always refused, because it could take the room of all other teams.
//!
//! A worker needs a group, a consumer and pending entries, and often stores its result in the transaction that finishes its job. If those
//! were refused, a backlog that fills the quota could never shrink. So they have [reserves](crate::quotas) above the limit.

use std::collections::BTreeMap;

use crate::commands::Command;
use crate::keyspace::Keyspace;
use crate::limits::DATABASES;
use crate::quotas::{QuotaState, Reserve};
use crate::state::State;
use crate::types::blob::Blob;
use crate::types::names::{Key, StreamName};
use crate::types::quota::{QuotaLimit, QuotaPart, QuotaReached, Usage};
use crate::types::refusal::Refusal;

/// The parts of a quota that an operation is checked for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Checked {
    #[default]
    Nothing,
    /// Groups and deliveries.
    Groups,
    Everything,
}

/// Follows the operations of one request.
#[derive(Debug, Default)]
pub(super) struct QuotaCheck {
    /// The quotas of its keys, by their prefixes.
    used: BTreeMap<Blob, Used>,
    /// If the last operation takes work: the prefix of its key, the number of changes before it, and the reserve that it earns.
    taking: Option<(Blob, u64, Reserve)>,
    /// If the last operation is a group read: the bytes that each of its quotas had before it.
    reading: Vec<(Blob, u64)>,
    /// It has had more than one operation.
    is_transaction: bool,
}

/// What a request has done with the keys of one quota.
#[derive(Debug, Default)]
pub(crate) struct Used {
    pub(crate) at_start: Usage,
    /// The least [`Usage::delivery_bytes`] before an operation. A read may use the room that an acknowledgement before it has made.
    least_delivery_bytes: u64,
    /// The most bytes that one group read has added. Its client cannot choose how far the group looks ahead.
    read_bytes: u64,
    checked: Checked,
    /// The first stream to which it may have added.
    stream: Option<StreamName>,
    /// The reserve for data, which it has earned by taking or finishing work.
    pub(crate) reserve: Reserve,
}

pub(crate) fn quota_of<'a>(key: &Key, keyspace: &'a Keyspace) -> Option<(&'a Blob, &'a QuotaState)> {
    if key.db() < DATABASES { keyspace.quotas().find(key.as_bytes()) } else { None }
}

impl Used {
    /// The part that the request has raised without room for that, at a limit which was reached at its start.
    pub(crate) fn exceeded_part(&self, state: &QuotaState, (limit, max): (QuotaLimit, u64)) -> Option<QuotaPart> {
        let (before, after) = (self.at_start.parts(limit), state.usage.parts(limit));
        let finished = self.at_start.delivery_bytes - self.least_delivery_bytes;
        let least = self.at_start - Usage { delivery_bytes: finished, ..Usage::in_memory(finished) };
        let lacks_room = |part: QuotaPart, reserve: Reserve| {
            before.of(part) < after.of(part) && !state.row.has_reserve(least, (limit, max), part, reserve)
        };
        if self.checked == Checked::Everything && lacks_room(QuotaPart::Data, self.reserve) {
            return Some(QuotaPart::Data);
        }
        [QuotaPart::Groups, QuotaPart::Deliveries].into_iter().find(|part| lacks_room(*part, Reserve::Single))
    }
}

impl QuotaCheck {
    /// Must be called before each operation.
    pub(super) fn note(&mut self, operation: &Command, state: &State) {
        let (keyspace, rules) = (&state.keyspace, state.rule_set());
        self.end_operation(keyspace);
        self.is_transaction |= !self.used.is_empty();
        for (position, key) in operation.keys().into_iter().enumerate() {
            let Some((prefix, quota)) = quota_of(key, keyspace) else { continue };
            let first = Used { at_start: quota.usage, least_delivery_bytes: u64::MAX, ..Used::default() };
            let used = self.used.entry(prefix.clone()).or_insert(first);
            used.least_delivery_bytes = used.least_delivery_bytes.min(quota.usage.delivery_bytes);
            let checked = (rules.checked_by_quota)(operation, prefix, keyspace);
            used.checked = used.checked.max(checked);
            if checked != Checked::Nothing && !matches!(operation, Command::WriteValues(_)) {
                used.stream.get_or_insert_with(|| key.clone());
            }
            if checked != Checked::Nothing && matches!(operation, Command::ReadGroup(_)) {
                self.reading.push((prefix.clone(), quota.usage.total.bytes));
            }
            if position == 0 && (rules.takes_work)(operation) {
                let reserve = if operation.moves_within(prefix) { Reserve::Double } else { Reserve::Single };
                self.taking = Some((prefix.clone(), keyspace.change_count(), reserve));
            }
        }
    }

    fn end_operation(&mut self, keyspace: &Keyspace) {
        for (prefix, before) in self.reading.drain(..) {
            if let Some((used, quota)) = self.used.get_mut(&prefix).zip(keyspace.quotas().get(&prefix)) {
                used.read_bytes = used.read_bytes.max(quota.usage.total.bytes.saturating_sub(before));
            }
        }
        // An operation that has found nothing to take does not count.
        if let Some((prefix, changes, reserve)) = self.taking.take()
            && changes < keyspace.change_count()
            && let Some(used) = self.used.get_mut(&prefix)
        {
            used.reserve = reserve;
        }
    }

    /// The refusal at the end of the request.
    pub(super) fn refusal(mut self, state: &State) -> Option<Refusal> {
        self.end_operation(&state.keyspace);
        for (prefix, mut used) in self.used.into_iter().filter(|(_, used)| used.checked != Checked::Nothing) {
            let Some(quota) = state.keyspace.quotas().get(&prefix) else { continue };
            if self.is_transaction {
                // It may store a result besides its move.
                used.reserve = used.reserve.min(Reserve::Single);
                for (limit, value) in quota.row.quota.limits().filter(|(limit, _)| *limit != QuotaLimit::Keys) {
                    if value < (quota.usage - used.at_start).total.of(limit).saturating_sub(used.read_bytes) {
                        let field = format!("the data for the quota of {:?}", String::from_utf8_lossy(&prefix));
                        return Some(Refusal::LimitExceeded { field, limit: value });
                    }
                }
            }
            for (limit, value) in quota.row.quota.reached(used.at_start.total) {
                if let Some(part) = (state.rule_set().exceeded_part)(&used, quota, (limit, value)) {
                    let part = Some(part).filter(|part| *part != QuotaPart::Data);
                    let reached = QuotaReached { prefix, limit, value, stream: used.stream, part };
                    return Some(Refusal::QuotaReached(Box::new(reached)));
                }
            }
        }
        None
    }
}
