//! `bench tail`: readers that wait for new entries.

use std::time::{Duration, Instant};

use clap::Args;
use millstream_client::{Append, Client, Entry, EntryId, Error, Read};

use super::driver::{Caller, Done, Load, Workload};
use super::schedule::Turn;

/// How long a read waits. After the end, readers stop when a read returns nothing.
const WAIT: Duration = Duration::from_millis(100);
/// Readers that are further behind do not finish.
const LATE_MAX: Duration = Duration::from_secs(2);
const FIELD: &str = "sent_us";

/// Measures the delivery of new entries to every client
///
/// The clients read with blocking calls, and some of them also append. Latency is the time from an append to the arrival
/// at a reader; each arrival counts as a call. --rate is the number of appends per second.
#[derive(Args)]
pub(crate) struct TailBench {
    #[command(flatten)]
    pub(super) load: Load,
    /// How many of the clients append entries, one at a time
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=4096))]
    writers: u32,
}

impl TailBench {
    pub(super) fn workload(&self) -> FanOut {
        FanOut {
            stream: self.load.stream.clone(),
            entry: self.load.entry(),
            writers: self.writers as usize,
            epoch: Instant::now(),
            after: EntryId::new(0, 0),
        }
    }
}

#[derive(Clone)]
pub(super) struct FanOut {
    stream: String,
    entry: Append,
    writers: usize,
    /// The time in an entry counts from here.
    epoch: Instant,
    /// The last entry before the measurement.
    after: EntryId,
}

impl FanOut {
    async fn write(&self, caller: &Caller) {
        while let Some(turn) = caller.schedule.next(caller.index).await {
            if let Err(error) = self.call(&caller.client, turn).await
                && caller.record.failed(error)
            {
                break;
            }
        }
    }

    async fn read(&self, caller: &Caller) {
        let mut after = self.after;
        loop {
            let read = Read::new().after(&self.stream, after).wait(WAIT);
            let ended = caller.schedule.has_ended();
            match caller.client.read(read).await {
                Ok(streams) => {
                    let Some(read) = streams.into_iter().next() else { return };
                    for entry in &read.entries {
                        if let Some(sent) = self.sent(entry, caller.schedule.started) {
                            caller.record.done("delivery", sent.elapsed(), 1);
                        }
                    }
                    after = read.next_after;
                    if ended && read.entries.is_empty() {
                        return;
                    }
                }
                Err(error) => {
                    if caller.record.failed(error) || ended {
                        return;
                    }
                }
            }
            if caller.schedule.ended_before(LATE_MAX) {
                return;
            }
        }
    }

    /// When the append of this entry was to start; `None` if that was before the measurement.
    fn sent(&self, entry: &Entry, started: Instant) -> Option<Instant> {
        let us = str::from_utf8(entry.get(FIELD)?).ok()?.parse().ok()?;
        let sent = self.epoch.checked_add(Duration::from_micros(us))?;
        // The entry has whole microseconds.
        (started <= sent + Duration::from_micros(1)).then_some(sent)
    }
}

impl Workload for FanOut {
    async fn prepare(&mut self, client: &Client) -> Result<(), Error> {
        // The stream need not exist.
        client.append(self.entry.clone()).await?;
        self.after = client.get_stream(&self.stream).await?.last_id;
        Ok(())
    }

    async fn call(&self, client: &Client, turn: Turn) -> Result<Done, Error> {
        let sent = turn.intended.saturating_duration_since(self.epoch).as_micros();
        client.append(self.entry.clone().field(FIELD, sent.to_string())).await?;
        Ok(Done { operation: "append", entries: 1 })
    }

    async fn run(self, caller: Caller) {
        let write = async {
            if caller.index < self.writers {
                self.write(&caller).await;
            }
        };
        tokio::join!(write, self.read(&caller));
    }
}
