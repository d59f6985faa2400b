use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::common::apply::{Apply, Context, Stop};
use super::common::conditions;
pub use super::common::guard::Guard;
use super::common::nesting::{decode_operation_results, decode_operations};
use super::common::quota_rules::RefusedAppends;
use super::common::transaction_memory::TransactionMemory;
use super::{Command, Outcome, Reply};
use crate::encoding::block::BlockError;
use crate::encoding::digest::Summary;
use crate::limits::{BATCH_GUARDS_MAX, BATCH_IDS_MAX, BATCH_OPERATIONS_MAX};
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Applies several commands and queries as one log entry, without other commands between them (MULTI, EXEC, WATCH).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// 1 to [`BATCH_OPERATIONS_MAX`](crate::limits::BATCH_OPERATIONS_MAX) operations, applied in this order: commands
    /// on streams and groups, and queries, but no batches and no commands on sessions, nodes or the cluster. Together
    /// they contain at most [`BATCH_IDS_MAX`](crate::limits::BATCH_IDS_MAX) ids and examine at most
    /// [`WORK_MAX`](crate::limits::WORK_MAX) entries, groups and consumers; after that, operations return, deliver
    /// and trim nothing more. A [transaction](BatchMode::Transaction) may have any number of operations and ids.
    pub operations: Vec<Command>,
    /// 0 to [`BATCH_GUARDS_MAX`](crate::limits::BATCH_GUARDS_MAX) conditions. If one does not hold, no operation is
    /// applied.
    pub guards: Vec<Guard>,
    pub mode: BatchMode,
}

/// What happens to the other operations if one is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BatchMode {
    /// None is applied: the batch is refused with [`OperationRefused`](crate::Refusal::OperationRefused). A
    /// [`Settle`](crate::Settle) counts as refused unless all its settlements are accepted.
    AllOrNothing,
    /// The others are applied.
    ContinueOnError,
    /// The others are applied, unless the operation has reached a limit that Redis does not have: see
    /// [`Command::reached_limit`]. Then none is applied, as with `AllOrNothing` (EXEC).
    Transaction {
        /// The indexes of the reads whose client wants more than [`COUNT_MAX`](crate::limits::COUNT_MAX) entries or rows, in
        /// ascending order.
        wants_more: Vec<u32>,
    },
}

/// A batch in the log. [`BatchMode::Transaction`] is `ContinueOnError` with an additional field, so a leader of an earlier version
/// can decode the transactions that other nodes send to it.
#[derive(Decode)]
struct EncodedBatch {
    #[n(0)]
    #[cbor(decode_with = "decode_operations")]
    operations: Vec<Command>,
    #[n(1)]
    guards: Vec<Guard>,
    #[n(2)]
    mode: u32,
    #[n(3)]
    wants_more: Option<Vec<u32>>,
}

const ALL_OR_NOTHING: u32 = 0;
const CONTINUE_ON_ERROR: u32 = 1;

impl<C> Encode<C> for Batch {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, context: &mut C) -> Result<(), encode::Error<W::Error>> {
        let fields = if matches!(self.mode, BatchMode::Transaction { .. }) { 4 } else { 3 };
        e.array(fields)?.encode_with(&self.operations, context)?.encode_with(&self.guards, context)?;
        match &self.mode {
            BatchMode::AllOrNothing => e.u32(ALL_OR_NOTHING)?,
            BatchMode::ContinueOnError => e.u32(CONTINUE_ON_ERROR)?,
            BatchMode::Transaction { wants_more } => e.u32(CONTINUE_ON_ERROR)?.encode_with(wants_more, context)?,
        };
        Ok(())
    }
}

