//! Appends in batches, with a bounded buffer.
//!
//! One task sends one batch at a time, and the entries that arrive meanwhile form the next batch. The task has a session of
//! its own, so each batch declares the previous one complete. A batch whose outcome is unknown can therefore not be applied
//! after a later one. Several batches in flight would carry more, but a session does not order them: a later one could succeed while a
//! failover or a full stream stops the first.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use prost::Message;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::Instant;

use crate::call::backoff::Backoff;
use crate::call::retry::DEADLINE_DEFAULT;
use crate::call::session::Lane;
use crate::lock::Mutex;
use crate::types::Response;
use crate::{Append, Appended, Batch, BatchMode, Client, Error, ErrorReason, OperationResult, Rpc};

const BUFFER_BYTES_DEFAULT: u32 = 16 << 20;
/// What an entry counts in the buffer besides its encoded request: about the memory of its place in the queue.
const ENTRY_OVERHEAD_BYTES: usize = 256;
pub(crate) const BATCH_ENTRIES_MAX: usize = 1_000;

/// Limits the operations that share a call of this client. A larger one is sent alone.
pub(crate) fn batch_bytes_max(client: &Client) -> usize {
    if client.deadline < DEADLINE_DEFAULT {
        // Less than 5 s on a link of 1 Mbit/s.
        return 512 << 10;
    }
    // With the rest of the request, this is below the 1 MiB that nginx accepts by default.
    1_016 << 10
}

/// Appends entries in batches, in the order of the calls of [`send`](Self::send).
///
/// A batch is retried until the client's [deadline](crate::ClientOptions::deadline), and the store applies it once, also
/// across a change of the leader. A producer always uses a session for this. If an entry fails, later ones are still
/// appended.
///
/// While a stream is [full](crate::Capacity), the producer waits without a time limit, and keeps the order of each stream's
/// entries. Later batches wait too, also for other streams, and [`send`](Self::send) waits when the buffer is full.
///
/// ```no_run
/// # use millstream_client::{Append, Client, Error, Producer};
/// # async fn example(client: Client) -> Result<(), Error> {
/// let producer = Producer::new(&client);
/// for number in 0..100_000 {
///     producer.send(Append::to("numbers").field("number", number.to_string())).await;
/// }
/// producer.close().await
/// # }
/// ```
///
/// A producer that is dropped sends its buffer in the background. [`Client::close`] waits for all producers of the client.
#[derive(Debug)]
pub struct Producer {
    /// `space` bounds the entries in it.
    queue: mpsc::UnboundedSender<Item>,
    /// One permit for each free byte of the buffer.
    space: Arc<Semaphore>,
    buffer_bytes: u32,
    task: tokio::task::JoinHandle<()>,
    #[cfg(feature = "opentelemetry")]
    has_tracing: bool,
}

/// The future result of [`Producer::send`]. The entry is appended even if this is dropped.
#[derive(Debug)]
pub struct PendingAppend(oneshot::Receiver<Result<Appended, Error>>);

impl Future for PendingAppend {
    type Output = Result<Appended, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(cx).map(|result| result.unwrap_or_else(|_| Err(task_ended())))
    }
}

#[allow(clippy::large_enum_variant, reason = "almost all items are entries")]
enum Item {
    Entry(Buffered),
    Flush(oneshot::Sender<Result<(), Error>>),
    /// A flush by the client. The producer's next flush still reports the error.
    ClientClosing(oneshot::Sender<Result<(), Error>>),
    /// No entry follows.
    End,
}

struct Buffered {
    append: Append,
    bytes: usize,
    result: oneshot::Sender<Result<Appended, Error>>,
    _space: Option<OwnedSemaphorePermit>,
}

impl Producer {
    /// A producer with a buffer of 16 MiB.
    ///
    /// # Panics
    ///
    /// Outside a tokio runtime, because it starts a task.
    pub fn new(client: &Client) -> Self {
        Self::with_buffer(client, BUFFER_BYTES_DEFAULT)
    }

    /// Like [`new`](Self::new), with a buffer of this many bytes. An entry counts with its encoded size and 256 bytes,
    /// until its result is known. An entry that is larger than the buffer waits until the buffer is empty.
    pub fn with_buffer(client: &Client, bytes: u32) -> Self {
        let buffer_bytes = bytes.clamp(1, u32::try_from(Semaphore::MAX_PERMITS).unwrap_or(u32::MAX));
        let (queue, items) = mpsc::unbounded_channel();
        client.shared.producers.add(queue.clone());
        let batcher = Batcher { client: client.clone(), lane: Lane::default(), first_error: None };
        let space = Arc::new(Semaphore::new(buffer_bytes as usize));
        Self {
            queue,
            space,
            buffer_bytes,
            task: tokio::spawn(batcher.run(items)),
            #[cfg(feature = "opentelemetry")]
            has_tracing: client.has_tracing,
        }
    }

