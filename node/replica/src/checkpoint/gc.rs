//! Garbage collection: deletes the rows of deleted streams and groups, and obsolete block bodies.
//!
//! Deleting a stream of many millions of entries adds a single row to its checkpoint, which names ranges of garbage.
//! Here the rows in those ranges are deleted, a few at a time, and at the end the row itself. The store alone knows
//! what is left to do, so garbage collection continues after a restart and after the installation of a snapshot.
//!
//! Nothing is deleted while block bodies are held ([`Pins::hold_bodies`](super::pins::Pins::hold_bodies)), or while a compaction
//! copies the store without its garbage.
//!
//! On a disk that is nearly full, the same task [reclaims](StateStore::reclaim) the space of deleted rows. That comes after the
//! deletions, unless they have used up too much of the reserve.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_node_config::Engine;
use millstream_node_storage::{Batch, StateStore, StoreError};
use millstream_node_world::spawn;
use millstream_streams::RowKey;
use millstream_streams::rows::{Garbage, body_rows, garbage_range};
use tokio::sync::watch;

use super::rows;
use super::write::Checkpoints;

/// Rows deleted in one batch: this takes some milliseconds, for which a checkpoint may have to wait.
const BATCH_ROWS: usize = 1_000;
/// Pause between two batches, which leaves the disk to others.
const PAUSE: Duration = Duration::from_millis(20);
/// Pause while bodies are held.
const HELD_PAUSE: Duration = Duration::from_secs(1);
/// The most that a step of reclaiming writes, in bytes. It writes less in a small store.
const RECLAIM_BYTES: u64 = 24 << 20;

/// Collects garbage while the replica runs.
pub(crate) fn collect_garbage(checkpoints: &Arc<Checkpoints>, mut ready: watch::Receiver<bool>) {
    let checkpoints = checkpoints.clone();
    spawn(async move {
        let shared = &checkpoints.shared;
        let mut checkpoint = shared.checkpoints_written();
        loop {
            let was_short = checkpoints.free_space.is_short();
            let collected = match round(&checkpoints).await {
                Ok(collected) => collected,
                // The next start rebuilds the state.
                Err(error @ StoreError::Corrupt { .. }) => return shared.failure.store_failed(&error),
                Err(error) => {
                    shared.world.abort.abort(&format!("garbage could not be deleted from the state store: {error}"));
                    return;
                }
            };
            checkpoints.is_collecting.store(collected == Collected::Some, Ordering::Relaxed);
            let next = async {
                match collected {
                    // Only a checkpoint or a snapshot can add garbage, but the disk can fill up without one.
                    Collected::All => {
                        while tokio::time::timeout(HELD_PAUSE, checkpoint.changed()).await.is_err() {
                            if !was_short && checkpoints.free_space.is_short() {
                                break;
                            }
                        }
                    }
                    Collected::Some => tokio::time::sleep(PAUSE).await,
                    Collected::Nothing => tokio::time::sleep(HELD_PAUSE).await,
                }
            };
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = next => {}
            }
        }
    });
}

/// The result of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Collected {
    /// There is no garbage left.
    All,
    /// A batch was deleted, or space was reclaimed; there may be more.
    Some,
    /// Nothing can be deleted at the moment.
    Nothing,
}

/// Deletes one batch, or reclaims some space.
async fn round(checkpoints: &Checkpoints) -> Result<Collected, StoreError> {
    let shared = &checkpoints.shared;
    let _writer = checkpoints.writer.lock().await;
    let _turn = checkpoints.pins.write().await;
    // A deletion needs disk space before it frees any. A batch is small, and does not wait for the space that the next checkpoint
    // needs.
    if checkpoints.is_compacting() || shared.failure.is_corrupt() || !checkpoints.has_space(0) {
        return Ok(Collected::Nothing);
    }
    let room_bytes = checkpoints.room_bytes();
    let is_urgent = checkpoints.free_space.spare_for_deletions(room_bytes) == 0;
    if is_urgent && reclaim(checkpoints, room_bytes).await? == Collected::Some {
        return Ok(Collected::Some);
    }
    let deleted = if checkpoints.pins.bodies_held() { Collected::Nothing } else { delete_batch(checkpoints).await? };
    if deleted == Collected::Some {
        return Ok(deleted);
    }
    match reclaim(checkpoints, room_bytes).await? {
        Collected::All => Ok(deleted),
        reclaimed => Ok(reclaimed),
    }
}

