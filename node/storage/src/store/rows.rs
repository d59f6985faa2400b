//! Stores rows in an engine, with checksums, and with large values split into pieces.
//!
//! ```text
//! key    row key with 00 written as 00 ff, 00 00, number of the piece u32 big-endian
//! value  piece 0: crc32c u32 (of row key, then all that follows), pieces u32, length u32, first bytes
//!        others:  more bytes
//! ```
//! The escaped keys have the order of the row keys, and the pieces of a row are adjacent. The checksum covers the key,
//! so a value under a wrong key does not verify.
//!
//! Each batch also stores its number under the raw key 00, which comes before all others: crc32c u32, number u64.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::RwLock;

use super::error::StoreError;
use super::state_store::{Batch, Reusable, Rows};

/// Bytes of a value per piece: 24 KiB. sled keeps up to 16 values in a leaf, and moves a leaf that is larger than a
/// quarter of a segment out of its log. With 24 KiB a leaf stays far below that limit, which is 2 MiB with our
/// segments.
pub(super) const PIECE_BYTES: usize = 24 << 10;

const HEADER: usize = 12;
const NUMBER_KEY: &[u8] = &[0];

/// A range of keys, end exclusive.
pub(super) type KeyRange = (Vec<u8>, Vec<u8>);

/// Pieces to write (`Some`) and to delete (`None`), by raw key. They are made while the engine takes them, so that a
/// checkpoint is not in memory twice.
pub(super) type RawBatch = Box<dyn Iterator<Item = RawPiece>>;
pub(super) type RawPiece = (Vec<u8>, Option<Bytes>);

/// A piece to write. It shares the memory of its row until the engine needs the whole value.
pub(super) struct Piece {
    pub(super) key: Vec<u8>,
    header: Option<[u8; HEADER]>,
    data: Bytes,
}

impl Piece {
    /// The value for the engine. It is not empty.
    pub(super) fn value(&self) -> Bytes {
        self.header.map_or_else(|| self.data.clone(), |header| [&header[..], &self.data].concat().into())
    }

    /// The length of that value.
    pub(super) fn bytes(&self) -> usize {
        self.header.map_or(0, |header| header.len()) + self.data.len()
    }

    pub(super) fn into_raw(self) -> RawPiece {
        let value = self.value();
        (self.key, Some(value))
    }
}

/// What to delete in addition when a batch changes a piece: a range of raw keys, end exclusive. The arguments are the raw
/// key, the value that is replaced or deleted, and the new one.
pub(super) type Obsolete = fn(&[u8], &[u8], Option<&[u8]>) -> Option<KeyRange>;

/// The stored lengths of all packs, in bytes.
pub(super) type RowLengths<'a> = &'a mut dyn Iterator<Item = u64>;

/// An engine. Keys have at most a few KiB. Values are not empty, and have at most a little more than [`PIECE_BYTES`].
pub(super) trait RawStore: Send + Sync + 'static {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError>;
    fn scan(&self, start: Vec<u8>, end: Vec<u8>) -> Rows<'_>;
    /// Writes the whole batch, and deletes what `obsolete` returns for the pieces that it changes, or does nothing. It
    /// may be written as late as in [`Self::sync`].
    fn apply(&self, batch: RawBatch, obsolete: Obsolete) -> Result<(), StoreError>;
    /// Writes pieces with new keys in ascending order. This need not be atomic, but a crash must not lose
    /// them and keep a later batch.
    fn add(&self, pieces: Vec<Piece>) -> Result<(), StoreError>;
    /// Deletes all keys in these ranges. This need not be atomic.
    fn remove(&self, ranges: Vec<KeyRange>) -> Result<(), StoreError>;
    /// Returns when all changes are on stable storage.
    fn sync(&self) -> Result<(), StoreError>;
    /// Bytes that the files of the engine take on disk.
    fn disk_bytes(&self) -> Result<u64, StoreError>;
    /// The reusable part of those bytes. `row_lengths` is `None` if the rows are not packed.
    fn reusable(&self, _row_lengths: Option<RowLengths<'_>>) -> Result<Reusable, StoreError> {
        Ok(Reusable::default())
    }
    /// See [`StateStore::reclaim`](super::StateStore::reclaim). No other write may run meanwhile.
    fn reclaim(&self) -> Result<bool, StoreError> {
        Ok(false)
    }
}

