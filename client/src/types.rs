//! Types that several calls share, and their conversion from and to protobuf.

use std::time::Duration;

use bytes::Bytes;
use millstream_proto::v1 as pb;

use crate::{EntryId, Receipt};

/// One entry of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The id, unique in the stream.
    pub id: EntryId,
    /// Names and values in the order of the append, with duplicates. Empty if only ids were requested.
    pub fields: Vec<(Bytes, Bytes)>,
}

impl Entry {
    /// The value of the first field with this name.
    pub fn get(&self, name: impl AsRef<[u8]>) -> Option<&Bytes> {
        self.fields.iter().find(|(field, _)| field == name.as_ref()).map(|(_, value)| value)
    }

    pub(crate) fn from_message(message: pb::Entry) -> Self {
        entry(message)
    }
}

/// The consistency of reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Freshness {
    /// Linearizable: the result includes every command acknowledged before the call. Costs a round trip between nodes.
    #[default]
    Linearizable,
    /// The result is the state of the node that answers, which may be behind.
    Local,
    /// As `Local`, but including the command of this receipt, to read one's own writes.
    AtLeast(Receipt),
}

impl Freshness {
    /// Whether any node can answer as well as the leader.
    pub(crate) fn any_node(self) -> bool {
        self != Freshness::Linearizable
    }
}

impl From<Freshness> for pb::ReadOptions {
    fn from(freshness: Freshness) -> Self {
        let (consistency, min_applied_index) = match freshness {
            Freshness::Linearizable => (pb::Consistency::Linearizable, 0),
            Freshness::Local => (pb::Consistency::Local, 0),
            Freshness::AtLeast(receipt) => (pb::Consistency::Local, receipt.log_index),
        };
        Self { consistency: consistency.into(), min_applied_index }
    }
}

/// What to do with the references of consumer groups to an entry that is removed from its stream. A group refers to
/// entries that are pending or not delivered yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum References {
    /// Not named. A [`Retention`](crate::Retention) then keeps its present references, and a new one spares the entries that a group
    /// still needs. In a trim or a deletion, this is `Keep`.
    #[default]
    Unspecified,
    /// Keep them: the entry stays pending without being in the stream (KEEPREF).
    Keep,
    /// Remove them: the entry is no longer pending in any group (DELREF).
    Delete,
    /// Do not remove entries that a group refers to (ACKED).
    Acked,
}

impl References {
    pub(crate) fn from_number(number: i32) -> Self {
        pb::References::try_from(number).unwrap_or_default().into()
    }

    pub(crate) fn into_number(self) -> i32 {
        pb::References::from(self).into()
    }
}

impl From<References> for pb::References {
    fn from(references: References) -> Self {
        match references {
            References::Unspecified => Self::Unspecified,
            References::Keep => Self::Keep,
            References::Delete => Self::Delete,
            References::Acked => Self::Acked,
        }
    }
}

impl From<pb::References> for References {
    fn from(references: pb::References) -> Self {
        match references {
            pb::References::Unspecified => Self::Unspecified,
            pb::References::Keep => Self::Keep,
            pb::References::Delete => Self::Delete,
            pb::References::Acked => Self::Acked,
        }
    }
}

/// The position from which a group receives new entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupPosition {
    /// After this id. 0-0 is before the first entry.
    After(EntryId),
    /// After the last entry (`$`).
    End,
}

impl From<GroupPosition> for pb::GroupPosition {
    fn from(position: GroupPosition) -> Self {
        let position = match position {
            GroupPosition::After(id) => pb::group_position::Position::After(to_id(id)),
            GroupPosition::End => pb::group_position::Position::End(true),
        };
        Self { position: Some(position) }
    }
}

/// The result of removing an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Removal {
    /// The entry is no longer in the stream.
    Deleted,
    /// There is no such entry. For [`Client::ack_and_delete`](crate::Client::ack_and_delete): the entry was not
    /// pending, and nothing was changed.
    NotFound,
    /// The entry was kept because a group refers to it. For [`Client::ack_and_delete`](crate::Client::ack_and_delete):
    /// it was acknowledged.
    Referenced,
    /// A result of a newer server that this version does not know.
    Unknown,
}

impl Removal {
    pub(crate) fn from_number(number: i32) -> Self {
        pb::Removal::try_from(number).unwrap_or_default().into()
    }
}

