//! The options of a policy that choose and slow the deliveries: filter, circuit breaker, rate limit, priorities and fairness.

use millstream_streams::limits::{LOOKAHEAD_MAX, RATE_TOLERANCE_MS};
use millstream_streams::*;
use xxhash_rust::xxh3::xxh3_64;

use crate::flow_state::{Flow, Place};
use crate::state::{Group, Pending, Stream, Wait};

const NANOS_PER_MILLI: u128 = 1_000_000;

pub(crate) fn value_of<'a>(fields: &'a Fields, name: &[u8]) -> Option<&'a [u8]> {
    fields.iter().find(|(other, _)| *other == name).map(|(_, value)| value)
}

pub(crate) fn passes(policy: &Policy, fields: &Fields) -> bool {
    policy.filter.iter().flatten().all(|FieldCondition { field, test }| match (value_of(fields, field), test) {
        (None, _) => false,
        (Some(value), FieldTest::OneOf(values)) => values.iter().any(|other| **other == *value),
        (Some(value), FieldTest::Prefix(prefix)) => value.starts_with(prefix),
        (Some(_), FieldTest::Exists) => true,
    })
}

/// The field whose values take turns.
pub(crate) fn turn_field(policy: &Policy) -> Option<Vec<u8>> {
    policy.fairness_field.clone().or(policy.rate_limit.clone().and_then(|limit| limit.field))
}

pub(crate) fn looks_ahead(policy: &Policy) -> bool {
    turn_field(policy).is_some() || policy.priority_field.is_some()
}

/// Returns true if the options have a meaning together.
pub(crate) fn is_coherent(policy: &Policy) -> bool {
    let rate_field = policy.rate_limit.clone().and_then(|limit| limit.field);
    (policy.max_deliveries.is_none() || policy.dead_letter_stream.is_some())
        && (policy.max_wait_ms.is_none() && policy.deadline_field.is_none() || policy.dead_letter_stream.is_some())
        && (rate_field.is_none() || rate_field == turn_field(policy))
        && (policy.priority_field.is_none() || policy.priority_field != turn_field(policy))
        && (policy.max_in_flight_per_tenant.is_none() || turn_field(policy).is_some())
        && (policy.lookahead.is_none() || policy.ordering_key.is_some() || looks_ahead(policy))
}

/// Shortens a backoff by the jitter of an entry.
pub(crate) fn with_jitter(policy: &Policy, pause_ms: u64, id: EntryId, count: u64) -> u64 {
    let hash = xxh3_64(&[id.ms.to_le_bytes(), id.seq.to_le_bytes(), count.to_le_bytes()].concat());
    pause_ms - hash % (1 + pause_ms * policy.jitter_percent.unwrap_or(0) / 100)
}

/// The time between two deliveries, and the time before which unused deliveries are lost.
fn pace(limit: &RateLimit, now_ms: u64) -> (u128, u128) {
    let period_ns = u128::from(limit.period_ms) * NANOS_PER_MILLI;
    let interval_ns = period_ns.div_ceil(limit.entries.into());
    let least_ns = u128::from(RATE_TOLERANCE_MS) * NANOS_PER_MILLI;
    let of_burst = |burst: u64| u128::from(burst - 1) * interval_ns + least_ns.min(interval_ns - 1);
    let tolerance_ns = limit.burst.map_or(least_ns.max(period_ns * 4 / 100), of_burst);
    (interval_ns, (u128::from(now_ms) * NANOS_PER_MILLI).saturating_sub(tolerance_ns))
}

impl Flow {
    fn is_blocked(&self, value: Option<u64>) -> bool {
        self.buckets.get(&value).is_some_and(|bucket| bucket.is_blocked)
    }

    pub(crate) fn is_rate_limited(&self) -> bool {
        self.buckets.values().any(|bucket| bucket.is_blocked && !bucket.is_held)
    }

    /// The ends of the waits for the circuit breaker and the rate limit.
    pub fn deadlines_ms(&self) -> Vec<u64> {
        let blocked = self.buckets.values().filter(|bucket| bucket.is_blocked);
        blocked.map(|bucket| bucket.next_ns.div_ceil(NANOS_PER_MILLI) as u64).chain(self.probe_ms).collect()
    }

