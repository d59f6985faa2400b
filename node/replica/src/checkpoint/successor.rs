//! A copy of the store without its garbage and the fields of deleted entries, which is made in steps while checkpoints continue.
//!
//! The steps copy the rows in the order of their keys, and each body together with its index row. A checkpoint writes its rows
//! to the copy too, if the steps have passed them. So each row is copied once, and after the last step both stores have the same
//! state. The caller holds the lock of the writer for each call, and lets no garbage be collected meanwhile.

use std::sync::Arc;

use millstream_node_storage::{Batch, StateStore, StoreError};
use millstream_streams::rows::body_of;

use super::garbage::{self, GarbageRanges, garbage_rows, malformed};
use super::{blocks, rows};

/// Bytes of rows that a step copies. Each step syncs.
pub(crate) const STEP_BYTES: u64 = 4 << 20;
/// A row counts as this many bytes at least, because the time for small rows depends on their number.
const ROW_BYTES_MIN: u64 = 256;
/// Skipping a range of garbage counts as this many bytes: it reads a pack.
const SKIP_BYTES: u64 = 16 << 10;
/// With more rows that name garbage, their ranges would take too much memory. Garbage collection has to delete some first.
const GARBAGE_ROWS_MAX: usize = 10_000;
/// The same for a copy that must end although clients keep deleting streams and groups.
const REQUIRED_GARBAGE_ROWS_MAX: usize = 250_000;

pub(crate) struct Successor {
    source: Arc<dyn StateStore>,
    target: Arc<dyn StateStore>,
    /// The rows before this key are copied, and the bodies that they name.
    position: Vec<u8>,
    garbage: GarbageRanges,
    garbage_rows: usize,
    garbage_rows_max: usize,
    /// Bytes that checkpoints have written behind `position`, and that no step has made up for.
    lag_bytes: u64,
    /// Why the target lacks the rows of a checkpoint.
    failure: Option<StoreError>,
}

/// The result of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    /// The next step must precede the next checkpoint, or steady writes would never let the copy end.
    Behind,
    Incomplete,
    Complete,
    /// There is too much garbage to continue.
    GivenUp,
}

impl Successor {
    /// The disk space that the copy takes so far, or 0 if that is unknown. Blocks.
    pub(crate) fn disk_bytes(&self) -> u64 {
        self.target.disk_bytes().unwrap_or(0)
    }

    /// Begins a copy to an empty store. `None`: there is too much garbage. Blocks.
    pub(crate) fn new(source: Arc<dyn StateStore>, target: Arc<dyn StateStore>) -> Result<Option<Self>, StoreError> {
        let garbage_rows = count_garbage_rows(&*source);
        if GARBAGE_ROWS_MAX < garbage_rows {
            return Ok(None);
        }
        let garbage = GarbageRanges::read(&*source)?;
        Ok(Some(Self {
            source,
            target,
            position: Vec::new(),
            garbage,
            garbage_rows,
            garbage_rows_max: GARBAGE_ROWS_MAX,
            lag_bytes: 0,
            failure: None,
        }))
    }

    /// Whether garbage collection must delete some before a copy can begin. Blocks.
    pub(crate) fn has_too_much_garbage(source: &dyn StateStore) -> bool {
        GARBAGE_ROWS_MAX < count_garbage_rows(source)
    }

    /// Whether too much garbage has accumulated since the copy began.
    pub(crate) fn is_overrun(&self) -> bool {
        self.garbage_rows_max < self.garbage_rows
    }

    /// Lets the copy use more memory before it is given up.
    pub(crate) fn require(&mut self) {
        self.garbage_rows_max = REQUIRED_GARBAGE_ROWS_MAX;
    }

    /// Whether this is a copy of that store.
    pub(crate) fn is_of(&self, store: &Arc<dyn StateStore>) -> bool {
        Arc::ptr_eq(&self.source, store)
    }

