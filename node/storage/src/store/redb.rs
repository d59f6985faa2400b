//! The engine redb 5, on the world's file system.
//!
//! One table in one file. Each commit is a transaction of redb with two-phase commit and a saved allocator state
//! ("quick repair"): it takes two syncs, and an open after a crash reads a few pages instead of all. `pages.rs`
//! verifies the pages below redb. redb starts no threads and reads no clock, so it can run in the simulator.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use millstream_node_world::{File, OpenMode, World};
use redb::{Database, Durability, ReadableDatabase, ReadableTable, TableDefinition, TableError};

use super::error::StoreError;
use super::guard::guarded;
use super::pages::{CheckedFile, LARGE_WRITE_BYTES, PAGE_BYTES};
use super::rows::{KeyRange, Obsolete, PIECE_BYTES, Piece, RawBatch, RawStore, RowLengths};
use super::state_store::{Reusable, Rows};
use crate::incremental_sync::IncrementalSync;

/// redb's cache: 64 MiB. At most half of it holds pages of a commit that are not written to the file yet.
const CACHE_BYTES: usize = 64 << 20;

const FILE: &str = "rows.redb";
const TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("rows");
/// Exists only in a transaction that is aborted.
const ZEROS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("zeros");

/// Bytes of a piece's key and headers in its leaf.
const PIECE_OVERHEAD: u64 = 64;
/// Bytes that a pack takes in branch pages and in the row of its run.
const PACK_OVERHEAD: u64 = 256;
/// redb's own tables and the pages of checksums take at most 1/N of the file.
const OVERHEAD_SHARE: u64 = 128;
/// Holes are punched only after the removal of this many bytes.
const PUNCH_BYTES_MIN: u64 = 2 << 20;
/// They must also be 1/N of the existing holes, all of which a step passes.
const HOLES_SHARE: u64 = 64;
/// One step ends when it has freed this many bytes.
const PUNCH_BYTES_MAX: u64 = 512 << 20;

pub(super) struct RedbStore {
    /// `None` only during the drop.
    db: Option<Database>,
    file: Arc<dyn File>,
    damage: Arc<OnceLock<String>>,
    /// Bytes of the values that were removed or replaced since all free space was last made holes.
    removed_bytes: AtomicU64,
}

impl RedbStore {
    pub(super) fn open(world: &World, directory: &Path) -> Result<Self, StoreError> {
        let path = directory.join(FILE);
        let file = match world.fs.exists(&path)? {
            true => world.fs.open(&path, OpenMode::Write)?,
            false => world.fs.open(&path, OpenMode::CreateNew)?,
        };
        world.fs.sync_dir(directory)?;
        // The data may be in the page cache only, if the last process died before its sync.
        file.sync()?;
        let damage = Arc::new(OnceLock::new());
        let checked = CheckedFile::new(Arc::new(IncrementalSync::new(Arc::clone(&file))), Arc::clone(&damage))?;
        // It is not known what was removed before.
        let removed_bytes = AtomicU64::new(file.len()?);
        let mut store = Self { db: None, file, damage, removed_bytes };
        let db = store.call(|| {
            let db = Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(checked)?;
            if let Err(TableError::TableDoesNotExist(_)) = db.begin_read()?.open_table(TABLE) {
                let transaction = begin_write(&db)?;
                transaction.open_table(TABLE)?;
                transaction.commit()?;
            }
            Ok(db)
        })?;
        store.db = Some(db);
        Ok(store)
    }

    fn db(&self) -> Result<&Database, redb::Error> {
        self.db.as_ref().ok_or(redb::Error::DatabaseClosed)
    }

    fn call<T>(&self, call: impl FnOnce() -> Result<T, redb::Error>) -> Result<T, StoreError> {
        guarded("redb", || call().map_err(|error| self.explain(error)))
    }

    fn note_removed(&self, value: Option<&redb::AccessGuard<'_, &[u8]>>) {
        self.removed_bytes.fetch_add(value.map_or(0, |value| value.value().len() as u64), Ordering::Relaxed);
    }

