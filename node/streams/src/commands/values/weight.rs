//! Estimates how long a command takes, so that a node can run a long one on another thread. It affects only timing.

use super::access::{ELEMENT_BYTES, Found, ranks};
use super::lists::COMPARISONS_PER_ELEMENT;
use super::{
    BitRead, Comparison, HashRead, ListRead, ListWrite, SetRead, SetWrite, SortedSetRead, SortedSetWrite, StringRead,
    StringWrite, ValuePlan, ValueRead, ValueWrite, WriteValues,
};
use crate::commands::{Command, Query};
use crate::limits::PIPELINE_ELEMENTS_MAX;
use crate::state::State;
use crate::types::value_type::ValueType;
use crate::value::record::Value;

/// An interval is not searched for in a smaller sorted set, because that would take as long as removing it.
const LARGE_ITEMS: usize = 10_000;

impl State {
    /// Returns true if a command examines or removes more than `PIPELINE_ELEMENTS_MAX` elements of values, including the fields
    /// that have expired at `now_ms`.
    pub fn is_heavy(&self, command: &Command, now_ms: u64) -> bool {
        let values = &self.keyspace.values;
        let visits = |operation: &Command| {
            let keys = if values.may_have_expired(now_ms) { operation.keys() } else { Vec::new() };
            let expired: usize = keys.into_iter().map(|key| values.count_expired_fields(key, now_ms)).sum();
            expired as u64
                + match operation {
                    Command::WriteValues(write) => self.visits(write),
                    Command::Query(Query::Values(read)) => read.operation.repetitions(),
                    _ => 0,
                }
        };
        // A pipeline ends after the request that exceeds this.
        PIPELINE_ELEMENTS_MAX < command.operations_and_effects().map(visits).sum()
    }

    /// The number of elements that a write examines or removes one by one.
    fn visits(&self, write: &WriteValues) -> u64 {
        let values = write.keys.iter().filter_map(|key| self.keyspace.values.get(key)).map(|record| &record.value);
        let elements = || values.clone().map(|value| value.len() as u64).sum::<u64>();
        match &write.operation {
            ValueWrite::Set(SetWrite::Store(_))
            | ValueWrite::SortedSet(SortedSetWrite::StoreSelection(_) | SortedSetWrite::StoreCombination(_))
            | ValueWrite::List(ListWrite::Remove(0, _) | ListWrite::Insert { .. }) => elements(),
            // The element is usually near an end of the list, but may be missing.
            ValueWrite::List(ListWrite::Remove(count, _)) => {
                (elements() / COMPARISONS_PER_ELEMENT).max(elements().min(count.unsigned_abs()))
            }
            ValueWrite::Set(SetWrite::Pop(Some(count)))
            | ValueWrite::List(ListWrite::Pop(_, Some(count)) | ListWrite::PopFirst(_, Some(count)))
            | ValueWrite::SortedSet(SortedSetWrite::Pop(_, Some(count)) | SortedSetWrite::PopFirst(_, Some(count))) => {
                elements().min(*count)
            }
            ValueWrite::SortedSet(SortedSetWrite::RemoveInterval(interval)) => {
                let is_large = |value: &&Value| value.kind() == ValueType::SortedSet && LARGE_ITEMS < value.len();
                let sets = values.filter(is_large).filter_map(Value::collection);
                sets.map(|set| interval.ranks(&set).len() as u64).sum()
            }
            ValueWrite::String(
                StringWrite::CompareAndSet { comparison: Comparison { is_digest: true, .. }, .. }
                | StringWrite::DeleteIf(Some(Comparison { is_digest: true, .. })),
            ) => values.map(string_elements).sum(),
            _ => 0,
        }
    }
}

/// The work of examining all bytes of a string.
fn string_elements(value: &Value) -> u64 {
    value.text().map_or(0, |string| string.len() as u64 / ELEMENT_BYTES)
}

impl ValueRead {
    /// The number of random elements that may repeat, which the size of the collection does not limit. Sums of it cannot overflow.
    fn repetitions(&self) -> u64 {
        match self {
            ValueRead::Hash(HashRead::Random { count: Some(count @ ..0), .. })
            | ValueRead::Set(SetRead::Random(Some(count @ ..0)))
            | ValueRead::SortedSet(SortedSetRead::Random(Some(count @ ..0), _)) => {
                count.unsigned_abs().min(u32::MAX.into())
            }
            _ => 0,
        }
    }
}

impl ValuePlan {
    /// Returns true if the read examines more than `PIPELINE_ELEMENTS_MAX` elements.
    pub(in crate::commands) fn is_heavy(&self) -> bool {
        let values =
            self.found.iter().filter_map(|found| if let Found::Value(value) = found { Some(value) } else { None });
        if let ValueRead::String(StringRead::Digest) | ValueRead::Bit(BitRead::Count(_) | BitRead::Position(..)) =
            self.operation
        {
            return PIPELINE_ELEMENTS_MAX < values.map(string_elements).sum();
        }
        let elements: u64 = values.clone().map(|value| value.len() as u64).sum();
        if elements <= PIPELINE_ELEMENTS_MAX {
            return PIPELINE_ELEMENTS_MAX < self.operation.repetitions();
        }
        let visits = match &self.operation {
            ValueRead::Hash(HashRead::GetAll | HashRead::Fields | HashRead::Values)
            | ValueRead::Set(SetRead::Combine(_) | SetRead::IntersectionLength(_))
            | ValueRead::SortedSet(SortedSetRead::Combine(..) | SortedSetRead::IntersectionLength(_))
            | ValueRead::List(ListRead::Positions { max_len: 0, .. }) => elements,
            ValueRead::List(ListRead::Positions { max_len, .. }) => elements.min(*max_len),
            ValueRead::Hash(HashRead::Random { count: Some(count), .. })
            | ValueRead::Set(SetRead::Random(Some(count)))
            | ValueRead::SortedSet(SortedSetRead::Random(Some(count), _)) => count.unsigned_abs(),
            ValueRead::List(ListRead::Range(start, stop)) => ranks(*start, *stop, elements as usize).len() as u64,
            ValueRead::SortedSet(SortedSetRead::Select(selection, _)) => {
                let sets = values.filter(|value| value.kind() == ValueType::SortedSet).filter_map(Value::collection);
                sets.map(|set| selection.ranks(&set).len() as u64).sum()
            }
            _ => 0,
        };
        PIPELINE_ELEMENTS_MAX < visits
    }
}
