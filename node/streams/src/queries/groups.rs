//! XINFO GROUPS and XINFO CONSUMERS, and what waiting group readers need.

use std::ops::Bound::{Excluded, Unbounded};

use minicbor::{Decode, Encode};

use crate::limits::WORK_MAX;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::entries::{Entries, is_dead};
use crate::stream::group::{Consumer, Group};
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

/// An estimate of a lag counts at most this many entries.
pub const COUNTED_MAX: u64 = 1_000_000;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct GroupInfo {
    #[n(0)]
    pub group: GroupName,
    #[n(1)]
    pub consumers: u64,
    #[n(2)]
    pub pending: u64,
    /// The id of the last entry delivered as new. It is before all entries that wait or are deferred.
    #[n(3)]
    pub last_delivered_id: EntryId,
    /// Number of entries that the group has read. `None`: unknown.
    #[n(4)]
    pub entries_read: Option<u64>,
    /// Number of entries not yet delivered to the group. `None`: unknown.
    #[n(5)]
    pub lag: Option<u64>,
    /// Number of pending entries that were released and have no consumer.
    #[n(6)]
    pub released: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConsumerInfo {
    #[n(0)]
    pub consumer: ConsumerName,
    /// Number of its pending entries.
    #[n(1)]
    pub pending: u64,
    /// Milliseconds since it last tried to read or claim.
    #[n(2)]
    pub idle_ms: u64,
    /// Milliseconds since an entry was last delivered to it or claimed by it. `None`: never.
    #[n(3)]
    pub inactive_ms: Option<u64>,
}

impl GroupInfo {
    pub(super) fn of(stream: &Stream, name: &GroupName, group: &Group, state: &State) -> GroupInfo {
        let (position, entries_read) = group.position().lag_position();
        GroupInfo {
            group: name.clone(),
            consumers: group.consumers().count(),
            pending: group.pending().len(),
            last_delivered_id: (state.rule_set().reported_id)(group),
            entries_read: group.position().entries_read(),
            lag: stream.entries.counters().lag(entries_read, position).map(|lag| lag + group.unread_count()),
            released: group.pending().released(),
        }
    }
}

/// Whether the index of blocks allows the entry to exist: false only if it is outside of all blocks.
fn may_be_live(entries: &Entries, id: EntryId) -> bool {
    entries.plan(id, id, false).next().is_some()
}

/// Estimates the number of entries after the position of a group, up to the id `end`. See [`State::estimate_lag`].
pub(super) fn estimate_count(stream: &Stream, group: &Group, end: EntryId) -> u64 {
    let (position, entries_read) = group.position().lag_position();
    let Some(start) = position.next() else { return 0 };
    let mut blocks = stream.entries.plan(start, end, false);
    let mut count = blocks.next().map_or(0, |first| match (&first.stored, &first.held) {
        (None, Some(held)) => {
            let entries = (first.held_from..).zip(held.iter());
            entries.filter(|(position, entry)| start <= entry.id() && !is_dead(first.dead, *position)).count() as u64
        }
        _ => first.live,
    });
    for block in blocks {
        count += block.live;
        if COUNTED_MAX < count {
            let counters = stream.entries.counters();
            let unread = counters.entries_added.saturating_sub(entries_read.unwrap_or(0));
            return unread.min(counters.length).max(count);
        }
    }
    count
}

impl State {
    /// Whether there are entries that were not delivered to the group. Refuses with `GroupNotFound`.
    pub fn group_has_new(&self, stream: &StreamName, group: &GroupName) -> Result<bool, Refusal> {
        let (stream, group) = self.keyspace.find_group(stream, group)?;
        Ok(stream.entries.last_live().is_some_and(|last| group.position().last_id() < last))
    }

    /// The number of entries not yet delivered to the group, also where [`GroupInfo::lag`] is unknown. Refuses with
    /// `GroupNotFound`.
    ///
    /// It reads no stored block, so it counts all entries of the block with the group's position that are not in memory: up
    /// to 99 too many. Above a million entries it stops counting and returns an upper bound.
    pub fn estimate_lag(&self, stream: &StreamName, group: &GroupName) -> Result<u64, Refusal> {
        let (stream, group) = self.keyspace.find_group(stream, group)?;
        Ok(estimate_count(stream, group, EntryId::MAX) + group.unread_count())
    }

    /// When a group read with CLAIM can claim the next pending entry that is still in the stream, in milliseconds of
    /// the state's clock; 0 for a released entry, `None` if there is none. With `after`, only entries that become
    /// claimable later than this time: a reader that claimed nothing at that time cannot claim the earlier ones.
    /// Refuses with `GroupNotFound`.
    ///
    /// The time can be too early, but never too late: without reading blocks, an entry that was deleted from the middle
    /// of a block looks as if it existed. The read then claims nothing.
    pub fn next_claimable_ms(
        &self,
        stream: &StreamName,
        group: &GroupName,
        min_idle_ms: u64,
        after: Option<u64>,
    ) -> Result<Option<u64>, Refusal> {
        let (stream, group) = self.keyspace.find_group(stream, group)?;
        // The smallest delivery time that is late enough; `None`: released entries count, too.
        let from_ms = after.map(|after_ms| after_ms.saturating_add(1).saturating_sub(min_idle_ms));
        // With a policy, released entries are retried without a claim.
        let from_ms = from_ms.or(group.policy().map(|_| 0));
        let mut in_order = group.pending().in_order_from(from_ms).take(WORK_MAX as usize);
        let first = in_order.find(|pending| group.policy().is_some() || may_be_live(&stream.entries, pending.id));
        Ok(first.map(|pending| pending.consumer.map_or(0, |_| pending.delivered_ms.saturating_add(min_idle_ms))))
    }

    /// As [`State::next_claimable_ms`] for a consumer to which the group may deliver no further entry.
    pub fn next_claimable_at_limit_ms(
        &self,
        stream: &StreamName,
        group: &GroupName,
        consumer: &ConsumerName,
        min_idle_ms: u64,
        after: Option<u64>,
    ) -> Result<Option<u64>, Refusal> {
        let (_, group) = self.keyspace.find_group(stream, group)?;
        let Some(consumer) = group.consumers().number(consumer) else { return Ok(None) };
        if group.claim_capacity() == 0 {
            return Ok(None);
        }
        let from_ms = after.map_or(0, |after_ms| after_ms.saturating_add(1).saturating_sub(min_idle_ms));
        let delivered_ms = if group.capacity_of(consumer) == 0 {
            group.pending_of(consumer).map(|pending| pending.delivered_ms).filter(|ms| from_ms <= *ms).min()
        } else {
            group.pending().in_order_from(Some(from_ms)).next().map(|pending| pending.delivered_ms)
        };
        Ok(delivered_ms.map(|ms| ms.saturating_add(min_idle_ms)))
    }

    /// Refuses with `GroupNotFound`.
    pub fn consumer_exists(
        &self,
        stream: &StreamName,
        group: &GroupName,
        consumer: &ConsumerName,
    ) -> Result<bool, Refusal> {
        let (_, group) = self.keyspace.find_group(stream, group)?;
        Ok(group.consumers().number(consumer).is_some())
    }

    /// Records that an existing consumer tried to read at `at_ms` and found nothing. Only this replica knows, until the
    /// consumer is deleted or the state is restored: no outcome, row or digest depends on it.
    pub fn note_attempt(&self, stream: &StreamName, group: &GroupName, consumer: &ConsumerName, at_ms: u64) {
        if let Some(consumer) = self.consumer(stream, group, consumer) {
            consumer.note_attempt(at_ms);
        }
    }

    /// The time of the last [`State::note_attempt`], in milliseconds of the state's clock; 0 if unknown.
    pub fn last_attempt_ms(&self, stream: &StreamName, group: &GroupName, consumer: &ConsumerName) -> u64 {
        self.consumer(stream, group, consumer).map_or(0, Consumer::attempted_ms)
    }

    fn consumer(&self, stream: &StreamName, group: &GroupName, consumer: &ConsumerName) -> Option<&Consumer> {
        let (_, group) = self.keyspace.find_group(stream, group).ok()?;
        group.consumers().named(consumer)
    }

    /// At most `count` groups after `after`, in byte order of their names (XINFO GROUPS). Refuses with
    /// `StreamNotFound`.
    pub fn groups(
        &self,
        stream: &StreamName,
        after: Option<&GroupName>,
        count: u32,
    ) -> Result<Vec<GroupInfo>, Refusal> {
        let stream = self.keyspace.find_stream(stream)?;
        let from = after.map_or(Unbounded, Excluded);
        let those = stream.groups.range((from, Unbounded)).take(count as usize);
        Ok(those.map(|(name, group)| GroupInfo::of(stream, name, group, self)).collect())
    }

    /// At most `count` consumers after `after`, in byte order of their names (XINFO CONSUMERS). Refuses with
    /// `StreamNotFound` and `GroupNotFound`.
    pub fn consumers(
        &self,
        stream: &StreamName,
        group: &GroupName,
        after: Option<&ConsumerName>,
        count: u32,
        now_ms: u64,
    ) -> Result<Vec<ConsumerInfo>, Refusal> {
        self.keyspace.find_stream(stream)?;
        let (_, group) = self.keyspace.find_group(stream, group)?;
        let describe = |consumer: &Consumer| ConsumerInfo {
            consumer: consumer.name().clone(),
            pending: consumer.pending().len() as u64,
            idle_ms: now_ms.saturating_sub(consumer.seen_ms()),
            inactive_ms: consumer.active_ms().map(|active_ms| now_ms.saturating_sub(active_ms)),
        };
        let those = group.consumers().iter_after(after);
        Ok(those.take(count as usize).map(describe).collect())
    }
}
