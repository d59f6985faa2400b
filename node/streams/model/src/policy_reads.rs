//! Reads of new entries in a group with a policy.

use millstream_streams::*;

use crate::flow::{looks_ahead, passes};
use crate::groups::{Reader, one_more, packed_len};
use crate::lag::entries_read_after;
use crate::state::Pending;

/// The pending entries that a read delivers.
struct Selected {
    entries: Vec<Pending>,
    /// The most that the reply may have.
    count: usize,
    /// The reply has entries of other streams or commands.
    has_others: bool,
}

impl Selected {
    fn free(&self) -> usize {
        self.count - self.entries.len()
    }

    fn close(&mut self) {
        self.count = self.entries.len();
    }
}

impl Reader<'_, '_> {
    /// The entries that wait for a reader, then idle ones if requested, then new ones.
    pub(crate) fn deliver_by_policy(
        &mut self,
        wanted: usize,
        min_idle_ms: Option<u64>,
        no_ack: bool,
        has_others: bool,
    ) -> Delivery {
        let capacity = self.group.capacity(self.consumer).min(wanted as u64);
        self.corners.reach_if(capacity == 0, "policy: a read reached a limit in flight");
        if capacity == 0 {
            return match min_idle_ms {
                Some(min_idle_ms) => self.claim_at_limit(wanted, min_idle_ms, no_ack, has_others),
                None => Delivery::default(),
            };
        }
        let count = self.group.allowance(None, capacity) as usize;
        self.corners.reach_if((count as u64) < capacity, "policy: a read reached the rate limit");
        let mut looks_ahead = looks_ahead(self.group.policy.as_ref().unwrap());
        let is_probe = self.group.is_circuit_open();
        let mut new = Vec::new();
        if 0 < count {
            looks_ahead |= self.group.rewind_if_needed(self.stream, self.corners);
            self.group.reclassify(self.stream);
            self.group.read_lists(self.stream, self.corners);
            if looks_ahead || is_probe {
                new = self.select_new(count, looks_ahead);
            }
        }
        let again = self.select_pending(count - new.len(), is_probe, min_idle_ms, has_others);
        if !looks_ahead && !is_probe {
            new = self.select_new(again.free(), false);
        }
        let delivery = self.give(again, new, no_ack);
        self.corners.reach_if(is_probe && !delivery.ids.is_empty(), "policy: a probe was delivered");
        delivery
    }

    /// Idle entries add none to the group's entries in flight, and a consumer's own entries add none to its own.
    fn claim_at_limit(&mut self, wanted: usize, min_idle_ms: u64, no_ack: bool, has_others: bool) -> Delivery {
        let capacity = self.group.flow_capacity().min(wanted as u64);
        let mut count = self.group.allowance(None, capacity);
        if 0 < capacity && count == 0 {
            self.group.spend(None, 0, true);
        }
        let is_idle = |it: &&Pending| it.consumer.is_some() && min_idle_ms <= self.now_ms - it.delivered_ms;
        let mut idle: Vec<_> = self.group.pending.iter().filter(is_idle).cloned().collect();
        let room = self.group.own_capacity(self.consumer);
        if room == 0 {
            idle.retain(|it| it.consumer.as_ref() == Some(self.consumer));
            idle.sort_by_key(|it| it.id);
        } else {
            count = count.min(room);
        }
        let mut selected = Selected { entries: Vec::new(), count: count as usize, has_others };
        for pending in idle.iter().take(count as usize) {
            if selected.free() == 0 || !self.select_again(pending.id, &mut selected) {
                break;
            }
        }
        if selected.entries.is_empty() { Delivery::default() } else { self.give(selected, Vec::new(), no_ack) }
    }

    fn give(&mut self, again: Selected, new: Vec<Pending>, no_ack: bool) -> Delivery {
        let mut delivery = Delivery::default();
        let previous =
            |it: &Pending| Redelivery { idle_ms: self.now_ms - it.delivered_ms, delivery_count: it.delivery_count };
        delivery.claimed = again.entries.iter().map(previous).collect();
        again.entries.iter().for_each(|it| self.group.lose_to_claim(it.id, Some(self.consumer)));
        delivery.is_suspect = again.entries.iter().any(|it| self.group.is_suspect(it.id));
        for Pending { id, delivery_count, key, .. } in again.entries.into_iter().chain(new) {
            let pending = self.group.put(id, Some(self.consumer), self.now_ms, one_more(delivery_count));
            pending.key = key;
            delivery.first_token.get_or_insert(pending.token);
            delivery.ids.push(id);
            self.group.activate(self.consumer, self.now_ms);
        }
        self.group.spend(None, delivery.ids.len() as u64, self.group.has_backlog(self.stream));
        if !delivery.ids.is_empty() {
            self.group.pause_if_open();
        }
        // The reply needs the copies, so `Model::collect` acknowledges their entries.
        for &id in &delivery.ids {
            let has_copy = self.group.find(id).is_some_and(|it| it.copy.is_some());
            if no_ack && !has_copy {
                self.group.take(id);
            }
        }
        delivery
    }

