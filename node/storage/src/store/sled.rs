//! The engine sled 0.34, with additional syncs that make its commits durable.
//!
//! sled overwrites old segments as soon as it considers their replacements stable, so its log must really be synced at
//! that point: on Linux, `sled_sync` ensures that. sled never syncs its other files; this module does after each flush. sled
//! stores a leaf that is larger than a quarter of a segment in a separate file. With segments of 8 MiB and values of 24
//! KiB this does not happen; if it does, the commit fails. sled panics on some damage; a panic becomes an error here.
//! Its background flush is off, so that only commits decide what is durable.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use bytes::Bytes;
use millstream_node_world::World;
use parking_lot::Mutex;
use sled::IVec;

use super::error::StoreError;
use super::rows::{KeyRange, Obsolete, Piece, RawBatch, RawStore, RowLengths};
use super::sled_database::{Database, LOG, guarded};
use super::sled_eviction::look_up;
use super::sled_leaves::Leaves;
use super::sled_segments::Segments;
use super::space_wait::SpaceWait;
use super::state_store::{Reusable, Rows};

/// Size of sled's segments: 8 MiB. With our size of pieces, leaves stay inside them.
const SEGMENT_BYTES: usize = 8 << 20;

/// Unit of [`MetadataExt::blocks`].
const BLOCK_BYTES: u64 = 512;

const BLOBS: &str = "blobs";

pub(super) struct SledStore {
    database: Database,
    directory: PathBuf,
    leaves: Mutex<Leaves>,
    segments: Segments,
    /// sled's log. Opened once, because a later handle might not report an earlier write error.
    log: File,
    /// Length and modification time of the other files at their last sync.
    synced: Mutex<BTreeMap<PathBuf, (u64, Option<SystemTime>)>>,
    /// Number of syncs of the log, for tests.
    log_syncs: AtomicU64,
}

impl SledStore {
    /// Opens a directory of the world's file system, which must outlive the store. Errors name the files by that directory.
    pub(super) fn open_in(world: &World, directory: &Path) -> Result<Self, StoreError> {
        let native = world.fs.native_path(directory)?;
        let renamed = |text: String| text.replace(&*native.to_string_lossy(), &directory.to_string_lossy());
        Self::open(&native).map_err(|error| match error {
            StoreError::Io(error) if error.get_ref().is_some() => {
                io::Error::new(error.kind(), renamed(error.to_string())).into()
            }
            StoreError::Corrupt { what } => StoreError::corrupt(renamed(what)),
            error => error,
        })
    }

    pub(super) fn open(directory: &Path) -> Result<Self, StoreError> {
        Self::open_with(directory, SEGMENT_BYTES)
    }

    pub(super) fn open_with(directory: &Path, segment_bytes: usize) -> Result<Self, StoreError> {
        let store = Self {
            database: Database::open(directory, segment_bytes)?,
            directory: directory.to_owned(),
            leaves: Mutex::default(),
            segments: Segments::default(),
            log: File::open(directory.join(LOG))?,
            synced: Mutex::default(),
            log_syncs: AtomicU64::new(0),
        };
        #[cfg(target_os = "linux")]
        if !super::sled_sync::is_in_use(&store.log) {
            return Err(
                io::Error::other("this program was linked without the function that syncs the files of sled").into()
            );
        }
        // The data may be in the page cache only, if the last process died before its sync.
        store.sync()?;
        Ok(store)
    }

    /// Applies `wait` to the writes of sled, on the systems where that is possible.
    pub(super) fn with_wait(self, _wait: &Arc<SpaceWait>) -> io::Result<Self> {
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        super::sled_writes::register(&self.log, _wait)?;
        Ok(self)
    }

    /// Syncs the files that sled writes besides its log: its settings and its own snapshots. They change rarely.
    fn sync_other_files(&self) -> io::Result<()> {
        let mut synced = self.synced.lock();
        let mut found = BTreeMap::new();
        for entry in std::fs::read_dir(&self.directory)? {
            let entry = entry?;
            let metadata = match entry.metadata() {
                Ok(metadata) => metadata,
                // sled removes old snapshots at any time.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            if !metadata.is_file() || entry.file_name() == LOG {
                continue;
            }
            let state = (metadata.len(), metadata.modified().ok());
            if synced.get(&entry.path()) != Some(&state) {
                match File::open(entry.path()) {
                    Ok(file) => file.sync_all()?,
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    Err(error) => return Err(error),
                }
            }
            found.insert(entry.path(), state);
        }
        if *synced != found {
            File::open(&self.directory)?.sync_all()?;
            *synced = found;
        }
        Ok(())
    }

