//! Generations of the state: a snapshot is installed into a new store, which one rename makes the current one.
//!
//! ```text
//! state/CURRENT                   "<generation> <engine> <crc32c>\n"
//! state/CURRENT.new               the next pointer, synced; has no effect until it is renamed
//! state/<generation>/<engine>/    the store's files
//! state/<generation>/BATCHES      "<number of the last batch> <crc32c>\n"
//! state/<generation>/FROM_LOG     empty; present once the log has reached the state; the first generation needs none
//! state/broken-<generation>/      a corrupt store, kept for the operator
//! state/broken-<n>/REPLACED       empty; present since the node has had a complete state again
//! state/FINAL                     "<log index> <crc32c>\n"; no file has data that was deleted up to that index
//! state/REBUILD                   why the current store is incomplete or corrupt (`rebuild.rs`)
//! ```
//! Each checksum has eight hexadecimal digits and covers the line before it, without the space.
//!
//! After a crash either the old or the new generation is current; the next start removes the other one, after it has found
//! the current one complete.
//!
//! Each batch stores its number in the store and then in `BATCHES`. If a store opens with a smaller number, it has lost
//! batches, and the log may not have them any more. This happens: if a file of sled was damaged or truncated anywhere,
//! sled opens it without an error, with an earlier state or with none (`tests/state_store`).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use millstream_node_config::Engine;
use millstream_node_world::{File, Fs, OpenMode, World, is_disk_full};
use parking_lot::{Mutex, MutexGuard};

use super::error::StoreError;
use super::memory::MemoryStore;
use super::packed::PackedStore;
use super::rebuild::{Mark, Rebuild};
use super::redb::RedbStore;
use super::rows::{RawStore, RowStore};
use super::sled::SledStore;
use super::space_wait::{SpaceWait, Waiting};
use super::state_store::{Batch, PackSizes, Reusable, Rows, StateStore, Verified};

const CURRENT: &str = "CURRENT";
/// The next pointer, until it is renamed to [`CURRENT`].
const CURRENT_NEW: &str = "CURRENT.new";
const BATCHES: &str = "BATCHES";
const FROM_LOG: &str = "FROM_LOG";
const FINAL: &str = "FINAL";
const BROKEN: &str = "broken-";
const REPLACED: &str = "REPLACED";
/// Free disk space that a step of a migration may need: its packs, and two segments of sled.
const MIGRATION_BYTES: u64 = 32 << 20;

/// The directory of the state, with one current generation.
pub struct StateDir {
    world: World,
    path: PathBuf,
    engine: Engine,
    /// The lock is also held while the pointer is replaced, which happens only when a snapshot is installed.
    state: Mutex<State>,
}

struct State {
    current: Arc<Generation>,
    /// Set while the state is incomplete.
    rebuild: Option<Rebuild>,
    /// The highest number of a generation so far.
    last: u64,
    /// The generation that `CURRENT.new` names, if that file is durable.
    prepared: Option<u64>,
}

/// A new store, which is not the current one yet.
pub struct NextGeneration {
    /// To be filled before [`StateDir::switch_to`] is called.
    pub store: Arc<dyn StateStore>,
    generation: Arc<Generation>,
}