/// Takes one step of reclaiming if the store has little room.
async fn reclaim(checkpoints: &Checkpoints, room_bytes: u64) -> Result<Collected, StoreError> {
    let shared = &checkpoints.shared;
    if shared.config.engine == Engine::Memory || !checkpoints.free_space.should_reclaim(room_bytes) {
        return Ok(Collected::All);
    }
    let store = shared.blocks.store();
    let spare_bytes = checkpoints.free_space.spare_for_deletions(room_bytes);
    // sled moves a whole segment. redb needs a page for each hole.
    let share = if shared.config.engine == Engine::Sled { 1 } else { 32 };
    let step = move || {
        if room_bytes < RECLAIM_BYTES.min(store.disk_bytes()? / share) {
            return Ok(Collected::Nothing);
        }
        Ok(if store.reclaim(spare_bytes)? { Collected::Some } else { Collected::All })
    };
    shared.world.blocking(move || Ok(step())).await?
}

async fn delete_batch(checkpoints: &Checkpoints) -> Result<Collected, StoreError> {
    let shared = &checkpoints.shared;
    let store = shared.blocks.store();
    let rows_max = BATCH_ROWS.min(checkpoints.deletions_max());
    let collect = move || {
        let mut batch = next_batch(&*store, rows_max)?;
        if !batch.is_empty() && millstream_streams::mutant!(SweepDeletesLiveRows) {
            let (_, bodies) = rows::index_range();
            batch.extend(store.scan(&bodies, &[2]).flatten().map(|(key, _)| (key, None)));
        }
        if batch.is_empty() {
            return Ok(Collected::All);
        }
        store.commit(batch)?;
        Ok(Collected::Some)
    };
    let collected: Result<Collected, StoreError> = shared.world.blocking(move || Ok(collect())).await?;
    let collected = collected?;
    if collected == Collected::Some {
        shared.world.probe.mark("dead_swept");
    }
    Ok(collected)
}

/// The next rows to delete, not many more than `rows_max`; empty if there is no garbage. A row that names garbage is
/// deleted in the same batch as the last of that garbage.
pub fn next_batch(store: &dyn StateStore, rows_max: usize) -> Result<Batch, StoreError> {
    let mut batch = Batch::new();
    let (start, end) = garbage_range();
    for row in store.scan(&rows::core_key(&start), &rows::core_key(&end)) {
        let (stored_key, value) = row?;
        match Garbage::read(&core_key(&stored_key)?, &value).map_err(damaged)? {
            Some(Garbage::Ranges(ranges)) => {
                for (start, end) in ranges {
                    for row in store.scan(&rows::core_key(&start), &rows::core_key(&end)) {
                        let (key, value) = row?;
                        // An index row names its bodies, so they are deleted with it, without reading them.
                        let bodies = body_rows(&core_key(&key)?, &value).map_err(damaged)?;
                        batch.extend(bodies.iter().map(|body| (rows::core_key(body), None)));
                        batch.push((key, None));
                        if rows_max <= batch.len() {
                            return Ok(batch);
                        }
                    }
                }
            }
            Some(Garbage::Rows(bodies)) => batch.extend(bodies.iter().map(|body| (rows::core_key(body), None))),
            None => {}
        }
        batch.push((stored_key, None));
        if rows_max <= batch.len() {
            break;
        }
    }
    Ok(batch)
}

fn core_key(stored: &[u8]) -> Result<RowKey, StoreError> {
    rows::from_core_key(stored).ok_or_else(|| damaged("a row outside the core's range"))
}

