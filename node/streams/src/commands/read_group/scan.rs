//! Reads the stream for a group with a policy, and decides for each entry whether it is skipped, deferred, pending or delivered.
//!
//! From the rules of 0.5.0 on, [`look_ahead`](super::look_ahead) does that for the groups that reorder their entries.

use std::collections::BTreeSet;

use crate::encoding::block::{BlockError, Blocks, EntryRef};
use crate::limits::{HOLD_WORK, LOOKAHEAD_WORK, SCAN_BYTES_PER_WORK};
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::stream::group::policy::Class;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::rules::Rules;
use crate::types::segment::SegmentRef;

pub(super) struct Scan<'a> {
    pub(super) entries: &'a Entries,
    pub(super) blocks: &'a dyn Blocks,
    pub(super) rules: Rules,
    /// The work for entries that are not delivered. It is half of the budget, so that the deliveries and the later commands of a
    /// transaction have the rest.
    work_max: u64,
    pub(super) work: u64,
    /// The first offloaded segment at which the scan has ended.
    pub(super) missing: Option<SegmentRef>,
}

/// What a group does with the entry after its position.
enum Verdict {
    /// It is pending or read, because the group was moved back.
    Known,
    Filtered,
    Deferred(u64),
    New(Class),
}

impl<'a> Scan<'a> {
    pub(super) fn new(entries: &'a Entries, blocks: &'a dyn Blocks, rules: Rules, budget: &Budget) -> Self {
        Self { entries, blocks, rules, work_max: budget.available_work(u64::MAX) / 2, work: 0, missing: None }
    }

    /// Counts the work in the budget. Returns true if it has reached its limit.
    pub(super) fn finish(self, budget: &mut Budget) -> bool {
        budget.spend_work(self.work.min(self.work_max));
        0 < self.work && self.is_spent()
    }

    pub(super) fn is_spent(&self) -> bool {
        self.work_max <= self.work
    }

    /// Counts the work of reading an entry. Returns false if none is left.
    pub(super) fn examine(&mut self, entry: EntryRef<'_>) -> bool {
        if self.is_spent() {
            return false;
        }
        self.work += 1 + entry.packed_len() as u64 / SCAN_BYTES_PER_WORK;
        true
    }

    /// `last_pending` is the greatest id that was pending at the start of the scan.
    fn judge(&self, group: &Group, entry: EntryRef<'_>, last_pending: Option<EntryId>) -> Verdict {
        if Some(entry.id()) <= last_pending && group.pending().get(entry.id()).is_some()
            || group.has_read_before_rewind(entry.id(), entry.packed())
        {
            return Verdict::Known;
        }
        let Some(class) = group.policy().and_then(|policy| policy.admit(entry.packed())) else {
            return Verdict::Filtered;
        };
        match class.partition() {
            Some(partition) if Rules::V0_4 <= self.rules && group.must_defer(partition) => Verdict::Deferred(partition),
            _ => Verdict::New(class),
        }
    }

    pub(super) fn move_past(&self, group: &mut Group, id: EntryId) {
        group.set_position(id, self.entries.counters().entries_read_after(group.entries_read(), group.last_id(), id));
    }

    /// Selects at most `count` entries after the group's position, and moves the position. It holds back the entries whose
    /// ordering key a pending entry has.
    pub(super) fn take_new(
        &mut self,
        group: &mut Group,
        count: usize,
        budget: &mut Budget,
    ) -> Result<Vec<EntryId>, BlockError> {
        let mut ids = Vec::new();
        if count == 0 {
            return Ok(ids);
        }
        let last_pending = group.pending().last().map(|pending| pending.id);
        let skipped = group.scan_unread(self.entries, group.last_id(), self.blocks, |group, entry| {
            let id = entry.id();
            if group.is_stalled() {
                return false;
            }
            match self.judge(group, entry, last_pending) {
                Verdict::Known if budget.examine() => {}
                Verdict::Filtered if self.examine(entry) => group.count_filtered(id),
                Verdict::Deferred(partition) if self.examine(entry) => group.defer(partition),
                Verdict::New(class) if class.key.is_some_and(|key| group.has_key(key)) => {
                    if !budget.examine() {
                        return false;
                    }
                    budget.spend_work(HOLD_WORK);
                    group.enqueue(id, class, None);
                }
                Verdict::New(class) if budget.admit(entry.packed_len() as u64) => {
                    if let Some(key) = class.key {
                        group.take_key(id, key);
                    }
                    ids.push(id);
                }
                _ => return false,
            }
            self.move_past(group, id);
            ids.len() < count
        })?;
        group.move_past_skipped(skipped);
        Ok(ids)
    }

