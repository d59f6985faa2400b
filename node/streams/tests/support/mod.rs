//! A store in memory, which is an ordered map that also provides the blocks, commands from text, and settings of a run.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use millstream_streams::commands::values::KeyWrite;
use millstream_streams::redis::dispatch;
use millstream_streams::rows::{Garbage, garbage_range};
use millstream_streams::{
    Block, BlockError, BlockKey, Blocks, Command, FieldNames, Frozen, FrozenBody, Outline, RowKey, State, WriteValues,
};

/// The number in a variable of the environment.
#[allow(clippy::disallowed_methods, reason = "a test may be told how long to run")]
pub(crate) fn setting(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|value| value.parse().expect("a number"))
}

/// The command of a Redis request whose words are separated by spaces. It does not wait.
pub(crate) fn redis_command(db: u8, request: &str) -> Command {
    let words: Vec<_> = request.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    command_of_words(db, &words)
}

/// The same for words that need not be text.
pub(crate) fn command_of_words(db: u8, words: &[Bytes]) -> Command {
    let call = dispatch::find(words).and_then(|it| Ok(dispatch::without_waiting(it, dispatch::parse(it, words, db)?)));
    call.ok().and_then(|call| call.to_command()).unwrap_or_else(|| panic!("no command: {words:?}"))
}

/// The command that switches a state to the rules of 0.4.0 for values.
pub(crate) fn upgrade() -> Command {
    WriteValues::internal(Vec::new(), KeyWrite::SetLimits(Vec::new())).into()
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Store {
    pub(crate) rows: BTreeMap<RowKey, Bytes>,
}

impl Blocks for Store {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        let body = self.rows.get(&key.row_key()).ok_or(BlockError::Missing { key })?;
        let mut body = Block::decode(body.clone()).map_err(|error| error.of(key))?;
        let (from, to) = key.parts_from(1);
        for (part, row) in self.rows.range(from..=to) {
            let (_, position) =
                part.body_part().ok_or_else(|| BlockError::Corrupt { key, problem: "not a part's key".into() })?;
            let part = Block::decode(row.clone()).map_err(|error| error.of(key))?;
            body.append_part(position, &part).map_err(|error| error.of(key))?;
        }
        Arc::new(body)
            .cut(entries)
            .ok_or_else(|| BlockError::Corrupt { key, problem: format!("less than {entries} entries") })
    }

    fn outline(&self, key: BlockKey, entries: u32, names: &FieldNames) -> Result<Option<Outline>, BlockError> {
        Ok(Some(self.get(key, entries)?.outline(names)))
    }
}

impl Store {
    /// Writes the changes. Returns the number of written and deleted rows, and the bodies that can be removed from
    /// memory.
    pub(crate) fn write(&mut self, state: &mut State) -> (usize, usize, Vec<FrozenBody>) {
        let frozen = state.freeze();
        self.write_frozen(frozen)
    }

    pub(crate) fn write_frozen(&mut self, frozen: Frozen) -> (usize, usize, Vec<FrozenBody>) {
        let frozen = frozen.into_rows();
        assert!(frozen.rows.is_sorted_by(|(a, _), (b, _)| a < b), "in key order, each key once");
        let (mut written, mut deleted) = (0, 0);
        for (key, value) in frozen.rows {
            match value {
                Some(value) => {
                    written += 1;
                    let before = self.rows.insert(key.clone(), value);
                    assert!(before.is_none() || !key.is_body(), "{key:?} is written twice");
                }
                None => {
                    deleted += usize::from(self.rows.remove(&key).is_some());
                }
            }
        }
        (written, deleted, frozen.bodies)
    }

    /// Writes the changes and removes the written entries from memory. Returns the number of written and deleted rows.
    pub(crate) fn checkpoint(&mut self, state: &mut State) -> (usize, usize) {
        let (written, deleted, bodies) = self.write(state);
        drop(state.thaw(&bodies));
        (written, deleted)
    }

    /// The state after a restart, which reads every row except the bodies.
    pub(crate) fn restore(&self) -> State {
        let heads = self.rows.iter().filter(|(key, _)| !key.is_body());
        State::restore(heads.map(|(key, value)| Ok::<_, Infallible>((key.clone(), value.clone()))))
            .expect("rows of a checkpoint fit together")
    }

    /// Deletes at most `rows` rows of garbage; returns whether none are left.
    pub(crate) fn sweep(&mut self, rows: usize) -> bool {
        let mut left = rows;
        let (from, to) = garbage_range();
        let garbage: Vec<_> = self.rows.range(from..to).map(|(key, value)| (key.clone(), value.clone())).collect();
        for (key, value) in garbage {
            let keys = match Garbage::read(&key, &value).expect("a row of garbage").expect("a row of garbage") {
                Garbage::Ranges(ranges) => {
                    let rows =
                        |(from, to)| self.rows.range::<RowKey, _>(from..to).map(|(key, _)| key.clone()).collect();
                    ranges.into_iter().flat_map(|range: (RowKey, RowKey)| -> Vec<RowKey> { rows(range) }).collect()
                }
                Garbage::Rows(keys) => keys,
            };
            for key in keys.into_iter().chain([key]) {
                if left == 0 {
                    return false;
                }
                left -= usize::from(self.rows.remove(&key).is_some());
            }
        }
        true
    }

    /// Checks that the store contains exactly the rows of this state, besides garbage. The state must have just been
    /// written.
    pub(crate) fn check(&self, state: &State) {
        let rows = state.all_rows(self).expect("every body is there");
        assert_eq!(self.restore().all_rows(self).expect("every body is there"), rows, "a restart changes nothing");
        let mut swept = self.clone();
        swept.sweep(usize::MAX);
        assert_eq!(swept.restore().all_rows(&swept).expect("every body is there"), rows, "a sweep changes nothing");
        // Each body in a single row, as [`State::all_rows`] returns it.
        let of = |key: &RowKey| key.body_part().map_or_else(|| key.clone(), |(block, _)| block.row_key());
        let mut left: Vec<RowKey> = swept.rows.keys().map(of).collect();
        left.dedup();
        assert_eq!(left, rows.into_iter().map(|(key, _)| key).collect::<Vec<_>>());
    }
}
