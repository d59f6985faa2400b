//! Compares the states of the replicas row by row: at the same log index, all must have the same bytes, as must a state
//! that replays the log.
//!
//! A comparison reads the whole state. States are compared when they were restored or installed and at the end. At
//! checkpoints, they are compared only while the cost is proportional to the size of the log.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use millstream_streams::{BlockError, Blocks, RowKey, State};
use xxhash_rust::xxh3::xxh3_64;

/// Limit for comparisons at checkpoints: bytes of state read for each byte of log.
const BYTES_PER_LOG_BYTE: u64 = 8;
/// Bytes of state that may be read in addition.
const BYTES_FREE: u64 = 1 << 20;

/// The first byte of the key of a row that belongs to a value.
const VALUE_KIND: u8 = 17;

/// A row's key, and the hash of its value.
type Print = (RowKey, u64);

/// Observed states, by log index.
#[derive(Debug, Clone, Default)]
pub(super) struct States {
    seen: BTreeMap<u64, Seen>,
    /// The rows of the values in backups.
    backups: BTreeMap<u64, Vec<Print>>,
    bytes_looked_at: u64,
    log_bytes: u64,
    /// Number of observed states.
    pub compared: u64,
}

#[derive(Debug, Clone)]
struct Seen {
    /// The node, and the occasion.
    by: String,
    rows: Vec<Print>,
}

impl States {
    /// Adds to the size of the log.
    pub(super) fn grew(&mut self, bytes: usize) {
        self.log_bytes += bytes as u64;
    }

    /// Whether the limit permits a comparison at a checkpoint.
    pub(super) fn can_afford(&self) -> bool {
        self.bytes_looked_at <= BYTES_FREE + BYTES_PER_LOG_BYTE * self.log_bytes
    }

    /// Compares a state up to `index`. Errors of the store are ignored; other checks report them.
    pub(super) fn observe(&mut self, by: &str, index: u64, state: &State, blocks: &dyn Blocks) -> Result<(), String> {
        match state.all_rows(blocks) {
            Ok(rows) => self.rows(by, index, &rows),
            Err(BlockError::Missing { .. } | BlockError::Corrupt { .. }) => Ok(()),
            Err(error @ BlockError::Offloaded(_)) => Err(format!("the rows of {by} cannot be read: {error}")),
        }
    }

    /// Compares the rows of a state up to `index`.
    pub(super) fn rows(&mut self, by: &str, index: u64, rows: &[(RowKey, Bytes)]) -> Result<(), String> {
        self.compared += 1;
        self.bytes_looked_at +=
            rows.iter().map(|(key, value)| (key.as_bytes().len() + value.len()) as u64).sum::<u64>();
        let prints = prints(rows);
        match self.seen.get(&index) {
            None => {
                self.seen.insert(index, Seen { by: by.to_owned(), rows: prints });
                Ok(())
            }
            Some(seen) => match difference(&seen.rows, &prints) {
                None => Ok(()),
                Some(key) => Err(differs(index, &seen.by, by, &key, rows)),
            },
        }
    }

    pub(super) fn note_backup(&mut self, index: u64, rows: &[(RowKey, Bytes)]) {
        self.backups.insert(index, value_prints(rows));
    }

    /// The indexes of the observed states and of the backups, in ascending order.
    pub(super) fn indexes(&self) -> impl Iterator<Item = u64> + '_ {
        self.seen.keys().chain(self.backups.keys()).copied().collect::<BTreeSet<_>>().into_iter()
    }

    /// Compares the state and the backup observed at `index` with the replayed one.
    pub(super) fn compare(&self, index: u64, fresh: &State, blocks: &dyn Blocks) -> Result<(), String> {
        let rows =
            fresh.all_rows(blocks).map_err(|error| format!("a block is missing in the replayed state: {error}"))?;
        if let Some(key) = self.backups.get(&index).and_then(|backup| difference(backup, &value_prints(&rows))) {
            return Err(differs(index, "a backup", "the replay", &key, &rows));
        }
        let Some(seen) = self.seen.get(&index) else { return Ok(()) };
        match difference(&seen.rows, &prints(&rows)) {
            None => Ok(()),
            Some(key) => Err(differs(index, &seen.by, "the replay", &key, &rows)),
        }
    }
}

fn prints(rows: &[(RowKey, Bytes)]) -> Vec<Print> {
    rows.iter().map(|(key, value)| (key.clone(), xxh3_64(value))).collect()
}

fn value_prints(rows: &[(RowKey, Bytes)]) -> Vec<Print> {
    prints(rows).into_iter().filter(|(key, _)| key.as_bytes().first() == Some(&VALUE_KIND)).collect()
}

/// The first row that is different, or that only one side has.
fn difference(one: &[Print], other: &[Print]) -> Option<RowKey> {
    let pair = one.iter().zip(other).find(|(one, other)| one != other);
    match pair {
        Some(((one, _), (other, _))) => Some(one.min(other).clone()),
        None => one.get(other.len()).or(other.get(one.len())).map(|(key, _)| key.clone()),
    }
}

/// `rows` are those of `other`.
fn differs(index: u64, one: &str, other: &str, key: &RowKey, rows: &[(RowKey, Bytes)]) -> String {
    let row = rows.iter().find(|(candidate, _)| candidate == key).map(|(_, value)| value);
    let row = match row {
        Some(value) => format!("{:02x?}", &value[..value.len().min(200)]),
        None => "no such row".into(),
    };
    format!("at entry {index} the states of {one} and {other} differ, first in {key:?}; there {other} has {row}")
}

#[cfg(test)]
mod tests {
    use millstream_streams::{Append, Command, EntryId, Fields, NewId, NoBlocks, Proposal, RequestId, StreamName};

    use super::*;

    fn state(content: &str, request: Option<RequestId>) -> State {
        let stream = StreamName::new("orders").expect("a name");
        let fields = Fields::from_pairs([("content", content)]).expect("small");
        let id = NewId::Explicit(EntryId::new(1, 0));
        let command = Command::Append(Append {
            stream,
            id,
            fields,
            no_create: false,
            trim: None,
            idempotency: None,
            defaults: None,
            if_key_last_id: None,
        });
        let proposal = Proposal { at_ms: 1, request, command, bytes_max: 0, users_at: 0 };
        let mut state = State::new();
        state.apply(1, &proposal.encode(), &NoBlocks, false).expect("decodes");
        state
    }

    #[test]
    fn equal_states_agree_and_others_do_not() {
        let mut states = States::default();
        let mut observe = |by: &str, state: &State| states.observe(by, 1, state, &NoBlocks);
        assert_eq!(observe("n1", &state("a", None)), Ok(()));
        assert_eq!(observe("n2", &state("a", None)), Ok(()));
        let problem = observe("n3", &state("b", None)).expect_err("another content");
        assert!(problem.contains("n1 and n3"), "{problem}");
        assert_eq!(states.compare(1, &state("a", None), &NoBlocks), Ok(()));
        assert!(states.compare(1, &state("b", None), &NoBlocks).is_err());
        assert_eq!(states.compare(2, &state("b", None), &NoBlocks), Ok(()), "nobody was seen there");
    }

    #[test]
    fn an_additional_row_is_detected() {
        let rows = state("a", None).all_rows(&NoBlocks).expect("in memory");
        let mut states = States::default();
        states.rows("n1", 1, &rows).expect("the first");
        assert!(states.rows("n2", 1, &rows[..rows.len() - 1]).is_err());
        assert!(states.rows("n2", 1, &rows[1..]).is_err());
        assert_eq!(states.rows("n2", 1, &rows), Ok(()));
    }
}
