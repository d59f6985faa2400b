//! Measures the CPU time of a script, so that a busy or throttled machine does not stop scripts that would finish on an idle one.

use std::time::Duration;

use millstream_node_world::Clock;

/// The CPU time takes a system call to read, so the first part of a script is not measured.
const UNMEASURED: Duration = Duration::from_millis(1);

/// It must be used on one thread.
pub(super) struct Stopwatch<'a> {
    clock: &'a dyn Clock,
    pub(super) limit: Duration,
    /// The limit cannot be reached before this time of the monotonic clock.
    pub(super) next_check: Duration,
    /// The CPU time of the thread at the first check.
    cpu_start: Option<Duration>,
}

impl<'a> Stopwatch<'a> {
    pub(super) fn start(clock: &'a dyn Clock, limit: Duration) -> Self {
        Self { clock, limit, next_check: clock.monotonic() + UNMEASURED, cpu_start: None }
    }

    pub(super) fn has_reached_limit(&mut self) -> bool {
        let now = self.clock.monotonic();
        if now < self.next_check {
            return false;
        }
        let cpu = self.clock.thread_cpu();
        let left = self.limit.saturating_sub(cpu.saturating_sub(*self.cpu_start.get_or_insert(cpu)));
        self.next_check = now.saturating_add(left);
        left.is_zero()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    /// A thread that gets a tenth of a processor.
    struct Throttled(AtomicU64);

    impl Clock for Throttled {
        fn wall(&self) -> Duration {
            self.monotonic()
        }
        fn monotonic(&self) -> Duration {
            Duration::from_millis(self.0.load(Ordering::Relaxed))
        }
        fn thread_cpu(&self) -> Duration {
            self.monotonic() / 10
        }
    }

    #[test]
    fn time_without_a_processor_does_not_count() {
        let clock = Throttled(AtomicU64::new(0));
        let mut stopwatch = Stopwatch::start(&clock, Duration::from_millis(50));
        while !stopwatch.has_reached_limit() {
            clock.0.fetch_add(1, Ordering::Relaxed);
        }
        assert_eq!(clock.monotonic(), Duration::from_millis(501));
    }
}
