//! Estimates of the disk space that checkpoints need, so that a node can refuse a command before it enters the log.

use std::collections::BTreeMap;

use super::{KeyWrite, SetWrite, SortedSetWrite, StringWrite, ValueWrite, WriteValues};
use crate::commands::Command;
use crate::limits::COPIED_STREAM_BYTES_MAX;
use crate::state::State;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::names::Key;
use crate::value::record::Value;
use crate::value::sizes::whole_bytes;
use crate::value::string::Text;

impl State {
    /// The approximate size of the next checkpoint in bytes: [`State::dirty_bytes`] without the deleted data that only takes
    /// memory until then.
    ///
    /// It is at least a quarter of the size of the rows. It is at most four times that size, plus what the log has grown by, plus
    /// 4 KiB for each operation.
    pub fn checkpoint_bytes(&self) -> u64 {
        self.dirty_bytes() - self.keyspace.deleted_memory_bytes()
    }

    /// The approximate size in bytes of a checkpoint that deletes all values other than streams.
    pub fn value_deletion_bytes(&self) -> u64 {
        self.keyspace.values.deletion_bytes()
    }

    /// The approximate bytes of the values that a checkpoint must write as a whole because of a command, although the command
    /// does not contain them: copies, renamed values, stored combinations, and changed strings. Assumes that each operation
    /// succeeds.
    pub fn rewritten_bytes(&self, command: &Command) -> u64 {
        let mut rewrites = Rewrites { state: self, bytes: BTreeMap::new() };
        for operation in command.operations_and_effects() {
            if let Command::WriteValues(write) = operation {
                rewrites.add(write);
            }
        }
        rewrites.bytes.into_values().fold(0, u64::saturating_add)
    }
}

/// The keys that the operations so far write as a whole, with their sizes.
struct Rewrites<'a> {
    state: &'a State,
    bytes: BTreeMap<&'a Key, u64>,
}

impl<'a> Rewrites<'a> {
    fn add(&mut self, write: &'a WriteValues) {
        let Some((first, others)) = write.keys.split_first() else { return };
        match (&write.operation, others) {
            (ValueWrite::Key(KeyWrite::Copy { .. }), [to]) => {
                let stream = self.state.keyspace.stream(first);
                let entry_bytes = stream.map_or(0, |it| it.entries.counters().bytes.min(COPIED_STREAM_BYTES_MAX));
                self.put(to, self.size(first, to).max(entry_bytes));
            }
            (ValueWrite::Key(KeyWrite::Rename { replace }), [to]) if first != to => {
                let keeps_rows = self.state.keyspace.values.get(first).is_some_and(|it| it.value.has_incarnation());
                let bytes = if keeps_rows { self.bytes.get(first).copied().unwrap_or(0) } else { self.size(first, to) };
                if *replace {
                    self.bytes.remove(first);
                }
                self.put(to, bytes);
            }
            (
                ValueWrite::Set(SetWrite::Store(_))
                | ValueWrite::SortedSet(SortedSetWrite::StoreSelection(_) | SortedSetWrite::StoreCombination(_)),
                sources,
            ) => {
                // A combination of keys that were combined before has no more members than all values together.
                let bytes = sources.iter().map(|source| self.size(source, first)).fold(0, u64::saturating_add);
                self.put(first, bytes.min(self.state.value_memory().0));
            }
            (ValueWrite::String(StringWrite::SetRange { offset, .. }), _) => self.extend(first, *offset),
            (ValueWrite::Bit(write), _) => self.extend(first, write.length() as u64),
            (
                ValueWrite::String(StringWrite::Append(_) | StringWrite::GetAndExpire(_))
                | ValueWrite::Key(KeyWrite::Expire(..) | KeyWrite::Persist),
                _,
            ) => self.put(first, self.string_size(first)),
            _ => {}
        }
    }

    /// Adds a change of a string, which zeros may extend up to `offset`.
    fn extend(&mut self, key: &'a Key, offset: u64) {
        let text = self.state.keyspace.values.get(key).and_then(|record| record.value.text());
        let gap = offset.saturating_sub(text.map_or(0, Text::len) as u64);
        let bytes_max = self.state.limits_in_log().get(ClusterLimit::String);
        self.put(key, self.string_size(key).saturating_add(gap).min(bytes_max));
    }

    fn put(&mut self, key: &'a Key, bytes: u64) {
        if 0 < bytes {
            let known = self.bytes.entry(key).or_default();
            *known = bytes.max(*known);
        }
    }

    /// The size of the value of `key` if it is stored under the key `to`. Each of its rows contains that name.
    fn size(&self, key: &Key, to: &Key) -> u64 {
        let values = &self.state.keyspace.values;
        let records = values.get(key).into_iter().chain(values.deadlines(key));
        let current: u64 = records.map(|record| whole_bytes(to.as_bytes(), &record.value)).sum();
        current.max(self.bytes.get(key).copied().unwrap_or(0))
    }

    /// The length of a string that is written as a whole.
    fn string_size(&self, key: &Key) -> u64 {
        match self.state.keyspace.values.get(key).map(|record| &record.value) {
            Some(Value::String(bytes)) => bytes.len() as u64,
            _ => 0,
        }
    }
}
