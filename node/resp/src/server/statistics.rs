//! Counts the commands, errors and bytes of the Redis clients of a node, for INFO and LATENCY HISTOGRAM.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use millstream_streams::redis::arguments::is_word;
use millstream_streams::redis::{CommandSpec, Resp, encode, table};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::protocol::wire::Traffic;

/// Bucket `n` counts the durations of at most 2^n microseconds. The last one also counts longer ones.
const BUCKETS: usize = 25;
/// The number of distinct error codes, and the bytes of each. Scripts can return any code.
const CODES_MAX: usize = 128;
const CODE_BYTES_MAX: usize = 32;
/// The shortest time over which a rate is calculated.
const RATE_TIME_MIN: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct CommandCounts {
    micros: AtomicU64,
    /// The requests that were refused before their execution.
    rejected: AtomicU64,
    /// The calls that returned an error.
    failed: AtomicU64,
    calls: [AtomicU64; BUCKETS],
}

impl CommandCounts {
    fn calls(&self) -> u64 {
        self.calls.iter().map(|count| count.load(Relaxed)).sum()
    }
}

/// Commands, bytes received and bytes sent.
type Totals = [u64; 3];

pub(crate) struct Statistics {
    /// The number of all requests.
    pub(crate) requests: AtomicU64,
    pub(crate) errors: AtomicU64,
    pub(crate) refused_connections: AtomicU64,
    pub(crate) traffic: Arc<Traffic>,
    /// The numbers of expired keys and fields at the last CONFIG RESETSTAT.
    pub(crate) expired_before: Mutex<(u64, u64)>,
    /// By [`CommandSpec::index`].
    commands: Vec<CommandCounts>,
    errors_by_code: Mutex<BTreeMap<String, u64>>,
    /// The totals at the last two calculations of the rates, the older one first.
    samples: Mutex<[(Instant, Totals); 2]>,
}

impl Statistics {
    pub(super) fn new() -> Self {
        Self {
            requests: AtomicU64::new(0),
            expired_before: Mutex::default(),
            errors: AtomicU64::new(0),
            refused_connections: AtomicU64::new(0),
            traffic: Arc::default(),
            commands: std::iter::repeat_with(CommandCounts::default).take(table::LEN).collect(),
            errors_by_code: Mutex::default(),
            samples: Mutex::new([(Instant::now(), Totals::default()); 2]),
        }
    }

    /// Counts a command that was executed.
    pub(crate) fn count_call(&self, command: &CommandSpec, time: Duration, has_failed: bool) {
        let Some(counts) = self.commands.get(command.index) else { return };
        let micros = time.as_secs().saturating_mul(1_000_000).saturating_add(time.subsec_micros().into());
        let bucket = (u64::BITS - micros.saturating_sub(1).leading_zeros()) as usize;
        counts.calls[bucket.min(BUCKETS - 1)].fetch_add(1, Relaxed);
        counts.micros.fetch_add(micros, Relaxed);
        if has_failed {
            counts.failed.fetch_add(1, Relaxed);
        }
    }

    /// Counts a request that was refused before its execution.
    pub(crate) fn count_rejection(&self, command: &CommandSpec) {
        if let Some(counts) = self.commands.get(command.index) {
            counts.rejected.fetch_add(1, Relaxed);
        }
    }

    /// Counts an error reply by its first word.
    pub(crate) fn count_error(&self, reply: &Resp) {
        self.errors.fetch_add(1, Relaxed);
        let text = match reply {
            Resp::Error(text) => text.as_bytes(),
            Resp::Encoded(bytes) => bytes.get(1..).unwrap_or_default(),
            _ => return,
        };
        let word = text.iter().take_while(|byte| !byte.is_ascii_whitespace()).take(CODE_BYTES_MAX);
        let code: String =
            word.map(|byte| if byte.is_ascii_alphanumeric() { char::from(*byte) } else { '_' }).collect();
        let mut counts = self.errors_by_code.lock();
        if counts.len() < CODES_MAX || counts.contains_key(&code) {
            *counts.entry(code).or_default() += 1;
        }
    }

    /// Sets all counters to 0.
    pub(super) fn reset(&self) {
        let of_commands =
            self.commands.iter().flat_map(|it| it.calls.iter().chain([&it.micros, &it.rejected, &it.failed]));
        let others =
            [&self.requests, &self.errors, &self.refused_connections, &self.traffic.received, &self.traffic.sent];
        of_commands.chain(others).for_each(|counter| counter.store(0, Relaxed));
        self.errors_by_code.lock().clear();
        *self.samples.lock() = [(Instant::now(), Totals::default()); 2];
    }

