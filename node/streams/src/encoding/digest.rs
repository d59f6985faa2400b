//! Hashes to compare replicas: one of the history, updated with every command, and one of the whole state, for tests.
//!
//! The hash of the history covers each proposal and a summary of its outcome: ids and numbers that show whether the
//! states are equal. It does not cover the outcome itself, so that a later version can add details to outcomes and
//! still have the same hash as older versions.

use bytes::Bytes;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use super::row::RowKey;
use crate::types::entry_id::EntryId;

/// The part of an outcome that the digest covers. What a reply adds must never change, or replicas of different
/// versions would disagree.
#[derive(Debug)]
pub(crate) struct Summary(Vec<u8>);

impl Summary {
    pub(crate) fn new() -> Self {
        // Sufficient for most commands.
        Self(Vec::with_capacity(64))
    }

    pub(crate) fn number(&mut self, number: u64) {
        self.0.extend_from_slice(&number.to_le_bytes());
    }

    pub(crate) fn id(&mut self, id: EntryId) {
        self.number(id.ms);
        self.number(id.seq);
    }

    /// Adds the number of ids and the ids.
    pub(crate) fn ids(&mut self, ids: &[EntryId]) {
        self.number(ids.len() as u64);
        ids.iter().for_each(|id| self.id(*id));
    }

    pub(crate) fn hash(&self) -> u64 {
        xxhash_rust::xxh3::xxh3_64(&self.0)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}

/// The next digest: a hash of the previous one, the log index, the proposal and the summary of its outcome. Proposal
/// and summary are hashed separately, so that their boundary is covered, too.
pub(crate) fn chain(previous: u128, index: u64, proposal: &[u8], Summary(outcome): &Summary) -> u128 {
    let mut link = [0; 56];
    let parts = [
        &previous.to_le_bytes()[..],
        &index.to_le_bytes(),
        &xxh3_128(proposal).to_le_bytes(),
        &xxh3_128(outcome).to_le_bytes(),
    ];
    let mut rest = &mut link[..];
    for part in parts {
        let (place, tail) = std::mem::take(&mut rest).split_at_mut(part.len());
        place.copy_from_slice(part);
        rest = tail;
    }
    xxh3_128(&link)
}

/// A hash of all keys and values, each with its length.
pub(crate) fn rows(rows: &[(RowKey, Bytes)]) -> u128 {
    let mut hash = Xxh3Default::new();
    for (key, value) in rows {
        for part in [key.as_bytes(), value] {
            hash.update(&(part.len() as u64).to_le_bytes());
            hash.update(part);
        }
    }
    hash.digest128()
}
