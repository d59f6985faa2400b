//! When checkpoints are written, and how much of the log is kept behind them.
//!
//! A checkpoint is due by the bytes of log since the last one, by the number of entries, by the time that applying them has taken,
//! or by the bytes of changed state. The first three bound the replay after a restart, the last the memory. Each node scales
//! these limits by a factor of its own, so that nodes with the same log do not all write at once.
//!
//! A large deletion reaches none of these limits, but frees its space only with a checkpoint. So one follows after a few seconds.
//!
//! The log behind a checkpoint is kept up to a number of bytes for followers that fall behind, and up to a larger
//! number while a node is being sent a snapshot or catches up after one: it would need another snapshot otherwise.
//! The larger number also applies to entries that the archive lacks.
//!
//! While less than twice the reserve of disk space is free, a checkpoint is due every second if there is anything new.
//! Then the log is purged until one and a half times the reserve is free; log that followers need, until half of it is
//! free.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_node_storage::StoreError;
use millstream_node_types::NodeId;
use millstream_node_world::{is_disk_full, spawn};
use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;

use super::write::staggered;
use crate::handle::Replica;
use crate::shared::Shared;
use crate::state_machine::Raft;
use crate::subsystems::Subsystems;

/// The log is not kept for a follower that has made no progress for this long: 10 s.
const STILL_MAX: Duration = Duration::from_secs(10);

/// Time between two checkpoints of a node that is short of disk space: 1 s.
const SHORT_INTERVAL: Duration = Duration::from_secs(1);

/// A node with little free space writes a checkpoint as soon as its changed state reaches 1/16 of the reserve.
const SHORT_SHARE: u64 = 16;

/// A checkpoint is due when applying has taken this many milliseconds. Unlike a count of entries or bytes, the time includes all
/// work that a replay repeats.
const APPLYING_MS_MAX: u64 = 3_000;

/// Time without a checkpoint after which the node looks for large deletions.
const FREED_INTERVAL: Duration = Duration::from_secs(5);

/// Deletions are large if the streams have shrunk by this many bytes. A checkpoint for less would only divide blocks into parts.
const FREED_BYTES_MIN: u64 = 8 << 20;

/// Writes checkpoints and purges the log behind them while the replica runs.
pub(crate) fn schedule_checkpoints(replica: &Replica) {
    let shared = replica.inner.shared.clone();
    let raft = replica.inner.raft.clone();
    let mut ready = replica.inner.ready.subscribe();
    spawn(async move {
        let mut followers = Followers::default();
        let mut last_written = Instant::now();
        let mut was_refused = false;
        // When the node last looked for deletions, and the index that it had applied.
        let mut looked = (Instant::now(), 0);
        // The last checkpoint that the durable log is known to have reached.
        let mut reached_index = 0;
        loop {
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = tokio::time::sleep(shared.config.checkpoint.interval) => {}
                () = shared.checkpoints.due.notified(), if !was_refused => {}
            }
            // On a fast disk the log, which only a checkpoint allows to be purged, could fill the free space within a
            // second.
            let unstored = shared.checkpoints.backpressure.unstored_bytes();
            let is_much = shared.config.log.reserve_bytes / SHORT_SHARE <= unstored;
            let is_urgent =
                shared.free_space.is_short_of_disk() && (is_much || SHORT_INTERVAL <= last_written.elapsed());
            // Each attempt takes time in proportion to the rows that wait.
            let mut is_due = match shared.checkpoints.has_unwritten_rows() {
                true => SHORT_INTERVAL <= last_written.elapsed(),
                false => is_due(&shared, is_urgent),
            };
            let applied = *shared.applied.borrow();
            if !is_due && FREED_INTERVAL <= last_written.max(looked.0).elapsed() && applied != looked.1 {
                looked = (Instant::now(), applied);
                is_due = frees_much(&shared).await;
            }
            if is_due {
                last_written = Instant::now();
                // An error has ended this node.
                let Ok(is_written) = shared.checkpoints.write().await else { return };
                was_refused = !is_written;
            }
            // Backups and compaction write checkpoints, too. openraft purges the log only up to the last one that it knows.
            if is_checkpoint_unknown_to_raft(&shared, &raft) {
                // Fails only if Raft has stopped, which another task handles.
                let _ = raft.trigger().snapshot().await;
            }
            if reached_index != shared.checkpoint_index()
                && let Some(index) = mark_if_log_reached(&shared).await
            {
                reached_index = index;
            }
            shared.outgoing.expire();
            shared.incoming.expire();
            let floor = followers.floor(&raft, shared.log.first_index());
            if let Some(index) = purgeable(&shared, floor) {
                shared.world.probe.mark("log_purged");
                if is_past_follower(&raft, index) {
                    shared.world.probe.mark("log_purged_past_follower");
                }
                let _ = raft.trigger().purge_log(index).await;
            }
        }
    });
}

