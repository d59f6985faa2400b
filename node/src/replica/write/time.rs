//! The time with which a leader stamps its proposals.
//!
//! The state's clock never goes back. If the leader's wall clock is behind it, all commands would get the same time,
//! and idle times would not grow. So the leader then continues from the state's clock with its monotonic clock. It does
//! not follow a wall clock that jumps far ahead, because the state's clock could not be set back.

use std::time::Duration;

use parking_lot::Mutex;

use crate::world::Clock;

/// A wall clock that jumps ahead by more than this, compared with the monotonic clock, is set wrong or broken: one
/// hour.
const JUMP_MS_MAX: u64 = 3_600_000;

/// Stamps proposals.
pub(crate) struct Stamper {
    anchor: Mutex<Anchor>,
}

/// A wall time and the monotonic time at which it was read. Updated by every stamp that follows the wall clock.
struct Anchor {
    ms: u64,
    at: Duration,
    /// The current jump is logged already.
    alarmed: bool,
}

impl Stamper {
    pub(crate) fn new(clock: &dyn Clock) -> Self {
        Self { anchor: Mutex::new(Anchor { ms: clock.wall_ms(), at: clock.monotonic(), alarmed: false }) }
    }

    /// The time of a proposal that is made now, in milliseconds since the Unix epoch. `state_ms` is the state's clock.
    pub(crate) fn stamp(&self, clock: &dyn Clock, state_ms: u64) -> u64 {
        let (wall, now) = (clock.wall_ms(), clock.monotonic());
        if millstream_streams::mutant!(LeaderFollowsWall) {
            return wall;
        }
        // A poisoned lock is harmless: only plain arithmetic is done under it.
        let mut anchor = self.anchor.lock();
        let elapsed = now.saturating_sub(anchor.at).as_millis() as u64;
        let expected = anchor.ms.saturating_add(elapsed);

        let jumped = wall > expected.saturating_add(JUMP_MS_MAX);
        if jumped && !anchor.alarmed {
            tracing::error!(wall, expected, "the wall clock jumped ahead; it is not followed until this node restarts");
        }
        anchor.alarmed = jumped;
        let time = if jumped { expected } else { wall };

        if time <= state_ms {
            // The wall clock is behind the state's, or stands still. The state's clock becomes the anchor, unless this
            // node's own time is ahead of it.
            if expected < state_ms {
                (anchor.ms, anchor.at) = (state_ms, now);
            }
            return expected.max(state_ms);
        }
        if !jumped {
            (anchor.ms, anchor.at) = (wall, now);
        }
        time
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU64, Ordering};

    #[derive(Default)]
    struct TestClock {
        wall: AtomicU64,
        mono: AtomicU64,
    }

    impl TestClock {
        fn set(&self, wall: u64, mono: u64) {
            self.wall.store(wall, Ordering::Relaxed);
            self.mono.store(mono, Ordering::Relaxed);
        }
    }

    impl Clock for TestClock {
        fn wall_ms(&self) -> u64 {
            self.wall.load(Ordering::Relaxed)
        }
        fn monotonic(&self) -> Duration {
            Duration::from_millis(self.mono.load(Ordering::Relaxed))
        }
    }

    #[test]
    fn follows_the_wall_clock() {
        let clock = TestClock::default();
        clock.set(1_000, 0);
        let stamper = Stamper::new(&clock);
        clock.set(1_010, 10);
        assert_eq!(stamper.stamp(&clock, 900), 1_010);
    }

    #[test]
    fn continues_from_the_state_when_the_wall_clock_is_behind() {
        let clock = TestClock::default();
        clock.set(1_000, 0);
        let stamper = Stamper::new(&clock);
        assert_eq!(stamper.stamp(&clock, 5_000), 5_000);
        clock.set(1_030, 30);
        assert_eq!(stamper.stamp(&clock, 5_000), 5_030);
        // The wall clock has caught up, and is followed again.
        clock.set(6_000, 40);
        assert_eq!(stamper.stamp(&clock, 5_030), 6_000);
    }

    #[test]
    fn continues_while_the_wall_clock_stands_still() {
        let clock = TestClock::default();
        clock.set(1_000, 0);
        let stamper = Stamper::new(&clock);
        assert_eq!(stamper.stamp(&clock, 900), 1_000);
        clock.set(1_000, 40);
        assert_eq!(stamper.stamp(&clock, 1_000), 1_040);
        clock.set(1_000, 90);
        assert_eq!(stamper.stamp(&clock, 1_040), 1_090);
        // The wall clock runs again.
        clock.set(1_100, 100);
        assert_eq!(stamper.stamp(&clock, 1_090), 1_100);
    }

    #[test]
    fn does_not_follow_a_jump() {
        let clock = TestClock::default();
        clock.set(1_000, 0);
        let stamper = Stamper::new(&clock);
        clock.set(1_000 + JUMP_MS_MAX + 20, 10);
        assert_eq!(stamper.stamp(&clock, 1_000), 1_010);
        // The jump is corrected, so the wall clock is followed again.
        clock.set(1_030, 30);
        assert_eq!(stamper.stamp(&clock, 1_010), 1_030);
    }
}
