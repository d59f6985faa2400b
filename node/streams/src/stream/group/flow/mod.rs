//! What slows the deliveries of a group with a policy: its circuit breaker, its rate limit, and the turns of its values.

mod limits;
pub(crate) mod state;
pub(crate) mod turns;

use self::state::{Circuit, Flow};
use super::Group;
use super::policy::Class;
use super::policy::rate::{Bucket, RateLimit};
use super::queue::{Queue, Stage};
use super::unread::Partition;
use crate::limits::{LONG_ROUND_VALUES, NEW_VALUES_MAX, WORK_MAX};
use crate::types::entry_id::EntryId;

impl Queue {
    fn is_circuit_open(&self) -> bool {
        let breaker = self.row().and_then(|row| row.policy.circuit_breaker);
        breaker.zip(self.flow()).is_some_and(|(breaker, flow)| breaker.failures <= flow.circuit.failures)
    }

    /// Counts a failed delivery, which may open the circuit breaker. The deliveries of one `lost_batch` count once.
    pub(super) fn note_failure(&mut self, lost_batch: Option<u64>, now_ms: u64) {
        let Some(breaker) = self.row().and_then(|row| row.policy.circuit_breaker) else { return };
        if !self.is_circuit_open()
            && let Some(Flow { circuit, .. }) = self.flow_mut()
            && lost_batch.is_none_or(|batch| circuit.lost_batch.replace(batch) != Some(batch))
        {
            circuit.failures += 1;
            if breaker.failures <= circuit.failures {
                circuit.paused_until_ms = Some(now_ms.saturating_add(breaker.pause_ms));
            }
        }
    }

    /// Closes the circuit breaker, and forgets the failures.
    pub(super) fn close_circuit(&mut self) {
        if self.flow().is_some_and(|flow| flow.circuit != Circuit::default())
            && let Some(flow) = self.flow_mut()
        {
            flow.circuit = Circuit::default();
        }
    }

    /// Forgets what the group and its values have used of the rate limit.
    pub(crate) fn clear_buckets(&mut self) {
        self.index.turns.clear_buckets();
        if self.flow().is_some()
            && let Some(flow) = self.flow_mut()
        {
            flow.bucket = Bucket::default();
        }
    }

    /// Keeps what the group and its values have used when their rate limit changes.
    pub(super) fn convert_buckets(&mut self, old: &RateLimit, new: &RateLimit, now_ms: u64) {
        self.index.turns.change_buckets(|bucket| new.take_over(old, bucket, now_ms));
        if let Some(flow) = self.flow_mut() {
            flow.bucket = new.take_over(old, flow.bucket, now_ms);
        }
    }

    /// Passes the turn on from a value.
    fn end_turn(&mut self, value: u64) {
        let Some(flow) = self.flow_mut() else { return };
        let could_be_extra = !std::mem::take(&mut flow.had_extra_turn);
        if let Some(values) = &mut flow.new_values {
            // A limit stops the values that were passed over, so they would gain nothing from an extra turn.
            match (could_be_extra, values.iter().position(|new| *new == value)) {
                (true, Some(position)) => {
                    values.drain(..=position);
                    flow.had_extra_turn = true;
                    return;
                }
                (true, None) => flow.new_values = None,
                (false, _) => values.retain(|new| *new != value),
            }
        }
        flow.last_value = value;
    }

    /// When the first wait for the circuit breaker or for a rate limit ends, in milliseconds of the state's clock.
    pub(super) fn flow_deadline_ms(&self) -> Option<u64> {
        let flow = self.flow()?;
        let deadlines = [flow.circuit.paused_until_ms, flow.bucket.blocked_until_ms(), self.index.turns.deadline_ms()];
        deadlines.into_iter().flatten().min()
    }

