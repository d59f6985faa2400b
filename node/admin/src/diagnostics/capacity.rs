//! Explains a full stream: which limit it has reached, and what makes room.

use std::collections::BTreeSet;

use millstream_proto::v1::Finding;
use millstream_streams::{
    Capacity, CapacityLimit, KeyFieldInfo, References, ReportQuery, State, StreamInfo, StreamName,
};

use super::explanation::{Explanation, quoted};
use super::words::counted;
use crate::Admin;

impl Admin {
    /// Returns `None` if the stream has no capacity. It checks no permission.
    pub fn capacity_of(&self, stream: &StreamName) -> Option<Capacity> {
        self.replica.with_state(|state| state.capacity(stream))
    }

    /// Returns `None` if the stream has no key field. It checks no permission.
    pub fn key_field_of(&self, stream: &StreamName) -> Option<KeyFieldInfo> {
        self.replica.with_state(|state| state.key_field_info(stream)).ok().filter(|info| info.field.is_some())
    }

    /// Returns `None` unless the stream is full. It checks no permission.
    pub fn explain_full_stream(&self, stream: &StreamName) -> Option<Explanation> {
        if let Some(quota) = self.replica.with_state(|state| state.full_quota(stream)) {
            let (prefix, bytes) = (quoted(&quota.prefix), counted(quota.value, "byte", "bytes"));
            let sentence = format!("The stream refuses appends: the prefix {prefix} has reached its quota of {bytes}.");
            let next_step = "Trim or delete keys with that prefix, or ask an administrator to raise the quota.";
            return Some(Explanation::new(Finding::StreamFull, sentence, next_step));
        }
        let ((limit, value), info) =
            self.replica.with_state(|state| Some((self.reached(state, stream)?, state.stream_info(stream).ok()?)))?;
        let (singular, plural) = limit.unit();
        let capacity = counted(value, singular, plural);
        let sentence = format!("The stream is full and refuses appends: it has reached its capacity of {capacity}.");
        let (cause, next_step) = remedy(limit, value, &info);
        let slowest = (limit == CapacityLimit::Unfinished).then(|| self.name_slowest_group(stream)).flatten();
        Some(Explanation::new(Finding::StreamFull, sentence, next_step).and([cause.to_owned()]).and(slowest))
    }

    /// Such a quota refuses no append, but a handler whose result has a value or a scheduled entry waits for it. It checks no
    /// permission.
    pub fn describe_full_memory_quota(&self, stream: &StreamName) -> Option<String> {
        let quota = self.replica.with_state(|state| state.full_memory_quota(stream))?;
        Some(format!(
            "The prefix {} has reached its quota of {} of memory, so it refuses new values, streams and scheduled entries, and \
             beyond a reserve also new consumers.",
            quoted(&quota.prefix),
            counted(quota.value, "byte", "bytes")
        ))
    }

    fn name_slowest_group(&self, stream: &StreamName) -> Option<String> {
        let (is_wanted, now_ms) = (&|name: &StreamName| name == stream, self.now_ms());
        let query =
            ReportQuery { prefix: Some(stream), is_wanted, after: None, groups_max: usize::MAX, work_max: 10_000 };
        let groups = self.replica.with_state(|state| state.report(query, now_ms)).groups;
        let slowest = groups.iter().max_by_key(|group| group.lag + group.pending)?;
        Some(format!("That is the group {}.", quoted(slowest.group.as_bytes())))
    }

    /// The full ones among these streams.
    pub fn full_streams<'a>(&self, streams: impl Iterator<Item = &'a StreamName>) -> BTreeSet<&'a StreamName> {
        let mut streams: BTreeSet<_> = streams.collect();
        streams.retain(|stream| {
            self.replica.with_state(|state| state.full_quota(stream).is_some() || self.reached(state, stream).is_some())
        });
        streams
    }

    /// It runs under the lock of the state, so it must not wait for the disk. Appends keep the blocks that it needs in the cache.
    fn reached(&self, state: &State, stream: &StreamName) -> Option<(CapacityLimit, u64)> {
        state.reached_capacity(stream, &self.replica.reads().cached_blocks())
    }
}

/// What makes room, and the next step.
fn remedy(limit: CapacityLimit, value: u64, info: &StreamInfo) -> (&'static str, &'static str) {
    let retention = &info.config.retention;
    let (same_limit, exceeds_other_limit) = match limit {
        CapacityLimit::Length => (retention.max_length, retention.max_bytes.map(|max| max < info.bytes)),
        CapacityLimit::Bytes => (retention.max_bytes, retention.max_length.map(|max| max < info.length)),
        CapacityLimit::Unfinished => {
            return (
                "It has room again when the group with the most unread and pending entries acknowledges some.",
                "Add consumers to that group, or delete it if it is abandoned, or raise the capacity (XCAPACITY).",
            );
        }
    };
    let will_trim = same_limit.is_some_and(|max| max < value)
        || exceeds_other_limit == Some(true)
        || retention.max_age_ms.is_some()
        || info.first.is_some_and(|first| Some(first) < retention.min_id);
    if !will_trim {
        (
            "No retention will make room, and acknowledgements remove no entries. It stays full until a client trims it.",
            "Set a retention below the capacity, trim the stream (XTRIM), or raise the capacity \
             (XCAPACITY).",
        )
    } else if matches!(retention.references, References::Acked | References::Spare) {
        (
            "Its retention makes room when entries are beyond its limits, and all groups have acknowledged them.",
            "Check the slowest group, shorten the retention, or raise the capacity (XCAPACITY).",
        )
    } else {
        (
            "Its retention makes room when entries are beyond its limits, even if a group has not read them.",
            "Wait, shorten the retention, or raise the capacity (XCAPACITY).",
        )
    }
}
