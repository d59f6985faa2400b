//! The consumers of the two groups. Their failures follow from the number of an order, and their delays from the clock.

use std::ops::Range;
use std::time::{Duration, SystemTime};

use millstream_client::{Append, Client, Consumer, Delivery, Failure, Schedule};
use tokio::time::{Instant, sleep};

use super::{PAYMENTS, REMINDERS, SHIPMENTS};
use crate::processors::Problem;
use crate::{ORDERS, Outcome, orders};

/// Orders that each consumer processes at the same time. The slow shipping group must not keep up with this many.
const CONCURRENCY: u32 = 4;

/// Shipping is slow in these seconds of each period.
const SLOW_SECONDS: Range<u64> = 15..55;
const SLOW_PERIOD_SECONDS: u64 = 120;

/// An older order has no lasting problem any more, so that the redrive of its dead letter succeeds.
const PROBLEM_DURATION: Duration = Duration::from_secs(60);

const REMINDER_DELAY: Duration = Duration::from_secs(120);

/// The work of one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Payment,
    Shipping,
}

impl Stage {
    pub(super) const ALL: [Self; 2] = [Self::Payment, Self::Shipping];

    pub(super) fn group(self) -> &'static str {
        match self {
            Self::Payment => "payment-processors",
            Self::Shipping => "shipping-processors",
        }
    }

    pub(super) fn consumers(self) -> [&'static str; 3] {
        match self {
            Self::Payment => ["payment-1", "payment-2", "payment-3"],
            Self::Shipping => ["shipping-1", "shipping-2", "shipping-3"],
        }
    }

    /// How long `consumer` takes for an order, at a time after the start.
    fn duration(self, consumer: &str, elapsed: Duration) -> Duration {
        let is_slow = SLOW_SECONDS.contains(&(elapsed.as_secs() % SLOW_PERIOD_SECONDS));
        let ms = match self {
            Self::Payment => 30..120,
            Self::Shipping if !is_slow => 150..350,
            Self::Shipping if consumer == "shipping-3" => 15_000..25_000,
            Self::Shipping => 1_000..2_000,
        };
        Duration::from_millis(rand::random_range(ms))
    }

    /// The problem of this delivery of the order `number`. The remainders are small, so that a new cluster soon has
    /// dead letters.
    fn problem(self, number: u64, delivery: &Delivery) -> Option<Problem> {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let is_recent = now.saturating_sub(Duration::from_millis(delivery.entry.id.ms)) < PROBLEM_DURATION;
        match self {
            Self::Payment if is_recent && number % 400 == 20 => Some(Problem::Permanent),
            Self::Shipping if is_recent && number % 400 == 60 => Some(Problem::Invalid),
            _ if number % 25 == 5 && delivery.delivery_count == 1 => Some(Problem::Temporary),
            _ => None,
        }
    }
}

/// Runs the consumer `name` until the store refuses it.
pub(super) async fn consume(client: &Client, stage: Stage, name: &'static str, began: Instant) -> Outcome<()> {
    let consumer = Consumer::new(client, ORDERS, stage.group(), name).concurrency(CONCURRENCY);
    let client = client.clone();
    consumer.run(move |delivery| handle(client.clone(), stage, name, began, delivery)).await?;
    Ok(())
}

/// Processes one order, and appends the result to the stream of the stage.
async fn handle(
    client: Client,
    stage: Stage,
    consumer: &'static str,
    began: Instant,
    delivery: Delivery,
) -> Result<(), Failure> {
    let order_id = orders::parse(&delivery.entry).map_err(Failure::reject)?;
    let number = order_id.strip_prefix("ORD-").and_then(|number| number.parse::<u64>().ok());
    let number = number.ok_or_else(|| Failure::reject("the order id is not ORD- and a number"))?;
    sleep(stage.duration(consumer, began.elapsed())).await;
    match stage.problem(number, &delivery) {
        Some(problem @ Problem::Invalid) => return Err(Failure::reject(problem.reason())),
        Some(problem) => return Err(Failure::retry(problem.reason())),
        None => {}
    }
    let (stream, event) = match stage {
        Stage::Payment => (PAYMENTS, "paid"),
        Stage::Shipping => (SHIPMENTS, "shipped"),
    };
    let result = Append::to(stream).field("order_id", order_id.clone()).field("event", event).field("by", consumer);
    client.append(result).await?;
    if stage == Stage::Shipping && number % 100 == 1 {
        let reminder = Schedule::after(REMINDERS, REMINDER_DELAY).field("order_id", order_id);
        client.schedule(reminder.field("action", "ask for a review")).await?;
    }
    Ok(())
}