impl StateDir {
    /// Opens the state in the directory `path`, or creates an empty one. Blocks on files.
    ///
    /// After [`StoreError::Corrupt`] (the store does not open, has lost batches, or was marked by
    /// [`StateDir::mark_corrupt`]), [`StateDir::set_aside`] starts with an empty one. [`StoreError::Io`] needs the
    /// operator.
    pub fn open(world: &World, path: &Path, engine: Engine) -> Result<(Self, Arc<dyn StateStore>), StoreError> {
        let fs = &*world.fs;
        create_directory(world, path)?;
        let rebuild = match Mark::read(world, path)? {
            Some(Mark::Corrupt { reason }) => return Err(StoreError::corrupt(reason)),
            Some(Mark::Rebuilding(rebuild)) => Some(rebuild),
            None => None,
        };
        let pointer = path.join(CURRENT);
        let is_new = !fs.exists(&pointer)?;
        let number = if is_new { 1 } else { read_pointer(&fs.read_durably(&pointer)?, engine)? };
        if is_new {
            remove_empty_generations(world, path)?;
        }
        let directory = path.join(number.to_string());
        if !is_new && !fs.exists(&directory)? {
            return Err(StoreError::corrupt(format!("the directory {} is missing", directory.display())));
        }
        let current = match is_new {
            false => Generation::open(world, directory, number, engine)?,
            true => Generation::create(world, directory, number, engine)?,
        };
        if is_new {
            fs.sync_dir(path)?;
            write_pointer(world, path, number, engine)?;
        }
        let current = Arc::new(current);
        Ok(Self::new(world, path, engine, current, rebuild))
    }

    /// Removes the generations that a crash has left: new ones that were not completed, and old ones that were replaced. The caller
    /// must have checked that the current one is complete, because an outdated `CURRENT` does not name the newest state. No other
    /// generation may be in use. Blocks on files.
    pub fn remove_other_generations(&self) -> Result<(), StoreError> {
        let current = self.state().current.number;
        for other in generations(&self.world, &self.path)?.into_iter().filter(|number| *number != current) {
            self.world.fs.remove_dir_all(&self.path.join(other.to_string()))?;
        }
        Ok(())
    }

    /// The generation and the engine of the state in the directory `path`, without opening it. `None` if there is no state.
    pub fn current(world: &World, path: &Path) -> Result<Option<(u64, Engine)>, StoreError> {
        let pointer = path.join(CURRENT);
        if !world.fs.exists(&pointer)? {
            return Ok(None);
        }
        let damaged = || StoreError::corrupt("the file CURRENT of the state is damaged");
        let content = world.fs.read(&pointer)?;
        let (number, name) = parse_pointer(&content).ok_or_else(damaged)?;
        let engine = ENGINES.into_iter().find(|engine| engine.name() == name).ok_or_else(damaged)?;
        Ok(Some((number, engine)))
    }

    /// The engine of the state in the directory `path`; if the pointer is damaged, it is derived from the files. `None`
    /// if there is no state.
    pub fn engine(world: &World, path: &Path) -> Option<Engine> {
        if let Ok(current) = Self::current(world, path) {
            return current.map(|(_, engine)| engine);
        }
        let has = |number: u64, engine: Engine| world.fs.exists(&path.join(number.to_string()).join(engine.name()));
        let newest_first = generations(world, path).ok()?.into_iter().rev();
        newest_first
            .flat_map(|number| ENGINES.map(|engine| (number, engine)))
            .find_map(|(number, engine)| has(number, engine).is_ok_and(|has| has).then_some(engine))
    }

    /// Fails if another engine has written the state. A damaged state is no error here, as a start rebuilds it.
    pub fn check_engine(world: &World, path: &Path, engine: Engine) -> Result<(), StoreError> {
        match Self::current(world, path) {
            Ok(Some((_, found))) if found != engine => {
                Err(StoreError::OtherEngine { found: found.name().to_owned(), wanted: engine.name() })
            }
            _ => Ok(()),
        }
    }

