//! What a handler gets, and what it shares with the consumer's loop about each entry.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use millstream_proto::v1 as pb;
use millstream_proto::v1::batch_operation::Operation;
use tokio::sync::Notify;

use super::failure::Failure;
use super::results::store;
use crate::lock::Mutex;
use crate::requests::policies::invalid;
use crate::types::{Response, to_id};
use crate::{Batch, BatchDone, Client, Entry, Error, ErrorReason, Settle, SettleAction};

/// Identifies a delivery within one run of a consumer.
pub(super) type Key = u64;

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
    pub(super) key: Key,
    /// The calls of the handler that had this delivery before.
    pub(super) earlier_calls: u32,
    pub(super) state: Arc<State>,
    /// Names the stream, the group and the consumer.
    pub(super) start: Arc<pb::ConsumeStart>,
}

impl Delivery {
    /// A delivery for the unit test of a handler. It belongs to no group, so a node would refuse [`ack_with`](Self::ack_with): test the
    /// function that returns the batch instead.
    pub fn new(entry: Entry, delivery_count: u64) -> Self {
        Self { entry, delivery_count, token: 0, key: 0, earlier_calls: 0, state: Arc::default(), start: Arc::default() }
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
    /// If the last such call for a delivery has failed or was dropped, `Ok` from the handler counts as [`Failure::retry`] with that
    /// error. To acknowledge the entry without its results, call this again with an empty batch.
    ///
    /// It waits for room in a full stream like [`Client::batch`]. If it finds none, and the handler then times out or returns
    /// [`Failure::retry`], the entry is released, so the delivery does not count.
    pub async fn ack_with(&self, client: &Client, results: Batch) -> Result<BatchDone, Error> {
        acknowledge(&[self], client, results).await
    }

    /// [`ack_with`](Self::ack_with) for a [bulk handler](crate::Consumer::run_bulk_until): executes `results` and acknowledges these
    /// deliveries atomically, except those that have a [failure](Self::fail). If none is left, nothing is stored, and this returns `None`.
    ///
    /// If one of the leases is lost, nothing is stored, and the other entries are released. After another refusal, the handler is called
    /// again with each half of its entries. Both happen whatever the handler returns.
    ///
    /// If the deliveries are from different consumers, or their call of the handler has ended, the error is INVALID_ARGUMENT.
    pub async fn ack_all_with(
        deliveries: &[Self],
        client: &Client,
        results: Batch,
    ) -> Result<Option<BatchDone>, Error> {
        let mut processed = Vec::with_capacity(deliveries.len());
        for delivery in deliveries {
            let call = delivery.state.call.lock();
            // Their failures are forgotten then, so those entries would be acknowledged too.
            if call.number != delivery.earlier_calls {
                return Err(invalid("deliveries", "their call of the handler has ended"));
            }
            processed.extend(call.failure.is_none().then_some(delivery));
        }
        if processed.is_empty() {
            return Ok(None);
        }
        acknowledge(&processed, client, results).await.map(Some)
    }

    /// Gives this entry its own outcome, which is that of a handler that returns `failure`. It takes effect if the handler returns `Ok`,
    /// and the other entries of a [bulk handler](crate::Consumer::run_bulk_until) are then acknowledged.
    ///
    /// It replaces an earlier failure. After the handler has ended, it only logs a warning.
    pub fn fail(&self, failure: impl Into<Failure>) {
        let (failure, mut call) = (failure.into(), self.state.call.lock());
        if call.number == self.earlier_calls {
            call.failure = Some(failure);
        } else {
            tracing::warn!(id = %self.entry.id, "`fail` has no effect, because the handler has ended");
        }
    }

    /// What the running handler has passed to [`fail`](Self::fail). A unit test can check a handler with this.
    pub fn failure(&self) -> Option<Failure> {
        self.state.call.lock().failure.clone()
    }

    /// Whether the consumer has learned that it no longer has the entry. Another consumer may then process it, and the
    /// result of the handler has no effect. A consumer that reaches no node does not learn this.
    pub fn is_lease_lost(&self) -> bool {
        self.state.is_lost()
    }

    /// Returns when [`is_lease_lost`](Self::is_lease_lost) is true. A long handler can use this to stop early.
    pub async fn lease_lost(&self) {
        // It receives notifications from its creation on.
        let notified = self.state.notify.notified();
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
            let notified = self.state.notify.notified();
            if self.state.is_cancelled.load(Ordering::SeqCst) {
                return;
            }
            notified.await;
        }
    }

    /// Like `clone`, but it moves the fields. This is for a delivery that no further call will get.
    pub(super) fn take(&mut self) -> Self {
        let entry = Entry { id: self.entry.id, fields: std::mem::take(&mut self.entry.fields) };
        Self { entry, ..self.clone() }
    }

    /// Ends the present call, so that its clones can set no failure for the next one. Returns the failure that it has set.
    pub(super) fn end_call(&mut self) -> Option<Failure> {
        self.earlier_calls += 1;
        std::mem::replace(&mut *self.state.call.lock(), Call { number: self.earlier_calls, ..Call::default() }).failure
    }

    /// The failure that replaces `Ok` from the handler, because an acknowledgement would lose the results of this entry.
    pub(super) fn ignored_failure(&self) -> Option<Failure> {
        let call = self.state.call.lock();
        if call.failure.is_some() {
            return None;
        }
        call.batch_problem.as_ref().map(Failure::retry)
    }

