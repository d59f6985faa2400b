//! `bench consume`: entries that are delivered and acknowledged on the streaming call Consume.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::Args;
use millstream_client::{
    Client, Consumer, ConsumerError, ConsumerEvent, CreateGroup, EntryId, Error, GroupPosition, Policy, SettleAction,
};
use tokio::sync::Notify;

use super::driver::{Caller, Done, Load, Workload};
use super::fill::{Fill, Stock};
use super::schedule::Turn;
use crate::error::CliError;

const GROUP: &str = "bench-consume";
/// Before the first entry.
const START: GroupPosition = GroupPosition::After(EntryId::new(0, 0));
const LEASE: Duration = Duration::from_secs(30);
const OPERATION: &str = "consume";

/// Measures consumers that get and acknowledge entries on one streaming call each
///
/// Each entry with a confirmed acknowledgement counts as a call; latency is the time from its arrival to that
/// confirmation. The group bench-consume is created again, with a lease. When it has acknowledged the whole stream, it
/// starts again.
#[derive(Args)]
#[command(mut_arg("clients", |clients| clients.default_value("1")), mut_arg("rate", |rate| rate.hide(true)))]
pub(crate) struct ConsumeBench {
    #[command(flatten)]
    pub(super) load: Load,
    #[command(flatten)]
    fill: Fill,
    /// Entries that each consumer may have without an acknowledgement
    #[arg(long, value_name = "ENTRIES", default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    window: u32,
}

impl ConsumeBench {
    pub(super) fn workload(&self) -> Result<ConsumeAndAck, CliError> {
        if self.load.rate.is_some() {
            return Err(CliError::Usage("--rate does not apply to bench consume; --window limits the load".to_owned()));
        }
        Ok(ConsumeAndAck { stock: self.fill.stock(&self.load), window: self.window, passes: Arc::default() })
    }
}

#[derive(Clone)]
pub(super) struct ConsumeAndAck {
    stock: Stock,
    window: u32,
    passes: Arc<Passes>,
}

/// Detects that the consumers together have acknowledged the whole stream once more.
#[derive(Default)]
struct Passes {
    stream_length: u64,
    acknowledged: AtomicU64,
    completed: Notify,
}

impl Passes {
    fn count_entry(&self) {
        if (self.acknowledged.fetch_add(1, Ordering::Relaxed) + 1).is_multiple_of(self.stream_length) {
            self.completed.notify_one();
        }
    }
}

impl ConsumeAndAck {
    /// Moves the group to the start after each pass. Returns if that is refused.
    async fn rewind(&self, caller: &Caller) {
        loop {
            self.passes.completed.notified().await;
            while let Err(error) = caller.client.set_group_position(&self.stock.stream, GROUP, START, Some(0)).await {
                if caller.record.failed(error) {
                    return;
                }
            }
        }
    }
}

fn consumer_name(caller: usize) -> String {
    format!("consumer-{caller}")
}

impl Workload for ConsumeAndAck {
    async fn prepare(&mut self, client: &Client) -> Result<(), Error> {
        let stream = &self.stock.stream;
        self.passes = Arc::new(Passes { stream_length: self.stock.fill(client).await?.length, ..Passes::default() });
        client.delete_group(stream, GROUP).await?;
        client.create_group(CreateGroup::new(stream, GROUP, START)).await?;
        client.set_policy(stream, GROUP, Policy::new().lease(LEASE)).await.map(drop)
    }

    /// Only called before the measurement, to find the leader.
    async fn call(&self, client: &Client, turn: Turn) -> Result<Done, Error> {
        client.create_consumer(&self.stock.stream, GROUP, consumer_name(turn.caller)).await?;
        Ok(Done { operation: OPERATION, entries: 0 })
    }

    async fn run(self, caller: Caller) {
        let record = caller.record.clone();
        let passes = self.passes.clone();
        let observer = move |event: &ConsumerEvent| match event {
            ConsumerEvent::Settled { action: SettleAction::Ack, elapsed, .. } => {
                record.done(OPERATION, *elapsed, 1);
                passes.count_entry();
            }
            ConsumerEvent::OutcomeUnknown { action: SettleAction::Ack, .. } => passes.count_entry(),
            ConsumerEvent::Disconnected { error, .. } => drop(record.failed(error.clone())),
            _ => {}
        };
        let consumer = Consumer::new(&caller.client, &self.stock.stream, GROUP, consumer_name(caller.index));
        let consumer = consumer.concurrency(self.window).prefetch(0).on_event(observer);
        let end = tokio::time::sleep_until(caller.schedule.end.into());
        let error = tokio::select! {
            outcome = consumer.run_until(end, async |_| Ok(())) => match outcome {
                Ok(_) => return,
                Err(ConsumerError::Refused(error)) => error,
                Err(error) => Error::OutcomeUnknown { message: error.to_string() },
            },
            () = self.rewind(&caller) => return,
        };
        caller.record.failed(error);
    }
}
