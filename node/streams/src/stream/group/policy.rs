//! The policy of a consumer group: how the server retries, limits and orders its deliveries.

use minicbor::{Decode, Encode};
use xxhash_rust::xxh3::xxh3_64;

use crate::limits::{DELIVERY_COUNT_MAX, NAME_BYTES_MAX, POLICY_MS_MAX};
use crate::types::entry::Fields;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// With a policy, a group offers its released entries again to the readers of new entries. Each setting is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Policy {
    /// A delivery fails if it is not acknowledged within this time: 1 to [`POLICY_MS_MAX`] milliseconds.
    #[n(0)]
    pub lease_ms: Option<u64>,
    /// The pause between a failed delivery and the next one.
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
}

/// The pause is `min_ms` after the first delivery, and doubles after each further one up to `max_ms`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Backoff {
    #[n(0)]
    pub min_ms: u64,
    #[n(1)]
    pub max_ms: u64,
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
}

impl Policy {
    /// Refuses a policy that no group of this stream can have.
    pub(crate) fn check(&self, stream: &StreamName) -> Result<(), Refusal> {
        let numbers = [
            ("policy.lease_ms", self.lease_ms, POLICY_MS_MAX),
            ("policy.backoff.min_ms", self.backoff.map(|backoff| backoff.min_ms), POLICY_MS_MAX),
            ("policy.backoff.max_ms", self.backoff.map(|backoff| backoff.max_ms), POLICY_MS_MAX),
            ("policy.max_deliveries", self.max_deliveries, DELIVERY_COUNT_MAX),
            ("policy.max_in_flight", self.max_in_flight, DELIVERY_COUNT_MAX),
            ("policy.max_in_flight_per_consumer", self.max_in_flight_per_consumer, DELIVERY_COUNT_MAX),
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
        if self.max_deliveries.is_some() && self.dead_letter_stream.is_none() {
            return Err(Refusal::invalid(
                "policy.max_deliveries",
                "needs a dead-letter stream, so that no entry is lost",
            ));
        }
        if self.dead_letter_stream.as_ref() == Some(stream) {
            return Err(Refusal::invalid("policy.dead_letter_stream", "must not be the stream of the group"));
        }
        match &self.ordering_key {
            Some(name) if name.is_empty() => Err(Refusal::invalid("policy.ordering_key", "must not be empty")),
            name => Refusal::check_limit(
                "policy.ordering_key",
                name.as_ref().map_or(0, Vec::len) as u64,
                NAME_BYTES_MAX as u64,
            ),
        }
    }

    /// Returns true if an entry with this delivery count must not be delivered again.
    pub(crate) fn is_exhausted(&self, delivery_count: u64) -> bool {
        self.max_deliveries.unwrap_or(DELIVERY_COUNT_MAX) + u64::from(crate::mutant!(OneDeliveryTooMany))
            <= delivery_count
    }

    /// The pause after the delivery with this count has failed, in milliseconds.
    pub(crate) fn backoff_ms(&self, delivery_count: u64) -> Option<u64> {
        let Backoff { min_ms, max_ms } = self.backoff?;
        let doublings = if crate::mutant!(BackoffDoesNotGrow) { 0 } else { delivery_count.saturating_sub(1) };
        Some(min_ms.saturating_mul(1 << doublings.min(63)).min(max_ms))
    }

    /// A hash of the ordering key in packed fields: of the first value with that name. Two keys with the same hash only wait
    /// for each other. The hash is stored, so it must never change.
    pub(crate) fn key_of(&self, packed: &[u8]) -> Option<u64> {
        let wanted = self.ordering_key.as_deref()?;
        Fields::iter_packed(packed).find(|(name, _)| *name == wanted).map(|(_, value)| xxh3_64(value))
    }
}
