//! Which ready entry is next in a group with a policy, and what its delivery uses up.

use crate::limits::{LONG_ROUND_VALUES, WORK_MAX};
use crate::stream::group::Group;
use crate::stream::group::note::Stage;
use crate::stream::group::policy::Class;
use crate::stream::group::unread::Partition;
use crate::types::entry_id::EntryId;

impl Group {
    /// When the rate limit next lets a ready entry through, in milliseconds of the state's clock; `None` if it does now.
    pub(crate) fn rate_limited_until_ms(&self, id: EntryId) -> Option<u64> {
        self.limits.rate_limited_until_ms(&self.queue.index().turns, self.queue.value_of(id))
    }

    /// The ready entry that has waited longest. So each probe is another entry, and one bad entry cannot keep the circuit open.
    pub(crate) fn next_probe(&self) -> Option<EntryId> {
        let released = self.pending.in_order().take_while(|pending| pending.consumer.is_none()).take(WORK_MAX as usize);
        let waiting = self.unread().all_waiting().keys().copied().take(WORK_MAX as usize);
        waiting.chain(released.map(|pending| pending.id)).find(|id| {
            let Some((Stage::Ready, Class { place, .. })) = self.queue.stage(*id) else { return false };
            self.rate_limited_until_ms(*id).is_none()
                && place.is_none_or(|it| !self.queue.index().turns.is_at_limit(it.value))
        })
    }

    /// Must be called before a new entry waits. If it is the first of its tenant and a round of turns is long, it gets an extra turn.
    pub(crate) fn note_arrival(&mut self, partition: Partition) {
        let is_long_round = LONG_ROUND_VALUES < self.queue.index().turns.open_count();
        if is_long_round && self.unread().count(partition.whole_tenant()) == 0 {
            self.limits.note_new_value(partition.tenant);
        }
    }

    /// Ends the turn of a waiting entry's value without a delivery.
    pub(crate) fn skip_turn(&mut self, id: EntryId) {
        if let Some(place) = self.unread().waiting(id).and_then(|waiting| waiting.place) {
            self.limits.end_turn(place.value);
        }
    }

    /// The ready entry whose turn it is, among those with a [`Place`](crate::stream::group::turns::Place), and its value.
    pub(crate) fn next_in_turn(&self) -> Option<(EntryId, u64)> {
        let turns = &self.queue.index().turns;
        let value = self.limits.next_value(turns)?;
        Some((turns.first_of(value)?, value))
    }

    /// Ready entries that reads of `count` entries will probably deliver.
    pub(crate) fn first_ready(&self, count: usize) -> impl Iterator<Item = EntryId> {
        let index = self.queue.index();
        self.policy().into_iter().flat_map(move |_| {
            let in_turn = index.turns.first_ids(self.limits.last_value(), count);
            index.ready.iter().copied().chain(in_turn).take(count)
        })
    }

    /// Returns true if the rate limit allows a delivery of a value. Otherwise it blocks the value.
    pub(crate) fn admit_value(&mut self, value: u64, now_ms: u64) -> bool {
        let Some(limit) = self.limits.rate_limit(true) else { return true };
        let is_allowed = 0 < limit.allowance(self.queue.index().turns.bucket(value), now_ms);
        if !is_allowed {
            self.queue.turns_mut().spend(limit, value, 0, now_ms);
        }
        is_allowed
    }

    /// Ends the turn of a ready entry's value, and returns the entry's class. The caller delivers it in the same command.
    /// `waited` is the class of an entry whose [wait has just ended](crate::stream::group::queue::Queue::take_waiting).
    pub(crate) fn take_turn(&mut self, id: EntryId, waited: Option<Class>, now_ms: u64) -> Option<Class> {
        let class = waited.or_else(|| self.queue.take_place(id))?;
        let place = class.place?;
        if let Some(limit) = self.limits.rate_limit(true) {
            self.queue.turns_mut().spend(limit, place.value, 1, now_ms);
        }
        self.limits.end_turn(place.value);
        Some(class)
    }
}
