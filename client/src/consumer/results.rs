//! Stores the results of handlers. For each group, one call is in flight at a time, and the results that arrive meanwhile share the next
//! one, and so one entry of the log.
//!
//! Results for different groups share no call, because a batch that acknowledges an entry of a full stream may append to that stream.
//!
//! A task makes these calls, because the timeout of one handler must not cancel the results of others.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, join_all, select};
use millstream_proto::v1 as pb;
use millstream_proto::v1::batch_operation::Operation;
use prost::Message;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout};

use crate::lock::Mutex;
use crate::producer::{BATCH_ENTRIES_MAX, batch_bytes_max};
use crate::{Client, Error, Rpc};

/// The results of a client and its clones that wait for the next call. A task sends each of these queues.
#[derive(Default)]
pub(crate) struct Results {
    queues: Mutex<BTreeMap<Group, VecDeque<Queued>>>,
    arrived: Notify,
}

/// The longest pause between two shared calls.
const GATHER_TIME_MAX: Duration = Duration::from_millis(1);

impl Results {
    fn waiting(&self, group: &Group) -> usize {
        self.queues.lock().get(group).map_or(0, VecDeque::len)
    }

    /// Waits briefly until this many results wait. Fast handlers would otherwise form two halves that take turns.
    async fn gather(&self, group: &Group, expected: usize) {
        let gathering = async {
            loop {
                let arrived = self.arrived.notified();
                if expected <= self.waiting(group) {
                    break;
                }
                arrived.await;
            }
        };
        let _ = timeout(GATHER_TIME_MAX, gathering).await;
    }
}

/// The names of a stream and its group.
type Group = (String, String);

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
///
/// The last operation of `request` acknowledges deliveries of the consumer `start`.
pub(super) fn store<'a>(
    client: &'a Client,
    start: &pb::ConsumeStart,
    mut request: pb::BatchRequest,
) -> BoxFuture<'a, Outcome> {
    let group = (start.stream.clone(), start.group.clone());
    Box::pin(async move {
        let deadline = Instant::now() + client.deadline;
        let response = match share(client, group, &request, deadline).await {
            Some(Err(full @ Error::StreamFull { .. })) => {
                let lane = client.shared.sessions.then_some(&client.shared.quick);
                client.wait_for_room(full, lane, &mut request, deadline).await
            }
            Some(outcome) => return outcome,
            None => client.call_until(request.boxed(), deadline).await,
        };
        pb::BatchRequest::response(response?)
    })
}

/// `None`: the result was not applied, and must be sent alone.
async fn share(client: &Client, group: Group, request: &pb::BatchRequest, deadline: Instant) -> Option<Outcome> {
    let bytes = request.encoded_len();
    let may_share = client.request_key.is_none()
        && request.guards.is_empty()
        && request.mode() != pb::BatchMode::ContinueOnError
        && request.operations.iter().rev().skip(1).all(is_independent)
        && bytes <= batch_bytes_max(client);
    if !may_share {
        return None;
    }
    let (results, (outcome, mut received)) = (&client.shared.results, oneshot::channel());
    let queued = Queued { client: client.clone(), operations: request.operations.clone(), bytes, deadline, outcome };
    let is_first = {
        let mut queues = results.queues.lock();
        let is_first = !queues.contains_key(&group);
        queues.entry(group.clone()).or_default().push_back(queued);
        is_first
    };
    results.arrived.notify_waiters();
    if is_first {
        tokio::spawn(Sender { client: Some(client.clone()), group: group.clone() }.send_all());
    }
    // A shared call ends at the deadline of its oldest result. A long wait would take that time from the others.
    if let Ok(outcome) = timeout(client.deadline / 10, &mut received).await {
        return outcome.ok();
    }
    if let Some(queue) = results.queues.lock().get_mut(&group) {
        // Any other result with this deadline is sent alone too, which is harmless.
        queue.retain(|queued| queued.deadline != deadline);
    }
    received.await.ok()
}

/// Whether the effect and the result of an operation are the same in a shared call.
fn is_independent(operation: &pb::BatchOperation) -> bool {
    use Operation::{Append, DeleteHashFields, Schedule, SetHashFields, SetString};
    match &operation.operation {
        // A node checks only at the start of a call whether a batch with a condition was stored before. Trims share a limit of work.
        Some(Append(append)) => append.if_key_last_id.is_none() && append.trim.is_none(),
        Some(Schedule(_) | SetString(_) | SetHashFields(_) | DeleteHashFields(_)) => true,
        _ => false,
    }
}

/// The task that sends the queue of a group.
struct Sender {
    /// `None` once the queue is empty and removed.
    client: Option<Client>,
    group: Group,
}

impl Sender {
    async fn send_all(mut self) {
        while let Some(shared) = self.next_call() {
            let count = shared.len();
            let waiting = send(shared, &self.group).await;
            if 1 < count
                && let Some(client) = &self.client
            {
                client.shared.results.gather(&self.group, waiting + count).await;
            }
        }
    }

    fn next_call(&mut self) -> Option<Vec<Queued>> {
        let client = self.client.take()?;
        let mut guard = client.shared.results.queues.lock();
        let queue = guard.get_mut(&self.group)?;
        // These handlers were cancelled.
        queue.retain(|queued| !queued.outcome.is_closed());
        let Some(first) = queue.front() else {
            guard.remove(&self.group);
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
        self.client = Some(client);
        Some(shared)
    }
}

impl Drop for Sender {
    /// A client can outlive the runtime of this task.
    fn drop(&mut self) {
        if let Some(client) = &self.client {
            client.shared.results.queues.lock().remove(&self.group);
        }
    }
}

/// The place of one result in a call. Its outcome is unknown unless it is told another one.
struct Part {
    client: Client,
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

/// Makes one call, and tells each result its outcome. Returns the number of results that have arrived during the call.
async fn send(shared: Vec<Queued>, group: &Group) -> usize {
    let Some((client, deadline)) = shared.first().map(|first| (first.client.clone(), first.deadline)) else { return 0 };
    let mut request = pb::BatchRequest { mode: pb::BatchMode::AllOrNothing.into(), ..Default::default() };
    let mut parts = Vec::with_capacity(shared.len());
    for Queued { client, operations, outcome, .. } in shared {
        parts.push(Part { client, operations: operations.len(), outcome: Some(outcome) });
        request.operations.extend(operations);
    }
    let operations = request.operations.len();
    let outcome = {
        let lane = client.shared.sessions.then_some(&client.shared.quick);
        // This does not wait for room, because results for other streams would wait too.
        let call = pin!(client.call_in(lane, &mut request, deadline));
        let all_cancelled = join_all(parts.iter_mut().filter_map(|part| Some(part.outcome.as_mut()?.closed())));
        let Either::Left((outcome, _)) = select(call, all_cancelled).await else { return 0 };
        outcome.and_then(pb::BatchRequest::response)
    };
    let waiting = client.shared.results.waiting(group);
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
        // Any result may be the cause of a refusal.
        Err(error @ (Error::StreamFull { .. } | Error::Refused { .. })) if is_shared => {
            for part in &mut parts {
                if matches!(error, Error::StreamFull { .. }) {
                    // If the handler times out before the next answer, its delivery must not count.
                    part.client.report_full_stream(&error);
                }
                part.tell(None);
            }
        }
        Err(error) => parts.iter_mut().for_each(|part| part.tell(Some(Err(error.clone())))),
    }
    waiting
}
