//! Rate limits, by the generic cell rate algorithm: the only state is the time at which the next delivery is due.

use minicbor::{Decode, Encode};

use crate::encoding::codec;
use crate::encoding::tracked::RowValue;
use crate::limits::RATE_TOLERANCE_MS;

const NANOS_PER_MILLI: u64 = 1_000_000;
/// By default, the deliveries of this fraction of the period may come at once.
const BURSTS_PER_PERIOD: u64 = 25;

/// Spreads the deliveries of a group evenly over time. Retries count, too.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RateLimit {
    /// Deliveries per period: 1 to [`RATE_ENTRIES_MAX`](crate::limits::RATE_ENTRIES_MAX).
    #[n(0)]
    pub entries: u64,
    #[n(1)]
    pub period_ms: u64,
    /// The limit applies to each value of this field. `None`: to the group.
    #[n(2)]
    #[cbor(with = "minicbor::bytes")]
    pub field: Option<Vec<u8>>,
    /// The deliveries that may come at once after a time without any: 1 to `entries`. `None`: those of 4 % of the period or of
    /// [`RATE_TOLERANCE_MS`], and one more.
    #[n(3)]
    pub burst: Option<u64>,
}

/// What a group or a value has used of its rate limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Bucket {
    /// The time of the next delivery, in nanoseconds of the state's clock.
    #[n(0)]
    pub(crate) next_ns: u64,
    /// Entries wait for that time, so a timer is set, and readers do not ask until it has fired.
    #[n(1)]
    pub(crate) is_blocked: bool,
    /// It is blocked because a consumer has asked for that, so it needs no rate limit, and outlasts a change of one.
    #[n(2)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(crate) is_held: bool,
}

impl RowValue for Bucket {
    fn stored_bytes(&self) -> u64 {
        size_of::<Self>() as u64
    }
}

impl Bucket {
    /// A bucket that is held until a time in milliseconds of the state's clock, or as long as this one.
    pub(crate) fn held_until(self, until_ms: u64) -> Bucket {
        Bucket { next_ns: self.next_ns.max(until_ms.saturating_mul(NANOS_PER_MILLI)), is_blocked: true, is_held: true }
    }

    /// When the bucket stops being blocked, in milliseconds of the state's clock.
    pub(crate) fn blocked_until_ms(&self) -> Option<u64> {
        self.is_blocked.then(|| self.next_ns.div_ceil(NANOS_PER_MILLI))
    }
}

impl RateLimit {
    /// The time between two deliveries.
    fn interval_ns(&self) -> u64 {
        self.period_ms.saturating_mul(NANOS_PER_MILLI).div_ceil(self.entries.max(1)).max(1)
    }

    /// Deliveries that were due before this time are lost. Without a tolerance, the delay of each timer would lower the rate.
    pub(crate) fn earliest_ns(&self, now_ms: u64) -> u64 {
        let interval_ns = self.interval_ns();
        let least_ns = RATE_TOLERANCE_MS * NANOS_PER_MILLI;
        let tolerance_ns = match self.burst {
            Some(burst) => interval_ns.saturating_mul(burst.saturating_sub(1)) + least_ns.min(interval_ns - 1),
            None => least_ns.max(self.period_ms.saturating_mul(NANOS_PER_MILLI) / BURSTS_PER_PERIOD),
        };
        now_ms.saturating_mul(NANOS_PER_MILLI).saturating_sub(tolerance_ns)
    }

    /// The number of deliveries that are due.
    pub(crate) fn allowance(&self, bucket: Bucket, now_ms: u64) -> u64 {
        let next_ns = bucket.next_ns.max(self.earliest_ns(now_ms));
        let late_ns = now_ms.saturating_mul(NANOS_PER_MILLI).checked_sub(next_ns);
        late_ns.map_or(0, |late_ns| late_ns / self.interval_ns() + 1)
    }

    /// A bucket that has used as many deliveries of this limit as `bucket` has of an earlier one. The next delivery waits for at most
    /// one period, so that the burst of a much higher limit does not stop the group for hours.
    pub(crate) fn take_over(&self, earlier: &RateLimit, bucket: Bucket, now_ms: u64) -> Bucket {
        if bucket.is_held {
            return bucket;
        }
        let used_ns = u128::from(bucket.next_ns.saturating_sub(earlier.earliest_ns(now_ms)));
        let used_ns = used_ns * u128::from(self.interval_ns()) / u128::from(earlier.interval_ns());
        let latest_ns = now_ms.saturating_add(self.period_ms).saturating_mul(NANOS_PER_MILLI);
        let next_ns = (u128::from(self.earliest_ns(now_ms)) + used_ns).min(latest_ns.into()) as u64;
        Bucket {
            next_ns,
            is_blocked: bucket.is_blocked && now_ms.saturating_mul(NANOS_PER_MILLI) < next_ns,
            is_held: false,
        }
    }

    /// The bucket after some deliveries. `has_more`: further entries wait.
    pub(crate) fn spend(&self, bucket: Bucket, deliveries: u64, has_more: bool, now_ms: u64) -> Bucket {
        let deliveries = if crate::mutant!(RateCountsReads) { deliveries.min(1) } else { deliveries };
        let spent_ns = self.interval_ns().saturating_mul(deliveries);
        let next_ns = bucket.next_ns.max(self.earliest_ns(now_ms)).saturating_add(spent_ns);
        Bucket { next_ns, is_blocked: has_more && now_ms.saturating_mul(NANOS_PER_MILLI) < next_ns, is_held: false }
    }
}
