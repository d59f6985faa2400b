//! Rebuilds an earlier state in a store of its own, from a base and the log after it.
//!
//! As in a running node, the index and the values are in memory, and the entries on disk.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use millstream_node_archive::{Archive, ArchiveError, Base, Folder, LogObject, LogReader, Point, Until, decode_rows};
use millstream_node_config::Engine;
use millstream_node_replica::inspect;
use millstream_node_replica::stored::{StoredBlocks, core_key, next_garbage};
use millstream_node_storage::{Batch, NextGeneration, Scratch, StateDir};
use millstream_node_world::{World, spawn};
use millstream_streams::undo::Replayed;
use millstream_streams::{BlockError, Blocks, Command, Decoded, FrozenRows, Part, Parts, Proposal, SegmentRef, State};
use millstream_text::size;
use parking_lot::Mutex;

/// Bytes of changed state after which the changes are stored: 32 MiB.
const DIRTY_BYTES_MAX: u64 = 32 << 20;
/// Parts of a base that are downloaded at the same time.
const PARTS_AHEAD: usize = 3;
/// Rows of garbage that one commit deletes.
const GARBAGE_ROWS: usize = 20_000;

/// Gets a description of the current step, for people.
pub type OnProgress = Arc<dyn Fn(String) + Send + Sync>;

/// Examines each command of a replay.
pub(crate) trait Observer: Send {
    /// Whether [`Replayed::before`] is needed. The clone makes the command slower.
    fn needs_state_before(&self, log_index: u64, command: &Command, state: &State) -> bool;
    fn add(&mut self, entry: &Replayed<'_>) -> Result<(), BlockError>;
}

/// Receives a segment that a check has found missing or damaged, with the description.
type OnDamagedSegment = Arc<dyn Fn(SegmentRef, &str) + Send + Sync>;

/// Returns the disk space that must stay free at present.
type BytesToLeave = Arc<dyn Fn() -> u64 + Send + Sync>;

/// Replays an archive in a state directory, which has room for one [`Replay`] at a time. Cheap to clone.
#[derive(Clone)]
pub struct Replayer {
    pub(crate) world: World,
    pub(crate) archive: Archive,
    pub(crate) on_progress: OnProgress,
    pub(crate) on_damaged_segment: OnDamagedSegment,
    directory: Arc<StateDir>,
    path: PathBuf,
    bytes_to_leave: BytesToLeave,
    _scratch: Option<Arc<Scratch>>,
}

/// An earlier state. Dropping it blocks on files.
pub struct Replay {
    pub state: State,
    /// The base at which the replay began.
    pub start: Point,
    /// How often the digest was found equal to that of the cluster.
    pub digests_compared: u64,
    /// Why newer bases were not used.
    pub damaged_bases: Vec<String>,
    /// The command before which the replay has stopped.
    pub next_command: Option<Proposal>,
    /// The last entry after the stop, in the same object, whose time is before the requested one again.
    pub(crate) last_included_beyond: Option<u64>,
    pub(crate) observer: Option<Arc<Mutex<dyn Observer>>>,
    /// The observer has earlier streams, whose blocks must stay readable.
    pub(crate) keeps_deleted_rows: bool,
    log_index: u64,
    /// The last point whose digest was compared, or the start.
    verified: Point,
    parts: Parts,
    blocks: StoredBlocks,
    pub(crate) generation: NextGeneration,
    /// Last, because it may remove the directory.
    replayer: Replayer,
}

impl Replayer {
    /// Replays into new generations of the state directory at `path`.
    pub(crate) fn new(
        world: &World,
        archive: Archive,
        directory: Arc<StateDir>,
        path: PathBuf,
        on_progress: OnProgress,
    ) -> Self {
        Self {
            world: world.clone(),
            archive,
            on_progress,
            on_damaged_segment: Arc::new(|_, _| {}),
            directory,
            path,
            bytes_to_leave: Arc::new(|| 0),
            _scratch: None,
        }
    }

    /// Replays in a temporary directory within `parent`. Blocks on files.
    pub fn temporary(
        world: &World,
        archive: Archive,
        parent: &Path,
        on_progress: OnProgress,
    ) -> Result<Self, ArchiveError> {
        let scratch = Scratch::create(world, parent)
            .map_err(|error| ArchiveError::Local(format!("{}: {error}", parent.display())))?;
        let path = scratch.path().join("state");
        // redb needs less memory than sled.
        let (directory, _) = StateDir::open(world, &path, Engine::Redb).map_err(ArchiveError::local)?;
        Ok(Self {
            _scratch: Some(Arc::new(scratch)),
            ..Self::new(world, archive, Arc::new(directory), path, on_progress)
        })
    }

