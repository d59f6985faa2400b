//! Prepares the next segment and removes purged ones, in a thread beside the flusher.
//!
//! Writing zeros to a new segment and unlinking an old one take long enough to delay a sync, so the flusher does
//! neither. A few old files are kept and become new segments without writing zeros: a file full of old batches is as
//! good as one full of zeros (see `recovery.rs`). If the flusher runs as a task (simulation), there is no such thread,
//! and the flusher does this work when it is due.

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use millstream_node_world::{FlushTask, World, is_disk_full};
use parking_lot::{Condvar, Mutex, MutexGuard};

use super::segment::{self, Fill, Segment, SegmentHeader};

/// The state of the next segment.
enum Next {
    Nothing,
    Wanted(u64, Fill),
    Ready(io::Result<Segment>),
}

/// A segment whose entries are all purged.
#[derive(Debug)]
pub(super) struct Retired {
    pub(super) path: PathBuf,
    pub(super) sequence: u64,
    /// Whether the file can become a new segment: it has the right length, and no reader has it open.
    pub(super) reusable: bool,
}

struct State {
    /// Whether the janitor's thread runs.
    is_running: bool,
    next: Next,
    retired: VecDeque<Retired>,
    /// Files that can become new segments.
    spares: Vec<PathBuf>,
    /// While this is false, each new segment gets a new file.
    reuses_files: bool,
    /// The sequence of the segment that the flusher writes.
    active: u64,
    /// A removal has failed: the next one is tried after the next change.
    removal_failed: bool,
    /// The directory could not be synced: no file is renamed or removed any more.
    broken: bool,
    closed: bool,
}

impl State {
    fn has_retired(&self) -> bool {
        !self.retired.is_empty() && !self.removal_failed && !self.broken
    }
}

/// The state that the flusher shares with the janitor: files to prepare and to remove.
pub(super) struct Housekeeping {
    world: World,
    directory: PathBuf,
    segment_bytes: u64,
    spares_max: usize,
    state: Mutex<State>,
    changed: Condvar,
}

