//! Delays a user that writes too fast, or whose scripts reach their time limit.
//!
//! The writes of a user wait in one queue for one leaky bucket, which holds the rate. A write of any size passes while the bucket is not
//! full, so no write is too large for the rate. But the next ones must then wait until it has drained, and a worker that renews a lock
//! cannot wait behind an import. So each [size class](CLASSES) has a second queue, with a share of the rate, through which its writes
//! *overtake*. They fill the user's bucket too, so the rate holds, and the shares leave half of it to the first queue.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// After a pause, a user may write the bytes of this time at once.
const BURST: Duration = Duration::from_millis(250);
/// The greatest size of the writes in each class, and the part of the rate with which they may overtake: a quarter, an eighth, and so
/// on. Larger writes form a last class, and do not overtake.
const CLASSES: [(u64, f64); 4] = [(1 << 10, 4.0), (8 << 10, 8.0), (64 << 10, 16.0), (512 << 10, 16.0)];
/// After a pause, a class may overtake with its share of this time at once.
const OVERTAKING_BURST: Duration = Duration::from_secs(1);
/// A waiting write notices a new limit within this time.
const SLEEP_MAX: Duration = Duration::from_millis(100);
/// A gRPC client can have any number of calls in progress. Beyond this many waiting bytes in a class, further ones are refused.
pub const WAITING_BYTES_MAX: u64 = 64 << 20;
/// Scripts that are stopped may take one part in this many of the leader's time, for each node that has clients of their user.
const STOPPED_SCRIPTS_SHARE: u32 = 10;
/// A longer delay would make clients reconnect, and would outlast the correction of the script.
const SCRIPT_DELAY_MAX: Duration = Duration::from_secs(3);

/// The address of a connection, and a size class. Its writes enter the queues one by one, so that connections take turns.
type Lane = (Option<SocketAddr>, usize);

#[derive(Debug, Default)]
pub struct Throttle {
    /// Bytes per second; 0: no limit.
    rate: AtomicU64,
    all: Bucket,
    overtaking: [Bucket; CLASSES.len()],
    /// Those that have a waiting write.
    lanes: Mutex<BTreeMap<Lane, Arc<tokio::sync::Mutex<()>>>>,
    waiting_bytes: [AtomicU64; CLASSES.len() + 1],
    /// The time during which a write has waited, in microseconds.
    pub throttled_us: AtomicU64,
    next_stopped_script: Mutex<Option<Instant>>,
}

/// A leaky bucket with its queue. Only a write that passes fills it, so cancelled ones cost nothing.
#[derive(Debug, Default)]
struct Bucket {
    /// The bytes in it, and when they were calculated.
    level: Mutex<Option<(f64, Instant)>>,
    queue: tokio::sync::Mutex<()>,
}

impl Bucket {
    /// Adds bytes if it holds at most `level_max`. Otherwise returns the pause before the next attempt.
    fn try_add(&self, bytes: u64, rate: f64, level_max: f64) -> Option<Duration> {
        let mut stored = self.level.lock();
        let now = Instant::now();
        let level = stored.map_or(0.0, |(level, at)| level - rate * (now - at).as_secs_f64()).max(0.0);
        if level_max < level {
            *stored = Some((level, now));
            return Some(Duration::from_secs_f64(((level - level_max) / rate).clamp(0.001, SLEEP_MAX.as_secs_f64())));
        }
        *stored = Some((level + bytes as f64, now));
        None
    }
}

/// A write in its lane, until it passes or is cancelled.
struct Waiting<'a> {
    throttle: &'a Throttle,
    lane: Lane,
    turn: Arc<tokio::sync::Mutex<()>>,
    bytes: u64,
}

impl<'a> Waiting<'a> {
    fn new(throttle: &'a Throttle, lane: Lane, bytes: u64) -> Self {
        throttle.waiting_bytes[lane.1].fetch_add(bytes, Relaxed);
        Self { throttle, lane, turn: throttle.lanes.lock().entry(lane).or_default().clone(), bytes }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.throttle.waiting_bytes[self.lane.1].fetch_sub(self.bytes, Relaxed);
        let mut lanes = self.throttle.lanes.lock();
        // Under the lock, so that the last write of a lane sees that only the map has another reference.
        if Arc::strong_count(&std::mem::take(&mut self.turn)) == 2 {
            lanes.remove(&self.lane);
        }
    }
}

