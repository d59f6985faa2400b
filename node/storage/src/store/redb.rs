//! The engine redb 4, on the world's file system.
//!
//! One table in one file. Each commit is a transaction of redb with two-phase commit and a saved allocator state
//! ("quick repair"): it takes two syncs, and an open after a crash reads a few pages instead of all. `pages.rs`
//! verifies the pages below redb. redb starts no threads and reads no clock, so it can run in the simulator.

use std::io;
use std::ops::Bound;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use millstream_node_world::{File, OpenMode, World};
use redb::{Database, Durability, ReadableDatabase, ReadableTable, TableDefinition, TableError};

use super::error::StoreError;
use super::guard::guarded;
use super::pages::CheckedFile;
use super::rows::{KeyRange, Obsolete, Piece, RawBatch, RawStore};
use super::state_store::Rows;
use crate::incremental_sync::IncrementalSync;

/// redb's cache: 64 MiB. At most half of it holds pages of a commit that are not written to the file yet.
const CACHE_BYTES: usize = 64 << 20;

const FILE: &str = "rows.redb";
const TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("rows");

pub(super) struct RedbStore {
    /// `None` only during the drop.
    db: Option<Database>,
    file: Arc<dyn File>,
    damage: Arc<OnceLock<String>>,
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
        let mut store = Self { db: None, file, damage };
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
            Ok(table.range::<&[u8]>((Bound::Included(&start[..]), Bound::Excluded(&end[..])))?)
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
                        table.remove(&key[..])?;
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