    /// Waits for space in the buffer, and adds an entry to it. The returned future has the entry's id or its error,
    /// like [`Client::append`]. If this call is cancelled, the entry is not appended.
    pub async fn send(&self, append: Append) -> PendingAppend {
        #[cfg(feature = "opentelemetry")]
        let append = {
            let mut append = append;
            if self.has_tracing {
                crate::trace::spans::produce("create", &mut append.0);
            }
            append
        };
        let bytes = append.0.encoded_len() + ENTRY_OVERHEAD_BYTES;
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX).min(self.buffer_bytes);
        // The semaphore is never closed.
        let space = self.space.clone().acquire_many_owned(permits).await.ok();
        let (result, pending) = oneshot::channel();
        // If the task has ended, `pending` reports it.
        let _ = self.queue.send(Item::Entry(Buffered { append, bytes, result, _space: space }));
        PendingAppend(pending)
    }

    /// Waits for the results of all entries sent so far. Returns the first error of an entry since the last flush.
    pub async fn flush(&self) -> Result<(), Error> {
        let (result, flushed) = oneshot::channel();
        let _ = self.queue.send(Item::Flush(result));
        flushed.await.unwrap_or_else(|_| Err(task_ended()))
    }

    /// [Flushes](Self::flush) the buffer, and closes the producer's session.
    pub async fn close(mut self) -> Result<(), Error> {
        let flushed = self.flush().await;
        let _ = self.queue.send(Item::End);
        // The results of all entries are known.
        let _ = (&mut self.task).await;
        flushed
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        let _ = self.queue.send(Item::End);
    }
}

/// The producers of a client and its clones.
#[derive(Default)]
pub(crate) struct Producers {
    queues: Mutex<Vec<mpsc::UnboundedSender<Item>>>,
    /// The first error that a dropped producer could not report.
    unreported: Mutex<Option<Error>>,
}

impl Producers {
    fn add(&self, queue: mpsc::UnboundedSender<Item>) {
        let mut queues = self.queues.lock();
        queues.retain(|queue| !queue.is_closed());
        queues.push(queue);
    }

    /// Waits for the results of all entries sent so far, and returns the first error that no flush has reported.
    pub(crate) async fn flush(&self, deadline: Instant) -> Result<(), Error> {
        let ask = |queue: &mpsc::UnboundedSender<Item>| {
            let (result, flushed) = oneshot::channel();
            queue.send(Item::ClientClosing(result)).ok().map(|()| flushed)
        };
        let answers: Vec<_> = self.queues.lock().iter().filter_map(ask).collect();
        let mut outcome = Ok(());
        for answer in answers {
            let Ok(result) = tokio::time::timeout_at(deadline, answer).await else {
                let message = "a producer has not stored all its entries within the deadline".to_owned();
                return Err(Error::OutcomeUnknown { message });
            };
            outcome = outcome.and(result.unwrap_or_else(|_| Err(task_ended())));
        }
        outcome.and(self.unreported.lock().take().map_or(Ok(()), Err))
    }
}

fn task_ended() -> Error {
    Error::OutcomeUnknown { message: "the runtime of the producer has shut down".to_owned() }
}

/// The task of a producer.
struct Batcher {
    client: Client,
    lane: Lane,
    /// Since the last flush.
    first_error: Option<Error>,
}

impl Batcher {
    async fn run(mut self, mut items: mpsc::UnboundedReceiver<Item>) {
        let (mut arrived, bytes_max) = (Vec::new(), batch_bytes_max(&self.client));
        while 0 < items.recv_many(&mut arrived, BATCH_ENTRIES_MAX).await {
            let (mut batch, mut bytes) = (Vec::new(), 0);
            for item in arrived.drain(..) {
                let fits = matches!(&item, Item::Entry(entry) if bytes + entry.bytes <= bytes_max);
                if !fits {
                    self.append(std::mem::take(&mut batch)).await;
                    bytes = 0;
                }
                match item {
                    Item::Entry(entry) => {
                        bytes += entry.bytes;
                        batch.push(entry);
                    }
                    Item::Flush(flushed) => {
                        // After a cancelled flush, the next one reports the error.
                        let unreported = flushed.send(self.first_error.take().map_or(Ok(()), Err));
                        self.first_error = unreported.err().and_then(Result::err);
                    }
                    Item::ClientClosing(flushed) => drop(flushed.send(self.first_error.clone().map_or(Ok(()), Err))),
                    Item::End => {
                        if let Some(error) = self.first_error.take() {
                            self.client.shared.producers.unreported.lock().get_or_insert(error);
                        }
                        items.close();
                    }
                }
            }
            self.append(batch).await;
        }
        for session_id in self.lane.take() {
            if let Err(error) = self.client.close_session(session_id, Instant::now() + self.client.deadline).await {
                tracing::debug!(session_id, %error, "cannot close a session");
            }
        }
    }

