//! The look-ahead of 0.3.0 and 0.4.0, which made entries pending before their delivery. 0.3.0 deferred none.
//!
//! A *partition* consists of the entries with one ordering key, or else with one value and priority. If enough of them wait as
//! pending entries, the group only remembers where the further ones begin, and continues with other partitions. So the backlog of
//! one partition takes no memory, and does not stop the others. The group reads that part of the stream again when there is room.

use std::collections::BTreeSet;

use crate::commands::read_group::scan::Scan;
use crate::encoding::block::{BlockError, EntryRef};
use crate::limits::{DEFERRED_PARTITIONS_MAX, HOLD_WORK, LOOKAHEAD_WORK};
use crate::stream::group::Group;
use crate::stream::group::limits::flow::Deferred;
use crate::stream::group::policy::Class;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::rules::Rules;

/// What a group does with the entry after its position.
enum Verdict {
    /// It is pending or read, because the group was moved back.
    Known,
    Filtered,
    Deferred(u64),
    New(Class),
}

impl Scan<'_> {
    /// `last_pending` is the greatest id that was pending at the start of the scan.
    fn judge(rules: Rules, group: &Group, entry: EntryRef<'_>, last_pending: Option<EntryId>) -> Verdict {
        if Some(entry.id()) <= last_pending && group.pending().get(entry.id()).is_some()
            || group.position().has_read_before_rewind(entry.id(), entry.packed())
        {
            return Verdict::Known;
        }
        let Some(class) = group.policy().and_then(|policy| policy.admit(entry.packed())) else {
            return Verdict::Filtered;
        };
        match class.partition() {
            Some(partition) if Rules::V0_4 <= rules && must_defer(group, partition) => Verdict::Deferred(partition),
            _ => Verdict::New(class),
        }
    }

    /// Selects at most `count` entries after the group's position, and moves the position. It holds back the entries whose
    /// ordering key a pending entry has.
    pub(super) fn take_or_hold(
        &mut self,
        rules: Rules,
        group: &mut Group,
        count: usize,
        budget: &mut Budget,
    ) -> Result<Vec<EntryId>, BlockError> {
        let mut ids = Vec::new();
        if count == 0 {
            return Ok(ids);
        }
        let last_pending = group.pending().last().map(|pending| pending.id);
        let skipped = group.scan_unread(self.entries, group.position().last_id(), self.blocks, |group, entry| {
            let id = entry.id();
            if group.is_stalled() {
                return false;
            }
            match Self::judge(rules, group, entry, last_pending) {
                Verdict::Known if budget.examine() => {}
                Verdict::Filtered if self.examine(entry) => group.count_filtered(id),
                Verdict::Deferred(partition) if self.examine(entry) => defer(group, partition),
                Verdict::New(class) if class.key.is_some_and(|key| group.queue().has_key(key)) => {
                    if !budget.examine() {
                        return false;
                    }
                    budget.spend_work(HOLD_WORK);
                    group.enqueue(id, class, None);
                }
                Verdict::New(class) if budget.admit(entry.packed_len() as u64) => {
                    if let Some(key) = class.key {
                        group.queue_mut().take_key(id, key);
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
    pub(super) fn make_pending(&mut self, rules: Rules, group: &mut Group) -> Result<(), BlockError> {
        let last_pending = group.pending().last().map(|pending| pending.id);
        let skipped = group.scan_unread(self.entries, group.position().last_id(), self.blocks, |group, entry| {
            if group.is_stalled() || !self.examine(entry) {
                return false;
            }
            match Self::judge(rules, group, entry, last_pending) {
                Verdict::Known => {}
                Verdict::Filtered => group.count_filtered(entry.id()),
                Verdict::Deferred(partition) => defer(group, partition),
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
            self.refill_pending(group, after)?;
        }
        Ok(())
    }

    /// Reads the stream from `after` on, until the partitions that need entries from there are full. Those whose deferred entries
    /// begin later are filled on the way, so that interleaved backlogs do not read the same blocks once each.
    fn refill_pending(&mut self, group: &mut Group, after: EntryId) -> Result<(), BlockError> {
        let first = group.to_refill_0_4().filter(|(_, begin)| *begin == after);
        let mut wanted: BTreeSet<u64> = first.map(|(partition, _)| partition).collect();
        let later = group.limits().deferred_0_4().filter(|(_, deferred)| after <= deferred.after);
        let mut filling: BTreeSet<u64> = later.map(|(partition, _)| partition).collect();
        let mut scanned = after;
        let mut is_complete = true;
        group.scan_unread(self.entries, after, self.blocks, |group, entry| {
            let id = entry.id();
            if group.position().last_id() < id {
                return false;
            }
            is_complete = !wanted.is_empty() && self.examine(entry);
            if !is_complete {
                return false;
            }
            if let Some(class) = group.policy().and_then(|policy| policy.admit(entry.packed()))
                && let Some(partition) = class.partition().filter(|partition| filling.contains(partition))
                && group.limits().deferred_0_4_of(partition).is_some_and(|deferred| deferred.after < id)
                && group.pending().get(id).is_none()
            {
                if has_room_in(group, partition) {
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
            } else if let Some(deferred) = group.limits_mut().deferred_0_4_mut() {
                deferred.remove(&partition);
            }
        }
        Ok(())
    }
}

/// Notes that a partition has no deferred entries up to the id `scanned`, and that `taken` of them have become pending.
fn advance(group: &mut Group, partition: u64, scanned: EntryId, taken: u64) {
    if let Some(deferred) = group.limits_mut().deferred_0_4_mut().and_then(|deferred| deferred.get_mut(&partition)) {
        deferred.after = deferred.after.max(scanned);
        deferred.entries = deferred.entries.saturating_sub(taken);
    }
}

/// Returns true if another entry of a partition may wait.
fn has_room_in(group: &Group, partition: u64) -> bool {
    group.policy().is_none_or(|policy| group.queue().index().waiting_in(partition) < policy.lookahead())
}

/// Returns true if the next new entry of a partition must be deferred.
fn must_defer(group: &Group, partition: u64) -> bool {
    group.limits().deferred_0_4_of(partition).is_some()
        || !has_room_in(group, partition) && group.limits().deferred_0_4().count() < DEFERRED_PARTITIONS_MAX
}

/// Defers the entry after the position. The caller then moves the position.
fn defer(group: &mut Group, partition: u64) {
    let after = group.position().last_id();
    if let Some(deferred) = group.limits_mut().deferred_0_4_mut() {
        deferred.entry(partition).or_insert(Deferred { after, entries: 0 }).entries += 1;
    }
}

/// Returns true if the next entry of this class is a deferred one.
pub(super) fn is_next_deferred(group: &Group, class: Class) -> bool {
    if !group.unread().is_empty() {
        return group.unread().has_only_deferred(class);
    }
    class
        .partition()
        .is_some_and(|it| group.limits().deferred_0_4_of(it).is_some() && group.queue().index().waiting_in(it) == 0)
}
