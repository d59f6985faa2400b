//! What each command means for a quota, and the check of a command that is not part of a transaction.

use std::collections::BTreeMap;

use super::apply::{Context, Stop};
use super::quota_check::{QuotaCheck, quota_of};
use crate::commands::values::{KeyWrite, ListWrite, SetWrite, SortedSetWrite, ValueWrite};
use crate::commands::{Append, Command, Growth, NewId, Outcome, Reply, Scope};
use crate::encoding::block::BlockError;
use crate::keyspace::Keyspace;
use crate::quotas::matched_part;
use crate::types::blob::Blob;
use crate::types::names::StreamName;
use crate::types::quota::{QuotaLimit, QuotaReached};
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

impl Command {
    /// Returns true for an operation of a client that can add data. Timers and undos are never refused.
    pub(super) fn is_bound_by_quotas(&self) -> bool {
        match self {
            // RENAME and SMOVE add nothing to the cluster, but can move data to another prefix.
            Command::WriteValues(write) => write.may_grow || 1 < write.keys.len(),
            Command::Redrive(_) | Command::RunScheduled(_) => false,
            _ => matches!(self.scope(), Scope::Keys(_)) && self.growth() == Growth::Unbounded,
        }
    }

    /// Returns true for an LMOVE between keys with this prefix, by which the worker of a list takes a job.
    pub(super) fn moves_within(&self, prefix: &Blob) -> bool {
        let Command::WriteValues(write) = self else { return false };
        matches!(write.operation, ValueWrite::List(ListWrite::Move { .. }))
            && write.keys.iter().all(|key| matched_part(key.as_bytes()).starts_with(prefix))
    }

    /// Returns true for the operations with which workers take or finish jobs. Trims are none, because producers send them.
    pub(super) fn takes_work(&self) -> bool {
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
