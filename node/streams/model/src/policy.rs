//! Groups with a policy, which are an extension: leases, backoff, dead letters, ordering by key, and limits in flight.

use millstream_streams::limits::{DELIVERY_COUNT_MAX, FIRED_ENTRIES_MAX, SAME_CLAIM_MS};
use millstream_streams::*;

use crate::flow::{is_coherent, turn_field, with_jitter};
use crate::flow_state::Flow;
use crate::outcome::{Step, invalid};
use crate::state::{Corners, Group, Model, Pending, Stream, Wait};
use crate::unread::partition_fields;

/// How a delivery ends without an acknowledgement.
#[derive(Clone, Copy)]
pub(crate) struct Failure<'a> {
    pub(crate) mode: NackMode,
    pub(crate) reason: &'a str,
    /// Replaces the backoff. With [`NackMode::Silent`] it makes a wait.
    pub(crate) delay_ms: Option<u64>,
    /// The consumer did not report it.
    pub(crate) is_loss: bool,
}

pub(crate) fn count_after(mode: NackMode, count: u64) -> u64 {
    match mode {
        NackMode::Silent => count.saturating_sub(1),
        NackMode::Fail => count,
        NackMode::Fatal => DELIVERY_COUNT_MAX,
    }
}

impl Group {
    /// Ends the holds, and the waits that would not have outlasted them. Returns false if no tenant was held.
    fn resume_tenants(&mut self) -> bool {
        for pending in self.pending.iter_mut().filter(|pending| pending.is_wait) {
            let hold_end_ms = pending.place.and_then(|place| self.flow.hold_end_ms(place.value));
            if matches!(pending.wait, Some(Wait::Backoff(until_ms)) if Some(until_ms) <= hold_end_ms) {
                pending.wait = Some(Wait::Reader);
            }
        }
        self.flow.end_holds()
    }

    /// The fields that the group delivers for an id; `None` if the entry was deleted.
    pub(crate) fn fields(&self, stream: &Stream, id: EntryId) -> Option<Fields> {
        let copy = self.find(id).and_then(|pending| pending.copy.clone());
        copy.or_else(|| Some(stream.entry(id)?.fields.clone()))
    }

