//! Refusals. A refusal is a result that is equal on every replica, in contrast to an error of one node.

use minicbor::{Decode, Decoder, Encode};

use super::capacity::CapacityLimit;
use super::cluster_limits::{ClusterLimit, ClusterLimits};
use super::entry_id::EntryId;
use super::names::{GroupName, StreamName};
use super::quota::QuotaReached;
use super::segment::SegmentRef;
use super::value_type::ValueType;

/// Nodes of other versions and the libraries recognise the refusal by this text, so it must not change.
const UNSUPPORTED: &str = "a member did not answer yet, or runs a version without";

/// Why a command was refused. A refused command changes nothing but the state's clock and the record of its session.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Encode, Decode)]
pub enum Refusal {
    /// A field has a value that is invalid in every state.
    #[n(0)]
    #[error("{field}: {problem}")]
    InvalidArgument {
        /// The field's name in the .proto file; a path if it is nested.
        #[n(0)]
        field: String,
        #[n(1)]
        problem: String,
    },
    /// A list, a count or an entry is too large.
    #[n(1)]
    #[error("{field} exceeds the limit of {}", show_limit(field, *.limit))]
    LimitExceeded {
        /// The field's name in the .proto file.
        #[n(0)]
        field: String,
        /// The maximum, in the unit of the field (bytes, ids, entries).
        #[n(1)]
        limit: u64,
    },
    /// The explicit id of a new entry is 0-0.
    #[n(2)]
    #[error("the id of an entry must be greater than 0-0")]
    IdZero,
    /// The id of a new entry is not greater than the stream's last id.
    #[n(3)]
    #[error("the id is not greater than the last id of the stream, {last_id}")]
    IdNotGreater {
        /// The stream's last id. Its entry may have been deleted.
        #[n(0)]
        last_id: EntryId,
    },
    /// The stream's last id is the greatest possible one.
    #[n(4)]
    #[error("the stream has used its last possible id")]
    IdExhausted,
    #[n(5)]
    #[error("stream {stream:?} does not exist")]
    StreamNotFound {
        #[n(0)]
        stream: StreamName,
    },
    /// The stream or its group does not exist.
    #[n(6)]
    #[error("stream {stream:?} or its group {group:?} does not exist")]
    GroupNotFound {
        #[n(0)]
        stream: StreamName,
        #[n(1)]
        group: GroupName,
    },
    #[n(7)]
    #[error("group {group:?} of stream {stream:?} exists already")]
    GroupExists {
        #[n(0)]
        stream: StreamName,
        #[n(1)]
        group: GroupName,
    },
    /// The session was never opened, was closed, or has expired.
    #[n(8)]
    #[error("session {session} is not open")]
    SessionNotFound {
        #[n(0)]
        session: u64,
    },
    /// The sequence was declared completed, or is too far ahead.
    #[n(9)]
    #[error("sequence {sequence} is outside the window that starts at {floor}")]
    SequenceOutOfWindow {
        #[n(0)]
        sequence: u64,
        /// The smallest sequence that the session accepts.
        #[n(1)]
        floor: u64,
    },
    /// The sequence was already used for another command.
    #[n(10)]
    #[error("sequence {sequence} was used for another command")]
    SequenceReused {
        /// 0 for a request key.
        #[n(0)]
        sequence: u64,
    },
    /// The node id belongs to a different data directory.
    #[n(11)]
    #[error("node {node_id} is registered with another incarnation; a node that lost its data needs a new id")]
    NodeIncarnationMismatch {
        #[n(0)]
        node_id: u64,
    },
    /// The new last id is too small.
    #[n(12)]
    #[error("the last id must not be smaller than {bound}, {id}")]
    LastIdTooSmall {
        #[n(0)]
        bound: LastIdBound,
        /// The id that `bound` refers to.
        #[n(1)]
        id: EntryId,
    },
    /// The new number of entries ever appended is smaller than the length of the stream.
    #[n(13)]
    #[error("entries_added must not be smaller than the length of the stream, {length}")]
    EntriesAddedTooSmall {
        #[n(0)]
        length: u64,
    },
    #[n(14)]
    #[error("entry {id} is not in stream {stream:?}")]
    EntryNotFound {
        #[n(0)]
        stream: StreamName,
        #[n(1)]
        id: EntryId,
    },
    /// The producer used the idempotency key for another entry.
    #[n(15)]
    #[error("the producer used this idempotency key for entry {id}")]
    IdempotencyConflict {
        /// The id of that entry.
        #[n(0)]
        id: EntryId,
    },
    /// A guard of a batch does not hold.
    #[n(16)]
    #[error("guard {guard} does not hold: {}", show_change(.last_change_index))]
    GuardFailed {
        /// The index of the guard, from 0.
        #[n(0)]
        guard: u32,
        /// The log index of the last command that changed the stream. `None`: there is no such stream.
        #[n(1)]
        last_change_index: Option<u64>,
    },
    /// An operation of a batch was refused, so none was applied.
    #[n(17)]
    #[error("operation {operation}: {refusal}")]
    OperationRefused {
        /// The index of the operation, from 0.
        #[n(0)]
        operation: u32,
        #[n(1)]
        #[cbor(decode_with = "decode_inner")]
        refusal: Box<Refusal>,
    },
    /// The users have changed since the permission for the command was checked, so it must be checked again.
    #[n(18)]
    #[error("the users were changed at log index {changed_at}, after the permission was checked")]
    UsersChanged {
        #[n(0)]
        changed_at: u64,
    },
    /// The key holds a value of another type than the command needs.
    #[n(19)]
    #[error("the key holds a value of the type {}", found.name())]
    WrongType {
        #[n(0)]
        found: ValueType,
    },
    /// The values take more memory than the limit allows, and the command could add to them.
    #[n(20)]
    #[error("the values have reached the limit on memory")]
    OutOfMemory,
    #[n(21)]
    #[error(transparent)]
    Value(#[n(0)] ValueError),
    /// The effects of scripts were computed from another state than the current one.
    #[n(22)]
    #[error("the state has changed since the command was prepared")]
    Outdated,
    /// The command exceeds a limit that an operator can raise.
    #[n(23)]
    #[error("{}", limit.describe(*value))]
    LimitReached {
        #[n(0)]
        limit: ClusterLimit,
        /// The value of the limit, in its unit.
        #[n(1)]
        value: u64,
    },
    /// A retried request has had its effect, but its session could not record the reply. Only the reply is missing.
    #[n(24)]
    #[error("it was done, but its reply was lost, and was too large to keep")]
    ReplyNotKept,
    /// The node or its cluster accepts no writes. No session records this. The servers replace the text by advice for the kind of
    /// the hold.
    #[n(25)]
    #[error("this node is held or a standby, and accepts no writes; `millstream cluster health` says why")]
    Held,
    /// The command needs entries that are only in the object store. No session records this: the node loads the segment, and
    /// repeats the command.
    #[n(26)]
    #[error("the entries are in the segment {}", .0.id)]
    Offloaded(#[n(0)] SegmentRef),
    /// The request has a new key, and no other key has expired to make room for it. This refusal is not recorded.
    #[n(27)]
    #[error(
        "the results of the request keys of the last 5 minutes have reached their limit, or this user's share of it; retry later, \
         or raise the limit with CONFIG SET request-keys-max-bytes"
    )]
    TooManyRequestKeys,
    /// A guard of a batch names another last id than the stream has.
    #[n(28)]
    #[error("guard {guard} does not hold: the last id of the stream is {last_id}")]
    LastIdDiffers {
        /// The index of the guard, from 0.
        #[n(0)]
        guard: u32,
        #[n(1)]
        last_id: EntryId,
    },
    /// A batch settles a delivery that its consumer does not have.
    #[n(29)]
    #[error(
        "the consumer does not have this delivery of {id}: its lease has ended, the entry was claimed or settled, or the group \
         was moved back"
    )]
    LeaseLost {
        #[n(0)]
        id: EntryId,
    },
    /// The stream has reached its [`Capacity`](crate::Capacity). A request key does not record this, so the client can retry with
    /// the same key. A session records it, so the retry needs a new sequence.
    #[n(30)]
    #[error("stream {stream:?} has reached its capacity of {value} {}", limit.describe())]
    StreamFull {
        #[n(0)]
        stream: StreamName,
        #[n(1)]
        limit: CapacityLimit,
        /// The value of the limit.
        #[n(2)]
        value: u64,
    },
    /// A claim has found idle entries in a paused group.
    #[n(31)]
    #[error("the group {group:?} of stream {stream:?} is paused; claim its entries after XGROUP RESUME")]
    GroupPaused {
        #[n(0)]
        stream: StreamName,
        #[n(1)]
        group: GroupName,
    },
    /// The command needs the key field of a stream that has none.
    #[n(32)]
    #[error("stream {stream:?} has no key field; set one with XKEYFIELD or `millstream key-field`")]
    NoKeyField {
        #[n(0)]
        stream: StreamName,
    },
    /// The stream had entries when it got its key field, and its index does not have all of them yet.
    #[n(33)]
    #[error("stream {stream:?} is being indexed by its key field: {indexed} of {length} entries are done; retry later")]
    Indexing {
        #[n(0)]
        stream: StreamName,
        #[n(1)]
        indexed: u64,
        #[n(2)]
        length: u64,
    },
    /// The condition of an append names another last id than its key has. Clients of Redis read the id from the end of the text.
    #[n(34)]
    #[error("the last id of the key is {last_id}")]
    KeyLastIdDiffers {
        /// 0-0 if the key has no entry.
        #[n(0)]
        last_id: EntryId,
    },
    /// The command would add to keys that have reached their [`Quota`](crate::Quota). It is recorded like [`Refusal::StreamFull`].
    #[n(35)]
    #[error("{0}")]
    QuotaReached(#[n(0)] Box<QuotaReached>),
    /// An append with a condition in a transaction is a duplicate, so the other writes of the transaction were stored with it.
    #[n(36)]
    #[error(
        "this transaction was stored before, when its conditional append got the id {first_id}; nothing was stored again"
    )]
    StoredBefore {
        #[n(0)]
        first_id: EntryId,
    },
}

