//! `bench group`: consumers that read and acknowledge entries.

use clap::Args;
use millstream_client::{Client, CreateGroup, EntryId, Error, ErrorReason, GroupPosition, ReadGroup};

use super::driver::{Done, Load, Workload};
use super::fill::{Fill, Stock};
use super::schedule::Turn;

const GROUP: &str = "bench";
/// Before the first entry.
const START: GroupPosition = GroupPosition::After(EntryId::new(0, 0));

/// Measures reads as a consumer of a group, each followed by the acknowledgement of its entries
///
/// A read and its acknowledgement count as one call. When the group has read the whole stream, it starts again.
#[derive(Args)]
pub(crate) struct GroupBench {
    #[command(flatten)]
    pub(super) load: Load,
    #[command(flatten)]
    fill: Fill,
    /// Entries read and acknowledged by each call
    #[arg(long, value_name = "ENTRIES", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    count: u32,
}

impl GroupBench {
    pub(super) fn workload(&self) -> ReadAndAck {
        ReadAndAck { stock: self.fill.stock(&self.load), count: self.count }
    }
}

#[derive(Clone)]
pub(super) struct ReadAndAck {
    pub(super) stock: Stock,
    pub(super) count: u32,
}

impl ReadAndAck {
    async fn read(&self, client: &Client, caller: usize) -> Result<Vec<EntryId>, Error> {
        let read = ReadGroup::new(GROUP, format!("consumer-{caller}")).new_entries(&self.stock.stream);
        let delivered = client.read_group(read.count(self.count)).await?;
        let entries = delivered.streams.into_iter().flat_map(|stream| stream.entries);
        Ok(entries.map(|delivered| delivered.entry.id).collect())
    }
}

impl Workload for ReadAndAck {
    async fn prepare(&mut self, client: &Client) -> Result<(), Error> {
        self.stock.fill(client).await?;
        match client.create_group(CreateGroup::new(&self.stock.stream, GROUP, START)).await {
            Err(error) if error.reason() != Some(ErrorReason::GroupExists) => Err(error),
            _ => Ok(()),
        }
    }

    async fn call(&self, client: &Client, turn: Turn) -> Result<Done, Error> {
        let mut ids = self.read(client, turn.caller).await?;
        if ids.is_empty() {
            client.set_group_position(&self.stock.stream, GROUP, START, Some(0)).await?;
            ids = self.read(client, turn.caller).await?;
        }
        let entries = ids.len() as u64;
        if 0 < entries {
            client.ack(&self.stock.stream, GROUP, ids).await?;
        }
        Ok(Done { operation: "group", entries })
    }
}