    /// Makes a replay fail before less than this much disk space is free.
    pub(crate) fn leaving_free(self, bytes_to_leave: BytesToLeave) -> Self {
        Self { bytes_to_leave, ..self }
    }

    /// Downloads a base, and builds its state.
    pub(crate) async fn load(&self, base: &Base) -> Result<Replay, ArchiveError> {
        if let Some(part) = base.missing_part() {
            return Err(millstream_objects::Error::NotFound(self.archive.path(Folder::Base, part)).into());
        }
        let start = base.id.point;
        let directory = self.directory.clone();
        let mut generation = self.blocking(move |_| directory.create_next().map_err(ArchiveError::local)).await?;
        let archive = self.archive.clone();
        let download = move |part| {
            let archive = archive.clone();
            spawn(async move { archive.get(Folder::Base, part).await })
        };
        let mut parts = futures::stream::iter(base.parts.clone()).map(download).buffered(PARTS_AHEAD);
        let mut number = 0;
        while let Some(part) = parts.try_next().await.map_err(ArchiveError::local)? {
            number += 1;
            (self.on_progress)(format!("reading part {number} of {} of the base at {start}", base.parts.len()));
            let store = move |replayer: &Self| {
                let batch = decode_rows(&part?)?.into_iter().map(|(key, value)| (key, Some(value)));
                replayer.commit(&generation, batch.collect()).map(|()| generation)
            };
            generation = self.blocking(store).await?;
        }
        self.blocking(move |replayer| {
            let damaged = |error| ArchiveError::Damaged(format!("the base at {start} is damaged: {error}"));
            Ok(Replay {
                state: inspect::restore(&*generation.store).map_err(damaged)?,
                start,
                digests_compared: 0,
                damaged_bases: Vec::new(),
                next_command: None,
                last_included_beyond: None,
                observer: None,
                keeps_deleted_rows: false,
                log_index: start.log_index,
                verified: start,
                parts: Parts::default(),
                blocks: StoredBlocks::new(generation.store.clone()),
                generation,
                replayer: replayer.clone(),
            })
        })
        .await
    }

    /// Runs a job on a thread that may block.
    pub async fn blocking<T: Send + 'static>(
        &self,
        job: impl FnOnce(&Self) -> Result<T, ArchiveError> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let replayer = self.clone();
        self.world.blocking(move || Ok(job(&replayer))).await?
    }

    /// Drops a state without blocking the runtime.
    pub async fn discard(&self, state: impl Send + 'static) {
        self.world.spawn.blocking(Box::new(move || drop(state))).await;
    }

    fn commit(&self, generation: &NextGeneration, batch: Batch) -> Result<(), ArchiveError> {
        let row_bytes: usize = batch.iter().map(|(key, row)| key.len() + row.as_ref().map_or(0, |row| row.len())).sum();
        let needed = (self.bytes_to_leave)().saturating_add(row_bytes as u64);
        if let Ok(free) = self.world.fs.free_bytes(&self.path)
            && free < needed
        {
            return Err(ArchiveError::local(format!(
                "this node lacks the disk space for a temporary copy of the state: it has {} left, and needs at least {}; use \
                 `millstream-node restore` on another machine",
                size::format(free),
                size::format(needed)
            )));
        }
        generation.store.commit(batch).map_err(ArchiveError::local)
    }
}

pub(crate) fn no_base() -> ArchiveError {
    ArchiveError::Invalid("the archive has no complete base yet".to_owned())
}

impl Replay {
    /// The point that the state has reached.
    pub fn point(&self) -> Point {
        Point { log_index: self.log_index, unix_ms: self.state.unix_ms() }
    }

    /// The entries of the state that are not in memory.
    pub fn blocks(&self) -> &dyn Blocks {
        &self.blocks
    }

