//! Decides which entries wait and which are deferred, counts them, and takes them out again.

use crate::encoding::block::EntryRef;
use crate::limits::{LOOKAHEAD_MAX, RECLASSIFIED_ENTRIES_MAX, SHARED_WAITING};
use crate::stream::group::Group;
use crate::stream::group::policy::{Class, Policy};
use crate::stream::group::unread::{DeferredRange, Partition, Waiting};
use crate::types::entry_id::EntryId;

impl Group {
    /// The part of the lag that is before `Position::lag_position`.
    pub(crate) fn unread_count(&self) -> u64 {
        let waiting = if crate::mutant!(LagOmitsWaiting) { 0 } else { self.unread().waiting_count() };
        waiting + self.deferred_entries() + self.position.rewound_unread().unwrap_or(0)
    }

    /// The number of deferred entries. They are a part of the lag.
    pub(crate) fn deferred_entries(&self) -> u64 {
        self.limits.deferred_0_4().map(|(_, deferred)| deferred.entries).sum::<u64>() + self.unread().deferred_entries()
    }

    /// Returns true if entries are deferred, also by the rules of 0.4.0.
    pub(crate) fn has_deferred(&self) -> bool {
        self.limits.has_deferred_0_4() || !self.unread().deferred().is_empty()
    }

    /// The smallest id after which the group should read deferred entries.
    pub(crate) fn refill_after(&self) -> Option<EntryId> {
        if !self.unread().is_empty() {
            return self.unread().first_to_refill(EntryId::MIN).map(|(after, _)| after);
        }
        self.to_refill_0_4().map(|(_, after)| after).min()
    }

    /// The partitions of 0.4.0 whose waiting entries are half used up, each with the id after which its deferred entries begin.
    pub(crate) fn to_refill_0_4(&self) -> impl Iterator<Item = (u64, EntryId)> {
        let low = self.policy().map_or(0, |policy| policy.lookahead() / 2);
        let in_need =
            self.limits.deferred_0_4().filter(move |(partition, _)| self.queue.index().waiting_in(*partition) <= low);
        in_need.map(|(partition, deferred)| (partition, deferred.after))
    }

    /// Turns a pending entry without a consumer into a waiting one.
    pub(crate) fn make_waiting(&mut self, id: EntryId, waiting: Waiting) {
        self.pending.remove(id);
        self.queue.set_note(id, None);
        self.queue.set_waiting(id, Some(waiting));
    }

    /// The class of all entries of a partition; `None` if it depends on their fields.
    pub(crate) fn class_of(&self, partition: Partition) -> Option<Class> {
        if self.unread().has_earlier_partitions() || partition.part <= 1 {
            return None;
        }
        self.policy()?.class_in(partition.tenant, partition.part)
    }

    /// Returns true if all new entries must wait, because a later one may have the next turn. A group with only ordering keys does so
    /// after a rewind, until it is back at its position, or enough entries wait.
    pub(crate) fn must_look_ahead(&self) -> bool {
        let is_behind = self.position.rewound_unread().is_some()
            || self.position.is_rewound() && self.position.last_id() < self.position.last_passed();
        self.policy().is_some_and(|policy| {
            policy.looks_ahead() || is_behind && policy.reorders() && self.unread().waiting_count() < SHARED_WAITING
        })
    }

    /// Returns true if the group can look ahead without a reader. It must not filter entries while a wrong filter could still be corrected.
    pub(crate) fn may_look_ahead_alone(&self) -> bool {
        let may_filter = 0 < self.consumers.count() && !self.limits.is_paused();
        self.policy().is_some_and(|policy| policy.looks_ahead() && (policy.filter.is_none() || may_filter))
            && self.queue.index().undelivered == 0
            && !self.limits.has_deferred_0_4()
            && !self.is_stalled()
    }

    /// The class of an entry, and the partition in which it is deferred; `None` if it does not pass the filter.
    pub(crate) fn classify(&self, packed: &[u8]) -> Option<(Class, Partition)> {
        let class = self.policy().map_or(Some(Class::default()), |policy| policy.admit(packed))?;
        let deferred_as = self.unread().deferred_by().map_or(Some(class), |policy| policy.admit(packed))?;
        Some((class, Partition::of(deferred_as)))
    }

