//! How much disk space this node and the others have.
//!
//! There are three marks. Below twice the *reserve*, a node frees disk space: it writes checkpoints and purges the log
//! behind them ([`schedule`](crate::checkpoint::schedule)), and compacts its state store for a smaller gain
//! ([`super::compact`]).
//! Below the reserve it has no space left for new data; below a quarter of the reserve it is *full*. What follows from
//! that is in [`super::pressure`].
//!
//! Reusable space within the store's files counts as free where the reserve is concerned, because the next checkpoints
//! are written there. Near the reserve, [garbage collection](crate::checkpoint::gc) makes the space of deleted rows reusable.
//!
//! A checkpoint needs space even to delete data. If that is more than half of the reserve, new data is refused earlier.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use millstream_node_config::Engine;
use millstream_node_storage::{PackSizes, Reusable};
use millstream_node_types::NodeId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::data_size::before_compression;
use crate::shared::Shared;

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
/// At the reserve, that margin is at most 1/N of the store, so that a small deletion suffices, and at least 1/N of the reserve.
const SMALL_SLACK_SHARE: u64 = 64;
/// Up to 1/N of the store can be deleted without becoming reusable, if the deleted rows are spread over all of it.
const SCATTERED_SHARE: u64 = 14;
/// sled's file grows by up to six segments before the space of deleted rows is free, and reclaiming needs two more.
pub(super) const SLED_DELAY_BYTES: u64 = 64 << 20;
/// The free space is checked whenever the changed state has grown by 1/N of the reserve.
const CHECK_SHARE: u64 = 16;
/// Rows take up to this many times their size on the disk while a commit writes them.
const WRITE_FACTOR: u64 = 2;
/// If the leader commits nothing for this long while a full node rejects its entries, the majority needs that node.
const COMMIT_PAUSE_MAX: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Enough,
    /// Less than the reserve is free.
    Reserve,
    /// Less than a part of the reserve is free.
    Full,
}

/// The result of checking the disks, in bytes.
#[derive(Default)]
struct Measured {
    /// Free in the file system, less what the changed state needs.
    free: u64,
    /// The space that is needed to delete everything.
    for_deletion: u64,
    /// The files of the store.
    store: u64,
    /// The packs in those files.
    packs: PackSizes,
    /// Whether a write waits for free space.
    waits: bool,
}

/// The free disk space of this node, and which other nodes have none.
pub(crate) struct FreeSpace {
    /// Bytes to keep free; 0: free space is not checked.
    reserve_bytes: u64,
    level: AtomicU8,
    /// Bytes that were free in the file system when last checked.
    unused_bytes: AtomicU64,
    /// Those bytes, less what the changed state needed at that check.
    free_bytes: AtomicU64,
    /// The approximate size of the rows that the next checkpoint takes from the state.
    dirty_bytes: AtomicU64,
    /// The size of the rows that checkpoints have taken and not stored yet.
    frozen_bytes: AtomicU64,
    /// The sum of all [`Reservation`]s.
    reserved_bytes: AtomicU64,
    /// The disk space of a compaction's copy. At least that much is free again at its end.
    pub(super) copy_bytes: AtomicU64,
    /// New data is refused below this many bytes: the reserve, or more.
    mark_bytes: AtomicU64,
    /// See [`Self::missing_bytes`]; as of the last check.
    missing_bytes: AtomicU64,
    /// How much more data than that must be deleted, because the store compresses it.
    compressed_away_bytes: AtomicU64,
    /// The free bytes that this node lacks to install a snapshot of its data.
    missing_for_snapshot: AtomicU64,
    /// Less than twice the reserve is free in the file system, not counting unused space of the store.
    short_of_disk: AtomicBool,
    /// The last attempt to write a checkpoint found too little free space.
    store_waits: AtomicBool,
    /// Other nodes without free space, by their last message. Never held across an await.
    without: Mutex<BTreeSet<NodeId>>,
    /// The leader's commit index when this node last rejected entries, and the first time at which it did so at that index.
    rejected_at: Mutex<Option<(u64, Instant)>>,
    /// Requests a check before its time.
    pub(super) check_due: Notify,
}

