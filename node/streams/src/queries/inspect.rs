//! XINFO STREAM FULL.

use minicbor::{Decode, Encode};

use super::groups::GroupInfo;
use super::streams::StreamInfo;
use crate::state::State;
use crate::stream::group::Group;
use crate::stream::group::pending::Pending;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, StreamName};
use crate::types::refusal::Refusal;
use crate::types::time_offset::TimeOffset;

/// A stream with its groups, consumers and pending entries.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StreamDetails {
    #[n(0)]
    pub info: StreamInfo,
    /// In byte order of their names.
    #[n(1)]
    pub groups: Vec<GroupDetails>,
    /// Groups, consumers or pending entries are missing, because the answer has reached its limit in bytes or
    /// [`WORK_MAX`](crate::limits::WORK_MAX).
    #[n(2)]
    pub truncated: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct GroupDetails {
    #[n(0)]
    pub info: GroupInfo,
    /// The pending entries with the smallest ids.
    #[n(1)]
    pub pending: Vec<PendingDetails>,
    /// In byte order of their names.
    #[n(2)]
    pub consumers: Vec<ConsumerDetails>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConsumerDetails {
    #[n(0)]
    pub consumer: ConsumerName,
    /// When it last tried to read or claim, in milliseconds since the Unix epoch.
    #[n(1)]
    pub seen_ms: u64,
    /// When an entry was last delivered to it or claimed by it, in milliseconds since the Unix epoch. `None`: never.
    #[n(2)]
    pub active_ms: Option<u64>,
    /// Number of all its pending entries.
    #[n(3)]
    pub pending_count: u64,
    /// Its pending entries with the smallest ids.
    #[n(4)]
    pub pending: Vec<PendingDetails>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PendingDetails {
    /// The entry itself may have been deleted.
    #[n(0)]
    pub id: EntryId,
    /// `None`: the entry was released.
    #[n(1)]
    pub consumer: Option<ConsumerName>,
    /// When it was last delivered, in milliseconds since the Unix epoch; 0 if it was released.
    #[n(2)]
    pub delivered_ms: u64,
    #[n(3)]
    pub delivery_count: u64,
}

impl State {
    /// Describes a stream with at most `count` pending entries per group and per consumer. Its entries are a separate
    /// query. Refuses with `StreamNotFound`.
    ///
    /// If a limit is reached, the order determines what is missing: each group is followed by its pending entries, then
    /// by its consumers with theirs.
    pub fn stream_details(&self, stream: &StreamName, count: u32) -> Result<StreamDetails, Refusal> {
        self.stream_details_within(stream, count, &mut Budget::shared(0))
    }

    pub(crate) fn stream_details_within(
        &self,
        stream: &StreamName,
        count: u32,
        budget: &mut Budget,
    ) -> Result<StreamDetails, Refusal> {
        let info = self.stream_info(stream)?;
        let stream = self.keyspace.find_stream(stream)?;
        let offset = self.time_offset();
        let mut groups = Vec::new();
        for (name, group) in &stream.groups {
            if !has_room(budget, name.as_str()) {
                break;
            }
            let info = GroupInfo::of(stream, name, group, self);
            let pending = pending(budget, group, group.pending().iter_from(EntryId::MIN), count, offset);
            groups.push(GroupDetails { info, pending, consumers: consumers(budget, group, count, offset) });
        }
        Ok(StreamDetails { info, groups, truncated: budget.is_cut() })
    }
}

fn has_room(budget: &mut Budget, name: &str) -> bool {
    budget.examine() && budget.admit_row(name)
}

fn consumers(budget: &mut Budget, group: &Group, count: u32, offset: TimeOffset) -> Vec<ConsumerDetails> {
    let mut consumers = Vec::new();
    for consumer in group.consumers().iter_after(None) {
        if !has_room(budget, consumer.name().as_str()) {
            break;
        }
        let own = consumer.pending().iter().filter_map(|id| group.pending().get(*id));
        consumers.push(ConsumerDetails {
            consumer: consumer.name().clone(),
            seen_ms: offset.to_unix(consumer.seen_ms()),
            active_ms: consumer.active_ms().map(|ms| offset.to_unix(ms)),
            pending_count: consumer.pending().len() as u64,
            pending: pending(budget, group, own, count, offset),
        });
    }
    consumers
}

fn pending<'a>(
    budget: &mut Budget,
    group: &Group,
    pending: impl Iterator<Item = &'a Pending>,
    count: u32,
    offset: TimeOffset,
) -> Vec<PendingDetails> {
    let owner = |pending: &Pending| group.consumers().owner_name(pending);
    let in_room = pending
        .take(count as usize)
        .take_while(|pending| has_room(budget, owner(pending).map_or("", ConsumerName::as_str)));
    let show = |pending: &Pending| PendingDetails {
        id: pending.id,
        consumer: owner(pending).cloned(),
        // A released entry has no time of delivery.
        delivered_ms: pending.consumer.map_or(pending.delivered_ms, |_| offset.to_unix(pending.delivered_ms)),
        delivery_count: pending.delivery_count,
    };
    in_room.map(show).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::WORK_MAX;

    /// Number of rows returned for a group with 3 pending entries and 2 consumers, of which the first has all entries,
    /// and whether rows are missing. `rows` is the limit.
    fn shown(rows: u64, count: u32) -> (usize, Vec<usize>, bool) {
        let mut group = Group::new(1, EntryId::MIN, None, 0);
        let owners = ["alice", "bob"].map(|name| group.consumers_mut().seen(&ConsumerName::new(name).unwrap(), 0));
        (1..=3).for_each(|ms| group.give(EntryId::new(ms, 0), owners[0], 0, 1));
        let mut budget = Budget::shared(0);
        budget.spend_work(WORK_MAX - rows);
        let pending = pending(&mut budget, &group, group.pending().iter_from(EntryId::MIN), count, TimeOffset(0)).len();
        let consumers = consumers(&mut budget, &group, count, TimeOffset(0))
            .iter()
            .map(|consumer| consumer.pending.len())
            .collect();
        (pending, consumers, budget.is_cut())
    }

    #[test]
    fn what_has_no_room_is_missed() {
        assert_eq!(shown(8, 3), (3, vec![3, 0], false));
        assert_eq!(shown(7, 3), (3, vec![3], true));
        assert_eq!(shown(5, 3), (3, vec![1], true));
        assert_eq!(shown(3, 3), (3, vec![], true));
        assert_eq!(shown(2, 3), (2, vec![], true));
        // Rows beyond the requested count do not count as missing.
        assert_eq!(shown(4, 1), (1, vec![1, 0], false));
        assert_eq!(shown(2, 0), (0, vec![0, 0], false));
    }
}