    /// The range that includes an entry. The entry is deferred there, unless it is pending.
    pub(crate) fn range_with(&self, id: EntryId, packed: &[u8]) -> Option<(Partition, DeferredRange)> {
        let (unread, position) = (self.unread(), &self.position);
        if unread.deferred().is_empty() || position.skips(id) || position.has_read_before_rewind(id, packed) {
            return None;
        }
        let (_, partition) = self.classify(packed)?;
        let mut ranges =
            [partition.whole_tenant(), partition].into_iter().filter_map(|it| Some((it, unread.deferred_range(it)?)));
        ranges.find(|(_, range)| range.contains(id))
    }

    /// Returns true if an entry waits or is deferred.
    pub(crate) fn is_unread(&self, id: EntryId, packed: &[u8]) -> bool {
        self.unread().waiting(id).is_some() || self.range_with(id, packed).is_some() && !self.stays_pending(id)
    }

    /// See [`Unread::count_max`](crate::stream::group::unread::Unread::count_max).
    pub(crate) fn count_max(&self, partition: Partition) -> u64 {
        if self.reads_whole_backlog() && self.unread().waiting_count() < RECLASSIFIED_ENTRIES_MAX {
            return u64::MAX;
        }
        match self.policy() {
            None if self.unread().is_empty() => LOOKAHEAD_MAX,
            policy => self.unread().count_max(partition, policy.map_or(LOOKAHEAD_MAX, Policy::lookahead)),
        }
    }

    /// Returns true if a partition can take another waiting entry, or a tenant another partition.
    pub(crate) fn has_room(&self, partition: Partition) -> bool {
        self.unread().is_empty() || self.unread().count(partition) < self.count_max(partition)
    }

    /// Returns true if the waiting entries have a limit only for the whole group. A group that waits for a segment before it rewinds
    /// passes no new entries, and the backlog of one tenant or ordering key would otherwise stop all others.
    pub(super) fn reads_whole_backlog(&self) -> bool {
        self.unread().has_earlier_partitions()
            && self.policy().is_some_and(|policy| policy.reorders() && policy.lookahead.is_none())
    }

    /// Stores a range, which the group reads when the partition is half empty. An empty range is removed.
    pub(crate) fn set_deferred_range(&mut self, partition: Partition, range: DeferredRange) {
        // A partition that is far beyond its share must not wait until nearly all its entries are delivered.
        let count = if self.reads_whole_backlog() { self.unread().count(partition) } else { 0 };
        let refill_at = (self.count_max(partition) / 2).max(count.saturating_sub(LOOKAHEAD_MAX));
        let range = (range.after < range.last).then_some(DeferredRange { refill_at, ..range });
        self.queue.unread_mut().set_deferred(partition, range);
    }

    /// Changes all ranges, and stores them again.
    pub(crate) fn change_ranges(&mut self, change: impl Fn(&mut DeferredRange)) {
        for (partition, mut range) in self.unread().ranges().collect::<Vec<_>>() {
            change(&mut range);
            self.set_deferred_range(partition, range);
        }
    }

    /// Extends each range as far as its next entry would, so that the pages get all entries in it. With a wider filter, there are some
    /// after its present end. `last_id` is that of the stream.
    pub(crate) fn begin_rebuild(&mut self, last_id: EntryId) {
        for (partition, range) in self.unread().ranges().collect::<Vec<_>>() {
            let end = match self.unread().deferred_range(partition.whole_tenant()) {
                Some(of_tenant) if !partition.is_whole_tenant() => of_tenant.after,
                _ => self.position.last_id().min(last_id),
            };
            self.set_deferred_range(partition, DeferredRange { last: end.max(range.last), recounted: None, ..range });
        }
    }

    /// Takes an entry that leaves the stream out of the lag. Returns false if it was not deferred.
    pub(crate) fn uncount_deferred(&mut self, entry: EntryRef<'_>) -> bool {
        let Some((partition, mut range)) = self.range_with(entry.id(), entry.packed()) else { return false };
        if self.stays_pending(entry.id()) {
            return false;
        }
        if entry.id() <= self.unread().listed_up_to() {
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
        let ranges = self.unread().ranges().take_while(|(_, range)| range.after < last);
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
        self.limits.forget_deferred_0_4();
        self.queue.forget_waiting_in(EntryId::MIN, EntryId::MAX);
        self.uncount_deferred_in(EntryId::MIN, EntryId::MAX, |_| 0);
    }
}