impl From<pb::Removal> for Removal {
    fn from(removal: pb::Removal) -> Self {
        match removal {
            pb::Removal::Deleted => Self::Deleted,
            pb::Removal::NotFound => Self::NotFound,
            pb::Removal::Referenced => Self::Referenced,
            pb::Removal::Unspecified => Self::Unknown,
        }
    }
}

/// Which of the oldest entries of a stream to remove.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Trim(pb::TrimPolicy);

impl Trim {
    /// Keeps at most this many entries.
    pub fn max_length(entries: u64) -> Self {
        Self::new(pb::trim_policy::Threshold::MaxLength(entries))
    }

    /// Removes entries whose id is smaller than this.
    pub fn min_id(id: EntryId) -> Self {
        Self::new(pb::trim_policy::Threshold::MinId(to_id(id)))
    }

    /// Removes only whole blocks of entries (`~`). This is faster and never removes more than exact trimming. Unless
    /// references are kept, entries are removed individually, as by exact trimming.
    pub fn approximate(mut self) -> Self {
        self.0.precision = pb::TrimPrecision::Approximate.into();
        self
    }

    /// Removes at most this many entries. Only with [`approximate`](Self::approximate). Default: 10,000; 0 is no limit.
    pub fn limit(mut self, entries: u64) -> Self {
        self.0.limit = Some(entries);
        self
    }

    /// What to do with consumer groups' references to the entries. Default: [`References::Keep`]. With
    /// [`References::Acked`], entries that groups refer to are skipped; a trim scans at most 10,000 entries, as part of
    /// an append 1,000.
    pub fn references(mut self, references: References) -> Self {
        self.0.references = pb::References::from(references).into();
        self
    }

    fn new(threshold: pb::trim_policy::Threshold) -> Self {
        let precision = pb::TrimPrecision::Exact.into();
        let references = pb::References::Keep.into();
        Self(pb::TrimPolicy { threshold: Some(threshold), precision, limit: None, references })
    }
}

impl From<Trim> for pb::TrimPolicy {
    fn from(trim: Trim) -> Self {
        trim.0
    }
}

/// A protobuf response that is converted to a type of this library.
pub(crate) trait Response {
    type Value;
    fn value(self) -> Self::Value;
}

impl EntryId {
    pub(crate) fn from_message(id: pb::EntryId) -> Self {
        Self::new(id.ms, id.seq)
    }

    pub(crate) fn into_message(self) -> pb::EntryId {
        to_id(self)
    }
}

pub(crate) fn to_id(id: EntryId) -> pb::EntryId {
    pb::EntryId { ms: id.ms, seq: id.seq }
}

/// A missing id is 0-0, as a missing number is 0.
pub(crate) fn id(id: Option<pb::EntryId>) -> EntryId {
    id.map_or(EntryId::MIN, EntryId::from_message)
}

pub(crate) fn to_ids(ids: impl IntoIterator<Item = EntryId>) -> Vec<pb::EntryId> {
    ids.into_iter().map(to_id).collect()
}

/// Saturates.
pub(crate) fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Rounds up to whole seconds.
pub(crate) fn seconds(duration: Duration) -> u32 {
    u32::try_from(duration.as_nanos().div_ceil(1_000_000_000)).unwrap_or(u32::MAX)
}

pub(crate) fn from_seconds(seconds: u32) -> Duration {
    Duration::from_secs(seconds.into())
}

pub(crate) fn receipt(receipt: Option<pb::Receipt>) -> Receipt {
    Receipt::from_message(receipt.unwrap_or_default())
}

pub(crate) fn entry(entry: pb::Entry) -> Entry {
    let fields = entry.fields.into_iter().map(|field| (field.name, field.value)).collect();
    Entry { id: id(entry.id), fields }
}

pub(crate) fn entries(entries: Vec<pb::Entry>) -> Vec<Entry> {
    entries.into_iter().map(entry).collect()
}

/// A bound of a range. `None` is the end of the stream.
pub(crate) fn bound(bound: std::ops::Bound<EntryId>) -> Option<pb::IdBound> {
    use std::ops::Bound;
    let bound = match bound {
        Bound::Included(id) => pb::id_bound::Bound::Inclusive(to_id(id)),
        Bound::Excluded(id) => pb::id_bound::Bound::Exclusive(to_id(id)),
        Bound::Unbounded => return None,
    };
    Some(pb::IdBound { bound: Some(bound) })
}
