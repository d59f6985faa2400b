use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::encoding::block::BlockError;
use crate::encoding::digest::Summary;
use crate::keyspace::deadlines::Progress;
use crate::limits::{RETENTION_ENTRIES_MAX, RETENTION_STREAMS_MAX, RETENTION_WORK_FACTOR, SKIPS_PER_WORK};
use crate::state::State;
use crate::stream::Stream;
use crate::stream::removal::Trimming;
use crate::types::events::EventFlag;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Trims streams by their retention and removes expired idempotency keys. The leader proposes it instead of
/// [`FireTimers`](crate::FireTimers) while a member may not support that command.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct EnforceRetention {
    /// 1 to [`RETENTION_STREAMS_MAX`] streams; those that do not exist or have no retention are ignored.
    #[n(0)]
    pub streams: Vec<StreamName>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RetentionEnforced {
    /// Number of deleted entries. Together with `expired` at most [`RETENTION_ENTRIES_MAX`]; if it is that many, there
    /// may be more to delete.
    #[n(0)]
    pub trimmed: u64,
    /// Number of removed idempotency keys.
    #[n(1)]
    pub expired: u64,
}

impl Apply for EnforceRetention {
    type Reply = RetentionEnforced;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        if self.streams.is_empty() {
            return Err(Refusal::invalid("streams", "at least one stream is needed"));
        }
        Refusal::check_limit("streams", self.streams.len() as u64, RETENTION_STREAMS_MAX as u64)
    }

    fn summarize(&self, reply: &RetentionEnforced, summary: &mut Summary) {
        summary.number(reply.trimmed);
        summary.number(reply.expired);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<RetentionEnforced, Stop> {
        let mut enforced = RetentionEnforced { trimmed: 0, expired: 0 };
        for stream in &self.streams {
            (context.state.rule_set().enforce_retention)(stream, context, &mut enforced)?;
        }
        Ok(enforced)
    }
}

/// Enforces the retention of one stream and restarts its timer. `total` counts what the command has removed.
pub(super) fn enforce(
    name: &StreamName,
    context: &mut Context<'_>,
    total: &mut RetentionEnforced,
) -> Result<(), BlockError> {
    let Context { index, now_ms, .. } = *context;
    let offset = context.state.time_offset();
    let trimming @ Trimming { unix_ms, .. } = context.trimming(name);
    // The timer stays due, so that the first streams of a command cannot use up the work of the others each time.
    if context.budget.is_exhausted() {
        return Ok(());
    }
    let State { keyspace, timers, .. } = &mut *context.state;
    let limit = RETENTION_ENTRIES_MAX.saturating_sub(total.trimmed + total.expired);
    let (mut removed, mut is_unfinished) = (0, false);
    let trimmed_before = total.trimmed;
    if keyspace.stream(name).and_then(Stream::deadline_ms).is_some_and(|deadline_ms| deadline_ms <= unix_ms)
        && let Some(mut stream) = keyspace.stream_mut(name)
    {
        let work_left = context.budget.available_work(u64::MAX);
        let (trimmed, expired) = context.budget.skipping(SKIPS_PER_WORK, |passes| {
            let enforced = stream.enforce_retention(limit, passes, trimming);
            is_unfinished = *passes == 0;
            enforced
        })?;
        let work = work_left - context.budget.available_work(u64::MAX);
        context.budget.spend_work(work * (RETENTION_WORK_FACTOR - 1));
        total.trimmed += trimmed;
        total.expired += expired;
        removed = trimmed + expired;
        if removed > 0 {
            stream.touch(index);
        }
    }
    // If the command has reached its limit, the timer stays due, and the next command continues at once.
    if removed < limit {
        let progress = match removed {
            _ if is_unfinished => Progress::Unfinished,
            0 => Progress::None,
            _ => Progress::Finished,
        };
        keyspace.restart_timer(name, timers, now_ms, offset, progress);
    }
    if trimmed_before < total.trimmed {
        context.notify(EventFlag::Stream, "xtrim", name);
    }
    Ok(())
}