impl ClusterLimits {
    /// The refusal of a command that exceeds a limit.
    pub fn refusal(&self, limit: ClusterLimit) -> Refusal {
        Refusal::LimitReached { limit, value: self.get(limit) }
    }

    pub(crate) fn check(&self, limit: ClusterLimit, value: u64) -> Result<(), Refusal> {
        if value <= self.get(limit) { Ok(()) } else { Err(self.refusal(limit)) }
    }
}

/// Why a command cannot work on the value that it has found. The texts are those of Redis.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error, Encode, Decode)]
#[cbor(index_only)]
pub enum ValueError {
    #[n(0)]
    #[error("no such key")]
    NoSuchKey,
    #[n(1)]
    #[error("value is not an integer or out of range")]
    NotAnInteger,
    #[n(2)]
    #[error("value is not a valid float")]
    NotAFloat,
    #[n(3)]
    #[error("hash value is not an integer")]
    FieldNotAnInteger,
    #[n(4)]
    #[error("hash value is not a float")]
    FieldNotAFloat,
    #[n(5)]
    #[error("increment or decrement would overflow")]
    Overflow,
    #[n(6)]
    #[error("increment would produce NaN or Infinity")]
    NotFinite,
    #[n(7)]
    #[error("resulting score is not a number (NaN)")]
    ScoreNotANumber,
    #[n(8)]
    #[error("index out of range")]
    IndexOutOfRange,
    #[n(9)]
    #[error("string exceeds maximum allowed size (proto-max-bulk-len)")]
    StringTooLong,
    #[n(10)]
    #[error("invalid expire time")]
    InvalidExpiry,
    #[n(11)]
    #[error("the reply is too large in Millstream; ask for fewer elements, or outside of a transaction")]
    ReplyTooLarge,
    #[n(12)]
    #[error("must be exactly 16 hexadecimal characters")]
    InvalidDigest,
    #[n(13)]
    #[error("Key should be of string type if conditions are specified")]
    NotAString,
}