    /// A probe, then ready entries by their ids, then those that wait for their turns, then idle ones.
    fn select_pending(&mut self, count: usize, is_probe: bool, min_idle_ms: Option<u64>, has_others: bool) -> Selected {
        let mut selected = Selected { entries: Vec::new(), count, has_others };
        let oldest = self.group.deliverable().next().map(|it| it.id);
        if let Some(id) = oldest.filter(|_| is_probe && 0 < count) {
            self.select_in_turn(id, &mut selected);
        }
        if 0 < selected.free()
            && let Some(id) = self.group.idle_suspect(min_idle_ms)
        {
            self.select_again(id, &mut selected);
        }
        let mut last = None;
        // Discarding an entry can make the next one with its key ready.
        while 0 < selected.free()
            && let Some(id) =
                self.group.deliverable().filter(|it| it.place.is_none() && Some(it.id) > last).map(|it| it.id).min()
            && self.select_again(id, &mut selected)
        {
            last = Some(id);
        }
        while 0 < selected.free()
            && let Some(id) = self.group.next_in_turn()
            && self.select_in_turn(id, &mut selected)
        {
            self.corners.reach("policy: an entry had its turn");
        }
        let is_idle =
            |it: &&Pending| it.consumer.is_some() && min_idle_ms.is_some_and(|ms| self.now_ms - it.delivered_ms >= ms);
        let idle: Vec<_> = self.group.pending.iter().filter(is_idle).take(selected.free()).map(|it| it.id).collect();
        for id in idle {
            if selected.free() == 0 || !self.select_again(id, &mut selected) {
                break;
            }
        }
        selected
    }

    fn select_in_turn(&mut self, id: EntryId, selected: &mut Selected) -> bool {
        if !self.group.admit_value(id) {
            self.corners.reach("policy: a value reached its rate limit");
            return !self.budget.cut;
        }
        let before = selected.entries.len();
        let may_continue = self.select_again(id, selected);
        if before < selected.entries.len() && !self.group.take_turn(id) {
            selected.close();
        }
        may_continue
    }

    /// Selects a pending entry, unless it was deleted or has no deliveries left. Returns false if the reply is full.
    fn select_again(&mut self, id: EntryId, selected: &mut Selected) -> bool {
        if self.budget.cut {
            return false;
        }
        let Some(fields) = self.group.fields(self.stream, id) else {
            if let Some(waiting) = self.group.waiting.remove(&id) {
                self.group.pass_on_key(&waiting);
            }
            self.group.discard(id, self.corners);
            if let Some(previous) = self.group.find(id).cloned() {
                self.group.find_mut(id).unwrap().key = None;
                self.group.pass_on_key(&previous);
            }
            return true;
        };
        if let Some(waiting) = self.group.waiting.get(&id).cloned()
            && self.expire(id, &fields)
        {
            self.has_expired = true;
            if let Some(place) = waiting.place
                && waiting.key.is_none()
                && self.group.has_only_deferred(&waiting)
            {
                self.group.flow.last_value = place.value;
                selected.close();
            }
            return true;
        }
        if self.group.give_up_if_exhausted(id, self.corners) {
            return true;
        }
        let is_back_from_wait = |it: &Pending| it.is_wait && it.wait.is_some();
        if self.group.find(id).is_some_and(is_back_from_wait) && self.expire(id, &fields) {
            self.corners.reach("policy: an entry expired after a wait");
            self.has_expired = true;
            return true;
        }
        let is_suspect = self.group.is_suspect_if_claimed(id);
        if is_suspect && (selected.has_others || !selected.entries.is_empty()) {
            selected.close();
            return false;
        }
        if !self.budget.admit(packed_len(&fields)) {
            return false;
        }
        self.corners.reach_if(!self.stream.is_live(id), "policy: a redriven entry was delivered from its copy");
        self.group.pending.extend(self.group.waiting.remove(&id).map(|waiting| Pending { wait: None, ..waiting }));
        selected.entries.extend(self.group.find(id).cloned());
        if is_suspect {
            self.corners.reach("policy: a suspect was delivered alone");
            selected.close();
        }
        true
    }

    /// Selects new entries and moves the position. An entry waits if its ordering key is in use, or
    /// if it must wait for its turn.
    fn select_new(&mut self, count: usize, all_wait: bool) -> Vec<Pending> {
        let mut selected = Vec::<Pending>::new();
        let after = self.group.last_id;
        if 0 < count {
            self.group.forget_finished_rewinds();
        }
        self.group.begin_lists();
        for whole @ &Entry { id, ref fields } in self.stream.entries.iter().filter(|entry| entry.id > after) {
            if selected.len() == count || self.group.deferred_by.is_some() {
                break;
            }
            let entry = self.group.classify(id, fields);
            let key = entry.key.as_ref();
            let is_held = self.group.has_key(key) || (key.is_some() && selected.iter().any(|it| it.key == entry.key));
            if self.group.was_read(whole) {
                self.corners.reach("unread: an entry was read before the new start");
            } else if self.group.stays_pending(id) {
                if passes(self.group.policy.as_ref().unwrap(), fields) {
                    self.group.include(&entry);
                }
                self.corners.reach("policy: a read skipped a new entry that is pending");
            } else if !passes(self.group.policy.as_ref().unwrap(), fields) {
                self.corners.reach("policy: an entry was filtered");
                *self.group.counters.filtered.get_or_insert(0) += 1;
            } else if all_wait || is_held || self.group.has_range_for(&entry) {
                self.group.wait_or_defer(entry, is_held, self.corners);
            } else if self.expire(id, fields) {
                self.corners.reach("policy: a new entry expired");
            } else if self.budget.admit(packed_len(fields)) {
                self.corners.reach_if(self.group.is_ordered() && key.is_none(), "policy: an entry had no key");
                selected.push(entry);
            } else {
                break;
            }
            self.group.entries_read = entries_read_after(self.stream, self.group, id);
            self.group.last_id = id;
            if let Some((position, read)) = self.group.rewound_from.take_if(|(position, _)| *position <= id) {
                self.group.entries_read = if position == id { read } else { None };
            }
        }
        if let Some(before) = self.group.rewound_from.take() {
            (self.group.last_id, self.group.entries_read) = before;
        }
        selected
    }
}
