//! Chooses the settings of a merged stream, so that nothing deletes the restored entries at once.

use super::losses::Loss;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::config::{Retention, StreamConfig};
use crate::stream::counters::Counters;
use crate::stream::references::References;
use crate::stream::trim::{TrimPolicy, TrimThreshold};
use crate::types::compaction::Compaction;

/// A producer that has not trimmed for this many milliseconds counts as corrected.
const RECENT_MS: u64 = 10_000;

/// A note about a retention that was removed; `None` if it has no limit.
pub fn describe_retention(
    Retention { max_length, min_id, max_age_ms, max_bytes, references }: Retention,
    duration: fn(u64) -> String,
) -> Option<String> {
    let limits = [
        max_length.map(|length| format!("{length} entries")),
        min_id.map(|id| format!("ids from {id}")),
        max_age_ms.map(|ms| format!("an age of {}", duration(ms))),
        max_bytes.map(|bytes| format!("{bytes} bytes")),
    ];
    let limits = limits.into_iter().flatten().collect::<Vec<_>>().join(", ");
    let references = match references {
        References::Spare => "",
        References::Keep => ", with --references keep",
        References::Delete => ", with --references delete",
        References::Acked => ", with --references acked",
    };
    (!limits.is_empty()).then(|| {
        format!("the retention was removed, because it could delete the entries at once; it was: {limits}{references}")
    })
}

/// The compaction that returns with a deleted stream. `is_offloaded` and `retention` describe the merged stream. The error is a conflict.
pub(super) fn restore_compaction(
    loss: &Loss,
    lost: &Stream,
    live: Option<&Stream>,
    (is_offloaded, retention): (bool, Retention),
    problems: &mut Vec<String>,
) -> Result<Option<Compaction>, String> {
    let (is_deletion, live) = (loss.damage.effect.is_deletion(), live.map(|live| &live.entries));
    let expired_before = if is_deletion { 0 } else { lost.entries.cleaned().tombstones };
    if live.is_some_and(|live| expired_before < live.cleaned().tombstones) {
        problems
            .push("tombstones have expired since the mistake, so keys that they have deleted may return".to_owned());
    }
    if live.is_some_and(|live| live.compaction().is_some()) {
        if is_offloaded {
            return Err(
                "the lost stream was offloaded, and the present one is compacted; turn compaction off".to_owned()
            );
        }
        return Ok(None);
    }
    if !is_deletion || lost.entries.compaction().is_none() {
        return Ok(None);
    }
    if is_offloaded
        || retention.has_limit()
        || live.and_then(|live| live.key_field()).is_some_and(|it| lost.entries.key_field() != Some(it))
    {
        let problem = "the stream is no longer compacted, because the present one is offloaded, or has a retention or another key field";
        problems.push(problem.to_owned());
        return Ok(None);
    }
    Ok(lost.entries.compaction().cloned())
}

/// The settings, and the retention that they lack. `merged` has the length, the size and the first id after the merge.
pub(super) fn choose(
    loss: &Loss,
    lost: &Stream,
    live: Option<&Stream>,
    merged: &Counters,
    state: &State,
) -> (StreamConfig, Retention) {
    let mut config = *live.unwrap_or(lost).config();
    if loss.damage.effect.is_deletion() {
        let by_default = state.keyspace.defaults.for_stream(&loss.damage.key, None).retention.unwrap_or_default();
        let is_own = config.retention != by_default || live.is_some_and(|it| it.extensions().has_own_retention);
        let is_compacted = live.is_some_and(|live| live.entries.compaction().is_some());
        let retention = if is_own || is_compacted { config.retention } else { lost.config().retention };
        let is_default = StreamConfig { retention: Retention::default(), ..config } == state.keyspace.built_in.into();
        config = StreamConfig { retention, ..if is_default { *lost.config() } else { config } };
    }
    let Retention { max_length, min_id, max_age_ms, max_bytes, references } = config.retention;
    let deletes = max_length.is_some_and(|length| length < merged.length)
        || max_bytes.is_some_and(|bytes| bytes < merged.bytes)
        || min_id.is_some_and(|id| merged.first_id < id)
        || max_age_ms.is_some_and(|ms| merged.first_id.ms.saturating_add(ms) < state.unix_ms());
    // It deletes only what all groups have finished, and was not the mistake.
    let is_harmless = references == References::Acked && loss.damage.effect.is_deletion();
    let removed = if deletes && 0 < merged.length && !is_harmless {
        std::mem::take(&mut config.retention)
    } else {
        Retention::default()
    };
    (config, removed)
}

/// A note if the next XADD will delete some restored entries, or a conflict if it will delete most of them.
pub(super) fn check_producers(
    loss: &Loss,
    lost: &Counters,
    merged: &Counters,
    state: &State,
) -> Result<Option<String>, String> {
    let is_recent = |(trim, at_ms): &(TrimPolicy, u64)| {
        trim.references != References::Acked && state.clock_ms() < at_ms.saturating_add(RECENT_MS)
    };
    let (limit, is_most) = match loss.since.trim.filter(is_recent).map(|(trim, _)| trim.threshold) {
        Some(TrimThreshold::MaxLength(length)) if length < merged.length => {
            (format!("MAXLEN {length}"), length < lost.length / 2)
        }
        Some(TrimThreshold::MinId(id)) if merged.first_id < id => {
            (format!("MINID {id}"), lost.first_id.ms.midpoint(lost.last_id.ms) < id.ms)
        }
        _ => return Ok(None),
    };
    // After a deletion, the limit is the application's usual one.
    match is_most && !loss.damage.effect.is_deletion() {
        true => Err(format!(
            "producers append with {limit}, which would delete most of the entries again; correct them, and repeat the command \
             {} s after their last such append",
            RECENT_MS / 1_000
        )),
        false => Ok(Some(format!("producers append with {limit}, which will delete the oldest restored entries"))),
    }
}