impl From<ValueError> for Refusal {
    fn from(error: ValueError) -> Refusal {
        Refusal::Value(error)
    }
}

/// What a stream's last id must not be smaller than.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum LastIdBound {
    /// The greatest deleted id given in the same command.
    #[n(0)]
    GivenMaxDeletedId,
    /// The greatest deleted id of the stream.
    #[n(1)]
    MaxDeletedId,
    #[n(2)]
    LastEntry,
}

impl std::fmt::Display for LastIdBound {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            LastIdBound::GivenMaxDeletedId => "the greatest deleted id given with it",
            LastIdBound::MaxDeletedId => "the greatest deleted id of the stream",
            LastIdBound::LastEntry => "the id of the last entry",
        })
    }
}

const OPERATION_REFUSED: u32 = 17;

/// Decodes a refusal that contains no other: decoding is recursive, and damaged bytes could nest without limit.
fn decode_inner<C>(d: &mut Decoder<'_>, context: &mut C) -> Result<Box<Refusal>, minicbor::decode::Error> {
    let mut inner = d.clone();
    inner.array()?;
    if inner.u32()? == OPERATION_REFUSED {
        return Err(minicbor::decode::Error::message("too many nested refusals"));
    }
    d.decode_with(context)
}

/// Durations and sizes get their units.
fn show_limit(field: &str, limit: u64) -> String {
    const DAY_MS: u64 = 86_400_000;
    if field.ends_with("_ms") && DAY_MS < limit && limit.is_multiple_of(DAY_MS) {
        format!("{} days", limit / DAY_MS)
    } else if field.ends_with("_ms") {
        format!("{limit} ms")
    } else if field.ends_with("_s") {
        format!("{limit} s")
    } else if field.contains("bytes") && limit.is_multiple_of(1 << 20) {
        format!("{} MiB", limit >> 20)
    } else if ["field", "key", "reason", "pattern", "prefix"].iter().any(|name| field.ends_with(name)) {
        format!("{limit} bytes")
    } else {
        limit.to_string()
    }
}

