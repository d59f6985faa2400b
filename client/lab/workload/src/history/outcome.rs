//! The outcomes of calls.

use super::{Entry, Id};

/// The result for an entry to append.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Placed {
    /// The entry was appended.
    At {
        id: Id,
        /// Number of entries trimmed in the same command.
        trimmed: u64,
    },
    /// The idempotency key was used before, for the entry with this id. Nothing was appended.
    Before(Id),
    /// The entry was refused for this reason.
    Refused(String),
}

impl Placed {
    /// The id, if this call has appended the entry.
    pub fn id(&self) -> Option<Id> {
        match self {
            Placed::At { id, .. } => Some(*id),
            Placed::Before(_) | Placed::Refused(_) => None,
        }
    }
}

/// The result for an entry to delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Removed {
    /// The entry is not in the stream any more.
    Deleted,
    /// The entry did not exist; with an acknowledgement: it was not pending.
    NotFound,
    /// The entry remains, since a group refers to it. With an acknowledgement, it was acknowledged nevertheless.
    Referenced,
}

/// A pending entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pending {
    pub id: Id,
    /// The owner; `None` if the entry was released.
    pub consumer: Option<String>,
    /// Number of deliveries.
    pub deliveries: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// One result for each entry.
    Appended(Vec<Placed>),
    Read {
        /// In the order of the read.
        entries: Vec<Entry>,
        /// There may be more entries.
        more: bool,
    },
    Described {
        length: u64,
        /// The greatest id that the stream ever had.
        last_id: Id,
        /// Number of entries ever appended.
        added: u64,
        /// Log index of the last command that changed the stream.
        last_change: u64,
    },
    /// The consumer owns these entries.
    Delivered {
        entries: Vec<Entry>,
        /// Entries that are no longer in the stream.
        deleted: Vec<Id>,
    },
    /// Number of entries that were pending before.
    Acknowledged(u64),
    /// One result for each entry.
    Removed(Vec<Removed>),
    /// Number of trimmed entries.
    Trimmed(u64),
    /// Number of entries that were pending and are now without an owner.
    Released(u64),
    Pending {
        /// Ordered by id.
        entries: Vec<Pending>,
        /// There may be more entries.
        more: bool,
    },
    PendingCount {
        count: u64,
        /// Consumers with pending entries and their number, ordered by name.
        consumers: Vec<(String, u64)>,
    },
    /// `false` if there was nothing to do.
    Done(bool),
    /// An error that guarantees that nothing has changed.
    NothingChanged {
        /// Name in the error contract; empty if no node has given a reason.
        reason: String,
        /// The error message.
        text: String,
    },
    /// An error after which the outcome is unknown, or an abandoned call.
    Unknown(String),
}

impl Outcome {
    /// Whether the call certainly had no effect.
    pub fn had_no_effect(&self) -> bool {
        matches!(self, Outcome::NothingChanged { .. })
    }

    /// The number of entries that an acknowledgement found pending, if known.
    pub fn acknowledged(&self) -> Option<u64> {
        match self {
            Outcome::Acknowledged(count) => Some(*count),
            Outcome::Removed(removed) => {
                Some(removed.iter().filter(|removed| **removed != Removed::NotFound).count() as u64)
            }
            _ => None,
        }
    }
}
