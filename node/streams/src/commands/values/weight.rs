//! Estimates how long a command takes, so that a node can apply a long one on another thread. It affects only timing.

use super::{ListWrite, SetWrite, SortedSetWrite, ValueWrite, WriteValues};
use crate::commands::Command;
use crate::limits::PIPELINE_ELEMENTS_MAX;
use crate::state::State;
use crate::types::value_type::ValueType;
use crate::value::record::Value;

/// An interval is not searched for in a smaller sorted set, because that would take as long as removing it.
const LARGE_ITEMS: usize = 10_000;

impl State {
    /// Returns true if a command visits so many elements of values that it takes tens of milliseconds or more, although it may be short.
    pub fn is_heavy(&self, command: &Command) -> bool {
        if self.keyspace.values.is_unused() {
            return false;
        }
        let effects = if let Command::CommitScripts(commit) = command { &commit.effects[..] } else { &[] };
        let visits =
            |operation: &Command| if let Command::WriteValues(write) = operation { self.visits(write) } else { 0 };
        // A pipeline ends after the request that exceeds this.
        PIPELINE_ELEMENTS_MAX < command.operations().chain(effects).map(visits).sum()
    }

    /// The number of elements that a write examines or removes one by one.
    fn visits(&self, write: &WriteValues) -> u64 {
        let values = write.keys.iter().filter_map(|key| self.keyspace.values.get(key)).map(|record| &record.value);
        let elements = || values.clone().map(|value| value.len() as u64).sum::<u64>();
        match &write.operation {
            ValueWrite::Set(SetWrite::Store(_))
            | ValueWrite::SortedSet(SortedSetWrite::StoreSelection(_) | SortedSetWrite::StoreCombination(_))
            | ValueWrite::List(ListWrite::Remove(0, _) | ListWrite::Insert { .. }) => elements(),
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
