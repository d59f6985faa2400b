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

/// A stream that a transaction uses.
pub(crate) struct UsedStream {
    /// As the transaction first found it.
    pub(crate) before: Stream,
    /// The number of its pending entries before each operation on it.
    pub(crate) pending: Vec<usize>,
}

impl Stream {
    /// The pending entries of all groups.
    pub(crate) fn pending_count(&self) -> usize {
        self.groups.values().map(|group| group.pending.len()).sum()
    }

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

    /// The refusal of a transaction that has added to a stream without making room.
    pub(crate) fn refusal_of_transaction(&self, used: &BTreeMap<StreamName, UsedStream>) -> Option<Refusal> {
        used.iter().find_map(|(name, UsedStream { before, pending })| {
            let after = before.refusal(name).and(self.streams.get(name))?;
            let refusal = after.refusal(name)?;
            let has_removed = before.entries_added.saturating_sub(before.length())
                < after.entries_added.saturating_sub(after.length())
                && !matches!(refusal, Refusal::StreamFull { limit: CapacityLimit::Unfinished, .. });
            let has_added = before.entries_added + before.tickets < after.entries_added + after.tickets;
            // An acknowledgement counts even if the transaction also reads new entries.
            let has_acknowledged = !pending.iter().copied().chain([after.pending_count()]).is_sorted();
            (has_added && !has_removed && !has_acknowledged).then_some(refusal)
        })
    }
}