    /// Returns large free areas to the file system. Returns false if some are left.
    ///
    /// redb takes the smallest free area that fits. That may be a hole at the end of its file, so the disk could fill up although
    /// much was deleted. redb does not reveal its free areas, so this fills them with zeros, which [`CheckedFile`] stores as holes.
    fn punch_holes(&self) -> Result<bool, redb::Error> {
        // redb frees the pages of a commit only with a later one.
        begin_write(self.db()?)?.commit()?;
        let (len, disk_bytes) = (self.file.len()?, self.file.disk_bytes()?);
        let zeros = vec![0; LARGE_WRITE_BYTES - PAGE_BYTES as usize];
        let transaction = self.db()?.begin_write()?;
        let mut table = transaction.open_table(ZEROS)?;
        let mut key = 0;
        while self.file.len()? == len && disk_bytes < self.file.disk_bytes()? + PUNCH_BYTES_MAX {
            table.insert(key, &zeros[..])?;
            key += 1;
        }
        let is_complete = self.file.len()? != len;
        // Further values push the earlier ones out of redb's cache.
        for key in (key..).take(3 * CACHE_BYTES / LARGE_WRITE_BYTES) {
            table.insert(key, &zeros[..])?;
        }
        drop(table);
        transaction.abort()?;
        // Some file systems free the space only with a sync.
        self.file.sync()?;
        Ok(is_complete)
    }

    fn explain(&self, error: redb::Error) -> StoreError {
        match (error, self.damage.get()) {
            // The damage is the reason why redb refuses further calls.
            (redb::Error::PreviousIo, Some(damage)) => StoreError::corrupt(damage.clone()),
            (redb::Error::Io(error), _) => StoreError::Io(error),
            (redb::Error::Corrupted(what), _) => StoreError::corrupt(what),
            (error, _) => StoreError::Io(io::Error::other(error)),
        }
    }
}

/// The disk space of a pack of this length, rather too much than too little. A leaf takes a power of two of pages.
fn stored_bytes(length: u64) -> u64 {
    let leaf = |bytes: u64| (bytes + PIECE_OVERHEAD).next_power_of_two().max(PAGE_BYTES);
    let piece = PIECE_BYTES as u64;
    length / piece * leaf(piece) + leaf(length % piece) + PACK_OVERHEAD
}

/// The commit will be durable and will contain the state of the allocator, for a fast open after a crash.
fn begin_write(db: &Database) -> Result<redb::WriteTransaction, redb::Error> {
    let mut transaction = db.begin_write()?;
    transaction.set_durability(Durability::Immediate)?;
    transaction.set_quick_repair(true);
    Ok(transaction)
}