pub(super) struct RowStore {
    engine: Box<dyn RawStore>,
    /// Locked for writing while pieces change. A reader that finds inconsistent pieces reads them again with a read lock.
    pieces: RwLock<()>,
    /// The number of the last batch.
    batches: AtomicU64,
}

impl RowStore {
    pub(super) fn open(engine: Box<dyn RawStore>) -> Result<Self, StoreError> {
        let number = read_number(&*engine)?;
        Ok(Self { engine, pieces: RwLock::new(()), batches: AtomicU64::new(number) })
    }

    /// The number of the last batch.
    pub(super) fn batches(&self) -> u64 {
        self.batches.load(Ordering::Acquire)
    }

    fn read(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let Some(first) = self.engine.get(&piece_key(key, 0))? else { return Ok(None) };
        let header = Header::read(key, &first)?;
        if header.pieces == 1 {
            return header.verify(key, first.slice(HEADER..)).map(Some);
        }
        let mut value = Vec::with_capacity(first.len());
        value.extend_from_slice(&first[HEADER..]);
        for piece in 1..header.pieces {
            let more = self.engine.get(&piece_key(key, piece))?;
            value.extend_from_slice(&more.ok_or_else(|| damaged(key, "a piece is missing"))?);
        }
        header.verify(key, value.into()).map(Some)
    }

    /// The value of a row, verified.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match self.read(key) {
            Err(StoreError::Corrupt { .. }) => {
                // The pieces may have been replaced between two reads.
                let _unchanged = self.pieces.read();
                self.read(key)
            }
            result => result,
        }
    }

    /// The rows of `start..end`, verified, in the order of their keys.
    pub(super) fn scan(
        &self,
        start: &[u8],
        end: &[u8],
    ) -> impl Iterator<Item = Result<(Vec<u8>, Bytes), ScanError>> + use<'_> {
        let mut previous: Option<Vec<u8>> = None;
        self.engine.scan(piece_key(start, 0), piece_key(end, 0)).filter_map(move |piece| {
            let (raw_key, value) = match piece {
                Ok(piece) => piece,
                Err(error) => return Some(Err(ScanError { key: None, error })),
            };
            let Some((key, piece)) = row_key(&raw_key) else {
                let error = StoreError::corrupt(format!("a key of {} bytes is invalid", raw_key.len()));
                return Some(Err(ScanError { key: None, error }));
            };
            let whole = match (piece, Header::read(&key, &value)) {
                (0, Ok(header)) if header.pieces == 1 => header.verify(&key, value.slice(HEADER..)).map(Some),
                (0, Err(error)) => Err(error),
                _ if previous.as_ref() == Some(&key) => return None,
                _ => {
                    previous = Some(key.clone());
                    self.get_scanned(&key, &raw_key)
                }
            };
            match whole {
                Ok(value) => value.map(|value| Ok((key, value))),
                Err(error) => Some(Err(ScanError { key: Some(key), error })),
            }
        })
    }

    /// Reads a row of which a scan has found the piece `raw_key`. `None` if it was deleted during the scan.
    fn get_scanned(&self, key: &[u8], raw_key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let _unchanged = self.pieces.read();
        match self.read(key)? {
            None if self.engine.get(raw_key)?.is_some() => Err(damaged(key, "its first piece is missing")),
            value => Ok(value),
        }
    }

    /// Writes rows of less than 4 GiB, whose keys are new and ascending. A crash before the next commit may leave any of
    /// their pieces.
    pub(super) fn add(&self, rows: Vec<(Vec<u8>, Bytes)>) -> Result<(), StoreError> {
        self.engine.add(rows.iter().flat_map(|(key, value)| pieces_of(key, value.clone())).collect())
    }

    /// Removes all rows in these ranges. A crash may leave any of their pieces.
    pub(super) fn remove(&self, ranges: Vec<KeyRange>) -> Result<(), StoreError> {
        if ranges.is_empty() {
            return Ok(());
        }
        self.engine.remove(ranges.iter().map(|(start, end)| (piece_key(start, 0), piece_key(end, 0))).collect())?;
        self.engine.sync()
    }

    /// Writes the whole batch or nothing, and syncs. Its values are shorter than 4 GiB.
    pub(super) fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        let raw = last_values(batch).into_iter().flat_map(|(key, value)| match value {
            // With all further pieces (`obsolete_pieces`).
            None => vec![(piece_key(&key, 0), None)],
            Some(value) => pieces_of(&key, value).map(Piece::into_raw).collect(),
        });
        let number = self.batches.load(Ordering::Acquire) + 1;
        let crc = crc32c::crc32c(&number.to_le_bytes());
        let numbered = [&crc.to_le_bytes()[..], &number.to_le_bytes()].concat();
        let raw = Box::new(raw.chain([(NUMBER_KEY.to_vec(), Some(numbered.into()))]));
        {
            let _changing = self.pieces.write();
            self.engine.apply(raw, obsolete_pieces)?;
        }
        self.engine.sync()?;
        self.batches.store(number, Ordering::Release);
        Ok(())
    }

    pub(super) fn disk_bytes(&self) -> Result<u64, StoreError> {
        self.engine.disk_bytes()
    }

    pub(super) fn reusable(&self, row_lengths: Option<RowLengths<'_>>) -> Result<Reusable, StoreError> {
        self.engine.reusable(row_lengths)
    }

    pub(super) fn reclaim(&self) -> Result<bool, StoreError> {
        self.engine.reclaim()
    }
}