    /// The value of the ordering key in these fields.
    pub(crate) fn key_of(&self, fields: &Fields) -> Option<Vec<u8>> {
        let wanted = self.policy.as_ref()?.ordering_key.as_ref()?;
        fields.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.to_vec())
    }

    pub(crate) fn is_ordered(&self) -> bool {
        self.policy.as_ref().is_some_and(|policy| policy.ordering_key.is_some())
    }

    pub(crate) fn has_key(&self, key: Option<&Vec<u8>>) -> bool {
        key.is_some() && self.known().any(|pending| pending.key.as_ref() == key)
    }

    /// Returns true if an entry waits for something other than a reader.
    pub(crate) fn is_waiting(&self, id: EntryId) -> bool {
        self.find(id).is_some_and(|it| it.wait.is_some_and(|wait| wait != Wait::Reader || it.place.is_some()))
    }

    /// The consumer of an entry's last failure, if that did not report it.
    fn silent_consumer(&self, id: EntryId) -> Option<&str> {
        let pending = self.find(id)?;
        let [consumer, _, reason] = pending.failure.as_ref()?;
        let is_loss = pending.is_claim || reason == "lease expired" || reason == "consumer deleted";
        is_loss.then_some(consumer)
    }

    /// Records that a claim takes an entry from its consumer, if it has one.
    pub(crate) fn lose_to_claim(&mut self, id: EntryId, claimer: Option<&ConsumerName>) {
        let earlier = self.silent_consumer(id).map(str::to_owned);
        if self.policy.is_some()
            && let Some(pending) = self.find_mut(id)
            && let Some(owner) = &pending.consumer
        {
            let reason = "claimed while in flight".to_owned();
            (pending.is_repeated_loss, pending.is_claim, pending.is_wait) = (earlier.is_some(), true, false);
            let consumer = match earlier {
                Some(earlier) if claimer == Some(owner) => earlier,
                _ => owner.to_string(),
            };
            pending.failure = Some([consumer, pending.delivery_count.to_string(), reason]);
        }
    }

    /// Returns true if an entry would be a suspect after a claim.
    pub(crate) fn is_suspect_if_claimed(&self, id: EntryId) -> bool {
        let pending = self.find(id).cloned().into_iter().collect();
        let mut after = Group { pending, policy: self.policy.clone(), ..Group::default() };
        after.lose_to_claim(id, None);
        after.is_suspect(id)
    }

    /// Returns true if an entry may have crashed its last consumer.
    pub(crate) fn is_suspect(&self, id: EntryId) -> bool {
        let is_risky = |it: &Pending| it.is_repeated_loss || self.is_exhausted(it.delivery_count.saturating_add(1));
        self.silent_consumer(id).is_some() && self.find(id).is_some_and(is_risky)
    }

    /// Returns true if an entry is alone in a delivery that its own consumer repeats.
    pub(crate) fn is_suspect_if_repeated(&self, id: EntryId) -> bool {
        let is_last = self.find(id).is_some_and(|it| self.is_exhausted(it.delivery_count.saturating_add(1)));
        is_last || self.is_suspect(id)
    }

    /// Returns true if the entry that a read would consider first is a suspect.
    pub(crate) fn has_suspect_next(&self, min_idle_ms: Option<u64>) -> bool {
        let probe = if self.is_circuit_open() { self.deliverable().next().map(|it| it.id) } else { None };
        let ready = self.deliverable().filter(|it| it.place.is_none()).map(|it| it.id).min();
        let next = probe.or(self.idle_suspect(min_idle_ms)).or(ready).or(self.next_in_turn());
        next.is_some_and(|id| self.is_suspect_if_claimed(id))
    }

    /// The oldest delivery, if a read with CLAIM takes it before all other entries.
    pub(crate) fn idle_suspect(&self, min_idle_ms: Option<u64>) -> Option<EntryId> {
        let oldest = self.pending.iter().find(|it| it.consumer.is_some())?;
        let is_idle = min_idle_ms? <= self.now_ms - oldest.delivered_ms;
        (is_idle && self.is_suspect_if_claimed(oldest.id)).then_some(oldest.id)
    }

    /// Returns true if a pause refuses a claim of these entries. `extending` is its consumer, if it has JUSTID.
    pub(crate) fn refuses_claim<'a>(
        &self,
        examined: impl Iterator<Item = &'a Pending>,
        min_idle_ms: u64,
        extending: Option<&ConsumerName>,
    ) -> bool {
        let idle: Vec<_> =
            examined.filter(|it| it.consumer.is_none() || min_idle_ms <= self.now_ms - it.delivered_ms).collect();
        let extends = extending.is_some() && idle.iter().any(|it| it.consumer.as_ref() == extending);
        self.paused && !idle.is_empty() && !extends
    }

    /// Returns true if an XNACK has no effect on an entry, because it may be meant for an earlier delivery.
    pub(crate) fn ignores(&self, nack: &Nack, id: EntryId) -> bool {
        let Some(pending) = self.find(id) else { return false };
        if self.policy.is_none() || nack.force {
            return false;
        }
        match &pending.consumer {
            None => nack.mode != NackMode::Fatal,
            Some(_) if nack.consumer.is_none() => false,
            Some(owner) => {
                nack.consumer.as_ref() != Some(owner) && self.silent_consumer(id).is_some_and(|it| it != owner.as_str())
            }
        }
    }

    /// The backoff after a delivery, without jitter.
    fn backoff_ms(&self, count: u64) -> Option<u64> {
        let Backoff { min_ms, max_ms } = self.policy.as_ref()?.backoff.filter(|backoff| 0 < backoff.max_ms)?;
        Some((1..count.min(64)).fold(min_ms, |pause, _| (2 * pause).min(max_ms)))
    }

    /// Returns true if it is a delivery when a consumer reads its own pending entry again.
    pub(crate) fn counts_repetition(&self, pending: &Pending) -> bool {
        let Some(policy) = &self.policy else { return true };
        let has_waited = pending.delivered_ms + self.backoff_ms(pending.delivery_count).unwrap_or(0) <= self.now_ms;
        policy.lease_ms.is_none() && !self.is_circuit_open() && has_waited && !pending.is_just_claimed(self.now_ms)
    }

    pub(crate) fn is_exhausted(&self, count: u64) -> bool {
        self.policy.as_ref().is_some_and(|policy| count >= policy.max_deliveries.unwrap_or(DELIVERY_COUNT_MAX))
    }

    /// The ids of the entries that wait for this, in ascending order.
    pub fn waiting_for(&self, wait: Wait) -> Vec<EntryId> {
        self.by_id().into_iter().filter(|pending| pending.wait == Some(wait)).map(|pending| pending.id).collect()
    }

    fn in_flight(&self) -> u64 {
        self.pending.iter().filter(|pending| pending.consumer.is_some()).count() as u64
    }

    /// How many more entries the limit for one consumer allows.
    pub(crate) fn own_capacity(&self, consumer: &ConsumerName) -> u64 {
        let limit = self.policy.as_ref().and_then(|policy| policy.max_in_flight_per_consumer).unwrap_or(u64::MAX);
        limit.saturating_sub(self.of_consumer(consumer).len() as u64)
    }

    /// How many more entries the consumer may get.
    pub fn capacity(&self, consumer: &ConsumerName) -> u64 {
        let limit = self.policy.as_ref().and_then(|policy| policy.max_in_flight).unwrap_or(u64::MAX);
        let limit = limit.saturating_sub(self.in_flight()).min(self.flow_capacity());
        if self.paused { 0 } else { limit.min(self.own_capacity(consumer)) }
    }

    /// Releases an entry with a new delivery count. With a policy, the entry then waits.
    pub(crate) fn fail(&mut self, id: EntryId, count: u64, Failure { mode, reason, delay_ms, is_loss }: Failure<'_>) {
        let before = self.find(id).cloned().unwrap_or_default();
        if before.replay.is_some() {
            self.take_without_result(id);
            return;
        }
        let is_excused = before.consumer.is_some() && mode == NackMode::Fail && self.is_circuit_open();
        let count = count.saturating_sub(is_excused.into());
        let is_repeated_loss = is_loss && self.silent_consumer(id).is_some();
        let has_breaker = self.policy.as_ref().is_some_and(|policy| policy.circuit_breaker.is_some());
        let owner = before.consumer.as_ref().and_then(|name| self.consumers.get_mut(name));
        let loser = owner.filter(|owner| is_loss && has_breaker && owner.lost_before <= before.token);
        let is_new_loss = loser.map(|owner| owner.lost_before = self.next_token).is_some();
        self.put(id, None, 0, count);
        let Some(policy) = &self.policy else { return };
        if matches!(before.wait, Some(Wait::Key | Wait::DeadLetter)) {
            return;
        }
        let pause_ms = delay_ms.or(self.backoff_ms(count).map(|pause_ms| with_jitter(policy, pause_ms, id, count)));
        let is_wait = mode == NackMode::Silent && delay_ms.is_some();
        let wait = match (mode, pause_ms) {
            _ if self.is_exhausted(count) || mode == NackMode::Fatal => Wait::DeadLetter,
            (_, Some(pause_ms)) if is_wait => Wait::Backoff(self.now_ms + pause_ms),
            (NackMode::Fail, Some(pause_ms)) if delay_ms != Some(0) => Wait::Backoff(self.now_ms + pause_ms),
            _ => Wait::Reader,
        };
        let keeps_failure = mode == NackMode::Silent && (self.silent_consumer(id).is_some() || before.is_wait);
        let pending = self.find_mut(id).unwrap();
        pending.wait = Some(wait);
        if keeps_failure && wait == Wait::Reader {
            return;
        }
        (pending.is_repeated_loss, pending.is_claim, pending.is_wait) = (is_repeated_loss, false, is_wait);
        let consumer = before.consumer.as_ref().map(ToString::to_string);
        let consumer = consumer.or(before.failure.map(|[consumer, ..]| consumer)).unwrap_or_default();
        pending.failure = Some([consumer, before.delivery_count.to_string(), reason.to_owned()]);
        if before.consumer.is_some() && mode != NackMode::Silent {
            self.counters.failed += 1;
            if !is_loss || is_new_loss {
                self.count_failure();
            }
        }
    }

    fn give_up(&mut self, id: EntryId, reason: &str) {
        let count = self.find(id).unwrap().delivery_count;
        self.fail(id, count, Failure { mode: NackMode::Fatal, reason, delay_ms: None, is_loss: false });
    }

    /// Makes a pending entry a dead letter if it has no deliveries left, and returns true then.
    pub(crate) fn give_up_if_exhausted(&mut self, id: EntryId, corners: &mut Corners) -> bool {
        let is_exhausted = self.find(id).is_some_and(|pending| self.is_exhausted(pending.delivery_count));
        if is_exhausted {
            corners.reach("policy: a reader found no deliveries left");
            self.give_up(id, "maximum deliveries reached");
        }
        is_exhausted
    }

    /// Removes a pending entry that was deleted from the stream, through the dead-letter stream if there is one.
    pub(crate) fn discard(&mut self, id: EntryId, corners: &mut Corners) {
        let Some(wait) = self.find(id).map(|pending| pending.wait) else { return };
        if self.policy.as_ref().is_none_or(|policy| policy.dead_letter_stream.is_none()) {
            self.take(id);
        } else if !matches!(wait, Some(Wait::Key | Wait::DeadLetter)) {
            corners.reach("policy: a deleted entry became a dead letter");
            self.give_up(id, "entry deleted");
        }
    }

    /// Decides whether a consumer may claim an entry. `counts`: the claim is a delivery.
    pub(crate) fn may_claim(
        &mut self,
        id: EntryId,
        consumer: &ConsumerName,
        counts: bool,
        corners: &mut Corners,
    ) -> bool {
        let owner = self.find(id).and_then(|pending| pending.consumer.clone());
        let is_own = owner.as_ref() == Some(consumer);
        if is_own && !counts {
            return true;
        }
        if self.paused || self.is_waiting(id) || (self.is_ordered() && self.find(id).is_none()) {
            corners.reach("policy: a claim passed over an entry");
            return false;
        }
        if counts && self.give_up_if_exhausted(id, corners) {
            return false;
        }
        if owner.is_none() && (self.is_circuit_open() || self.policy.as_ref().is_some_and(|it| it.rate_limit.is_some()))
        {
            return false;
        }
        let capacity = if owner.is_some() { self.own_capacity(consumer) } else { self.capacity(consumer) };
        corners.reach_if(!is_own && capacity == 0, "policy: a claim reached a limit in flight");
        is_own || capacity > 0
    }

    /// Makes an entry pending that has no delivery yet.
    pub(crate) fn enqueue(&mut self, Pending { id, key, copy, place, .. }: Pending) {
        let wait = Some(if self.has_key(key.as_ref()) { Wait::Key } else { Wait::Reader });
        let pending = self.put(id, None, 0, 0);
        *pending = Pending { wait, key, copy, place, ..pending.clone() };
    }

    /// The time at which a pending entry's lease or backoff ends.
    pub fn deadline_ms(&self, pending: &Pending) -> Option<u64> {
        match pending.wait {
            Some(Wait::Backoff(until_ms)) => Some(until_ms),
            _ => {
                let end_ms = pending.delivered_ms + self.policy.as_ref()?.lease_ms?;
                pending.consumer.as_ref().map(|_| end_ms.max(self.flow.leases_last_until_ms))
            }
        }
    }
}

