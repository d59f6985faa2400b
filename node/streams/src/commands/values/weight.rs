//! Estimates how long a command takes, so that a node can run a long one on another thread, and refuse a transaction that would hold
//! up other users. No replica depends on these numbers.
//!
//! The unit is the *element*: the work of examining one item of a collection, which takes at most about half a microsecond.

use super::access::{ELEMENT_BYTES, Found, Scan, ranks};
use super::lists::COMPARISONS_PER_ELEMENT;
use super::{
    BitRead, BitStep, BitWrite, ChannelRead, FieldWrite, HashRead, HashWrite, KeyRead, KeyWrite, ListRead, ListWrite,
    SetRead, SetWrite, SortedSetRead, SortedSetWrite, StringRead, StringWrite, ValuePlan, ValueRead, ValueWrite,
    WriteValues,
};
use crate::commands::subscribers::{self, Counts};
use crate::commands::{Command, Query};
use crate::limits::{DATABASES, NAME_BYTES_MAX, PIPELINE_ELEMENTS_MAX};
use crate::state::State;
use crate::types::channel::SubscriptionKind;
use crate::types::value_type::ValueType;
use crate::value::collection::Collection;
use crate::value::record::Value;

/// An interval is not searched for in a smaller sorted set, because that would take about as long as the command.
const LARGE_SET_BYTES: u64 = 32 << 10;
/// Comparing this many bytes with a pattern counts as one element.
const MATCHED_BYTES: u64 = 32;
/// What an operation of a transaction counts besides its data, on its way through the log.
const OPERATION_ELEMENTS: u64 = 8;
/// The bytes of a transaction that count as one element on that way.
const LOGGED_BYTES: u64 = 128;

impl State {
    /// Returns true if a command examines or removes more than `PIPELINE_ELEMENTS_MAX` elements, including the fields that have
    /// expired at `now_ms`.
    pub fn is_heavy(&self, command: &Command, now_ms: u64) -> bool {
        let values = &self.keyspace.values;
        let mut patterns = None;
        let mut elements = 0_u64;
        // A pipeline ends after the request that exceeds the limit.
        command.operations_and_effects().any(|operation| {
            let keys = if values.may_have_expired(now_ms) { operation.keys() } else { Vec::new() };
            let expired: usize = keys.into_iter().map(|key| values.count_expired_fields(key, now_ms)).sum();
            let own = self.elements(operation, &mut patterns) + self.removed_at_most(operation) + expired as u64;
            elements = elements.saturating_add(1 + own);
            PIPELINE_ELEMENTS_MAX < elements
        })
    }

    /// Returns true if these operations of a transaction take longer than `elements_max` elements. The longest one does not count,
    /// because it would be accepted alone.
    pub fn is_long_transaction(&self, operations: &[Command], elements_max: u64) -> bool {
        let (mut patterns, mut longest, mut others) = (None, 0, 0_u64);
        operations.iter().any(|operation| {
            let logged = OPERATION_ELEMENTS + operation.byte_len() as u64 / LOGGED_BYTES;
            let elements = logged + self.elements(operation, &mut patterns);
            others = others.saturating_add(elements.min(longest));
            longest = elements.max(longest);
            elements_max < others
        })
    }

    /// The work of an operation. `patterns` keeps the number of subscribed patterns for the next call.
    fn elements(&self, operation: &Command, patterns: &mut Option<u64>) -> u64 {
        let mut message = |channel_bytes: usize| {
            let patterns = *patterns.get_or_insert_with(|| subscribers::counts(self, SubscriptionKind::Pattern).len());
            patterns * (1 + channel_bytes as u64) / MATCHED_BYTES
        };
        let mut elements = match operation {
            Command::WriteValues(write) => write.operation.named_items() as u64 + self.written_elements(write),
            Command::Query(Query::Values(read)) => {
                let values = read.keys.iter().filter_map(|key| self.keyspace.values.get(key));
                match &read.operation {
                    ValueRead::Key(KeyRead::Scan { db, scan, .. }) => scan.of_keys(self.key_count(*db) as u64),
                    ValueRead::Channel(read) => read.elements(&subscribers::counts(self, read.kind())),
                    operation => operation.elements(values.map(|record| &record.value)),
                }
            }
            Command::Publish(publish) => message(publish.channel.len()),
            Command::DeleteAll(_) => (0..DATABASES).map(|db| self.key_count(db) as u64).sum(),
            Command::ApplyDefaults(_) => PIPELINE_ELEMENTS_MAX,
            // The limits of a log entry keep the other work on streams short.
            operation => operation.ids() / 2 + self.compared_defaults(operation),
        };
        if self.keyspace_events().is_on() && !matches!(operation, Command::Query(_)) {
            elements += operation.keys().into_iter().map(|key| message(key.as_bytes().len())).sum::<u64>();
        }
        elements
    }

