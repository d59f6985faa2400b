//! The policy of a consumer group: how the server retries, limits and orders its deliveries.

pub(crate) mod expiry;
pub(crate) mod filter;
pub(crate) mod rate;

use minicbor::{Decode, Encode};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use self::filter::FieldCondition;
use self::rate::RateLimit;
use super::turns::Place;
use crate::limits::{DELIVERY_COUNT_MAX, LOOKAHEAD_MAX, NAME_BYTES_MAX, POLICY_MS_MAX, RATE_ENTRIES_MAX};
use crate::types::entry::{Entry, Fields};
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// A longer value is no priority.
const PRIORITY_BYTES_MAX: usize = 64;

/// With a policy, a group offers its released entries again to the readers of new entries. Each setting is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Policy {
    /// A delivery fails if it is not acknowledged within this time: 1 to [`POLICY_MS_MAX`] milliseconds.
    #[n(0)]
    pub lease_ms: Option<u64>,
    /// The pause between a failed delivery and the next one. A group gets [`Backoff::DEFAULT`] instead of `None`.
    #[n(1)]
    pub backoff: Option<Backoff>,
    /// An entry becomes a dead letter when this many deliveries have failed. It requires `dead_letter_stream`.
    #[n(2)]
    pub max_deliveries: Option<u64>,
    /// The stream that receives the dead letters. It is created when it is needed.
    #[n(3)]
    pub dead_letter_stream: Option<StreamName>,
    /// The name of a field. Entries with the same value in it are delivered in order, one at a time.
    #[n(4)]
    #[cbor(with = "minicbor::bytes")]
    pub ordering_key: Option<Vec<u8>>,
    /// The maximum number of entries that the consumers of the group have together.
    #[n(5)]
    pub max_in_flight: Option<u64>,
    /// The maximum number of entries that one consumer has.
    #[n(6)]
    pub max_in_flight_per_consumer: Option<u64>,
    /// Shortens each backoff by up to this many percent, 1 to 100.
    #[n(7)]
    pub jitter_percent: Option<u64>,
    #[n(8)]
    pub circuit_breaker: Option<CircuitBreaker>,
    /// The group receives only entries that meet all of these conditions. The others count as acknowledged.
    #[n(9)]
    pub filter: Option<Vec<FieldCondition>>,
    #[n(10)]
    pub rate_limit: Option<RateLimit>,
    /// The name of a field. Entries with a greater number in it are delivered first; others have the priority 0.
    #[n(11)]
    #[cbor(with = "minicbor::bytes")]
    pub priority_field: Option<Vec<u8>>,
    /// The name of a field whose values take turns.
    #[n(12)]
    #[cbor(with = "minicbor::bytes")]
    pub fairness_field: Option<Vec<u8>>,
    /// How many entries with one ordering key, or with one value and priority, the group remembers by their ids: 1 to [`LOOKAHEAD_MAX`],
    /// which is the default.
    #[n(13)]
    pub lookahead: Option<u64>,
    /// The maximum number of entries in flight with one value of the [field that takes turns](Policy::turn_field).
    #[n(14)]
    pub max_in_flight_per_tenant: Option<u64>,
    /// An entry that has had no delivery this long after the time in its id becomes a dead letter: 1 to [`POLICY_MS_MAX`]
    /// milliseconds. It requires `dead_letter_stream`.
    #[n(15)]
    pub max_wait_ms: Option<u64>,
    /// The name of a field with such a deadline, in milliseconds since the Unix epoch. It requires `dead_letter_stream`.
    #[n(16)]
    #[cbor(with = "minicbor::bytes")]
    pub deadline_field: Option<Vec<u8>>,
}

/// A field of [`Policy`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum PolicyOption {
    #[n(0)]
    Lease,
    #[n(1)]
    Backoff,
    #[n(2)]
    MaxDeliveries,
    #[n(3)]
    DeadLetterStream,
    #[n(4)]
    OrderingKey,
    #[n(5)]
    MaxInFlight,
    #[n(6)]
    MaxInFlightPerConsumer,
    #[n(7)]
    Jitter,
    #[n(8)]
    CircuitBreaker,
    #[n(9)]
    Filter,
    #[n(10)]
    RateLimit,
    #[n(11)]
    PriorityField,
    #[n(12)]
    FairnessField,
    #[n(13)]
    Lookahead,
    #[n(14)]
    MaxInFlightPerTenant,
    #[n(15)]
    MaxWait,
    #[n(16)]
    DeadlineField,
}