    /// Fails if sled has stored rows in files that it never syncs.
    fn check_blobs(&self) -> Result<(), StoreError> {
        match std::fs::read_dir(self.directory.join(BLOBS)).map(|mut blobs| blobs.next()) {
            Ok(None) => Ok(()),
            Ok(Some(_)) => Err(io::Error::other(format!(
                "sled has moved rows out of its log to files that it does not sync, in its directory {BLOBS}: this checkpoint \
                 was refused; choose another engine and report this"
            ))
            .into()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

impl RawStore for SledStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let tree = &self.database.tree;
        guarded(|| {
            let row = look_up(tree, || Ok(tree.get(key)?.map(|value| (key, value))))?;
            Ok(row.map(|(_, value)| Bytes::from_owner(value)))
        })
    }

    fn scan(&self, start: Vec<u8>, end: Vec<u8>) -> Rows<'_> {
        if end <= start {
            return Box::new(std::iter::empty());
        }
        let tree = &self.database.tree;
        let mut range = tree.range(start..end);
        let mut failed = false;
        Box::new(std::iter::from_fn(move || {
            if failed {
                return None;
            }
            let found = guarded(|| {
                let is_spacer =
                    |row: &sled::Result<(IVec, IVec)>| row.as_ref().is_ok_and(|(_, value)| value.is_empty());
                let row = look_up(tree, || range.find(|row| !is_spacer(row)).transpose())?;
                Ok(row.map(|(key, value)| (key.to_vec(), Bytes::from_owner(value))))
            });
            failed = found.is_err();
            found.transpose()
        }))
    }

    fn apply(&self, batch: RawBatch, obsolete: Obsolete) -> Result<(), StoreError> {
        let tree = &self.database.tree;
        guarded(|| self.leaves.lock().before_commit(tree))?;
        let mut changes = sled::Batch::default();
        for (key, value) in batch {
            let before = guarded(|| tree.get(&key))?;
            if let Some((start, end)) = before.and_then(|before| obsolete(&key, &before, value.as_deref())) {
                for found in self.scan(start, end) {
                    changes.remove(found?.0);
                }
            }
            match value {
                Some(value) => changes.insert(key, &*value),
                None => changes.remove(key),
            }
        }
        guarded(|| tree.apply_batch(changes))
    }

    fn add(&self, pieces: Vec<Piece>) -> Result<(), StoreError> {
        guarded(|| self.leaves.lock().add(&self.database.tree, &pieces))
    }

    fn remove(&self, ranges: Vec<KeyRange>) -> Result<(), StoreError> {
        guarded(|| self.leaves.lock().remove(&self.database.tree, ranges))
    }

    fn sync(&self) -> Result<(), StoreError> {
        let tree = &self.database.tree;
        guarded(move || tree.flush())?;
        self.check_blobs()?;
        self.log.sync_data()?;
        self.log_syncs.fetch_add(1, Ordering::Relaxed);
        Ok(self.sync_other_files()?)
    }

    fn reusable(&self, _: Option<RowLengths<'_>>) -> Result<Reusable, StoreError> {
        let file_bytes = self.log.metadata()?.len();
        if file_bytes <= self.database.segment_bytes() {
            return Ok(Reusable::default());
        }
        guarded(|| Ok(self.segments.reusable(&self.database, file_bytes)))
    }

    fn reclaim(&self) -> Result<bool, StoreError> {
        let file_bytes = self.log.metadata()?.len();
        if file_bytes <= self.database.segment_bytes() {
            return Ok(false);
        }
        let has_worked = guarded(|| {
            Ok(self.leaves.lock().free_all(&self.database.tree)? || self.segments.step(&self.database, file_bytes)?)
        })?;
        if has_worked {
            self.sync()?;
        }
        Ok(has_worked)
    }

    fn disk_bytes(&self) -> Result<u64, StoreError> {
        let mut bytes = 0;
        for directory in [self.directory.clone(), self.directory.join(BLOBS)] {
            for entry in std::fs::read_dir(directory)? {
                match entry?.metadata() {
                    Ok(metadata) if metadata.is_file() => bytes += metadata.blocks() * BLOCK_BYTES,
                    // sled removes old snapshots at any time.
                    Ok(_) => {}
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::super::rows::RowStore;
    use super::*;

    const SEGMENT: u64 = 1 << 20;

    fn open_with_small_segments(directory: &Path) -> RowStore {
        let store = SledStore::open_with(directory, SEGMENT as usize).expect("opens");
        RowStore::open(Box::new(store)).expect("opens")
    }

    fn key(number: u32) -> Vec<u8> {
        number.to_be_bytes().to_vec()
    }

    #[test]
    fn every_commit_syncs_the_log() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let store = SledStore::open(directory.path()).expect("opens");
        let before = store.log_syncs.load(Ordering::Relaxed);
        assert_eq!(before, 1, "what was read is synced before it is used");
        for round in 1..=3 {
            let batch = Box::new([(vec![round], Some(Bytes::from_static(b"v")))].into_iter());
            store.apply(batch, |_, _, _| None).expect("applies");
            store.sync().expect("syncs");
            assert_eq!(store.log_syncs.load(Ordering::Relaxed), before + u64::from(round));
        }
        let synced = store.synced.lock();
        assert!(synced.keys().any(|path| path.ends_with("conf")), "the settings are synced: {synced:?}");
    }

    #[test]
    fn a_snapshot_that_a_crash_has_interrupted_is_ignored() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let open = || SledStore::open(directory.path()).expect("opens");
        let store = open();
        let batch = Box::new([(vec![1], Some(Bytes::from_static(b"v")))].into_iter());
        store.apply(batch, |_, _, _| None).and_then(|()| store.sync()).expect("commits");
        drop(store);
        std::fs::write(directory.path().join("snap.00000000FFFFFFFF.generating"), b"").expect("writes");
        assert_eq!(open().scan(Vec::new(), vec![0xff]).flatten().count(), 1);
    }

    #[test]
    fn removed_keys_stay_until_the_next_packs_or_the_next_commit() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let store = SledStore::open(directory.path()).expect("opens");
        let tree = store.database.tree.clone();
        let rows = RowStore::open(Box::new(store)).expect("opens");
        let add = |keys: std::ops::Range<u8>| {
            rows.add(keys.map(|key| (vec![key], Bytes::from(vec![key; 1_000]))).collect()).expect("adds");
        };
        // The first byte of the oldest key that sled still has.
        let oldest = || tree.range([1]..).keys().flatten().next().map(|key| key[0]);
        add(1..41);
        rows.commit(Vec::new()).expect("commits");
        add(41..61);
        rows.commit(Vec::new()).expect("commits");
        rows.remove(vec![(vec![1], vec![41])]).expect("removes");
        assert_eq!(rows.scan(&[1], &[0xff]).count(), 20);
        assert_eq!(oldest(), Some(21), "as many as the last commit has added");
        add(61..71);
        assert_eq!(oldest(), Some(31));
        // A key that got a value again stays.
        add(40..41);
        rows.commit(Vec::new()).expect("commits");
        assert_eq!(oldest(), Some(40));
        assert_eq!(rows.scan(&[1], &[0xff]).flatten().count(), 31);
    }

    #[test]
    fn the_space_of_a_tenth_of_each_segment_is_used_again() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let open = || open_with_small_segments(directory.path());
        let row = |number: u32| (key(number), Bytes::from(vec![number as u8; 12_000]));
        let reusable = |rows: &RowStore| {
            while rows.reclaim().expect("reclaims") {}
            let Reusable { now, later } = rows.reusable(None).expect("is known");
            now + later
        };
        let rows = open();
        rows.add((0..6_400).map(row).collect()).and_then(|()| rows.commit(Vec::new())).expect("commits");
        let used = |rows: &_| {
            let reusable = reusable(rows);
            rows.disk_bytes().expect("is known") - reusable
        };
        let before = used(&rows);
        rows.remove((0..6_400).step_by(80).map(|first| (key(first), key(first + 8))).collect()).expect("removes");
        rows.reclaim().expect("removes the emptied keys");
        let (slow_reader, disk_bytes) = (sled::crossbeam_pin(), rows.disk_bytes().expect("is known"));
        assert!((0..30).all(|_| rows.reclaim().expect("waits")));
        assert!(rows.disk_bytes().expect("is known") <= disk_bytes + SEGMENT);
        drop(slow_reader);
        let after = used(&rows);
        assert!(after + 640 * 12_000 * 2 / 3 < before, "{before} bytes in use before, and {after} after");

        let disk_bytes = rows.disk_bytes().expect("is known");
        rows.add((6_400..6_800).map(row).collect()).and_then(|()| rows.commit(Vec::new())).expect("commits");
        assert!(rows.disk_bytes().expect("is known") <= disk_bytes + SEGMENT);
        drop(rows);
        let expected = (0..6_800).filter(|number| 8 <= number % 80 || 6_400 <= *number).map(row);
        assert!(open().scan(&key(0), &[0xff]).map(Result::ok).eq(expected.map(Some)));
    }

    /// Runs the current test in a process of its own, where no other test delays the freeing of segments. Returns false in that process.
    fn has_run_alone() -> bool {
        const VARIABLE: &str = "MILLSTREAM_TEST_IS_ALONE";
        if std::env::var_os(VARIABLE).is_some() {
            return false;
        }
        let thread = std::thread::current();
        let mut command = std::process::Command::new(std::env::current_exe().expect("is known"));
        let output =
            command.args(["--exact", thread.name().expect("has a name")]).env(VARIABLE, "1").output().expect("runs");
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains("ok. 1 passed"), "{text}");
        true
    }

