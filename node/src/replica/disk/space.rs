//! How much disk space this node and the others have.
//!
//! There are three marks. Below twice the *reserve*, a node frees disk space: it writes checkpoints and purges the log
//! behind them ([`schedule`](crate::replica::checkpoint::schedule)), and compacts its state store ([`super::compact`]).
//! Below the reserve it has no space left for new data; below a quarter of the reserve it is *full*. What follows from
//! that is in [`super::pressure`].
//!
//! Unused space within the store's files counts as free where the reserve is concerned, because the next checkpoints
//! are written there.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::config::Engine;
use crate::replica::checkpoint::backpressure::Backpressure;
use crate::replica::shared::Shared;
use crate::types::NodeId;

/// From this many times the reserve on, a node is not near any mark.
const NEAR_FACTOR: u64 = 4;
/// A node is full when less than 1/4 of the reserve is free.
const FULL_SHARE: u64 = 4;
/// A full node still takes the entries that its leader accepted before the leader became full, as long as 1/N of the
/// reserve is free.
const LAST_SHARE: u64 = 16;
/// Once below a mark, a node is above it again only with this share of the reserve more: it would cross it back and
/// forth otherwise.
const SLACK_SHARE: u64 = 8;
/// The free space is checked whenever the changed state has grown by 1/N of the reserve.
const CHECK_SHARE: u64 = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Enough,
    /// Less than the reserve is free.
    Reserve,
    /// Less than a part of the reserve is free.
    Full,
}

/// The free disk space of this node, and which other nodes have none.
pub(crate) struct FreeSpace {
    /// Bytes to keep free; 0: free space is not checked.
    reserve_bytes: u64,
    level: AtomicU8,
    /// Bytes that were free in the file system when last checked.
    free_bytes: AtomicU64,
    /// Less than twice the reserve is free in the file system, not counting unused space of the store.
    short_of_disk: AtomicBool,
    /// The last attempt to write to the store found too little free space.
    store_waits: AtomicBool,
    /// Other nodes without free space, by their last message. A std lock, held for moments.
    without: Mutex<BTreeSet<NodeId>>,
    /// The changed state, in steps of [`CHECK_SHARE`].
    dirty_steps: AtomicU64,
    /// Requests a check before its time.
    pub(super) check_due: Notify,
}

impl FreeSpace {
    pub(crate) fn new(reserve_bytes: u64) -> Self {
        let level = AtomicU8::new(Level::Enough as u8);
        let (short_of_disk, store_waits) = (AtomicBool::new(false), AtomicBool::new(false));
        let (free_bytes, without) = (AtomicU64::new(u64::MAX), Mutex::default());
        let (dirty_steps, check_due) = (AtomicU64::new(0), Notify::new());
        Self { reserve_bytes, level, free_bytes, short_of_disk, store_waits, without, dirty_steps, check_due }
    }

    /// Notes the bytes of changed state. Between two timed checks, fast clients could add more of it than a checkpoint has space
    /// for, and without a checkpoint the node can free nothing.
    pub(crate) fn set_dirty(&self, bytes: u64) {
        let steps = bytes.checked_div(self.reserve_bytes / CHECK_SHARE).unwrap_or(0);
        if self.dirty_steps.swap(steps, Ordering::Relaxed) < steps {
            self.check_due.notify_one();
        }
    }

    fn level(&self) -> Level {
        match self.level.load(Ordering::Relaxed) {
            0 => Level::Enough,
            1 => Level::Reserve,
            _ => Level::Full,
        }
    }

    /// Whether this node has no space for new data.
    pub(crate) fn is_short(&self) -> bool {
        Level::Enough < self.level()
    }

    /// Whether this node takes no more entries that add data.
    pub(crate) fn is_full(&self) -> bool {
        self.level() == Level::Full
    }

