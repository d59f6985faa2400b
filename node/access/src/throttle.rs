//! Delays a user that writes too fast, or whose scripts reach their time limit.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// After a pause, a user may write the bytes of this time at once.
const BURST: Duration = Duration::from_millis(250);
/// A waiting write notices a new limit within this time.
const SLEEP_MAX: Duration = Duration::from_millis(100);
/// A gRPC client can have any number of calls in progress. Beyond this many waiting bytes, further ones are refused.
pub const WAITING_BYTES_MAX: u64 = 64 << 20;
/// Scripts that are stopped may take one part in this many of the leader's time, for each node that has clients of their user.
const STOPPED_SCRIPTS_SHARE: u32 = 10;
/// A longer delay would make clients reconnect, and would outlast the correction of the script.
const SCRIPT_DELAY_MAX: Duration = Duration::from_secs(3);

/// A leaky bucket. A write of any size passes while the bucket is not full, so no write is too large for its user's rate.
#[derive(Debug, Default)]
pub struct Throttle {
    /// Bytes per second; 0: no limit.
    rate: AtomicU64,
    /// The bytes in the bucket, and when they were calculated.
    level: Mutex<Option<(f64, Instant)>>,
    /// Keeps the writes in order. Only a write that passes fills the bucket, so cancelled ones cost nothing.
    queue: tokio::sync::Mutex<()>,
    waiting_bytes: AtomicU64,
    /// The time during which a write has waited, in microseconds.
    pub throttled_us: AtomicU64,
    next_stopped_script: Mutex<Option<Instant>>,
}

/// Counts the bytes of a write until it passes or is cancelled.
struct Waiting<'a>(&'a AtomicU64, u64);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Relaxed);
    }
}

impl Throttle {
    pub(crate) fn set_rate(&self, bytes_per_second: Option<u64>) {
        self.rate.store(bytes_per_second.unwrap_or(0), Relaxed);
    }

    #[inline]
    pub fn has_rate(&self) -> bool {
        self.rate.load(Relaxed) != 0
    }

    /// Returns true if the waiting writes have [`WAITING_BYTES_MAX`].
    pub fn is_crowded(&self) -> bool {
        WAITING_BYTES_MAX <= self.waiting_bytes.load(Relaxed)
    }

    /// Waits until the user may write these bytes.
    pub async fn acquire(&self, bytes: u64) {
        self.waiting_bytes.fetch_add(bytes, Relaxed);
        let _waiting = Waiting(&self.waiting_bytes, bytes);
        let _first = self.queue.lock().await;
        while let Some(pause) = self.try_acquire(bytes) {
            let began = Instant::now();
            sleep(pause).await;
            self.throttled_us.fetch_add(began.elapsed().as_micros() as u64, Relaxed);
        }
    }

    /// Takes back bytes that were not written.
    pub fn release(&self, bytes: u64) {
        if let Some((level, _)) = &mut *self.level.lock() {
            *level -= bytes as f64;
        }
    }

    /// Returns the pause before the next attempt, if the bucket is full.
    fn try_acquire(&self, bytes: u64) -> Option<Duration> {
        let rate = self.rate.load(Relaxed) as f64;
        if rate == 0.0 {
            return None;
        }
        let mut stored = self.level.lock();
        let now = Instant::now();
        let level = stored.map_or(0.0, |(level, at)| level - rate * (now - at).as_secs_f64()).max(0.0);
        let seconds = level / rate - BURST.as_secs_f64();
        if 0.0 < seconds {
            *stored = Some((level, now));
            return Some(Duration::from_secs_f64(seconds.clamp(0.001, SLEEP_MAX.as_secs_f64())));
        }
        *stored = Some((level + bytes as f64, now));
        None
    }

    /// When a client may learn that its script was stopped after `time`. Clients that repeat an endless script at once would
    /// otherwise keep the leader busy all the time.
    pub fn after_stopped_script(&self, time: Duration) -> Instant {
        let mut next = self.next_stopped_script.lock();
        let now = Instant::now();
        let at = next.map_or(now, |next| next.clamp(now, now + SCRIPT_DELAY_MAX));
        *next = Some(at + time * STOPPED_SCRIPTS_SHARE);
        at
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    fn throttle(rate: u64) -> Throttle {
        let throttle = Throttle::default();
        throttle.set_rate(Some(rate));
        throttle
    }

    #[tokio::test(start_paused = true)]
    async fn writes_keep_the_rate_and_a_pause_earns_only_one_burst() {
        let throttle = throttle(1_000);
        for _ in 0..2 {
            let began = Instant::now();
            futures::future::join_all((0..101).map(|_| throttle.acquire(100))).await;
            assert_eq!(began.elapsed().as_millis() / 10, 975);
            sleep(Duration::from_secs(60)).await;
        }
        assert_eq!(throttle.throttled_us.load(Relaxed) / 100_000, 195);
    }

    #[tokio::test(start_paused = true)]
    async fn cancelled_writes_cost_nothing_and_a_removed_limit_ends_the_wait() {
        let throttle = throttle(1_000);
        let began = Instant::now();
        throttle.acquire(2_250).await;
        for _ in 0..100 {
            assert!(timeout(Duration::from_millis(10), throttle.acquire(WAITING_BYTES_MAX)).await.is_err());
        }
        assert!(!throttle.is_crowded());
        throttle.acquire(1 << 30).await;
        assert_eq!(began.elapsed().as_millis() / 10, 200);
        tokio::join!(biased; throttle.acquire(WAITING_BYTES_MAX), async {
            assert!(throttle.is_crowded());
            throttle.set_rate(None);
        });
        assert_eq!(began.elapsed().as_millis() / 10, 210);
    }

    #[tokio::test(start_paused = true)]
    async fn only_repeated_stopped_scripts_are_delayed() {
        let throttle = Throttle::default();
        let delay = || (throttle.after_stopped_script(Duration::from_millis(50)) - Instant::now()).as_millis();
        assert_eq!([delay(), delay(), delay()], [0, 500, 1_000]);
        assert_eq!((0..100).map(|_| delay()).max(), Some(3_000));
        sleep(Duration::from_secs(4)).await;
        assert_eq!(delay(), 0);
    }
}
