//! Trims and retention: deleting the oldest entries.

use std::ops::RangeInclusive;

use millstream_streams::limits::{BLOCK_ENTRIES, TRIM_APPROX_LIMIT_DEFAULT};
use millstream_streams::*;

use crate::state::{Corners, Stream};

/// Trims the stream. `observed` is the number of entries that the state machine has trimmed: it is adopted, within its
/// limits, where there is a choice.
pub(crate) fn trim(
    stream: &mut Stream,
    policy: &TrimPolicy,
    observed: Option<u64>,
    corners: &mut Corners,
) -> Result<u64, String> {
    let wanted = |stream: &Stream, id: EntryId| match policy.threshold {
        TrimThreshold::MaxLength(length) => stream.length() > length,
        TrimThreshold::MinId(min) => id < min,
    };
    let limit = match (policy.approximate, policy.limit) {
        (false, _) | (true, Some(0)) => None,
        (true, Some(limit)) => Some(limit),
        (true, None) => Some(TRIM_APPROX_LIMIT_DEFAULT),
    };
    if let Some(size) = policy.node_size.filter(|_| policy.approximate) {
        let exact = trim_entries(&mut stream.clone(), &wanted, References::Keep, None, corners);
        let is_allowed = |end: &u64| {
            limit.is_none_or(|limit| *end <= limit) && (*end <= exact || policy.references != References::Keep)
        };
        let allowed = node_ends(stream, size).filter(is_allowed).max().unwrap_or(0);
        corners.reach_if(0 < allowed && allowed < exact, "6 approximate trim ended after a node");
        return Ok(trim_entries(stream, &wanted, policy.references, Some(allowed), corners));
    }
    if policy.approximate && policy.references == References::Keep {
        let mut exactly = stream.clone();
        let exact = trim_entries(&mut exactly, &wanted, References::Keep, None, corners);
        let trimmed = observed.unwrap_or(0);
        if trimmed > exact {
            return Err(format!("approximate trimming removed {trimmed}, exact trimming would remove {exact}"));
        }
        if limit.is_some_and(|limit| trimmed > limit) {
            return Err(format!("approximate trimming removed {trimmed}, more than its limit"));
        }
        if limit.is_none_or(|limit| exact <= limit) && exact - trimmed >= BLOCK_ENTRIES as u64 {
            return Err(format!("approximate trimming removed {trimmed} of {exact}, and left a whole block"));
        }
        corners.reach_if(trimmed > 0, "6 approximate trim removed blocks");
        corners.reach_if(trimmed < exact, "6 approximate trim removed less than an exact one would");
        return Ok(trim_entries(stream, &wanted, References::Keep, Some(trimmed), corners));
    }
    let trimmed = trim_entries(stream, &wanted, policy.references, limit, corners);
    corners.reach_if(policy.approximate && limit == Some(trimmed), "6 limit reached with DELREF or ACKED");
    Ok(trimmed)
}

/// For each node of this size, the number of entries up to its end.
fn node_ends(stream: &Stream, size: NodeSize) -> impl Iterator<Item = u64> {
    let length = stream.length();
    let by_entries = (size.entries > 0).then_some(u64::from(size.entries));
    let by_bytes = (size.bytes > 0 && length > 0).then(|| u64::from(size.bytes) / (stream.bytes() / length));
    let full = by_entries.into_iter().chain(by_bytes).min().map(|full| full.max(1));
    let removed = stream.entries_added.saturating_sub(length);
    (1..=length).filter(move |end| *end == length || full.is_some_and(|full| (removed + end).is_multiple_of(full)))
}

/// Deletes the oldest entries while `wanted` returns true.
pub(crate) fn trim_entries(
    stream: &mut Stream,
    wanted: &dyn Fn(&Stream, EntryId) -> bool,
    references: References,
    limit: Option<u64>,
    corners: &mut Corners,
) -> u64 {
    let ids_before = stream.entries.first().zip(stream.entries.last()).map(|(first, last)| first.id..=last.id);
    let mut trimmed = 0;
    let mut at = 0;
    while let Some(entry) = stream.entries.get(at) {
        let id = entry.id;
        if limit == Some(trimmed) || !wanted(stream, id) {
            break;
        }
        match references {
            References::Keep => {
                corners
                    .reach_if(stream.groups.values().any(|group| group.find(id).is_some()), "6 trim left a reference");
            }
            References::Delete => {
                let any = stream.drop_references(id);
                corners.reach_if(any, "6 DELREF trim dropped a reference");
            }
            References::Acked | References::Spare => {
                if stream.is_referenced(id) {
                    corners.reach("6 ACKED trim passed over an entry");
                    at += 1;
                    continue;
                }
                corners.reach_if(at > 0, "6 ACKED trim removed an entry behind one that it passed over");
            }
        }
        stream.trim_at(at, corners);
        trimmed += 1;
    }
    if let Some(ids_before) = ids_before
        && references == References::Keep
        && trimmed > 0
    {
        end_replays(stream, &ids_before);
    }
    trimmed
}

/// A group cannot read the ids before the stream's first entry again, whether this trim or an earlier XDEL has deleted them.
/// Only a group that had a pending entry among the stream's ids notices the trim.
fn end_replays(stream: &mut Stream, ids_before: &RangeInclusive<EntryId>) {
    let first = stream.entries.first().map(|entry| entry.id);
    for group in stream.groups.values_mut() {
        if !group.pending.iter().any(|pending| ids_before.contains(&pending.id)) {
            continue;
        }
        for pending in &mut group.pending {
            if first.is_none_or(|first| pending.id < first) {
                pending.replay = None;
            }
        }
    }
}

/// Trims by the stream's settings, until all limits hold.
pub fn retain(stream: &mut Stream, now_ms: u64, corners: &mut Corners) -> u64 {
    let Retention { max_length, min_id, max_age_ms, max_bytes, references } = stream.config.retention;
    if stream.waits_for_group && stream.groups.is_empty() && references == References::Acked {
        return 0;
    }
    let mut trimmed = 0;
    if let Some(max_length) = max_length {
        trimmed += trim_entries(stream, &|stream, _| stream.length() > max_length, references, None, corners);
        corners.reach_if(trimmed > 0, "retention by length");
    }
    if let Some(min_id) = min_id {
        let removed = trim_entries(stream, &|_, id| id < min_id, references, None, corners);
        corners.reach_if(removed > 0, "retention by id");
        trimmed += removed;
    }
    if let Some(max_age_ms) = max_age_ms {
        // An id can be ahead of the clock: then the entry has no age.
        let removed =
            trim_entries(stream, &|_, id| now_ms.saturating_sub(id.ms) > max_age_ms, references, None, corners);
        corners.reach_if(removed > 0, "retention by age");
        trimmed += removed;
    }
    if let Some(max_bytes) = max_bytes {
        let removed = trim_entries(stream, &|stream, _| stream.bytes() > max_bytes, references, None, corners);
        corners.reach_if(removed > 0, "retention by bytes");
        trimmed += removed;
    }
    trimmed
}