impl Model {
    /// The group of an XGROUP or XINFO command, which distinguishes a missing stream from a missing group.
    fn named_group(&self, stream: &StreamName, group: &GroupName) -> Result<&Group, Refusal> {
        self.stream(stream)?;
        self.group(stream, group)
    }

    pub(crate) fn touch(&mut self, stream: &StreamName, index: u64) {
        self.streams.get_mut(stream).unwrap().last_change_index = index;
    }

    /// XGROUP POLICY.
    pub(crate) fn set_policy(&mut self, index: u64, command: &SetPolicy) -> Step<PolicySet> {
        let SetPolicy { stream, group: name, policy, update } = command;
        let mut group = self.named_group(stream, name)?.clone();
        let old = group.policy.clone().unwrap_or_default();
        let policy = &match (policy, update) {
            (Some(given), Some(options)) => Some(updated(old.clone(), (**given).clone(), options)),
            _ => policy.as_deref().cloned(),
        }
        .map(|policy| Policy { backoff: policy.backoff.or(Some(Backoff { min_ms: 1_000, max_ms: 60_000 })), ..policy });
        if !policy.as_ref().is_none_or(is_coherent) {
            return Err(invalid().into());
        }
        if let Some(letters) = policy.as_ref().and_then(|policy| policy.dead_letter_stream.as_ref())
            && old.dead_letter_stream.as_ref() != Some(letters)
            && self.stream(letters).is_ok_and(|stream| stream.cleaner.is_some())
        {
            return Err(invalid().into());
        }
        let reply = PolicySet { lacks_backoff: false };
        if group.policy == *policy {
            return Ok(reply);
        }
        let key = |policy: &Option<Policy>| policy.clone().and_then(|policy| policy.ordering_key);
        let has_dead_letters = old.dead_letter_stream.is_some();
        let depends = |it: &Pending| it.copy.is_some() || it.wait == Some(Wait::DeadLetter) && has_dead_letters;
        let new = policy.clone().unwrap_or_default();
        let fields = partition_fields;
        if let Some(lease_ms) = new.lease_ms
            && new.lease_ms < old.lease_ms
        {
            group.flow.leases_last_until_ms = self.clock_ms + lease_ms;
        }
        if old.circuit_breaker != new.circuit_breaker {
            group.flow.close_circuit();
        }
        match (&old.rate_limit, &new.rate_limit) {
            (old, new) if old == new => {}
            (Some(old), Some(new)) if old.field == new.field => group.flow.change_rate(old, new, self.clock_ms),
            _ => group.flow.buckets.retain(|_, bucket| bucket.is_held),
        }
        if turn_field(&old) != turn_field(&new) {
            group.flow.end_holds();
        }
        group.flow.must_reclassify |= fields(&old) != fields(&new) && !group.waiting.is_empty();
        if !group.ranges.is_empty() {
            group.deferred_by =
                Some(group.deferred_by.unwrap_or(old)).filter(|earlier| fields(earlier) != fields(&new));
        }
        if policy.is_none() {
            if group.pending.iter().any(depends) {
                self.corners.reach("policy: not removed, because entries depend on it");
                return Err(invalid().into());
            }
            group.counters = PolicyCounters::default();
            group.flow = Flow::default();
            group.release_from_policy();
        } else if key(policy) != key(&group.policy) && (!group.pending.is_empty() || group.has_unread()) {
            self.corners.reach("policy: the key was not changed, because entries are pending");
            return Err(invalid().into());
        }
        for pending in group
            .pending
            .iter_mut()
            .filter(|pending| pending.consumer.is_none() && pending.wait.is_none() && policy.is_some())
        {
            self.corners.reach("policy: took over a released entry");
            pending.wait = Some(Wait::Reader);
        }
        if group.policy.as_ref().and_then(|it| it.filter.as_ref()) != new.filter.as_ref() {
            group.lists = None;
            group.flow.must_reclassify |= policy.is_some() && !group.waiting.is_empty();
        }
        group.policy.clone_from(policy);
        if group.count_max() == usize::MAX {
            group.ranges.values_mut().for_each(|range| range.refill_at = usize::MAX);
        }
        *self.group_mut(stream, name).unwrap() = group;
        self.touch(stream, index);
        Ok(reply)
    }

