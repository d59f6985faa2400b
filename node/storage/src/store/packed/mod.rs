//! Packs many small rows into few rows of the engine.
//!
//! An engine pays for each row that changes, and sled keeps all pages of an atomic batch in memory. So a commit does not update
//! rows in place. It appends them to the engine as *packs* of about 16 KiB under consecutive numbers; a large value is a pack by
//! itself, and a deletion is a tombstone. This is a log-structured merge tree whose files are rows of the engine:
//!
//! - The key space is divided into *partitions* of some megabytes. A commit adds one sorted *run* of packs to each partition
//!   that it changes, and the newest run with a key has the value of that row ([`index`]).
//! - A commit also merges runs, in proportion to its own size. A merge keeps packs that need no change, so large values are
//!   written once ([`write`]).
//! - Only the descriptions of the runs and the [`manifest`] are written atomically. New packs are written before that, and
//!   obsolete ones are removed after it. The first commit after a start removes what a crash has left.
//! - New packs with the bodies of blocks are [compressed](compression).
//!
//! A new store is packed from its first commit on. In a store of format 1, the rows are rows of the engine.
//! [`PackedStore::migrate_step`] packs them in the order of their keys, before a node uses the store. If the disk is too full for
//! that, commits replace the remaining rows where they are, so that the node can still delete data.

mod compression;
mod index;
mod keys;
mod manifest;
mod pack;
mod read;
#[cfg(test)]
mod tests;
mod write;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use self::compression::Compressor;
use self::index::{Index, Sizes};
use self::manifest::Manifest;
use self::read::{MergedRows, Packs, Unreadable, Value};
use self::write::{Writer, Written};
use super::error::StoreError;
use super::rows::{RowStore, ScanError, last_values};
use super::state_store::{Batch, PackSizes, Reusable, Rows, StateStore, Verified};

pub(super) struct PackedStore {
    packs: Packs,
    sizes: Sizes,
    /// Replaced by each commit. A reader continues with its version, and reads again if a commit has removed its rows.
    version: RwLock<Arc<Version>>,
    /// Held during a commit.
    commits: Mutex<Commits>,
    /// Locked only during a commit.
    compressor: Mutex<Compressor>,
}

/// The content of the store after one commit.
struct Version {
    manifest: Manifest,
    index: Index,
}

/// What happened to the commits since the store was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Commits {
    None,
    Completed,
    /// It is not known whether the engine has the last commit, so another one could remove packs that are in use.
    Failed,
}

/// One step of a scan. It holds no resource of the engine, so a long scan does not keep pages in memory.
#[derive(Default)]
struct Step {
    rows: Vec<(Vec<u8>, Bytes)>,
    bytes: usize,
    /// The error after these rows.
    error: Option<StoreError>,
    /// The key at which the scan continues.
    next: Vec<u8>,
}

impl Step {
    fn push(&mut self, key: Vec<u8>, value: Bytes) {
        self.bytes += key.len() + value.len();
        self.rows.push((key, value));
    }
}

impl PackedStore {
    /// Reads the index. Writes nothing.
    pub(super) fn open(rows: RowStore) -> Result<Self, StoreError> {
        let (manifest, index) = Manifest::read(&rows)?;
        let version = RwLock::new(Arc::new(Version { manifest, index }));
        let commits = Mutex::new(Commits::None);
        Ok(Self { packs: Packs::new(rows), sizes: Sizes::DEFAULT, version, commits, compressor: Mutex::default() })
    }

    /// The number of the last commit.
    pub(super) fn batches(&self) -> u64 {
        self.packs.rows.batches()
    }

    fn version(&self) -> Arc<Version> {
        self.version.read().clone()
    }

    /// Calls `read` until no commit has interfered with it. `has_failed` examines the result.
    fn read<T>(&self, read: impl Fn(&Version) -> T, has_failed: impl Fn(&T) -> bool) -> T {
        let mut version = self.version();
        loop {
            let result = read(&version);
            let current = self.version();
            // A commit may have removed a pack of that version, which causes an error.
            if Arc::ptr_eq(&current, &version) || !has_failed(&result) {
                return result;
            }
            version = current;
        }
    }

    /// Reads some rows of `start..end`, which is not empty. Stops after the row with which it reaches `bytes_max`.
    fn step(&self, start: &[u8], end: &[u8], bytes_max: usize) -> Step {
        let is_full =
            |step: &Step| !step.rows.is_empty() && (bytes_max <= step.bytes || self.sizes.step_rows <= step.rows.len());
        let read = |version: &Version| {
            let Version { manifest, index } = version;
            if manifest.is_packed(start) {
                return self.packed_step(index, start, end.min(&manifest.packed_end), &is_full);
            }
            let end = if start < keys::FIRST_PACKED { end.min(keys::FIRST_PACKED) } else { end };
            match keys::without_reserved(start, end).next() {
                Some((start, end)) => self.unpacked_step(start, end, &is_full),
                None => Step { next: end.to_vec(), ..Step::default() },
            }
        };
        self.read(read, |step| step.error.is_some())
    }