/// Records that the durable log has reached the checkpoint, and returns the index of that checkpoint; `None` if it is too early. An
/// installed snapshot is ahead of the log for a moment. After that moment, a start must refuse a log that ends before the state.
async fn mark_if_log_reached(shared: &Subsystems) -> Option<u64> {
    // No other snapshot may replace the generation meanwhile.
    let writer = shared.checkpoints.writer.clone().try_lock_owned().ok()?;
    let covered = shared.checkpoint()?.last_log_id?;
    // In this order, because the entries that contradict a snapshot are durable until they are removed.
    if shared.log.contradicts(&covered) || shared.log.durable_index() < covered.index {
        return None;
    }
    let state_dir = shared.state_dir.clone();
    let mark = move || {
        let marked = state_dir.mark_log_reached();
        drop(writer);
        Ok(marked)
    };
    match shared.world.blocking(mark).await.ok()? {
        Ok(()) => {}
        // The attempt is repeated after the next checkpoint.
        Err(StoreError::Io(error)) if is_disk_full(&error) => {}
        Err(error) => shared.failure.stop_node(format!("{error}; repair the disk and start the node again")),
    }
    Some(covered.index)
}

/// Whether the newest checkpoint still has to be reported to openraft.
fn is_checkpoint_unknown_to_raft(shared: &Shared, raft: &Raft) -> bool {
    let known = raft.metrics().borrow_watched().snapshot.as_ref().map(|id| id.index);
    known < shared.checkpoint().and_then(|meta| meta.last_log_id).map(|id| id.index)
}

/// Whether a follower of this leader lacks entries up to this index.
fn is_past_follower(raft: &Raft, index: u64) -> bool {
    let receiver = raft.metrics();
    let metrics = receiver.borrow_watched();
    let mut matched = metrics.replication.iter().flatten().map(|(_, matched)| matched.as_ref());
    matched.any(|matched| matched.map_or(0, |id| id.index) < index)
}

/// Whether to write a checkpoint now. With `is_urgent`, anything new is enough.
fn is_due(shared: &Subsystems, is_urgent: bool) -> bool {
    let limits = &shared.config.checkpoint;
    let staggered = |bound| staggered(bound, shared.node_id());
    let covered = shared.checkpoint_index();
    let (applied, dirty) = {
        let machine = shared.machine();
        (machine.complete_index(), machine.state.dirty_bytes() + machine.state.flushed_bytes())
    };
    if applied <= covered {
        return false;
    }
    is_urgent
        || staggered(limits.entries) <= applied - covered
        || Duration::from_millis(staggered(APPLYING_MS_MAX)) <= shared.checkpoints.applying_time()
        || shared.checkpoints.dirty_bytes_due() <= dirty
        || staggered(limits.log_bytes) <= shared.log.bytes_from(covered + 1)
}

