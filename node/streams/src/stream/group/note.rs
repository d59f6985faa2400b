//! What a group with a policy knows about a pending entry, besides its delivery.
//!
//! An entry that waits for another delivery is pending without a consumer, like one that XNACK has released. Its [`Note`] says what it
//! waits for. A delivered entry has a note only if it has an ordering key or a place, has failed before, has a copy, or was extended.

use minicbor::{Decode, Encode};

use super::policy::Class;
use super::turns::Place;
use crate::encoding::codec;
use crate::encoding::row::row_kind;
use crate::encoding::tracked::RowValue;
use crate::limits::KEPT_ENTRY_BYTES;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::names::ConsumerName;

/// The approximate size of a stored note besides its texts and fields.
const NOTE_BYTES: u64 = 24;
/// The approximate size of the place in a note.
const PLACE_BYTES: u64 = 32;

/// The reasons for failures that the server detects. They are stored in dead letters.
pub(crate) const LEASE_EXPIRED: &str = "lease expired";
pub(crate) const RELEASED: &str = "released";
pub(crate) const CONSUMER_DELETED: &str = "consumer deleted";
pub(crate) const CLAIMED: &str = "claimed while in flight";
pub(crate) const NO_DELIVERIES_LEFT: &str = "maximum deliveries reached";
pub(crate) const ENTRY_DELETED: &str = "entry deleted";
pub(crate) const EXPIRED: &str = "expired";
pub(crate) const INVALID_DEADLINE: &str = "invalid deadline";

row_kind! {
    15 "Note" NoteKey { group: u64, id: EntryId } => Note,
    [
        "stage", "key", "failure", "failure.consumer", "failure.reason", "failure.deliveries", "failure.is_repeated_loss",
        "failure.is_claim", "failure.is_wait", "copy", "place", "is_kept", "began_ms", "replay",
    ]
}

#[derive(Debug, Clone, Default, Encode, Decode)]
pub(crate) struct Note {
    #[n(0)]
    pub(crate) stage: Stage,
    /// See [`Class::key`].
    #[n(1)]
    pub(crate) key: Option<u64>,
    /// Why the last delivery failed; `None` if none has. It stays during the next delivery, for explanations.
    #[n(2)]
    pub(crate) failure: Option<Box<Failure>>,
    /// The fields of a redriven or trimmed entry. The stream may not have them, and the dead letter is deleted.
    #[n(3)]
    pub(crate) copy: Option<Fields>,
    /// With a place, the entry waits for its turn whenever it is ready.
    #[n(4)]
    pub(crate) place: Option<Place>,
    /// The copy was made by a trim.
    #[n(5)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(crate) is_kept: bool,
    /// When the present delivery began, in milliseconds of the state's clock, if its lease was extended.
    #[n(6)]
    pub(crate) began_ms: Option<u64>,
    #[n(7)]
    pub(crate) replay: Option<Replay>,
}

/// The group was [moved back](super::moves::replay) before an entry that is in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum Replay {
    /// The entry is after the position, or deferred.
    #[n(0)]
    Ahead,
    /// It waits as soon as its delivery ends.
    #[n(1)]
    Reached,
}

/// Of the pending entries with one ordering key, exactly one is not [`Stage::Held`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Stage {
    /// A consumer has the entry.
    #[default]
    #[n(0)]
    Delivered,
    /// The next reader gets it.
    #[n(1)]
    Ready,
    /// It becomes ready at this time, in milliseconds of the state's clock.
    #[n(2)]
    Backoff(#[n(0)] u64),
    /// It waits until the entries before it with the same ordering key are no longer pending.
    #[n(3)]
    Held,
    /// It waits for its append to the dead-letter stream.
    #[n(4)]
    Dead,
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct Failure {
    /// The last consumer, if the entry had one.
    #[n(0)]
    pub(crate) consumer: Option<ConsumerName>,
    #[n(1)]
    pub(crate) reason: String,
    /// The delivery count before the failure. XNACK can overwrite that of the pending entry.
    #[n(2)]
    pub(crate) deliveries: u64,
    /// Neither this failure nor the one before it was reported by its consumer.
    #[n(3)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(crate) is_repeated_loss: bool,
    /// A claim has ended the delivery. A consumer could give the same reason.
    #[n(4)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(crate) is_claim: bool,
    /// The delivery has not failed: its consumer has asked for a wait.
    #[n(5)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(crate) is_wait: bool,
}

impl Note {
    pub(crate) fn class(&self) -> Class {
        Class { key: self.key, place: self.place }
    }

    /// Returns true if the rules before 0.5.0 have made the entry pending ahead of its first delivery.
    pub(crate) fn is_undelivered(&self) -> bool {
        matches!(self.stage, Stage::Ready | Stage::Held)
            && (self.failure.is_none() && self.copy.is_none())
            && (self.key.is_some() || self.place.is_some())
    }

    pub(crate) fn is_redriven(&self) -> bool {
        self.copy.is_some() && !self.is_kept
    }

    /// Returns true if the entry is in a wait that its consumer has asked for, or back from one.
    pub(crate) fn can_expire(&self) -> bool {
        matches!(self.stage, Stage::Ready | Stage::Backoff(_)) && self.failure.as_ref().is_some_and(|it| it.is_wait)
    }

    /// Returns false if the note only records an earlier failure, a place or an extension.
    pub(super) fn needs_policy(&self) -> bool {
        self.stage != Stage::Delivered || self.key.is_some() || self.copy.is_some()
    }

    pub(super) fn failure_bytes(&self) -> u64 {
        let of_failure = |it: &Failure| it.reason.len() + it.consumer.as_ref().map_or(0, |name| name.as_bytes().len());
        self.failure.as_deref().map_or(0, of_failure) as u64
    }

    pub(super) fn copied_bytes(&self) -> u64 {
        self.copy.as_ref().map_or(0, |fields| KEPT_ENTRY_BYTES + fields.packed_len() as u64)
    }
}

impl RowValue for Note {
    fn stored_bytes(&self) -> u64 {
        NOTE_BYTES
            + self.place.map_or(0, |_| PLACE_BYTES)
            + self.failure_bytes()
            + self.copy.as_ref().map_or(0, Fields::stored_bytes)
    }
}