/// Adds the time until it is dropped to a number of microseconds.
struct Timed<'a>(&'a AtomicU64, Instant);

impl Drop for Timed<'_> {
    fn drop(&mut self) {
        self.0.fetch_add(self.1.elapsed().as_micros() as u64, Relaxed);
    }
}

fn class_of(bytes: u64) -> usize {
    CLASSES.partition_point(|(bytes_max, _)| *bytes_max < bytes)
}

impl Throttle {
    pub(crate) fn set_rate(&self, bytes_per_second: Option<u64>) {
        self.rate.store(bytes_per_second.unwrap_or(0), Relaxed);
    }

    #[inline]
    pub fn has_rate(&self) -> bool {
        self.rate.load(Relaxed) != 0
    }

    /// Returns true if the waiting writes of about this size have [`WAITING_BYTES_MAX`].
    pub fn is_crowded(&self, bytes: u64) -> bool {
        WAITING_BYTES_MAX <= self.waiting_bytes[class_of(bytes)].load(Relaxed)
    }

    /// How many of the first writes of a pipeline should wait together: at least one. While other writes wait, a write must not
    /// get into a larger class because of those that follow it.
    pub fn count_together(&self, sizes: &[u64]) -> usize {
        let is_contended =
            self.all.level.lock().is_some_and(|(level, at)| {
                self.rate.load(Relaxed) as f64 * (at.elapsed() + BURST).as_secs_f64() < level
            });
        if !is_contended {
            return sizes.len();
        }
        let Some(&first) = sizes.first() else { return 0 };
        // Writes of the same size stay together, or a pipeline of them would take a log entry for each few.
        let alike = sizes.iter().take_while(|bytes| class_of(**bytes) <= class_of(first));
        // But their sum must still be able to overtake, if the first one is.
        let (largest_bytes, parts) = CLASSES[CLASSES.len() - 1];
        let share = self.rate.load(Relaxed) as f64 / parts * OVERTAKING_BURST.as_secs_f64();
        let sum_max = largest_bytes.min(share as u64);
        if sum_max < first {
            return alike.count();
        }
        let mut sum = 0;
        let fits = |bytes: &&u64| {
            sum += **bytes;
            sum <= sum_max
        };
        alike.take_while(fits).count()
    }

    /// Waits until the user may write these bytes on the connection with this address.
    pub async fn acquire(&self, connection: Option<SocketAddr>, bytes: u64) {
        let class = class_of(bytes);
        let waiting = Waiting::new(self, (connection, class), bytes);
        let _turn = waiting.turn.lock().await;
        tokio::select! {
            biased;
            () = self.wait_in_order(bytes) => {}
            () = self.overtake(class, bytes) => {}
        }
    }

    async fn wait_in_order(&self, bytes: u64) {
        let _first = self.all.queue.lock().await;
        while let rate @ 1.. = self.rate.load(Relaxed)
            && let Some(pause) = self.all.try_add(bytes, rate as f64, rate as f64 * BURST.as_secs_f64())
        {
            let _timed = Timed(&self.throttled_us, Instant::now());
            sleep(pause).await;
        }
    }

    /// Never ends for a write that is too large for the share of its class.
    async fn overtake(&self, class: usize, bytes: u64) {
        if let (Some(bucket), Some((_, parts))) = (self.overtaking.get(class), CLASSES.get(class)) {
            let _first = bucket.queue.lock().await;
            loop {
                let rate = self.rate.load(Relaxed) as f64;
                let level_max = rate / parts * OVERTAKING_BURST.as_secs_f64() - bytes as f64;
                if level_max < 0.0 {
                    break;
                }
                match bucket.try_add(bytes, rate / parts, level_max) {
                    Some(pause) => sleep(pause).await,
                    None => {
                        self.all.try_add(bytes, rate, f64::INFINITY);
                        return;
                    }
                }
            }
        }
        std::future::pending().await
    }