    /// Appends the entries in their order, and reports the result of each.
    async fn append(&mut self, entries: Vec<Buffered>) {
        let mut parts = vec![entries];
        let mut entries_max = BATCH_ENTRIES_MAX;
        let mut delays = Backoff::new(&*self.client.shared.random);
        while let Some(mut part) = parts.pop() {
            // With different trims, a later entry may be the one that makes room.
            if entries_max < part.len() && matches!(mode_of(&part), BatchMode::ContinueOnError) {
                parts.push(part.split_off(entries_max));
            }
            let results = match self.try_append(&part).await {
                Ok(results) => results,
                Err(error) if 1 < part.len() && may_concern_one_entry(&error) => {
                    let second_half = part.split_off(part.len() / 2);
                    parts.extend([second_half, part]);
                    continue;
                }
                Err(error) => vec![Err(error); part.len()],
            };
            let (mut refused, mut full) = (Vec::new(), None);
            for (entry, result) in part.into_iter().zip(results) {
                if let Err(error @ Error::StreamFull { .. }) = result {
                    refused.push(entry);
                    full = Some(error);
                    continue;
                }
                if let Err(error) = &result {
                    self.first_error.get_or_insert_with(|| error.clone());
                }
                // The caller need not wait for the result.
                let _ = entry.result.send(result);
            }
            if let Some(full) = full {
                parts.push(refused);
                // Refused entries pass through the log too, so one entry finds out whether there is room again.
                entries_max = 1;
                self.client.report_full_stream(&full);
                tokio::time::sleep(delays.next().unwrap_or_default()).await;
            } else {
                entries_max = entries_max.saturating_mul(2);
                delays = Backoff::new(&*self.client.shared.random);
            }
        }
    }

    /// Makes one call. Returns a result for each entry.
    async fn try_append(&self, entries: &[Buffered]) -> Result<Vec<Result<Appended, Error>>, Error> {
        let batch = match entries {
            [] => return Ok(Vec::new()),
            [entry] => return Ok(vec![Ok(self.call(entry.append.0.clone()).await?.value())]),
            _ => entries.iter().fold(Batch::new(), |batch, entry| batch.add(entry.append.clone())),
        };
        let results = self.call(batch.mode(mode_of(entries)).0).await?.value().results;
        let mismatch = || Error::OutcomeUnknown { message: "the results do not match the batch".to_owned() };
        if results.len() != entries.len() {
            return Err(mismatch());
        }
        let appended = |result| match result {
            Ok(OperationResult::Append(appended)) => Ok(appended),
            Ok(_) => Err(mismatch()),
            Err(error) => Err(error),
        };
        Ok(results.into_iter().map(appended).collect())
    }

    async fn call<R: Rpc>(&self, request: R) -> Result<R::Response, Error> {
        let deadline = Instant::now() + self.client.deadline;
        R::response(self.client.call_in_session(&self.lane, &mut *request.boxed(), deadline).await?)
    }
}

/// A full stream accepts an append whose trim makes room. It would overtake a refused one with another trim, so such entries are
/// appended together or not at all.
fn mode_of(entries: &[Buffered]) -> BatchMode {
    let mut appends = entries.iter().map(|entry| &entry.append.0);
    let mut trims = BTreeMap::new();
    let trims_differ = appends.clone().any(|append| append.trim.is_some())
        && appends.any(|append| *trims.entry(&append.stream).or_insert(append.trim) != append.trim);
    if trims_differ { BatchMode::AllOrNothing } else { BatchMode::ContinueOnError }
}

/// A node refuses a whole batch, and applies nothing, if one entry is malformed, too large or not permitted.
fn may_concern_one_entry(error: &Error) -> bool {
    use ErrorReason::{InvalidArgument, LimitExceeded, PermissionDenied};
    matches!(error, Error::Refused { reason: InvalidArgument | LimitExceeded | PermissionDenied, .. })
        || error.metadata("operation").is_some()
}
