//! Decides whether the syncs of this node's disk are slow. A faster majority hides such a disk until another node stops.

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::time::Duration;

use millstream_node_world::{OpenMode, World, is_disk_full};
use parking_lot::Mutex;

use crate::shared::Shared;

/// A write waits for up to three syncs, so from this time on, the timeouts of usual clients are near.
const SLOW: Duration = Duration::from_millis(250);
/// The samples that count. The [watchdog](super::watchdog) takes at most one each second.
const SAMPLES: usize = 10;
/// The disk is slow from this number of slow samples on. Healthy disks have single stalls.
const SLOW_SAMPLES_MIN: usize = 5;
/// It stays slow until only this number is left.
const SLOW_SAMPLES_LEFT: usize = 1;
/// The disk is slow from the start on if this number of test syncs is.
const TESTS_AT_START: usize = 3;

/// The recent times of syncs.
#[derive(Default)]
pub(crate) struct SyncLatency(Mutex<Samples>);

#[derive(Default)]
struct Samples {
    times: VecDeque<Duration>,
    /// While the disk is slow, the mean of the slow samples.
    slow: Option<Duration>,
}

impl SyncLatency {
    /// Adds the time of one sync, or the mean of several.
    pub(super) fn record(&self, time: Duration) {
        let mut samples = self.0.lock();
        samples.times.push_front(time);
        samples.times.truncate(SAMPLES);
        let slow: Vec<Duration> = samples.times.iter().copied().filter(|time| SLOW <= *time).collect();
        let was_slow = samples.slow.is_some();
        let is_slow = if was_slow { SLOW_SAMPLES_LEFT < slow.len() } else { SLOW_SAMPLES_MIN <= slow.len() };
        samples.slow = is_slow.then(|| slow.iter().sum::<Duration>() / slow.len() as u32);
        if is_slow && !was_slow {
            tracing::warn!(sync_ms = time.as_millis() as u64, "the disk is slow");
        } else if was_slow && !is_slow {
            tracing::info!("the disk is no longer slow");
        }
    }

    /// The time of a sync, if the disk is slow.
    pub(crate) fn slow(&self) -> Option<Duration> {
        self.0.lock().slow
    }

    /// Whether a recent sample was slow, so that further ones are needed soon.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.0.lock().times.iter().any(|time| SLOW <= *time)
    }

    /// Tests the disk before the node reports its health. Otherwise the restart of this node would hide the problem, just when a
    /// rolling restart checks for it.
    pub(crate) async fn test_at_start(&self, shared: &Shared) {
        let mut total = Duration::ZERO;
        for _ in 0..TESTS_AT_START {
            match test_sync(shared).await {
                Some(time) if SLOW <= time => total += time,
                _ => return,
            }
        }
        for _ in 0..SLOW_SAMPLES_MIN {
            self.record(total / TESTS_AT_START as u32);
        }
    }
}

/// Measures the sync of a small file, for a node whose log is idle. `None` if the file cannot be written, as on a full disk.
pub(super) async fn test_sync(shared: &Shared) -> Option<Duration> {
    let world = shared.world.clone();
    let path = shared.data_dir.spool_path().join("sync-test");
    let test = move || {
        let time = write_and_sync(&world, &path);
        world.fs.remove_file(&path)?;
        time
    };
    shared.world.blocking(test).await.ok()
}

fn write_and_sync(world: &World, path: &Path) -> io::Result<Duration> {
    let file = world.fs.open(path, OpenMode::CreateNew)?;
    file.write_all_at(&[0], 0)?;
    let began = world.clock.monotonic();
    if let Err(error) = file.sync() {
        if !is_disk_full(&error) {
            world.abort.abort(&format!("the disk has failed a sync: {error}"));
        }
        return Err(error);
    }
    Ok(world.clock.monotonic().saturating_sub(began))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_samples_make_a_disk_slow_until_nearly_all_are_fast() {
        let latency = SyncLatency::default();
        let record = |times_ms: &[u64]| {
            times_ms.iter().for_each(|ms| latency.record(Duration::from_millis(*ms)));
            latency.slow().map(|time| time.as_millis())
        };
        assert_eq!(record(&[249; 10]), None);
        assert!(!latency.is_in_doubt());
        assert_eq!(record(&[3_000, 1, 3_000, 1, 3_000, 1, 500]), None);
        assert_eq!(record(&[500]), Some(2_000));
        assert_eq!(record(&[1; 8]), Some(500));
        assert_eq!(record(&[1]), None);
    }
}
