//! What a handler gets and returns, and how its end becomes a settlement.

use std::any::Any;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use millstream_proto::v1 as pb;
use millstream_proto::v1::batch_operation::Operation;
use tokio::sync::Notify;

use super::results::store;
use crate::requests::policies::invalid;
use crate::types::{Response, to_id};
use crate::{Batch, BatchDone, Client, Entry, Error, ErrorReason, Settle, SettleAction};

/// An entry for the handler of a [`Consumer`](crate::Consumer).
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Delivery {
    /// The entry.
    pub entry: Entry,
    /// Number of deliveries of the entry, including this one.
    pub delivery_count: u64,
    /// Identifies this delivery among those of the entry.
    pub token: u64,
    pub(super) loss: Arc<LeaseLoss>,
    /// Names the stream, the group and the consumer.
    pub(super) start: Arc<pb::ConsumeStart>,
}

impl Delivery {
    /// A delivery for the unit test of a handler. It belongs to no group, so a node would refuse [`ack_with`](Self::ack_with): test the
    /// function that returns the batch instead.
    pub fn new(entry: Entry, delivery_count: u64) -> Self {
        Self { entry, delivery_count, token: 0, loss: Arc::default(), start: Arc::default() }
    }

    /// Executes `results` and acknowledges this delivery, atomically. So the results are stored once, however often the entry is
    /// delivered. The acknowledgement is the last operation of the batch. After a success, the result of the handler has no effect.
    /// The results of concurrent handlers may share a command, and so a receipt. Each has its own outcome.
    ///
    /// If the lease is lost, or the group was moved back, nothing is stored, and the error is GUARD_FAILED.
    /// If an append with a condition is a duplicate, the results were stored before: the error is IDEMPOTENCY_CONFLICT with the metadata
    /// `first_id`, and the entry is acknowledged whatever the handler returns.
    /// If `results` acknowledges the entry itself, the error is INVALID_ARGUMENT.
    ///
    /// It waits for room in a full stream like [`Client::batch`]. If it finds none, and the handler then times out or returns
    /// [`Failure::retry`], the entry is released, so the delivery does not count.
    pub async fn ack_with(&self, client: &Client, results: Batch) -> Result<BatchDone, Error> {
        let pb::ConsumeStart { stream, group, consumer, .. } = &*self.start;
        // A second acknowledgement would look like a lost lease.
        for operation in &results.0.operations {
            if let Some(Operation::Ack(other)) = &operation.operation
                && (&other.stream, &other.group) == (stream, group)
                && other.ids.contains(&to_id(self.entry.id))
            {
                return Err(invalid(
                    "batch",
                    "must not acknowledge the handler's own entry, because `ack_with` does that",
                ));
            }
        }
        let ack = Settle::new(stream, group, consumer).delivery(self.entry.id, self.token, SettleAction::Ack);
        let before = self.loss.may_be_acknowledged.swap(true, Ordering::SeqCst);
        // The handler's timeout can cancel this call while it waits.
        let (loss, callback) = (Arc::clone(&self.loss), client.on_full_stream.clone());
        let client = client.with_full_stream_callback(move |full| {
            loss.lacks_room.store(true, Ordering::SeqCst);
            if let Some(callback) = &callback {
                callback(full);
            }
        });
        let stored = client.traced(results.add(ack).0, |request| store(&client, &self.start, request)).await;
        let done = stored.map(Response::value);
        match &done {
            Err(Error::StreamFull { .. }) => self.loss.lacks_room.store(true, Ordering::SeqCst),
            Ok(_) | Err(Error::Refused { .. }) => self.loss.lacks_room.store(false, Ordering::SeqCst),
            Err(_) => {}
        }
        match &done {
            Ok(_) => self.loss.is_acknowledged.store(true, Ordering::SeqCst),
            Err(error) if error.has_no_side_effects() => self.loss.may_be_acknowledged.store(before, Ordering::SeqCst),
            Err(_) => {}
        }
        if let Err(error @ Error::Refused { reason, .. }) = &done {
            match reason {
                ErrorReason::GuardFailed if error.metadata("id") == Some(&self.entry.id.to_string()) => {
                    self.loss.is_gone.store(true, Ordering::SeqCst);
                }
                ErrorReason::IdempotencyConflict if error.metadata("first_id").is_some() => {
                    self.loss.was_stored_before.store(true, Ordering::SeqCst);
                }
                _ => {}
            }
        }
        done
    }

