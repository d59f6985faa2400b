//! A read of new entries in a group with a policy. [`group`](crate::stream::group) draws the states of an entry.

use super::scan::Scan;
use super::selection::Selection;
use super::{Delivery, Obstacles, ReadGroup, Reader, Redelivery, one_more};
use crate::encoding::block::BlockError;
use crate::stream::group::pending::Pending;
use crate::stream::group::policy::expiry::DeadlineClock;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;

impl Reader<'_> {
    /// `is_alone`: the reply has no other entries, so it may consist of a suspect. `lacks_room`: the
    /// quota refuses a read that adds pending or waiting entries.
    pub(super) fn deliver_by_policy(
        mut self,
        read: &ReadGroup,
        clock: DeadlineClock,
        is_alone: bool,
        lacks_room: bool,
        budget: &mut Budget,
        obstacles: &mut Obstacles,
    ) -> Result<Delivery, BlockError> {
        let Reader { entries, ref mut group, consumer, now_ms, blocks } = self;

        // 1. The limits decide how many entries the consumer may get.
        let capacity = group.capacity_for(consumer);
        if capacity == 0 {
            return self.claim_at_limit(read, clock, is_alone, budget);
        }
        let mut count = capacity.min(group.limits().rate_allowance(now_ms)).min(read.count() as u64) as usize;
        if count == 0 {
            let has_more = 0 < group.backlog(entries);
            group.limits_mut().note_deliveries(0, has_more, now_ms);
            return Ok(Delivery::default());
        }

        // 2. Deferred entries begin to wait where there is room.
        group.convert_rows_of_0_4();
        let mut scan = Scan::new(entries, blocks, budget);
        scan.follow_policy(group)?;
        scan.rebuild_pages(group)?;
        // Only the delivery of the entries that wait can make room again, so the quota must not refuse it.
        let passes_entries = !(lacks_room && group.queue().has_ready_entries());
        if passes_entries {
            scan.refill(group)?;
        }

        // 3. If any new entry may have the next turn, they all wait or are deferred.
        let looks_ahead = group.must_look_ahead();
        if looks_ahead && passes_entries {
            scan.look_ahead(group, budget)?;
            if scan.is_unfinished() {
                count = 1;
            }
        }

        // 4. Retries and waiting entries precede new ones. Only the probe of an open circuit breaker is a new entry if possible, because
        // those that have failed may be the cause.
        let mut selection = Selection::new(entries, blocks, count, is_alone, now_ms, clock);
        let is_probe = group.limits().is_circuit_open();
        let takes_new = passes_entries && !looks_ahead;
        let mut new = Vec::new();
        if is_probe && takes_new {
            new = scan.take_new(group, count, clock, budget)?;
        }
        if new.is_empty() {
            selection.fill(group, is_probe, read.claim_min_idle_ms, budget)?;
        }
        if !is_probe && takes_new {
            new = scan.take_new(group, selection.room(), clock, budget)?;
        }
        let missing = selection.missing.or(scan.missing);
        // The entries behind expired ones may be deferred, so that only the next read finds them.
        let is_unfinished = scan.finish(budget) || selection.has_expired;

        // 5. The consumer gets them.
        let delivery = self.give(&selection.taken, new, read.no_ack);
        if delivery.ids.is_empty() {
            obstacles.add(is_unfinished, missing);
        }
        Ok(Delivery { is_suspect: selection.has_suspect, ..delivery })
    }

    /// Takes only idle entries. Without a lease, nothing else would free the places of a consumer that has crashed.
    fn claim_at_limit(
        mut self,
        read: &ReadGroup,
        clock: DeadlineClock,
        is_alone: bool,
        budget: &mut Budget,
    ) -> Result<Delivery, BlockError> {
        let Reader { entries, ref mut group, consumer, now_ms, blocks } = self;
        let Some(min_idle_ms) = read.claim_min_idle_ms else { return Ok(Delivery::default()) };
        if group.claim_capacity() == 0 {
            return Ok(Delivery::default());
        }
        let count = group.claim_capacity().min(group.limits().rate_allowance(now_ms)).min(read.count() as u64);
        if count == 0 {
            group.limits_mut().note_deliveries(0, true, now_ms);
            return Ok(Delivery::default());
        }
        let room = group.capacity_of(consumer);
        let count = if room == 0 { count } else { count.min(room) };
        let mut selection = Selection::new(entries, blocks, count as usize, is_alone, now_ms, clock);
        if room == 0 {
            selection.take_own_idle(group, consumer, min_idle_ms, budget)?;
        } else {
            selection.take_idle(group, min_idle_ms, budget)?;
        }
        if selection.taken.is_empty() {
            return Ok(Delivery::default());
        }
        let delivery = self.give(&selection.taken, Vec::new(), read.no_ack);
        Ok(Delivery { is_suspect: selection.has_suspect, ..delivery })
    }

    fn give(self, selected: &[Pending], new: Vec<EntryId>, no_ack: bool) -> Delivery {
        let Reader { entries, group, consumer, now_ms, .. } = self;
        // Nothing else changes a pending entry from here on, so the tokens are consecutive.
        let first_token = Some(group.pending().next_token());
        let mut claimed = Vec::with_capacity(selected.len());
        for pending in selected {
            claimed.push(Redelivery { idle_ms: pending.idle_ms(now_ms), delivery_count: pending.delivery_count });
            group.note_claim(pending, consumer);
            group.give(pending.id, consumer, now_ms, one_more(pending.delivery_count));
        }
        for &id in &new {
            group.give(id, consumer, now_ms, 1);
        }
        let ids =
            if selected.is_empty() { new } else { selected.iter().map(|pending| pending.id).chain(new).collect() };
        let has_more = 0 < group.backlog(entries);
        group.limits_mut().note_deliveries(ids.len() as u64, has_more, now_ms);
        if ids.is_empty() {
            return Delivery::default();
        }
        if no_ack {
            for &id in &ids {
                // See `ReadGroup::acknowledge` for the others.
                if group.queue().copy_of(id).is_none() {
                    group.remove_pending(id);
                }
            }
        }
        group.consumers_mut().active(consumer, now_ms);
        Delivery { ids, claimed, first_token, is_suspect: false }
    }
}