fn damaged(problem: impl ToString) -> StoreError {
    StoreError::Corrupt { what: problem.to_string() }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_streams::{
        ConsumerName, CreateGroup, DeleteGroup, DeleteStream, EntryId, GroupName, GroupPosition, GroupRead,
        GroupReadFrom, ReadGroup, References, Trim, TrimPolicy, TrimThreshold,
    };

    use super::*;
    use crate::testing::{StoredState, stream};

    fn group() -> GroupName {
        GroupName::new("billing").unwrap()
    }

    /// Two streams with groups that have pending entries; some of their blocks are in parts.
    fn fixture() -> StoredState {
        let mut fixture = StoredState::new();
        for name in ["orders", "returns"] {
            for _ in 0..7 {
                fixture.append(name, 41);
                fixture.write(false);
            }
            let (position, create_stream) = (GroupPosition::After(EntryId::MIN), false);
            fixture.run(CreateGroup {
                stream: stream(name),
                group: group(),
                position,
                create_stream,
                entries_read: None,
                defaults: None,
            });
            fixture.run(ReadGroup {
                group: group(),
                consumer: ConsumerName::new("ada").unwrap(),
                streams: vec![GroupRead { stream: stream(name), from: GroupReadFrom::New }],
                count: 200,
                no_ack: false,
                bytes_max: 0,
                total_max: 0,
                claim_min_idle_ms: None,
                is_continuation: false,
            });
            fixture.write(false);
        }
        fixture
    }

    fn bodies(fixture: &StoredState) -> usize {
        fixture.stored().iter().filter(|(key, _)| key.is_body()).count()
    }

    /// Collects all garbage in batches of that size, and restarts after each. At the end the store must hold exactly
    /// the rows of the state. Returns the number of batches.
    fn collect_and_restart(fixture: &StoredState, rows_max: usize) -> usize {
        let before = fixture.state.all_rows(&fixture.blocks).unwrap();
        let mut batches = 0;
        loop {
            assert_eq!(fixture.restored(), before, "after {batches} batches");
            let batch = next_batch(&*fixture.store(), rows_max).unwrap();
            if batch.is_empty() {
                break;
            }
            assert!(batch.len() < rows_max + 200);
            fixture.store().commit(batch).unwrap();
            batches += 1;
        }
        // Every row that is left belongs to the state.
        let of = |key: &RowKey| key.body_part().map_or_else(|| key.clone(), |(block, _)| block.row_key());
        let mut left: Vec<RowKey> = fixture.stored().iter().map(|(key, _)| of(key)).collect();
        left.dedup();
        assert_eq!(left, before.into_iter().map(|(key, _)| key).collect::<Vec<_>>());
        batches
    }

    #[test]
    fn live_rows_stay_wherever_garbage_collection_is_interrupted() {
        for rows_max in [1, 3, 10_000] {
            let mut fixture = fixture();
            let rows = fixture.stored().len();
            fixture.run(DeleteGroup { stream: stream("returns"), group: group() });
            fixture.run(DeleteStream { stream: stream("orders") });
            fixture.append("orders", 3);
            fixture.write(false);
            assert!(rows < fixture.stored().len() + 3, "the checkpoint deletes only heads");
            let batches = collect_and_restart(&fixture, rows_max);
            assert_eq!(batches == 1, rows_max == 10_000, "{batches}");
        }
    }

    #[test]
    fn held_bodies_stay_until_garbage_collection() {
        let mut fixture = fixture();
        let before = bodies(&fixture);
        let threshold = TrimThreshold::MaxLength(50);
        let policy =
            TrimPolicy { threshold, approximate: false, limit: None, references: References::Keep, node_size: None };
        fixture.run(Trim { stream: stream("orders"), policy });
        fixture.append("returns", 1);
        fixture.write(true);
        assert!(before < bodies(&fixture), "none was deleted: {before}");
        collect_and_restart(&fixture, 2);
        assert!(bodies(&fixture) < before);
    }

    #[test]
    fn damaged_garbage_is_an_error() {
        let fixture = fixture();
        let key = rows::core_key(&garbage_range().0);
        let broken = [&key[..], &[0; 8]].concat();
        fixture.store().commit(vec![(broken, Some(bytes::Bytes::from_static(b"\xff")))]).unwrap();
        assert!(next_batch(&*fixture.store(), 10).is_err());
    }
}
