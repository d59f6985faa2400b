//! Deferred entries under the rules of 0.4.0, and their conversion to [`Unread`] entries.
//!
//! A *partition* consists of the entries with one ordering key, or else with one value and priority. If enough of them wait as
//! pending entries, the group only remembers where the further ones begin, and continues with other partitions. So the backlog of
//! one partition takes no memory, and does not stop the others. The group reads that part of the stream again when there is room.

use std::collections::BTreeMap;

use super::Group;
use super::flow_state::Deferred;
use super::policy::Class;
use super::queue::{Queue, Stage};
use super::unread::{DeferredRange, Partition, Unread, Waiting};
use crate::limits::DEFERRED_PARTITIONS_MAX;
use crate::types::entry_id::EntryId;
use crate::types::rules::Rules;

impl Group {
    /// By partition.
    pub(crate) fn deferred(&self) -> impl Iterator<Item = (u64, Deferred)> {
        let flow = self.queue().and_then(Queue::flow);
        flow.into_iter().flat_map(|flow| flow.deferred.iter().map(|(partition, deferred)| (*partition, *deferred)))
    }

    pub(crate) fn deferred_of(&self, partition: u64) -> Option<Deferred> {
        self.queue()?.flow()?.deferred.get(&partition).copied()
    }

    /// The deferred entries to change; `None` without a policy.
    pub(crate) fn deferred_mut(&mut self) -> Option<&mut BTreeMap<u64, Deferred>> {
        Some(&mut self.queue_mut()?.flow_mut()?.deferred)
    }

    /// The number of deferred entries. They are a part of the lag.
    pub(crate) fn deferred_entries(&self) -> u64 {
        self.deferred().map(|(_, deferred)| deferred.entries).sum::<u64>()
            + self.unread().map_or(0, Unread::deferred_entries)
    }

    /// The group has read all entries up to this id. It is the position, unless entries wait or are deferred.
    pub(crate) fn unread_after(&self) -> EntryId {
        if let Some(unread) = self.unread() {
            return unread.after().min(self.last_id());
        }
        self.deferred().map(|(_, deferred)| deferred.after).fold(self.last_id(), EntryId::min)
    }

    /// The id that clients get as the last delivered one. No entry up to it is unread, so they may trim up to it.
    pub(crate) fn last_delivered_id(&self, rules: Rules) -> EntryId {
        match self.unread_after() {
            id if rules < Rules::V0_6 || id == self.last_id() => self.last_id(),
            // The id before `5-0`, which many client libraries could not parse.
            EntryId { ms, seq: u64::MAX } => EntryId::new(ms, 0),
            id => id,
        }
    }

    /// The number of a partition's pending entries that are held or wait for their turn.
    pub(crate) fn waiting_in(&self, partition: u64) -> u64 {
        self.queue().map_or(0, |queue| queue.index.waiting_in(partition))
    }

    /// Returns true if the next entry of this class is a deferred one.
    pub(crate) fn has_only_deferred(&self, class: Class) -> bool {
        match (self.unread(), Partition::of(class)) {
            (Some(unread), partition) => unread.has_only_deferred(partition),
            (None, _) => class.partition().is_some_and(|it| self.deferred_of(it).is_some() && self.waiting_in(it) == 0),
        }
    }

    /// Returns true if another entry of a partition may wait.
    pub(crate) fn has_room_in(&self, partition: u64) -> bool {
        self.policy().is_none_or(|policy| self.waiting_in(partition) < policy.lookahead())
    }

    /// Returns true if the next new entry of a partition must be deferred.
    pub(crate) fn must_defer(&self, partition: u64) -> bool {
        self.deferred_of(partition).is_some() && !crate::mutant!(DeferredEntriesOvertaken)
            || !self.has_room_in(partition) && self.deferred().count() < DEFERRED_PARTITIONS_MAX
    }

    /// Defers the entry after the position. The caller then moves the position.
    pub(crate) fn defer(&mut self, partition: u64) {
        let after = self.last_id();
        if let Some(deferred) = self.deferred_mut() {
            deferred.entry(partition).or_insert(Deferred { after, entries: 0 }).entries += 1;
        }
    }

    /// The partitions whose waiting entries are half used up, each with the id after which its deferred entries begin.
    pub(crate) fn to_refill(&self) -> impl Iterator<Item = (u64, EntryId)> {
        let low = self.policy().map_or(0, |policy| policy.lookahead() / 2);
        let in_need = self.deferred().filter(move |(partition, _)| self.waiting_in(*partition) <= low);
        in_need.map(|(partition, deferred)| (partition, deferred.after))
    }

    /// The smallest id after which the group should read deferred entries.
    pub(crate) fn refill_after(&self) -> Option<EntryId> {
        if let Some(unread) = self.unread() {
            return unread.to_refill(EntryId::MIN).next().map(|(after, _)| after);
        }
        self.to_refill().map(|(_, after)| after).min()
    }

    /// Converts what the rules of 0.4.0 have made pending or deferred. Returns false if the group must keep those rules until it has
    /// read its deferred entries: an ordering key may have entries of several tenants, and so has no partition.
    pub(crate) fn convert_to_unread(&mut self) -> bool {
        let Some(queue) = self.queue().filter(|queue| 0 < queue.index.undelivered || self.deferred().next().is_some())
        else {
            return true;
        };
        if self.deferred().next().is_some()
            && self.policy().is_some_and(|it| it.ordering_key.is_some() && it.turn_field().is_some())
        {
            return false;
        }
        let notes = queue.notes().filter(|(_, note)| note.is_undelivered());
        let entries: Vec<_> = notes.map(|(id, note)| (*id, note.class(), note.stage == Stage::Held)).collect();
        let convert = |(hash, Deferred { after, entries: count })| {
            let (_, class, _) = entries.iter().rfind(|(_, class, _)| class.partition() == Some(hash))?;
            // The place of an entry with a key may come from an earlier policy.
            let class = Class { place: class.place.filter(|_| class.key.is_none()), ..*class };
            Some((Partition::of(class), DeferredRange { after, last: self.last_id(), entries: count, refill_at: 0 }))
        };
        let Some(ranges) = self.deferred().map(convert).collect::<Option<Vec<_>>>() else { return false };
        self.forget_deferred();
        for &(id, class @ Class { key, place }, is_held) in &entries {
            self.make_waiting(id, Waiting { partition: Partition::of(class), key, place, is_held });
        }
        // The group was moved back, and will reach these again.
        for &(id, ..) in entries.iter().rev() {
            if !self.has_passed(id) {
                self.forget_waiting(id);
            }
        }
        ranges.into_iter().for_each(|(partition, range)| self.set_deferred_range(partition, range));
        true
    }

    /// Turns a pending entry without a consumer into a waiting one.
    pub(super) fn make_waiting(&mut self, id: EntryId, waiting: Waiting) {
        self.pending.remove(id);
        let queue = self.queue.get_or_insert_default();
        queue.set_note(id, None);
        queue.set_waiting(id, Some(waiting));
    }

    /// Makes the deferred entries count as read.
    pub(super) fn forget_deferred(&mut self) {
        if self.deferred().next().is_some()
            && let Some(deferred) = self.deferred_mut()
        {
            deferred.clear();
        }
    }
}