    /// Follows a commit to the source. The next step returns an error, so that the checkpoint does not fail. Blocks.
    pub(crate) fn follow(&mut self, batch: Batch) {
        if self.failure.is_none() {
            self.failure = self.commit_passed(batch).err();
        }
    }

    fn commit_passed(&mut self, batch: Batch) -> Result<(), StoreError> {
        let (start, end) = garbage::stored_range();
        let mut passed = Batch::new();
        for (key, value) in batch {
            let names_garbage = start <= key && key < end;
            self.garbage_rows += usize::from(names_garbage);
            if self.is_overrun() {
                return Ok(());
            }
            if names_garbage && let Some(value) = &value {
                self.garbage.add(&key, value)?;
            }
            let body = rows::from_core_key(&key).and_then(|key| key.body_part());
            let index_key = body.map(|(body, _)| rows::index_key(&body));
            // No step copies a row that names garbage, but the target may have some of that garbage.
            if names_garbage || *index_key.as_ref().unwrap_or(&key) < self.position {
                passed.push((key, value));
            } else if let Some(value) = value {
                self.lag_bytes += work(&key, &value);
            }
        }
        self.target.commit(passed)
    }

    /// Copies the next rows, about `bytes_max` of them. After an error the copy is useless. Blocks.
    pub(crate) fn step(&mut self, bytes_max: u64) -> Result<Progress, StoreError> {
        self.failure.take().map_or(Ok(()), Err)?;
        if self.is_overrun() {
            return Ok(Progress::GivenUp);
        }
        let (_, end) = rows::index_range();
        let mut batch = Batch::new();
        let mut bytes = 0;
        while bytes < bytes_max && self.position < end {
            self.position = self.read(&end, &mut batch, &mut bytes, bytes_max)?;
        }
        if !batch.is_empty() {
            self.target.commit(batch)?;
        }
        let was_behind = 0 < self.lag_bytes;
        self.lag_bytes = self.lag_bytes.saturating_sub(bytes);
        Ok(match self.position < end {
            true if was_behind => Progress::Behind,
            true => Progress::Incomplete,
            false => Progress::Complete,
        })
    }

    /// Reads from the position up to `end`, garbage or `bytes_max`. Returns the next position.
    fn read(&self, end: &[u8], batch: &mut Batch, bytes: &mut u64, bytes_max: u64) -> Result<Vec<u8>, StoreError> {
        for row in self.source.scan(&self.position, end) {
            let (key, value) = row?;
            if bytes_max <= *bytes {
                return Ok(key);
            }
            if let Some(after) = self.garbage.end_of(&key) {
                *bytes += SKIP_BYTES;
                return Ok(after.to_vec());
            }
            let named = rows::from_core_key(&key).map_or(Ok(None), |key| body_of(&key, &value));
            if let Some(body) = named.map_err(malformed)? {
                blocks::copy_body(&*self.source, body, |key, value| {
                    *bytes += work(key, value);
                    batch.push((key.to_vec(), Some(value.clone())));
                    Ok(())
                })?;
            }
            *bytes += work(&key, &value);
            batch.push((key, Some(value)));
        }
        Ok(end.to_vec())
    }
}

/// Copies a store that does not change meanwhile to an empty one. Returns false if it has too much garbage for that. Blocks.
pub fn copy_without_deleted(source: Arc<dyn StateStore>, target: Arc<dyn StateStore>) -> Result<bool, StoreError> {
    let Some(mut successor) = Successor::new(source, target)? else { return Ok(false) };
    loop {
        match successor.step(STEP_BYTES)? {
            Progress::Behind | Progress::Incomplete => {}
            progress => return Ok(progress == Progress::Complete),
        }
    }
}

fn count_garbage_rows(store: &dyn StateStore) -> usize {
    garbage_rows(store).take(GARBAGE_ROWS_MAX + 1).count()
}

