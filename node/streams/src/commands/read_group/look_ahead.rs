//! Reads the stream for a group that reorders its entries, and lets them [wait or defers them](crate::stream::group::unread).

use std::collections::BTreeMap;

use super::scan::Scan;
use crate::encoding::block::{BlockError, Blocks, EntryRef};
use crate::limits::{HOLD_WORK, WAITING_WORK};
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::stream::group::policy::{Class, Policy};
use crate::stream::group::unread::{DeferredRange, Partition};
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::rules::Rules;

/// The ranges that a scan changes, each with the ids that it has added. It stores each of them once, at its end.
pub(super) struct Ranges {
    changed: BTreeMap<Partition, (DeferredRange, Vec<EntryId>)>,
    /// The group [lists](Group::lists_deferred) the ids.
    is_listed: bool,
}

impl Ranges {
    pub(super) fn new(is_listed: bool) -> Ranges {
        Ranges { changed: BTreeMap::new(), is_listed }
    }

    fn get(&self, group: &Group, partition: Partition) -> Option<DeferredRange> {
        let changed = self.changed.get(&partition).map(|(range, _)| *range);
        changed.or_else(|| group.deferred_range(partition)).filter(|it| it.after < it.last)
    }

    pub(super) fn set(&mut self, partition: Partition, range: DeferredRange) {
        self.changed.insert(partition, (range, Vec::new()));
    }

    /// Defers an entry if its partition has deferred entries or no room, and returns true then.
    pub(super) fn defer(&mut self, group: &Group, id: EntryId, partition: Partition) -> bool {
        let range = match self.get(group, partition) {
            Some(range) if !crate::mutant!(DeferredEntriesOvertaken) || !group.has_room(partition) => range,
            _ if group.has_room(partition) => return false,
            _ => DeferredRange { after: id.prev().unwrap_or_default(), last: id, entries: 0, refill_at: 0 },
        };
        self.extend(partition, DeferredRange { last: id, entries: range.entries + 1, ..range });
        true
    }

    /// Adds a pending entry to the range of its partition, and returns false if there is none. The next deferred entry would extend
    /// that range over it, and a list must have all entries of its range.
    pub(super) fn include(&mut self, group: &Group, id: EntryId, partition: Partition) -> bool {
        let range = self.get(group, partition).filter(|_| self.is_listed);
        range.map(|range| self.extend(partition, DeferredRange { last: id, ..range })).is_some()
    }

    fn extend(&mut self, partition: Partition, range: DeferredRange) {
        let (changed, ids) = self.changed.entry(partition).or_insert_with(|| (range, Vec::new()));
        *changed = range;
        ids.extend(self.is_listed.then_some(range.last));
    }

    pub(super) fn store(self, group: &mut Group) {
        // The empty ones last: with its last range, the group forgets by which policy it has deferred entries.
        let (others, empty): (Vec<_>, Vec<_>) = self.changed.into_iter().partition(|(_, (it, _))| it.after < it.last);
        for (partition, (range, ids)) in others.into_iter().chain(empty) {
            if !ids.is_empty() {
                group.list_deferred(partition, &ids);
            }
            group.set_deferred_range(partition, range);
        }
    }
}

/// Lets a group with tenants or priorities pass new entries without a reader, as far as the budget allows.
pub(in crate::commands) fn look_ahead(
    entries: &Entries,
    group: &mut Group,
    blocks: &dyn Blocks,
    rules: Rules,
    budget: &mut Budget,
) -> Result<(), BlockError> {
    Scan::new(entries, blocks, rules, budget).read_new(group, usize::MAX, budget).map(drop)
}