    /// Replaces a corrupt state by an empty one. Keeps each generation as `broken-<n>` for the operator, and removes the
    /// older `broken-<n>` that a complete state has replaced. [`StateDir::must_rebuild`] returns the reason, also after
    /// restarts, until [`StateDir::rebuilt`] is called with `least_index` or more. No store may be open in `path`.
    /// Blocks on files. After a crash at any step the state is still marked, or still does not open.
    pub fn set_aside(
        world: &World,
        path: &Path,
        engine: Engine,
        reason: &str,
        least_index: u64,
    ) -> Result<(Self, Arc<dyn StateStore>), StoreError> {
        let fs = &*world.fs;
        create_directory(world, path)?;
        let rebuild = Rebuild { reason: reason.to_owned(), least_index };
        Mark::Rebuilding(rebuild.clone()).write(world, path)?;

        let mut found = generations(world, path)?;
        for broken in broken_stores(world, path)? {
            // Without the file, it may be the only copy of the data.
            if !found.is_empty() && fs.exists(&broken.join(REPLACED))? {
                fs.remove_dir_all(&broken)?;
            }
        }
        // The pointer may be missing, damaged or outdated, so any generation may be the one with the data.
        for generation in &found {
            let broken = |number: u64| path.join(format!("{BROKEN}{number}"));
            let mut unused = *generation;
            while fs.exists(&broken(unused))? {
                unused += 1;
            }
            fs.rename(&path.join(generation.to_string()), &broken(unused))?;
            fs.sync_dir(path)?;
        }
        let number = found.pop().unwrap_or(0) + 1;
        let current = Arc::new(Generation::create(world, path.join(number.to_string()), number, engine)?);
        fs.sync_dir(path)?;
        write_pointer(world, path, number, engine)?;
        Ok(Self::new(world, path, engine, current, Some(rebuild)))
    }

    fn new(
        world: &World,
        path: &Path,
        engine: Engine,
        current: Arc<Generation>,
        rebuild: Option<Rebuild>,
    ) -> (Self, Arc<dyn StateStore>) {
        let store: Arc<dyn StateStore> = Arc::clone(&current) as _;
        let state = Mutex::new(State { last: current.number, current, rebuild, prepared: None });
        (Self { world: world.clone(), path: path.to_owned(), engine, state }, store)
    }

    /// From now on, a write to the current generation that finds the disk full blocks until there is space. Writes to a
    /// [`NextGeneration`] still fail, because dropping that frees space.
    pub fn wait_when_full(&self) {
        self.state().current.wait.set_enabled(true);
    }

    /// Set while the state is incomplete after [`StateDir::set_aside`].
    pub fn must_rebuild(&self) -> Option<Rebuild> {
        self.state().rebuild.clone()
    }

    /// To be called when the current generation durably contains the log up to `applied_index`. If that is enough, the
    /// state is complete and the mark is removed. Returns at once if there is no mark, else blocks on files.
    pub fn rebuilt(&self, applied_index: u64) -> Result<(), StoreError> {
        let mut state = self.state();
        if state.rebuild.as_ref().is_some_and(|rebuild| rebuild.least_index <= applied_index) {
            mark_replaced(&self.world, &self.path)?;
            Mark::remove(&self.world, &self.path)?;
            state.rebuild = None;
        }
        Ok(())
    }

    /// Marks the current state as corrupt, durably: it is damaged or differs from that of the other replicas.
    /// [`StateDir::open`] will fail with this reason, so the next start rebuilds the state. The caller must stop the
    /// node. Blocks on files.
    pub fn mark_corrupt(&self, reason: &str) -> Result<(), StoreError> {
        let _guard = self.state();
        Mark::Corrupt { reason: reason.to_owned() }.write(&self.world, &self.path)
    }

    /// Packs the rows of a store of format 1, in durable steps of a few megabytes. The store must not be in use. Blocks on files.
    ///
    /// Returns false if it has stopped early, to leave `reserve_bytes` of the disk free: a node needs them to delete data. The store
    /// is usable then too. After that or a crash, the next call continues.
    pub fn migrate(&self, reserve_bytes: u64) -> Result<bool, StoreError> {
        let current = Arc::clone(&self.state().current);
        while current.needs_migration() {
            // That engine writes a new file of the whole state beside the old one.
            let rewritten_bytes = if self.engine == Engine::Memory { current.disk_bytes()? } else { 0 };
            // If the free space is unknown, the write itself shows it.
            let free_bytes = self.world.fs.free_bytes(&self.path).unwrap_or(u64::MAX);
            if free_bytes.saturating_sub(reserve_bytes) < MIGRATION_BYTES + rewritten_bytes {
                return Ok(false);
            }
            current.write(PackedStore::migrate_step)?;
        }
        Ok(true)
    }

