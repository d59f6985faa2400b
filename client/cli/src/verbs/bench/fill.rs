//! Entries that exist before the measurement, for workloads that read.

use clap::Args;
use millstream_client::{Append, Batch, Client, Error, StreamInfo};

use super::driver::Load;

/// Entries appended by one call.
const BATCH_ENTRIES: u64 = 1000;
/// Keeps a call below the size limit of a command.
const BATCH_BYTES: u64 = 1024 * 1024;

#[derive(Args)]
pub(crate) struct Fill {
    /// Before each measurement, append entries until the stream has this many
    #[arg(long, value_name = "ENTRIES", default_value_t = 100_000)]
    fill: u64,
}

impl Fill {
    pub(super) fn stock(&self, load: &Load) -> Stock {
        let batch_entries = (BATCH_BYTES / load.payload.max(1) as u64).clamp(1, BATCH_ENTRIES);
        Stock { stream: load.stream.clone(), entry: load.entry(), entries: self.fill, batch_entries }
    }
}

#[derive(Clone)]
pub(super) struct Stock {
    pub(super) stream: String,
    entry: Append,
    entries: u64,
    batch_entries: u64,
}

impl Stock {
    /// Appends the missing entries, at least one, and returns the description of the stream.
    pub(super) async fn fill(&self, client: &Client) -> Result<StreamInfo, Error> {
        client.append(self.entry.clone()).await?;
        let mut missing = self.entries.saturating_sub(client.get_stream(&self.stream).await?.length);
        while 0 < missing {
            let count = missing.min(self.batch_entries);
            client.batch((0..count).fold(Batch::new(), |batch, _| batch.add(self.entry.clone()))).await?;
            missing -= count;
        }
        client.get_stream(&self.stream).await
    }
}