    /// Makes the entries after the group's position pending, so that they wait for their turns.
    pub(super) fn make_pending(&mut self, group: &mut Group) -> Result<(), BlockError> {
        let last_pending = group.pending().last().map(|pending| pending.id);
        let skipped = group.scan_unread(self.entries, group.last_id(), self.blocks, |group, entry| {
            if group.is_stalled() || !self.examine(entry) {
                return false;
            }
            match self.judge(group, entry, last_pending) {
                Verdict::Known => {}
                Verdict::Filtered => group.count_filtered(entry.id()),
                Verdict::Deferred(partition) => group.defer(partition),
                Verdict::New(class) => {
                    self.work += LOOKAHEAD_WORK;
                    group.enqueue(entry.id(), class, None);
                }
            }
            self.move_past(group, entry.id());
            true
        })?;
        group.move_past_skipped(skipped);
        Ok(())
    }

    /// Makes deferred entries pending, for the partitions that have room again.
    pub(super) fn read_deferred(&mut self, group: &mut Group) -> Result<(), BlockError> {
        while !self.is_spent()
            && let Some(after) = group.refill_after()
        {
            self.refill(group, after)?;
        }
        Ok(())
    }

    /// Reads the stream from `after` on, until the partitions that need entries from there are full. Those whose deferred entries
    /// begin later are filled on the way, so that interleaved backlogs do not read the same blocks once each.
    fn refill(&mut self, group: &mut Group, after: EntryId) -> Result<(), BlockError> {
        let first = group.to_refill().filter(|(_, begin)| *begin == after);
        let mut wanted: BTreeSet<u64> = first.map(|(partition, _)| partition).collect();
        let later = group.deferred().filter(|(_, deferred)| after <= deferred.after);
        let mut filling: BTreeSet<u64> = later.map(|(partition, _)| partition).collect();
        let mut scanned = after;
        let mut is_complete = true;
        group.scan_unread(self.entries, after, self.blocks, |group, entry| {
            let id = entry.id();
            if group.last_id() < id {
                return false;
            }
            is_complete = !wanted.is_empty() && self.examine(entry);
            if !is_complete {
                return false;
            }
            if let Some(class) = group.policy().and_then(|policy| policy.admit(entry.packed()))
                && let Some(partition) = class.partition().filter(|partition| filling.contains(partition))
                && group.deferred_of(partition).is_some_and(|deferred| deferred.after < id)
                && group.pending().get(id).is_none()
            {
                if group.has_room_in(partition) {
                    self.work += LOOKAHEAD_WORK;
                    group.enqueue(id, class, None);
                    advance(group, partition, id, 1);
                } else {
                    filling.remove(&partition);
                    wanted.remove(&partition);
                    advance(group, partition, scanned, 0);
                }
            }
            scanned = id;
            true
        })?;
        for partition in filling {
            if !is_complete {
                advance(group, partition, scanned, 0);
            } else if let Some(deferred) = group.deferred_mut() {
                deferred.remove(&partition);
            }
        }
        Ok(())
    }
}

/// Notes that a partition has no deferred entries up to the id `scanned`, and that `taken` of them have become pending.
fn advance(group: &mut Group, partition: u64, scanned: EntryId, taken: u64) {
    if let Some(deferred) = group.deferred_mut().and_then(|deferred| deferred.get_mut(&partition)) {
        deferred.after = deferred.after.max(scanned);
        deferred.entries = deferred.entries.saturating_sub(taken);
    }
}
