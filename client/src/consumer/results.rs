//! Stores the results of handlers. One call is in flight at a time, and the results that arrive meanwhile share the next one, and so one
//! entry of the log.
//!
//! A task makes these calls, because the timeout of one handler must not cancel the results of others.

use std::collections::VecDeque;
use std::pin::pin;

use futures_util::future::{BoxFuture, Either, join_all, select};
use millstream_proto::v1 as pb;
use millstream_proto::v1::batch_operation::Operation;
use prost::Message;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::lock::Mutex;
use crate::producer::{BATCH_ENTRIES_MAX, batch_bytes_max};
use crate::{Client, Error, Rpc};

/// The results of a client and its clones that wait for the next call. `None`: no task sends them.
#[derive(Default)]
pub(crate) struct Results(Mutex<Option<VecDeque<Queued>>>);

struct Queued {
    client: Client,
    operations: Vec<pb::BatchOperation>,
    bytes: usize,
    deadline: Instant,
    /// If it is dropped, the result was not applied, and must be sent alone.
    outcome: oneshot::Sender<Outcome>,
}

type Outcome = Result<pb::BatchResponse, Error>;

/// Has the effect and the outcome of [`Client::call`]. Boxed like [`Client::call_any`].
pub(super) fn store(client: &Client, request: pb::BatchRequest) -> BoxFuture<'_, Outcome> {
    Box::pin(async move {
        let deadline = Instant::now() + client.deadline;
        if let Some(outcome) = share(client, &request, deadline).await {
            return outcome;
        }
        pb::BatchRequest::response(client.call_until(request.boxed(), deadline).await?)
    })
}

/// `None`: the result was not applied, and must be sent alone.
async fn share(client: &Client, request: &pb::BatchRequest, deadline: Instant) -> Option<Outcome> {
    let bytes = request.encoded_len();
    let may_share = client.request_key.is_none()
        && request.guards.is_empty()
        && request.mode() != pb::BatchMode::ContinueOnError
        && request.operations.iter().all(is_independent)
        && bytes <= batch_bytes_max(client);
    if !may_share {
        return None;
    }
    let (results, (outcome, mut received)) = (&client.shared.results, oneshot::channel());
    let queued = Queued { client: client.clone(), operations: request.operations.clone(), bytes, deadline, outcome };
    let is_first = {
        let mut queue = results.0.lock();
        let is_first = queue.is_none();
        queue.get_or_insert_default().push_back(queued);
        is_first
    };
    if is_first {
        tokio::spawn(Sender(Some(client.clone())).send_all());
    }
    // A shared call ends at the deadline of its oldest result. A long wait would take that time from the others.
    if let Ok(outcome) = timeout(client.deadline / 10, &mut received).await {
        return outcome.ok();
    }
    if let Some(queue) = &mut *results.0.lock() {
        // Any other result with this deadline is sent alone too, which is harmless.
        queue.retain(|queued| queued.deadline != deadline);
    }
    received.await.ok()
}

/// Whether the effect and the result of an operation are the same in a shared call.
fn is_independent(operation: &pb::BatchOperation) -> bool {
    use Operation::{Ack, Append, DeleteHashFields, Schedule, SetHashFields, SetString, Settle};
    match &operation.operation {
        // A node checks only at the start of a call whether a batch with a condition was stored before. Trims share a limit of work.
        Some(Append(append)) => append.if_key_last_id.is_none() && append.trim.is_none(),
        Some(Settle(_) | Ack(_) | Schedule(_) | SetString(_) | SetHashFields(_) | DeleteHashFields(_)) => true,
        _ => false,
    }
}

/// The task that sends the queue of a client. It has the client until the queue is empty.
struct Sender(Option<Client>);

impl Sender {
    async fn send_all(mut self) {
        while let Some(shared) = self.next_call() {
            send(shared).await;
        }
    }

    fn next_call(&mut self) -> Option<Vec<Queued>> {
        let client = self.0.take()?;
        let mut guard = client.shared.results.0.lock();
        let queue = guard.as_mut()?;
        // These handlers were cancelled.
        queue.retain(|queued| !queued.outcome.is_closed());
        let Some(first) = queue.front() else {
            *guard = None;
            return None;
        };
        let (time_limit, bytes_max) = (first.client.deadline, batch_bytes_max(&first.client));
        let (mut bytes, mut operations) = (0, 0);
        let fits = |queued: &&Queued| {
            bytes += queued.bytes;
            operations += queued.operations.len();
            bytes <= bytes_max && operations <= BATCH_ENTRIES_MAX && queued.client.deadline == time_limit
        };
        let count = queue.iter().take_while(fits).count().max(1);
        let shared = queue.drain(..count).collect();
        drop(guard);
        self.0 = Some(client);
        Some(shared)
    }
}

impl Drop for Sender {
    /// A client can outlive the runtime of this task.
    fn drop(&mut self) {
        if let Some(client) = &self.0 {
            *client.shared.results.0.lock() = None;
        }
    }
}

/// The place of one result in a call. Its outcome is unknown unless it is told another one.
struct Part {
    operations: usize,
    outcome: Option<oneshot::Sender<Outcome>>,
}

impl Part {
    fn tell(&mut self, outcome: Option<Outcome>) {
        if let (Some(sender), Some(outcome)) = (self.outcome.take(), outcome) {
            // The handler may be cancelled.
            let _ = sender.send(outcome);
        }
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        if self.outcome.is_some() {
            self.tell(Some(Err(Error::OutcomeUnknown { message: "the call has ended without a result".to_owned() })));
        }
    }
}

/// Makes one call, and tells each result its outcome.
async fn send(shared: Vec<Queued>) {
    let Some((client, deadline)) = shared.first().map(|first| (first.client.clone(), first.deadline)) else { return };
    let mut request = pb::BatchRequest { mode: pb::BatchMode::AllOrNothing.into(), ..Default::default() };
    let mut parts = Vec::with_capacity(shared.len());
    for Queued { operations, outcome, .. } in shared {
        parts.push(Part { operations: operations.len(), outcome: Some(outcome) });
        request.operations.extend(operations);
    }
    let operations = request.operations.len();
    let outcome = {
        let lane = client.shared.sessions.then_some(&client.shared.quick);
        // This does not wait for room, because results for other streams would wait too.
        let call = pin!(client.call_in(lane, &mut request, deadline));
        let all_cancelled = join_all(parts.iter_mut().filter_map(|part| Some(part.outcome.as_mut()?.closed())));
        let Either::Left((outcome, _)) = select(call, all_cancelled).await else { return };
        outcome.and_then(pb::BatchRequest::response)
    };
    let is_shared = 1 < parts.len();
    match outcome {
        Ok(pb::BatchResponse { header, results, receipt }) if results.len() == operations => {
            let mut results = results.into_iter();
            for part in &mut parts {
                let results = results.by_ref().take(part.operations).collect();
                part.tell(Some(Ok(pb::BatchResponse { header: header.clone(), results, receipt })));
            }
        }
        Ok(_) => {}
        Err(error) => {
            // Any result may be the cause of a refusal. Each one waits for room by itself.
            let repeats =
                matches!(error, Error::StreamFull { .. }) || is_shared && matches!(error, Error::Refused { .. });
            parts.iter_mut().for_each(|part| part.tell((!repeats).then(|| Err(error.clone()))));
        }
    }
}
