//! The time by which objects leave the window.
//!
//! When all nodes were stopped, the state's clock advances by what the wall clocks say, and that may be a year too much. So the window
//! counts only the time in which a leader was running, which monotonic clocks have measured.

use serde::{Deserialize, Serialize};

/// With more pauses, the two oldest become one.
const PAUSES_MAX: usize = 32;

/// When the archive had a leader. All times are milliseconds of the state's clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uptime {
    /// Nothing is known about later times.
    clock_ms: u64,
    /// The start and the end of each period that does not count, the oldest first.
    pauses: Vec<(u64, u64)>,
}

impl Uptime {
    /// All time up to `clock_ms` counts.
    pub fn until(clock_ms: u64) -> Self {
        Self { clock_ms, pauses: Vec::new() }
    }

    /// Continues up to `now_ms`. A step of more than `step_ms_max` is a pause.
    pub fn advance(&mut self, now_ms: u64, step_ms_max: u64) {
        // The clock returns if no command was committed while it was ahead.
        self.pauses.retain_mut(|(start, end)| {
            *end = now_ms.min(*end);
            start < end
        });
        if step_ms_max < now_ms.saturating_sub(self.clock_ms) {
            let continued = self.pauses.pop_if(|(_, end)| *end == self.clock_ms);
            self.pauses.push((continued.map_or(self.clock_ms, |(start, _)| start), now_ms));
        }
        self.clock_ms = now_ms;
        if PAUSES_MAX < self.pauses.len() {
            // Moving a pause to a later time makes no object older.
            let (start, end) = self.pauses.remove(0);
            self.pauses[0].0 = self.pauses[0].0.saturating_sub(end - start);
        }
    }

    /// The time after which the archive had a leader for `window_ms`.
    pub fn window_start_ms(&self, window_ms: u64) -> u64 {
        self.pauses.iter().rev().fold(self.clock_ms.saturating_sub(window_ms), |first, &(start, end)| {
            if first < end { first.saturating_sub(end.saturating_sub(start)) } else { first }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leap_of_the_clock_does_not_move_the_window() {
        let mut uptime = Uptime::until(1_000);
        let starts = [1_010, 900_000, 900_010, 900_020, 900_030, 1_020].map(|now_ms| {
            uptime.advance(now_ms, 10);
            uptime.window_start_ms(25)
        });
        assert_eq!(starts, [985, 985, 995, 1_005, 900_005, 985]);
    }

    #[test]
    fn many_pauses_take_bounded_space_and_still_let_the_window_move() {
        let mut uptime = Uptime::until(1_000);
        for start in (2..=1_001).map(|n| 1_000 * n) {
            uptime.advance(start, 10);
            uptime.advance(start + 10, 10);
        }
        assert_eq!(uptime.pauses.len(), PAUSES_MAX);
        assert_eq!([25, 10_100].map(|window_ms| uptime.window_start_ms(window_ms)), [999_005, 900]);
        assert!(uptime.window_start_ms(5_000) <= 502_000);
    }
}
