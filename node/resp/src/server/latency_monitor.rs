//! The longest command of each second above `latency-monitor-threshold`, for LATENCY. Redis calls this event `command`.

use std::collections::VecDeque;

use bytes::Bytes;
use millstream_streams::redis::local::LatencyCommand;
use millstream_streams::redis::{Resp, encode};
use parking_lot::Mutex;

const EVENT: &str = "command";
/// As in Redis.
const SAMPLES_MAX: usize = 160;

#[derive(Debug, Default)]
pub(crate) struct LatencyMonitor(Mutex<Samples>);

#[derive(Debug, Default)]
struct Samples {
    /// A Unix time in seconds and a duration in milliseconds, the oldest first.
    samples: VecDeque<(u64, u64)>,
    longest_ms: u64,
}

impl LatencyMonitor {
    /// Adds a command that took `ms` milliseconds and ended at `at`, a Unix time in seconds.
    pub(crate) fn add(&self, at: u64, ms: u64) {
        let Samples { samples, longest_ms } = &mut *self.0.lock();
        *longest_ms = ms.max(*longest_ms);
        match samples.back_mut() {
            Some((last_at, last_ms)) if *last_at == at => *last_ms = ms.max(*last_ms),
            _ => samples.push_back((at, ms)),
        }
        if SAMPLES_MAX < samples.len() {
            samples.pop_front();
        }
    }

    /// Executes a subcommand of LATENCY for the named events.
    pub(crate) fn answer(&self, subcommand: LatencyCommand, events: &[Bytes]) -> Resp {
        let mut known = self.0.lock();
        let is_wanted = events.is_empty() || events.iter().any(|event| event == EVENT);
        let sample = |(at, ms): &(u64, u64)| [encode::integer(*at), encode::integer(*ms)];
        match subcommand {
            LatencyCommand::History => Resp::Array(
                known.samples.iter().filter(|_| is_wanted).map(|it| Resp::Array(sample(it).into())).collect(),
            ),
            LatencyCommand::Latest => {
                let latest = |[at, ms]: [Resp; 2]| {
                    Resp::Array(vec![encode::text(EVENT), at, ms, encode::integer(known.longest_ms)])
                };
                Resp::Array(known.samples.back().map(sample).map(latest).into_iter().collect())
            }
            LatencyCommand::Reset => {
                Resp::Integer((is_wanted && !std::mem::take(&mut *known).samples.is_empty()).into())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_second_keeps_its_longest_command() {
        let monitor = LatencyMonitor::default();
        for (at, ms) in [(10, 5), (10, 9), (10, 7), (11, 6)] {
            monitor.add(at, ms);
        }
        let sample = |at, ms| vec![Resp::Integer(at), Resp::Integer(ms)];
        let history = Resp::Array(vec![Resp::Array(sample(10, 9)), Resp::Array(sample(11, 6))]);
        assert_eq!(monitor.answer(LatencyCommand::History, &["command".into()]), history);
        let latest = Resp::Array([vec![encode::text("command")], sample(11, 6), vec![Resp::Integer(9)]].concat());
        assert_eq!(monitor.answer(LatencyCommand::Latest, &[]), Resp::Array(vec![latest]));
        assert_eq!(monitor.answer(LatencyCommand::Reset, &["fork".into()]), Resp::Integer(0));
        assert_eq!(monitor.answer(LatencyCommand::Reset, &[]), Resp::Integer(1));
        assert_eq!(monitor.answer(LatencyCommand::Latest, &[]), Resp::Array(Vec::new()));
    }
}