impl<'b, C> Decode<'b, C> for Batch {
    fn decode(d: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        let EncodedBatch { operations, guards, mode, wants_more } = d.decode_with(context)?;
        let mode = match (mode, wants_more) {
            (ALL_OR_NOTHING, None) => BatchMode::AllOrNothing,
            (CONTINUE_ON_ERROR, None) => BatchMode::ContinueOnError,
            (CONTINUE_ON_ERROR, Some(wants_more)) => BatchMode::Transaction { wants_more },
            _ => return Err(decode::Error::message("unknown mode of a batch")),
        };
        Ok(Batch { operations, guards, mode })
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Batched {
    /// The outcome of each operation, in the same order. All are replies in mode [`BatchMode::AllOrNothing`].
    #[n(0)]
    #[cbor(decode_with = "decode_operation_results")]
    pub results: Vec<Outcome>,
}

impl Apply for Batch {
    type Reply = Batched;

    fn keys(&self) -> Vec<&StreamName> {
        self.guards.iter().map(Guard::key).collect()
    }

    fn byte_len(&self) -> usize {
        self.operations.iter().map(Command::byte_len_in_batch).sum()
    }

    fn check(&self) -> Result<(), Refusal> {
        if self.operations.is_empty() {
            return Err(Refusal::invalid("operations", "at least one operation is needed"));
        }
        let has_counts = !matches!(self.mode, BatchMode::Transaction { .. });
        if has_counts {
            Refusal::check_limit("operations", self.operations.len() as u64, BATCH_OPERATIONS_MAX as u64)?;
        }
        Refusal::check_limit("guards", self.guards.len() as u64, BATCH_GUARDS_MAX as u64)?;
        for (operation, n) in self.operations.iter().zip(0..) {
            if !operation.is_operation() {
                let problem = format!("{} cannot stand in a batch", operation.name());
                return Err(Refusal::invalid(&format!("operations[{n}]"), problem));
            }
            // With `ContinueOnError`, an invalid operation is refused on its own. Otherwise it refuses the batch before
            // anything is applied.
            if self.mode == BatchMode::AllOrNothing {
                operation.check().map_err(|refusal| refusal.of_operation(n))?;
            }
        }
        if has_counts { Refusal::check_limit("operations.ids", self.ids(), BATCH_IDS_MAX) } else { Ok(()) }
    }

    fn ids(&self) -> u64 {
        self.operations.iter().map(Command::ids).sum()
    }

    fn summarize(&self, reply: &Batched, summary: &mut Summary) {
        for (operation, result) in self.operations.iter().zip(&reply.results) {
            operation.summarize_outcome(result, summary);
        }
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Batched, Stop> {
        if self.mode != BatchMode::ContinueOnError && context.state.rule_set().checks_conditions {
            conditions::check_repetition(&self.operations, context.state, context.unix_ms())?;
        }
        context.state.check_guards(&self.guards, context.now_ms)?;
        match &self.mode {
            BatchMode::AllOrNothing => {
                context.undone_if_refused(|context| context.within_capacities(|context| self.all_or_nothing(context)))
            }
            BatchMode::Transaction { wants_more } if self.cannot_be_refused(context) => {
                self.transaction(wants_more, context)
            }
            BatchMode::Transaction { wants_more } => {
                context.undone_if_refused(|context| self.transaction(wants_more, context))
            }
            // A node of 0.3.0 sends its transactions in this mode. The effects of a trial must not depend on a shared budget.
            BatchMode::ContinueOnError if context.scripts.is_some() => {
                context.undone_if_refused(|context| self.transaction(&[], context))
            }
            BatchMode::ContinueOnError => self.continue_on_error(context),
        }
    }

    fn delivered<'a>(&'a self, reply: &'a Batched) -> Vec<(&'a StreamName, &'a [EntryId])> {
        delivered(&self.operations, &reply.results)
    }
}

/// The returned entries of several commands, in their order.
pub(super) fn delivered<'a>(commands: &'a [Command], results: &'a [Outcome]) -> Vec<(&'a StreamName, &'a [EntryId])> {
    let done = commands.iter().zip(results);
    done.filter_map(|(command, result)| Some(command.delivered(result.as_ref().ok()?))).flatten().collect()
}

impl Command {
    /// Returns true if the limit on the memory of values applies to this operation.
    pub fn may_add_values(&self) -> bool {
        matches!(self, Command::WriteValues(write) if write.may_grow)
    }
}

impl Batch {
    /// Returns true if only a [transaction](BatchMode::Transaction) may have so many operations or ids.
    pub(crate) fn exceeds_counts(operations: &[Command]) -> bool {
        BATCH_OPERATIONS_MAX < operations.len() || BATCH_IDS_MAX < operations.iter().map(Command::ids).sum()
    }

    /// Returns true for the usual transaction of appends and acknowledgements, which then needs no clone of the key space.
    fn cannot_be_refused(&self, context: &Context<'_>) -> bool {
        let is_plain = |it: &Command| matches!(it, Command::Append(_) | Command::Ack(_)) && !it.may_reach_limit();
        context.effects.is_none()
            && !context.state.keyspace.may_have_capacities()
            && self.operations.iter().all(is_plain)
    }

