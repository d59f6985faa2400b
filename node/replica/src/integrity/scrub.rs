//! The scrub: reads the state store and the log slowly, again and again, so that damage is found while the other
//! replicas still have the data, and not when it is needed.
//!
//! A round reads every row that a restart reads, and the whole body of each block that an index row names: it must be
//! there, verify, decode, and contain as many entries as the row says. Obsolete bodies are not read. Then the round
//! reads the batches of the log that are on stable storage.
//!
//! Damage in the store marks it as corrupt: the node stops, and its next start rebuilds the state. Damage in the log
//! stops the node as well. But a node whose log has lost acknowledged entries must not vote again, so a person has to
//! decide.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use millstream_node_storage::{ScrubCursor, Scrubbed, StateStore, StoreError};
use millstream_node_world::spawn;
use millstream_streams::BlockKey;
use millstream_streams::rows::body_of;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::checkpoint::{blocks, rows};
use crate::shared::Shared;
use crate::stopping::until_stopping;

/// Bytes read in one step. Between steps other work gets its turn.
const STEP_BYTES: u64 = 256 << 10;
/// A row counts as this many bytes at least, because the CPU time for small rows depends on their number.
const ROW_BYTES_MIN: u64 = 1 << 10;
/// Pause between two rounds, however short they are.
const PAUSE: Duration = Duration::from_secs(5);

/// The progress of the scrub.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ScrubStatus {
    /// Completed rounds since the node started.
    pub rounds: u64,
    /// When the last completed round ended, in milliseconds since the Unix epoch.
    pub last_round_ms: Option<u64>,
    /// Rows read in this round.
    pub rows: u64,
    /// Bytes of the store read in this round.
    pub store_bytes: u64,
    /// Bytes of the log read in this round.
    pub log_bytes: u64,
}

#[derive(Default)]
pub(crate) struct Scrub(Mutex<ScrubStatus>);

impl Scrub {
    pub(crate) fn status(&self) -> ScrubStatus {
        self.0.lock().clone()
    }

    fn note(&self, change: impl FnOnce(&mut ScrubStatus)) {
        change(&mut self.0.lock());
    }
}

/// Scrubs while the replica runs, unless the configured rate is 0.
pub(crate) fn start_scrub(shared: &Arc<Shared>, progress: &Arc<Scrub>, ready: watch::Receiver<bool>) {
    let rate = shared.config.checks.scrub_bytes_per_second;
    if rate == 0 {
        return;
    }
    let shared = shared.clone();
    let progress = progress.clone();
    spawn(until_stopping(ready, async move {
        loop {
            if !store(&shared, &progress, rate).await || !log(&shared, &progress, rate).await {
                return;
            }
            let now = shared.world.clock.wall_ms();
            progress.note(|status| {
                *status = ScrubStatus { rounds: status.rounds + 1, last_round_ms: Some(now), ..ScrubStatus::default() };
            });
            tokio::time::sleep(PAUSE).await;
        }
    }));
}

/// Waits until reading `bytes` does not exceed the rate.
async fn pace(bytes: u64, rate: u64) {
    tokio::time::sleep(Duration::from_secs_f64(bytes as f64 / rate as f64)).await;
}

/// Reads the store. Returns false if it is damaged; then the node stops.
async fn store(shared: &Shared, progress: &Scrub, rate: u64) -> bool {
    let mut from = Some(Vec::new());
    while let Some(start) = from.take() {
        // Each step reads a single store, although that may be replaced meanwhile.
        let store = shared.blocks.store();
        let step = shared.world.blocking(move || Ok(read_step(&*store, &start))).await;
        match step {
            Ok(Ok(step)) => {
                progress.note(|status| {
                    status.rows += step.rows;
                    status.store_bytes += step.bytes;
                });
                pace(step.work(), rate).await;
                from = step.next;
            }
            Ok(Err(error)) => {
                shared.failure.store_failed(&error);
                return false;
            }
            // The job panicked, which has been logged.
            Err(error) => {
                shared.failure.stop_node(format!("the scrub of the state did not finish: {error}"));
                return false;
            }
        }
    }
    true
}

struct Step {
    rows: u64,
    bytes: u64,
    /// Where the next step starts; `None` at the end.
    next: Option<Vec<u8>>,
}

impl Step {
    /// The bytes that count for the rate.
    fn work(&self) -> u64 {
        self.bytes.max(self.rows * ROW_BYTES_MIN)
    }
}

fn read_step(store: &dyn StateStore, start: &[u8]) -> Result<Step, StoreError> {
    let (_, end) = rows::index_range();
    let mut step = Step { rows: 0, bytes: 0, next: None };
    for row in store.scan(start, &end) {
        let (key, value) = row?;
        step.rows += 1;
        step.bytes += (key.len() + value.len()) as u64 + read_body(store, &key, &value)?;
        if STEP_BYTES <= step.work() {
            // The smallest key after this one.
            step.next = Some([&key[..], &[0]].concat());
            break;
        }
    }
    Ok(step)
}

/// Reads the body that a row names, if it names one; returns its bytes.
fn read_body(store: &dyn StateStore, key: &[u8], value: &Bytes) -> Result<u64, StoreError> {
    match named_body(key, value)? {
        Some((body, entries)) => match blocks::read_body(store, body, entries) {
            Ok(Some(block)) => Ok(block.packed_len() as u64),
            // A checkpoint or garbage collection may have changed the row and deleted the body meanwhile.
            Ok(None) | Err(StoreError::Corrupt { .. }) if store.get(key)?.as_ref() != Some(value) => Ok(0),
            Ok(None) => Err(StoreError::Corrupt { what: format!("block {body:?} is named, but it is not there") }),
            Err(error) => Err(error),
        },
        None => Ok(0),
    }
}

fn named_body(key: &[u8], value: &Bytes) -> Result<Option<(BlockKey, u32)>, StoreError> {
    let Some(key) = rows::from_core_key(key) else { return Ok(None) };
    let body = body_of(&key, value).map(|body| body.map(|body| (body.key, body.entries)));
    body.map_err(|error| StoreError::Corrupt { what: format!("row {key:?}: {error}") })
}

/// Checks a body that a query did not find, although the state named it several times. Perhaps the state only changes
/// faster than the query reads. But if the store's own index names a body that is not there, the store is corrupt and
/// the node stops.
pub(crate) fn check_body(shared: &Shared, body: BlockKey) {
    let store = shared.blocks.store();
    let key = rows::index_key(&body);
    let found = store.get(&key).and_then(|value| match value {
        Some(value) if named_body(&key, &value)?.is_some_and(|(named, _)| named == body) => {
            read_body(&*store, &key, &value).map(drop)
        }
        _ => Ok(()),
    });
    if let Err(error) = found {
        shared.failure.store_failed(&error);
    }
}

/// Reads the log. Returns false if it is damaged; then the node stops.
async fn log(shared: &Shared, progress: &Scrub, rate: u64) -> bool {
    let mut from = Some(ScrubCursor::default());
    while let Some(cursor) = from {
        match shared.log.scrub(cursor, STEP_BYTES).await {
            Ok(Scrubbed { bytes, next }) => {
                progress.note(|status| status.log_bytes += bytes);
                pace(bytes, rate).await;
                from = next;
            }
            // The error says what to do.
            Err(error) => {
                shared.failure.stop_node(error.to_string());
                return false;
            }
        }
    }
    true
}
