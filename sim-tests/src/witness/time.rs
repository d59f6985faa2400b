//! Checks that the state's clock advances about as fast as real time, regardless of the leader's wall clock.
//!
//! Idle times, leases and expiries depend on this clock. The leader advances it with its monotonic clock, so under one busy
//! leader it never stops for long.

use millstream_streams::{Command, Proposal, TimeOffset};

use super::finding::{Finding, Place};
use super::log::Committed;
use crate::history::Call;

/// Minimum time over which the clocks are compared, in milliseconds.
const WINDOW_MS: u64 = 5_000;
/// Longest time between two responses of a busy leader, in milliseconds. After a longer one, it may have been stopped
/// and have continued in the same term.
const BUSY_MS: u64 = 300;
/// Permitted difference in milliseconds, for short interruptions and the start of a term.
const SLACK_MS: u64 = 1_000;
/// Factor by which a faulty monotonic clock may be too slow.
const SLOWEST: u64 = 2;

/// A change with a response.
#[derive(Debug, Clone, Copy)]
struct Point {
    term: u64,
    made_ms: u64,
    answered_ms: u64,
    /// The state's clock when the change was applied.
    clock_ms: u64,
}

/// Compares the clock in the log with the time of the clients.
pub(super) fn check(calls: &[Call], log: &Committed) -> Result<(), Finding> {
    let mut clock_ms = 0;
    let mut clocks = std::collections::BTreeMap::new();
    for (index, applied) in log.entries() {
        // Entries without a command have no time.
        if let Ok(proposal) = Proposal::decode(&applied.proposal) {
            clock_ms = clock_ms.max(proposal.at_ms);
            clocks.insert(index, (applied.term, clock_ms));
        }
    }
    let point = |call: &Call| {
        let response = call.response.as_ref()?;
        let (term, clock_ms) = *clocks.get(&response.index.filter(|_| !call.action.is_query())?)?;
        Some(Point { term, made_ms: call.made_ms, answered_ms: response.ms, clock_ms })
    };
    passes(calls.iter().filter_map(point).collect())
}

/// The cluster's Unix time at the last committed command, in milliseconds.
pub(super) fn unix_ms(log: &Committed) -> u64 {
    let mut clock_ms = 0;
    let mut offset = TimeOffset::default();
    for proposal in log.entries().filter_map(|(_, applied)| Proposal::decode(&applied.proposal).ok()) {
        clock_ms = clock_ms.max(proposal.at_ms);
        if let Command::SetTimeOffset(command) = proposal.command {
            offset = TimeOffset(command.offset_ms);
        }
    }
    offset.to_unix(clock_ms)
}

fn passes(mut points: Vec<Point>) -> Result<(), Finding> {
    points.sort_by_key(|point| point.answered_ms);
    let continues = |a: &Point, b: &Point| a.term == b.term && b.answered_ms - a.answered_ms <= BUSY_MS;
    for busy in points.chunk_by(continues) {
        for late in busy {
            let long_ago = |early: &Point| early.answered_ms + WINDOW_MS <= late.made_ms;
            let Some(early) = busy[..busy.partition_point(long_ago)].last() else { continue };
            let passed = late.made_ms - early.answered_ms;
            let least = (passed / SLOWEST).saturating_sub(SLACK_MS);
            if late.clock_ms < early.clock_ms + least {
                return Err(Place::Time(late.answered_ms).finding(format!(
                    "from {} ms to {} ms, under the leader of term {}, the state's clock went on by {} ms",
                    early.answered_ms,
                    late.made_ms,
                    late.term,
                    late.clock_ms.saturating_sub(early.clock_ms)
                )));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Responses every 100 ms for 20 s. `clock` converts real time to the state's clock.
    fn points(clock: impl Fn(u64) -> u64) -> Vec<Point> {
        let times = (0..200).map(|number| 100 * number);
        let point = |ms| Point { term: 1, made_ms: ms, answered_ms: ms + 20, clock_ms: 1_000_000 + clock(ms) };
        times.map(point).collect()
    }

    #[test]
    fn running_clocks_pass() {
        passes(points(|ms| ms)).expect("the right time");
        passes(points(|ms| ms * 7 / 10)).expect("a slow clock");
        passes(points(|ms| if ms < 9_000 { ms } else { ms + 3_600_000 })).expect("a jump ahead");
        passes(points(|ms| if ms < 9_000 { ms } else { ms - 900 })).expect("a short rest");
    }

    #[test]
    fn a_stopped_clock_is_detected() {
        assert!(passes(points(|_| 0)).is_err());
        assert!(passes(points(|ms| ms.min(8_000))).is_err());
        assert!(passes(points(|ms| ms / 10)).is_err());
    }

    #[test]
    fn the_clock_may_stop_between_leaders_and_without_load() {
        let rests = || points(|ms| if ms < 9_000 { ms } else { 9_000.max(ms - 6_000) });
        assert!(passes(rests()).is_err());
        let by_terms = rests().into_iter().map(|point| Point { term: point.made_ms / 4_000, ..point });
        passes(by_terms.collect()).expect("no leader leads for long");
        let with_a_pause = rests().into_iter().filter(|point| !(9_000..15_000).contains(&point.made_ms));
        passes(with_a_pause.collect()).expect("the leader was away");
    }
}
