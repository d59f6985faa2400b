//! How many unsettled entries a consumer may have. In a large window, many entries share a commit, but they wait behind slow handlers
//! while other consumers may be idle.

use std::time::Duration;

/// The server's limit for the unsettled entries of a call.
const SIZE_MAX: u32 = 10_000;
/// The server's limit for their bytes, unless the call names one.
pub(super) const BYTES_DEFAULT: u64 = 16 << 20;
/// A window doubles if the handlers finish it in less time.
const TIME_MIN: Duration = Duration::from_millis(25);
/// A window halves if they need more time.
const TIME_MAX: Duration = Duration::from_millis(100);
/// If an entry has waited this long for a handler, those beyond the base go to other consumers.
pub(super) const WAIT_MAX: Duration = Duration::from_millis(200);
/// If no handler has started for this time, all entries that wait go to other consumers.
pub(super) const STALL: Duration = Duration::from_secs(2);

pub(super) struct Window {
    /// It is above the base only while the handlers are fast, and below it only while they are very slow.
    size: u32,
    base: u32,
    most: u32,
    handlers: u32,
    /// The entries that keep all handlers busy.
    least: u32,
    /// The entries whose handlers have ended since the last decision.
    ended: u32,
    /// The time of those handlers together.
    busy: Duration,
}

impl Window {
    /// `bulk` is the most entries for one call of a bulk handler. The window grows only if the user has chosen no `prefetch`. `None`:
    /// the numbers are invalid.
    pub(super) fn new(handlers: u32, bulk: Option<u32>, prefetch: Option<u32>) -> Option<Self> {
        if !(1..=SIZE_MAX).contains(&handlers) {
            return None;
        }
        let running = handlers.checked_mul(bulk.unwrap_or(1))?;
        let base = match (prefetch, bulk) {
            (Some(prefetch), _) => running.checked_add(prefetch).filter(|base| *base <= SIZE_MAX)?,
            (None, Some(_)) => (2 * running).min(SIZE_MAX),
            (None, None) => running,
        };
        let most = if prefetch.is_some() { base } else { (8 * base).clamp(256, SIZE_MAX) };
        Some(Self { size: base, base, most, handlers, least: running.min(base), ended: 0, busy: Duration::ZERO })
    }

    pub(super) fn size(&self) -> u32 {
        self.size
    }

    pub(super) fn base(&self) -> u32 {
        self.base
    }

    /// Takes the time of a handler that has ended, and the number of its entries.
    pub(super) fn record(&mut self, took: Duration, entries: u32) {
        self.ended += entries;
        self.busy += took;
        let elapsed = self.busy / self.handlers;
        if STALL <= took {
            self.resize(self.size.clamp(self.least, self.base));
        } else if self.size < self.base || TIME_MAX < elapsed {
            self.resize((self.size / 2).max(self.base));
        } else if self.size <= self.ended {
            // Only after a whole window, because a few fast handlers say little about the next ones.
            self.resize(if elapsed < TIME_MIN { (2 * self.size).min(self.most) } else { self.size });
        }
    }

    /// Also begins the next measurement.
    pub(super) fn resize(&mut self, size: u32) {
        (self.size, self.ended, self.busy) = (size, 0, Duration::ZERO);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each phase has a number of handlers that end, the milliseconds of each, and the size after them.
    #[track_caller]
    fn check(handlers: u32, prefetch: Option<u32>, phases: &[(u32, u64, u32)]) {
        let mut window = Window::new(handlers, None, prefetch).expect("valid");
        for &(ended, ms, size) in phases {
            (0..ended).for_each(|_| window.record(Duration::from_millis(ms), 1));
            assert_eq!(window.size(), size, "after {ended} of {ms} ms");
        }
    }

    #[test]
    fn a_window_follows_the_time_of_its_handlers() {
        check(1, None, &[(1, 0, 2), (1, 0, 2), (1, 0, 4), (1_000, 0, 256), (1, 2_000, 1)]);
        check(1, None, &[(1_000, 1, 32), (1_000, 3, 32), (1_000, 10, 8), (10, 1_000, 1)]);
        check(100, None, &[(10_000, 10, 400), (10_000, 1, 800)]);
        check(4_000, None, &[(50_000, 0, 10_000)]);
        check(2, Some(0), &[(1_000, 0, 2)]);
        check(2, Some(3), &[(1_000, 0, 5), (10, 1_000, 5)]);
    }

    #[test]
    fn a_window_for_bulks_counts_entries() {
        for (handlers, bulk, prefetch, size) in [
            (3, 100, None, Some(600)),
            (20, 1_000, None, Some(10_000)),
            (3, 100, Some(5), Some(305)),
            (20, 1_000, Some(0), None),
            (u32::MAX, 1_000, None, None),
        ] {
            assert_eq!(Window::new(handlers, Some(bulk), prefetch).map(|window| window.size()), size);
        }
        let mut window = Window::new(1, Some(100), None).expect("valid");
        (0..2).for_each(|_| window.record(Duration::ZERO, 100));
        assert_eq!(window.size(), 400);
        window.resize(0);
        window.record(STALL, 100);
        assert_eq!(window.size(), 100);
    }
}
