//! Reads packs, and the rows of several runs in the order of their keys.

use std::num::NonZeroUsize;
use std::sync::Arc;

use bytes::Bytes;
use lru::LruCache;
use parking_lot::{Mutex, MutexGuard};

use super::super::error::StoreError;
use super::super::rows::RowStore;
use super::index::Run;
use super::pack::{Pack, PackRef};
use super::{compression, keys};

/// Packs in the cache: about 10 MiB. It serves reads of neighbouring rows; callers cache what they need for longer.
const CACHED_PACKS: NonZeroUsize = NonZeroUsize::new(512).expect("not zero");

/// A pack could not be read.
#[derive(Debug)]
pub(super) struct Unreadable {
    pub(super) error: StoreError,
    /// The first key after the pack.
    pub(super) next_key: Vec<u8>,
}

impl From<Unreadable> for StoreError {
    fn from(unreadable: Unreadable) -> Self {
        unreadable.error
    }
}

/// The rows of the engine, with a cache of decoded packs.
pub(super) struct Packs {
    pub(super) rows: RowStore,
    cache: Mutex<LruCache<u64, Arc<Pack>>>,
}

impl Packs {
    pub(super) fn new(rows: RowStore) -> Self {
        Self { rows, cache: Mutex::new(LruCache::new(CACHED_PACKS)) }
    }

    fn cache(&self) -> MutexGuard<'_, LruCache<u64, Arc<Pack>>> {
        self.cache.lock()
    }

    fn read(&self, pack: &PackRef) -> Result<Bytes, Unreadable> {
        match self.rows.get(&keys::pack(pack.number)) {
            Ok(Some(bytes)) if bytes.len() != pack.stored_bytes() as usize => {
                Err(damaged(pack, "has the wrong length"))
            }
            Ok(Some(bytes)) if pack.compressed_bytes.is_some() => {
                compression::expand(&bytes, pack.bytes as usize).ok_or_else(|| damaged(pack, "cannot be decompressed"))
            }
            Ok(Some(bytes)) => Ok(bytes),
            Ok(None) => Err(damaged(pack, "is missing")),
            Err(error) => Err(Unreadable { error, next_key: keys::after(pack.last()) }),
        }
    }

    fn decoded(&self, pack: &PackRef) -> Result<Arc<Pack>, Unreadable> {
        if let Some(cached) = self.cache().get(&pack.number) {
            return Ok(cached.clone());
        }
        let decoded = Arc::new(Pack::decode(pack, self.read(pack)?).ok_or_else(|| damaged(pack, "is malformed"))?);
        self.cache().put(pack.number, decoded.clone());
        Ok(decoded)
    }

    /// The value of a row in these runs, of which the oldest is the first.
    pub(super) fn get(&self, runs: &[Arc<Run>], key: &[u8]) -> Result<Option<Bytes>, Unreadable> {
        for pack in runs.iter().rev().filter_map(|run| run.pack_of(key)) {
            if pack.is_single() {
                return self.read(pack).map(Some);
            }
            let decoded = self.decoded(pack)?;
            let position = decoded.rows_before(key);
            if decoded.key(position) == key {
                // A copy, so that a small value does not keep its pack in memory.
                return Ok(decoded.value(position).map(Bytes::copy_from_slice));
            }
        }
        Ok(None)
    }
}

fn damaged(pack: &PackRef, problem: &str) -> Unreadable {
    let first = pack.first[..pack.first.len().min(64)].escape_ascii();
    let error = StoreError::corrupt(format!("pack {}, with the rows from \"{first}\" on, {problem}", pack.number));
    Unreadable { error, next_key: keys::after(pack.last()) }
}

/// The value of a row in a run.
pub(super) enum Value<'p> {
    Tombstone,
    /// A part of a pack.
    Packed(&'p [u8]),
    /// A whole pack.
    Single(Bytes),
}

/// A position in a run. Reads a pack only if it needs more than the first key.
struct Cursor<'r> {
    /// The current pack and the following ones. Not empty.
    packs: &'r [PackRef],
    decoded: Option<Arc<Pack>>,
    position: usize,
}

