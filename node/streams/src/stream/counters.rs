//! How far a group has read: Redis's rules for `entries_read` and `lag`, which do not read entries.
//!
//! The state machine could count the entries after a group's position exactly. It does not, because Redis's results are
//! part of the contract, including `null`: clients must get what Redis returns.

use minicbor::{Decode, Encode};

use crate::limits::ENTRIES_ADDED_MAX;
use crate::types::entry_id::EntryId;

/// The counters of a stream. All except the first id are in its head row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct Counters {
    #[n(0)]
    pub(crate) length: u64,
    /// The last generated or given id; 0-0 at first. Deletion does not lower it.
    #[n(1)]
    pub(crate) last_id: EntryId,
    /// The greatest id that was deleted by id; 0-0 at first. Trimming does not count.
    #[n(2)]
    pub(crate) max_deleted_id: EntryId,
    /// Number of entries ever appended.
    #[n(3)]
    pub(crate) entries_added: u64,
    /// Bytes of the entries in the stream.
    #[n(4)]
    pub(crate) bytes: u64,
    /// Number of block bodies ever created, from which each gets a unique version.
    #[n(5)]
    pub(crate) bodies: u64,
    /// The smallest id in the stream; 0-0 if it is empty. Derived from the blocks.
    #[cbor(skip)]
    pub(crate) first_id: EntryId,
}

impl Counters {
    /// Whether an entry after `after` may have been deleted, so that counting from there would be wrong.
    fn tombstones_after(&self, after: EntryId) -> bool {
        self.length > 0 && !self.max_deleted_id.is_zero() && after <= self.max_deleted_id
    }

    /// The position of `id` among all entries ever appended, from 1; `None` if unknown.
    fn estimate(&self, id: EntryId) -> Option<u64> {
        if self.entries_added == 0 {
            return Some(0);
        }
        if self.length == 0 && id <= self.last_id {
            return Some(self.entries_added);
        }
        if !id.is_zero() && id < self.max_deleted_id {
            return None;
        }
        if id == self.last_id {
            return Some(self.entries_added);
        }
        if id > self.last_id {
            return None;
        }
        let gapless = self.max_deleted_id.is_zero() || self.max_deleted_id < self.first_id;
        let before_first = self.entries_added.saturating_sub(self.length);
        match id.cmp(&self.first_id) {
            std::cmp::Ordering::Less if gapless => Some(before_first),
            std::cmp::Ordering::Equal if gapless => Some(before_first + 1),
            _ => None,
        }
    }

    /// The new `entries_read` of a group at `position` after it has read the entry `id`.
    pub(crate) fn entries_read_after(&self, entries_read: Option<u64>, position: EntryId, id: EntryId) -> Option<u64> {
        match entries_read {
            Some(read) if position >= self.first_id && !self.tombstones_after(position) => {
                Some(read.saturating_add(1).min(ENTRIES_ADDED_MAX))
            }
            _ if self.entries_added > 0 => self.estimate(id),
            unchanged => unchanged,
        }
    }

    /// Limits the `entries_read` of a group to the number of entries ever appended: otherwise its lag would be
    /// negative.
    pub(crate) fn cap_entries_read(&self, entries_read: Option<u64>) -> Option<u64> {
        entries_read.map(|read| read.min(self.entries_added))
    }

    /// Number of entries not yet delivered to a group at `position`; `None` if unknown.
    pub(crate) fn lag(&self, entries_read: Option<u64>, position: EntryId) -> Option<u64> {
        if self.entries_added == 0 || self.length == 0 {
            return Some(0);
        }
        if position < self.first_id && self.max_deleted_id < self.first_id {
            return Some(self.length);
        }
        match entries_read {
            Some(read) if !self.tombstones_after(position) => Some(self.entries_added.saturating_sub(read)),
            _ => Some(self.entries_added.saturating_sub(self.estimate(position)?)),
        }
    }
}