    /// The log index of the last [`StateDir::set_final_index`]; 0 if there was none, or if its file is damaged. Blocks on files.
    pub fn final_index(&self) -> u64 {
        let content = self.world.fs.read_durably(&self.path.join(FINAL)).unwrap_or_default();
        unchecked(&content).and_then(|index| index.parse().ok()).unwrap_or(0)
    }

    /// Records that no file of this node has data that was deleted up to this log index. Blocks on files.
    pub fn set_final_index(&self, index: u64) -> Result<(), StoreError> {
        Ok(self.world.fs.write_atomically(&self.path.join(FINAL), checked(&index.to_string()).as_bytes())?)
    }

    /// Removes the corrupt stores that a complete state has replaced. Returns a directory that is left beside the current generation,
    /// if there is one. Blocks on files.
    pub fn remove_replaced_stores(&self) -> Result<Option<PathBuf>, StoreError> {
        for broken in broken_stores(&self.world, &self.path)? {
            // Without the file, it may be the only copy of the data.
            if !self.world.fs.exists(&broken.join(REPLACED))? {
                return Ok(Some(broken));
            }
            self.world.fs.remove_dir_all(&broken)?;
        }
        let current = self.state().current.number;
        let older = generations(&self.world, &self.path)?.into_iter().find(|number| *number < current);
        Ok(older.map(|number| self.path.join(number.to_string())))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Returns the directory of the current engine, and opens its files of more than `bytes_min` bytes, as far as it can. After the
    /// generation is removed, their space returns only as the caller shortens or closes them. Blocks on files.
    pub fn open_large_files(&self, bytes_min: u64) -> (PathBuf, Vec<Arc<dyn File>>) {
        let directory = self.state().current.directory.join(self.engine.name());
        let names = self.world.fs.list(&directory).unwrap_or_default();
        let files = names.iter().filter_map(|name| self.world.fs.open(&directory.join(name), OpenMode::Write).ok());
        let files = files.filter(|file| file.len().is_ok_and(|len| bytes_min < len)).collect();
        (directory, files)
    }

    /// Creates an empty generation beside the current one. It is removed when it is dropped. Blocks on files.
    pub fn create_next(&self) -> Result<NextGeneration, StoreError> {
        let number = {
            let mut state = self.state();
            state.last += 1;
            state.last
        };
        let directory = self.path.join(number.to_string());
        if self.world.fs.exists(&directory)? {
            self.world.fs.remove_dir_all(&directory)?;
        }
        let generation = Arc::new(Generation::create(&self.world, directory, number, self.engine)?);
        generation.obsolete.store(true, Ordering::Release);
        Ok(NextGeneration { store: Arc::clone(&generation) as _, generation })
    }

    /// Whether the current state cannot be ahead of this node's log. A state from a snapshot can, until
    /// [`StateDir::mark_log_reached`] is called. Blocks on files.
    pub fn is_from_log(&self) -> Result<bool, StoreError> {
        let current = Arc::clone(&self.state().current);
        Ok(current.number == 1 || self.world.fs.exists(&current.directory.join(FROM_LOG))?)
    }

    /// Records that the durable log has reached the current state. The generation must not be replaced meanwhile. Blocks on files.
    pub fn mark_log_reached(&self) -> Result<(), StoreError> {
        if !self.is_from_log()? {
            let path = self.state().current.directory.join(FROM_LOG);
            self.world.fs.write_atomically(&path, &[])?;
        }
        Ok(())
    }

    /// Records that `next` is a copy of the current generation, for [`StateDir::is_from_log`]. Blocks on files.
    pub fn mark_as_copy(&self, next: &NextGeneration) -> Result<(), StoreError> {
        if self.is_from_log()? {
            self.world.fs.write_atomically(&next.generation.directory.join(FROM_LOG), &[])?;
        }
        Ok(())
    }

    /// The first part of [`StateDir::switch_to`], which can run while the current generation is in use: makes the new
    /// generation, its name and `CURRENT.new` durable. After a crash the old generation is still current. Blocks on
    /// files. After an error it is not known what is durable, so the node must stop, unless the disk was full.
    pub fn prepare(&self, next: &NextGeneration) -> Result<(), StoreError> {
        self.prepare_locked(&*self.world.fs, &mut self.state(), &next.generation)
    }

    fn prepare_locked(&self, fs: &dyn Fs, state: &mut State, next: &Generation) -> Result<(), StoreError> {
        // There is only one such file, so an earlier preparation is void from here on.
        state.prepared = None;
        let path = self.path.join(CURRENT_NEW);
        if fs.exists(&path)? {
            fs.remove_file(&path)?;
        }
        let file = fs.open(&path, OpenMode::CreateNew)?;
        file.write_all_at(pointer_to(next.number, self.engine).as_bytes(), 0)?;
        file.sync()?;
        // Makes the names of the file and of the generation durable.
        fs.sync_dir(&self.path)?;
        state.prepared = Some(next.number);
        Ok(())
    }

    /// Makes a filled generation the current one, durably. If it was [prepared](StateDir::prepare), this takes one
    /// rename and one sync. The old generation is removed when it is no longer in use. Blocks on files. After an error
    /// either one may be current on disk, so the node must stop.
    pub fn switch_to(&self, next: NextGeneration) -> Result<Arc<dyn StateStore>, StoreError> {
        let NextGeneration { store, generation } = next;
        let mut state = self.state();
        if state.prepared != Some(generation.number) {
            let fs = state.current.world.fs.clone();
            self.prepare_locked(&*fs, &mut state, &generation)?;
        }
        state.prepared = None;
        // From here on the pointer may name this generation, so it must not be removed.
        generation.obsolete.store(false, Ordering::Release);
        generation.wait.set_enabled(state.current.wait.is_enabled());
        state.current.world.fs.rename(&self.path.join(CURRENT_NEW), &self.path.join(CURRENT))?;
        if !millstream_streams::mutant!(InstallNotDurable) {
            self.world.fs.sync_dir(&self.path)?;
        }
        let before = std::mem::replace(&mut state.current, generation);
        before.obsolete.store(true, Ordering::Release);
        Ok(store)
    }
}

struct Generation {
    /// `None` only during the drop.
    store: Option<PackedStore>,
    /// Held during a commit.
    commits: Mutex<()>,
    /// Its file system follows `wait`.
    world: World,
    wait: Arc<SpaceWait>,
    directory: PathBuf,
    number: u64,
    /// Whether the drop removes the directory.
    obsolete: AtomicBool,
}

impl Generation {
    /// Creates an empty generation. The directory must not exist.
    fn create(world: &World, directory: PathBuf, number: u64, engine: Engine) -> Result<Self, StoreError> {
        world.fs.create_dir_all(&directory)?;
        write_batches(world, &directory, 0)?;
        Self::open(world, directory, number, engine)
    }