    /// The work of comparing the name of a new stream or group with the patterns of the defaults.
    fn compared_defaults(&self, operation: &Command) -> u64 {
        let patterns = self.keyspace.defaults.len();
        let name = match operation {
            _ if patterns == 0 => return 0,
            Command::CreateGroup(create) => Some(&create.stream),
            Command::DeclareQueue(declare) => Some(&declare.stream),
            Command::Append(append) => Some(&append.stream).filter(|stream| !self.is_stream(stream)),
            Command::Query(_) | Command::Ack(_) | Command::ReadGroup(_) => None,
            operation => operation.keys().pop().filter(|stream| !self.is_stream(stream)),
        };
        name.map_or(0, |name| patterns * (1 + name.as_bytes().len() as u64) / MATCHED_BYTES)
    }

    /// The elements that LREM could remove. It usually removes one.
    fn removed_at_most(&self, operation: &Command) -> u64 {
        let Command::WriteValues(WriteValues {
            operation: ValueWrite::List(ListWrite::Remove(count, _)), keys, ..
        }) = operation
        else {
            return 0;
        };
        let length = keys.first().and_then(|key| self.keyspace.values.get(key)).map_or(0, |it| it.value.len() as u64);
        if *count == 0 { length } else { length.min(count.unsigned_abs()) }
    }

    /// The elements that a write examines, copies or removes one by one.
    fn written_elements(&self, write: &WriteValues) -> u64 {
        let values = write.keys.iter().filter_map(|key| self.keyspace.values.get(key)).map(|record| &record.value);
        let length = || values.clone().map(|value| value.len() as u64).sum::<u64>();
        let grown_to = |bytes: u64| {
            let present = values.clone().filter_map(Value::text).map(|text| text.len() as u64).sum();
            // A longer string is refused.
            bytes.min(u32::MAX.into()).saturating_sub(present) / ELEMENT_BYTES
        };
        let items = match &write.operation {
            ValueWrite::Set(SetWrite::Store(_))
            | ValueWrite::SortedSet(SortedSetWrite::StoreCombination(_))
            | ValueWrite::String(
                StringWrite::Set { get: true, .. }
                | StringWrite::GetAndExpire(_)
                | StringWrite::GetAndDelete
                | StringWrite::CompareAndSet { .. }
                | StringWrite::DeleteIf(Some(_)),
            ) => length(),
            // The element is usually near an end of the list, but may be missing.
            ValueWrite::List(ListWrite::Remove(..) | ListWrite::Insert { .. }) => length() / COMPARISONS_PER_ELEMENT,
            ValueWrite::Set(SetWrite::Pop(count))
            | ValueWrite::List(ListWrite::Pop(_, count) | ListWrite::PopFirst(_, count))
            | ValueWrite::SortedSet(SortedSetWrite::Pop(_, count) | SortedSetWrite::PopFirst(_, count)) => {
                length().min(count.unwrap_or(1))
            }
            ValueWrite::List(ListWrite::Move { .. }) => 1,
            ValueWrite::Field(FieldWrite::GetAndExpire(fields, _) | FieldWrite::GetAndDelete(fields)) => {
                fields.len() as u64
            }
            ValueWrite::SortedSet(SortedSetWrite::RemoveInterval(interval)) => {
                in_sorted_sets(values.clone(), |set| interval.ranks(set).len())
            }
            ValueWrite::SortedSet(SortedSetWrite::StoreSelection(selection)) => {
                in_sorted_sets(values.clone(), |set| selection.ranks(set).len())
            }
            ValueWrite::String(StringWrite::SetRange { offset, .. }) => return grown_to(*offset),
            ValueWrite::Bit(BitWrite(steps)) => {
                let offsets = steps.iter().map(|step| {
                    let (BitStep::Get(field) | BitStep::Set(field, ..) | BitStep::Increment(field, ..)) = step;
                    u64::from(field.offset / 8)
                });
                return steps.len() as u64 + grown_to(offsets.max().unwrap_or(0));
            }
            ValueWrite::Key(KeyWrite::Copy { .. }) => {
                let stream = write.keys.first().and_then(|key| self.keyspace.stream(key));
                let entries = stream.map_or(0, |stream| stream.entries.counters().length);
                return entries + values.map(|value| value.memory_bytes() / ELEMENT_BYTES).sum::<u64>();
            }
            _ => return 0,
        };
        with_their_bytes(items, values, ELEMENT_BYTES)
    }
}

