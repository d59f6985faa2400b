//! The work of a read for entries that it does not deliver. It is limited, so a long backlog takes several reads.

use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::outline::OutlinedEntry;
use crate::limits::{SCAN_BYTES_PER_WORK, WAITING_WORK};
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::stream::group::policy::Class;
use crate::stream::group::policy::expiry::DeadlineClock;
use crate::stream::group::unread::Partition;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::segment::SegmentRef;

pub(crate) struct Scan<'a> {
    pub(crate) entries: &'a Entries,
    pub(crate) blocks: &'a dyn Blocks,
    /// The work for entries that are not delivered. It is half of the budget, so that the deliveries and the later commands of a
    /// transaction have the rest.
    pub(super) work_max: u64,
    pub(crate) work: u64,
    /// The first offloaded segment at which the scan has ended.
    pub(crate) missing: Option<SegmentRef>,
    /// The scan has rebuilt some pages of deferred ids, and others are still missing.
    pub(super) is_rebuilding: bool,
    /// For the entries that it selects.
    pub(super) clock: DeadlineClock,
}

impl<'a> Scan<'a> {
    pub(crate) fn new(entries: &'a Entries, blocks: &'a dyn Blocks, budget: &Budget) -> Self {
        Self {
            entries,
            blocks,
            is_rebuilding: false,
            clock: DeadlineClock::default(),
            work_max: budget.available_work(u64::MAX) / 2,
            work: 0,
            missing: None,
        }
    }

    /// Counts the work in the budget. Returns true if the next read would get further.
    pub(crate) fn finish(self, budget: &mut Budget) -> bool {
        budget.spend_work(self.work.min(self.work_max));
        0 < self.work && self.is_unfinished()
    }

    pub(super) fn is_unfinished(&self) -> bool {
        self.is_spent() || self.is_rebuilding
    }

    pub(crate) fn is_spent(&self) -> bool {
        self.work_max <= self.work
    }

    /// Counts the work of reading an entry. Returns false if none is left.
    pub(crate) fn examine<'e>(&mut self, entry: impl Into<OutlinedEntry<'e>>) -> bool {
        if self.is_spent() {
            return false;
        }
        self.work += 1 + entry.into().packed_len() as u64 / SCAN_BYTES_PER_WORK;
        true
    }

    /// Returns `None` if the scan has ended at an offloaded segment. Other partitions may still have local entries.
    pub(crate) fn up_to_segment<T>(&mut self, scanned: Result<T, BlockError>) -> Result<Option<T>, BlockError> {
        let Err(BlockError::Offloaded(segment)) = scanned else { return scanned.map(Some) };
        self.missing.get_or_insert(segment);
        Ok(None)
    }

    pub(crate) fn add_waiting(&mut self, group: &mut Group, id: EntryId, class: Class, partition: Partition) {
        self.work += WAITING_WORK;
        group.queue_mut().add_waiting(id, class, partition);
    }

    pub(crate) fn move_past(&self, group: &mut Group, id: EntryId) {
        group.set_position(id, group.position().entries_read_at(id, self.entries.counters()));
    }
}