    fn open(world: &World, directory: PathBuf, number: u64, engine: Engine) -> Result<Self, StoreError> {
        let wait = Arc::new(SpaceWait::default());
        let world = &World { fs: Arc::new(Waiting { inner: world.fs.clone(), wait: wait.clone() }), ..world.clone() };
        let rows = directory.join(engine.name());
        world.fs.create_dir_all(&rows)?;
        world.fs.sync_dir(&directory)?;
        let engine: Box<dyn RawStore> = match engine {
            Engine::Sled => Box::new(SledStore::open_in(world, &rows)?.with_wait(&wait)?),
            Engine::Redb => Box::new(RedbStore::open(world, &rows)?),
            Engine::Memory => Box::new(MemoryStore::open(world, &rows)?),
        };
        let store = PackedStore::open(RowStore::open(engine)?)?;
        let stamp = directory.join(BATCHES);
        if !world.fs.exists(&stamp)? {
            return Err(StoreError::corrupt(format!("the file {} is missing", stamp.display())));
        }
        let expected = read_batches(&world.fs.read_durably(&stamp)?)?;
        let found = store.batches();
        if found < expected {
            return Err(StoreError::corrupt(format!(
                "{} holds {found} of at least {expected} batches",
                directory.display()
            )));
        }
        let world = world.clone();
        let obsolete = AtomicBool::new(false);
        Ok(Self { store: Some(store), commits: Mutex::new(()), world, wait, directory, number, obsolete })
    }

