//! The manifest: the one row that says how far the keys are packed, and what the last commit left to remove.

use std::collections::BTreeSet;

use bytes::Bytes;
use minicbor::{Decode, Encode};

use super::super::error::StoreError;
use super::super::rows::{KeyRange, RowStore};
use super::index::{Index, Run};
use super::keys;

#[derive(Debug, Clone, Encode, Decode)]
pub(super) struct Manifest {
    /// The keys from [`keys::FIRST_PACKED`] up to this one are packed. All other rows are rows of the engine.
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub(super) packed_end: Vec<u8>,
    /// The next number for a pack or a run. Packs from this number on belong to a commit that was not completed.
    #[n(1)]
    pub(super) next_number: u64,
    /// The number of runs, which reveals a missing one.
    #[n(2)]
    pub(super) runs: u64,
    /// Ranges of numbers, end exclusive, of the packs that the last commit made obsolete.
    #[n(3)]
    pub(super) obsolete: Vec<(u64, u64)>,
}

impl Manifest {
    /// Reads the manifest and the index. A store without a manifest is new, or has format 1.
    pub(super) fn read(rows: &RowStore) -> Result<(Self, Index), StoreError> {
        let manifest = match rows.get(keys::MANIFEST)? {
            Some(row) => decode(&row)?,
            None => {
                let packed_end = if rows.batches() == 0 { keys::END } else { keys::FIRST_PACKED };
                Self { packed_end: packed_end.to_vec(), next_number: 0, runs: 0, obsolete: Vec::new() }
            }
        };
        let runs = rows.scan(&keys::run(0), &keys::run(u64::MAX)).map(|row| decode::<Run>(&row?.1));
        let runs = runs.collect::<Result<Vec<_>, _>>()?;
        if runs.len() as u64 != manifest.runs {
            return Err(StoreError::corrupt(format!("its index has {} of {} runs", runs.len(), manifest.runs)));
        }
        Ok((manifest, Index::new(runs)))
    }

    pub(super) fn is_packed(&self, key: &[u8]) -> bool {
        keys::FIRST_PACKED <= key && *key < *self.packed_end
    }

    /// The rows of the engine that the last commit made obsolete. `packed_before` is the end of the packed keys before it.
    pub(super) fn obsolete_rows(&self, packed_before: &[u8]) -> Vec<KeyRange> {
        let packs = self.obsolete.iter().map(|(start, end)| (keys::pack(*start), keys::pack(*end)));
        let migrated = keys::without_reserved(packed_before, &self.packed_end);
        packs.chain(migrated.map(|(start, end)| (start.to_vec(), end.to_vec()))).collect()
    }

    /// All rows of the engine that a crash may have left behind.
    pub(super) fn leftover_rows(&self) -> Vec<KeyRange> {
        let mut ranges = self.obsolete_rows(keys::FIRST_PACKED);
        ranges.push((keys::pack(self.next_number), keys::pack(u64::MAX)));
        ranges
    }
}

/// Joins consecutive numbers to ranges, end exclusive.
pub(super) fn ranges(numbers: &BTreeSet<u64>) -> Vec<(u64, u64)> {
    let mut ranges: Vec<(u64, u64)> = Vec::new();
    for number in numbers {
        match ranges.last_mut() {
            Some((_, end)) if end == number => *end += 1,
            _ => ranges.push((*number, number + 1)),
        }
    }
    ranges
}

/// Encodes the manifest or a run.
pub(super) fn encode(value: &impl Encode<()>) -> Result<Bytes, StoreError> {
    Ok(minicbor::to_vec(value).map_err(std::io::Error::other)?.into())
}

fn decode<T: for<'b> Decode<'b, ()>>(row: &[u8]) -> Result<T, StoreError> {
    minicbor::decode(row).map_err(|error| StoreError::corrupt(format!("its index is malformed: {error}")))
}