impl RawStore for RedbStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.call(|| {
            let table = self.db()?.begin_read()?.open_table(TABLE)?;
            let found = table.get(key)?;
            Ok(found.map(|value| Bytes::copy_from_slice(value.value())))
        })
    }

    fn scan(&self, start: Vec<u8>, end: Vec<u8>) -> Rows<'_> {
        if end <= start {
            return Box::new(std::iter::empty());
        }
        let range = self.call(|| {
            let table = self.db()?.begin_read()?.open_table(TABLE)?;
            Ok(table.range_owned(&start[..]..&end[..])?)
        });
        let mut range = match range {
            Ok(range) => Some(range),
            Err(error) => return Box::new(std::iter::once(Err(error))),
        };
        Box::new(std::iter::from_fn(move || {
            let rows = range.as_mut()?;
            let row = self.call(|| match rows.next() {
                Some(row) => {
                    let (key, value) = row?;
                    Ok(Some((key.value().to_vec(), Bytes::copy_from_slice(value.value()))))
                }
                None => Ok(None),
            });
            if !matches!(row, Ok(Some(_))) {
                range = None;
            }
            row.transpose()
        }))
    }

    fn apply(&self, batch: RawBatch, obsolete: Obsolete) -> Result<(), StoreError> {
        self.call(|| {
            let transaction = begin_write(self.db()?)?;
            {
                let mut table = transaction.open_table(TABLE)?;
                let mut ranges = Vec::new();
                for (key, value) in batch {
                    let before = match &value {
                        Some(value) => table.insert(&key[..], &value[..])?,
                        None => table.remove(&key[..])?,
                    };
                    self.note_removed(before.as_ref());
                    ranges.extend(before.and_then(|before| obsolete(&key, before.value(), value.as_deref())));
                }
                for (start, end) in ranges {
                    table.retain_in(&start[..]..&end[..], |_, _| false)?;
                }
            }
            Ok(transaction.commit()?)
        })
    }

    fn add(&self, pieces: Vec<Piece>) -> Result<(), StoreError> {
        self.call(|| {
            let mut transaction = self.db()?.begin_write()?;
            // The batch that refers to these pieces makes them durable.
            transaction.set_durability(Durability::None)?;
            {
                let mut table = transaction.open_table(TABLE)?;
                for piece in pieces {
                    table.insert(&piece.key[..], &piece.value()[..])?;
                }
            }
            Ok(transaction.commit()?)
        })
    }

    fn remove(&self, ranges: Vec<KeyRange>) -> Result<(), StoreError> {
        self.call(|| {
            let transaction = begin_write(self.db()?)?;
            {
                let mut table = transaction.open_table(TABLE)?;
                for (start, end) in ranges {
                    // `retain_in` would copy a path of the tree for each key.
                    let keys = table.range(&start[..]..&end[..])?.map(|row| row.map(|(key, _)| key.value().to_vec()));
                    for key in keys.collect::<Result<Vec<_>, _>>()? {
                        self.note_removed(table.remove(&key[..])?.as_ref());
                    }
                }
            }
            Ok(transaction.commit()?)
        })
    }

    fn sync(&self) -> Result<(), StoreError> {
        // `apply` and `remove` return when the transaction is on stable storage.
        Ok(())
    }

    fn reusable(&self, row_lengths: Option<RowLengths<'_>>) -> Result<Reusable, StoreError> {
        let Some(row_lengths) = row_lengths else { return Ok(Reusable::default()) };
        let disk_bytes = self.file.disk_bytes()?;
        let used = row_lengths.map(stored_bytes).sum::<u64>() + disk_bytes / OVERHEAD_SHARE;
        Ok(Reusable { now: 0, later: disk_bytes.saturating_sub(used) })
    }

    fn reclaim(&self) -> Result<bool, StoreError> {
        let len = self.file.len()?;
        let hole_bytes = len.saturating_sub(self.file.disk_bytes()?);
        if self.removed_bytes.load(Ordering::Relaxed) < PUNCH_BYTES_MIN.max(hole_bytes / HOLES_SHARE) {
            return Ok(false);
        }
        // Without holes, the zeros would fill the disk.
        if !self.file.punch_hole(len..len + PAGE_BYTES)? {
            return Ok(false);
        }
        if self.call(|| self.punch_holes())? {
            self.removed_bytes.store(0, Ordering::Relaxed);
        }
        Ok(true)
    }

    fn disk_bytes(&self) -> Result<u64, StoreError> {
        Ok(self.file.disk_bytes()?)
    }
}

impl Drop for RedbStore {
    fn drop(&mut self) {
        // redb writes when it closes. If that fails, the next open repairs the file.
        let db = self.db.take();
        if let Err(error) = guarded("redb", || {
            drop(db);
            Ok(())
        }) {
            tracing::warn!(%error, "the state store could not be closed cleanly; the next start repairs it");
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::super::rows::RowStore;
    use super::*;

    #[test]
    fn the_space_of_removed_rows_returns_to_the_file_system() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let open = || {
            let store = RedbStore::open(&World::real(), directory.path()).expect("opens");
            RowStore::open(Box::new(store)).expect("opens")
        };
        let key = |number: u32| number.to_be_bytes().to_vec();
        let row = |number: u32| (key(number), Bytes::from(vec![number as u8; 16_000]));
        let file_len = || directory.path().join(FILE).metadata().expect("exists").len();
        let rows = open();
        rows.add((0..1_200).map(row).collect()).and_then(|()| rows.commit(Vec::new())).expect("commits");
        let (disk_bytes, len) = (rows.disk_bytes().expect("is known"), file_len());
        rows.remove(vec![(key(100), key(1_100))]).expect("removes");
        while rows.reclaim().expect("reclaims") {}
        assert!(rows.disk_bytes().expect("is known") < disk_bytes / 3 * 2 && file_len() <= len);
        rows.add((1_200..2_000).map(row).collect()).and_then(|()| rows.commit(Vec::new())).expect("commits");
        drop(rows);
        let expected = (0..100).chain(1_100..2_000).map(row);
        assert!(open().scan(&key(0), &[0xff]).map(Result::ok).eq(expected.map(Some)));
    }
}
