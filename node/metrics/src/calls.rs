//! Calls of clients, by operation.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::Histogram;

/// How a call ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Ok,
    /// The request contradicts the state, is not valid, or is not permitted any more.
    Refused,
    /// It was not executed, and may be repeated.
    Unavailable,
    /// It may have been executed.
    Unknown,
}

#[derive(Debug, Default)]
pub struct Calls {
    outcomes: [AtomicU64; Self::OUTCOMES.len()],
    /// Without calls that waited for entries.
    pub seconds: Histogram,
}

impl Calls {
    const OUTCOMES: [(Outcome, &'static str); 4] = [
        (Outcome::Ok, "ok"),
        (Outcome::Refused, "refused"),
        (Outcome::Unavailable, "unavailable"),
        (Outcome::Unknown, "unknown"),
    ];

    /// Adds a call, with its duration unless it waited.
    pub fn add(&self, outcome: Outcome, time: Option<Duration>) {
        if let Some(counter) = self.outcomes.get(outcome as usize) {
            counter.fetch_add(1, Ordering::Relaxed);
        }
        if let Some(time) = time {
            self.seconds.record(time);
        }
    }

    /// The number of calls with each outcome.
    pub fn outcomes(&self) -> impl Iterator<Item = (&'static str, u64)> {
        Self::OUTCOMES.iter().zip(&self.outcomes).map(|((_, name), count)| (*name, count.load(Ordering::Relaxed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_outcome_has_its_counter() {
        let calls = Calls::default();
        for (n, (outcome, _)) in Calls::OUTCOMES.into_iter().enumerate() {
            assert_eq!(outcome as usize, n);
            (0..=n).for_each(|_| calls.add(outcome, None));
        }
        assert_eq!(calls.outcomes().map(|(_, count)| count).collect::<Vec<_>>(), [1, 2, 3, 4]);
        assert_eq!(calls.seconds.read().count, 0);
    }
}