/// After this many failed deliveries without an acknowledgement, the group delivers one entry after each pause, and failures do
/// not count as deliveries. The first acknowledgement ends that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct CircuitBreaker {
    #[n(0)]
    pub failures: u64,
    #[n(1)]
    pub pause_ms: u64,
}

/// What the fields of an entry mean for its delivery.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Class {
    /// A hash of the ordering key. Two keys with the same hash only wait for each other. It is stored, so it must never change.
    pub(crate) key: Option<u64>,
    /// Only if the policy [looks ahead](Policy::looks_ahead).
    pub(crate) place: Option<Place>,
}

impl Class {
    /// Identifies the entries that the rules of 0.4.0 defer together. The ordering key comes first, because its entries must stay in order.
    pub(crate) fn partition(self) -> Option<u64> {
        self.key.or_else(|| self.place.map(|place| xxh3_64_with_seed(&place.rank.to_le_bytes(), place.value)))
    }
}

/// The pause is `min_ms` after the first delivery, and doubles after each further one up to `max_ms`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Backoff {
    #[n(0)]
    pub min_ms: u64,
    #[n(1)]
    pub max_ms: u64,
}

impl Backoff {
    /// For a policy that names none. Without a pause, a short outage would use up all deliveries of every entry.
    pub const DEFAULT: Backoff = Backoff { min_ms: 1_000, max_ms: 60_000 };
    /// A failed entry is ready again at once.
    pub const NO_PAUSE: Backoff = Backoff { min_ms: 0, max_ms: 0 };
}

/// What has happened in a group since it got a policy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct PolicyCounters {
    /// Deliveries that failed for any reason, including expired leases.
    #[n(0)]
    pub failed: u64,
    #[n(1)]
    pub leases_expired: u64,
    /// Entries that were appended to the dead-letter stream.
    #[n(2)]
    pub dead_lettered: u64,
    /// Dead letters that were returned to the group.
    #[n(3)]
    pub redriven: u64,
    /// Entries that the filter has skipped. `None`: none.
    #[n(4)]
    pub filtered: Option<u64>,
    /// Entries that have become dead letters because of their deadlines. `None`: none.
    #[n(5)]
    pub expired: Option<u64>,
}

impl Policy {
    /// The policy as a group has it.
    pub(crate) fn with_default_backoff(self) -> Policy {
        Policy { backoff: self.backoff.or(Some(Backoff::DEFAULT)), ..self }
    }

    /// Returns true if a node of the previous version would refuse it as a whole policy.
    pub(crate) fn needs_newest_level(&self) -> bool {
        self.backoff.map_or(self.jitter_percent.is_some(), |backoff| backoff == Backoff::NO_PAUSE)
    }

    /// The policy for a copy of its group under the name `target`. If that is a new name, the copy is there to be read. Its pending
    /// entries then stay as they were, and it cannot write to the dead-letter stream of the original.
    pub(crate) fn for_copy(&self, original: &StreamName, target: &StreamName) -> Policy {
        if original == target {
            return self.clone();
        }
        Policy {
            lease_ms: None,
            max_deliveries: None,
            dead_letter_stream: None,
            max_wait_ms: None,
            deadline_field: None,
            ..self.clone()
        }
    }

    /// Takes the options that this policy lacks from another one.
    pub(crate) fn or(self, other: Policy) -> Policy {
        Policy {
            lease_ms: self.lease_ms.or(other.lease_ms),
            backoff: self.backoff.or(other.backoff),
            max_deliveries: self.max_deliveries.or(other.max_deliveries),
            dead_letter_stream: self.dead_letter_stream.or(other.dead_letter_stream),
            ordering_key: self.ordering_key.or(other.ordering_key),
            max_in_flight: self.max_in_flight.or(other.max_in_flight),
            max_in_flight_per_consumer: self.max_in_flight_per_consumer.or(other.max_in_flight_per_consumer),
            jitter_percent: self.jitter_percent.or(other.jitter_percent),
            circuit_breaker: self.circuit_breaker.or(other.circuit_breaker),
            filter: self.filter.or(other.filter),
            rate_limit: self.rate_limit.or(other.rate_limit),
            priority_field: self.priority_field.or(other.priority_field),
            fairness_field: self.fairness_field.or(other.fairness_field),
            lookahead: self.lookahead.or(other.lookahead),
            max_in_flight_per_tenant: self.max_in_flight_per_tenant.or(other.max_in_flight_per_tenant),
            max_wait_ms: self.max_wait_ms.or(other.max_wait_ms),
            deadline_field: self.deadline_field.or(other.deadline_field),
        }
    }

