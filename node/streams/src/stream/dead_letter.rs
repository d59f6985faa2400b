//! The format of a dead letter: the fields of the entry, followed by six fields about its origin. Names are in their text form.

use std::str::FromStr;

use super::entries::Entries;
use super::group::note::Failure;
use crate::encoding::block::{BlockError, Blocks};
use crate::limits::{ENTRY_BYTES_MAX, FIELDS_MAX, STORED_FIELDS_MAX};
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};

/// The names of the last fields of a dead letter, in their order.
pub const DEAD_LETTER_FIELDS: [&str; 6] = [
    "dead-letter-stream",
    "dead-letter-id",
    "dead-letter-group",
    "dead-letter-consumer",
    "dead-letter-deliveries",
    "dead-letter-reason",
];

const _: () = assert!(FIELDS_MAX + DEAD_LETTER_FIELDS.len() == STORED_FIELDS_MAX, "each entry has room for an origin");

/// The names and values of the last fields of a dead letter.
pub(crate) type Origin<'a> = [(&'a [u8], &'a [u8]); 6];
/// A step in which releases differ. See [`join`].
pub(crate) type Join = fn(Option<&Fields>, Origin<'_>) -> Option<Fields>;
/// Another one. See [`names`].
pub(crate) type Names = for<'a> fn(&'a StreamName, &'a GroupName) -> [&'a [u8]; 2];
/// The stream that a value of an origin names, for a dead letter in a database. Only earlier releases need the database.
pub(crate) type ParseStream = fn(u8, &[u8]) -> Option<StreamName>;

/// The fields of the dead letter for an entry. It lacks the entry's own `fields` if they were deleted.
pub(crate) fn encode(
    (stream, group, id): (&StreamName, &GroupName, EntryId),
    fields: Option<&Fields>,
    failure: Option<&Failure>,
    join: Join,
) -> Option<Fields> {
    let consumer = failure.and_then(|failure| failure.consumer.as_ref()).map_or("", |name| name.as_str());
    let id = id.to_string();
    let deliveries = failure.map_or(0, |failure| failure.deliveries).to_string();
    let values = [stream.as_str(), &id, group.as_str(), consumer, &deliveries, failure.map_or("", |it| &it.reason)];
    join(fields, std::array::from_fn(|at| (DEAD_LETTER_FIELDS[at].as_bytes(), values[at].as_bytes())))
}

/// Puts the origin after the fields of an entry. They always fit, because the dead letter may be the only copy of a job.
pub(crate) fn join(fields: Option<&Fields>, origin: Origin<'_>) -> Option<Fields> {
    let mut pairs: Vec<_> = fields.iter().flat_map(|fields| fields.iter()).collect();
    // Only a dead letter can be this large. If it fails in turn, its old origin makes room for the new one.
    if fields.is_some_and(|fields| FIELDS_MAX < fields.len() || ENTRY_BYTES_MAX < fields.byte_len()) {
        pairs.truncate(pairs.len().saturating_sub(origin.len()));
    }
    pairs.extend(origin);
    Fields::of_dead_letter(&pairs).ok()
}

/// A dead letter of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLetter<'a> {
    /// The id of the entry in its own stream.
    pub id: EntryId,
    /// The names and values of the entry. Empty if they were lost.
    pub fields: Vec<(&'a [u8], &'a [u8])>,
    /// The last consumer. Empty if there was none.
    pub consumer: &'a [u8],
    pub deliveries: u64,
    pub reason: &'a [u8],
}

impl<'a> DeadLetter<'a> {
    /// Reads the fields of an entry. Returns `None` unless it is a dead letter of this group.
    pub fn parse(
        fields: impl Iterator<Item = (&'a [u8], &'a [u8])>,
        stream: &StreamName,
        group: &GroupName,
    ) -> Option<Self> {
        Self::with_names(fields, names(stream, group))
    }

    /// The stream and the group that these fields name as their origin. The entry's own fields can have the same names.
    pub fn group_of(fields: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Option<(StreamName, GroupName)> {
        let fields: Vec<_> = fields.collect();
        let [(_, stream), _, (_, group), ..] = fields.last_chunk::<6>()?;
        Some((parse_name(stream)?, parse_name(group)?))
    }

    fn with_names(fields: impl Iterator<Item = (&'a [u8], &'a [u8])>, names: [&[u8]; 2]) -> Option<Self> {
        let mut fields: Vec<_> = fields.collect();
        let (own, origin) = fields.split_last_chunk::<6>()?;
        let [of_stream, id, of_group, consumer, deliveries, reason] = origin.map(|(_, value)| value);
        let has_names = origin.map(|(name, _)| name) == DEAD_LETTER_FIELDS.map(str::as_bytes);
        if !has_names || [of_stream, of_group] != names {
            return None;
        }
        fields.truncate(own.len());
        let deliveries = std::str::from_utf8(deliveries).ok().and_then(|text| text.parse().ok()).unwrap_or(0);
        Some(Self { id: std::str::from_utf8(id).ok()?.parse().ok()?, fields, consumer, deliveries, reason })
    }
}

/// The stream and the group as the dead letters of that group name them.
pub(crate) fn names<'a>(stream: &'a StreamName, group: &'a GroupName) -> [&'a [u8]; 2] {
    [stream.as_str().as_bytes(), group.as_str().as_bytes()]
}

/// Reads a name in an origin.
pub(crate) fn parse_name<N: FromStr>(value: &[u8]) -> Option<N> {
    std::str::from_utf8(value).ok()?.parse().ok()
}

/// The id and the fields of the entry in a dead letter with these [`names`]. Returns `None` for any other entry.
pub(crate) fn decode(packed: &[u8], names: [&[u8]; 2]) -> Option<(EntryId, Option<Fields>)> {
    let letter = DeadLetter::with_names(Fields::iter_packed(packed), names)?;
    Some((letter.id, Fields::from_pairs(letter.fields.iter().copied()).ok()))
}

/// The id of the entry in a dead letter of any group of this stream. Returns `None` for any other entry.
pub(crate) fn origin(packed: &[u8], stream: &StreamName) -> Option<EntryId> {
    let (_, group) =
        Fields::iter_packed(packed).filter(|(name, _)| *name == DEAD_LETTER_FIELDS[2].as_bytes()).last()?;
    Some(DeadLetter::parse(Fields::iter_packed(packed), stream, &parse_name(group)?)?.id)
}

/// The stream from which the last of these entries in the database `db` comes, if that is a local dead letter.
pub(crate) fn source(
    entries: &Entries,
    db: u8,
    blocks: &dyn Blocks,
    parse: ParseStream,
) -> Result<Option<StreamName>, BlockError> {
    let Some(last) = entries.last_live().filter(|last| entries.offloaded_at(*last).is_none()) else { return Ok(None) };
    let mut cursor = entries.cursor(blocks);
    let name =
        cursor.get(last)?.and_then(|entry| Fields::find_packed(entry.packed(), DEAD_LETTER_FIELDS[0].as_bytes()));
    Ok(name.and_then(|name| parse(db, name)))
}