    /// Reclaims until nothing is left to do, and checks that the file grows only by the segments that sled frees late.
    fn reclaim_in_place(rows: &RowStore) {
        let disk_bytes = || rows.disk_bytes().expect("is known");
        let (before, mut steps) = (disk_bytes(), 0);
        while rows.reclaim().expect("reclaims") {
            assert!(disk_bytes() <= before + 10 * SEGMENT, "from {before} to {} bytes", disk_bytes());
            steps += 1;
            assert!(steps < 50_000, "reclaiming does not end");
        }
    }

    /// sled counts the segments that it has cut off as free, so its queue has no end.
    #[test]
    fn reclaiming_after_a_restart_does_not_take_back_the_end_of_the_file() {
        if has_run_alone() {
            return;
        }
        let directory = tempfile::tempdir().expect("a temporary directory");
        let open = || open_with_small_segments(directory.path());
        // Smaller rows, so that a step moves less than a segment, as in a node.
        let row = |number: u32| (key(number), Bytes::from(vec![number as u8; 4_000]));
        let rows = open();
        rows.add((0..14_400).map(row).collect()).and_then(|()| rows.commit(Vec::new())).expect("commits");
        rows.remove((7_200..14_400).step_by(80).map(|first| (key(first), key(first + 16))).collect()).expect("removes");
        rows.commit(Vec::new()).expect("commits");
        drop(rows);
        let file = File::options().write(true).open(directory.path().join(LOG)).expect("opens");
        let segments = file.metadata().expect("is known").len().div_ceil(SEGMENT);
        file.set_len((segments + 30) * SEGMENT).expect("adds free segments");

        let rows = open();
        // sled overwrites free segments while it cuts them off, so some may be left.
        file.set_len(segments * SEGMENT).expect("cuts them off");
        reclaim_in_place(&rows);
        let expected = (0..14_400).filter(|number| *number < 7_200 || 16 <= number % 80).map(row);
        assert!(rows.scan(&key(0), &[0xff]).map(Result::ok).eq(expected.map(Some)));
    }