    /// Whether the consumer has learned that it no longer has the entry. Another consumer may then process it, and the
    /// result of the handler has no effect. A consumer that reaches no node does not learn this.
    pub fn is_lease_lost(&self) -> bool {
        self.loss.is_set()
    }

    /// Returns when [`is_lease_lost`](Self::is_lease_lost) is true. A long handler can use this to stop early.
    pub async fn lease_lost(&self) {
        // It receives notifications from its creation on.
        let notified = self.loss.notify.notified();
        if !self.is_lease_lost() {
            notified.await;
        }
    }

    /// Returns when the consumer has learned that the entry was deleted together with its pending id, as `millstream cancel` does.
    /// That takes about a second, and the lease is lost then.
    ///
    /// In a stream with deletions, it may also return if the handler acknowledges the entry by a call of its own.
    pub async fn cancelled(&self) {
        loop {
            let notified = self.loss.notify.notified();
            if self.loss.is_cancelled.load(Ordering::SeqCst) {
                return;
            }
            notified.await;
        }
    }
}

/// Tells a handler that its lease is lost.
#[derive(Debug, Default)]
pub(super) struct LeaseLoss {
    is_set: AtomicBool,
    /// See [`Delivery::cancelled`].
    pub(super) is_cancelled: AtomicBool,
    notify: Notify,
    /// The batch of [`Delivery::ack_with`] may be applied, so a refused settlement does not mean that the lease is lost.
    pub(super) may_be_acknowledged: AtomicBool,
    /// That batch has succeeded.
    pub(super) is_acknowledged: AtomicBool,
    /// The last answer to that batch was a full stream, which is not the fault of the entry.
    lacks_room: AtomicBool,
    /// That batch was refused because the delivery is no longer valid. If the group was moved back, the entry holds its ordering key
    /// until it is released.
    pub(super) is_gone: AtomicBool,
    /// That batch was refused because it repeats an earlier one.
    was_stored_before: AtomicBool,
}

impl LeaseLoss {
    pub(super) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::SeqCst)
    }

    pub(super) fn set(&self) {
        self.is_set.store(true, Ordering::SeqCst);
        self.notify.notify_waiters();
    }
}

/// The error of a handler. `?` converts any error to [`Failure::retry`]. A reason is cut to 1,024 bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure(SettleAction);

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

/// A handler without its type, so that the consumer's loop is compiled once.
pub(super) type Handler = Arc<dyn Fn(Delivery) -> BoxFuture<'static, Result<(), Failure>> + Send + Sync>;

/// Runs a handler within a span for each delivery.
#[cfg(feature = "opentelemetry")]
pub(super) fn traced(handler: Handler) -> Handler {
    use opentelemetry::context::FutureExt as _;

    use crate::trace::spans;

    Arc::new(move |delivery| {
        let span = spans::process(&delivery.start.stream, &delivery.start.group, &delivery.entry);
        let handler = handler.clone();
        let handled = async move { handler(delivery).await }.with_context(span.clone());
        Box::pin(handled.inspect(move |result| match result {
            Err(Failure(SettleAction::Reject(reason))) => spans::fail(&span, "reject", reason.clone()),
            Err(Failure(SettleAction::Fail(reason) | SettleAction::FailWithDelay(reason, _))) => {
                spans::fail(&span, "retry", reason.clone());
            }
            _ => {}
        }))
    })
}

/// Runs the handler, and returns the settlement for its result.
pub(super) async fn handle(handler: Handler, delivery: Delivery, timeout: Option<Duration>) -> SettleAction {
    let loss = Arc::clone(&delivery.loss);
    let limited = async {
        let Some(timeout) = timeout else { return handler(delivery).await };
        let result = tokio::time::timeout(timeout, handler(delivery)).await;
        result.unwrap_or_else(|_| Err(Failure::retry(format_args!("timed out after {timeout:?}"))))
    };
    match AssertUnwindSafe(limited).catch_unwind().await {
        _ if loss.is_gone.load(Ordering::SeqCst) => SettleAction::Release,
        _ if loss.was_stored_before.load(Ordering::SeqCst) => SettleAction::Ack,
        Ok(Ok(())) => SettleAction::Ack,
        Ok(Err(Failure(SettleAction::Fail(_)))) if loss.lacks_room.load(Ordering::SeqCst) => SettleAction::Release,
        Ok(Err(failure)) => failure.0,
        Err(panic) => Failure::retry(format_args!("panicked: {}", panic_message(&*panic))).0,
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    formatted.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message")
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
