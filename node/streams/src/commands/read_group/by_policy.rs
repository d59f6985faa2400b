//! Selects the entries for a read of new entries in a group with a policy.

use std::ops::Bound::{Excluded, Unbounded};

use super::scan::Scan;
use super::{Delivery, Obstacles, ReadGroup, Reader, Redelivery, one_more};
use crate::encoding::block::BlockError;
use crate::limits::{HOLD_WORK, SKIPPED_OFFLOADED_MAX};
use crate::stream::entries::{Cursor, Entries};
use crate::stream::group::Group;
use crate::stream::group::pending::Pending;
use crate::stream::group::policy::{Class, Policy};
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::rules::Rules;
use crate::types::segment::SegmentRef;

impl Reader<'_> {
    /// Delivers the unread entries that a removed policy has left, the smallest ids first.
    #[cold]
    pub(super) fn deliver_unread(
        &mut self,
        count: usize,
        no_ack: bool,
        budget: &mut Budget,
        obstacles: &mut Obstacles,
    ) -> Result<Vec<EntryId>, BlockError> {
        let &mut Reader { entries, ref mut group, consumer, now_ms, blocks, rules } = self;
        let (mut scan, mut cursor) = (Scan::new(entries, blocks, rules, budget), entries.cursor(blocks));
        let mut ids = Vec::new();
        while ids.len() < count {
            scan.refill_partitions(group)?;
            let Some(id) = group.unread().and_then(|unread| unread.waiting().keys().next().copied()) else { break };
            if let Some(segment) = entries.offloaded_at(id) {
                scan.missing = Some(segment);
                break;
            }
            match cursor.get(id)? {
                Some(entry) if budget.admit(entry.packed_len() as u64) => ids.push(id),
                None if budget.examine() => {}
                _ => break,
            }
            group.forget_waiting(id);
        }
        for &id in &ids {
            if no_ack { group.note_finished(id, id) } else { group.give(id, consumer, now_ms, 1) }
        }
        let missing = scan.missing;
        obstacles.add(scan.finish(budget) && ids.is_empty(), missing);
        Ok(ids)
    }

    /// Delivers the entries that wait for a reader, then claims idle ones if requested, then delivers new ones.
    pub(super) fn deliver_by_policy(
        self,
        read: &ReadGroup,
        budget: &mut Budget,
        obstacles: &mut Obstacles,
    ) -> Result<Delivery, BlockError> {
        let Reader { entries, group, consumer, now_ms, blocks, rules } = self;
        let keeps_unread = Rules::V0_5 <= rules && group.convert_to_unread();
        let capacity = group.capacity_for(consumer);
        if capacity == 0 {
            return Ok(Delivery::default());
        }
        let mut count = capacity.min(group.rate_allowance(now_ms)).min(read.count() as u64) as usize;
        let looks_ahead = group.policy().is_some_and(Policy::looks_ahead);
        let is_probe = group.is_circuit_open();
        let mut scan = Scan::new(entries, blocks, rules, budget);
        let read_new = |scan: &mut Scan<'_>, group: &mut Group, count, budget: &mut Budget| match count {
            0 => Ok(Vec::new()),
            _ if keeps_unread && group.policy().is_some_and(Policy::reorders) => scan.read_new(group, count, budget),
            _ if looks_ahead => scan.make_pending(group).map(|()| Vec::new()),
            _ => scan.take_new(group, count, budget),
        };
        let mut new = Vec::new();
        if 0 < count {
            if Rules::V0_6 <= rules && keeps_unread && looks_ahead {
                group.restart_look_ahead(entries);
            }
            scan.reclassify_waiting(group)?;
            if keeps_unread {
                scan.refill_partitions(group)?
            } else {
                scan.read_deferred(group)?
            }
            // A probe is a new entry if possible, because those that have failed may be the cause.
            if looks_ahead || is_probe {
                new = read_new(&mut scan, group, count, budget)?;
            }
            // The entries that the scan has not reached may have the next turn.
            if keeps_unread && looks_ahead && scan.is_spent() {
                count = 1;
            }
        }
        let mut again = Selection {
            entries,
            cursor: entries.cursor(blocks),
            count: count - new.len(),
            taken: Vec::new(),
            now_ms,
            rules,
            has_suspect: false,
            missing: None,
            skipped: 0,
        };
        if is_probe
            && again.has_room()
            && let Some(id) = group.next_probe()
        {
            let value = group.queue().and_then(|queue| Some(queue.stage(id)?.1.place?.value));
            again.take_in_turn(group, id, value, budget)?;
        }
        again.take_ready(group, budget)?;
        again.take_turns(group, budget)?;
        if let Some(min_idle_ms) = read.claim_min_idle_ms {
            again.take_idle(group, min_idle_ms, budget)?;
        }
        if !looks_ahead && !is_probe {
            new = read_new(&mut scan, group, again.count - again.taken.len(), budget)?;
        }
        let missing = again.missing.or(scan.missing);
        let is_unfinished = scan.finish(budget);

        let Selection { taken: again, mut cursor, has_suspect, .. } = again;
        // Nothing else changes a pending entry from here on, so the tokens are consecutive.
        let first_token = Some(group.next_token());
        again.iter().for_each(|pending| group.give(pending.id, consumer, now_ms, one_more(pending.delivery_count)));
        new.iter().for_each(|id| group.give(*id, consumer, now_ms, 1));
        let claimed =
            again.iter().map(|it| Redelivery { idle_ms: it.idle_ms(now_ms), delivery_count: it.delivery_count });
        let ids = if again.is_empty() { new } else { again.iter().map(|pending| pending.id).chain(new).collect() };
        group.note_deliveries(ids.len() as u64, 0 < group.backlog(entries), now_ms);
        if ids.is_empty() {
            obstacles.add(is_unfinished, missing);
            return Ok(Delivery::default());
        }
        if read.no_ack {
            for &id in &ids {
                // The reply needs the copy of an entry that is no longer in the stream, so that entry stays pending.
                if group.copy_of(id).is_none() || cursor.contains(id)? {
                    group.remove_pending(id);
                }
            }
        }
        group.active(consumer, now_ms);
        Ok(Delivery { ids, claimed: claimed.collect(), first_token, is_suspect: has_suspect.then_some(true) })
    }
}

