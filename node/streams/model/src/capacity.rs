//! The capacity of streams, which is an extension.

use std::collections::BTreeMap;

use millstream_streams::*;

use crate::lag::lag;
use crate::outcome::{Step, invalid};
use crate::state::{Group, Model, Stream};

/// Returns true if the retention begins to delete before the stream is full.
pub(crate) fn fits(capacity: Capacity, retention: Retention) -> bool {
    let pairs = [capacity.max_length.zip(retention.max_length), capacity.max_bytes.zip(retention.max_bytes)];
    pairs.into_iter().flatten().all(|(max, kept)| kept < max)
}

impl Stream {
    /// The refusal of an append, if the stream is full.
    pub(crate) fn refusal(&self, name: &StreamName) -> Option<Refusal> {
        let unfinished = |group: &Group| {
            let new = self.entries.iter().filter(|entry| group.last_id < entry.id).count() as u64;
            let lag = lag(self, group).filter(|_| 0 < new).unwrap_or(new) + group.unread_entries();
            lag.min(self.length()) + group.pending.len() as u64
        };
        let Capacity { max_length, max_bytes, max_unfinished } = self.capacity;
        let reached = [
            (
                CapacityLimit::Unfinished,
                max_unfinished.filter(|max| self.groups.values().any(|it| *max <= unfinished(it))),
            ),
            (CapacityLimit::Length, max_length.filter(|max| *max <= self.length())),
            (CapacityLimit::Bytes, max_bytes.filter(|max| *max <= self.bytes())),
        ];
        reached
            .into_iter()
            .find_map(|(limit, value)| Some(Refusal::StreamFull { stream: name.clone(), limit, value: value? }))
    }
}

impl Model {
    /// XCAPACITY.
    pub(crate) fn set_capacity(
        &mut self,
        index: u64,
        SetCapacity { stream, capacity }: &SetCapacity,
    ) -> Step<CapacitySet> {
        if !fits(*capacity, self.stream(stream)?.config.retention) {
            return Err(invalid().into());
        }
        if std::mem::replace(&mut self.streams.get_mut(stream).unwrap().capacity, *capacity) != *capacity {
            self.touch(stream, index);
        }
        Ok(CapacitySet {})
    }

    /// The refusal of a transaction that has added to a stream without making room. `before` has each stream as it first found it.
    pub(crate) fn refusal_of_transaction(&self, before: &BTreeMap<StreamName, Stream>) -> Option<Refusal> {
        let pending = |stream: &Stream| stream.groups.values().map(|group| group.pending.len()).sum::<usize>();
        before.iter().find_map(|(name, before)| {
            let after = before.refusal(name).and(self.streams.get(name))?;
            let refusal = after.refusal(name)?;
            let has_removed = before.entries_added.saturating_sub(before.length())
                < after.entries_added.saturating_sub(after.length())
                && !matches!(refusal, Refusal::StreamFull { limit: CapacityLimit::Unfinished, .. });
            let has_added = before.entries_added + before.tickets < after.entries_added + after.tickets;
            (has_added && !has_removed && pending(before) <= pending(after)).then_some(refusal)
        })
    }
}