    /// XGROUP QUEUE.
    pub(crate) fn declare_queue(&mut self, index: u64, command: &DeclareQueue) -> Step<QueueDeclared> {
        let DeclareQueue { stream, group, options, defaults, delete_finished } = command.clone();
        let mut after = self.clone();
        let settings = |model: &Model| {
            let found = model.streams.get(&stream)?;
            Some((found.config, found.groups.get(&group)?.policy.clone()))
        };
        let position = GroupPosition::After(EntryId::MIN);
        let (name, entries_read) = (stream.clone(), None);
        let create = CreateGroup {
            stream: name,
            group: group.clone(),
            position,
            create_stream: true,
            entries_read,
            defaults: None,
        };
        let _exists = after.create_group(index, &create);
        let present = after.group(&stream, &group)?.policy.clone().unwrap_or_default();
        let own = completed(*options, present);
        let max_deliveries = defaults.max_deliveries.filter(|_| own.ordering_key.is_none());
        let policy = Some(Box::new(completed(own, Policy { max_deliveries, ..*defaults })));
        after.set_policy(index, &SetPolicy { stream: stream.clone(), group: group.clone(), policy, update: None })?;
        let retention = Retention { max_length: Some(0), references: References::Acked, ..Retention::default() };
        if delete_finished && after.streams[&stream].config.retention != retention {
            let configure = ConfigureStream {
                stream: stream.clone(),
                create_stream: false,
                idempotency_duration_s: None,
                idempotency_keys_max: None,
                retention: Some(retention),
            };
            after.configure_stream(index, &configure)?;
        }
        let changed = settings(self) != settings(&after);
        *self = after;
        Ok(QueueDeclared { changed })
    }