impl Cursor<'_> {
    fn key(&self) -> &[u8] {
        self.decoded.as_ref().map_or(&self.packs[0].first, |decoded| decoded.key(self.position))
    }

    fn decode(&mut self, source: &Packs) -> Result<&Pack, Unreadable> {
        let decoded = match self.decoded.take() {
            Some(decoded) => decoded,
            None => source.decoded(&self.packs[0])?,
        };
        Ok(self.decoded.insert(decoded))
    }

    fn next_row(&mut self, source: &Packs) -> Result<(), Unreadable> {
        if self.position + 1 == usize::from(self.packs[0].rows) {
            self.next_pack();
        } else {
            self.decode(source)?;
            self.position += 1;
        }
        Ok(())
    }

    fn next_pack(&mut self) {
        *self = Cursor { packs: &self.packs[1..], decoded: None, position: 0 };
    }
}

/// Visits the newest version of each row of several runs, including tombstones, in the order of the keys.
pub(super) struct MergedRows<'r> {
    source: &'r Packs,
    /// The runs that have more rows, the newest first.
    cursors: Vec<Cursor<'r>>,
    /// The position in `cursors` of the newest run with the smallest key.
    current: usize,
}

impl<'r> MergedRows<'r> {
    /// Starts at the first key from `start` on. The oldest of the runs is the first.
    pub(super) fn new(source: &'r Packs, runs: &'r [Arc<Run>], start: &[u8]) -> Result<Self, Unreadable> {
        let mut cursors = Vec::with_capacity(runs.len());
        for packs in runs.iter().rev().map(|run| run.packs_from(start)).filter(|packs| !packs.is_empty()) {
            let mut cursor = Cursor { packs, decoded: None, position: 0 };
            if cursor.key() < start {
                cursor.position = cursor.decode(source)?.rows_before(start);
            }
            cursors.push(cursor);
        }
        let mut merged = Self { source, cursors, current: 0 };
        merged.select();
        Ok(merged)
    }

    fn select(&mut self) {
        self.cursors.retain(|cursor| !cursor.packs.is_empty());
        let keys = self.cursors.iter().map(Cursor::key).enumerate();
        self.current = keys.min_by_key(|(_, key)| *key).map_or(0, |(at, _)| at);
    }

    /// The key of the current row. `None` at the end; then no other method may be called.
    pub(super) fn key(&self) -> Option<&[u8]> {
        self.cursors.get(self.current).map(Cursor::key)
    }

    /// Reads the current row.
    pub(super) fn row(&mut self) -> Result<(&[u8], Value<'_>), Unreadable> {
        let cursor = &mut self.cursors[self.current];
        let pack = &cursor.packs[0];
        let position = cursor.position;
        if pack.is_single() {
            return Ok((&pack.first, Value::Single(self.source.read(pack)?)));
        }
        let decoded = cursor.decode(self.source)?;
        Ok((decoded.key(position), decoded.value(position).map_or(Value::Tombstone, Value::Packed)))
    }

    /// The pack that begins with the current row, if no other run has a key between that row and the end of the pack.
    pub(super) fn whole_pack(&self) -> Option<&'r PackRef> {
        let cursor = self.cursors.get(self.current).filter(|cursor| cursor.position == 0)?;
        let pack = &cursor.packs[0];
        let is_apart = |(at, other): (usize, &Cursor<'_>)| at == self.current || pack.last() < other.key();
        (pack.rows == 1 || self.cursors.iter().enumerate().all(is_apart)).then_some(pack)
    }

    /// Moves to the next key.
    pub(super) fn next_row(&mut self) -> Result<(), Unreadable> {
        self.skip_older_versions()?;
        self.cursors[self.current].next_row(self.source)?;
        self.select();
        Ok(())
    }

    /// Moves past the [whole pack](Self::whole_pack).
    pub(super) fn next_pack(&mut self) -> Result<(), Unreadable> {
        self.skip_older_versions()?;
        self.cursors[self.current].next_pack();
        self.select();
        Ok(())
    }

    fn skip_older_versions(&mut self) -> Result<(), Unreadable> {
        let Some((current, older)) = self.cursors[self.current..].split_first_mut() else { return Ok(()) };
        let key = current.key();
        older.iter_mut().filter(|cursor| cursor.key() == key).try_for_each(|cursor| cursor.next_row(self.source))
    }
}