    fn packed_step(&self, index: &Index, start: &[u8], end: &[u8], is_full: &dyn Fn(&Step) -> bool) -> Step {
        let position = index.position(start);
        let end = index.end(position).map_or(end, |next| next.min(end));
        let mut step = Step::default();
        let mut read = || -> Result<Vec<u8>, Unreadable> {
            let mut merged = MergedRows::new(&self.packs, &index.0[position].runs, start)?;
            while let Some(key) = merged.key().filter(|key| *key < end) {
                if is_full(&step) {
                    return Ok(key.to_vec());
                }
                match merged.row()? {
                    (_, Value::Tombstone) => {}
                    (key, Value::Packed(value)) => step.push(key.to_vec(), Bytes::copy_from_slice(value)),
                    (key, Value::Single(value)) => step.push(key.to_vec(), value),
                }
                merged.next_row()?;
            }
            Ok(end.to_vec())
        };
        match read() {
            Ok(next) => Step { next, ..step },
            Err(Unreadable { error, next_key }) => Step { error: Some(error), next: next_key, ..step },
        }
    }

    fn unpacked_step(&self, start: &[u8], end: &[u8], is_full: &dyn Fn(&Step) -> bool) -> Step {
        let mut step = Step { next: end.to_vec(), ..Step::default() };
        for row in self.packs.rows.scan(start, end) {
            match row {
                Ok((key, _)) if is_full(&step) => return Step { next: key, ..step },
                Ok((key, value)) => step.push(key, value),
                // After a row whose key is unknown, the rest of the range is skipped.
                Err(ScanError { key, error }) => {
                    return Step { error: Some(error), next: key.map_or(step.next, |key| keys::after(&key)), ..step };
                }
            }
        }
        step
    }

    /// Packs the next few megabytes of a store of format 1, durably. Nothing may read the store meanwhile: a reader would miss the
    /// rows that move.
    pub(super) fn migrate_step(&self) -> Result<(), StoreError> {
        self.exclusively(|old, commits| {
            let mut rows = Batch::new();
            let mut bytes = 0;
            let mut end = old.manifest.packed_end.clone();
            while *end < *keys::END && bytes < self.sizes.write_bytes && rows.len() < self.sizes.step_rows {
                let step = self.step(&end, keys::END, self.sizes.scan_bytes);
                step.error.map_or(Ok(()), Err)?;
                rows.extend(step.rows.into_iter().map(|(key, value)| (key, Some(value))));
                bytes += step.bytes;
                end = step.next;
            }
            self.write((old, commits), |writer| writer.write(rows), Batch::new(), end)
        })
    }

    /// Runs one commit at a time, and none after one has failed.
    fn exclusively<T>(&self, commit: impl FnOnce(&Version, Commits) -> Result<T, StoreError>) -> Result<T, StoreError> {
        let mut commits = self.commits.lock();
        let before = std::mem::replace(&mut *commits, Commits::Failed);
        if before == Commits::Failed {
            return Err(io::Error::other("an earlier commit has failed").into());
        }
        let result = commit(&self.version(), before)?;
        *commits = Commits::Completed;
        Ok(result)
    }