    /// Deletes the dead letters of a stream's groups for which `is_wanted` holds. It gets the id of the entry, and the letter. Returns
    /// those ids.
    pub(crate) fn delete_letters(
        &mut self,
        index: u64,
        source: &StreamName,
        is_wanted: impl Fn(EntryId, &Fields) -> bool,
    ) -> Vec<EntryId> {
        let groups = self.streams.get(source).into_iter().flat_map(|stream| stream.groups.values());
        let names: Vec<_> = groups.filter_map(|group| group.policy.clone()?.dead_letter_stream).collect();
        let mut origins = Vec::new();
        for name in &names {
            let Some(letters) = self.streams.get_mut(name) else { continue };
            for Entry { id, fields } in letters.entries.clone() {
                let group = Vec::from_iter(fields.iter())
                    .into_iter()
                    .nth_back(3)
                    .and_then(|(_, group)| GroupName::new(std::str::from_utf8(group).ok()?).ok());
                let origin = group.and_then(|group| open_letter(&fields, source, &group)).map(|(origin, _)| origin);
                if let Some(origin) = origin.filter(|origin| is_wanted(*origin, &fields)) {
                    self.corners.reach("policy: a dead letter was deleted with its entry");
                    letters.delete(id, References::Delete, &mut self.corners);
                    letters.last_change_index = index;
                    origins.push(origin);
                }
            }
        }
        origins
    }

