//! Compares keys of different states, for the history and the recovery of a key.

use crate::state::State;
use crate::stream::Stream;
use crate::stream::config::Retention;
use crate::stream::group::Group;
use crate::types::entry_id::EntryId;
use crate::types::names::{Key, ScheduleName};
use crate::types::value_type::ValueType;
use crate::value::record::Value;

/// What can be said about a key of any type in constant time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeySummary {
    pub kind: ValueType,
    /// The number of entries or elements; 1 for a string.
    pub length: u64,
    pub groups: u64,
    /// The number of entries that were ever appended; 0 for other types than streams.
    pub entries_added: u64,
    /// It differs between two streams that have had the same name; 0 for other types.
    pub incarnation: u64,
    pub last_change_index: u64,
    /// The key or a field of it expires.
    pub has_expiry: bool,
    pub retention: Retention,
}

impl State {
    /// Returns `None` if the key does not exist.
    pub fn key_summary(&self, key: &Key) -> Option<KeySummary> {
        let properties = self.keyspace.properties(key)?;
        let object = self.keyspace.get(key);
        let counters = object.map(|object| *object.stream.entries.counters()).unwrap_or_default();
        Some(KeySummary {
            kind: properties.kind,
            length: match self.keyspace.values.get(key) {
                Some(_) if properties.kind == ValueType::String => 1,
                Some(record) => record.value.len() as u64,
                None => counters.length,
            },
            groups: object.map_or(0, |object| object.stream.groups.len() as u64),
            entries_added: counters.entries_added,
            incarnation: object.map_or(0, |object| object.info.incarnation),
            last_change_index: properties.last_change_index,
            has_expiry: properties.expires_at_ms.is_some() || self.keyspace.values.deadlines(key).is_some(),
            retention: object.map(|object| object.stream.config().retention).unwrap_or_default(),
        })
    }

    /// Returns true if a key of another state is a copy of this one. Of streams, it compares the lengths, the tickets, and the groups
    /// with their positions, policies and pending ids, but not the entries. It takes time in proportion to all that.
    pub fn has_same_content(&self, key: &Key, other: &State, other_key: &Key) -> bool {
        let streams = self.keyspace.stream(key).zip(other.keyspace.stream(other_key));
        let values = self.keyspace.values.get(key).zip(other.keyspace.values.get(other_key));
        streams.is_some_and(|(a, b)| is_same_stream((key, a), (other_key, b)))
            || values.is_some_and(|(a, b)| is_same_value(&a.value, &b.value))
    }
}

fn is_same_stream((key, a): (&Key, &Stream), (copy_key, b): (&Key, &Stream)) -> bool {
    fn tickets(stream: &Stream) -> impl Iterator<Item = EntryId> {
        stream.schedule.iter().flat_map(|schedule| schedule.iter_from(EntryId::MIN)).map(|(ticket, _)| ticket)
    }
    fn names(stream: &Stream) -> impl Iterator<Item = &ScheduleName> {
        stream.schedule.iter().flat_map(|schedule| schedule.named().keys())
    }
    a.entries.counters().length == b.entries.counters().length
        && tickets(a).eq(tickets(b))
        && names(a).eq(names(b))
        && a.groups.keys().eq(b.groups.keys())
        && a.groups.values().zip(b.groups.values()).all(|(a, b)| is_same_group((key, a), (copy_key, b)))
}

fn is_same_group((key, a): (&Key, &Group), (copy_key, b): (&Key, &Group)) -> bool {
    let [ids_a, ids_b] = [a, b].map(|group| group.pending().iter_from(EntryId::MIN).map(|pending| pending.id));
    let policy = a.policy().map(|policy| policy.for_copy(key, copy_key));
    a.position().last_id() == b.position().last_id() && policy.as_ref() == b.policy() && ids_a.eq(ids_b)
}

fn is_same_value(a: &Value, b: &Value) -> bool {
    if let Some((a, b)) = a.text().zip(b.text()) {
        return a.pieces(0..a.len()).flatten().eq(b.pieces(0..b.len()).flatten());
    }
    let Some((a, b)) = a.collection().zip(b.collection()).filter(|(a, b)| a.kind == b.kind) else { return false };
    match a.kind {
        ValueType::List | ValueType::SortedSet => a.items.iter().eq(b.items.iter()),
        _ => a.len() == b.len() && a.items.iter().all(|(name, value)| b.get(name) == Some(value)),
    }
}