    /// Free bytes when last checked, less those that the next checkpoint will take.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.free_bytes.load(Ordering::Relaxed)
    }

    /// Whether so little is free that it should be checked often: a fast disk writes much in a second.
    pub(super) fn is_near_a_mark(&self) -> bool {
        self.free_bytes() / NEAR_FACTOR < self.reserve_bytes
    }

    /// Whether there is space for the last entries of a leader that is full, too.
    pub(crate) fn has_last_bytes(&self) -> bool {
        self.reserve_bytes / LAST_SHARE <= self.free_bytes()
    }

    /// Whether another node has no free space, by its last message.
    pub(crate) fn is_without(&self, node_id: NodeId) -> bool {
        self.without.lock().contains(&node_id)
    }

    /// The other nodes without free space.
    pub(super) fn others_without(&self) -> BTreeSet<NodeId> {
        self.without.lock().clone()
    }

    /// Whether this node should free all the disk space that it can.
    pub(crate) fn is_short_of_disk(&self) -> bool {
        self.short_of_disk.load(Ordering::Relaxed)
    }

    /// Notes whether writes to the store wait for free space. Returns whether they have just begun to.
    pub(crate) fn store_waits(&self, waits: bool) -> bool {
        !self.store_waits.swap(waits, Ordering::Relaxed) && waits
    }

    /// Notes what another node says about its free space.
    pub(crate) fn note(&self, node_id: NodeId, short: bool) {
        let mut without = self.without.lock();
        match short {
            true => without.insert(node_id),
            false => without.remove(&node_id),
        };
    }

    /// Checks the disks. Blocks.
    pub(crate) fn check(&self, shared: &Shared, backpressure: &Backpressure) {
        // The next checkpoint takes about as much: see `Checkpoints::has_space`.
        let free_bytes = free_bytes(shared).saturating_sub(2 * backpressure.unstored_bytes());
        let returnable = || reusable_bytes(shared).saturating_add(purgeable_bytes(shared));
        self.judge(free_bytes, shared.log.waits_for_disk_space(), returnable);
    }

    /// Notes how much is free, and whether the log waits for free space. `returnable_bytes` are the unused bytes of the
    /// store and those of the log that can be purged; they are determined only when it matters.
    fn judge(&self, free_bytes: u64, waits: bool, returnable_bytes: impl FnOnce() -> u64) {
        self.free_bytes.store(free_bytes, Ordering::Relaxed);
        let before = self.level();
        let slack = self.reserve_bytes / SLACK_SHARE;
        let marks = |mark: u64, is_below: bool| if is_below { mark.saturating_add(slack) } else { mark };
        let short_of_disk = free_bytes < marks(self.reserve_bytes.saturating_mul(2), self.is_short_of_disk());
        self.short_of_disk.store(short_of_disk, Ordering::Relaxed);
        let is_full = waits || free_bytes < marks(self.reserve_bytes / FULL_SHARE, before == Level::Full);
        let reserve = marks(self.reserve_bytes, Level::Enough < before);
        // The log cannot use the unused space of the store, so that does not count while this node is full.
        let available = match free_bytes < reserve && !is_full {
            true => free_bytes.saturating_add(returnable_bytes()),
            false => free_bytes,
        };
        let now = if is_full {
            Level::Full
        } else if available < reserve {
            Level::Reserve
        } else {
            Level::Enough
        };
        let now = if self.reserve_bytes == 0 && !waits { Level::Enough } else { now };
        self.level.store(now as u8, Ordering::Relaxed);
        match now {
            _ if now == before => {}
            Level::Enough => tracing::info!(free_bytes, available, "the disk has enough free space again"),
            Level::Reserve => tracing::warn!(
                free_bytes,
                reserve_bytes = self.reserve_bytes,
                "the disk is nearly full: the rest is reserved for consumers and deletions; see --log-reserve-bytes"
            ),
            Level::Full => tracing::error!(
                free_bytes,
                reserve_bytes = self.reserve_bytes,
                "the disk is full: this node takes no more data; see --log-reserve-bytes"
            ),
        }
    }
}

