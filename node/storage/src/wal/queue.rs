//! The queue of the flusher.
//!
//! The writer of a frame encodes it straight into the buffer that will be written, and the flusher takes whole buffers. Two
//! buffers are used in turn, and a payload is copied once.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use millstream_node_types::{LogId, TypeConfig, Vote};
use openraft::storage::IOFlushed;
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};

use super::frame::BATCH_HEADER;
use super::raft_group::RaftGroup;

/// Frames without a waiter are flushed on their own only when there are more bytes of them than this: 64 KiB.
const LAZY_BYTES_MAX: usize = 64 << 10;
/// A larger buffer is not kept for reuse: 8 MiB.
const SPARE_BYTES_MAX: usize = 8 << 20;

/// What to notify when everything queued before is on stable storage.
pub(super) enum Done {
    /// openraft's callback of an append.
    Raft(IOFlushed<TypeConfig>),
    /// A call that waits: a vote or a barrier.
    Waiter(oneshot::Sender<io::Result<()>>),
}

impl Done {
    pub(super) fn complete(self, result: io::Result<()>) {
        match self {
            Self::Raft(callback) => callback.io_completed(result),
            // The waiter may have been dropped.
            Self::Waiter(waiter) => drop(waiter.send(result)),
        }
    }
}

/// A change that takes effect when its batch is on stable storage. In the order of the frames.
pub(super) enum Change {
    /// Adds the entries `first..next`. The frame of the first one is at byte `frame` of the batch's frames.
    Append {
        group: Arc<RaftGroup>,
        epoch: u64,
        first: u64,
        next: u64,
        frame: usize,
    },
    /// Removes the entries from `from` on.
    Truncate {
        group: Arc<RaftGroup>,
        epoch: u64,
        from: u64,
        next: u64,
    },
    Purge {
        group: Arc<RaftGroup>,
        epoch: u64,
        log_id: LogId,
        next: u64,
    },
    Vote {
        group: u32,
        vote: Vote,
    },
    Committed {
        group: u32,
        log_id: Option<LogId>,
    },
}

pub(super) struct Chunk {
    /// [`BATCH_HEADER`] bytes for the header, then frames.
    pub(super) bytes: Vec<u8>,
    pub(super) changes: Vec<Change>,
    pub(super) done: Vec<Done>,
    /// A new segment must begin before the frames.
    pub(super) begins_segment: bool,
}

impl Chunk {
    fn new(mut bytes: Vec<u8>) -> Self {
        bytes.clear();
        bytes.resize(BATCH_HEADER, 0);
        Self { bytes, changes: Vec::new(), done: Vec::new(), begins_segment: false }
    }

    /// Whether there are no frames, only waiters.
    pub(super) fn is_empty(&self) -> bool {
        self.bytes.len() == BATCH_HEADER
    }
}

/// Why the log has stopped.
#[derive(Debug, Clone)]
pub(super) struct Failure {
    kind: io::ErrorKind,
    reason: Arc<str>,
}

impl Failure {
    pub(super) fn new(kind: io::ErrorKind, reason: impl Into<Arc<str>>) -> Self {
        Self { kind, reason: reason.into() }
    }

    pub(super) fn error(&self) -> io::Error {
        io::Error::new(self.kind, self.reason.to_string())
    }
}

struct State {
    chunks: VecDeque<Chunk>,
    spare: Option<Vec<u8>>,
    /// Bytes of the chunk that the flusher is writing.
    taken: usize,
    /// Whether a call waits for a queued frame.
    urgent: bool,
    closed: bool,
    failure: Option<Failure>,
}

impl State {
    /// Bytes that are queued or being written.
    fn unsynced(&self) -> usize {
        self.taken + self.chunks.iter().map(|chunk| chunk.bytes.len()).sum::<usize>()
    }
}

/// The queue of the flusher, shared by all Raft groups.
pub(super) struct Queue {
    /// Held while frames are encoded, never during IO or across an await.
    state: Mutex<State>,
    /// Wakes a flusher that runs in a thread.
    arrived: Condvar,
    /// Wakes a flusher that runs as a task.
    notify: Notify,
    /// Wakes the appends that wait until fewer bytes are queued.
    freed: Notify,
    flush_bytes_max: usize,
    unsynced_bytes_max: usize,
}

