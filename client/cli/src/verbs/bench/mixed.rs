//! `bench mixed`: appends, ranges and group reads together.

use clap::Args;
use millstream_client::{Client, Error};

use super::append::AppendOne;
use super::driver::{Done, Load, Workload};
use super::fill::Fill;
use super::group::ReadAndAck;
use super::range::ReadRange;
use super::schedule::Turn;

/// Measures a mixture: of ten calls, six append an entry, two read a range, and two read as a consumer and acknowledge
#[derive(Args)]
pub(crate) struct MixedBench {
    #[command(flatten)]
    pub(super) load: Load,
    #[command(flatten)]
    fill: Fill,
    /// Entries of each range and each group read
    #[arg(long, value_name = "ENTRIES", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    count: u32,
}

impl MixedBench {
    pub(super) fn workload(&self) -> Mixture {
        let stock = self.fill.stock(&self.load);
        Mixture {
            append: AppendOne { entry: self.load.entry(), has_key: false },
            range: ReadRange::new(stock.clone(), self.count),
            group: ReadAndAck { stock, count: self.count },
        }
    }
}

#[derive(Clone)]
pub(super) struct Mixture {
    append: AppendOne,
    range: ReadRange,
    group: ReadAndAck,
}

impl Workload for Mixture {
    async fn prepare(&mut self, client: &Client) -> Result<(), Error> {
        self.range.prepare(client).await?;
        self.group.prepare(client).await
    }

    async fn call(&self, client: &Client, turn: Turn) -> Result<Done, Error> {
        match turn.number % 10 {
            2 | 7 => self.range.call(client, turn).await,
            4 | 9 => self.group.call(client, turn).await,
            _ => self.append.call(client, turn).await,
        }
    }
}