    /// Ends one such wait that is over. Returns false if there is none.
    pub(super) fn end_flow_wait(&mut self, now_ms: u64) -> bool {
        let is_over = |until_ms: Option<u64>| until_ms.is_some_and(|until_ms| until_ms <= now_ms);
        if !is_over(self.flow_deadline_ms()) {
            return false;
        }
        match self.flow_mut() {
            Some(flow) if is_over(flow.circuit.paused_until_ms) => flow.circuit.paused_until_ms = None,
            Some(flow) if is_over(flow.bucket.blocked_until_ms()) => flow.bucket.is_blocked = false,
            _ => return self.index.turns.unblock_first(now_ms),
        }
        true
    }
}

impl Group {
    /// Returns true if the circuit breaker has reached its limit of consecutive failures. The group then delivers only probes.
    pub(crate) fn is_circuit_open(&self) -> bool {
        self.queue().is_some_and(Queue::is_circuit_open)
    }

    /// Closes the circuit breaker. Returns false if it was not open.
    pub(crate) fn close_circuit(&mut self) -> bool {
        let is_open = self.is_circuit_open();
        if is_open && let Some(queue) = self.queue_mut() {
            queue.close_circuit();
        }
        is_open
    }

    /// Returns true if entries of the group or of a value wait for the rate limit.
    pub(crate) fn is_rate_limited(&self) -> bool {
        self.queue().is_some_and(|queue| {
            queue.flow().is_some_and(|flow| flow.bucket.is_blocked) || queue.index.turns.deadline_ms().is_some()
        })
    }

    /// When the rate limit next lets a ready entry through, in milliseconds of the state's clock; `None` if it does now.
    pub(crate) fn rate_limited_until_ms(&self, id: EntryId) -> Option<u64> {
        let queue = self.queue()?;
        let of_value = || queue.index.turns.bucket(queue.stage(id)?.1.place?.value).blocked_until_ms();
        queue.flow()?.bucket.blocked_until_ms().or_else(of_value)
    }

    /// How many entries the group may deliver, as far as that is known without the time.
    pub(super) fn flow_capacity(&self) -> u64 {
        match self.queue().and_then(Queue::flow) {
            Some(flow) if flow.bucket.is_blocked => 0,
            Some(flow) if flow.circuit.paused_until_ms.is_some() && !crate::mutant!(OpenCircuitDelivers) => 0,
            Some(_) if self.is_circuit_open() => 1,
            _ => u64::MAX,
        }
    }

    fn rate_limit(&self, is_per_value: bool) -> Option<&RateLimit> {
        self.policy()?.rate_limit.as_ref().filter(|limit| limit.field.is_some() == is_per_value)
    }

    /// How many entries the rate limit of the whole group allows now.
    pub(crate) fn rate_allowance(&self, now_ms: u64) -> u64 {
        let bucket = self.queue().and_then(Queue::flow).map(|flow| flow.bucket).unwrap_or_default();
        self.rate_limit(false).map_or(u64::MAX, |limit| limit.allowance(bucket, now_ms))
    }

    /// Counts the deliveries of a read, also none. `has_more`: further entries wait.
    pub(crate) fn note_deliveries(&mut self, deliveries: u64, has_more: bool, now_ms: u64) {
        let limit = self.rate_limit(false).cloned();
        let is_probe = 0 < deliveries && self.is_circuit_open();
        let breaker = if is_probe { self.policy().and_then(|policy| policy.circuit_breaker) } else { None };
        if (limit.is_some() || breaker.is_some())
            && let Some(flow) = self.queue_mut().and_then(Queue::flow_mut)
        {
            if let Some(limit) = limit {
                flow.bucket = limit.spend(flow.bucket, deliveries, has_more, now_ms);
            }
            if let Some(breaker) = breaker {
                flow.circuit.paused_until_ms = Some(now_ms.saturating_add(breaker.pause_ms));
            }
        }
    }