    /// Applies the log up to `until`. The log is known to have reached the index `end`, so it has a gap if it ends earlier.
    pub(crate) async fn advance(mut self, until: Until, end: u64) -> Result<Self, ArchiveError> {
        let replayer = self.replayer.clone();
        let mut log = LogReader::after(replayer.archive.clone(), self.log_index);
        let error = loop {
            let point = self.point();
            if until == Until::Index(point.log_index) {
                return Ok(self);
            }
            (replayer.on_progress)(format!("replaying the log after {point}"));
            let (name, object) = match log.next().await {
                Ok(Some(next)) => next,
                Ok(None) if point.log_index < end => break log.gap_before(end + 1).after(point),
                Ok(None) if matches!(until, Until::End | Until::BeforeTime(_)) => return Ok(self),
                Ok(None) => break ArchiveError::Invalid(format!("the latest point that can be restored is {point}")),
                Err(error) => break error.after(point),
            };
            let apply = move |_: &Replayer| {
                let entries = LogObject::decode(name, &object).map_err(|error| error.after(point))?;
                let damaged = |problem| ArchiveError::damaged(&object.path, problem);
                let has_stopped = self.apply(&entries, until).map_err(|it| damaged(it).after(self.verified))?;
                if DIRTY_BYTES_MAX <= self.state.dirty_bytes() + self.state.flushed_bytes() {
                    self.store_changes()?;
                }
                Ok((self, has_stopped))
            };
            let has_stopped;
            (self, has_stopped) = replayer.blocking(apply).await?;
            if has_stopped {
                return Ok(self);
            }
        };
        replayer.discard(self).await;
        Err(error)
    }

    /// Applies the new entries of an object up to `until`, and returns true if that is before its end.
    fn apply(&mut self, object: &LogObject, until: Until) -> Result<bool, String> {
        // The digest is that after the last entry, so a clone applies the entries beyond `until`.
        let mut beyond: Option<State> = None;
        for (index, bytes) in object.entries_from(self.log_index + 1) {
            let failed = |error| format!("log entry {index} cannot be applied: {error}");
            let proposal = match Part::decode(bytes) {
                Some(part) => self.parts.add(index, part).map(|all| Bytes::from(all.concat())),
                None => Some(bytes.clone()).filter(|bytes| !bytes.is_empty()),
            };
            let decoded = proposal.as_ref().map(Decoded::new).transpose().map_err(failed)?;
            let at_ms = decoded.as_ref().map_or(0, |decoded| decoded.proposal().at_ms).max(self.state.clock_ms());
            let point = Point { log_index: index, unix_ms: self.state.time_offset().to_unix(at_ms) };
            if beyond.is_none() && !until.includes(point) {
                self.next_command = decoded.as_ref().map(|decoded| decoded.proposal().clone());
                beyond = Some(self.state.clone());
            }
            if let Some(decoded) = decoded {
                let observer =
                    self.observer.as_ref().filter(|_| beyond.is_none()).map(|it| (it, decoded.proposal().clone()));
                let state = beyond.as_mut().unwrap_or(&mut self.state);
                let needs_state = observer
                    .as_ref()
                    .is_some_and(|(it, proposal)| it.lock().needs_state_before(index, &proposal.command, state));
                let before = needs_state.then(|| state.clone_keys());
                let applied = &state.apply_decoded(index, decoded, &self.blocks, false).map_err(failed)?;
                if let Some((observer, Proposal { ref command, bytes_max, .. })) = observer {
                    let entry = Replayed {
                        command,
                        applied,
                        before: before.as_ref(),
                        after: state,
                        blocks: &self.blocks,
                        bytes_max,
                    };
                    observer.lock().add(&entry).map_err(|error| failed(error.into()))?;
                }
            }
            if beyond.as_ref().is_some_and(|state| until.includes(Point { unix_ms: state.unix_ms(), ..point })) {
                self.last_included_beyond = Some(index);
            }
            if beyond.is_none() {
                self.log_index = index;
            }
        }
        if let Some(digest) = object.digest {
            if digest != beyond.as_ref().unwrap_or(&self.state).digest() {
                return Err("the state after it has another digest than the cluster had".to_owned());
            }
            self.digests_compared += 1;
            self.verified = self.point();
        }
        Ok(beyond.is_some())
    }

    /// Moves the changes of the state to the store, and deletes the garbage there. Blocks.
    pub(crate) fn store_changes(&mut self) -> Result<(), ArchiveError> {
        let FrozenRows { rows, bodies } = self.state.freeze().into_rows();
        let mut batch: Batch = rows.into_iter().map(|(key, row)| (core_key(&key), row)).collect();
        if self.keeps_deleted_rows {
            let additions = std::mem::take(&mut batch).into_iter().filter(|(_, row)| row.is_some());
            self.replayer.commit(&self.generation, additions.collect())?;
        }
        while !batch.is_empty() {
            self.replayer.commit(&self.generation, batch)?;
            batch = next_garbage(&*self.generation.store, GARBAGE_ROWS).map_err(ArchiveError::local)?;
        }
        drop(self.state.thaw(&bodies));
        Ok(())
    }
}
