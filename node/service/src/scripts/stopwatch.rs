//! Measures the CPU time of scripts and rounds. By the monotonic clock, a short pause of a busy or throttled machine would stop a
//! script, and that machine would need a commit for each few scripts.

use std::time::Duration;

use millstream_node_world::Clock;

use super::deadline::GRACE;

/// The CPU time takes a system call to read, so a short script never reads it.
const UNMEASURED: Duration = Duration::from_millis(1);
/// The CPU time after which a round starts no further request.
const ROUND_CPU_TIME: Duration = Duration::from_millis(10);
/// The same by the monotonic clock, for a round that waits for the disk or a processor. Other writes must wait less than 200 ms.
const ROUND_ELAPSED_TIME: Duration = Duration::from_millis(100);

/// It must be used on one thread.
pub(super) struct Stopwatch<'a> {
    clock: &'a dyn Clock,
    limit: Duration,
    /// By the monotonic clock.
    pub(super) began: Duration,
    /// The limit cannot be reached before this time of the monotonic clock.
    pub(super) next_check: Duration,
    /// The CPU time of the thread at some time before the start.
    cpu_before: Duration,
    /// The CPU time of the thread at the start, as the first check has estimated it.
    cpu_start: Option<Duration>,
    /// The time of the writes since the first check, by the monotonic clock.
    write_time: Duration,
}

impl<'a> Stopwatch<'a> {
    fn start(clock: &'a dyn Clock, limit: Duration, cpu_before: Duration) -> Self {
        let began = clock.monotonic();
        Self {
            clock,
            limit,
            began,
            next_check: began + UNMEASURED,
            cpu_before,
            cpu_start: None,
            write_time: Duration::ZERO,
        }
    }

    /// Executes a write of the script. Its commit will take about as long again, and other writes wait for that too.
    #[inline]
    pub(super) fn time_write<R>(&mut self, write: impl FnOnce() -> R) -> R {
        if self.cpu_start.is_none() {
            return write();
        }
        let began = self.clock.monotonic();
        let result = write();
        self.write_time += self.clock.monotonic().saturating_sub(began);
        result
    }

    pub(super) fn has_reached_limit(&mut self) -> bool {
        self.has_reached_limit_at(self.clock.monotonic())
    }

    fn has_reached_limit_at(&mut self, now: Duration) -> bool {
        if now < self.next_check {
            return false;
        }
        let cpu = self.clock.thread_cpu();
        // Until its first check, a script may have computed all the time.
        let cpu_start = *self.cpu_start.get_or_insert(cpu.saturating_sub(now - self.began).max(self.cpu_before));
        let used = cpu.saturating_sub(cpu_start);
        let left_with_commit = (self.limit + GRACE).saturating_sub(used + self.write_time.min(used));
        // Writes use that time up twice as fast.
        let left = self.limit.saturating_sub(used).min(left_with_commit / 2);
        self.next_check = now.saturating_add(left);
        left.is_zero()
    }
}

/// Tells when a round has had its time. It must be used on one thread.
pub(super) struct RoundTimer<'a> {
    stopwatch: Stopwatch<'a>,
    /// By the monotonic clock.
    deadline: Duration,
    /// The CPU time of the thread at the start.
    pub(super) cpu_start: Duration,
}

impl<'a> RoundTimer<'a> {
    pub(super) fn start(clock: &'a dyn Clock) -> Self {
        let cpu_start = clock.thread_cpu();
        let stopwatch = Stopwatch::start(clock, ROUND_CPU_TIME, cpu_start);
        Self { deadline: stopwatch.began + ROUND_ELAPSED_TIME, stopwatch, cpu_start }
    }

    /// Starts to measure a script of this round.
    pub(super) fn stopwatch(&self, limit: Duration) -> Stopwatch<'a> {
        Stopwatch::start(self.stopwatch.clock, limit, self.cpu_start)
    }

    pub(super) fn is_over(&mut self) -> bool {
        let now = self.stopwatch.clock.monotonic();
        self.deadline <= now || self.stopwatch.has_reached_limit_at(now)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    /// A thread that gets one part in `parts` of a processor.
    struct Throttled {
        parts: u32,
        elapsed_ms: AtomicU64,
        cpu_reads: AtomicU64,
    }

    impl Throttled {
        fn new(parts: u32) -> Self {
            Self { parts, elapsed_ms: AtomicU64::new(0), cpu_reads: AtomicU64::new(0) }
        }

        /// Lets time pass, and returns the milliseconds until the condition holds.
        fn ms_until(&self, mut condition: impl FnMut() -> bool) -> u64 {
            while !condition() {
                self.elapsed_ms.fetch_add(1, Ordering::Relaxed);
            }
            self.elapsed_ms.load(Ordering::Relaxed)
        }
    }

    impl Clock for Throttled {
        fn wall(&self) -> Duration {
            self.monotonic()
        }
        fn monotonic(&self) -> Duration {
            Duration::from_millis(self.elapsed_ms.load(Ordering::Relaxed))
        }
        fn thread_cpu(&self) -> Duration {
            self.cpu_reads.fetch_add(1, Ordering::Relaxed);
            self.monotonic() / self.parts
        }
    }

    /// Returns the milliseconds of a round, and how often it has read the CPU time.
    fn round(parts: u32) -> (u64, u64) {
        let clock = Throttled::new(parts);
        let mut timer = RoundTimer::start(&clock);
        (clock.ms_until(|| timer.is_over()), clock.cpu_reads.load(Ordering::Relaxed))
    }

    #[test]
    fn time_without_a_processor_does_not_count() {
        let clock = Throttled::new(10);
        let mut stopwatch = RoundTimer::start(&clock).stopwatch(Duration::from_millis(50));
        assert_eq!(clock.ms_until(|| stopwatch.has_reached_limit()), 500);
    }

    #[test]
    fn the_time_before_the_first_check_counts_but_not_that_of_earlier_scripts() {
        for (script_ms, is_reached) in [(49, false), (50, true)] {
            let clock = Throttled::new(1);
            let timer = RoundTimer::start(&clock);
            clock.elapsed_ms.store(9, Ordering::Relaxed);
            let mut stopwatch = timer.stopwatch(Duration::from_millis(50));
            clock.elapsed_ms.store(9 + script_ms, Ordering::Relaxed);
            assert_eq!(stopwatch.has_reached_limit(), is_reached, "{script_ms} ms");
        }
    }

    #[test]
    fn a_script_that_only_writes_leaves_time_for_its_commit() {
        for (limit_ms, stopped_at_ms) in [(50, 50), (10_000, 5_051)] {
            let clock = Throttled::new(1);
            let mut stopwatch = RoundTimer::start(&clock).stopwatch(Duration::from_millis(limit_ms));
            while !stopwatch.has_reached_limit() {
                stopwatch.time_write(|| clock.elapsed_ms.fetch_add(1, Ordering::Relaxed));
            }
            assert_eq!(clock.elapsed_ms.load(Ordering::Relaxed), stopped_at_ms);
        }
    }

    #[test]
    fn a_round_ends_by_its_cpu_time_which_it_rarely_reads() {
        assert_eq!(round(1), (10, 3));
        assert_eq!(round(5).0, 50);
    }

    #[test]
    fn a_long_first_request_ends_its_round() {
        let clock = Throttled::new(1);
        let mut timer = RoundTimer::start(&clock);
        clock.elapsed_ms.store(50, Ordering::Relaxed);
        assert!(timer.is_over());
    }

    #[test]
    fn a_round_that_waits_ends_by_the_monotonic_clock() {
        assert_eq!(round(u32::MAX).0, 100);
    }
}
