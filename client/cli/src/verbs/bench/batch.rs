//! `bench batch`: many entries a call.

use clap::Args;
use millstream_client::{Batch, Client, Error};

use super::driver::{Done, Load, Workload};
use super::schedule::Turn;

/// Measures batches of appends
#[derive(Args)]
pub(crate) struct BatchBench {
    #[command(flatten)]
    pub(super) load: Load,
    /// Entries appended by each call
    #[arg(long, value_name = "ENTRIES", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    count: u32,
}

impl BatchBench {
    pub(super) fn workload(&self) -> AppendMany {
        let entry = self.load.entry();
        let batch = (0..self.count).fold(Batch::new(), |batch, _| batch.add(entry.clone()));
        AppendMany { batch, entries: self.count.into() }
    }
}

#[derive(Clone)]
pub(super) struct AppendMany {
    batch: Batch,
    entries: u64,
}

impl Workload for AppendMany {
    async fn call(&self, client: &Client, _: Turn) -> Result<Done, Error> {
        client.batch(self.batch.clone()).await?;
        Ok(Done { operation: "batch", entries: self.entries })
    }
}