    /// Commits what `pack` writes to the packs, and `unpacked` to the engine. Afterwards the keys up to `packed_end` are packed.
    fn write(
        &self,
        (old, commits): (&Version, Commits),
        pack: impl FnOnce(Writer<'_>) -> Result<Written, StoreError>,
        mut unpacked: Batch,
        packed_end: Vec<u8>,
    ) -> Result<(), StoreError> {
        let rows = &self.packs.rows;
        if commits == Commits::None {
            rows.remove(old.manifest.leftover_rows())?;
        }
        let mut compressor = self.compressor.lock();
        let writer = Writer::new(&self.packs, self.sizes, &mut compressor, old.index.clone(), old.manifest.next_number);
        let Written { index, next_number, obsolete } = pack(writer)?;

        let mut runs: BTreeMap<_, _> = index.runs().map(|run| (run.number, run)).collect();
        let manifest =
            Manifest { packed_end, next_number, runs: runs.len() as u64, obsolete: manifest::ranges(&obsolete) };
        for run in old.index.runs().filter(|run| runs.remove(&run.number).is_none()) {
            unpacked.push((keys::run(run.number), None));
        }
        for (number, run) in runs {
            unpacked.push((keys::run(number), Some(manifest::encode(&**run)?)));
        }
        unpacked.push((keys::MANIFEST.to_vec(), Some(manifest::encode(&manifest)?)));
        rows.commit(unpacked)?;

        let obsolete = manifest.obsolete_rows(&old.manifest.packed_end);
        *self.version.write() = Arc::new(Version { manifest, index });
        rows.remove(obsolete)
    }
}

impl StateStore for PackedStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let read = |Version { manifest, index }: &Version| match manifest.is_packed(key) {
            true => Ok(self.packs.get(&index.0[index.position(key)].runs, key)?),
            false if keys::is_allowed(key) => self.packs.rows.get(key),
            false => Ok(None),
        };
        self.read(read, Result::is_err)
    }

    fn scan(&self, start: &[u8], end: &[u8]) -> Rows<'_> {
        let mut start = start.to_vec();
        let end = end.min(keys::END).to_vec();
        // The steps grow, because many callers need only the first rows.
        let mut bytes_max = self.sizes.pack_bytes;
        let steps = std::iter::from_fn(move || {
            let Step { rows, error, next, .. } = (start < end).then(|| self.step(&start, &end, bytes_max))?;
            start = next;
            bytes_max = self.sizes.scan_bytes.min(2 * bytes_max);
            Some(rows.into_iter().map(Ok).chain(error.map(Err)))
        });
        Box::new(steps.flatten())
    }

    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        for (key, value) in &batch {
            if !keys::is_allowed(key) {
                return Err(io::Error::other("the key of a row is reserved or too long").into());
            }
            if value.as_ref().is_some_and(|value| u32::try_from(value.len()).is_err()) {
                return Err(io::Error::other("a row of more than 4 GiB").into());
            }
        }
        self.exclusively(|old, commits| {
            let mut packed = last_values(batch);
            let unpacked = packed.extract_if(.., |(key, _)| !old.manifest.is_packed(key)).collect();
            self.write((old, commits), |writer| writer.write(packed), unpacked, old.manifest.packed_end.clone())
        })
    }

    fn needs_migration(&self) -> bool {
        self.version().manifest.packed_end != keys::END
    }

    fn disk_bytes(&self) -> Result<u64, StoreError> {
        self.packs.rows.disk_bytes()
    }

    fn reusable(&self) -> Result<Reusable, StoreError> {
        if self.needs_migration() {
            return self.packs.rows.reusable(None);
        }
        let version = self.version();
        let mut lengths = version.index.runs().flat_map(|run| &run.packs).map(|pack| u64::from(pack.stored_bytes()));
        self.packs.rows.reusable(Some(&mut lengths))
    }

    fn reclaim(&self, spare_bytes: u64) -> Result<bool, StoreError> {
        self.exclusively(|old, commits| {
            if commits == Commits::None {
                self.packs.rows.remove(old.manifest.leftover_rows())?;
            }
            let Some(position) = old.index.most_deleted(self.sizes) else { return self.packs.rows.reclaim() };
            // Merges go first, or the engine would move deleted rows. But a merge takes space before it frees any.
            if spare_bytes < old.index.0[position].work_from(0) && self.packs.rows.reclaim()? {
                return Ok(true);
            }
            let packed_end = old.manifest.packed_end.clone();
            self.write((old, Commits::Completed), |writer| writer.merge_partition(position), Batch::new(), packed_end)?;
            Ok(true)
        })
    }

    fn packed_bytes(&self, end: &[u8]) -> Result<u64, StoreError> {
        let version = self.version();
        let packs = version.index.runs().flat_map(|run| &run.packs);
        Ok(packs.filter(|pack| *pack.first < *end).map(|pack| u64::from(pack.bytes)).sum())
    }

    fn pack_sizes(&self) -> Result<PackSizes, StoreError> {
        Ok(self.version().index.pack_sizes())
    }

    fn verify(&self, start: &[u8], bytes_max: u64) -> Result<Verified, StoreError> {
        let mut verified = Verified::default();
        let mut start = start.to_vec();
        while *start < *keys::END {
            if 0 < verified.rows && bytes_max <= verified.bytes {
                verified.next = Some(start);
                break;
            }
            let left = usize::try_from(bytes_max.saturating_sub(verified.bytes)).unwrap_or(usize::MAX);
            let step = self.step(&start, keys::END, left.min(self.sizes.scan_bytes));
            verified.rows += step.rows.len() as u64;
            verified.bytes += step.bytes as u64;
            match step.error {
                Some(StoreError::Corrupt { what }) => verified.add_damage(what),
                error => error.map_or(Ok(()), Err)?,
            }
            start = step.next;
        }
        Ok(verified)
    }
}