    /// The backoff, unless it has no pause.
    fn pauses(&self) -> Option<Backoff> {
        self.backoff.filter(|backoff| *backoff != Backoff::NO_PAUSE)
    }

    /// Refuses options that no group of this stream can have.
    pub(crate) fn check_options(&self, stream: &StreamName) -> Result<(), Refusal> {
        let breaker = self.circuit_breaker;
        let rate = self.rate_limit.as_ref();
        let numbers = [
            ("policy.lease_ms", self.lease_ms, POLICY_MS_MAX),
            ("policy.backoff.min_ms", self.pauses().map(|backoff| backoff.min_ms), POLICY_MS_MAX),
            ("policy.backoff.max_ms", self.pauses().map(|backoff| backoff.max_ms), POLICY_MS_MAX),
            ("policy.max_deliveries", self.max_deliveries, DELIVERY_COUNT_MAX),
            ("policy.max_in_flight", self.max_in_flight, DELIVERY_COUNT_MAX),
            ("policy.max_in_flight_per_consumer", self.max_in_flight_per_consumer, DELIVERY_COUNT_MAX),
            ("policy.max_in_flight_per_tenant", self.max_in_flight_per_tenant, DELIVERY_COUNT_MAX),
            ("policy.jitter_percent", self.jitter_percent, 100),
            ("policy.circuit_breaker.failures", breaker.map(|breaker| breaker.failures), DELIVERY_COUNT_MAX),
            ("policy.circuit_breaker.pause_ms", breaker.map(|breaker| breaker.pause_ms), POLICY_MS_MAX),
            ("policy.rate_limit.entries", rate.map(|rate| rate.entries), RATE_ENTRIES_MAX),
            ("policy.rate_limit.period_ms", rate.map(|rate| rate.period_ms), POLICY_MS_MAX),
            ("policy.rate_limit.burst", rate.and_then(|rate| rate.burst), rate.map_or(0, |rate| rate.entries)),
            ("policy.lookahead", self.lookahead, LOOKAHEAD_MAX),
            ("policy.max_wait_ms", self.max_wait_ms, POLICY_MS_MAX),
        ];
        for (field, value, max) in numbers {
            if value == Some(0) {
                return Err(Refusal::invalid(field, "must be at least 1"));
            }
            Refusal::check_limit(field, value.unwrap_or(0), max)?;
        }
        if self.backoff.is_some_and(|backoff| backoff.max_ms < backoff.min_ms) {
            return Err(Refusal::invalid("policy.backoff.max_ms", "must not be smaller than the minimum"));
        }
        if self.dead_letter_stream.as_ref() == Some(stream) {
            return Err(Refusal::invalid("policy.dead_letter_stream", "must not be the stream of the group"));
        }
        let names = [
            ("policy.ordering_key", self.ordering_key.as_ref()),
            ("policy.rate_limit.field", rate.and_then(|rate| rate.field.as_ref())),
            ("policy.priority_field", self.priority_field.as_ref()),
            ("policy.fairness_field", self.fairness_field.as_ref()),
            ("policy.deadline_field", self.deadline_field.as_ref()),
        ];
        let filtered = self.filter.iter().flatten().map(|condition| ("policy.filter.field", Some(&condition.field)));
        for (field, name) in names.into_iter().chain(filtered) {
            if name.is_some_and(Vec::is_empty) {
                return Err(Refusal::invalid(field, "must not be empty"));
            }
            Refusal::check_limit(field, name.map_or(0, Vec::len) as u64, NAME_BYTES_MAX as u64)?;
        }
        self.filter.as_deref().map_or(Ok(()), filter::check)
    }