/// Whether the next checkpoint deletes much more than it adds.
async fn frees_much(shared: &Shared) -> bool {
    if shared.machine().state.freed_bytes_max() < FREED_BYTES_MIN {
        return false;
    }
    let state = shared.machine().state.clone_keys();
    shared.world.blocking(move || Ok(FREED_BYTES_MIN <= state.freed_bytes())).await.unwrap_or(false)
}

/// The last entry that may be purged from the log, if any. Followers still need the entries after `floor`.
fn purgeable(shared: &Subsystems, floor: Option<u64>) -> Option<u64> {
    let options = &shared.config.log;
    let covered = shared.checkpoint()?.last_log_id?.index;
    let first = shared.log.first_index();
    let last = shared.log.last_index();
    let kept = |bytes: u64| first_kept(first, last, |index| shared.log.bytes_from(index) <= bytes);
    let by_entries = (last + 1).saturating_sub(options.entries_kept);
    // The bytes that the log may take if this much disk space is to stay free. Purging its newest segment would free
    // nothing.
    let beside = |free: u64| {
        let bytes = shared.log.bytes().saturating_add(shared.free_space.free_bytes()).saturating_sub(free);
        bytes.max(options.segment_bytes)
    };
    let reserve_bytes = options.reserve_bytes;
    let bytes_beside_reserve = beside(reserve_bytes.saturating_add(reserve_bytes / 2));
    let bytes_kept = options.bytes_kept.min(bytes_beside_reserve);
    let bytes_kept_for_transfer = options.bytes_kept_for_transfer.min(beside(reserve_bytes / 2));
    let is_finalizing = shared.finalization.purges_log.load(Ordering::Acquire);
    let wanted = if is_finalizing { last + 1 } else { kept(bytes_kept).max(by_entries) };
    let needed = floor.into_iter().chain(shared.outgoing.needs_log_from()).min().map(|index| index + 1);
    let next = match needed {
        Some(needed) => next_kept(wanted, needed, kept(bytes_kept_for_transfer)),
        None => wanted,
    };
    // Unlike followers, the archive must not take the reserve, because writes would then wait for it.
    // A standby uploads nothing, so it would wait forever.
    let uploads = shared.config.archive.store.is_some() && !(is_finalizing && shared.hold.is_standby());
    let next = match uploads && !millstream_streams::mutant!(LogNotKeptForArchive) {
        true => next_kept(
            next,
            shared.archive.index.get() + 1,
            kept(options.bytes_kept_for_transfer.min(bytes_beside_reserve)),
        ),
        false => next,
    };
    // Entries that the checkpoint does not cover are never purged.
    next.min(covered + 1).checked_sub(1).filter(|index| first <= *index)
}

/// The first entry to keep. Without followers it would be `wanted`. Followers need the log from `needed` on, but it is
/// kept for them only from `at_most` on. They never cause less to be kept.
fn next_kept(wanted: u64, needed: u64, at_most: u64) -> u64 {
    needed.max(at_most).min(wanted)
}

