//! Counts the requests of this node's clients that a full stream or its quota has refused.

use std::collections::BTreeMap;

use millstream_streams::{Refusal, Reply, StreamName};
use parking_lot::Mutex;

/// Prometheus keeps a time series for each stream.
const STREAMS_MAX: usize = 1_000;

#[derive(Default)]
pub struct RefusedAppends(Mutex<BTreeMap<StreamName, Refused>>);

#[derive(Default)]
struct Refused {
    count: u64,
    /// How often the counts were read since the last refusal.
    quiet_reads: u64,
}

impl RefusedAppends {
    /// Adds the refusals in the outcome of a command. The reply of a script is only text, so it is not counted.
    pub fn count(&self, outcome: Result<&Reply, &Refusal>) {
        match outcome {
            Ok(Reply::Batched(done)) => done.results.iter().for_each(|result| self.count(result.as_ref())),
            Ok(Reply::Pipelined(done)) => done.results.iter().for_each(|result| self.count(result.as_ref())),
            Err(Refusal::StreamFull { stream, .. }) => self.add(stream),
            Err(Refusal::QuotaReached(reached)) if reached.part.is_none() => {
                if let Some(stream) = &reached.stream {
                    self.add(stream);
                }
            }
            _ => {}
        }
    }

    fn add(&self, stream: &StreamName) {
        let mut counts = self.0.lock();
        if counts.len() < STREAMS_MAX || counts.contains_key(stream) {
            let refused = counts.entry(stream.clone()).or_default();
            refused.count += 1;
            refused.quiet_reads = 0;
        }
    }

    /// Returns the counts of the streams that still have a capacity or a quota, and forgets the others. At the limit, it also forgets
    /// the tenth that has been quiet longest, so that past refusals cannot hide present ones.
    pub fn read(&self, can_be_full: impl Fn(&StreamName) -> bool) -> BTreeMap<StreamName, u64> {
        let mut counts = self.0.lock();
        counts.retain(|stream, _| can_be_full(stream));
        if STREAMS_MAX <= counts.len() {
            let mut by_age: Vec<_> = counts.iter().map(|(stream, it)| (it.quiet_reads, stream.clone())).collect();
            by_age.sort();
            for (_, stream) in by_age.iter().rev().take(STREAMS_MAX / 10).filter(|(reads, _)| 0 < *reads) {
                counts.remove(stream);
            }
        }
        counts.values_mut().for_each(|refused| refused.quiet_reads += 1);
        counts.iter().map(|(stream, refused)| (stream.clone(), refused.count)).collect()
    }
}