impl Queue {
    pub(super) fn new(flush_bytes_max: usize, unsynced_bytes_max: usize) -> Self {
        let chunks = VecDeque::new();
        let state = State { chunks, spare: None, taken: 0, urgent: false, closed: false, failure: None };
        Self {
            state: Mutex::new(state),
            arrived: Condvar::new(),
            notify: Notify::new(),
            freed: Notify::new(),
            flush_bytes_max,
            unsynced_bytes_max,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Locks the queue to add frames. Fails if the log is closed or has failed.
    pub(super) fn push(&self) -> io::Result<Push<'_>> {
        let state = self.lock();
        if let Some(failure) = &state.failure {
            return Err(failure.error());
        }
        if state.closed {
            return Err(io::Error::new(io::ErrorKind::BrokenPipe, "the log is closed"));
        }
        Ok(Push { queue: self, state })
    }

    /// Waits while `unsynced_bytes_max` bytes are queued. Votes and barriers are small and do not wait here.
    pub(super) async fn wait_for_capacity(&self) {
        loop {
            let freed = self.freed.notified();
            {
                let state = self.lock();
                let ended = state.failure.is_some() || state.closed;
                if ended || state.unsynced() < self.unsynced_bytes_max {
                    return;
                }
            }
            freed.await;
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.lock().closed
    }

    /// Waits until the log is closed, at most for `time_max`.
    pub(super) fn wait_closed(&self, time_max: Duration) {
        let until = Instant::now() + time_max;
        let mut state = self.lock();
        // New frames wake this thread, too.
        while !state.closed
            && let Some(left) = until.checked_duration_since(Instant::now())
        {
            self.arrived.wait_for(&mut state, left);
        }
    }

    fn wake(&self) {
        self.arrived.notify_one();
        self.notify.notify_one();
    }

    /// The flusher ends when it has flushed what is queued.
    pub(super) fn close(&self) {
        self.lock().closed = true;
        self.wake();
        self.freed.notify_waiters();
    }

    /// Completes all waiters with this error, and fails all later calls.
    pub(super) fn fail(&self, failure: Failure) {
        let chunks = {
            let mut state = self.lock();
            state.failure.get_or_insert_with(|| failure.clone());
            std::mem::take(&mut state.chunks)
        };
        self.freed.notify_waiters();
        for done in chunks.into_iter().flat_map(|chunk| chunk.done) {
            done.complete(Err(failure.error()));
        }
    }

    /// Waits for frames. `None` when the log is closed and everything is flushed.
    pub(super) fn take_blocking(&self) -> Option<Chunk> {
        let mut state = self.lock();
        loop {
            match take(&mut state) {
                Taken::Chunk(chunk) => return Some(chunk),
                Taken::Closed => return None,
                Taken::Nothing => self.arrived.wait(&mut state),
            }
        }
    }

    /// [`Queue::take_blocking`] for a task.
    pub(super) async fn take(&self) -> Option<Chunk> {
        loop {
            // A notification between `take` and `notified` is stored.
            match take(&mut self.lock()) {
                Taken::Chunk(chunk) => return Some(chunk),
                Taken::Closed => return None,
                Taken::Nothing => {}
            }
            self.notify.notified().await;
        }
    }

    /// To be called when the chunk that was taken is on stable storage. Keeps its buffer for reuse.
    pub(super) fn recycle(&self, bytes: Vec<u8>) {
        let mut state = self.lock();
        state.taken = 0;
        if bytes.capacity() <= SPARE_BYTES_MAX {
            state.spare = Some(bytes);
        }
        drop(state);
        self.freed.notify_waiters();
    }
}

enum Taken {
    Chunk(Chunk),
    Nothing,
    Closed,
}

fn take(state: &mut State) -> Taken {
    let lazy_bytes = state.chunks.front().map_or(0, |chunk| chunk.bytes.len());
    if !state.urgent && !state.closed && lazy_bytes <= LAZY_BYTES_MAX {
        return Taken::Nothing;
    }
    let Some(chunk) = state.chunks.pop_front() else {
        state.urgent = false;
        return if state.closed { Taken::Closed } else { Taken::Nothing };
    };
    state.urgent &= !state.chunks.is_empty();
    // Recovery relies on this: it accepts damage only in the last batch.
    debug_assert_eq!(state.taken, 0, "a batch is taken before the previous one is synced");
    state.taken = chunk.bytes.len();
    Taken::Chunk(chunk)
}

/// The locked queue, to add frames at its end.
pub(super) struct Push<'a> {
    queue: &'a Queue,
    state: MutexGuard<'a, State>,
}

impl Push<'_> {
    /// The chunk for the next frame. Only the last frame of a chunk may exceed `flush_bytes_max`.
    pub(super) fn chunk(&mut self) -> &mut Chunk {
        let State { chunks, spare, .. } = &mut *self.state;
        let full = chunks.back().is_none_or(|chunk| chunk.bytes.len() >= self.queue.flush_bytes_max);
        if full {
            chunks.push_back(Chunk::new(spare.take().unwrap_or_default()));
        }
        let last = chunks.len() - 1;
        &mut chunks[last]
    }

    /// The added frames are flushed with the next flush, or now if there are many.
    pub(super) fn end_lazily(self) {
        let much = self.state.chunks.front().is_some_and(|chunk| chunk.bytes.len() > LAZY_BYTES_MAX);
        drop(self.state);
        if much {
            self.queue.wake();
        }
    }

    /// The added frames are flushed now.
    pub(super) fn end(mut self) {
        self.state.urgent = true;
        drop(self.state);
        self.queue.wake();
    }

    /// Everything is flushed now, and `done` is completed then.
    pub(super) fn end_with(mut self, done: Done) {
        // Completed with the last added frame, even if that frame has filled its chunk.
        if self.state.chunks.is_empty() {
            self.chunk();
        }
        if let Some(chunk) = self.state.chunks.back_mut() {
            chunk.done.push(done);
        }
        self.end();
    }
}