    /// Refuses options that have no meaning together.
    pub(crate) fn check_combination(&self) -> Result<(), Refusal> {
        if self.max_deliveries.is_some() && self.dead_letter_stream.is_none() {
            return Err(Refusal::invalid(
                "policy.max_deliveries",
                "needs a dead-letter stream, so that no entry is lost",
            ));
        }
        if self.has_expiry() && self.dead_letter_stream.is_none() {
            let option = if self.max_wait_ms.is_some() { "policy.max_wait_ms" } else { "policy.deadline_field" };
            return Err(Refusal::invalid(option, "needs a dead-letter stream, so that no entry is lost"));
        }
        let rate_field = self.rate_limit.as_ref().and_then(|rate| rate.field.as_ref());
        if rate_field.zip(self.fairness_field.as_ref()).is_some_and(|(rate, fairness)| rate != fairness) {
            return Err(Refusal::invalid("policy.rate_limit.field", "must be the field for fairness, if there is one"));
        }
        if self.priority_field.is_some() && self.priority_field.as_deref() == self.turn_field() {
            return Err(Refusal::invalid("policy.priority_field", "must not be the field whose values take turns"));
        }
        if self.max_in_flight_per_tenant.is_some() && self.turn_field().is_none() {
            let problem = "needs the field with the tenant: that for fairness, or that of the rate limit";
            return Err(Refusal::invalid("policy.max_in_flight_per_tenant", problem));
        }
        if self.lookahead.is_some() && self.ordering_key.is_none() && !self.looks_ahead() {
            let problem = "needs an ordering key, a priority, fairness, or a rate limit for each value";
            return Err(Refusal::invalid("policy.lookahead", problem));
        }
        Ok(())
    }

    /// Takes one option from another policy.
    pub(crate) fn take_option(&mut self, option: PolicyOption, from: &Policy) {
        match option {
            PolicyOption::Lease => self.lease_ms = from.lease_ms,
            PolicyOption::Backoff => self.backoff = from.backoff,
            PolicyOption::MaxDeliveries => self.max_deliveries = from.max_deliveries,
            PolicyOption::DeadLetterStream => self.dead_letter_stream.clone_from(&from.dead_letter_stream),
            PolicyOption::OrderingKey => self.ordering_key.clone_from(&from.ordering_key),
            PolicyOption::MaxInFlight => self.max_in_flight = from.max_in_flight,
            PolicyOption::MaxInFlightPerConsumer => self.max_in_flight_per_consumer = from.max_in_flight_per_consumer,
            PolicyOption::Jitter => self.jitter_percent = from.jitter_percent,
            PolicyOption::CircuitBreaker => self.circuit_breaker = from.circuit_breaker,
            PolicyOption::Filter => self.filter.clone_from(&from.filter),
            PolicyOption::RateLimit => self.rate_limit.clone_from(&from.rate_limit),
            PolicyOption::PriorityField => self.priority_field.clone_from(&from.priority_field),
            PolicyOption::FairnessField => self.fairness_field.clone_from(&from.fairness_field),
            PolicyOption::Lookahead => self.lookahead = from.lookahead,
            PolicyOption::MaxInFlightPerTenant => self.max_in_flight_per_tenant = from.max_in_flight_per_tenant,
            PolicyOption::MaxWait => self.max_wait_ms = from.max_wait_ms,
            PolicyOption::DeadlineField => self.deadline_field.clone_from(&from.deadline_field),
        }
    }

    /// The bytes of its names and values.
    pub(crate) fn byte_len(&self) -> usize {
        let fields = self.partition_fields();
        self.dead_letter_stream.as_ref().map_or(0, |name| name.as_bytes().len())
            + fields.into_iter().flatten().map(<[u8]>::len).sum::<usize>()
            + self.deadline_field.as_ref().map_or(0, Vec::len)
            + self.filter.iter().flatten().map(FieldCondition::byte_len).sum::<usize>()
    }

    /// The field whose values take turns.
    pub fn turn_field(&self) -> Option<&[u8]> {
        self.fairness_field.as_deref().or_else(|| self.rate_limit.as_ref()?.field.as_deref())
    }

    /// The ordering key and the field of the tenants, each with its purpose, if none of these entries has it. The policy then has no
    /// effect on them, which nothing else would show. Only the entries that pass the filter count.
    pub fn missing_fields(&self, entries: &[Entry]) -> Vec<(&'static str, &[u8])> {
        let accepted: Vec<_> = entries.iter().filter(|entry| self.accepts(&entry.fields)).collect();
        let is_missing = |name: &[u8]| {
            !accepted.is_empty()
                && accepted.iter().all(|entry| Fields::find_packed(entry.fields.packed(), name).is_none())
        };
        let named = [("ordering key", self.ordering_key.as_deref()), ("tenant field", self.turn_field())];
        named.into_iter().filter_map(|(purpose, name)| Some((purpose, name.filter(|name| is_missing(name))?))).collect()
    }

    /// Returns true if entries are not delivered in the order of their ids.
    pub(crate) fn looks_ahead(&self) -> bool {
        self.priority_field.is_some() || self.turn_field().is_some()
    }

