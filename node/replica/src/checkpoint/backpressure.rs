//! Backpressure: bounds the changes of the state that are in memory and not stored yet.
//!
//! If the log brought commands faster than the disk stores their effects, changed state would fill the memory. So the leader
//! delays commands before it proposes them, where they can still be refused without effect. From half of the limit on, it admits
//! fewer bytes per second the less memory is left, so writes slow down and do not stop. Each class of sizes has its own
//! queue, and the last part of the memory is reserved for small commands.
//!
//! A timer that rewrites stored blocks is a tiny command with large effects, so no rate of bytes restrains it. It pauses while three
//! quarters of the limit are in use. Below that it runs at full speed, because it must keep up with the appends.
//!
//! A follower cannot refuse entries. It waits before it applies them while it is at the limit, and falls behind without delaying
//! the other nodes.
//!
//! Nothing is delayed while a checkpoint waits for disk space, because only further commands can make it smaller. The node is
//! full then, and soon refuses those that add data.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, Notify};
use tokio::time::Instant;

use crate::write::admission::{CLASSES, class_of};

/// 1/8 of the limit is reserved for small commands.
const RESERVED_SHARE: u64 = 8;
/// Timers that rewrite blocks leave 1/4 of the limit to the clients.
const CLIENTS_SHARE: u64 = 4;
/// At half of the limit, the admitted rate would fill the headroom in this time. The rate falls with the square of the headroom.
const FILL_TIME: Duration = Duration::from_millis(250);
/// A delayed command checks the rate again after this time at most. Commands that need less than this much time pass together.
const STEP: Duration = Duration::from_millis(5);

pub(crate) struct Backpressure {
    /// The limit of `dirty` and `frozen` together.
    bytes_max: u64,
    /// Bytes of changes in the state.
    dirty: AtomicU64,
    /// Bytes that a checkpoint has taken from the state and not stored yet.
    frozen: AtomicU64,
    /// By class of sizes. The lock is fair, so it keeps the commands of a class in order.
    queues: [Mutex<Debt>; CLASSES],
    /// Apply never waits again: no further checkpoint will come.
    ended: AtomicBool,
    /// The disk has no space for what checkpoints have taken.
    waits_for_disk: AtomicBool,
    /// [`Self::unstored_bytes`] when that wait began.
    unstored_before_wait: AtomicU64,
    /// Number of [`Suspended`].
    suspended: AtomicUsize,
    changed: Notify,
}

/// Bytes that were admitted ahead of the rate.
#[derive(Default)]
struct Debt {
    bytes: f64,
    /// `None`: the last command was not delayed.
    since: Option<Instant>,
}

/// Apply does not wait while this lives.
pub(crate) struct Suspended<'a>(&'a Backpressure);

