//! Delays between the attempts of a call.

use std::time::Duration;

/// Upper bound of the first delay: retrying after a stale connection or a leader change should cost little.
const CEILING_FIRST: Duration = Duration::from_millis(10);
/// An election takes less than a second, so longer delays would only add to it.
const CEILING_MAX: Duration = Duration::from_millis(200);

/// Endless delays whose upper bound doubles. Each delay is random between half its bound and the bound, so that clients
/// that failed together do not retry together.
pub(crate) struct Backoff<R> {
    ceiling: Duration,
    random: R,
}

impl<R: FnMut() -> u64> Backoff<R> {
    pub(crate) fn new(random: R) -> Self {
        Self { ceiling: CEILING_FIRST, random }
    }
}

impl<R: FnMut() -> u64> Iterator for Backoff<R> {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        let half = self.ceiling / 2;
        self.ceiling = (self.ceiling * 2).min(CEILING_MAX);
        // The upper 32 bits as a fraction of one.
        let fraction = ((self.random)() >> 32) as f64 / f64::from(u32::MAX);
        Some(half + half.mul_f64(fraction))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_double_up_to_the_maximum() {
        let low: Vec<u128> = Backoff::new(|| 0).take(8).map(|delay| delay.as_millis()).collect();
        assert_eq!(low, [5, 10, 20, 40, 80, 100, 100, 100]);
        let high: Vec<u128> = Backoff::new(|| u64::MAX).take(8).map(|delay| delay.as_millis()).collect();
        assert_eq!(high, [10, 20, 40, 80, 160, 200, 200, 200]);
    }
}