    /// Commands, bytes received and bytes sent per second, since a call that is at least a second old. So an idle node needs no
    /// timer for them.
    pub(crate) fn rates(&self) -> [f64; 3] {
        let totals = [&self.requests, &self.traffic.received, &self.traffic.sent].map(|total| total.load(Relaxed));
        let mut samples = self.samples.lock();
        let now = Instant::now();
        if RATE_TIME_MIN <= now - samples[1].0 {
            *samples = [samples[1], (now, totals)];
        }
        let (since, before) = samples[0];
        let seconds = (now - since).max(RATE_TIME_MIN).as_secs_f64();
        std::array::from_fn(|n| totals[n].saturating_sub(before[n]) as f64 / seconds)
    }

    fn by_command(&self) -> impl Iterator<Item = (&'static CommandSpec, &CommandCounts)> {
        table::permissions().filter_map(|command| Some((command, self.commands.get(command.index)?)))
    }

    /// The lines of INFO commandstats.
    pub(crate) fn command_lines(&self) -> String {
        let line = |(command, counts): (&CommandSpec, &CommandCounts)| {
            let [micros, rejected, failed] =
                [&counts.micros, &counts.rejected, &counts.failed].map(|it| it.load(Relaxed));
            let name = command.name;
            let calls = counts.calls();
            let mean = micros as f64 / calls.max(1) as f64;
            (0 < calls + rejected).then(|| {
                format!(
                    "cmdstat_{name}:calls={calls},usec={micros},usec_per_call={mean:.2},rejected_calls={rejected},\
                     failed_calls={failed}\r\n"
                )
            })
        };
        self.by_command().filter_map(line).collect()
    }

    /// The lines of INFO errorstats.
    pub(crate) fn error_lines(&self) -> String {
        self.errors_by_code.lock().iter().map(|(code, count)| format!("errorstat_{code}:count={count}\r\n")).collect()
    }

    /// The reply to LATENCY HISTOGRAM. A name stands for the subcommands too; no names stand for all commands.
    pub(crate) fn histograms(&self, names: &[Bytes]) -> Resp {
        let is_wanted = |command: &CommandSpec| {
            names.is_empty() || names.iter().any(|name| is_word(name, command.name) || is_word(name, command.command))
        };
        let histogram = |(command, counts): (&CommandSpec, &CommandCounts)| {
            let mut calls = 0;
            let mut buckets = Vec::new();
            for (n, count) in counts.calls.iter().map(|count| count.load(Relaxed)).enumerate().filter(|it| 0 < it.1) {
                calls += count;
                buckets.push((Resp::Integer(1 << n), encode::integer(calls)));
            }
            let fields = vec![("calls", encode::integer(calls)), ("histogram_usec", Resp::Map(buckets))];
            (encode::text(command.name), encode::map(fields))
        };
        let called = self.by_command().filter(|(command, counts)| 0 < counts.calls() && is_wanted(command));
        Resp::Map(called.map(histogram).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_histogram_is_cumulative_in_powers_of_two() {
        let statistics = Statistics::new();
        for micros in [0, 1, 3, 4, 5] {
            statistics.count_call(table::named("get"), Duration::from_micros(micros), micros == 5);
        }
        let buckets = [(1, 2), (4, 4), (8, 5)].map(|(bound, calls)| (Resp::Integer(bound), Resp::Integer(calls)));
        let expected = encode::map(vec![("calls", Resp::Integer(5)), ("histogram_usec", Resp::Map(buckets.into()))]);
        assert_eq!(statistics.histograms(&["GET".into()]), Resp::Map(vec![(encode::text("get"), expected)]));
        assert_eq!(statistics.histograms(&["set".into()]), Resp::Map(Vec::new()));
        let line = "cmdstat_get:calls=5,usec=13,usec_per_call=2.60,rejected_calls=0,failed_calls=1\r\n";
        assert_eq!(statistics.command_lines(), line);
    }

    #[tokio::test]
    async fn error_codes_are_limited_and_cannot_add_fields() {
        let statistics = Statistics::new();
        statistics.count_error(&Resp::Encoded("-A:b,c\r\n".into()));
        assert_eq!(statistics.error_lines(), "errorstat_A_b_c:count=1\r\n");
        (0..200).for_each(|n| statistics.count_error(&Resp::Error(format!("E{n} text"))));
        assert_eq!((statistics.error_lines().lines().count(), statistics.errors.load(Relaxed)), (CODES_MAX, 201));
    }

    #[tokio::test(start_paused = true)]
    async fn a_rate_covers_the_time_since_an_earlier_call() {
        let statistics = Statistics::new();
        for (seconds, requests, rate) in [(10, 1_000, 100.0), (0, 0, 100.0), (2, 10, 5.0), (5, 0, 0.0)] {
            statistics.requests.fetch_add(requests, Relaxed);
            tokio::time::advance(Duration::from_secs(seconds)).await;
            assert_eq!(statistics.rates(), [rate, 0.0, 0.0]);
        }
    }
}
