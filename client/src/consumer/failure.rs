//! What a handler returns for an entry that it has not processed.

use std::fmt;
use std::time::Duration;

use crate::SettleAction;

/// The error of a handler. `?` converts any error to [`Failure::retry`]. A reason is cut to 1,024 bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure(pub(super) SettleAction);

impl Failure {
    /// The entry is delivered again after its backoff, or becomes a dead letter after its last delivery.
    pub fn retry(reason: impl fmt::Display) -> Self {
        Self(SettleAction::Fail(cut(&reason)))
    }

    /// Like [`retry`](Self::retry), but the entry waits for `delay` instead of its backoff, as with Retry-After in HTTP.
    /// The delay is shortened to [`SettleAction::DELAY_MAX`].
    pub fn retry_after(delay: Duration, reason: impl fmt::Display) -> Self {
        // The delay often comes from another service, and a refused settlement would end the consumer.
        Self(SettleAction::FailWithDelay(cut(&reason), delay.min(SettleAction::DELAY_MAX)))
    }

    /// The entry cannot be processed yet, for example after HTTP 429, and is delivered again after `delay`. This is no failure: the
    /// delivery does not count, also not for a circuit breaker. The entry keeps its place in its ordering key, and can still expire.
    ///
    /// The delay may be zero, and the reason empty. A delay above [`SettleAction::DELAY_MAX`] is probably a date or has the wrong unit,
    /// so the result is then a [`retry`](Self::retry) whose reason says that.
    pub fn wait(delay: Duration, reason: impl fmt::Display) -> Self {
        Self::waiting(delay, &reason, false)
    }

    /// Like [`wait`](Self::wait), but the group delivers no other entry of the same tenant for that time either. If its policy has no
    /// field for tenants, the consumer ends with INVALID_ARGUMENT.
    pub fn hold_tenant(delay: Duration, reason: impl fmt::Display) -> Self {
        Self::waiting(delay, &reason, true)
    }

    fn waiting(delay: Duration, reason: &dyn fmt::Display, hold_tenant: bool) -> Self {
        // A refused settlement would end the consumer, and a shortened one would hide the entry for 30 days.
        if SettleAction::DELAY_MAX < delay {
            return Self::retry(format_args!("a wait of {delay:?} exceeds the limit of 30 days: {reason}"));
        }
        Self(SettleAction::Wait { delay, reason: cut(reason), hold_tenant })
    }

    /// The entry is not delivered again. It becomes a dead letter; without a dead-letter stream it stays pending.
    pub fn reject(reason: impl fmt::Display) -> Self {
        Self(SettleAction::Reject(cut(&reason)))
    }

    /// The handler has not tried the entry, so the delivery does not count. The entry is delivered again at once, also
    /// to this consumer unless it is shutting down.
    pub fn release() -> Self {
        Self(SettleAction::Release)
    }
}

// `Failure` must not implement `Display`, or this would conflict with `From<T> for T`.
impl<E: fmt::Display> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::retry(error)
    }
}

fn cut(reason: &dyn fmt::Display) -> String {
    let mut reason = reason.to_string();
    reason.truncate(reason.floor_char_boundary(SettleAction::REASON_BYTES_MAX));
    reason
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_cut_at_a_character_boundary() {
        assert_eq!(SettleAction::REASON_BYTES_MAX, millstream_streams::limits::REASON_BYTES_MAX);
        assert_eq!(Failure::from("€".repeat(400)).0, SettleAction::Fail("€".repeat(341)));
        assert_eq!(Failure::reject("x".repeat(1_024)).0, SettleAction::Reject("x".repeat(1_024)));
    }
}