impl ValueWrite {
    /// The number of the items in the arguments. An item with an expiry counts twice, because that is stored apart.
    fn named_items(&self) -> usize {
        match self {
            ValueWrite::String(StringWrite::SetMany { values, .. }) => values.len(),
            ValueWrite::String(StringWrite::SetManyAndExpire { values, .. }) => 2 * values.len(),
            ValueWrite::List(ListWrite::Push { elements: items, .. }) | ValueWrite::Set(SetWrite::Add(items)) => {
                items.len()
            }
            ValueWrite::Hash(HashWrite::Set(pairs)) => pairs.len(),
            ValueWrite::SortedSet(SortedSetWrite::Add(add)) => add.members.len(),
            ValueWrite::Field(FieldWrite::Set(pairs, ..)) => 2 * pairs.len(),
            ValueWrite::Field(
                FieldWrite::Expire(fields, ..) | FieldWrite::Persist(fields) | FieldWrite::GetAndExpire(fields, _),
            ) => 2 * fields.len(),
            operation => operation.removed_names().len(),
        }
    }
}

/// The sum of `count` for the large sorted sets among these values.
fn in_sorted_sets<'a>(values: impl Iterator<Item = &'a Value>, count: impl Fn(&Collection) -> usize) -> u64 {
    let large = values.filter(|value| value.kind() == ValueType::SortedSet && LARGE_SET_BYTES < value.memory_bytes());
    large.filter_map(Value::collection).map(|set| count(&set) as u64).sum()
}

/// The work for a number of items of these values, if they have the mean size, and `element_bytes` of them count as an element.
fn with_their_bytes<'a>(items: u64, values: impl Iterator<Item = &'a Value>, element_bytes: u64) -> u64 {
    let (mut all_items, mut all_bytes) = (0, 0);
    for value in values {
        all_items += if value.kind() == ValueType::String { 1 } else { value.len() as u64 };
        all_bytes += value.memory_bytes();
    }
    // The limit keeps sums from overflowing.
    items.saturating_mul(1 + all_bytes / all_items.max(1) / element_bytes).min(u32::MAX.into())
}

impl Scan {
    /// The work of a step through this many keys, whose names may be long.
    pub(in crate::commands) fn of_keys(&self, keys: u64) -> u64 {
        keys.min(self.count.into()) * name_elements(self.pattern.as_deref())
    }
}

fn name_elements(pattern: Option<&[u8]>) -> u64 {
    if pattern.is_some_and(searches) { NAME_BYTES_MAX as u64 / MATCHED_BYTES / 2 } else { 1 }
}

/// Returns false for a pattern that only compares the beginning of a name.
fn searches(pattern: &[u8]) -> bool {
    pattern.split_last().is_some_and(|(_, before)| before.contains(&b'*'))
}