impl Housekeeping {
    pub(super) fn new(world: World, directory: PathBuf, segment_bytes: u64, spares_max: usize) -> Self {
        let state = State {
            is_running: false,
            next: Next::Nothing,
            retired: VecDeque::new(),
            spares: Vec::new(),
            reuses_files: true,
            active: 0,
            removal_failed: false,
            broken: false,
            closed: false,
        };
        Self { world, directory, segment_bytes, spares_max, state: Mutex::new(state), changed: Condvar::new() }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Creates a segment. Reuses a spare file if there is one of this size.
    fn make(&self, sequence: u64, size: u64, fill: Fill) -> io::Result<Segment> {
        let fs = &*self.world.fs;
        let header = SegmentHeader { sequence, salt: self.world.random.next_u64(), size };
        let mut state = self.lock();
        let spare = if size == self.segment_bytes && state.reuses_files { state.spares.pop() } else { None };
        drop(state);
        if let Some(spare) = spare {
            match segment::reuse(fs, &self.directory, &spare, &header) {
                Err(error) if is_disk_full(&error) => fs.remove_file(&spare)?,
                made => {
                    self.world.probe.mark("segment_recycled");
                    return made;
                }
            }
        }
        segment::create(fs, &self.directory, &header, fill)
    }

    /// Asks the janitor to create segment `sequence`, which follows the active one.
    pub(super) fn prepare(&self, sequence: u64, fill: Fill) {
        let mut state = self.lock();
        (state.next, state.active) = (Next::Wanted(sequence, fill), sequence - 1);
        drop(state);
        self.changed.notify_all();
    }

    /// Returns segment `sequence`, which holds at least `size` bytes. Waits for the janitor if it is creating one.
    /// After an error for which [`is_disk_full`] is true, this may be called again.
    pub(super) fn segment(&self, sequence: u64, size: u64) -> io::Result<Segment> {
        let mut state = self.lock();
        while state.is_running && matches!(state.next, Next::Wanted(..)) {
            self.changed.wait(&mut state);
        }
        let ready = std::mem::replace(&mut state.next, Next::Nothing);
        drop(state);
        match ready {
            Next::Ready(Ok(segment)) if segment.sequence == sequence && size <= segment.size => Ok(segment),
            Next::Ready(Err(error)) if !is_disk_full(&error) => Err(error),
            _ => self.make(sequence, size.max(self.segment_bytes), Fill::Write),
        }
    }

    /// Removes the spare files. Blocks. A start removes any that a power failure has brought back.
    pub(super) fn remove_spares(&self) {
        let spares = std::mem::take(&mut self.lock().spares);
        for path in spares {
            if let Err(error) = self.world.fs.remove_file(&path) {
                tracing::warn!(path = %path.display(), %error, "an old log file could not be removed");
            }
        }
    }

    /// A reused file still has most of its old batches, so reuse must stop until the old files are gone.
    pub(super) fn set_reuse(&self, reuses_files: bool) {
        self.lock().reuses_files = reuses_files;
    }

    /// The sequence of the segment that is written.
    pub(super) fn active(&self) -> u64 {
        self.lock().active
    }

    /// Removes the spare files, and returns true if no file of a segment before `sequence` is left, even after a power failure. Blocks.
    pub(super) fn begins_at(&self, sequence: u64) -> io::Result<bool> {
        self.remove_spares();
        let names = self.world.fs.list(&self.directory)?;
        if names.iter().filter_map(|name| segment::sequence_of_any(name)).any(|other| other < sequence) {
            return Ok(false);
        }
        self.world.fs.sync_dir(&self.directory).map(|()| true)
    }

    /// Whether a sync of the directory has failed. Then it is not known which file names are durable, and nothing may be
    /// acknowledged.
    pub(super) fn is_broken(&self) -> bool {
        self.lock().broken
    }

    /// Prepares a purged segment for [`Housekeeping::retire`]. Its file is reusable if nothing else holds the segment.
    pub(super) fn retired(&self, segment: Arc<Segment>) -> Retired {
        let path = segment.path.clone();
        let sequence = segment.sequence;
        let size = segment.size;
        let reusable = Arc::into_inner(segment).is_some() && size == self.segment_bytes;
        Retired { path, sequence, reusable }
    }

    /// Removes purged segments or keeps their files as spares, the oldest first.
    pub(super) fn retire(&self, retired: Vec<Retired>) {
        let mut state = self.lock();
        state.retired.extend(retired);
        if state.is_running {
            self.changed.notify_all();
        } else {
            state.removal_failed = false;
            while state.has_retired() {
                state = self.retire_next(state);
            }
        }
    }

    /// Removes the oldest retired segment. Each rename or removal is durable before the next, so that no file is
    /// missing between others after a power failure; for the same reason a segment that cannot be removed stays first.
    /// The content of a file is not changed before its old name is durably gone.
    fn retire_next<'s>(&'s self, state: MutexGuard<'s, State>) -> MutexGuard<'s, State> {
        let Some(Retired { path, sequence, reusable }) = state.retired.front() else { return state };
        let spare = (*reusable && state.spares.len() < self.spares_max)
            .then(|| segment::spare_path_of(&self.directory, *sequence));
        let path = path.clone();
        drop(state);
        let fs = &self.world.fs;
        let gone = match &spare {
            Some(spare) => fs.rename(&path, spare),
            None => fs.remove_file(&path),
        };
        let sync =
            || if millstream_streams::mutant!(RetiredNameNotSynced) { Ok(()) } else { fs.sync_dir(&self.directory) };
        let synced = gone.is_ok().then(sync);
        let mut state = self.lock();
        match (gone, synced) {
            (Ok(()), Some(Err(error))) => {
                // It is not known any more which file names are durable.
                state.broken = true;
                self.world.abort.abort(&format!("the directory of the log could not be synced: {error}"));
            }
            (Ok(()), _) => {
                state.retired.pop_front();
                if let Some(spare) = spare {
                    state.spares.push(spare);
                }
            }
            (Err(error), _) => {
                tracing::warn!(path = %path.display(), %error, "an old log file could not be removed");
                state.removal_failed = true;
            }
        }
        state
    }

    /// Ends the janitor. When this returns, it uses no file any more, so the log may be opened again.
    pub(super) fn close(&self) {
        let mut state = self.lock();
        state.closed = true;
        self.changed.notify_all();
        while state.is_running {
            self.changed.wait(&mut state);
        }
    }
}

pub(super) struct Janitor {
    housekeeping: Arc<Housekeeping>,
}

impl Janitor {
    /// Starts the janitor's thread, if the world has threads.
    pub(super) fn start(housekeeping: &Arc<Housekeeping>) -> io::Result<()> {
        let janitor = Self { housekeeping: Arc::clone(housekeeping) };
        housekeeping.world.spawn.spawn_flusher(Box::new(janitor))
    }
}

impl FlushTask for Janitor {
    fn run(self: Box<Self>) {
        let housekeeping = &self.housekeeping;
        let mut state = housekeeping.lock();
        state.is_running = !state.closed;
        while !state.closed {
            // A retired segment is handled first if its file can become the next segment.
            let first_retire = state.spares.is_empty() && state.has_retired();
            if let Next::Wanted(sequence, fill) = state.next
                && !first_retire
            {
                drop(state);
                let made = housekeeping.make(sequence, housekeeping.segment_bytes, fill);
                state = housekeeping.lock();
                state.next = Next::Ready(made);
                housekeeping.changed.notify_all();
            } else if state.has_retired() {
                state = housekeeping.retire_next(state);
            } else {
                state.removal_failed = false;
                housekeeping.changed.wait(&mut state);
            }
        }
        // A flusher that waits for a segment creates it itself now.
        state.is_running = false;
        state.next = Next::Nothing;
        drop(state);
        housekeeping.changed.notify_all();
    }

    fn run_async(self: Box<Self>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(std::future::ready(()))
    }
}
