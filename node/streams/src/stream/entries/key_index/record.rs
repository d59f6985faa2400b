//! The records and pages of a key index, and the positions of its sweep and its indexing.

use minicbor::{Decode, Encode};

use crate::encoding::row::KeyPart;
use crate::encoding::tracked::RowValue;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;

/// An entry that has the key field. The records of one key are adjacent, in the order of their ids.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct Record {
    #[n(0)]
    pub(super) key: KeyHash,
    #[n(1)]
    pub(super) id: EntryId,
}

impl KeyPart for Record {
    fn byte_len(&self) -> usize {
        32
    }

    fn put(&self, key: &mut Vec<u8>) {
        self.key.put(key);
        self.id.put(key);
    }

    fn take(rest: &mut &[u8]) -> Option<Record> {
        Some(Record { key: KeyHash::take(rest)?, id: EntryId::take(rest)? })
    }
}

/// What has happened to a record since the sweep has passed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Update {
    Added,
    Removed,
}

/// How far the sweep has come. It only grows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(super) struct Position {
    /// The number of complete passes over all records.
    #[n(0)]
    pub(super) pass: u64,
    /// The present pass has merged the updates before this record.
    #[n(1)]
    pub(super) next: Record,
}

impl Position {
    /// Where the sweep merges an update that is made at this position.
    pub(super) fn of_merge(self, record: Record) -> Position {
        Position { pass: self.pass + u64::from(record < self.next), next: record }
    }

    /// From where on all updates are merged that are made at this position.
    pub(super) fn after_a_pass(self) -> Position {
        Position { pass: self.pass + 1, ..self }
    }
}

/// How far an existing stream is indexed.
#[derive(Debug, Clone, Copy, Default, Encode, Decode)]
pub(crate) struct Indexing {
    /// The index has all entries up to this id, and no later ones.
    #[n(0)]
    pub(super) last_id: EntryId,
    /// The entries that were read so far. Some may be deleted by now.
    #[n(1)]
    pub(crate) entries: u64,
}

/// A page in the directory of the run.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct PageRow {
    #[n(0)]
    pub(super) number: u64,
}

impl PageRow {
    pub(super) fn id(self) -> EntryId {
        EntryId::new(0, self.number)
    }
}

impl RowValue for PageRow {
    fn stored_bytes(&self) -> u64 {
        size_of::<Self>() as u64
    }
}