    /// XGROUP PAUSE and XGROUP RESUME.
    pub(crate) fn pause_group(&mut self, index: u64, command: &PauseGroup) -> Step<GroupPaused> {
        let PauseGroup { stream, group, paused } = command;
        let found = self.named_group(stream, group)?;
        let closes_circuit = !paused && found.is_circuit_open();
        let is_switched = found.paused != *paused;
        let ends_holds = !paused && self.group_mut(stream, group).unwrap().resume_tenants();
        let changed = is_switched || closes_circuit || ends_holds;
        if closes_circuit {
            self.group_mut(stream, group).unwrap().flow.close_circuit();
        }
        if changed {
            self.group_mut(stream, group).unwrap().paused = *paused;
            self.touch(stream, index);
        }
        Ok(GroupPaused { changed })
    }

    /// XINFO POLICY.
    pub fn policy_info(&self, stream: &StreamName, group: &GroupName) -> Result<PolicyInfo, Refusal> {
        let group = self.named_group(stream, group)?;
        let count = |wait| group.known().filter(|it| it.wait == Some(wait) && group.policy.is_some()).count() as u64;
        Ok(PolicyInfo {
            policy: group.policy.clone(),
            paused: group.paused,
            in_flight: group.in_flight(),
            ready: count(Wait::Reader),
            in_backoff: group.pending.iter().filter(|it| matches!(it.wait, Some(Wait::Backoff(_)))).count() as u64,
            held: count(Wait::Key),
            dead: count(Wait::DeadLetter),
            counters: group.counters,
            deferred: Some(group.deferred_entries()).filter(|entries| *entries != 0),
            waiting: Some(group.waiting.len() as u64).filter(|entries| *entries != 0),
            last_passed_id: Some(group.last_id).filter(|id| *id != group.last_delivered_id()),
            is_circuit_open: group.is_circuit_open(),
            is_rate_limited: group.flow.is_rate_limited(),
        })
    }

    /// XFAIL, XEXTEND, and the settlements of gRPC.
    pub(crate) fn settle(&mut self, index: u64, command: &Settle) -> Step<Settled> {
        let Settle { stream, group: name, consumer, settlements } = command;
        let mut group = self.group(stream, name)?.clone();
        let (now_ms, mut accepted, mut released, mut has_changed) = (self.clock_ms, Vec::new(), 0, false);
        if group.policy.is_none() && settlements.iter().any(|settlement| settlement.delay_ms.is_some()) {
            return Err(invalid().into());
        }
        let holds = |it: &Settlement| matches!(it.action, SettleAction::Wait { holds_tenant: true, .. });
        if group.policy.as_ref().and_then(turn_field).is_none() && settlements.iter().any(holds) {
            return Err(invalid().into());
        }
        for Settlement { id, token, action, delay_ms } in settlements {
            let is_wait = matches!(action, SettleAction::Wait { .. });
            let delay_ms = &delay_ms.map(|ms| if is_wait { ms.max(1) } else { ms });
            let own = group.find(*id).filter(|pending| pending.consumer.as_ref() == Some(consumer));
            let is_stale = own.is_some_and(|pending| token.is_some_and(|token| token != pending.token));
            self.corners.reach_if(is_stale, "policy: a settlement had the token of another delivery");
            let is_outdated = *action == SettleAction::Ack && own.is_some_and(|pending| pending.replay.is_some());
            accepted.push(own.is_some() && !is_stale && !is_outdated);
            has_changed |= own.is_some() && !is_stale;
            let Some(count) = own.filter(|_| !is_stale).map(|pending| pending.delivery_count) else { continue };
            let (mode, reason) = match action {
                SettleAction::Ack => {
                    group.take(*id);
                    continue;
                }
                SettleAction::Extend => {
                    self.corners.reach("policy: a lease was extended");
                    group.find_mut(*id).unwrap().delivered_ms = now_ms;
                    group.sort();
                    continue;
                }
                SettleAction::Wait { reason, holds_tenant } => {
                    self.corners.reach("policy: a consumer asked for a wait");
                    if *holds_tenant && let Some(place) = group.find(*id).unwrap().place {
                        self.corners.reach("policy: a tenant was put on hold");
                        group.flow.hold(place.value, now_ms + delay_ms.unwrap());
                    }
                    (NackMode::Silent, reason.as_str())
                }
                SettleAction::Release => (NackMode::Silent, "released"),
                SettleAction::Fail(reason) => (NackMode::Fail, reason.as_str()),
                SettleAction::Reject(reason) => (NackMode::Fatal, reason.as_str()),
            };
            group.fail(*id, count_after(mode, count), Failure { mode, reason, delay_ms: *delay_ms, is_loss: false });
            released += 1;
        }
        *self.group_mut(stream, name).unwrap() = group;
        if has_changed {
            self.touch(stream, index);
        }
        if released > 0 {
            self.changes.push(Change::Released { stream: stream.clone(), group: name.clone(), entries: released });
        }
        Ok(Settled { accepted })
    }