/// A row that a scan could not read.
pub(super) struct ScanError {
    /// `None` if the key is unknown, too.
    pub(super) key: Option<Vec<u8>>,
    pub(super) error: StoreError,
}

impl From<ScanError> for StoreError {
    fn from(failed: ScanError) -> Self {
        failed.error
    }
}

/// The number of the last batch. 0 if there was none.
fn read_number(engine: &dyn RawStore) -> Result<u64, StoreError> {
    match engine.get(NUMBER_KEY)?.as_deref().map(<[u8; HEADER]>::try_from) {
        None => Ok(0),
        Some(Ok([a, b, c, d, number @ ..])) if u32::from_le_bytes([a, b, c, d]) == crc32c::crc32c(&number) => {
            Ok(u64::from_le_bytes(number))
        }
        Some(_) => Err(StoreError::corrupt("the number of its last batch does not verify")),
    }
}

/// The header in piece 0.
struct Header {
    crc: u32,
    pieces: u32,
    length: u32,
}

impl Header {
    fn read(key: &[u8], piece: &[u8]) -> Result<Self, StoreError> {
        let number = |at: usize| piece.get(at..at + 4)?.try_into().ok().map(u32::from_le_bytes);
        match (number(0), number(4), number(8)) {
            (Some(crc), Some(pieces), Some(length)) if 0 < pieces => Ok(Self { crc, pieces, length }),
            _ => Err(damaged(key, "it is truncated")),
        }
    }

    fn verify(&self, key: &[u8], value: Bytes) -> Result<Bytes, StoreError> {
        if value.len() == self.length as usize && self.crc == checksum(key, self.pieces, &value) {
            return Ok(value);
        }
        Err(damaged(key, "its checksum does not match"))
    }
}

fn checksum(key: &[u8], pieces: u32, value: &[u8]) -> u32 {
    let crc = crc32c::crc32c_append(crc32c::crc32c(key), &pieces.to_le_bytes());
    crc32c::crc32c_append(crc32c::crc32c_append(crc, &(value.len() as u32).to_le_bytes()), value)
}