impl Drop for Suspended<'_> {
    fn drop(&mut self) {
        self.0.suspended.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Backpressure {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self {
            bytes_max,
            dirty: AtomicU64::new(0),
            frozen: AtomicU64::new(0),
            queues: Default::default(),
            ended: AtomicBool::new(false),
            waits_for_disk: AtomicBool::new(false),
            unstored_before_wait: AtomicU64::new(0),
            suspended: AtomicUsize::new(0),
            changed: Notify::new(),
        }
    }

    /// The limit of [`Self::unstored_bytes`].
    pub(crate) fn bytes_max(&self) -> u64 {
        self.bytes_max
    }

    /// Records the bytes of changes in the state. Call it while the state is locked.
    pub(crate) fn set_dirty(&self, bytes: u64) {
        self.dirty.store(bytes, Ordering::Release);
    }

    /// Records that a checkpoint takes all changes from the state. Call it while the state is locked.
    pub(crate) fn frozen(&self, bytes: u64) {
        self.frozen.fetch_add(bytes, Ordering::AcqRel);
        self.set_dirty(0);
    }

    /// Records the size of the rows that checkpoints have taken and could not store.
    pub(crate) fn set_frozen(&self, bytes: u64) {
        self.frozen.store(bytes, Ordering::Release);
        self.changed.notify_waiters();
    }

    /// Records whether a checkpoint waits for disk space. [`Self::stored`] ends that.
    pub(crate) fn set_waits_for_disk(&self, waits: bool) {
        if !self.waits_for_disk.swap(waits, Ordering::AcqRel) {
            self.unstored_before_wait.store(self.unstored_bytes(), Ordering::Release);
        }
        self.changed.notify_waiters();
    }

    /// Whether the changed state has grown by less than the limit since a checkpoint began to wait for disk space.
    pub(crate) fn has_room_while_waiting(&self) -> bool {
        self.unstored_bytes().saturating_sub(self.unstored_before_wait.load(Ordering::Acquire)) < self.bytes_max()
    }

    /// Whether no checkpoint would end a wait.
    fn is_off(&self) -> bool {
        self.ended.load(Ordering::Acquire) || self.waits_for_disk.load(Ordering::Acquire)
    }

    /// Records that the checkpoint has stored what it took.
    pub(crate) fn stored(&self) {
        if millstream_streams::mutant!(GateStaysShut) {
            return;
        }
        self.frozen.store(0, Ordering::Release);
        self.set_waits_for_disk(false);
    }

    /// Approximate bytes of changed state that the store does not have yet.
    pub(crate) fn unstored_bytes(&self) -> u64 {
        self.dirty.load(Ordering::Acquire).saturating_add(self.frozen.load(Ordering::Acquire))
    }

    /// Ends backpressure for good: the node stops, and writes its last checkpoint when nothing is applied any more.
    pub(crate) fn end(&self) {
        self.ended.store(true, Ordering::Release);
        self.changed.notify_waiters();
    }

    /// Lets apply continue while the guard lives. For work that waits for apply and keeps checkpoints from being
    /// written: both would wait forever otherwise.
    pub(crate) fn suspend(&self) -> Suspended<'_> {
        self.suspended.fetch_add(1, Ordering::AcqRel);
        self.changed.notify_waiters();
        Suspended(self)
    }

    /// Bytes per second that are admitted in a class. `None`: there is no limit.
    fn rate(&self, class: usize) -> Option<f64> {
        let bytes_max = self.bytes_max();
        let unstored = self.unstored_bytes();
        if unstored <= bytes_max / 2 || self.is_off() {
            return None;
        }
        let reserved = if class == 0 { 0 } else { bytes_max / RESERVED_SHARE };
        let headroom = (bytes_max - reserved).saturating_sub(unstored) as f64;
        Some(headroom * headroom / bytes_max.div_ceil(2) as f64 / FILL_TIME.as_secs_f64())
    }

    /// Whether [`Self::throttle`] may delay a command of this size.
    pub(crate) fn delays(&self, bytes: usize) -> bool {
        let class = class_of(bytes);
        self.rate(class).is_some() || !self.queues[class].try_lock().is_ok_and(|debt| debt.since.is_none())
    }

    /// Waits until the leader may propose a command of this size. Does not return while the limit is reached.
    pub(crate) async fn throttle(&self, bytes: usize) {
        let class = class_of(bytes);
        let mut debt = self.queues[class].lock().await;
        while let Some(rate) = self.rate(class) {
            let now = Instant::now();
            let elapsed = debt.since.replace(now).map_or(Duration::ZERO, |since| now - since);
            debt.bytes = (debt.bytes - rate * elapsed.as_secs_f64()).max(0.0);
            if debt.bytes < rate * STEP.as_secs_f64() {
                debt.bytes += bytes as f64;
                return;
            }
            tokio::time::sleep(STEP).await;
        }
        *debt = Debt::default();
    }

    /// Whether the timers that rewrite stored blocks must wait for a checkpoint.
    pub(crate) fn pauses_rewrites(&self) -> bool {
        self.bytes_max - self.bytes_max / CLIENTS_SHARE < self.unstored_bytes() && !self.is_off()
    }

    /// Whether apply must wait before it applies entries that [`Self::throttle`] has not seen.
    pub(crate) fn is_full(&self) -> bool {
        let is_off = self.is_off() || 0 < self.suspended.load(Ordering::Acquire);
        self.bytes_max() <= self.unstored_bytes() && !is_off
    }

    /// Waits until [`Self::is_full`] is false.
    pub(crate) async fn wait(&self) {
        loop {
            // Registered before the check, so that a change in between is not missed.
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if !self.is_full() {
                return;
            }
            changed.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const MIB: u64 = 1 << 20;

    /// Sends commands of this size one after the other for a second, and returns their bytes. Each adds four times its size to
    /// the state.
    async fn write_for_a_second(backpressure: &Backpressure, bytes: usize) -> u64 {
        let mut written = 0;
        let writer = async {
            loop {
                backpressure.throttle(bytes).await;
                backpressure.dirty.fetch_add(4 * bytes as u64, Ordering::AcqRel);
                written += bytes as u64;
            }
        };
        assert!(tokio::time::timeout(Duration::from_secs(1), writer).await.is_err());
        written
    }

    #[tokio::test(start_paused = true)]
    async fn writes_slow_down_but_continue_during_a_checkpoint_of_a_minute() {
        let backpressure = Backpressure::new(96 * MIB);
        backpressure.frozen(40 * MIB);
        let mut before = u64::MAX;
        for second in 0..60 {
            let written = write_for_a_second(&backpressure, 100).await;
            assert!(0 < written && written <= before.saturating_add(100), "second {second}: {written} after {before}");
            assert!(!backpressure.is_full());
            before = written;
        }
        backpressure.set_dirty(0);
        backpressure.stored();
        assert!(backpressure.throttle(100).now_or_never().is_some());
        assert!(!backpressure.delays(100));
    }

    #[tokio::test(start_paused = true)]
    async fn rewrites_pause_while_clients_can_still_write() {
        let backpressure = Backpressure::new(96 * MIB);
        backpressure.frozen(40 * MIB);
        while !backpressure.pauses_rewrites() {
            backpressure.dirty.fetch_add(3 * MIB, Ordering::AcqRel);
        }
        assert_eq!(backpressure.unstored_bytes(), 73 * MIB);
        assert!(MIB < write_for_a_second(&backpressure, 10_000).await);
        backpressure.stored();
        assert!(!backpressure.pauses_rewrites());
    }

    #[tokio::test(start_paused = true)]
    async fn small_commands_do_not_wait_for_large_ones() {
        let backpressure = Backpressure::new(96 * MIB);
        backpressure.frozen(40 * MIB);
        for _ in 0..10 {
            write_for_a_second(&backpressure, 1 << 20).await;
        }
        let mut large = Box::pin(backpressure.throttle(1 << 20));
        assert!(large.as_mut().now_or_never().is_none());
        assert!(backpressure.throttle(100).now_or_never().is_some());
        backpressure.stored();
        assert!(tokio::time::timeout(2 * STEP, large).await.is_ok(), "it continues when the checkpoint ends");
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_passes_at_the_limit() {
        let backpressure = Backpressure::new(MIB);
        backpressure.frozen(MIB);
        assert_eq!(write_for_a_second(&backpressure, 1).await, 0);
        let mut apply = Box::pin(backpressure.wait());
        assert!(apply.as_mut().now_or_never().is_none());
        backpressure.stored();
        assert!(apply.now_or_never().is_some());
    }
}
