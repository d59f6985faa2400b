//! A read of new entries in a group without a policy, as in Redis.

use super::scan::Scan;
use super::{Delivery, Obstacles, ReadGroup, Reader, Redelivery, one_more};
use crate::encoding::block::BlockError;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;

impl Reader<'_> {
    /// Claims idle entries if requested, then delivers new ones.
    pub(super) fn deliver_without_policy(
        mut self,
        read: &ReadGroup,
        budget: &mut Budget,
        obstacles: &mut Obstacles,
    ) -> Result<Delivery, BlockError> {
        let (mut ids, claimed) = match read.claim_min_idle_ms {
            Some(min_idle_ms) => self.claim(min_idle_ms, read.count(), budget)?,
            None => (Vec::new(), Vec::new()),
        };
        if !self.group.unread().is_empty() {
            ids.extend(self.deliver_unread(read.count() - ids.len(), read.no_ack, budget, obstacles)?);
        }
        if self.group.unread().is_empty() {
            ids.extend(self.deliver_new(read.count() - ids.len(), read.no_ack, budget)?);
        }
        let gained = !ids.is_empty() && (!read.no_ack || !claimed.is_empty());
        if gained {
            self.group.consumers_mut().active(self.consumer, self.now_ms);
        }
        Ok(Delivery { ids, claimed, ..Delivery::default() })
    }

    /// Claims released entries and those that have been idle for long enough. Returns their ids and previous states.
    pub(crate) fn claim(
        &mut self,
        min_idle_ms: u64,
        count: usize,
        budget: &mut Budget,
    ) -> Result<(Vec<EntryId>, Vec<Redelivery>), BlockError> {
        let &mut Reader { entries, ref mut group, consumer, now_ms, blocks } = self;
        let mut cursor = entries.cursor(blocks);
        let mut found = Vec::new();
        for pending in group.pending().in_order() {
            if found.len() == count || !pending.is_claimable(min_idle_ms, now_ms) || !budget.examine() {
                break;
            }
            let Some(entry) = cursor.get(pending.id)? else { continue };
            if !budget.admit(entry.packed_len() as u64) {
                break;
            }
            found.push(*pending);
        }
        let mut ids = Vec::with_capacity(found.len());
        let mut claimed = Vec::with_capacity(found.len());
        for pending in found {
            ids.push(pending.id);
            let delivery_count = pending.delivery_count;
            claimed.push(Redelivery { idle_ms: pending.idle_ms(now_ms), delivery_count });
            group.give(pending.id, consumer, now_ms, one_more(delivery_count));
        }
        Ok((ids, claimed))
    }

    /// Delivers the unread entries that a removed policy has left, the smallest ids first.
    #[cold]
    fn deliver_unread(
        &mut self,
        count: usize,
        no_ack: bool,
        budget: &mut Budget,
        obstacles: &mut Obstacles,
    ) -> Result<Vec<EntryId>, BlockError> {
        let &mut Reader { entries, ref mut group, consumer, now_ms, blocks } = self;
        let (mut scan, mut cursor) = (Scan::new(entries, blocks, budget), entries.cursor(blocks));
        let mut ids = Vec::new();
        scan.rebuild_pages(group)?;
        while ids.len() < count {
            scan.refill(group)?;
            let Some(id) = group.unread().all_waiting().keys().next().copied() else { break };
            if let Some(segment) = entries.offloaded_at(id) {
                scan.missing = Some(segment);
                break;
            }
            match cursor.get(id)? {
                Some(entry) if budget.admit(entry.packed_len() as u64) => ids.push(id),
                None if budget.examine() => {}
                _ => break,
            }
            group.queue_mut().forget_waiting(id);
        }
        for &id in &ids {
            if no_ack { group.note_finished(id, id) } else { group.give(id, consumer, now_ms, 1) }
        }
        let missing = scan.missing;
        obstacles.add(scan.finish(budget) && ids.is_empty(), missing);
        Ok(ids)
    }

    /// Delivers entries after the group's position, and moves the position.
    pub(crate) fn deliver_new(
        &mut self,
        count: usize,
        no_ack: bool,
        budget: &mut Budget,
    ) -> Result<Vec<EntryId>, BlockError> {
        let &mut Reader { entries, ref mut group, consumer, now_ms, blocks } = self;
        let mut ids = Vec::new();
        if count == 0 {
            return Ok(ids);
        }
        let mut last_read = None;
        let skipped = group.scan_unread(entries, group.position().last_id(), blocks, |group, entry| {
            if group.position_mut().skips_after_rewind(entry.id(), entry.packed()) {
                last_read = Some(entry.id());
                return budget.examine();
            }
            if !budget.admit(entry.packed_len() as u64) {
                return false;
            }
            ids.push(entry.id());
            ids.len() < count
        })?;
        if let Some(&first) = ids.first() {
            group.position_mut().uncount_rewound(first, ids.len() as u64);
        }
        for &id in &ids {
            let read = group.position().entries_read_at(id, entries.counters());
            if Some(&id) != ids.last() || !crate::mutant!(DeliversTwice) {
                group.set_position(id, read);
            }
            if !no_ack {
                // An entry can already be pending if the group was moved backwards. It gets a new consumer, and its
                // delivery count starts again.
                group.give(id, consumer, now_ms, 1);
            } else {
                group.note_finished(id, id);
            }
        }
        group.move_past_skipped(skipped.max(last_read));
        if ids.len() == count && crate::mutant!(PositionSkips) {
            group.set_position(entries.counters().last_id, group.position().entries_read());
        }
        Ok(ids)
    }
}
