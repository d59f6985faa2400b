//! The look-ahead of 0.5.0, which read the range of a partition in the stream for each refill. 0.6.0 did so too if it lacked the ids of
//! the deferred entries and could not rewind.

use crate::commands::read_group::ranges::Ranges;
use crate::commands::read_group::scan::Scan;
use crate::encoding::block::{BlockError, EntryRef};
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::stream::group::policy::Class;
use crate::stream::group::unread::{DeferredRange, Partition};
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::rules::Rules;

/// A group that had not caught up with this many rewinds did not look ahead again.
const REWINDS_MAX: usize = 16;

impl Scan<'_> {
    pub(super) fn read_new_by(
        &mut self,
        rules: Rules,
        group: &mut Group,
        count: usize,
        budget: &mut Budget,
    ) -> Result<Vec<EntryId>, BlockError> {
        let listed_up_to = if rules < Rules::V0_6 { EntryId::MIN } else { group.unread().listed_up_to() };
        self.pass_entries(group, Ranges::new(listed_up_to), count, budget)
    }

    /// Lets deferred entries wait, for the partitions that are half empty.
    pub(super) fn refill_ranges_or_lists(&mut self, group: &mut Group) -> Result<(), BlockError> {
        let mut from = EntryId::MIN;
        while !self.is_spent()
            && let Some((start, partition)) = group.unread().first_to_refill(from)
        {
            self.work += 1;
            let refilled = match group.unread().lists_deferred() {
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
        let Some(range) = group.unread().deferred_range(wanted) else { return Ok(()) };
        let mut ranges = Ranges::new(EntryId::MIN);
        ranges.set(wanted, range);
        let count_in = |group: &Group| group.unread().count(wanted);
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
            let old = group.unread().deferred_range(it);
            ranges.changed.get(&it).zip(old).is_some_and(|((new, _), old)| old.last < new.last)
        };
        let passed = group.unread().to_refill(start);
        let passed = passed.take_while(|(after, _)| *after < reached).map(|(_, partition)| partition);
        let passed: Vec<_> = passed.chain([wanted]).filter(|partition| !is_extended(*partition)).collect();
        ranges.store(group);
        for partition in passed {
            self.work += 1;
            if let Some(range) = group.unread().deferred_range(partition).filter(|_| group.has_room(partition)) {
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
            || group.unread().waiting(id).is_some()
            || group.position().has_read_before_rewind(id, entry.packed());
        let mut entries = range.entries.saturating_sub((!is_known).into());
        // A wider filter finds more entries than were counted. The lag must not be 0 before the last one.
        if entries == 0 && id.max(self.entries.counters().max_deleted_id) < range.last {
            entries = group.limits().counters().filtered.unwrap_or(0).min(1);
        }
        ranges.set(owner, DeferredRange { after: id, entries, ..range });
        if !(is_known || owner.is_whole_tenant() && ranges.defer(group, id, partition)) {
            self.add_waiting(group, id, class, partition);
        }
        true
    }
}

/// Rewinds a group with tenants or priorities if its deferred entries are divided by other fields than its policy has, or if it lacks
/// their ids. It then looks ahead as a new group does.
pub(super) fn rewind_as_0_6(group: &mut Group, entries: &Entries) {
    if group.has_deferred()
        && (group.unread().has_earlier_partitions() || !group.unread().lists_deferred())
        && group.position().rewinds().len() < REWINDS_MAX
        // The group could deliver nothing while the object store is down, and would know its lag only after loading all segments.
        && entries.segments().is_none_or(|segments| segments.entries == 0)
    {
        group.restart_look_ahead(entries);
    }
}