    /// The fields that divide entries into partitions.
    pub(crate) fn partition_fields(&self) -> [Option<&[u8]>; 3] {
        [self.ordering_key.as_deref(), self.priority_field.as_deref(), self.turn_field()]
    }

    /// The names of all fields that decide about a delivery.
    pub(crate) fn field_names(&self) -> impl Iterator<Item = &[u8]> {
        let filtered = self.filter.iter().flatten().map(|condition| &condition.field[..]);
        self.partition_fields().into_iter().flatten().chain(filtered).chain(self.deadline_field.as_deref())
    }

    /// Returns true if entries may wait while later ones are delivered.
    pub(crate) fn reorders(&self) -> bool {
        self.ordering_key.is_some() || self.looks_ahead()
    }

    pub(crate) fn lookahead(&self) -> u64 {
        self.lookahead.unwrap_or(LOOKAHEAD_MAX)
    }

    /// Returns true if an entry with this delivery count must not be delivered again.
    pub(crate) fn is_exhausted(&self, delivery_count: u64) -> bool {
        self.max_deliveries.unwrap_or(DELIVERY_COUNT_MAX) + u64::from(crate::mutant!(OneDeliveryTooMany))
            <= delivery_count
    }

    /// The pause after the delivery with this count has failed, in milliseconds.
    pub(crate) fn backoff_ms(&self, delivery_count: u64) -> Option<u64> {
        let Backoff { min_ms, max_ms } = self.pauses()?;
        let doublings = if crate::mutant!(BackoffDoesNotGrow) { 0 } else { delivery_count.saturating_sub(1) };
        Some(min_ms.saturating_mul(1 << doublings.min(63)).min(max_ms))
    }

    /// The same with the jitter of an entry, which is equal on all replicas.
    pub(crate) fn backoff_of_entry_ms(&self, id: EntryId, delivery_count: u64) -> Option<u64> {
        let pause_ms = self.backoff_ms(delivery_count)?;
        let Some(percent) = self.jitter_percent else { return Some(pause_ms) };
        let hash = xxh3_64([id.ms, id.seq, delivery_count].map(u64::to_le_bytes).as_flattened());
        Some(pause_ms - hash % (pause_ms * percent / 100 + 1))
    }

    /// Returns true if an entry with these fields passes the filter.
    pub fn accepts(&self, fields: &Fields) -> bool {
        self.admit(fields.packed()).is_some()
    }

    /// The class of an entry with these packed fields; `None` if it does not pass the filter.
    pub(crate) fn admit(&self, packed: &[u8]) -> Option<Class> {
        self.filter.iter().flatten().all(|condition| condition.is_met_by(packed)).then(|| self.classify(packed))
    }

    /// The class of the entries of a tenant whose ordering key, or else rank, is `part`. `None` if they can have different ones.
    pub(super) fn class_in(&self, tenant: u64, part: u64) -> Option<Class> {
        let place = |rank| self.looks_ahead().then_some(Place { value: tenant, rank });
        match (&self.ordering_key, &self.priority_field) {
            (None, _) => Some(Class { key: None, place: place(part) }),
            (Some(_), None) => {
                Some(Class { key: Some(part).filter(|key| *key != rank(None)), place: place(rank(None)) })
            }
            (Some(_), Some(_)) => None,
        }
    }

    /// The class of an entry with these packed fields. Of several fields with the same name, the first counts.
    pub(crate) fn classify(&self, packed: &[u8]) -> Class {
        let value_of = |name: Option<&[u8]>| Fields::find_packed(packed, name?);
        let place = || Place {
            value: value_of(self.turn_field()).map_or(0, xxh3_64),
            rank: rank(value_of(self.priority_field.as_deref())),
        };
        Class { key: value_of(self.ordering_key.as_deref()).map(xxh3_64), place: self.looks_ahead().then(place) }
    }
}

/// Maps the text of a priority to a number that is smaller for a higher priority.
fn rank(text: Option<&[u8]>) -> u64 {
    let text = text.filter(|text| text.len() <= PRIORITY_BYTES_MAX).and_then(|text| str::from_utf8(text).ok());
    let priority = text.and_then(|text| text.parse::<f64>().ok()).filter(|number| !number.is_nan()).unwrap_or(0.0);
    let priority = if crate::mutant!(LowestPriorityFirst) { -priority } else { priority };
    // The bits of a number without its sign grow with its magnitude.
    let magnitude = priority.abs().to_bits();
    if priority < 0.0 { (1 << 63) + magnitude } else { (1 << 63) - magnitude }
}
