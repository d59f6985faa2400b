//! `bench append`: one entry a call.

use clap::Args;
use millstream_client::{Append, Client, Error};

use super::driver::{Done, Load, Workload};
use super::schedule::Turn;

/// Measures throughput, latency and CPU time of appends with different numbers of concurrent clients
#[derive(Args)]
pub(crate) struct AppendBench {
    #[command(flatten)]
    pub(super) load: Load,
}

impl AppendBench {
    pub(super) fn workload(&self) -> AppendOne {
        AppendOne { entry: self.load.entry() }
    }
}

#[derive(Clone)]
pub(super) struct AppendOne {
    pub(super) entry: Append,
}

impl Workload for AppendOne {
    async fn call(&self, client: &Client, _: Turn) -> Result<Done, Error> {
        client.append(self.entry.clone()).await?;
        Ok(Done { operation: "append", entries: 1 })
    }
}
