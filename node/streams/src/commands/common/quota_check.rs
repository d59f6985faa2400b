//! Refuses the requests that would add to keys which have reached their quota.
//!
//! A command, a transaction or a script is refused as a whole if a limit was reached at its start, and it has raised the number that this
//! limit applies to. So a counter, a repeated append and an append that trims enough still succeed.
//!
//! A worker often stores its result in the transaction that finishes its job. If that were refused, a backlog that fills the quota
//! could never shrink. So a request that also takes or finishes work has a reserve above the limit.

use std::collections::BTreeMap;

use super::apply::{Context, Stop};
use crate::commands::values::{KeyWrite, ListWrite, SetWrite, SortedSetWrite, ValueWrite};
use crate::commands::{Append, Command, Growth, NewId, Reply, Scope};
use crate::keyspace::Keyspace;
use crate::limits::DATABASES;
use crate::quotas::{QuotaState, matched_part};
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
}

#[derive(Debug, Default)]
struct Used {
    at_start: QuotaUsage,
    may_have_added: bool,
    /// The first stream to which it may have added.
    stream: Option<StreamName>,
    has_taken_work: bool,
}

fn quota_of<'a>(key: &Key, keyspace: &'a Keyspace) -> Option<(&'a Blob, &'a QuotaState)> {
    if key.db() < DATABASES { keyspace.quotas().find(key.as_bytes()) } else { None }
}

impl QuotaCheck {
    /// Must be called before each operation.
    pub(super) fn note(&mut self, operation: &Command, keyspace: &Keyspace) {
        self.end_operation(keyspace);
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

impl Command {
    /// Returns true for an operation of a client that can add data. Timers and undos are never refused.
    fn is_bound_by_quotas(&self) -> bool {
        match self {
            // RENAME and SMOVE add nothing to the cluster, but can move data to another prefix.
            Command::WriteValues(write) => write.may_grow || 1 < write.keys.len(),
            Command::Redrive(_) | Command::RunScheduled(_) => false,
            _ => matches!(self.scope(), Scope::Keys(_)) && self.growth() == Growth::Unbounded,
        }
    }

    /// Returns true for an LMOVE between keys with this prefix, by which the worker of a list takes a job.
    fn moves_within(&self, prefix: &Blob) -> bool {
        let Command::WriteValues(write) = self else { return false };
        matches!(write.operation, ValueWrite::List(ListWrite::Move { .. }))
            && write.keys.iter().all(|key| matched_part(key.as_bytes()).starts_with(prefix))
    }

    /// Returns true for the operations with which workers take or finish jobs. Trims are none, because producers send them.
    fn takes_work(&self) -> bool {
        match self {
            Command::Ack(_) | Command::AckAndDelete(_) | Command::Settle(_) | Command::Nack(_) => true,
            Command::DeleteEntries(_) | Command::DeleteStream(_) => true,
            Command::WriteValues(write) => match &write.operation {
                ValueWrite::List(ListWrite::Pop(..) | ListWrite::PopFirst(..) | ListWrite::Move { .. })
                | ValueWrite::Set(SetWrite::Pop(_) | SetWrite::Move(_))
                | ValueWrite::SortedSet(SortedSetWrite::Pop(..) | SortedSetWrite::PopFirst(..))
                | ValueWrite::Key(KeyWrite::Rename { .. }) => true,
                operation => !operation.removed_names().is_empty(),
            },
            _ => false,
        }
    }

    /// A limit that is reached, and that this operation could exceed further.
    pub(crate) fn reached_quota(&self, keyspace: &Keyspace) -> Option<QuotaReached> {
        if keyspace.quotas().is_empty() || !self.is_bound_by_quotas() {
            return None;
        }
        self.keys().into_iter().find_map(|key| {
            let (prefix, state) = quota_of(key, keyspace)?;
            let (limit, value) = state.row.quota.reached(state.usage).find(|(limit, _)| match limit {
                QuotaLimit::Bytes => true,
                QuotaLimit::Memory => !matches!(self, Command::Append(_)),
                QuotaLimit::Keys => keyspace.properties(key).is_none(),
            })?;
            Some(QuotaReached { prefix: prefix.clone(), limit, value, stream: None })
        })
    }

    /// Applies the command in a cluster that has quotas.
    #[inline(never)]
    pub(super) fn apply_within_quotas(&self, context: &mut Context<'_>) -> Result<Reply, Stop> {
        let apply = context.state.rule_set().apply;
        // A transaction or a script is checked at its end.
        let reached = if context.full_streams.is_some() { None } else { self.reached_quota(&context.state.keyspace) };
        let Some(reached) = reached else { return apply(self, context) };
        // The usual append certainly adds data, and producers repeat it, so it is refused without an attempt.
        if let Command::Append(append) = self
            && let Append {
                id: NewId::Auto, no_create: false, trim: None, idempotency: None, if_key_last_id: None, ..
            } = append
        {
            let reached = QuotaReached { stream: Some(append.stream.clone()), ..reached };
            return Err(Refusal::QuotaReached(Box::new(reached)).into());
        }
        context.undone_if_refused(|context| {
            let mut check = QuotaCheck::default();
            check.note(self, &context.state.keyspace);
            let reply = apply(self, context)?;
            check.refusal(&context.state.keyspace).map_or(Ok(reply), |refusal| Err(refusal.into()))
        })
    }
}