/// Disk space for the rows of a command that is not applied yet.
pub(crate) struct Reservation<'a> {
    free_space: &'a FreeSpace,
    bytes: u64,
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.free_space.reserved_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl FreeSpace {
    pub(crate) fn new(reserve_bytes: u64) -> Self {
        Self {
            reserve_bytes,
            level: AtomicU8::new(Level::Enough as u8),
            unused_bytes: AtomicU64::new(u64::MAX),
            free_bytes: AtomicU64::new(u64::MAX),
            dirty_bytes: AtomicU64::new(0),
            frozen_bytes: AtomicU64::new(0),
            reserved_bytes: AtomicU64::new(0),
            copy_bytes: AtomicU64::new(0),
            mark_bytes: AtomicU64::new(reserve_bytes),
            missing_bytes: AtomicU64::new(0),
            compressed_away_bytes: AtomicU64::new(0),
            missing_for_snapshot: AtomicU64::new(0),
            short_of_disk: AtomicBool::new(false),
            store_waits: AtomicBool::new(false),
            without: Mutex::default(),
            rejected_at: Mutex::default(),
            check_due: Notify::new(),
        }
    }

    /// Notes the size of the next checkpoint. Between two timed checks, fast clients could make it larger than the free space.
    pub(crate) fn set_dirty(&self, bytes: u64) {
        let steps = |bytes: u64| bytes.checked_div(self.reserve_bytes / CHECK_SHARE).unwrap_or(0);
        if steps(self.dirty_bytes.swap(bytes, Ordering::Relaxed)) < steps(bytes) {
            self.check_due.notify_one();
        }
    }

    /// Notes that a checkpoint takes all changes from the state, with their approximate size. Call it while the state is locked.
    pub(crate) fn frozen(&self, bytes: u64) {
        self.frozen_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.dirty_bytes.store(0, Ordering::Relaxed);
    }

    /// Notes the exact size of all rows that checkpoints have taken.
    pub(crate) fn set_frozen(&self, bytes: u64) {
        self.frozen_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Notes that those rows are stored, and how much space they have left.
    pub(crate) fn stored(&self, shared: &Shared) {
        self.unused_bytes.store(free_bytes(shared), Ordering::Relaxed);
        self.set_frozen(0);
        self.set_store_waits(false);
    }

    /// The free bytes that are left when the changed state is stored, and further rows of this size.
    fn left_after(&self, bytes: u64) -> u64 {
        let unstored = self.dirty_bytes.load(Ordering::Relaxed) + self.frozen_bytes.load(Ordering::Relaxed);
        self.unused_bytes.load(Ordering::Relaxed).saturating_sub(needed_for(unstored.saturating_add(bytes)))
    }

    /// The space for the changed state, the mark below which new data is refused, and a margin of half the reserve.
    pub(crate) fn bytes_to_leave(&self) -> u64 {
        let unstored = self.dirty_bytes.load(Ordering::Relaxed) + self.frozen_bytes.load(Ordering::Relaxed);
        needed_for(unstored)
            .saturating_add(self.mark_bytes.load(Ordering::Relaxed))
            .saturating_add(self.reserve_bytes / 2)
    }

    /// Reserves the space for rows of this size. `None`: they would leave less than half of the reserve.
    pub(crate) fn reserve(&self, bytes: u64) -> Option<Reservation<'_>> {
        let add =
            |reserved: u64| reserved.checked_add(bytes).filter(|all| self.reserve_bytes / 2 <= self.left_after(*all));
        self.reserved_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, add).ok()?;
        Some(Reservation { free_space: self, bytes })
    }

    fn level(&self) -> Level {
        if self.store_waits.load(Ordering::Relaxed) {
            return Level::Full;
        }
        self.checked_level()
    }

    /// The level at the last check.
    fn checked_level(&self) -> Level {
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

    /// The bytes of disk space to add or to free until this node accepts data again. 0 if it is not short.
    ///
    /// This is an upper bound, which also holds for deletions that are spread over the whole store.
    /// If another program has made this node [full](Self::is_full), only more disk space is
    /// sure to help: the log cannot use space within the store.
    pub(crate) fn missing_bytes(&self) -> u64 {
        if !self.is_short() {
            return 0;
        }
        let for_checkpoint = needed_for(self.frozen_bytes.load(Ordering::Relaxed));
        let lacked = for_checkpoint.saturating_sub(self.unused_bytes.load(Ordering::Relaxed));
        self.missing_bytes.load(Ordering::Relaxed).saturating_add(lacked).max(1)
    }

    /// The bytes of users' data whose deletion frees that space, unless it compresses better than the average.
    pub(crate) fn data_to_delete_bytes(&self) -> u64 {
        match self.missing_bytes() {
            0 => 0,
            bytes => bytes.saturating_add(self.compressed_away_bytes.load(Ordering::Relaxed)),
        }
    }

    /// The bytes that deletions may use up before they must free some, if the store has room for `room_bytes`.
    pub(crate) fn spare_for_deletions(&self, room_bytes: u64) -> u64 {
        room_bytes.saturating_sub(self.mark_bytes.load(Ordering::Relaxed) / 8 * 5)
    }

    /// Whether a store with room for `room_bytes` should make the space of deleted rows reusable.
    pub(crate) fn should_reclaim(&self, room_bytes: u64) -> bool {
        self.reserve_bytes != 0 && room_bytes / 3 * 2 < self.mark_bytes.load(Ordering::Relaxed)
    }

    /// The free bytes that this node lacked to install a snapshot of its data, when that was last checked.
    pub(crate) fn missing_for_snapshot(&self) -> u64 {
        self.missing_for_snapshot.load(Ordering::Relaxed)
    }

    pub(crate) fn set_missing_for_snapshot(&self, bytes: u64) {
        self.missing_for_snapshot.store(bytes, Ordering::Relaxed);
    }

    /// Whether so little is free that it should be checked often: a fast disk writes much in a second.
    pub(super) fn is_near_a_mark(&self) -> bool {
        self.free_bytes() / NEAR_FACTOR < self.mark_bytes.load(Ordering::Relaxed)
    }

    /// Whether there is space for the last entries of a leader that is full, too.
    pub(crate) fn has_last_bytes(&self) -> bool {
        // What a checkpoint needs is not subtracted: deletions that make it smaller may be behind those entries.
        self.reserve_bytes / LAST_SHARE <= self.unused_bytes.load(Ordering::Relaxed)
    }

    /// Whether only a checkpoint does not fit, while the log can grow without using the reserve.
    pub(crate) fn lacks_only_checkpoint_space(&self) -> bool {
        self.store_waits.load(Ordering::Relaxed) && self.reserve_bytes <= self.unused_bytes.load(Ordering::Relaxed)
    }

    /// Notes that this node is about to reject entries after the leader's commit index `commit`. Returns true if it has done so
    /// for a while and nothing was committed meanwhile.
    pub(crate) fn blocks_commits(&self, commit: u64) -> bool {
        let mut rejected_at = self.rejected_at.lock();
        rejected_at.take_if(|(index, _)| *index != commit);
        let (_, since) = rejected_at.get_or_insert_with(|| (commit, Instant::now()));
        COMMIT_PAUSE_MAX <= since.elapsed()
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

    /// Notes whether a checkpoint waits for free space. Returns whether it has just begun to.
    pub(crate) fn set_store_waits(&self, waits: bool) -> bool {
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

    /// Whether this node can store data that no client has added, and still has room for appends. Blocks.
    pub(crate) fn has_spare(&self, shared: &Shared) -> bool {
        let missing = self.reserve_bytes.saturating_mul(2).saturating_sub(self.free_bytes());
        missing == 0 || (!self.is_short() && missing <= returnable_bytes(shared))
    }

    /// Checks the disks. Blocks.
    pub(crate) fn check(&self, shared: &Shared) {
        if self.is_short() {
            shared.log.remove_spares();
        }
        self.unused_bytes.store(free_bytes(shared), Ordering::Relaxed);
        let deletion_bytes = shared.machine().state.value_deletion_bytes();
        let store = shared.blocks.store();
        let store_bytes = store.disk_bytes().unwrap_or(0);
        // A small store is compacted instead.
        let is_delayed = shared.config.engine == Engine::Sled && SLED_DELAY_BYTES / 2 < store_bytes;
        let delay_bytes = if is_delayed { SLED_DELAY_BYTES } else { 0 };
        let measured = Measured {
            free: self.left_after(0),
            for_deletion: needed_for(deletion_bytes) + rewritten_bytes(shared) + delay_bytes,
            store: store_bytes,
            packs: store.pack_sizes().unwrap_or_default(),
            waits: shared.log.waits_for_disk_space() || store.waits_for_space(),
        };
        self.judge(measured, || returnable_bytes(shared) + self.copy_bytes.load(Ordering::Relaxed));
    }

    /// Derives the level. `returnable_bytes` are the reusable bytes of the store and those of the log that can be purged; they
    /// are determined only when it matters.
    fn judge(&self, measured: Measured, returnable_bytes: impl FnOnce() -> u64) {
        let Measured { free: free_bytes, for_deletion, store, packs, waits } = measured;
        self.free_bytes.store(free_bytes, Ordering::Relaxed);
        let before = self.checked_level();
        let slack = self.reserve_bytes / SLACK_SHARE;
        let marks = |mark: u64, is_below: bool| if is_below { mark.saturating_add(slack) } else { mark };
        let mut reserve = self.reserve_bytes;
        if reserve != 0 {
            reserve = reserve.max(for_deletion.saturating_add(reserve / 2));
        }
        self.mark_bytes.store(reserve, Ordering::Relaxed);
        let short_of_disk = free_bytes < marks(reserve.saturating_add(self.reserve_bytes), self.is_short_of_disk());
        self.short_of_disk.store(short_of_disk, Ordering::Relaxed);
        let is_full = waits || free_bytes < marks(self.reserve_bytes / FULL_SHARE, before == Level::Full);
        let resumes_at = reserve.saturating_add(slack.min(store.max(self.reserve_bytes) / SMALL_SLACK_SHARE));
        let reserve = if Level::Enough < before { resumes_at } else { reserve };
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
        let missing_bytes = resumes_at.saturating_sub(available).saturating_add(store / SCATTERED_SHARE);
        self.missing_bytes.store(missing_bytes, Ordering::Relaxed);
        self.compressed_away_bytes
            .store(before_compression(missing_bytes, packs).saturating_sub(missing_bytes), Ordering::Relaxed);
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

/// The bytes that are allocated, but that the node can use for new data.
fn returnable_bytes(shared: &Shared) -> u64 {
    reusable_bytes(shared).saturating_add(purgeable_bytes(shared))
}

/// Bytes of log that are kept only for followers, and are purged when the disk is nearly full.
fn purgeable_bytes(shared: &Shared) -> u64 {
    let needed = shared.log.bytes_from(shared.checkpoint_index() + 1).saturating_add(shared.config.log.segment_bytes);
    shared.log.bytes().saturating_sub(needed)
}

/// The disk space that a commit needs for rows of this size.
pub(crate) fn needed_for(row_bytes: u64) -> u64 {
    row_bytes.saturating_mul(WRITE_FACTOR)
}

/// The disk space that each commit needs whatever its rows are.
pub(crate) fn rewritten_bytes(shared: &Shared) -> u64 {
    match shared.config.engine {
        // This engine writes a new file of the whole state beside the old one.
        Engine::Memory => shared.blocks.store().disk_bytes().unwrap_or(0),
        Engine::Redb | Engine::Sled => 0,
    }
}

/// The bytes in the store's files that count as free.
fn reusable_bytes(shared: &Shared) -> u64 {
    // Other users of the store report its errors.
    let Reusable { now, later } = shared.blocks.store().reusable().unwrap_or_default();
    match shared.config.engine {
        // Its free areas may be too small for the new rows, and the large ones return to the file system.
        Engine::Redb => now + later.min(shared.config.log.reserve_bytes / 2),
        Engine::Sled | Engine::Memory => now + later,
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

    fn measured(free: u64) -> Measured {
        Measured { free, store: 14_000, ..Measured::default() }
    }

    #[test]
    fn the_missing_bytes_suffice_and_are_less_than_a_tenth_of_the_store() {
        for (store, missing) in [(1_400, 122), (14_000, 1_101)] {
            let free_space = FreeSpace::new(800);
            free_space.judge(Measured { store, ..measured(799) }, || 0);
            assert_eq!(free_space.missing_bytes(), missing);
            free_space.judge(Measured { store, ..measured(799) }, || missing - store / SCATTERED_SHARE);
            assert_eq!((free_space.level(), free_space.missing_bytes()), (Level::Enough, 0));
        }
    }

    #[test]
    fn more_data_must_be_deleted_if_it_is_compressed() {
        // With their keys, the rows have 13,000 bytes.
        for (stored, missing) in [(12_800, 1_101), (6_300, 2_202)] {
            let free_space = FreeSpace::new(800);
            free_space.judge(Measured { packs: PackSizes { uncompressed: 12_800, stored }, ..measured(799) }, || 0);
            assert_eq!((free_space.missing_bytes(), free_space.data_to_delete_bytes()), (1_101, missing));
        }
    }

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
            free_space.judge(measured(free), || 0);
            assert_eq!(free_space.level(), level, "{free} bytes free");
        }
        free_space.judge(Measured { waits: true, ..measured(5000) }, || 0);
        assert!(free_space.is_full(), "the log waits for free space");
        let unguarded = FreeSpace::new(0);
        unguarded.judge(measured(0), || 0);
        assert!(!unguarded.is_short() && !unguarded.is_short_of_disk());
    }

    #[test]
    fn new_data_is_refused_while_there_is_still_space_to_delete_everything() {
        for (free, for_deletion, level) in
            [(800, 400, Level::Enough), (2_400, 2_000, Level::Enough), (2_399, 2_000, Level::Reserve)]
        {
            let free_space = FreeSpace::new(800);
            free_space.judge(Measured { for_deletion, ..measured(free) }, || 0);
            assert_eq!(free_space.level(), level, "{free} bytes free");
        }
    }

    #[test]
    fn reservations_count_until_they_are_dropped() {
        let free_space = FreeSpace::new(800);
        free_space.unused_bytes.store(2_600, Ordering::Relaxed);
        free_space.set_dirty(100);
        let first = free_space.reserve(600);
        assert!(first.is_some() && free_space.reserve(401).is_none() && free_space.reserve(400).is_some());
        drop(first);
        assert!(free_space.reserve(u64::MAX).is_none() && free_space.reserve(1_000).is_some());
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
            free_space.judge(measured(free), || reusable);
            assert_eq!(free_space.level(), level, "{free} bytes free and {reusable} reusable");
            assert!(free_space.is_short_of_disk());
        }
        free_space.judge(measured(900), || unreachable!("enough is free without it"));
        assert!(!free_space.is_short() && free_space.is_short_of_disk());
        free_space.judge(measured(1_700), || unreachable!("enough is free without it"));
        assert!(!free_space.is_short_of_disk());
    }
}
