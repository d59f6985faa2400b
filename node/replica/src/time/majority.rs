//! What the wall clocks of the voters say together.

/// The cluster's time may differ from the clocks of a majority by this many microseconds before it follows them.
pub(super) const TOLERANCE_US: i64 = 100_000;

/// Clocks that differ by at most this many microseconds count as equal.
const PRECISION_US: i64 = 1_000;

/// The bounds of a clock, in microseconds by which it is ahead of this node's monotonic clock. This difference stays the same
/// while both clocks run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Reading {
    pub(super) min: i64,
    pub(super) max: i64,
}

impl Reading {
    /// By how much `time` is after the reading; negative if it is before, and 0 if it is within the bounds.
    pub(super) fn distance(self, time: i64) -> i64 {
        time - time.clamp(self.min, self.max)
    }
}

/// The time according to a majority of the voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Majority {
    /// The clocks of a majority have reached `min`, and those of a majority have not passed `max`. With three readings this is
    /// the middle one. With two readings of three voters it spans both, because it is unknown which one is right.
    pub(super) bounds: Reading,
    /// This node's clock, if those of a majority are equal to it. It is more precise, because no message has delayed it.
    confirmed: Option<i64>,
}

impl Majority {
    /// `readings` are those of the voters that have one, including this node's, which is also `own`. Returns `None` if they are
    /// no majority of `voters`.
    pub(super) fn of(own: Reading, readings: &[Reading], voters: usize) -> Option<Majority> {
        let quorum = if millstream_streams::mutant!(OneClockMovesTime) { 1 } else { voters / 2 + 1 };
        let mut lower: Vec<_> = readings.iter().map(|reading| reading.min).collect();
        let mut upper: Vec<_> = readings.iter().map(|reading| reading.max).collect();
        lower.sort_unstable_by(|a, b| b.cmp(a));
        upper.sort_unstable();
        let min = *lower.get(quorum - 1)?;
        // Two majorities have a clock in common, so the bounds are in order anyway.
        let bounds = Reading { min, max: min.max(*upper.get(quorum - 1)?) };
        let equal = readings.iter().filter(|reading| reading.distance(own.min).abs() <= PRECISION_US).count();
        Some(Majority { bounds, confirmed: (quorum <= equal).then_some(own.min) })
    }

    /// The latest time that has certainly come.
    pub(super) fn reached(self) -> i64 {
        self.confirmed.unwrap_or(self.bounds.min)
    }

    /// The time to which the cluster's `time` must move; `None` if it is near enough.
    pub(super) fn correction(self, time: i64) -> Option<i64> {
        let distance = self.bounds.distance(time);
        (TOLERANCE_US < distance.abs()).then(|| self.confirmed.unwrap_or(time - distance))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000_000;

    /// The first clock is this node's. Messages take 5 ms each way.
    fn majority(clocks: &[i64], voters: usize) -> Option<Majority> {
        let own = Reading { min: clocks[0], max: clocks[0] };
        let others = clocks[1..].iter().map(|clock| Reading { min: clock - 5_000, max: clock + 5_000 });
        Majority::of(own, &[own].into_iter().chain(others).collect::<Vec<_>>(), voters)
    }

    fn correction(clocks: &[i64], voters: usize) -> Option<i64> {
        majority(clocks, voters).expect("a majority").correction(0)
    }

    #[test]
    fn a_minority_does_not_move_the_time() {
        for wrong in [HOUR, -HOUR] {
            assert_eq!(correction(&[wrong, 0, 0], 3), None);
            assert_eq!(correction(&[0, wrong, 0], 3), None);
            assert_eq!(correction(&[wrong, 0], 3), None, "the third voter is down");
            assert_eq!(correction(&[wrong, 0], 2), None);
            assert_eq!(correction(&[wrong, wrong, 0, 0], 4), None);
            assert_eq!(correction(&[wrong, wrong, 0], 5), None);
            assert_eq!(correction(&[wrong, -wrong, 0], 3), None, "the wrong clocks do not agree");
        }
        assert_eq!(majority(&[HOUR], 3), None);
    }

    #[test]
    fn a_majority_moves_the_time() {
        for step in [HOUR, -HOUR] {
            assert_eq!(correction(&[step], 1), Some(step));
            assert_eq!(correction(&[step, step, 0], 3), Some(step));
            assert_eq!(correction(&[step, step], 3), Some(step));
            let shortened = step - 5_000 * step.signum();
            assert_eq!(correction(&[0, step, step], 3), Some(shortened));
            assert_eq!(correction(&[2 * step, step], 3), Some(shortened), "only as far as both have moved");
        }
        assert_eq!(correction(&[TOLERANCE_US], 1), None);
    }

    #[test]
    fn the_reached_time_is_never_that_of_one_clock_that_is_ahead() {
        let reached = |clocks| majority(clocks, 3).expect("a majority").reached();
        assert_eq!(reached(&[0, 0, HOUR]), 0);
        assert_eq!(reached(&[HOUR, 0, 0]), -5_000);
        assert_eq!(reached(&[HOUR, 0]), -5_000);
        assert_eq!(reached(&[0, HOUR]), 0);
    }
}
