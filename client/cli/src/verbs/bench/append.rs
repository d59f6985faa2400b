//! `bench append`: one entry a call.

use std::hash::{BuildHasher, RandomState};

use clap::Args;
use millstream_client::{Append, Client, Error};

use super::driver::{Done, Load, Workload};
use super::schedule::Turn;

/// Measures throughput, latency and CPU time of appends with different numbers of concurrent clients
#[derive(Args)]
pub(crate) struct AppendBench {
    #[command(flatten)]
    pub(super) load: Load,
    /// Give each append a request key instead of a number in a session
    #[arg(long)]
    request_keys: bool,
}

impl AppendBench {
    pub(super) fn workload(&self) -> AppendOne {
        AppendOne { entry: self.load.entry(), has_key: self.request_keys }
    }
}

#[derive(Clone)]
pub(super) struct AppendOne {
    pub(super) entry: Append,
    pub(super) has_key: bool,
}

impl Workload for AppendOne {
    async fn call(&self, client: &Client, _: Turn) -> Result<Done, Error> {
        // Every `RandomState` has other keys.
        let keyed =
            self.has_key.then(|| client.with_request_key(format!("bench-{:016x}", RandomState::new().hash_one(0))));
        keyed.as_ref().unwrap_or(client).append(self.entry.clone()).await?;
        Ok(Done { operation: "append", entries: 1 })
    }
}
