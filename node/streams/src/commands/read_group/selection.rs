//! Selects the retries and the waiting entries that a read delivers.

use std::ops::Bound::{Excluded, Unbounded};

use crate::encoding::block::{BlockError, Blocks};
use crate::limits::{HOLD_WORK, SCAN_BYTES_PER_WORK, SKIPPED_OFFLOADED_MAX};
use crate::stream::entries::{Cursor, Entries};
use crate::stream::group::Group;
use crate::stream::group::pending::Pending;
use crate::stream::group::policy::Class;
use crate::stream::group::policy::expiry::DeadlineClock;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::segment::SegmentRef;

pub(super) struct Selection<'a> {
    entries: &'a Entries,
    cursor: Cursor<'a>,
    /// The most entries that the reply may have. It is lowered to end the reply early.
    count: usize,
    pub(super) taken: Vec<Pending>,
    now_ms: u64,
    clock: DeadlineClock,
    /// It has made a dead letter of a waiting entry.
    pub(super) has_expired: bool,
    /// The reply has no entries of other streams or commands.
    is_alone: bool,
    pub(super) has_suspect: bool,
    /// The segment of the first entry that was passed over because it is offloaded, and the number of such entries.
    pub(super) missing: Option<SegmentRef>,
    skipped: usize,
}

impl<'a> Selection<'a> {
    pub(super) fn new(
        entries: &'a Entries,
        blocks: &'a dyn Blocks,
        count: usize,
        is_alone: bool,
        now_ms: u64,
        clock: DeadlineClock,
    ) -> Self {
        let cursor = entries.cursor(blocks);
        Self {
            entries,
            cursor,
            count,
            taken: Vec::new(),
            now_ms,
            clock,
            has_expired: false,
            is_alone,
            has_suspect: false,
            missing: None,
            skipped: 0,
        }
    }

    /// Selects a probe, ready entries, those whose turn it is, and with `min_idle_ms` the idle ones of any consumer.
    pub(super) fn fill(
        &mut self,
        group: &mut Group,
        is_probe: bool,
        min_idle_ms: Option<u64>,
        budget: &mut Budget,
    ) -> Result<(), BlockError> {
        if is_probe && let Some(id) = group.next_probe() {
            let value = group.queue().value_of(id);
            self.take_in_turn(group, id, value, budget)?;
        }
        // After another entry, it would never be alone.
        if self.has_room()
            && let Some(id) = min_idle_ms.and_then(|min_idle_ms| group.idle_suspect(min_idle_ms, self.now_ms))
        {
            self.take(group, id, budget)?;
        }
        self.take_ready(group, budget)?;
        self.take_turns(group, budget)?;
        min_idle_ms.map_or(Ok(()), |min_idle_ms| self.take_idle(group, min_idle_ms, budget))
    }

    /// How many more entries the reply may have.
    pub(super) fn room(&self) -> usize {
        self.count - self.taken.len()
    }

    fn has_room(&self) -> bool {
        self.taken.len() < self.count
    }

    /// Selects ready entries that need no turn, the smallest ids first.
    fn take_ready(&mut self, group: &mut Group, budget: &mut Budget) -> Result<(), BlockError> {
        let mut from = Unbounded;
        while self.has_room()
            && let Some(id) = group.queue().first_ready_from(from)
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
            let round = 2 * group.queue().index().turns.open_count();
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
        let waited = group.unread().waiting(id).map(|it| Class { key: it.key, place: it.place });
        let may_continue = match waited {
            Some(_) => budget.examine() && self.take_waiting(group, id, budget)?,
            None => self.take(group, id, budget)?,
        };
        if before < self.taken.len() {
            let class = group.take_turn(id, waited, self.now_ms);
            // Entries with a lower priority must not overtake the deferred ones.
            if class.is_some_and(|class| class.key.is_none() && group.unread().has_only_deferred(class)) {
                self.count = self.taken.len();
            }
        }
        Ok(may_continue)
    }