    /// The ready entry that has waited longest. So each probe is another entry, and one bad entry cannot keep the circuit open.
    pub(crate) fn next_probe(&self) -> Option<EntryId> {
        let released = self.pending.in_order().take_while(|pending| pending.consumer.is_none()).take(WORK_MAX as usize);
        let waiting =
            self.unread().into_iter().flat_map(|unread| unread.waiting().keys().copied()).take(WORK_MAX as usize);
        let queue = self.queue()?;
        waiting.chain(released.map(|pending| pending.id)).find(|id| {
            let Some((Stage::Ready, Class { place, .. })) = queue.stage(*id) else { return false };
            self.rate_limited_until_ms(*id).is_none() && place.is_none_or(|it| !queue.index.turns.is_at_limit(it.value))
        })
    }

    /// Must be called before a new entry waits. If it is the first of its tenant and a round of turns is long, it gets an extra turn.
    pub(crate) fn note_arrival(&mut self, partition: Partition) {
        if let Some(queue) = self.queue_mut()
            && LONG_ROUND_VALUES < queue.index.turns.open_count()
            && queue.unread.count(partition.whole_tenant()) == 0
            && let Some(flow) = queue.flow_mut()
        {
            let values = flow.new_values.get_or_insert_default();
            values.drain(..values.len().saturating_sub(NEW_VALUES_MAX - 1));
            values.push(partition.tenant);
        }
    }

    /// Ends the turn of a waiting entry's value without a delivery.
    pub(crate) fn skip_turn(&mut self, id: EntryId) {
        if let Some(place) = self.waiting(id).and_then(|waiting| waiting.place) {
            self.end_turn(place.value);
        }
    }

    /// The same for a value.
    pub(crate) fn end_turn(&mut self, value: u64) {
        if let Some(queue) = self.queue_mut() {
            queue.end_turn(value);
        }
    }

    /// The ready entry whose turn it is, among those with a [`Place`](self::turns::Place), and its value.
    pub(crate) fn next_in_turn(&self) -> Option<(EntryId, u64)> {
        let queue = self.queue()?;
        let (turns, flow) = (&queue.index.turns, queue.flow());
        let new_values = flow.filter(|flow| !flow.had_extra_turn).and_then(|flow| flow.new_values.as_ref());
        let new_value = new_values.and_then(|values| values.iter().copied().find(|value| turns.is_open(*value)));
        let value = new_value.or_else(|| turns.next_after(flow.map_or(0, |flow| flow.last_value)))?;
        Some((turns.first_of(value)?, value))
    }

    /// Ready entries that reads of `count` entries will probably deliver.
    pub(crate) fn first_ready(&self, count: usize) -> impl Iterator<Item = EntryId> {
        self.queue().into_iter().flat_map(move |queue| {
            let in_turn = queue.index.turns.first_ids(queue.flow().map_or(0, |flow| flow.last_value), count);
            queue.index.ready.iter().copied().chain(in_turn).take(count)
        })
    }

    /// Returns true if the rate limit allows a delivery of a value. Otherwise it blocks the value.
    pub(crate) fn admit_value(&mut self, value: u64, now_ms: u64) -> bool {
        let Some((limit, queue)) = self.rate_limit(true).zip(self.queue()) else { return true };
        let is_allowed = 0 < limit.allowance(queue.index.turns.bucket(value), now_ms);
        if !is_allowed && let Some(queue) = self.queue_mut() {
            queue.spend_on_value(value, 0, now_ms);
        }
        is_allowed
    }

    /// Ends the turn of a ready entry's value, and returns the entry's class. The caller delivers it in the same command.
    /// `waited` is the class of an entry whose [wait has just ended](Group::take_waiting).
    pub(crate) fn take_turn(&mut self, id: EntryId, waited: Option<Class>, now_ms: u64) -> Option<Class> {
        let queue = self.queue_mut()?;
        let class = waited.or_else(|| queue.take_place(id))?;
        let place = class.place?;
        queue.spend_on_value(place.value, 1, now_ms);
        queue.end_turn(place.value);
        Some(class)
    }
}