    /// Takes back bytes that were not written.
    pub fn release(&self, bytes: u64) {
        if let Some((level, _)) = &mut *self.all.level.lock() {
            *level -= bytes as f64;
        }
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
    use tokio::time::{timeout, timeout_at};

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
            futures::future::join_all((0..101).map(|_| throttle.acquire(None, 300))).await;
            assert_eq!(began.elapsed().as_millis() / 10, 2_975);
            sleep(Duration::from_secs(60)).await;
        }
        assert_eq!(throttle.throttled_us.load(Relaxed) / 100_000, 595);
    }

    #[tokio::test(start_paused = true)]
    async fn cancelled_writes_cost_nothing_and_a_removed_limit_ends_the_wait() {
        let throttle = throttle(1_000);
        let began = Instant::now();
        throttle.acquire(None, 2_250).await;
        for _ in 0..100 {
            assert!(timeout(Duration::from_millis(10), throttle.acquire(None, WAITING_BYTES_MAX)).await.is_err());
        }
        assert!(!throttle.is_crowded(1 << 20) && throttle.lanes.lock().is_empty());
        throttle.acquire(None, 1 << 30).await;
        assert_eq!(began.elapsed().as_millis() / 10, 200);
        tokio::join!(biased; throttle.acquire(None, WAITING_BYTES_MAX), async {
            assert!(throttle.is_crowded(1 << 20) && !throttle.is_crowded(200));
            throttle.set_rate(None);
        });
        assert_eq!(began.elapsed().as_millis() / 10, 210);
    }

    const RATE: u64 = 512 << 10;

    fn connection(port: u16) -> Option<SocketAddr> {
        Some(SocketAddr::from(([127, 0, 0, 1], port)))
    }

    /// Writes for a minute, with a connection and a size for each writer. Meanwhile the connection 0 renews a lock each second.
    /// Returns the bytes of each writer, and the longest wait of a renewal.
    async fn write_for_a_minute(writers: &[(u16, u64)]) -> (Vec<u64>, Duration) {
        let (throttle, end) = (&throttle(RATE), Instant::now() + Duration::from_secs(60));
        let write = |&(port, bytes): &(u16, u64)| async move {
            let mut written = 0;
            while timeout_at(end, throttle.acquire(connection(port), bytes)).await.is_ok() {
                written += bytes;
            }
            written
        };
        let renew = async {
            let mut longest = Duration::ZERO;
            for _ in 0..50 {
                sleep(Duration::from_secs(1)).await;
                let began = Instant::now();
                throttle.acquire(connection(0), 300).await;
                longest = longest.max(began.elapsed());
            }
            longest
        };
        tokio::join!(futures::future::join_all(writers.iter().map(write)), renew)
    }

    #[tokio::test(start_paused = true)]
    async fn a_small_write_does_not_wait_for_imports() {
        let many: Vec<_> = (1..500).map(|port| (port, 1 << 20)).collect();
        for importers in [&many[..], &[(1, 384 << 20)], &[(0, 20_000); 100]] {
            assert_eq!(write_for_a_minute(importers).await.1, Duration::ZERO);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_small_write_does_not_wait_for_all_small_calls_of_another_connection() {
        let (_, longest) = write_for_a_minute(&[(1, 1_000); 2_000]).await;
        assert!(longest <= Duration::from_millis(10), "{longest:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn floods_of_all_classes_keep_the_rate_and_leave_half_of_it_to_an_import() {
        let (written, _) = write_for_a_minute(&[(1, 1 << 20), (2, 1_000), (3, 8_000), (4, 20_000), (5, 100_000)]).await;
        let seconds = written.iter().sum::<u64>() / RATE;
        assert!((59..=63).contains(&seconds), "{written:?}");
        assert!(26 <= written[0] / RATE, "{written:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn while_the_rate_is_reached_small_writes_leave_later_large_ones_behind() {
        let (throttle, sizes) = (throttle(RATE), [300, 0, 200, 50_000, 300]);
        assert_eq!(throttle.count_together(&sizes), 5);
        throttle.acquire(None, RATE).await;
        assert_eq!([throttle.count_together(&sizes), throttle.count_together(&sizes[3..])], [3, 2]);

        // Many renewals in one pipeline pass in parts, long before the import has drained.
        throttle.acquire(None, 60 * RATE).await;
        let (began, mut renewals) = (Instant::now(), vec![300; (RATE / 16 / 300 + 10) as usize]);
        while !renewals.is_empty() {
            let bytes = renewals.drain(..throttle.count_together(&renewals)).sum();
            throttle.acquire(None, bytes).await;
        }
        assert_eq!(began.elapsed().as_secs(), 0);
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
