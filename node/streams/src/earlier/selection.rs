//! Selects the entries of a read up to 0.6.0.

use std::ops::Bound::{Excluded, Unbounded};

use super::groups::is_suspect;
use super::look_ahead_0_4::is_next_deferred;
use crate::encoding::block::BlockError;
use crate::limits::{HOLD_WORK, SKIPPED_OFFLOADED_MAX};
use crate::stream::entries::{Cursor, Entries};
use crate::stream::group::Group;
use crate::stream::group::pending::Pending;
use crate::stream::group::policy::Class;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::rules::Rules;
use crate::types::segment::SegmentRef;

/// The pending and the waiting entries that a read delivers.
pub(super) struct Selection<'a> {
    pub(super) entries: &'a Entries,
    pub(super) cursor: Cursor<'a>,
    /// The most entries that the reply may have. It is lowered to end the reply early.
    pub(super) count: usize,
    pub(super) taken: Vec<Pending>,
    pub(super) now_ms: u64,
    pub(super) rules: Rules,
    pub(super) has_suspect: bool,
    /// The segment of the first entry that was passed over because it is offloaded, and the number of such entries.
    pub(super) missing: Option<SegmentRef>,
    pub(super) skipped: usize,
}

impl Selection<'_> {
    pub(super) fn has_room(&self) -> bool {
        self.taken.len() < self.count
    }

    /// Selects ready entries that need no turn, the smallest ids first.
    pub(super) fn take_ready(&mut self, group: &mut Group, budget: &mut Budget) -> Result<(), BlockError> {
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
    pub(super) fn take_turns(&mut self, group: &mut Group, budget: &mut Budget) -> Result<(), BlockError> {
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
    pub(super) fn take_in_turn(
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
            if class.is_some_and(|class| class.key.is_none() && is_next_deferred(group, class)) {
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
        match self.cursor.get_outlined(id, || group.outlined_fields())? {
            None => _ = group.queue_mut().forget_waiting(id),
            Some(entry) if budget.admit(entry.packed_len() as u64) => {
                group.queue_mut().take_waiting(id);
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
        if group.unread().waiting(id).is_some() {
            return self.take_waiting(group, id, budget);
        }
        let is_suspect = is_suspect(group, id, self.rules);
        match group.packed_len(id, &mut self.cursor)? {
            None => {
                group.discard_deleted(id, self.now_ms);
                if Rules::V0_4 <= self.rules {
                    group.queue_mut().free_key(id);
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
