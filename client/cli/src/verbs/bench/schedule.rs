//! When calls start: in a closed loop, or at a fixed rate.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

/// A call to make.
#[derive(Debug, Clone, Copy)]
pub(super) struct Turn {
    /// The client that makes it.
    pub(super) caller: usize,
    /// Number of calls before it, by all clients.
    pub(super) number: u64,
    /// Latency counts from here.
    pub(super) intended: Instant,
}

impl Turn {
    /// A call before the measurement.
    pub(super) fn first(caller: usize) -> Self {
        Self { caller, number: 0, intended: Instant::now() }
    }
}

pub(super) struct Schedule {
    pub(super) started: Instant,
    pub(super) end: Instant,
    calls: AtomicU64,
    open: Option<Open>,
}

struct Open {
    rate: u32,
    /// One permit for each call that is due and has not started. Closed at the end.
    due: Semaphore,
}

impl Schedule {
    pub(super) fn start(duration: Duration, rate: Option<u32>) -> Arc<Self> {
        let started = Instant::now();
        let open = rate.map(|rate| Open { rate, due: Semaphore::new(0) });
        let schedule = Arc::new(Self { started, end: started + duration, calls: AtomicU64::new(0), open });
        if schedule.open.is_some() {
            let schedule = schedule.clone();
            // tokio's timers have a resolution of a millisecond.
            thread::spawn(move || schedule.release());
        }
        schedule
    }

    /// Waits until the next call is due; `None` at the end.
    pub(super) async fn next(&self, caller: usize) -> Option<Turn> {
        if let Some(open) = &self.open {
            open.due.acquire().await.ok()?.forget();
            let number = self.calls.fetch_add(1, Ordering::Relaxed);
            return Some(Turn { caller, number, intended: self.started + open.offset(number) });
        }
        let intended = Instant::now();
        let number = self.calls.fetch_add(1, Ordering::Relaxed);
        (intended < self.end).then_some(Turn { caller, number, intended })
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ended_before(Duration::ZERO)
    }

    /// Whether the end was at least this long ago.
    pub(super) fn ended_before(&self, ago: Duration) -> bool {
        self.end + ago <= Instant::now()
    }

    /// Number of calls that were due before the end and that no client was free to make.
    pub(super) fn not_started(&self) -> usize {
        self.open.as_ref().map_or(0, |open| open.due.available_permits())
    }

    /// Makes calls due until the end.
    fn release(&self) {
        let Some(open) = &self.open else { return };
        let mut released = 0;
        loop {
            let now = Instant::now();
            let mut next = self.started + open.offset(released);
            let mut due = 0;
            while next <= now && next < self.end {
                due += 1;
                next = self.started + open.offset(released + due);
            }
            open.due.add_permits(due as usize);
            released += due;
            if self.end <= now {
                return open.due.close();
            }
            thread::sleep(next.min(self.end).saturating_duration_since(now));
        }
    }
}

impl Open {
    /// The time from the start to a call.
    fn offset(&self, number: u64) -> Duration {
        Duration::from_secs_f64(number as f64 / f64::from(self.rate))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_open_loop_keeps_its_rate_whatever_the_calls_take() {
        let schedule = Schedule::start(Duration::from_millis(100), Some(1000));
        let mut turns = Vec::new();
        while let Some(turn) = schedule.next(0).await {
            // Late calls keep their intended time.
            tokio::time::sleep(Duration::from_millis(10)).await;
            turns.push(turn.intended.duration_since(schedule.started));
        }
        let expected: Vec<_> = (0..turns.len()).map(|number| Duration::from_secs_f64(number as f64 / 1000.0)).collect();
        assert_eq!(turns, expected);
        assert_eq!(turns.len() + schedule.not_started(), 100);
        assert!(0 < schedule.not_started());
    }

    #[tokio::test]
    async fn a_closed_loop_ends_in_time() {
        let schedule = Schedule::start(Duration::from_millis(5), None);
        while schedule.next(0).await.is_some() {}
        assert!(schedule.has_ended());
        assert_eq!(schedule.not_started(), 0);
    }
}