    /// Ends those that are over, and returns their number.
    pub(crate) fn end_waits(&mut self, has_rate_for_values: bool, now_ms: u64) -> u64 {
        let before = self.deadlines_ms().len();
        self.probe_ms = self.probe_ms.filter(|probe_ms| now_ms < *probe_ms);
        for bucket in self.buckets.values_mut() {
            bucket.is_blocked &= u128::from(now_ms) * NANOS_PER_MILLI < bucket.next_ns;
        }
        self.buckets.retain(|_, bucket| bucket.is_blocked || !bucket.is_held || has_rate_for_values);
        self.buckets.values_mut().for_each(|bucket| bucket.is_held &= bucket.is_blocked);
        (before - self.deadlines_ms().len()) as u64
    }

    pub(crate) fn hold(&mut self, value: u64, until_ms: u64) {
        let bucket = self.buckets.entry(Some(value)).or_default();
        bucket.next_ns = bucket.next_ns.max(u128::from(until_ms) * NANOS_PER_MILLI);
        (bucket.is_blocked, bucket.is_held) = (true, true);
    }

    pub(crate) fn hold_end_ms(&self, value: u64) -> Option<u64> {
        let bucket = self.buckets.get(&Some(value)).filter(|bucket| bucket.is_held)?;
        Some(bucket.next_ns.div_ceil(NANOS_PER_MILLI) as u64)
    }

    /// Returns false if no value was held.
    pub(crate) fn end_holds(&mut self) -> bool {
        0 < self.buckets.extract_if(.., |_, bucket| bucket.is_held).count()
    }

    pub(crate) fn close_circuit(&mut self) {
        self.failures = 0;
        self.probe_ms = None;
    }

    /// Keeps the used deliveries when the rate limit changes, but waits for at most one period.
    pub(crate) fn change_rate(&mut self, old: &RateLimit, new: &RateLimit, now_ms: u64) {
        let ((old_interval, old_start), (interval, start)) = (pace(old, now_ms), pace(new, now_ms));
        for bucket in self.buckets.values_mut().filter(|bucket| !bucket.is_held) {
            let next_ns = start + bucket.next_ns.saturating_sub(old_start) * interval / old_interval;
            bucket.next_ns = next_ns.min(u128::from(now_ms + new.period_ms) * NANOS_PER_MILLI);
            bucket.is_blocked &= u128::from(now_ms) * NANOS_PER_MILLI < bucket.next_ns;
        }
    }
}

impl Group {
    /// An entry that is not pending yet, with its key and its place.
    pub(crate) fn classify(&self, id: EntryId, fields: &Fields) -> Pending {
        let place = self.policy.as_ref().filter(|policy| looks_ahead(policy)).map(|policy| {
            let text = policy.priority_field.as_ref().and_then(|name| value_of(fields, name));
            let number = text.and_then(|text| String::from_utf8_lossy(text).parse::<f64>().ok());
            let value = turn_field(policy).and_then(|name| value_of(fields, &name)).map_or(0, xxh3_64);
            Place { value, priority: number.filter(|number| !number.is_nan()).unwrap_or(0.0) }
        });
        Pending { id, key: self.key_of(fields), place, ..Pending::default() }
    }

    pub(crate) fn is_circuit_open(&self) -> bool {
        self.policy
            .as_ref()
            .and_then(|policy| policy.circuit_breaker)
            .is_some_and(|it| it.failures <= self.flow.failures)
    }

    /// Starts the pause of an open circuit breaker.
    pub(crate) fn pause_if_open(&mut self) {
        if let Some(breaker) = self.policy.as_ref().and_then(|it| it.circuit_breaker).filter(|_| self.is_circuit_open())
        {
            self.flow.probe_ms = Some(self.now_ms + breaker.pause_ms);
        }
    }

    pub(crate) fn count_failure(&mut self) {
        if self.policy.as_ref().is_some_and(|policy| policy.circuit_breaker.is_some()) && !self.is_circuit_open() {
            self.flow.failures += 1;
            self.pause_if_open();
        }
    }

    /// How many entries the circuit breaker and a blocked rate limit let through.
    pub(crate) fn flow_capacity(&self) -> u64 {
        if self.flow.probe_ms.is_some() || self.flow.is_blocked(None) {
            0
        } else if self.is_circuit_open() {
            1
        } else {
            u64::MAX
        }
    }

    fn rate_limit(&self, value: Option<u64>) -> Option<RateLimit> {
        self.policy.as_ref()?.rate_limit.clone().filter(|limit| limit.field.is_some() == value.is_some())
    }

    /// The deliveries that the rate limit allows for a value, or for the whole group, but at most `wanted`.
    pub(crate) fn allowance(&self, value: Option<u64>, wanted: u64) -> u64 {
        let Some(limit) = self.rate_limit(value) else { return wanted };
        let (interval_ns, earliest_ns) = pace(&limit, self.now_ms);
        let next_ns = self.flow.buckets.get(&value).map_or(0, |bucket| bucket.next_ns).max(earliest_ns);
        let is_due = |n: &u64| next_ns + u128::from(*n) * interval_ns <= u128::from(self.now_ms) * NANOS_PER_MILLI;
        (0..wanted).take_while(is_due).count() as u64
    }

