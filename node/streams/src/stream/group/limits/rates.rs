//! What a group and its values have used of the rate limit.

use super::Limits;
use crate::stream::group::policy::rate::{Bucket, RateLimit};
use crate::stream::group::turns::Turns;

impl Limits {
    pub(crate) fn rate_limit(&self, is_per_value: bool) -> Option<&RateLimit> {
        self.policy()?.rate_limit.as_ref().filter(|limit| limit.field.is_some() == is_per_value)
    }

    /// How many entries the rate limit of the whole group allows now.
    pub(crate) fn rate_allowance(&self, now_ms: u64) -> u64 {
        let bucket = self.flow().map(|flow| flow.bucket).unwrap_or_default();
        self.rate_limit(false).map_or(u64::MAX, |limit| limit.allowance(bucket, now_ms))
    }

    /// When the rate limit next lets an entry through, in milliseconds of the state's clock; `None` if it does now.
    pub(crate) fn rate_limited_until_ms(&self, turns: &Turns, value: Option<u64>) -> Option<u64> {
        let of_value = value.and_then(|value| turns.bucket(value).blocked_until_ms());
        self.flow().and_then(|flow| flow.bucket.blocked_until_ms()).max(of_value)
    }

    /// Returns true if entries of the group or of a value wait for the rate limit. Holds do not count.
    pub(crate) fn is_rate_limited(&self, turns: &Turns) -> bool {
        self.flow().is_some_and(|flow| flow.bucket.is_blocked) || turns.is_rate_limited()
    }

    /// Counts the deliveries of a read, also none. `has_more`: further entries wait.
    pub(crate) fn note_deliveries(&mut self, deliveries: u64, has_more: bool, now_ms: u64) {
        let limit = self.rate_limit(false).cloned();
        let is_probe = 0 < deliveries && self.is_circuit_open();
        let breaker = if is_probe { self.policy().and_then(|policy| policy.circuit_breaker) } else { None };
        if (limit.is_some() || breaker.is_some())
            && let Some(flow) = self.flow_mut()
        {
            if let Some(limit) = limit {
                flow.bucket = limit.spend(flow.bucket, deliveries, has_more, now_ms);
            }
            if let Some(breaker) = breaker {
                flow.circuit.paused_until_ms = Some(now_ms.saturating_add(breaker.pause_ms));
            }
        }
    }

    /// Forgets what the group and its values have used of the rate limit.
    pub(crate) fn clear_buckets(&mut self, turns: &mut Turns) {
        turns.remove_buckets(|bucket| !bucket.is_held);
        if self.flow().is_some()
            && let Some(flow) = self.flow_mut()
        {
            flow.bucket = Bucket::default();
        }
    }

    /// Keeps what the group and its values have used when their rate limit changes.
    pub(crate) fn convert_buckets(&mut self, turns: &mut Turns, old: &RateLimit, new: &RateLimit, now_ms: u64) {
        turns.change_buckets(|bucket| new.take_over(old, bucket, now_ms));
        if let Some(flow) = self.flow_mut() {
            flow.bucket = new.take_over(old, flow.bucket, now_ms);
        }
    }
}