/// Sorts a batch by key, because engines work faster then, and removes all but the last value for a key, whose pieces must
/// not remain.
pub(super) fn last_values(mut batch: Batch) -> Batch {
    // Stable, and fast for the sorted parts of which a batch consists.
    batch.sort_by(|(a, _), (b, _)| a.cmp(b));
    batch.dedup_by(|later, earlier| {
        let is_same = later.0 == earlier.0;
        if is_same {
            earlier.1 = later.1.take();
        }
        is_same
    });
    batch
}

/// The pieces of a row that remain when its first piece is replaced by that of a shorter row, or deleted.
fn obsolete_pieces(raw_key: &[u8], before: &[u8], after: Option<&[u8]>) -> Option<KeyRange> {
    let row = raw_key.strip_suffix(&[0; 4]).filter(|row| row.ends_with(&[0, 0]))?;
    // A row that is damaged may have any number of pieces.
    let pieces = |first: &[u8]| Header::read(row, first).map_or(u32::MAX, |header| header.pieces);
    let from = after.map_or(1, pieces);
    (from < pieces(before)).then(|| ([row, &from.to_be_bytes()].concat(), [row, &[0xff; 4]].concat()))
}

/// The pieces of a row of less than 4 GiB.
fn pieces_of(key: &[u8], value: Bytes) -> impl Iterator<Item = Piece> {
    let pieces = value.len().div_ceil(PIECE_BYTES).max(1) as u32;
    let mut header = [0; HEADER];
    let numbers = [checksum(key, pieces, &value), pieces, value.len() as u32];
    header.copy_from_slice(numbers.map(u32::to_le_bytes).as_flattened());
    (0..pieces).map(move |piece| {
        let start = piece as usize * PIECE_BYTES;
        let data = value.slice(start..value.len().min(start + PIECE_BYTES));
        Piece { key: piece_key(key, piece), header: (piece == 0).then_some(header), data }
    })
}

fn piece_key(key: &[u8], piece: u32) -> Vec<u8> {
    // Numbers in keys consist mostly of zeros.
    let zeros = key.iter().filter(|byte| **byte == 0).count();
    let mut raw = Vec::with_capacity(key.len() + zeros + 6);
    for byte in key {
        raw.push(*byte);
        if *byte == 0 {
            raw.push(0xff);
        }
    }
    raw.extend_from_slice(&[0, 0]);
    raw.extend_from_slice(&piece.to_be_bytes());
    raw
}

fn row_key(raw: &[u8]) -> Option<(Vec<u8>, u32)> {
    let (escaped, piece) = raw.split_last_chunk::<4>()?;
    let escaped = escaped.strip_suffix(&[0, 0])?;
    let mut key = Vec::with_capacity(escaped.len());
    let mut bytes = escaped.iter();
    while let Some(byte) = bytes.next() {
        key.push(*byte);
        if *byte == 0 && bytes.next() != Some(&0xff) {
            return None;
        }
    }
    Some((key, u32::from_be_bytes(*piece)))
}

fn damaged(key: &[u8], what: &str) -> StoreError {
    let shown: String = key.iter().take(64).map(|byte| byte.escape_ascii().to_string()).collect();
    StoreError::corrupt(format!("row \"{shown}\": {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raw_keys_keep_the_order_of_row_keys() {
        let keys: [&[u8]; 9] = [b"", b"\0", b"\0\0", b"\0\x01", b"\0\xff", b"\x01", b"a", b"a\0", b"a\0\0"];
        for pair in keys.windows(2) {
            assert!(piece_key(pair[0], 0) < piece_key(pair[0], 7));
            assert!(piece_key(pair[0], u32::MAX) < piece_key(pair[1], 0), "{pair:?}");
        }
        for key in keys {
            assert_eq!(row_key(&piece_key(key, 5)), Some((key.to_vec(), 5)));
        }
        assert_eq!(row_key(b"abc"), None);
    }
}