    /// Counts deliveries against the rate limit. `has_more`: further entries wait for it.
    pub(crate) fn spend(&mut self, value: Option<u64>, deliveries: u64, has_more: bool) {
        let Some(limit) = self.rate_limit(value) else { return };
        let (interval_ns, earliest_ns) = pace(&limit, self.now_ms);
        let bucket = self.flow.buckets.entry(value).or_default();
        bucket.next_ns = bucket.next_ns.max(earliest_ns) + u128::from(deliveries) * interval_ns;
        bucket.is_blocked = has_more && u128::from(self.now_ms) * NANOS_PER_MILLI < bucket.next_ns;
    }

    /// The ready entries that do not wait for a limit of their value: the waiting ones, and the others in the order of their release.
    pub(crate) fn deliverable(&self) -> impl Iterator<Item = &Pending> {
        let is_at_limit = move |value: u64| {
            let in_flight =
                self.pending.iter().filter(|it| it.wait.is_none() && it.place.is_some_and(|it| it.value == value));
            self.policy
                .as_ref()
                .and_then(|it| it.max_in_flight_per_tenant)
                .is_some_and(|max| max <= in_flight.count() as u64)
        };
        let is_free = move |it: &&Pending| {
            it.place.is_none_or(|it| !self.flow.is_blocked(Some(it.value)) && !is_at_limit(it.value))
        };
        self.known().filter(|it| it.wait == Some(Wait::Reader)).filter(is_free)
    }

    /// The entry with the highest priority of the value whose turn it is.
    pub(crate) fn next_in_turn(&self) -> Option<EntryId> {
        let placed = self.deliverable().filter_map(|it| Some((it.place?, it.id)));
        let turn = |place: &Place| (place.value <= self.flow.last_value, place.value);
        let first = placed.min_by(|(a, a_id), (b, b_id)| {
            turn(a).cmp(&turn(b)).then(b.priority.partial_cmp(&a.priority).unwrap()).then(a_id.cmp(b_id))
        });
        first.map(|(_, id)| id)
    }

    /// Returns false and blocks the value of a ready entry if it has reached its rate limit.
    pub(crate) fn admit_value(&mut self, id: EntryId) -> bool {
        let Some(place) = self.known().find(|it| it.id == id).unwrap().place else { return true };
        let is_allowed = self.allowance(Some(place.value), 1) == 1;
        if !is_allowed {
            self.spend(Some(place.value), 0, true);
        }
        is_allowed
    }

    /// Ends the turn of an entry's value. Returns false if the next entries of its partition are deferred, which ends the reply.
    pub(crate) fn take_turn(&mut self, id: EntryId) -> bool {
        let pending = self.find_mut(id).unwrap();
        let Some(place) = pending.place else { return true };
        pending.wait = None;
        let is_ordered = pending.key.is_some();
        let has_more =
            self.known().any(|it| it.wait == Some(Wait::Reader) && it.place.is_some_and(|it| it.value == place.value));
        self.spend(Some(place.value), 1, has_more);
        self.flow.last_value = place.value;
        is_ordered || !self.has_only_deferred(self.find(id).unwrap())
    }

    pub(crate) fn lookahead(&self) -> usize {
        self.policy.as_ref().and_then(|policy| policy.lookahead).unwrap_or(LOOKAHEAD_MAX) as usize
    }

    pub(crate) fn deferred_entries(&self) -> u64 {
        self.ranges.values().map(|range| range.entries).sum()
    }

    /// The part of the lag that is before the position.
    pub(crate) fn unread_entries(&self) -> u64 {
        self.deferred_entries() + self.waiting.len() as u64
    }

    /// Returns true if an entry passes the filter, and is after the position.
    pub(crate) fn will_read(&self, Entry { id, fields }: &Entry) -> bool {
        self.last_id < *id && self.policy.as_ref().is_none_or(|it| passes(it, fields))
    }

    /// Returns true if a read would find something to do, apart from the limits of the whole group.
    pub fn has_backlog(&self, stream: &Stream) -> bool {
        stream.entries.last().is_some_and(|last| self.last_id < last.id && self.deferred_by.is_none())
            || self.flow.must_reclassify
            || self.to_refill().next().is_some()
            || self.deliverable().next().is_some()
    }
}