impl Scan<'_> {
    /// Returns `None` if the scan has ended at an offloaded segment. Other partitions may still have local entries.
    fn up_to_segment<T>(&mut self, scanned: Result<T, BlockError>) -> Result<Option<T>, BlockError> {
        let Err(BlockError::Offloaded(segment)) = scanned else { return scanned.map(Some) };
        self.missing.get_or_insert(segment);
        Ok(None)
    }

    pub(super) fn add_waiting(&mut self, group: &mut Group, id: EntryId, class: Class, partition: Partition) {
        self.work += WAITING_WORK;
        group.add_waiting(id, class, partition);
    }

    /// Moves the group's position, until it has selected `count` entries that need not wait. With priorities or turns all entries
    /// wait, so it continues to the end of the stream.
    pub(super) fn read_new(
        &mut self,
        group: &mut Group,
        count: usize,
        budget: &mut Budget,
    ) -> Result<Vec<EntryId>, BlockError> {
        let is_listed = Rules::V0_6 <= self.rules && (group.lists_deferred() || !group.has_deferred());
        let (mut ids, mut ranges) = (Vec::new(), Ranges::new(is_listed));
        let last_pending = group.pending().last().map(|pending| pending.id);
        let has_tenants = group.policy().and_then(Policy::turn_field).is_some();
        let scanned = group.scan_unread(self.entries, group.last_id(), self.blocks, |group, entry| {
            let id = entry.id();
            if group.is_stalled() {
                return false;
            }
            // The group was moved back.
            let was_read = group.has_read_before_rewind(id, entry.packed());
            let is_known = was_read || Some(id) <= last_pending && group.pending().get(id).is_some();
            match group.classify(entry.packed()) {
                Some((Class { key, place: None }, partition))
                    if !is_known
                        && key.is_none_or(|key| !group.has_key(key) && ranges.get(group, partition).is_none()) =>
                {
                    if !budget.admit(entry.packed_len() as u64) {
                        return false;
                    }
                    key.into_iter().for_each(|key| group.take_key(id, key));
                    ids.push(id);
                }
                _ if !self.examine(entry) => return false,
                Some((_, partition)) if is_known && !was_read => {
                    _ = ranges.include(group, id, partition.whole_tenant()) || ranges.include(group, id, partition);
                }
                _ if is_known => {}
                None => group.count_filtered(id),
                Some((_, partition)) if has_tenants && ranges.defer(group, id, partition.whole_tenant()) => {}
                Some((_, partition)) if ranges.defer(group, id, partition) => {}
                Some((class, partition)) => {
                    group.note_arrival(partition);
                    self.add_waiting(group, id, class, partition);
                }
            }
            self.move_past(group, id);
            ids.len() < count
        });
        ranges.store(group);
        group.move_past_skipped(self.up_to_segment(scanned)?.flatten());
        Ok(ids)
    }

    /// Applies a changed policy to the waiting entries. Offloaded ones stay as they are, so that no read waits for the object store.
    pub(super) fn reclassify_waiting(&mut self, group: &mut Group) -> Result<(), BlockError> {
        let mut cursor = self.entries.cursor(self.blocks);
        while !self.is_spent() && group.reclassify_after().is_some() {
            let next = group.to_reclassify().next();
            if let Some(id) = next.filter(|id| self.entries.offloaded_at(*id).is_none())
                && let Some(entry) = cursor.get(id)?
            {
                self.examine(entry);
                group.reclassify(entry);
            }
            // Each entry may be in another block.
            self.work += HOLD_WORK;
            group.set_reclassify_after(next);
        }
        Ok(())
    }

    /// Lets deferred entries wait, for the partitions that are half empty.
    pub(super) fn refill_partitions(&mut self, group: &mut Group) -> Result<(), BlockError> {
        let mut from = EntryId::MIN;
        while !self.is_spent()
            && let Some((start, partition)) = group.unread().and_then(|unread| unread.to_refill(from).next())
        {
            self.work += 1;
            let refilled = match group.lists_deferred() {
                true => self.refill_from_list(group, partition),
                false => self.refill_partition(group, start, partition),
            };
            if let Err(BlockError::Offloaded(segment)) = refilled {
                from = self.entries.record_of(segment).map_or(EntryId::MAX, |record| record.last);
            }
            self.up_to_segment(refilled)?;
        }
        Ok(())
    }

    /// Reads the range of the `wanted` partition until that is full, for a group without lists. Later ranges are read on the way, so that
    /// interleaved backlogs do not read the same blocks once each.
    fn refill_partition(&mut self, group: &mut Group, start: EntryId, wanted: Partition) -> Result<(), BlockError> {
        let Some(range) = group.deferred_range(wanted) else { return Ok(()) };
        let mut ranges = Ranges::new(false);
        ranges.set(wanted, range);
        let count_in = |group: &Group| group.unread().map_or(0, |unread| unread.count(wanted));
        let (mut reached, mut count, mut is_complete) = (start, count_in(group), true);
        let scanned = group.scan_unread(self.entries, start, self.blocks, |group, entry| {
            if range.last < entry.id() {
                return false;
            }
            is_complete = count < group.count_max(wanted) && self.examine(entry);
            if is_complete {
                reached = entry.id();
                if let Some(classified) = group.classify(entry.packed())
                    && self.take_deferred(group, &mut ranges, start, entry, classified)
                    && classified.1.whole_tenant() == wanted.whole_tenant()
                {
                    count = count_in(group);
                }
            }
            is_complete && reached < range.last
        });
        reached = match &scanned {
            Ok(_) if is_complete => range.last,
            Err(BlockError::Offloaded(segment)) => segment.first.prev().unwrap_or_default().clamp(reached, range.last),
            _ => reached,
        };
        // A partition that still has room has got all its entries up to there, unless this scan has deferred further ones.
        let is_extended = |it| {
            ranges.changed.get(&it).zip(group.deferred_range(it)).is_some_and(|((new, _), old)| old.last < new.last)
        };
        let passed = group.unread().into_iter().flat_map(|unread| unread.to_refill(start));
        let passed = passed.take_while(|(after, _)| *after < reached).map(|(_, partition)| partition);
        let passed: Vec<_> = passed.chain([wanted]).filter(|partition| !is_extended(*partition)).collect();
        ranges.store(group);
        for partition in passed {
            self.work += 1;
            if let Some(range) = group.deferred_range(partition).filter(|_| group.has_room(partition)) {
                group.set_deferred_range(partition, DeferredRange { after: reached.max(range.after), ..range });
            }
        }
        scanned.map(drop)
    }

    /// Takes an entry out of its range, if the scan from `start` has seen all of that range so far and there is room. Returns true then.
    fn take_deferred(
        &mut self,
        group: &mut Group,
        ranges: &mut Ranges,
        start: EntryId,
        entry: EntryRef<'_>,
        (class, partition): (Class, Partition),
    ) -> bool {
        let id = entry.id();
        let containing = |owner| Some((owner, ranges.get(group, owner).filter(|range| range.contains(id))?));
        let Some((owner, range)) = containing(partition).or_else(|| containing(partition.whole_tenant())) else {
            return false;
        };
        if range.after < start || !group.has_room(owner) {
            return false;
        }
        // A redrive or a forced claim has been faster, or the group was moved back.
        let is_known = group.pending().get(id).is_some()
            || group.waiting(id).is_some()
            || group.has_read_before_rewind(id, entry.packed());
        let mut entries = range.entries.saturating_sub((!is_known).into());
        // A wider filter finds more entries than were counted. The lag must not be 0 before the last one.
        if entries == 0 && id.max(self.entries.counters().max_deleted_id) < range.last {
            entries =
                group.queue().and_then(|queue| queue.row()).map_or(0, |row| row.counters.filtered.unwrap_or(0).min(1));
        }
        ranges.set(owner, DeferredRange { after: id, entries, ..range });
        if !(is_known || owner.is_whole_tenant() && ranges.defer(group, id, partition)) {
            self.add_waiting(group, id, class, partition);
        }
        true
    }
}