    /// XREDRIVE.
    pub(crate) fn redrive(&mut self, index: u64, command: &Redrive) -> Step<Redriven> {
        let Redrive { stream, group: name, dead_letter_stream, start, end, count } = command;
        let mut group = self.group(stream, name)?.clone();
        if group.policy.is_none() {
            return Err(invalid().into());
        }
        let letters = self.streams.get(dead_letter_stream).map(|letters| letters.entries.clone()).unwrap_or_default();
        let (mut reply, mut left) = (Redriven { redriven: 0, skipped: 0, next: None }, *count);
        for letter in letters.iter().filter(|letter| *start <= letter.id && letter.id <= *end) {
            if left == 0 {
                self.corners.reach("policy: a redrive stopped before the end");
                reply.next = Some(letter.id);
                break;
            }
            let Some((id, fields)) = open_letter(&letter.fields, stream, name) else { continue };
            let fields = fields.or_else(|| Some(self.streams[stream].entry(id)?.fields.clone()));
            let source = &self.streams[stream];
            let is_between = source.entries.iter().any(|it| it.id <= id) && source.entries.iter().any(|it| id <= it.id);
            let is_trimmed = id <= source.last_id && !is_between;
            let may_return = id <= group.last_id || is_trimmed;
            let fields = if may_return { fields } else { None };
            left -= u32::from(fields.is_some());
            let Some(fields) = fields.filter(|_| group.known().all(|it| it.id != id)) else {
                self.corners.reach("policy: a redrive skipped a dead letter");
                reply.skipped += 1;
                continue;
            };
            self.corners.reach("policy: redriven");
            let entry = Pending { copy: Some(fields.clone()), ..group.classify(id, &fields) };
            let of_key = group.pending.iter_mut().chain(group.waiting.values_mut());
            let next = of_key.filter(|it| entry.key.is_some() && it.key == entry.key).min_by_key(|it| it.id);
            let overtaken = next.filter(|it| id < it.id && it.wait == Some(Wait::Reader) && it.failure.is_none());
            let is_first = overtaken.map(|it| it.wait = Some(Wait::Key)).is_some();
            group.enqueue(entry);
            if is_first {
                group.find_mut(id).unwrap().wait = Some(Wait::Reader);
            }
            group.counters.redriven += 1;
            reply.redriven += 1;
            self.streams.get_mut(dead_letter_stream).unwrap().delete(letter.id, References::Delete, &mut self.corners);
            self.touch(stream, index);
            self.touch(dead_letter_stream, index);
        }
        *self.group_mut(stream, name).unwrap() = group;
        Ok(reply)
    }

    /// Ends the backoffs and then the leases of a group that are over.
    pub(crate) fn fire_retries(
        &mut self,
        index: u64,
        stream: &StreamName,
        name: &GroupName,
        fired: &mut DeliveriesFired,
    ) {
        let Ok(mut group) = self.group(stream, name).cloned() else { return };
        let now_ms = self.clock_ms;
        let rate_field = group.policy.as_ref().and_then(|policy| policy.rate_limit.as_ref()?.field.as_ref());
        let waits = group.flow.end_waits(rate_field.is_some(), now_ms);
        if 0 < waits {
            self.corners.reach("policy: a wait for the circuit breaker or the rate limit ended");
            fired.backoffs += waits;
            self.touch(stream, index);
        }
        let is_over = |pending: &&Pending| group.deadline_ms(pending).is_some_and(|end_ms| end_ms <= now_ms);
        let over: Vec<Pending> = group.pending.iter().filter(is_over).cloned().collect();
        assert!((over.len() as u64) < FIRED_ENTRIES_MAX);
        for pending in over {
            if pending.consumer.is_none() {
                self.corners.reach("policy: a backoff ended");
                group.find_mut(pending.id).unwrap().wait = Some(Wait::Reader);
                fired.backoffs += 1;
            } else {
                self.corners.reach("policy: a lease expired");
                let failure = Failure { mode: NackMode::Fail, reason: "lease expired", delay_ms: None, is_loss: true };
                group.fail(pending.id, pending.delivery_count, failure);
                group.counters.leases_expired += 1;
                fired.leases += 1;
            }
            self.touch(stream, index);
        }
        *self.group_mut(stream, name).unwrap() = group;
    }

