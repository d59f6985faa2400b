//! Receiving the bytes of a snapshot in [files](Pieces). If the transfer is interrupted, they are kept for an attempt to
//! continue it.

use std::any::Any;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_config::Engine;
use millstream_node_network::SnapshotSink;
use millstream_node_storage::{DataDir, SnapshotFile};
use millstream_node_types::Vote;
use millstream_node_world::{File, World};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::pieces::{Pieces, piece_bytes};
use super::send::{Spool, check_free_space};
use crate::disk::data_size::store_bytes_for;
use crate::shared::Shared;

/// How long a part of a snapshot is kept for another attempt: 10 minutes. By then the sender no longer has the same
/// snapshot.
const ABANDONED: Duration = Duration::from_secs(600);

/// The disk space for receiving and installing a snapshot of this length. The new store takes the place of its files.
pub(super) fn needed_bytes(engine: Engine, length: u64) -> u64 {
    store_bytes_for(engine, length).saturating_add(piece_bytes(length).min(length))
}

/// Where to store a snapshot, and how many bytes must stay free there.
pub(crate) struct Place<'a> {
    pub(crate) world: &'a World,
    pub(crate) data_dir: &'a DataDir,
    pub(crate) engine: Engine,
    pub(crate) reserve_bytes: u64,
}

impl<'a> Place<'a> {
    pub(crate) fn of(shared: &'a Shared) -> Self {
        let Shared { world, data_dir, config, .. } = shared;
        Self { world, data_dir, engine: config.engine, reserve_bytes: config.log.reserve_bytes }
    }
}

/// The snapshot that is being received or installed: one at a time.
#[derive(Default)]
pub(crate) struct Incoming {
    current: Slot,
}

/// Never held across an await. Taken before the lock of a [`Partial`], never after.
type Slot = Arc<Mutex<Option<Current>>>;

fn lock(slot: &Slot) -> parking_lot::MutexGuard<'_, Option<Current>> {
    slot.lock()
}

pub(super) struct Current {
    pub(super) id: u64,
    pub(super) phase: Phase,
}

pub(super) enum Phase {
    Receiving(Arc<Partial>),
    Installing {
        /// The vote with which it was offered.
        vote: Vote,
        /// Resolves with the result.
        done: watch::Receiver<Option<Result<Vote, String>>>,
    },
}

impl Incoming {
    pub(super) fn current(&self) -> parking_lot::MutexGuard<'_, Option<Current>> {
        lock(&self.current)
    }

    /// Whether a snapshot is being received or installed.
    pub(crate) fn is_active(&self) -> bool {
        self.current().is_some()
    }

    /// Removes a part of a snapshot whose transfer was not continued.
    pub(crate) fn expire(&self) {
        let mut current = self.current();
        let abandoned = |partial: &Partial| ABANDONED <= partial.state().used.elapsed();
        if matches!(&*current, Some(Current { phase: Phase::Receiving(partial), .. }) if abandoned(partial)) {
            tracing::info!("removing a part of a snapshot whose transfer was not continued");
            *current = None;
        }
    }

    /// Begins to receive a snapshot, or continues an earlier attempt with the same bytes. Fails if there is no free
    /// space for the store that is built from it.
    pub(crate) fn sink(&self, place: &Place<'_>, id: u64, length: u64) -> io::Result<Box<dyn SnapshotSink>> {
        let mut current = self.current();
        if let Some(Current { id: known, phase: Phase::Receiving(partial) }) = &*current
            && *known == id
            && partial.length == length
        {
            partial.check_free_space(place)?;
            return Ok(partial.take_over(&self.current));
        }
        // Removes the files of another snapshot, which is obsolete.
        *current = None;
        let partial = Partial::new(place, length);
        partial.check_free_space(place)?;
        let sink = partial.take_over(&self.current);
        *current = Some(Current { id, phase: Phase::Receiving(partial) });
        Ok(sink)
    }

    /// The id of the snapshot and the number of bytes received so far.
    pub(crate) fn received(&self) -> Option<(u64, u64)> {
        match &*self.current() {
            Some(Current { id, phase: Phase::Receiving(partial) }) => Some((*id, partial.state().len)),
            _ => None,
        }
    }

    /// Removes what was received so far.
    pub(crate) fn clear(&self) {
        *self.current() = None;
    }
}

/// The first bytes of a snapshot.
pub(super) struct Partial {
    file: Arc<Pieces>,
    length: u64,
    /// Held while a chunk is written, so that two attempts do not mix.
    state: Mutex<PartialState>,
}

struct PartialState {
    /// When the last chunk was received or the last attempt began.
    used: Instant,
    len: u64,
    /// Number of the last attempt: only that one may write.
    attempt: u64,
}

impl Partial {
    fn new(place: &Place<'_>, length: u64) -> Arc<Self> {
        let file = Arc::new(Pieces::new(place.world, Spool::new(place.world, place.data_dir, "incoming"), length));
        let state = PartialState { used: Instant::now(), len: 0, attempt: 0 };
        Arc::new(Self { file, length, state: Mutex::new(state) })
    }

    fn state(&self) -> parking_lot::MutexGuard<'_, PartialState> {
        self.state.lock()
    }

    /// Fails if there is no free space for the store that is built from the snapshot.
    fn check_free_space(&self, place: &Place<'_>) -> io::Result<()> {
        let bytes = needed_bytes(place.engine, self.length).saturating_sub(self.state().len);
        check_free_space(place.world, &place.data_dir.spool_path(), bytes, place.reserve_bytes)?;
        check_free_space(place.world, &place.data_dir.state_path(), bytes, place.reserve_bytes)
    }

    fn take_over(self: &Arc<Self>, slot: &Slot) -> Box<dyn SnapshotSink> {
        let mut state = self.state();
        state.attempt += 1;
        state.used = Instant::now();
        Box::new(Sink { partial: self.clone(), attempt: state.attempt, slot: slot.clone() })
    }
}

/// One attempt to receive a snapshot.
pub(crate) struct Sink {
    pub(super) partial: Arc<Partial>,
    attempt: u64,
    slot: Slot,
}

impl Sink {
    /// The rows of the complete snapshot. Reading them removes its files.
    pub(crate) fn into_rows(self) -> io::Result<SnapshotFile> {
        SnapshotFile::new(self.partial.file.clone(), &self.partial.file.name().path)
    }
}

impl SnapshotSink for Sink {
    fn received(&self) -> u64 {
        self.partial.state().len
    }

    fn write(&mut self, chunk: &[u8]) -> io::Result<()> {
        let mut state = self.partial.state();
        if state.attempt != self.attempt {
            return Err(io::Error::other("another attempt has taken over"));
        }
        if let Err(error) = self.partial.file.write_all_at(chunk, state.len) {
            drop(state);
            // The disk may be full: the files must not take up space any longer.
            let mut current = lock(&self.slot);
            if matches!(&*current, Some(Current { phase: Phase::Receiving(partial), .. }) if Arc::ptr_eq(partial, &self.partial))
            {
                *current = None;
            }
            return Err(error);
        }
        state.len += chunk.len() as u64;
        state.used = Instant::now();
        Ok(())
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any + Send> {
        self
    }
}
