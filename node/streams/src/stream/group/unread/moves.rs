//! Lets entries wait or defers them, counts them, and takes them out again.

use super::{DeferredRange, Partition, Unread, Waiting};
use crate::encoding::block::EntryRef;
use crate::limits::{LOOKAHEAD_MAX, RECLASSIFIED_ENTRIES_MAX, SHARED_WAITING};
use crate::stream::group::Group;
use crate::stream::group::policy::{Class, Policy};
use crate::stream::group::queue::Replay;
use crate::types::entry_id::EntryId;

impl Group {
    /// `None` if there are none. They outlast the removal of the policy.
    #[inline]
    pub(crate) fn unread(&self) -> Option<&Unread> {
        self.queue.as_deref().map(|queue| &queue.unread).filter(|unread| !unread.is_empty())
    }

    pub(crate) fn waiting(&self, id: EntryId) -> Option<Waiting> {
        self.unread()?.waiting().get(&id).copied()
    }

    pub(crate) fn waiting_count(&self) -> u64 {
        self.unread().map_or(0, |unread| unread.waiting().len() as u64)
    }

    /// The part of the lag that is before [`Group::lag_position`].
    pub(crate) fn unread_count(&self) -> u64 {
        let waiting = if crate::mutant!(LagOmitsWaiting) { 0 } else { self.waiting_count() };
        waiting + self.deferred_entries() + self.head.rewound_lag.as_ref().map_or(0, |lag| lag.unread)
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
    pub(crate) fn last_delivered_id(&self) -> EntryId {
        match self.unread_after() {
            id if id == self.last_id() => self.last_id(),
            // The id before `5-0`, which many client libraries could not parse.
            EntryId { ms, seq: u64::MAX } => EntryId::new(ms, 0),
            id => id,
        }
    }

    /// The smallest id after which the group should read deferred entries.
    pub(crate) fn refill_after(&self) -> Option<EntryId> {
        if let Some(unread) = self.unread() {
            return unread.to_refill(EntryId::MIN).next().map(|(after, _)| after);
        }
        self.to_refill().map(|(_, after)| after).min()
    }

    /// Turns a pending entry without a consumer into a waiting one.
    pub(crate) fn make_waiting(&mut self, id: EntryId, waiting: Waiting) {
        self.pending.remove(id);
        let queue = self.queue.get_or_insert_default();
        queue.set_note(id, None);
        queue.set_waiting(id, Some(waiting));
    }

    /// Returns true if the next entry of this class is a deferred one.
    pub(crate) fn has_only_deferred(&self, class: Class) -> bool {
        self.unread().is_some_and(|unread| unread.has_only_deferred(Partition::of(class)))
    }

    pub(crate) fn deferred_range(&self, partition: Partition) -> Option<DeferredRange> {
        self.unread()?.deferred().get(&partition).copied()
    }

    /// Returns true if entries are deferred, also by the rules of 0.4.0.
    pub(crate) fn has_deferred(&self) -> bool {
        self.deferred().next().is_some() || self.unread().is_some_and(|unread| !unread.deferred().is_empty())
    }

    /// Returns true if the deferred entries were divided by other fields than the policy now has. New entries then wait for them.
    pub(crate) fn has_earlier_partitions(&self) -> bool {
        self.head.deferred_by.is_some()
    }

    /// The class of all entries of a partition; `None` if it depends on their fields.
    pub(crate) fn class_of(&self, partition: Partition) -> Option<Class> {
        if self.has_earlier_partitions() || partition.part <= 1 {
            return None;
        }
        self.policy()?.class_in(partition.tenant, partition.part)
    }

    /// Returns true if all new entries must wait, because a later one may have the next turn. A group with only ordering keys does so
    /// after a rewind, until it is back at its position, or enough entries wait.
    pub(crate) fn must_look_ahead(&self) -> bool {
        let is_behind = self.head.rewound_lag.is_some() || self.is_rewound() && self.last_id() < self.last_passed();
        self.policy().is_some_and(|policy| {
            policy.looks_ahead() || is_behind && policy.reorders() && self.waiting_count() < SHARED_WAITING
        })
    }

    /// Returns true if the group can look ahead without a reader. It must not filter entries while a wrong filter could still be corrected.
    pub(crate) fn may_look_ahead_alone(&self) -> bool {
        let may_filter = 0 < self.consumer_count() && !self.is_paused();
        self.policy().is_some_and(|policy| policy.looks_ahead() && (policy.filter.is_none() || may_filter))
            && self.queue().is_some_and(|queue| queue.index.undelivered == 0)
            && self.deferred().next().is_none()
            && !self.is_stalled()
    }

    /// The class of an entry, and the partition in which it is deferred; `None` if it does not pass the filter.
    pub(crate) fn classify(&self, packed: &[u8]) -> Option<(Class, Partition)> {
        let class = self.policy().map_or(Some(Class::default()), |policy| policy.admit(packed))?;
        let deferred_as = self.head.deferred_by.as_ref().map_or(Some(class), |earlier| earlier.admit(packed))?;
        Some((class, Partition::of(deferred_as)))
    }

    /// The range that includes an entry. The entry is deferred there, unless it is pending.
    pub(crate) fn range_with(&self, id: EntryId, packed: &[u8]) -> Option<(Partition, DeferredRange)> {
        self.unread()?.deferred().first_key_value()?;
        if self.skips(id) || self.has_read_before_rewind(id, packed) {
            return None;
        }
        let (_, partition) = self.classify(packed)?;
        let mut ranges =
            [partition.whole_tenant(), partition].into_iter().filter_map(|it| Some((it, self.deferred_range(it)?)));
        ranges.find(|(_, range)| range.contains(id))
    }

    /// Returns true if an entry waits or is deferred.
    pub(crate) fn is_unread(&self, id: EntryId, packed: &[u8]) -> bool {
        self.waiting(id).is_some() || self.range_with(id, packed).is_some() && !self.stays_pending(id)
    }

    /// The next ready entry of each tenant, and the first one that needs no turn.
    pub(crate) fn next_of_each(&self) -> impl Iterator<Item = EntryId> {
        self.queue.iter().flat_map(|queue| queue.index.turns.next_of_each().chain(queue.index.ready.first().copied()))
    }

    /// See [`Unread::count_max`].
    pub(crate) fn count_max(&self, partition: Partition) -> u64 {
        if self.reads_whole_backlog() && self.waiting_count() < RECLASSIFIED_ENTRIES_MAX {
            return u64::MAX;
        }
        let lookahead = self.policy().map_or(LOOKAHEAD_MAX, Policy::lookahead);
        self.queue.as_ref().map_or(lookahead, |queue| queue.unread.count_max(partition, lookahead))
    }

    /// Returns true if a partition can take another waiting entry, or a tenant another partition.
    pub(crate) fn has_room(&self, partition: Partition) -> bool {
        self.unread().is_none_or(|unread| unread.count(partition) < self.count_max(partition))
    }

    /// Lets an entry wait for its delivery. It is held if another entry has its key.
    pub(crate) fn add_waiting(&mut self, id: EntryId, Class { key, place }: Class, partition: Partition) {
        if self.replays(id) {
            return self.set_replay(id, Some(Replay::Reached));
        }
        let is_held = key.is_some_and(|key| self.has_key(key));
        self.queue.get_or_insert_default().set_waiting(id, Some(Waiting { partition, key, place, is_held }));
    }

    /// Stores a range, which the group reads when the partition is half empty. An empty range is removed.
    pub(crate) fn set_deferred_range(&mut self, partition: Partition, range: DeferredRange) {
        // A partition that is far beyond its share must not wait until nearly all its entries are delivered.
        let count = match self.unread() {
            Some(unread) if self.reads_whole_backlog() => unread.count(partition),
            _ => 0,
        };
        let refill_at = (self.count_max(partition) / 2).max(count.saturating_sub(LOOKAHEAD_MAX));
        let range = (range.after < range.last).then_some(DeferredRange { refill_at, ..range });
        if range.is_none()
            && let Some(ids) = &mut self.deferred_ids
        {
            ids.remove_up_to(partition, EntryId::MAX);
        }
        let unread = &mut self.queue.get_or_insert_default().unread;
        unread.set_deferred(partition, range);
        if unread.deferred().is_empty() && self.head.deferred_by.take().is_some() {
            self.mark_head();
        }
    }

    /// Changes all ranges, and stores them again.
    pub(crate) fn change_ranges(&mut self, change: impl Fn(&mut DeferredRange)) {
        for (partition, mut range) in self.unread().into_iter().flat_map(Unread::ranges).collect::<Vec<_>>() {
            change(&mut range);
            self.set_deferred_range(partition, range);
        }
    }

    /// Ends the wait of an entry, which keeps its key and its place. The caller delivers it in the same command.
    pub(crate) fn take_waiting(&mut self, id: EntryId) {
        self.queue.iter_mut().for_each(|queue| queue.take_waiting(id));
    }

    /// Removes a waiting entry without a delivery. Returns false if there is none.
    pub(crate) fn forget_waiting(&mut self, id: EntryId) -> bool {
        let Some(queue) = &mut self.queue else { return false };
        let Some(waiting) = queue.set_waiting(id, None) else { return false };
        if let Some(key) = waiting.key
            && !waiting.is_held
        {
            queue.pass_on_key(key);
        }
        true
    }

    /// Removes the waiting entries with ids after `after` and up to `last`, and returns their number.
    pub(crate) fn forget_waiting_in(&mut self, after: EntryId, last: EntryId) -> u64 {
        let Some((unread, first)) = self.unread().zip(after.next().filter(|first| *first <= last)) else { return 0 };
        // The newest first, so that no key is passed on to an entry that is removed next.
        let ids: Vec<_> = unread.waiting().range(first..=last).rev().map(|(id, _)| *id).collect();
        ids.iter().for_each(|id| _ = self.forget_waiting(*id));
        ids.len() as u64
    }

    /// Takes an entry that leaves the stream out of the lag. Returns false if it was not deferred.
    pub(crate) fn uncount_deferred(&mut self, entry: EntryRef<'_>) -> bool {
        let Some((partition, mut range)) = self.range_with(entry.id(), entry.packed()) else { return false };
        if self.stays_pending(entry.id()) {
            return false;
        }
        if entry.id() <= self.listed_up_to() {
            range.uncount(1);
        } else {
            range.entries = range.entries.saturating_sub(1);
        }
        self.set_deferred_range(partition, range);
        true
    }

    /// The same for the entries after `after` and up to `last`, without reading them. Returns an estimate of their number, which
    /// assumes that each partition has a constant share of the stream's entries. `up_to` counts those up to an id.
    pub(crate) fn uncount_deferred_in(&mut self, after: EntryId, last: EntryId, up_to: impl Fn(EntryId) -> u64) -> u64 {
        let ranges = self.unread().into_iter().flat_map(Unread::ranges).take_while(|(_, range)| range.after < last);
        let mut total = 0;
        for (partition, mut range) in ranges.collect::<Vec<_>>() {
            let start = up_to(range.after.max(after));
            let [part, all] = [last, range.last].map(|end| u128::from(up_to(end).saturating_sub(start)));
            let removed = match range.last <= last {
                true => range.entries,
                false => (u128::from(range.entries) * part / all.max(1)) as u64,
            };
            total += removed;
            range.uncount(removed);
            self.set_deferred_range(partition, DeferredRange { after: last, ..range });
        }
        total
    }

    /// Makes the waiting and the deferred entries count as read.
    pub(crate) fn forget_unread(&mut self) {
        self.forget_deferred();
        self.forget_waiting_in(EntryId::MIN, EntryId::MAX);
        self.uncount_deferred_in(EntryId::MIN, EntryId::MAX, |_| 0);
    }
}
