//! The options for entries that groups refer to (KEEPREF, DELREF, ACKED), and the result of a deletion.

use minicbor::{Decode, Encode};

/// What happens to the references that groups hold to an entry when it is deleted from the stream.
///
/// A group refers to an entry that it has not delivered yet, and to one that is pending.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum References {
    /// References are kept: a pending entry stays pending although it is deleted (KEEPREF).
    #[default]
    #[n(0)]
    Keep,
    /// References are deleted: the entry is no longer pending in any group (DELREF).
    #[n(1)]
    Delete,
    /// Entries that a group refers to are not deleted (ACKED).
    #[n(2)]
    Acked,
    /// Only in a retention that names no references: as `Acked` while the stream has groups, and as `Keep` otherwise.
    #[n(3)]
    Spare,
}

/// The result of deleting an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Removal {
    /// The entry was deleted.
    #[n(0)]
    Deleted,
    /// The entry did not exist.
    #[n(1)]
    NotFound,
    /// The entry was not deleted, because a group refers to it. Only with [`References::Acked`].
    #[n(2)]
    Referenced,
}

impl Removal {
    /// For the digest.
    pub(crate) fn number(self) -> u64 {
        match self {
            Removal::Deleted => 0,
            Removal::NotFound => 1,
            Removal::Referenced => 2,
        }
    }
}
