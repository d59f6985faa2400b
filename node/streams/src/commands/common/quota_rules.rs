//! What each command means for a quota, and the check of a command that is not part of a transaction.

use std::collections::BTreeMap;

use super::apply::{Context, Stop};
use super::quota_check::{Checked, QuotaCheck, quota_of};
use crate::commands::values::{FieldWrite, KeyWrite, ListWrite, SetWrite, SortedSetWrite, ValueWrite};
use crate::commands::{Append, Command, NewId, Outcome, Reply, Scope};
use crate::encoding::block::BlockError;
use crate::keyspace::Keyspace;
use crate::quotas::{Reserve, matched_part};
use crate::types::blob::Blob;
use crate::types::names::StreamName;
use crate::types::quota::{QuotaLimit, QuotaPart, QuotaReached};
use crate::types::refusal::Refusal;

/// The streams for which a quota has refused an append, in a batch that continues after errors.
#[derive(Default)]
pub(crate) struct RefusedAppends(BTreeMap<StreamName, Refusal>);

impl RefusedAppends {
    /// Runs an operation, unless it appends to such a stream. A smaller entry might fit, and would overtake the one that its producer
    /// repeats.
    #[inline(never)]
    pub(crate) fn run_in_order(
        &mut self,
        operation: &Command,
        context: &mut Context<'_>,
    ) -> Result<Outcome, BlockError> {
        let Command::Append(append) = operation else { return operation.run(context) };
        if let Some(refusal) = self.0.get(&append.stream) {
            return Ok(Err(refusal.clone()));
        }
        let outcome = operation.run(context)?;
        if let Err(refusal @ Refusal::QuotaReached(_)) = &outcome {
            self.0.insert(append.stream.clone(), refusal.clone());
        }
        Ok(outcome)
    }
}

impl Keyspace {
    /// Returns true if the quota of a stream has used up its reserve for groups or for deliveries.
    #[inline]
    pub(crate) fn lacks_room_for(&self, part: QuotaPart, stream: &StreamName) -> bool {
        !self.quotas().is_empty()
            && self.quotas().counts_everything
            && quota_of(stream, self).is_some_and(|(_, state)| state.exhausted(part, Reserve::Single).next().is_some())
    }

    /// The bytes of memory that a stream may add before its quota reaches a limit. `None`: there is no such limit.
    #[inline]
    pub(crate) fn room_in_quota(&self, stream: &StreamName) -> Option<u64> {
        if self.quotas().is_empty() || !self.quotas().counts_everything {
            return None;
        }
        let (_, state) = quota_of(stream, self)?;
        let sizes = state.row.quota.limits().filter(|(limit, _)| *limit != QuotaLimit::Keys);
        sizes.map(|(limit, max)| max.saturating_sub(state.usage.total.of(limit))).min()
    }

    /// Returns true if dead letters must wait for room in the quota of their stream. A group can fail the same entries again and again.
    pub(crate) fn lacks_room_for_dead_letters(&self, stream: &StreamName) -> bool {
        if !self.quotas().counts_everything {
            return false;
        }
        let Some((_, state)) = quota_of(stream, self) else { return false };
        let mut limits = state.exhausted(QuotaPart::Data, Reserve::Double);
        limits.any(|(limit, _)| limit == QuotaLimit::Bytes || self.stream(stream).is_none())
    }
}

impl Command {
    /// A command on keys is checked for everything unless it is listed here. Undos and the other commands of nodes are never refused.
    fn checked_by_quotas(&self) -> Checked {
        match self {
            // RENAME and SMOVE add nothing to the cluster, but can move data to another prefix.
            Command::WriteValues(write) if write.may_grow || 1 < write.keys.len() => Checked::Everything,
            Command::WriteValues(write) => match write.operation {
                ValueWrite::Field(FieldWrite::Expire(..) | FieldWrite::GetAndExpire(..)) => Checked::Everything,
                // The expiry of a key takes a few bytes once, and is a way out of a full quota.
                _ => Checked::Nothing,
            },
            Command::ReadGroup(_) | Command::Claim(_) | Command::AutoClaim(_) => Checked::Groups,
            Command::Settle(_) | Command::Nack(_) => Checked::Groups,
            Command::CreateConsumer(_) | Command::SetPolicy(_) | Command::SetGroupPosition(_) => Checked::Groups,
            Command::Ack(_) | Command::AckAndDelete(_) | Command::Trim(_) | Command::EraseKey(_) => Checked::Nothing,
            Command::DeleteEntries(_) | Command::DeleteStream(_) => Checked::Nothing,
            Command::DeleteGroup(_) | Command::DeleteConsumer(_) => Checked::Nothing,
            // The entries are counted already.
            Command::RunScheduled(_) => Checked::Nothing,
            _ if matches!(self.scope(), Scope::Keys(_)) => Checked::Everything,
            _ => Checked::Nothing,
        }
    }

    /// The parts that the operation is checked for in the quota with this prefix. A move to an existing list of the prefix adds no data.
    pub(crate) fn checked_by_quota(&self, prefix: &Blob, keyspace: &Keyspace) -> Checked {
        if self.moves_within(prefix) && self.keys().into_iter().all(|key| keyspace.properties(key).is_some()) {
            return Checked::Nothing;
        }
        self.checked_by_quotas()
    }

    /// Returns true for an LMOVE between keys with this prefix, by which the worker of a list takes a job.
    pub(crate) fn moves_within(&self, prefix: &Blob) -> bool {
        let Command::WriteValues(write) = self else { return false };
        matches!(write.operation, ValueWrite::List(ListWrite::Move { .. }))
            && write.keys.iter().all(|key| matched_part(key.as_bytes()).starts_with(prefix))
    }

    /// Returns true for the operations with which workers take or finish jobs. Trims are none, because producers send them.
    pub(crate) fn takes_work(&self) -> bool {
        match self {
            Command::Ack(_) | Command::AckAndDelete(_) | Command::Settle(_) | Command::Nack(_) => true,
            Command::DeleteEntries(_) | Command::DeleteStream(_) | Command::Redrive(_) => true,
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
        let checked = self.checked_by_quotas();
        if checked == Checked::Nothing {
            return None;
        }
        self.keys().into_iter().find_map(|key| {
            let (prefix, state) = quota_of(key, keyspace)?;
            let (limit, value) = if checked == Checked::Groups {
                let parts = [QuotaPart::Groups, QuotaPart::Deliveries];
                parts.into_iter().find_map(|part| state.exhausted(part, Reserve::Single).next())?
            } else {
                let is_plain_append = matches!(self, Command::Append(Append { idempotency: None, .. }));
                state.reached().find(|(limit, _)| match limit {
                    QuotaLimit::Bytes => true,
                    QuotaLimit::Memory if !is_plain_append => true,
                    QuotaLimit::Memory | QuotaLimit::Keys => keyspace.properties(key).is_none(),
                })?
            };
            Some(QuotaReached::new(prefix, limit, value))
        })
    }

    /// Applies the command in a cluster that has quotas.
    #[inline(never)]
    pub(super) fn apply_within_quotas(&self, context: &mut Context<'_>) -> Result<Reply, Stop> {
        let (apply, reached_quota) = (context.state.rule_set().apply, context.state.rule_set().reached_quota);
        // A transaction or a script is checked at its end.
        let reached = if context.full_streams.is_some() { None } else { reached_quota(self, &context.state.keyspace) };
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
            check.note(self, context.state);
            let reply = apply(self, context)?;
            check.refusal(context.state).map_or(Ok(reply), |refusal| Err(refusal.into()))
        })
    }
}
