//! Latencies and errors of a measurement.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use millstream_client::Error;
use parking_lot::{Mutex, MutexGuard};

/// Shared by all clients. The lock is held for less than a microsecond for each call.
#[derive(Default)]
pub(super) struct Record(Mutex<Totals>);

#[derive(Default)]
pub(super) struct Totals {
    /// Sorted by name in the result of `Record::take`.
    pub(super) operations: Vec<Operation>,
    pub(super) errors: u64,
    pub(super) last_error: Option<Error>,
    pub(super) last_done: Option<Instant>,
}

/// The successful calls of one kind.
pub(super) struct Operation {
    pub(super) name: &'static str,
    pub(super) latencies_us: Histogram<u64>,
    pub(super) entries: u64,
}

impl Record {
    pub(super) fn done(&self, name: &'static str, latency: Duration, entries: u64) {
        let mut totals = self.lock();
        totals.last_done = Some(Instant::now());
        let operation = totals.operation(name);
        operation.entries += entries;
        // The histogram grows with its values, so this does not fail.
        let _ = operation.latencies_us.record(u64::try_from(latency.as_micros()).unwrap_or(u64::MAX));
    }

    /// Whether the same call would fail again.
    pub(super) fn failed(&self, error: Error) -> bool {
        let hopeless = matches!(error, Error::Refused { .. });
        let mut totals = self.lock();
        totals.errors += 1;
        totals.last_error = Some(error);
        hopeless
    }

    /// Number of successful calls.
    pub(super) fn calls(&self) -> u64 {
        self.lock().calls()
    }

    pub(super) fn take(&self) -> Totals {
        let mut totals = std::mem::take(&mut *self.lock());
        totals.operations.sort_by_key(|operation| operation.name);
        totals
    }

    fn lock(&self) -> MutexGuard<'_, Totals> {
        self.0.lock()
    }
}

impl Totals {
    pub(super) fn calls(&self) -> u64 {
        self.operations.iter().map(|operation| operation.latencies_us.len()).sum()
    }

    fn operation(&mut self, name: &'static str) -> &mut Operation {
        let at = self.operations.iter().position(|operation| operation.name == name).unwrap_or_else(|| {
            let latencies_us = Histogram::new(3).expect("3 significant digits are valid");
            self.operations.push(Operation { name, latencies_us, entries: 0 });
            self.operations.len() - 1
        });
        &mut self.operations[at]
    }
}

impl Operation {
    /// The latency within which this share of the calls returned; `None` without calls.
    pub(super) fn quantile_us(&self, share: f64) -> Option<u64> {
        (!self.latencies_us.is_empty()).then(|| self.latencies_us.value_at_quantile(share))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_recorded_separately() {
        let record = Record::default();
        for ms in 1..=200 {
            record.done("append", Duration::from_millis(ms), 1);
        }
        record.done("range", Duration::from_micros(7), 10);
        assert!(!record.failed(Error::Deadline));
        assert_eq!(record.calls(), 201);
        let totals = record.take();
        let [append, range] = &totals.operations[..] else { panic!("two operations") };
        let near = |us: Option<u64>, expected: u64| us.is_some_and(|us| us.abs_diff(expected) <= expected / 1000);
        assert!(near(append.quantile_us(0.5), 100_000) && near(append.quantile_us(0.99), 198_000));
        assert!(near(append.quantile_us(1.0), 200_000));
        assert_eq!((range.name, range.quantile_us(0.5), range.entries, totals.errors), ("range", Some(7), 10, 1));
    }
}