    fn store(&self) -> Result<&PackedStore, StoreError> {
        self.store.as_ref().ok_or_else(|| std::io::Error::other("the store is closed").into())
    }

    /// Calls `write`, and records the number of the batch if it has committed one.
    fn write<T>(&self, write: impl FnOnce(&PackedStore) -> Result<T, StoreError>) -> Result<T, StoreError> {
        let _one_at_a_time = self.commits.lock();
        let store = self.store()?;
        let before = store.batches();
        let result = write(store)?;
        if before != store.batches() {
            write_batches(&self.world, &self.directory, store.batches())?;
        }
        Ok(result)
    }
}

impl Drop for Generation {
    fn drop(&mut self) {
        self.wait.set_enabled(false);
        // Closed first: an engine may write while it closes.
        self.store = None;
        if self.obsolete.load(Ordering::Acquire)
            && let Err(error) = self.world.fs.remove_dir_all(&self.directory)
        {
            let path = self.directory.display();
            tracing::warn!(%path, %error, "an old state could not be removed; the next start tries again");
        }
    }
}

impl StateStore for Generation {
    fn get(&self, key: &[u8]) -> Result<Option<bytes::Bytes>, StoreError> {
        self.store()?.get(key)
    }

    fn scan(&self, start: &[u8], end: &[u8]) -> Rows<'_> {
        match self.store() {
            Ok(store) => store.scan(start, end),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }

    fn disk_bytes(&self) -> Result<u64, StoreError> {
        self.store()?.disk_bytes()
    }

    fn reusable(&self) -> Result<Reusable, StoreError> {
        self.store()?.reusable()
    }

    fn reclaim(&self, spare_bytes: u64) -> Result<bool, StoreError> {
        self.write(|store| store.reclaim(spare_bytes))
    }

    fn waits_for_space(&self) -> bool {
        self.wait.is_waiting()
    }

    fn packed_bytes(&self, end: &[u8]) -> Result<u64, StoreError> {
        self.store()?.packed_bytes(end)
    }

    fn pack_sizes(&self) -> Result<PackSizes, StoreError> {
        self.store()?.pack_sizes()
    }

    fn verify(&self, start: &[u8], bytes_max: u64) -> Result<Verified, StoreError> {
        self.store()?.verify(start, bytes_max)
    }

    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        self.write(|store| store.commit(batch))
    }

    fn needs_migration(&self) -> bool {
        self.store().is_ok_and(PackedStore::needs_migration)
    }
}

const ENGINES: [Engine; 3] = [Engine::Sled, Engine::Redb, Engine::Memory];

fn write_pointer(world: &World, path: &Path, number: u64, engine: Engine) -> Result<(), StoreError> {
    Ok(world.fs.write_atomically(&path.join(CURRENT), pointer_to(number, engine).as_bytes())?)
}

/// The content of `CURRENT`.
fn pointer_to(number: u64, engine: Engine) -> String {
    checked(&format!("{number} {}", engine.name()))
}

fn write_batches(world: &World, directory: &Path, number: u64) -> Result<(), StoreError> {
    Ok(world.fs.write_atomically(&directory.join(BATCHES), checked(&number.to_string()).as_bytes())?)
}

fn read_batches(content: &[u8]) -> Result<u64, StoreError> {
    let number = unchecked(content).and_then(|number| number.parse().ok());
    number.ok_or_else(|| StoreError::corrupt("the file BATCHES of the state is damaged"))
}

