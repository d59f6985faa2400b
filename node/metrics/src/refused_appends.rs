//! Counts the requests of this node's clients that a full stream has refused.

use std::collections::BTreeMap;

use millstream_streams::{Refusal, Reply, StreamName};
use parking_lot::Mutex;

/// Prometheus keeps a time series for each stream.
const STREAMS_MAX: usize = 1_000;

#[derive(Default)]
pub struct RefusedAppends(Mutex<BTreeMap<StreamName, u64>>);

impl RefusedAppends {
    /// Adds the refusals in the outcome of a command. The reply of a script is only text, so it is not counted.
    pub fn count(&self, outcome: Result<&Reply, &Refusal>) {
        match outcome {
            Ok(Reply::Batched(done)) => done.results.iter().for_each(|result| self.count(result.as_ref())),
            Ok(Reply::Pipelined(done)) => done.results.iter().for_each(|result| self.count(result.as_ref())),
            Err(Refusal::StreamFull { stream, .. }) => {
                let mut counts = self.0.lock();
                *counts.entry(stream.clone()).or_default() += 1;
                if STREAMS_MAX < counts.len() {
                    counts.pop_last();
                }
            }
            _ => {}
        }
    }

    /// Returns the counts of the streams that still have a capacity, and forgets the others.
    pub fn read(&self, has_capacity: impl Fn(&StreamName) -> bool) -> BTreeMap<StreamName, u64> {
        let mut counts = self.0.lock();
        counts.retain(|stream, _| has_capacity(stream));
        counts.clone()
    }
}