    fn set_batch_problem(&self, problem: Option<Cow<'static, str>>) {
        let mut call = self.state.call.lock();
        if call.number == self.earlier_calls {
            call.batch_problem = problem;
        }
    }
}

/// Stores `results` with the acknowledgements of one or more deliveries, and notes the outcome in each.
async fn acknowledge(deliveries: &[&Delivery], client: &Client, results: Batch) -> Result<BatchDone, Error> {
    for delivery in deliveries {
        // It stays if the handler drops this future, for example at a time limit of its own.
        delivery.set_batch_problem(Some("the handler has not waited until its results were stored".into()));
    }
    let done = send(deliveries, client, results).await;
    for delivery in deliveries {
        delivery.set_batch_problem(done.as_ref().err().map(|error| error.to_string().into()));
    }
    done
}

async fn send(deliveries: &[&Delivery], client: &Client, results: Batch) -> Result<BatchDone, Error> {
    let start = &deliveries[0].start;
    if deliveries.iter().any(|delivery| delivery.start != *start) {
        return Err(invalid("deliveries", "must be those of one consumer"));
    }
    let pb::ConsumeStart { stream, group, consumer, .. } = &**start;
    // A second acknowledgement would look like a lost lease.
    for operation in &results.0.operations {
        if let Some(Operation::Ack(other)) = &operation.operation
            && (&other.stream, &other.group) == (stream, group)
            && deliveries.iter().any(|delivery| other.ids.contains(&to_id(delivery.entry.id)))
        {
            return Err(invalid("batch", "must not acknowledge the handler's own entry, because `ack_with` does that"));
        }
    }
    let mut acks = Settle::new(stream, group, consumer);
    let mut before = Vec::with_capacity(deliveries.len());
    for Delivery { entry, token, state, .. } in deliveries {
        acks = acks.delivery(entry.id, *token, SettleAction::Ack);
        before.push(state.may_be_acknowledged.swap(true, Ordering::SeqCst));
        state.is_refused.store(false, Ordering::SeqCst);
    }
    // The handler's timeout can cancel this call while it waits.
    let states: Vec<_> = deliveries.iter().map(|delivery| Arc::clone(&delivery.state)).collect();
    let callback = client.on_full_stream.clone();
    let client = client.with_full_stream_callback(move |full| {
        states.iter().for_each(|state| state.lacks_room.store(true, Ordering::SeqCst));
        if let Some(callback) = &callback {
            callback(full);
        }
    });
    let stored = client.traced(results.add(acks).0, |request| store(&client, start, request)).await;
    let done = stored.map(Response::value);
    for (Delivery { entry, state, .. }, before) in deliveries.iter().zip(before) {
        match &done {
            Err(Error::StreamFull { .. }) => state.lacks_room.store(true, Ordering::SeqCst),
            Ok(_) | Err(Error::Refused { .. }) => state.lacks_room.store(false, Ordering::SeqCst),
            Err(_) => {}
        }
        match &done {
            Ok(_) => state.is_acknowledged.store(true, Ordering::SeqCst),
            Err(error) if error.has_no_side_effects() => state.may_be_acknowledged.store(before, Ordering::SeqCst),
            Err(_) => {}
        }
        if let Err(error @ Error::Refused { reason, .. }) = &done {
            let flag = match reason {
                ErrorReason::GuardFailed if error.metadata("id") == Some(&entry.id.to_string()) => &state.is_gone,
                // Of several entries, some may be new.
                ErrorReason::IdempotencyConflict if error.metadata("first_id").is_some() && deliveries.len() == 1 => {
                    &state.was_stored_before
                }
                _ => &state.is_refused,
            };
            flag.store(true, Ordering::SeqCst);
        }
    }
    done
}

/// What the handler and the consumer's loop tell each other about a delivery.
#[derive(Debug, Default)]
pub(super) struct State {
    is_lost: AtomicBool,
    /// See [`Delivery::cancelled`].
    pub(super) is_cancelled: AtomicBool,
    notify: Notify,
    /// The batch of [`Delivery::ack_with`] may be applied, so a refused settlement does not mean that the lease is lost.
    pub(super) may_be_acknowledged: AtomicBool,
    /// That batch has succeeded.
    pub(super) is_acknowledged: AtomicBool,
    /// The last answer to that batch was a full stream, which is not the fault of the entry.
    pub(super) lacks_room: AtomicBool,
    /// That batch was refused because the delivery is no longer valid. If the group was moved back, the entry holds its ordering key
    /// until it is released.
    pub(super) is_gone: AtomicBool,
    /// That batch was refused because it repeats an earlier one.
    was_stored_before: AtomicBool,
    /// That batch was refused for another reason.
    pub(super) is_refused: AtomicBool,
    call: Mutex<Call>,
}

/// The call of the handler that has a delivery now, or will get it next.
#[derive(Debug, Default)]
struct Call {
    /// Counted from 0.
    number: u32,
    failure: Option<Failure>,
    /// Why its last batch with this delivery is not known to be stored.
    batch_problem: Option<Cow<'static, str>>,
}

impl State {
    /// Whether the results of the entry are in the store.
    pub(super) fn is_stored(&self) -> bool {
        self.is_acknowledged.load(Ordering::SeqCst) || self.was_stored_before.load(Ordering::SeqCst)
    }

    pub(super) fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::SeqCst)
    }

    pub(super) fn lose(&self) {
        self.is_lost.store(true, Ordering::SeqCst);
        self.notify.notify_waiters();
    }
}
