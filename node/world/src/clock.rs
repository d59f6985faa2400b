//! Wall clock and monotonic clock.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

pub trait Clock: Send + Sync + 'static {
    /// Time since the Unix epoch. May jump in both directions.
    fn wall(&self) -> Duration;
    /// The same in milliseconds.
    fn wall_ms(&self) -> u64 {
        self.wall().as_millis() as u64
    }
    /// Time since a fixed moment. Never decreases.
    fn monotonic(&self) -> Duration;
    /// The CPU time of the calling thread since a fixed moment.
    fn thread_cpu(&self) -> Duration {
        self.monotonic()
    }
}

pub struct SystemClock {
    start: Instant,
}

impl SystemClock {
    /// Monotonic time counts from here.
    pub fn new() -> Self {
        Self { start: Instant::now() }
    }
}

impl Default for SystemClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for SystemClock {
    fn wall(&self) -> Duration {
        // 0 if the clock is before 1970.
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
    }

    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }

    fn thread_cpu(&self) -> Duration {
        read_clock(libc::CLOCK_THREAD_CPUTIME_ID).unwrap_or_else(|| self.monotonic())
    }
}

pub(crate) fn read_clock(clock: libc::clockid_t) -> Option<Duration> {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for the write.
    match unsafe { libc::clock_gettime(clock, &raw mut time) } {
        0 => Some(Duration::new(time.tv_sec as u64, time.tv_nsec as u32)),
        _ => None,
    }
}