impl ChannelRead {
    fn elements(&self, counts: &Counts) -> u64 {
        match self {
            ChannelRead::Names(_, pattern) => counts.len() * name_elements(pattern.as_deref()),
            ChannelRead::Subscribers(_, names) => names.len() as u64,
            ChannelRead::Count(_) => counts.len(),
        }
    }
}

impl ValueRead {
    /// The elements that the read examines in the values of its keys.
    fn elements<'a>(&self, values: impl Iterator<Item = &'a Value> + Clone) -> u64 {
        let is_string = |value: &Value| value.kind() == ValueType::String;
        let length: u64 = values.clone().map(|value| if is_string(value) { 1 } else { value.len() as u64 }).sum();
        let items = match self {
            ValueRead::String(StringRead::Get | StringRead::GetMany | StringRead::Digest)
            | ValueRead::Bit(BitRead::Count(_) | BitRead::Position(..))
            | ValueRead::Hash(HashRead::GetAll | HashRead::Fields | HashRead::Values)
            | ValueRead::Set(SetRead::Combine(_) | SetRead::IntersectionLength(_))
            | ValueRead::SortedSet(SortedSetRead::Combine(..) | SortedSetRead::IntersectionLength(_)) => length,
            ValueRead::String(StringRead::Range(start, stop)) => {
                let bytes = values.filter_map(Value::text).map(|text| ranks(*start, *stop, text.len()).len() as u64);
                return bytes.sum::<u64>() / ELEMENT_BYTES;
            }
            ValueRead::List(ListRead::Positions { max_len, count, .. }) => {
                let compared = if *max_len == 0 { length } else { length.min(*max_len) };
                let found = count.map_or(1, |count| if count == 0 { compared } else { count.min(compared) });
                compared / COMPARISONS_PER_ELEMENT + found
            }
            ValueRead::Hash(HashRead::Random { count, .. })
            | ValueRead::Set(SetRead::Random(count))
            | ValueRead::SortedSet(SortedSetRead::Random(count, _)) => match count.unwrap_or(1) {
                // Then the elements may repeat.
                count @ ..0 => count.unsigned_abs(),
                count => count.unsigned_abs().min(length),
            },
            ValueRead::List(ListRead::Range(start, stop)) => ranks(*start, *stop, length as usize).len() as u64,
            ValueRead::SortedSet(SortedSetRead::Select(selection, _)) => {
                in_sorted_sets(values.clone(), |set| selection.ranks(set).len())
            }
            ValueRead::Hash(HashRead::Scan { scan, .. })
            | ValueRead::Set(SetRead::Scan(scan))
            | ValueRead::SortedSet(SortedSetRead::Scan(scan)) => {
                let bytes = if scan.pattern.as_deref().is_some_and(searches) { MATCHED_BYTES } else { ELEMENT_BYTES };
                return with_their_bytes(length.min(scan.count.into()), values, bytes);
            }
            ValueRead::Hash(HashRead::GetMany(fields)) => fields.len() as u64,
            ValueRead::Hash(HashRead::Get(_)) | ValueRead::List(ListRead::Index(_)) => 1,
            ValueRead::Set(SetRead::ContainsEach(names))
            | ValueRead::SortedSet(SortedSetRead::Scores(names))
            | ValueRead::Key(KeyRead::FieldExpiries { fields: names, .. }) => return names.len() as u64,
            ValueRead::Bit(BitRead::Fields(fields)) => return fields.len() as u64,
            _ => return 0,
        };
        with_their_bytes(items, values, ELEMENT_BYTES)
    }
}

impl ValuePlan {
    /// Returns true if the read examines more than `PIPELINE_ELEMENTS_MAX` elements.
    pub(in crate::commands) fn is_heavy(&self) -> bool {
        let values =
            self.found.iter().filter_map(|found| if let Found::Value(value) = found { Some(value) } else { None });
        let elements = match &self.operation {
            ValueRead::Channel(read) => read.elements(&self.subscribers),
            operation => operation.elements(values),
        };
        PIPELINE_ELEMENTS_MAX < elements
    }
}