/// The pending and the waiting entries that a read delivers.
struct Selection<'a> {
    entries: &'a Entries,
    cursor: Cursor<'a>,
    /// The most entries that the reply may have. It is lowered to end the reply early.
    count: usize,
    taken: Vec<Pending>,
    now_ms: u64,
    rules: Rules,
    has_suspect: bool,
    /// The segment of the first entry that was passed over because it is offloaded, and the number of such entries.
    missing: Option<SegmentRef>,
    skipped: usize,
}

impl Selection<'_> {
    fn has_room(&self) -> bool {
        self.taken.len() < self.count
    }

    /// Selects ready entries that need no turn, the smallest ids first.
    fn take_ready(&mut self, group: &mut Group, budget: &mut Budget) -> Result<(), BlockError> {
        let mut from = Unbounded;
        while self.has_room()
            && let Some(&id) = group.queue().and_then(|queue| queue.index.ready.range((from, Unbounded)).next())
            && self.take(group, id, budget)?
        {
            from = Excluded(id);
        }
        Ok(())
    }

    /// Selects ready entries by their values and priorities.
    fn take_turns(&mut self, group: &mut Group, budget: &mut Budget) -> Result<(), BlockError> {
        let mut before = (self.taken.len(), self.skipped);
        while self.has_room()
            && let Some((id, value)) = group.next_in_turn()
            && self.take_in_turn(group, id, Some(value), budget)?
        {
            // With the extra turns of new values, a round has at most twice as many turns as values.
            let round = 2 * group.queue().map_or(0, |queue| queue.index.turns.open_count());
            match before {
                (taken, _) if taken < self.taken.len() => before = (self.taken.len(), self.skipped),
                (_, skipped) if skipped + round < self.skipped => break,
                _ => {}
            }
        }
        Ok(())
    }

    /// As [`Selection::take`] for a ready entry, unless its value has reached the rate limit.
    fn take_in_turn(
        &mut self,
        group: &mut Group,
        id: EntryId,
        value: Option<u64>,
        budget: &mut Budget,
    ) -> Result<bool, BlockError> {
        if value.is_some_and(|value| !group.admit_value(value, self.now_ms)) {
            budget.spend_work(HOLD_WORK);
            return Ok(budget.examine());
        }
        let before = self.taken.len();
        let waited = group.waiting(id).map(|it| Class { key: it.key, place: it.place });
        let may_continue = match waited {
            Some(_) => budget.examine() && self.take_waiting(group, id, budget)?,
            None => self.take(group, id, budget)?,
        };
        if before < self.taken.len() {
            let class = group.take_turn(id, waited, self.now_ms);
            // Entries with a lower priority must not overtake the deferred ones.
            if class.is_some_and(|class| class.key.is_none() && group.has_only_deferred(class)) {
                self.count = self.taken.len();
            }
        }
        Ok(may_continue)
    }

    /// Selects entries whose consumers have been idle for long enough.
    fn take_idle(&mut self, group: &mut Group, min_idle_ms: u64, budget: &mut Budget) -> Result<(), BlockError> {
        let idle = group.pending().in_order_from(Some(0)).take_while(|it| it.is_claimable(min_idle_ms, self.now_ms));
        let ids: Vec<_> = idle.take(self.count - self.taken.len()).map(|pending| pending.id).collect();
        for id in ids {
            if !self.has_room() || !self.take(group, id, budget)? {
                break;
            }
        }
        Ok(())
    }

    /// Selects a waiting entry, unless it is offloaded. Returns false at the end of the reply.
    fn take_waiting(&mut self, group: &mut Group, id: EntryId, budget: &mut Budget) -> Result<bool, BlockError> {
        if let Some(segment) = self.entries.offloaded_at(id) {
            self.missing.get_or_insert(segment);
            self.skipped += 1;
            group.skip_turn(id);
            return Ok(self.skipped < SKIPPED_OFFLOADED_MAX);
        }
        match self.cursor.get(id)? {
            None => _ = group.forget_waiting(id),
            Some(entry) if budget.admit(entry.packed_len() as u64) => {
                group.take_waiting(id);
                self.taken.push(Pending::undelivered(id));
            }
            Some(_) => return Ok(false),
        }
        Ok(true)
    }

    /// Selects an entry, unless it was deleted or has no deliveries left. Returns false at the end of the reply.
    fn take(&mut self, group: &mut Group, id: EntryId, budget: &mut Budget) -> Result<bool, BlockError> {
        if !budget.examine() {
            return Ok(false);
        }
        if group.waiting(id).is_some() {
            return self.take_waiting(group, id, budget);
        }
        let is_suspect =
            Rules::V0_4 <= self.rules && group.is_suspect(id, self.rules) && !crate::mutant!(SuspectsDeliveredTogether);
        match group.packed_len(id, &mut self.cursor)? {
            None => {
                group.discard_deleted(id, self.now_ms);
                if Rules::V0_4 <= self.rules {
                    group.free_key(id);
                }
            }
            Some(_) if group.give_up_if_exhausted(id, self.now_ms) => {}
            Some(_) if is_suspect && !self.taken.is_empty() => {
                self.count = self.taken.len();
                return Ok(false);
            }
            Some(packed_len) if budget.admit(packed_len) => {
                self.taken.extend(group.pending().get(id));
                if is_suspect {
                    self.has_suspect = true;
                    self.count = self.taken.len();
                }
                return Ok(true);
            }
            Some(_) => return Ok(false),
        }
        budget.spend_work(HOLD_WORK);
        Ok(true)
    }
}
