//! Trims and retentions before 0.6.0.
//!
//! With ACKED they [examined each entry](super::acked_trim). Before 0.5.0, groups did not count the unread entries that they lost.
//! Before 0.4.0, they did not keep the fields of pending ones.

use crate::commands::RetentionEnforced;
use crate::commands::common::apply::Context;
use crate::encoding::block::{BlockError, Blocks};
use crate::keyspace::deadlines::Progress;
use crate::limits::RETENTION_ENTRIES_MAX;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::references::References;
use crate::stream::removal::Trimming;
use crate::stream::trim::{Bound, TrimPolicy};
use crate::types::events::EventFlag;
use crate::types::names::StreamName;
use crate::types::rules::Rules;

/// Replaces [`Stream::trim`].
pub(super) fn trim(
    stream: &mut Stream,
    policy: &TrimPolicy,
    is_local: bool,
    passes: &mut u64,
    trimming: Trimming<'_>,
    rules: Rules,
) -> Result<u64, BlockError> {
    let bound = policy.threshold.into();
    let trim = |stream: &mut Stream, limit: Option<u64>, passes: &mut u64| {
        let policy = TrimPolicy { limit: limit.or(policy.limit), ..*policy };
        let mut trim = |stream: &mut Stream| trim_by(stream, &policy, passes, rules, trimming.blocks);
        if is_local { stream.trim_locally(bound, policy.references, trim) } else { trim(stream) }
    };
    for_groups(stream, (&[bound], policy.limit()), policy.references, passes, trimming, rules, trim)
}

fn for_groups(
    stream: &mut Stream,
    (bounds, limit): (&[Bound], Option<u64>),
    references: References,
    passes: &mut u64,
    trimming: Trimming<'_>,
    rules: Rules,
    mut trim: impl FnMut(&mut Stream, Option<u64>, &mut u64) -> Result<u64, BlockError>,
) -> Result<u64, BlockError> {
    if rules < Rules::V0_5 || stream.groups.is_empty() {
        return trim(stream, limit, passes);
    }
    stream.trim_for_groups((bounds, limit), references, passes, trimming, |stream, limit, passes| match references {
        References::Acked | References::Spare => stream.continue_acked_trim(limit, passes, &mut trim),
        References::Keep | References::Delete => trim(stream, limit, passes),
    })
}

fn trim_by(
    stream: &mut Stream,
    policy: &TrimPolicy,
    passes: &mut u64,
    rules: Rules,
    blocks: &dyn Blocks,
) -> Result<u64, BlockError> {
    let bound = policy.threshold.into();
    let limit = match (policy.approximate, policy.node_size, policy.references) {
        (true, Some(size), _) => Some(stream.limit_in_nodes(policy, size, blocks)?),
        (true, None, References::Keep) if rules < Rules::V0_4 => {
            let trimmed = stream.entries.trim_blocks(bound, policy.limit());
            return stream.entries.check_trimmed(bound).map(|()| trimmed);
        }
        (true, None, References::Keep) => return stream.trim_by(policy, passes, &mut None, blocks),
        _ => policy.limit(),
    };
    trim_to(stream, bound, limit, policy.references, passes, rules, blocks)
}

fn trim_to(
    stream: &mut Stream,
    bound: Bound,
    limit: Option<u64>,
    references: References,
    passes: &mut u64,
    rules: Rules,
    blocks: &dyn Blocks,
) -> Result<u64, BlockError> {
    let length = stream.entries.counters().length;
    let removed = |stream: &Stream| length - stream.entries.counters().length;
    let left = |stream: &Stream| limit.map(|limit| limit.saturating_sub(removed(stream)));
    loop {
        let trimmed = match references {
            References::Acked | References::Spare => stream.trim_acked(bound, left(stream), passes, rules, blocks),
            References::Keep if rules < Rules::V0_4 => stream.entries.trim(bound, left(stream), blocks),
            References::Keep | References::Delete => {
                return stream.trim_to(bound, limit, references, passes, &mut None, blocks);
            }
        };
        match trimmed {
            Err(BlockError::Offloaded(segment)) if stream.trim_segment(segment, bound, left(stream), references) => {}
            trimmed => return trimmed.map(|_| removed(stream)),
        }
    }
}

/// Enforces the retention of one stream and restarts its timer. `total` counts what the command has removed.
pub(super) fn enforce_retention(
    name: &StreamName,
    context: &mut Context<'_>,
    total: &mut RetentionEnforced,
) -> Result<(), BlockError> {
    let (rules, skips_per_work) = (context.state.rules(), context.state.rule_set().skips_per_work);
    let (offset, trimming) = (context.state.time_offset(), context.trimming(name));
    if Rules::V0_5 <= rules && context.budget.is_exhausted() {
        return Ok(());
    }
    let State { keyspace, timers, .. } = &mut *context.state;
    let limit = RETENTION_ENTRIES_MAX.saturating_sub(total.trimmed + total.expired);
    let (mut trimmed, mut expired) = (0, 0);
    if keyspace.stream(name).and_then(Stream::deadline_ms).is_some_and(|deadline_ms| deadline_ms <= trimming.unix_ms)
        && let Some(mut stream) = keyspace.stream_mut(name)
    {
        trimmed = context
            .budget
            .skipping(skips_per_work, |passes| trim_by_retention(&mut stream, limit, passes, trimming, rules))?;
        expired = stream.expire_keys(trimming.unix_ms, limit.saturating_sub(trimmed));
        if 0 < trimmed + expired {
            stream.touch(context.index);
        }
    }
    total.trimmed += trimmed;
    total.expired += expired;
    if trimmed + expired < limit {
        let progress = if trimmed + expired == 0 { Progress::None } else { Progress::Finished };
        keyspace.restart_timer(name, timers, context.now_ms, offset, progress);
    }
    if 0 < trimmed {
        context.notify(EventFlag::Stream, "xtrim", name);
    }
    Ok(())
}

fn trim_by_retention(
    stream: &mut Stream,
    limit: u64,
    passes: &mut u64,
    trimming: Trimming<'_>,
    rules: Rules,
) -> Result<u64, BlockError> {
    let retention = stream.config().retention;
    let references = retention.references;
    let bounds = if stream.waits_for_group() { Vec::new() } else { retention.bounds(trimming.unix_ms).collect() };
    for_groups(stream, (&bounds, Some(limit)), references, passes, trimming, rules, |stream, limit, passes| {
        let mut trimmed = 0;
        for &bound in &bounds {
            let left = limit.map(|limit| limit.saturating_sub(trimmed));
            let trim = |stream: &mut Stream| trim_to(stream, bound, left, references, passes, rules, trimming.blocks);
            trimmed += stream.trim_locally(bound, references, trim)?;
        }
        Ok(trimmed)
    })
}
