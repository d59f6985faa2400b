//! Estimates how long a command takes, so that a node can run a long one on another thread. It affects only timing.

use super::access::{Found, ranks};
use super::lists::COMPARISONS_PER_ELEMENT;
use super::{
    HashRead, ListRead, ListWrite, SetRead, SetWrite, SortedSetRead, SortedSetWrite, ValuePlan, ValueRead, ValueWrite,
    WriteValues,
};
use crate::commands::Command;
use crate::limits::PIPELINE_ELEMENTS_MAX;
use crate::state::State;
use crate::types::value_type::ValueType;
use crate::value::record::Value;

/// An interval is not searched for in a smaller sorted set, because that would take as long as removing it.
const LARGE_ITEMS: usize = 10_000;

impl State {
    /// Returns true if a command examines or removes more than `PIPELINE_ELEMENTS_MAX` elements of values.
    pub fn is_heavy(&self, command: &Command) -> bool {
        if self.keyspace.values.is_unused() {
            return false;
        }
        let visits =
            |operation: &Command| if let Command::WriteValues(write) = operation { self.visits(write) } else { 0 };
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
            _ => 0,
        }
    }
}

impl ValuePlan {
    /// Returns true if the read examines more than `PIPELINE_ELEMENTS_MAX` elements.
    pub(in crate::commands) fn is_heavy(&self) -> bool {
        let values =
            self.found.iter().filter_map(|found| if let Found::Value(value) = found { Some(value) } else { None });
        let elements: u64 = values.clone().map(|value| value.len() as u64).sum();
        if elements <= PIPELINE_ELEMENTS_MAX {
            return false;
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