fn show_change(last_change_index: &Option<u64>) -> String {
    match last_change_index {
        Some(index) => format!("the stream was changed at log index {index}"),
        None => "there is no such stream".to_owned(),
    }
}

impl Refusal {
    /// The variant's number in the encoding.
    pub(crate) fn number(&self) -> u32 {
        let encoded = minicbor::to_vec(self).unwrap_or_default();
        let mut d = Decoder::new(&encoded);
        // An enum is encoded as an array that starts with the number of the variant.
        d.array().and_then(|_| d.u32()).unwrap_or(u32::MAX)
    }

    /// The refusal of a command that needs this feature level, before the cluster has it. It is no variant of its own, because
    /// every member must be able to decode it.
    pub fn unsupported(level: u32) -> Refusal {
        Refusal::invalid("command", format!("{UNSUPPORTED} this command (feature level {level})"))
    }

    /// Returns true for a refusal from [`Refusal::unsupported`].
    pub fn is_unsupported(&self) -> bool {
        matches!(self, Refusal::InvalidArgument { problem, .. } if problem.starts_with(UNSUPPORTED))
    }

    /// Describes an operation that could not return or examine all that it should. Sessions store it, so its form must not change.
    pub fn incomplete() -> Refusal {
        Refusal::invalid("transaction", "it returns or examines too many entries for Millstream; use a smaller COUNT")
    }

    /// Returns true for [`Refusal::incomplete`].
    pub fn is_incomplete(&self) -> bool {
        matches!(self, Refusal::InvalidArgument { field, .. } if field == "transaction")
    }

    /// Returns true for a full stream or a quota. Clients repeat such a request until there is room.
    pub(crate) fn lacks_room(&self) -> bool {
        matches!(self, Refusal::StreamFull { .. } | Refusal::QuotaReached(_))
    }

    pub fn invalid(field: &str, problem: impl Into<String>) -> Refusal {
        Refusal::InvalidArgument { field: field.to_owned(), problem: problem.into() }
    }

    pub(crate) fn group_not_found(stream: &StreamName, group: &GroupName) -> Refusal {
        Refusal::GroupNotFound { stream: stream.clone(), group: group.clone() }
    }

    pub(crate) fn check_limit(field: &str, value: u64, limit: u64) -> Result<(), Refusal> {
        if value <= limit { Ok(()) } else { Err(Refusal::LimitExceeded { field: field.to_owned(), limit }) }
    }
}
