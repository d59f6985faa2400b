//! Detects a disk that hangs. openraft's heartbeats do not need the leader's own disk, so a leader whose fsync does not
//! return would remain the leader without committing what needs it. Such a leader hands over, a follower stops
//! answering heartbeats, and a node whose disk hangs for long aborts.
//!
//! The watchdog also takes the samples that show a [slow disk](super::latency).

use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_node_world::spawn;

use super::latency;
use crate::handle::Replica;
use crate::leader::transfer;

/// Time between two checks.
const INTERVAL: Duration = Duration::from_secs(1);
/// The disk counts as hanging when no fsync has returned for this long. Stalls of 0.8 s were seen on healthy disks.
const HANGS_AFTER: Duration = Duration::from_secs(5);
/// Any node aborts after this long.
const STOP_AFTER: Duration = Duration::from_secs(60);
/// The disk is tested when the log has had no sync for this long.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// Watches the log's flusher while the replica runs.
pub(crate) fn watch_disk(replica: &Replica) {
    replica.spawn_until_stopping(|replica| async move { sample_syncs(&replica).await });
    let replica = replica.clone();
    let mut ready = replica.inner.ready.subscribe();
    spawn(async move {
        let mut durable = 0;
        let mut stalled = Duration::ZERO;
        loop {
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = tokio::time::sleep(INTERVAL) => {}
            }
            let log = &replica.inner.shared.log;
            let now = log.durable_index();
            let is_full = log.waits_for_disk_space();
            // The vote of an election could not be saved, and openraft would answer nothing until then. A removed node needs no election.
            replica.inner.raft.runtime_config().elect(!is_full && !replica.inner.shared.removal.is_known());
            // A full disk does not hang: the log continues when there is free space.
            let waiting = now < log.last_index() && !is_full;
            stalled = if waiting && now == durable { stalled + INTERVAL } else { Duration::ZERO };
            durable = now;
            // The first interval may end just after a write has begun.
            if INTERVAL < stalled {
                replica.inner.shared.sync_latency.record(stalled);
            }
            if STOP_AFTER <= stalled {
                replica.inner.shared.world.abort.abort("the disk has not finished a write for a minute");
                return;
            }
            let hangs = HANGS_AFTER <= stalled;
            replica.inner.shared.disk_hangs.store(hangs, Ordering::Relaxed);
            if hangs {
                tracing::warn!(seconds = stalled.as_secs(), "a write to the disk does not complete");
                transfer::hand_over(&replica).await;
            }
        }
    });
}

/// Records the mean time of the log's syncs in each interval. Never returns.
async fn sample_syncs(replica: &Replica) {
    let shared = &replica.inner.shared;
    let mut before = shared.log.sync_times();
    let mut idle = Duration::ZERO;
    loop {
        tokio::time::sleep(INTERVAL).await;
        idle += INTERVAL;
        let now = shared.log.sync_times();
        let is_writing = shared.log.durable_index() < shared.log.last_index();
        let sample = if before.count < now.count {
            let mean_seconds = (now.sum_seconds - before.sum_seconds) / (now.count - before.count) as f64;
            Duration::try_from_secs_f64(mean_seconds).ok()
        } else if !is_writing && (IDLE_MAX <= idle || shared.sync_latency.is_in_doubt()) {
            test_disk(replica).await
        } else {
            continue;
        };
        if let Some(time) = sample {
            shared.sync_latency.record(time);
        }
        before = now;
        idle = Duration::ZERO;
    }
}

/// Makes a test sync, and records a sample for each interval in which that has not ended.
async fn test_disk(replica: &Replica) -> Option<Duration> {
    let shared = &replica.inner.shared;
    let mut test = std::pin::pin!(latency::test_sync(shared));
    let mut waited = Duration::ZERO;
    loop {
        if let Ok(time) = tokio::time::timeout(INTERVAL, &mut test).await {
            return time;
        }
        waited += INTERVAL;
        shared.sync_latency.record(waited);
    }
}