/// The smallest index for which the entries from there to `last` are few enough; `last + 1` if there is none.
fn first_kept(first: u64, last: u64, few_enough: impl Fn(u64) -> bool) -> u64 {
    let mut low = first;
    let mut high = last + 1;
    while low < high {
        let middle = low + (high - low) / 2;
        if few_enough(middle) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    low
}

/// The progress of the followers, as the leader sees it.
#[derive(Default)]
struct Followers(BTreeMap<NodeId, Seen>);

struct Seen {
    matched: u64,
    since: Instant,
}

impl Followers {
    /// The index up to which all followers have the log that can still catch up from it, and make progress. `None`:
    /// there is no such follower.
    fn floor(&mut self, raft: &Raft, first_log_index: u64) -> Option<u64> {
        let receiver = raft.metrics();
        let metrics = receiver.borrow_watched();
        let Some(replication) = &metrics.replication else {
            self.0.clear();
            return None;
        };
        let now = Instant::now();
        self.0.retain(|id, _| replication.contains_key(id));
        let mut floor = None;
        for (id, matched) in replication.iter() {
            let matched = matched.as_ref().map_or(0, |id| id.index);
            let seen = self.0.entry(*id).or_insert(Seen { matched, since: now });
            if seen.matched != matched {
                *seen = Seen { matched, since: now };
            }
            let goes_on = first_log_index <= matched + 1 && now.duration_since(seen.since) < STILL_MAX;
            if goes_on {
                floor = Some(floor.unwrap_or(u64::MAX).min(matched));
            }
        }
        floor
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_streams::{DeleteStream, References, Trim, TrimPolicy, TrimThreshold};

    use super::*;
    use crate::testing::{SingleNode, stream};

    #[tokio::test]
    async fn a_checkpoint_follows_a_few_entries_that_took_long_to_apply() {
        let node = SingleNode::start().await;
        let shared = node.shared();
        node.append("orders", 1).await;
        assert!(Duration::ZERO < shared.checkpoints.applying_time());
        let applied = shared.machine().applied_index();
        shared.checkpoints.note_applying(Duration::from_millis(2 * APPLYING_MS_MAX));
        node.until(|_| applied <= shared.checkpoint_index()).await;
        assert!(shared.checkpoints.applying_time() < Duration::from_millis(2 * APPLYING_MS_MAX));
        node.stop().await;
    }

    #[tokio::test]
    async fn only_streams_that_have_shrunk_much_need_a_checkpoint() {
        let node = SingleNode::start().await;
        let shared = node.shared();
        let run = async |command| drop(node.replica.writes().propose(None, command).await.unwrap().outcome.unwrap());
        node.append_large("trimmed", 6).await;
        node.append_large("deleted", 4).await;
        shared.checkpoints.write().await.unwrap();
        node.append("trimmed", 1).await;
        run(DeleteStream { stream: stream("deleted") }.into()).await;
        assert!(!frees_much(shared).await);
        let (threshold, references) = (TrimThreshold::MaxLength(1), References::Keep);
        let policy = TrimPolicy { threshold, approximate: false, limit: None, references, node_size: None };
        run(Trim { stream: stream("trimmed"), policy }.into()).await;
        let applied = shared.machine().applied_index();
        assert!(frees_much(shared).await || applied <= shared.checkpoint_index());
        node.until(|_| applied <= shared.checkpoint_index()).await;
        assert!(!frees_much(shared).await);
        node.stop().await;
    }

    #[test]
    fn nodes_have_different_checkpoint_intervals() {
        for first in [1, 4, 100] {
            let mut bounds: Vec<_> = (first..first + 3).map(|id| staggered(1_000, id)).collect();
            assert!(bounds.iter().all(|bound| (750..=1_250).contains(bound)), "{bounds:?}");
            bounds.sort_unstable();
            assert!(bounds.windows(2).all(|pair| 90 <= pair[1] - pair[0]), "{bounds:?}");
        }
        assert_eq!(staggered(u64::MAX, 3), u64::MAX);
    }

    #[test]
    fn followers_keep_more_of_the_log_and_never_less() {
        // Columns: wanted, needed, at most, result.
        for (wanted, needed, at_most, first) in
            [(50, 20, 10, 20), (50, 20, 30, 30), (50, 20, 80, 50), (50, 90, 10, 50), (50, 50, 50, 50)]
        {
            assert_eq!(next_kept(wanted, needed, at_most), first, "{wanted} {needed} {at_most}");
        }
    }

    #[test]
    fn the_log_is_kept_up_to_a_number_of_bytes() {
        // Entries 10..=19 of 100 bytes each.
        let bytes_from = |index: u64| (20 - index) * 100;
        for (bytes, first) in [(0, 20), (99, 20), (100, 19), (550, 15), (1_000, 10), (u64::MAX, 10)] {
            assert_eq!(first_kept(10, 19, |index| bytes_from(index) <= bytes), first, "{bytes}");
        }
    }
}