/// Appends the checksum to a line.
fn checked(line: &str) -> String {
    format!("{line} {:08x}\n", crc32c::crc32c(line.as_bytes()))
}

/// The reverse of [`checked`]. `None` if the checksum does not match.
fn unchecked(content: &[u8]) -> Option<&str> {
    let (line, _) = std::str::from_utf8(content).ok()?.rsplit_once(' ')?;
    (checked(line).as_bytes() == content).then_some(line)
}

/// Returns generation and engine.
fn parse_pointer(content: &[u8]) -> Option<(u64, &str)> {
    let (number, engine) = unchecked(content)?.split_once(' ')?;
    Some((number.parse().ok()?, engine))
}

fn read_pointer(content: &[u8], engine: Engine) -> Result<u64, StoreError> {
    let pointer = parse_pointer(content).filter(|(_, name)| ENGINES.iter().any(|known| known.name() == *name));
    let Some((number, found)) = pointer else {
        return Err(StoreError::corrupt("the file CURRENT of the state is damaged"));
    };
    if found != engine.name() {
        return Err(StoreError::OtherEngine { found: found.to_owned(), wanted: engine.name() });
    }
    Ok(number)
}

/// The numbers of the generations on disk, ascending.
fn generations(world: &World, path: &Path) -> Result<Vec<u64>, StoreError> {
    let number = |name: &String| name.parse().ok().filter(|number: &u64| number.to_string() == *name);
    let mut numbers: Vec<u64> = world.fs.list(path)?.iter().filter_map(number).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

/// The directories `broken-<n>`. An operator's copy, such as `broken-1.tar`, is not among them.
fn broken_stores(world: &World, path: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let is_broken = |name: &String| name.strip_prefix(BROKEN).is_some_and(|number| number.parse::<u64>().is_ok());
    Ok(world.fs.list(path)?.into_iter().filter(is_broken).map(|name| path.join(name)).collect())
}

/// Records in each corrupt store that the node no longer depends on it.
fn mark_replaced(world: &World, path: &Path) -> Result<(), StoreError> {
    for broken in broken_stores(world, path)? {
        match world.fs.write_atomically(&broken.join(REPLACED), &[]) {
            // The store is then only kept for longer.
            Err(error) if is_disk_full(&error) => {}
            written => written?,
        }
    }
    Ok(())
}

/// Removes what a crash has left before the first pointer was written. Fails and removes nothing if a generation may have commits:
/// nothing is committed before the pointer exists.
fn remove_empty_generations(world: &World, path: &Path) -> Result<(), StoreError> {
    let fs = &*world.fs;
    let directories: Vec<_> = generations(world, path)?.iter().map(|number| path.join(number.to_string())).collect();
    for directory in &directories {
        let names = fs.list(directory)?;
        let is_empty = match names.iter().any(|name| name == BATCHES) {
            true => read_batches(&fs.read(&directory.join(BATCHES))?)? == 0,
            // That file is written before those of the engine.
            false => names.iter().all(|name| name.strip_suffix(".new") == Some(BATCHES)),
        };
        if !is_empty {
            return Err(StoreError::corrupt("the file CURRENT of the state is missing"));
        }
    }
    for directory in &directories {
        // `BATCHES` goes last, so that the next start can repeat the check after a crash.
        for engine in ENGINES.map(|engine| directory.join(engine.name())) {
            if fs.exists(&engine)? {
                fs.remove_dir_all(&engine)?;
            }
        }
        fs.sync_dir(directory)?;
        fs.remove_dir_all(directory)?;
    }
    Ok(())
}

/// Creates the directory of the state if it is missing.
fn create_directory(world: &World, path: &Path) -> Result<(), StoreError> {
    world.fs.create_dir_all(path)?;
    if let Some(parent) = path.parent() {
        world.fs.sync_dir(parent)?;
    }
    Ok(())
}