    /// Selects entries whose consumers have been idle for long enough.
    pub(super) fn take_idle(
        &mut self,
        group: &mut Group,
        min_idle_ms: u64,
        budget: &mut Budget,
    ) -> Result<(), BlockError> {
        let idle = group.pending().in_order_from(Some(0)).take_while(|it| it.is_claimable(min_idle_ms, self.now_ms));
        let ids = idle.take(self.room()).map(|pending| pending.id).collect();
        self.take_each(group, ids, budget)
    }

    /// The same among the entries of one consumer, the smallest ids first.
    pub(super) fn take_own_idle(
        &mut self,
        group: &mut Group,
        consumer: u64,
        min_idle_ms: u64,
        budget: &mut Budget,
    ) -> Result<(), BlockError> {
        let idle = group.pending_of(consumer).filter(|it| it.is_claimable(min_idle_ms, self.now_ms));
        let ids = idle.take(self.room()).map(|pending| pending.id).collect();
        self.take_each(group, ids, budget)
    }

    fn take_each(&mut self, group: &mut Group, ids: Vec<EntryId>, budget: &mut Budget) -> Result<(), BlockError> {
        for id in ids {
            if !self.has_room() || !self.take(group, id, budget)? {
                break;
            }
        }
        Ok(())
    }

    /// Selects a waiting entry, unless it is offloaded or has expired. Returns false at the end of the reply.
    fn take_waiting(&mut self, group: &mut Group, id: EntryId, budget: &mut Budget) -> Result<bool, BlockError> {
        if let Some(segment) = self.entries.offloaded_at(id) {
            self.missing.get_or_insert(segment);
            self.skipped += 1;
            group.skip_turn(id);
            return Ok(self.skipped < SKIPPED_OFFLOADED_MAX);
        }
        match self.cursor.get_outlined(id, || group.outlined_fields())? {
            None => _ = group.queue_mut().forget_waiting(id),
            // The reads have not applied a new filter to all waiting entries yet.
            Some(entry) if group.limits().reclassify_after().is_some() && group.filter_waiting(entry) => {}
            Some(entry)
                if let Some(reason) = group.limits().expiry_reason(id, entry.packed(), self.clock)
                    && !crate::mutant!(ExpiredEntryDelivered) =>
            {
                budget.spend_work(HOLD_WORK + entry.packed_len() as u64 / SCAN_BYTES_PER_WORK);
                self.expire(group, id, reason);
            }
            Some(entry) if budget.admit(entry.packed_len() as u64) => {
                group.queue_mut().take_waiting(id);
                self.taken.push(Pending::undelivered(id));
            }
            Some(_) => return Ok(false),
        }
        Ok(true)
    }

    /// Makes a dead letter of a waiting entry. Its tenant keeps the turn as long as it has others with that priority that wait.
    fn expire(&mut self, group: &mut Group, id: EntryId, reason: &str) {
        let place = group.unread().waiting(id).filter(|it| it.key.is_none()).and_then(|it| it.place);
        group.expire(id, reason);
        self.has_expired = true;
        // Entries with a lower priority must not overtake the deferred ones, and other tenants must not wait for a whole backlog.
        if let Some(place) = place
            && group.unread().has_only_deferred(Class { key: None, place: Some(place) })
        {
            group.limits_mut().end_turn(place.value);
            self.count = self.taken.len();
        }
    }

    /// Selects an entry, unless it was deleted, has expired or has no deliveries left. Returns false at the end of the reply.
    fn take(&mut self, group: &mut Group, id: EntryId, budget: &mut Budget) -> Result<bool, BlockError> {
        if !budget.examine() {
            return Ok(false);
        }
        if group.unread().waiting(id).is_some() {
            return self.take_waiting(group, id, budget);
        }
        let is_suspect = group.is_suspect_if_claimed(id) && !crate::mutant!(SuspectsDeliveredTogether);
        match group.packed_len(id, &mut self.cursor)? {
            None => {
                group.discard_deleted(id, self.now_ms);
                group.queue_mut().free_key(id);
            }
            Some(_) if group.give_up_if_exhausted(id, self.now_ms) => {}
            Some(_) if let Some(reason) = group.expiry_after_wait(id, &mut self.cursor, self.clock)? => {
                self.expire(group, id, reason);
            }
            Some(_) if is_suspect && !(self.is_alone && self.taken.is_empty()) => {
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