    /// As in Redis, the limit on the memory of values refuses the whole batch if it is exceeded at the start.
    fn continue_on_error(&self, context: &mut Context<'_>) -> Result<Batched, Stop> {
        let ignored_before = context.ignores_memory_limit;
        let checks_memory = !ignored_before && self.operations.iter().any(Command::may_add_values);
        if checks_memory && context.state.is_out_of_memory() {
            return Err(Refusal::OutOfMemory.into());
        }
        let memory = checks_memory.then(|| TransactionMemory::begin(context.state));
        context.ignores_memory_limit = true;
        let mut refused = RefusedAppends::default();
        let run = |each: &Command| match memory {
            Some(memory) if each.may_add_values() && memory.is_exhausted(context.state) => {
                Ok(Err(Refusal::OutOfMemory))
            }
            _ if context.state.keyspace.quotas().is_empty() => each.run(context),
            _ => refused.run_in_order(each, context),
        };
        let results: Result<_, BlockError> = self.operations.iter().map(run).collect();
        context.ignores_memory_limit = ignored_before;
        Ok(Batched { results: results? })
    }

    fn transaction(&self, wants_more: &[u32], context: &mut Context<'_>) -> Result<Batched, Stop> {
        let ignored_before = context.ignores_memory_limit;
        if !ignored_before && context.state.is_out_of_memory() && self.operations.iter().any(Command::may_add_values) {
            return Err(Refusal::OutOfMemory.into());
        }
        context.ignores_memory_limit = true;
        context.budget.add_spare_work();
        let batched = context.within_capacities(|context| self.within_limits(wants_more, context));
        context.transaction = None;
        context.budget.spend_work(1);
        context.ignores_memory_limit = ignored_before;
        batched
    }

    /// Applies the operations until one reaches a limit.
    fn within_limits(&self, wants_more: &[u32], context: &mut Context<'_>) -> Result<Batched, Stop> {
        let start = context.start();
        context.transaction = Some(start);
        let mut results = Vec::with_capacity(self.operations.len());
        for (each, operation) in self.operations.iter().zip(0..) {
            if each.may_add_values() && start.memory.is_exhausted(context.state) {
                return Err(Refusal::OutOfMemory.of_operation(operation).into());
            }
            let uncounted_before = context.state.uncounted_bytes;
            context.note_full_streams(each)?;
            let outcome = each.run(context)?;
            // A write that adds no values, such as HEXPIRE, can still publish a notification for each field.
            let has_published = matches!(each, Command::WriteValues(write) if !write.may_grow)
                && context.state.uncounted_bytes != uncounted_before;
            if has_published
                && context.state.rule_set().counts_notifications
                && start.memory.is_exhausted(context.state)
            {
                return Err(Refusal::OutOfMemory.of_operation(operation).into());
            }
            let wants_more = wants_more.binary_search(&operation).is_ok();
            if let Some(limit) = each.reached_limit(&outcome, context.budget.is_exhausted(), wants_more) {
                return Err(self.refusal_after(&results, limit, context).into());
            }
            context.check_effects(&start).map_err(|limit| limit.of_operation(operation))?;
            results.push(outcome);
        }
        Ok(Batched { results })
    }

    /// The refusal of the batch because of the operation that follows these results.
    fn refusal_after(&self, results: &[Outcome], mut refusal: Refusal, context: &Context<'_>) -> Refusal {
        if context.state.rule_set().checks_conditions {
            refusal = conditions::without_own_conflict(refusal, &self.operations, results);
        }
        refusal.of_operation(results.len() as u32)
    }

    fn all_or_nothing(&self, context: &mut Context<'_>) -> Result<Batched, Stop> {
        let mut results = Vec::with_capacity(self.operations.len());
        for (each, operation) in self.operations.iter().zip(0..) {
            context.note_full_streams(each)?;
            let reply = each.run(context)?.map_err(|refusal| self.refusal_after(&results, refusal, context))?;
            if let (Command::Settle(settle), Reply::Settled(settled)) = (each, &reply)
                && let Some((lost, _)) =
                    settle.settlements.iter().zip(&settled.accepted).find(|(_, accepted)| !**accepted)
            {
                return Err(Refusal::LeaseLost { id: lost.id }.of_operation(operation).into());
            }
            results.push(Ok(reply));
        }
        Ok(Batched { results })
    }
}