fn work(key: &[u8], value: &[u8]) -> u64 {
    ROW_BYTES_MIN.max((key.len() + value.len()) as u64)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_streams::{DeleteStream, References, Trim, TrimPolicy, TrimThreshold};

    use super::super::gc::next_batch;
    use super::*;
    use crate::testing::{StoredState, stream};

    /// The tests trim whole blocks, so that a copy has no blanks and equals its source.
    fn trim(fixture: &mut StoredState, name: &str, length: u64) {
        let (threshold, references) = (TrimThreshold::MaxLength(length), References::Keep);
        let policy = TrimPolicy { threshold, approximate: false, limit: None, references, node_size: None };
        fixture.run(Trim { stream: stream(name), policy });
    }

    /// Four streams with blocks in parts, a deleted stream, and obsolete bodies.
    fn with_garbage() -> StoredState {
        let mut fixture = StoredState::new();
        for _ in 0..4 {
            ["a", "deleted", "b", "c", "d"].iter().for_each(|name| fixture.append(name, 70));
            fixture.write(false);
        }
        fixture.run(DeleteStream { stream: stream("deleted") });
        trim(&mut fixture, "b", 180);
        fixture.write(true);
        fixture
    }

    fn collected(store: &dyn StateStore) -> Vec<(Vec<u8>, bytes::Bytes)> {
        store.commit(next_batch(store, usize::MAX).unwrap()).unwrap();
        store.scan(&[], &[0xff]).map(Result::unwrap).collect()
    }

    #[test]
    fn the_copy_has_no_garbage() {
        let (fixture, copy) = (with_garbage(), StoredState::new());
        let mut successor = Successor::new(fixture.store(), copy.store()).unwrap().unwrap();
        assert_eq!(successor.step(STEP_BYTES).unwrap(), Progress::Complete);
        assert!(copy.stored().len() < fixture.stored().len());
        collected(&*fixture.store());
        assert_eq!(copy.stored(), fixture.stored());
    }

    #[test]
    fn the_copy_has_the_rows_of_a_checkpoint_after_any_step() {
        for steps in 0.. {
            let (mut fixture, copy) = (with_garbage(), StoredState::new());
            let mut successor = Successor::new(fixture.store(), copy.store()).unwrap().unwrap();
            let was_complete = (0..steps).any(|_| successor.step(1_500).unwrap() == Progress::Complete);
            fixture.run(DeleteStream { stream: stream("c") });
            ["a", "b", "c", "e"].iter().for_each(|name| fixture.append(name, 50));
            trim(&mut fixture, "a", 230);
            trim(&mut fixture, "d", 80);
            successor.follow(fixture.write_batch(steps % 2 == 0).0);
            while successor.step(1_500).unwrap() != Progress::Complete {}
            assert_eq!(copy.restored(), fixture.restored(), "after {steps} steps");
            assert_eq!(collected(&*copy.store()), collected(&*fixture.store()), "after {steps} steps");
            if was_complete {
                return assert!(8 < steps);
            }
        }
    }

    #[test]
    fn the_copy_ends_although_each_checkpoint_adds_more_than_a_step() {
        let (mut fixture, copy) = (with_garbage(), StoredState::new());
        let mut successor = Successor::new(fixture.store(), copy.store()).unwrap().unwrap();
        let is_complete = (0..30).any(|_| {
            fixture.append("d", 500);
            successor.follow(fixture.write_batch(false).0);
            let mut steps = std::iter::repeat_with(|| successor.step(1_500).unwrap());
            steps.find(|progress| *progress != Progress::Behind) == Some(Progress::Complete)
        });
        assert!(is_complete);
        assert_eq!(copy.restored(), fixture.restored());
    }

    #[test]
    fn a_missing_body_ends_the_copy() {
        let (fixture, copy) = (with_garbage(), StoredState::new());
        let (last, _) = fixture.stored().pop().unwrap();
        fixture.store().commit(vec![(rows::core_key(&last), None)]).unwrap();
        let mut successor = Successor::new(fixture.store(), copy.store()).unwrap().unwrap();
        assert!(matches!(successor.step(STEP_BYTES), Err(StoreError::Corrupt { .. })));
    }
}
