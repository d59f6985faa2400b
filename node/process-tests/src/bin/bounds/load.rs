//! Fills streams at full speed, and measures the latency of single appends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::stream::{FuturesUnordered, StreamExt};
use millstream_client::{Append, Batch, Client, EntryId, Error, OperationResult};
use millstream_process_tests::Outcome;

use crate::payloads::Payloads;

/// Entries in a batch.
pub(crate) const BATCH: u64 = 2_000;
/// Concurrent batches.
const IN_FLIGHT: usize = 6;
/// Entries for slow streams in one batch, one for each stream.
const SLOW_BATCH: u64 = 500;

#[derive(Debug, Clone)]
pub(crate) struct Filling {
    /// Names and numbers of entries. The streams are filled at proportional rates.
    pub(crate) streams: Vec<(String, u64)>,
    /// Number of streams that get few entries.
    pub(crate) slow_streams: u64,
    /// Entries for each slow stream.
    pub(crate) slow_rounds: u64,
    /// Size of an entry's only value, in bytes.
    pub(crate) payload: usize,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Filled {
    /// Number of appended entries.
    pub(crate) entries: u64,
    pub(crate) time: Duration,
    /// Latency of the slowest batch.
    pub(crate) longest: Duration,
    /// Ids of the first stream's entries, about one in every hundred batches, in order.
    pub(crate) marks: Vec<EntryId>,
}

pub(crate) fn slow(number: u64) -> String {
    format!("slow-{number}")
}

/// Appends everything in concurrent batches, and prints the progress.
pub(crate) async fn fill(client: &Client, filling: &Filling) -> Outcome<Filled> {
    let Filling { streams, slow_streams, slow_rounds, payload } = filling;
    let payloads = Payloads::new(*payload);
    let total = streams.iter().map(|(_, entries)| entries).sum::<u64>();
    let slow_total = slow_streams * slow_rounds;
    let mut left: Vec<u64> = streams.iter().map(|(_, entries)| *entries).collect();
    let mut sent = 0;
    let mut slow_sent = 0;
    let mut filled = Filled::default();
    let start = Instant::now();
    let mut printed = start;
    let mut under_way = FuturesUnordered::new();
    loop {
        while under_way.len() < IN_FLIGHT && (sent < total || slow_sent < slow_total) {
            let mut batch = Batch::new();
            let mut of_first = false;
            // Slow streams are filled at the same pace as the others.
            if slow_sent < slow_total && slow_sent * total.max(1) <= sent * slow_total {
                let count = SLOW_BATCH.min(slow_total - slow_sent);
                for number in slow_sent..slow_sent + count {
                    batch = batch.add(Append::to(slow(number % slow_streams)).field("payload", payloads.get(number)));
                }
                slow_sent += count;
            } else {
                // Takes the stream with the largest share left, so that all streams end together.
                let Some(at) = (0..left.len()).max_by_key(|at| (left[*at] * 1_000 / streams[*at].1.max(1), left[*at]))
                else {
                    break;
                };
                let count = BATCH.min(left[at]);
                for number in sent..sent + count {
                    batch = batch.add(Append::to(&*streams[at].0).field("payload", payloads.get(number)));
                }
                left[at] -= count;
                sent += count;
                of_first = at == 0;
            }
            let client = client.clone();
            under_way.push(async move {
                let start = Instant::now();
                let done = client.batch(batch).await?;
                Ok::<_, Error>((done, of_first, start.elapsed()))
            });
        }
        let Some(done) = under_way.next().await else { break };
        let (done, of_first, time) = done?;
        filled.entries += done.results.len() as u64;
        filled.longest = filled.longest.max(time);
        if of_first && let Some(Ok(OperationResult::Append(appended))) = done.results.first() {
            filled.marks.push(appended.id);
        }
        if Duration::from_secs(10) < printed.elapsed() {
            printed = Instant::now();
            let rate = filled.entries as f64 / start.elapsed().as_secs_f64();
            println!("    {} of {} entries, {rate:.0}/s", filled.entries, total + slow_total);
        }
    }
    filled.time = start.elapsed();
    filled.marks.sort_unstable();
    Ok(filled)
}

/// Sorted latencies of single appends.
#[derive(Debug, Clone, Default)]
pub(crate) struct Latencies(Vec<Duration>);

impl Latencies {
    /// The latency that `per_mille` of 1,000 appends do not exceed.
    pub(crate) fn per_mille(&self, per_mille: usize) -> Duration {
        let at = (self.0.len() * per_mille / 1_000).min(self.0.len().saturating_sub(1));
        self.0.get(at).copied().unwrap_or_default()
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn longest(&self) -> Duration {
        self.0.last().copied().unwrap_or_default()
    }
}

/// Clients that append one entry after the other until they are stopped.
pub(crate) struct Probe {
    stop: Arc<AtomicBool>,
    failed: Arc<AtomicU64>,
    clients: Vec<tokio::task::JoinHandle<Vec<Duration>>>,
}

impl Probe {
    pub(crate) fn start(client: &Client, stream: &str, payload: usize, clients: usize) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let failed = Arc::new(AtomicU64::new(0));
        let entry = Append::to(stream).field("payload", vec![b'p'; payload]);
        let run = |_| {
            let client = client.clone();
            let entry = entry.clone();
            let stop = stop.clone();
            let failed = failed.clone();
            tokio::spawn(async move {
                let mut latencies = Vec::new();
                while !stop.load(Ordering::Relaxed) {
                    let start = Instant::now();
                    if client.append(entry.clone()).await.is_err() {
                        failed.fetch_add(1, Ordering::Relaxed);
                    }
                    latencies.push(start.elapsed());
                }
                latencies
            })
        };
        let clients = (0..clients).map(run).collect();
        Self { stop, failed, clients }
    }

    /// Stops the clients. Returns the latencies and the number of failed appends.
    pub(crate) async fn stop(self) -> Outcome<(Latencies, u64)> {
        self.stop.store(true, Ordering::Relaxed);
        let mut latencies = Vec::new();
        for client in self.clients {
            latencies.extend(client.await?);
        }
        latencies.sort_unstable();
        Ok((Latencies(latencies), self.failed.load(Ordering::Relaxed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_of_sorted_latencies() {
        let latencies = Latencies((1..=1_000).map(Duration::from_millis).collect());
        assert_eq!((latencies.per_mille(500).as_millis(), latencies.per_mille(990).as_millis()), (501, 991));
        assert_eq!(latencies.longest().as_millis(), 1_000);
        assert_eq!(Latencies::default().per_mille(990), Duration::ZERO);
    }
}