    /// With the free segments at its start, sled queues nearly all others for moving.
    #[test]
    fn reclaiming_after_a_restart_gains_space() {
        if has_run_alone() {
            return;
        }
        let directory = tempfile::tempdir().expect("a temporary directory");
        let open = || open_with_small_segments(directory.path());
        let row = |number: u32| (key(number), Bytes::from(vec![number as u8; 12_000]));
        let used = |rows: &RowStore| rows.disk_bytes().expect("is known") - rows.reusable(None).expect("is known").now;
        let rows = open();
        rows.add((0..9_600).map(row).collect()).and_then(|()| rows.commit(Vec::new())).expect("commits");
        rows.remove(vec![(key(0), key(900))]).expect("removes");
        while rows.reclaim().expect("reclaims") {}
        // The sparse segments are at the end of the queue.
        rows.remove((4_800..9_600).step_by(80).map(|first| (key(first), key(first + 16))).collect()).expect("removes");
        rows.commit(Vec::new()).expect("commits");
        drop(rows);

        let rows = open();
        let used_before = used(&rows);
        reclaim_in_place(&rows);
        assert!(used(&rows) + 960 * 12_000 / 2 < used_before, "from {used_before} to {} bytes in use", used(&rows));
        let expected = (900..9_600).filter(|number| *number < 4_800 || 16 <= number % 80).map(row);
        assert!(rows.scan(&key(0), &[0xff]).map(Result::ok).eq(expected.map(Some)));
    }

    #[test]
    fn rows_outside_the_log_are_refused() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let store = SledStore::open(directory.path()).expect("opens");
        std::fs::write(directory.path().join(BLOBS).join("1"), b"x").expect("writes");
        assert!(store.sync().expect_err("refuses").to_string().contains("blobs"));
    }
}