    /// Appends the dead letters of a group to its dead-letter stream, the smallest ids first.
    pub(crate) fn fire_dead_letters(
        &mut self,
        index: u64,
        stream: &StreamName,
        name: &GroupName,
        fired: &mut DeliveriesFired,
    ) {
        while let Ok(group) = self.group(stream, name)
            && let Some(target) = group.policy.as_ref().and_then(|policy| policy.dead_letter_stream.clone())
            && let Some(&id) = group.waiting_for(Wait::DeadLetter).first()
        {
            let [consumer, deliveries, reason] = group.find(id).unwrap().failure.clone().unwrap();
            let origin = [stream.to_string(), id.to_string(), name.to_string(), consumer, deliveries, reason];
            let own = group.fields(&self.streams[stream], id);
            let mut pairs: Vec<_> = own.iter().flat_map(Fields::iter).collect();
            pairs.extend(
                DEAD_LETTER_FIELDS.iter().zip(&origin).map(|(name, value)| (name.as_bytes(), value.as_bytes())),
            );
            if !self.append_by_timer(index, &target, Fields::from_pairs(pairs).unwrap()) {
                return;
            }
            self.corners.reach("policy: a dead letter was appended");
            let group = self.group_mut(stream, name).unwrap();
            group.take(id);
            group.counters.dead_lettered += 1;
            self.touch(stream, index);
            fired.dead_letters += 1;
        }
    }
}

/// A policy that has each option from one of two others. `$takes_first` gets the option, and whether the first policy has it.
macro_rules! merged {
    ($first:ident, $second:ident, $takes_first:ident) => {
        merged!($first, $second, $takes_first;
            lease_ms: Lease, backoff: Backoff, max_deliveries: MaxDeliveries, dead_letter_stream: DeadLetterStream,
            ordering_key: OrderingKey, max_in_flight: MaxInFlight, max_in_flight_per_consumer: MaxInFlightPerConsumer,
            jitter_percent: Jitter, circuit_breaker: CircuitBreaker, filter: Filter, rate_limit: RateLimit,
            priority_field: PriorityField, fairness_field: FairnessField, lookahead: Lookahead,
            max_in_flight_per_tenant: MaxInFlightPerTenant, max_wait_ms: MaxWait, deadline_field: DeadlineField
        )
    };
    ($first:ident, $second:ident, $takes_first:ident; $($field:ident: $option:ident),*) => {
        Policy { $($field: if $takes_first(PolicyOption::$option, $first.$field.is_some()) { $first.$field } else { $second.$field }),* }
    };
}

/// The policy with the named options of `new`, and the others of `old`.
fn updated(old: Policy, new: Policy, options: &[PolicyOption]) -> Policy {
    let is_named = |option: PolicyOption, _: bool| options.contains(&option);
    merged!(new, old, is_named)
}

/// The policy with the options of `own`, and those of `other` that it lacks.
fn completed(own: Policy, other: Policy) -> Policy {
    let is_set = |_: PolicyOption, is_set: bool| is_set;
    merged!(own, other, is_set)
}

/// The id and the fields of the entry in a dead letter of this group; `None` for any other entry.
pub(crate) fn open_letter(
    letter: &Fields,
    stream: &StreamName,
    group: &GroupName,
) -> Option<(EntryId, Option<Fields>)> {
    let mut own: Vec<_> = letter.iter().collect();
    let origin = own.split_off(own.len().checked_sub(DEAD_LETTER_FIELDS.len())?);
    let has_names = origin.iter().zip(DEAD_LETTER_FIELDS).all(|((name, _), wanted)| *name == wanted.as_bytes());
    let value = |at: usize| String::from_utf8_lossy(origin[at].1);
    if !has_names || value(0) != stream.as_str() || value(2) != group.as_str() {
        return None;
    }
    Some((value(1).parse().ok()?, Fields::from_pairs(own).ok()))
}

impl Pending {
    /// Returns true if its consumer has taken it from another one a moment ago.
    pub(crate) fn is_just_claimed(&self, now_ms: u64) -> bool {
        let loss = self.failure.as_ref().filter(|_| self.is_claim);
        let lost_at = loss.map(|[_, deliveries, _]| deliveries.parse::<u64>().unwrap());
        lost_at.map(|count| count.saturating_add(1)) == Some(self.delivery_count)
            && now_ms - self.delivered_ms < SAME_CLAIM_MS
    }
}