/// Bytes of log that are kept only for followers, and are purged when the disk is nearly full.
fn purgeable_bytes(shared: &Shared) -> u64 {
    let needed = shared.log.bytes_from(shared.checkpoint_index() + 1).saturating_add(shared.config.log.segment_bytes);
    shared.log.bytes().saturating_sub(needed)
}

/// Approximate bytes that the store needs for the current state, rather too many than too few (docs/performance.md has
/// figures). Visits each stream.
pub(crate) fn live_bytes(shared: &Shared) -> u64 {
    let entries = shared.machine().state.entry_bytes();
    match shared.config.engine {
        Engine::Redb | Engine::Memory => entries + entries / 2,
        Engine::Sled => 3 * entries,
    }
}

/// Approximate unused bytes in the store's files. They are used again before the files grow.
pub(crate) fn reusable_bytes(shared: &Shared) -> u64 {
    match shared.config.engine {
        // This engine writes a new file each time.
        Engine::Memory => 0,
        Engine::Redb | Engine::Sled => {
            shared.blocks.store().disk_bytes().map_or(0, |held| held.saturating_sub(live_bytes(shared)))
        }
    }
}

/// The free bytes of the fullest file system that the node writes to. Those that do not report it are ignored.
fn free_bytes(shared: &Shared) -> u64 {
    let paths = [shared.config.data_dir.clone(), shared.data_dir.wal_path(), shared.data_dir.state_path()];
    let free = |path: &PathBuf| shared.world.fs.free_bytes(path).ok();
    paths.iter().filter_map(free).min().unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn free_space_thresholds_have_hysteresis() {
        let free_space = FreeSpace::new(800);
        for (free, level) in [
            (800, Level::Enough),
            (799, Level::Reserve),
            (899, Level::Reserve),
            (900, Level::Enough),
            (200, Level::Reserve),
            (199, Level::Full),
            (299, Level::Full),
            (300, Level::Reserve),
            (0, Level::Full),
            (5000, Level::Enough),
        ] {
            free_space.judge(free, false, || 0);
            assert_eq!(free_space.level(), level, "{free} bytes free");
        }
        free_space.judge(5000, true, || 0);
        assert!(free_space.is_full(), "the log waits for free space");
        let unguarded = FreeSpace::new(0);
        unguarded.judge(0, false, || 0);
        assert!(!unguarded.is_short() && !unguarded.is_short_of_disk());
    }

    #[test]
    fn a_check_is_due_whenever_the_changed_state_has_grown_by_a_share_of_the_reserve() {
        let free_space = FreeSpace::new(1_600);
        for (dirty, is_due) in [(99, false), (100, true), (199, false), (450, true), (10, false), (100, true)] {
            free_space.set_dirty(dirty);
            assert_eq!(free_space.check_due.notified().now_or_never().is_some(), is_due, "{dirty}");
        }
    }

    #[test]
    fn unused_space_of_the_store_counts_while_the_log_has_free_space() {
        let free_space = FreeSpace::new(800);
        for (free, reusable, level) in [
            (799, 0, Level::Reserve),
            (700, 199, Level::Reserve),
            (700, 200, Level::Enough),
            (400, 400, Level::Enough),
            (400, 399, Level::Reserve),
            (200, 5000, Level::Enough),
            (199, 5000, Level::Full),
            (299, 5000, Level::Full),
            (300, 5000, Level::Enough),
        ] {
            free_space.judge(free, false, || reusable);
            assert_eq!(free_space.level(), level, "{free} bytes free and {reusable} reusable");
            assert!(free_space.is_short_of_disk());
        }
        free_space.judge(900, false, || unreachable!("enough is free without it"));
        assert!(!free_space.is_short() && free_space.is_short_of_disk());
        free_space.judge(1_700, false, || unreachable!("enough is free without it"));
        assert!(!free_space.is_short_of_disk());
    }
}
