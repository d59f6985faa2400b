//! The consumers. They only process an order and report the result; retries and dead letters are the server's job.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use millstream_client::{Append, Client, Consumer, Delivery, Failure, Policy, Producer};
use tokio::sync::watch;

use crate::orders::{self, Order};
use crate::{DEAD_LETTERS, EVENTS, ORDERS, Outcome};

pub(crate) const DELIVERIES_MAX: u64 = 5;
/// Orders that each consumer processes at the same time.
const CONCURRENCY: u32 = 16;

/// The policy of both groups. The lease is longer than an election.
pub(crate) fn policy() -> Policy {
    Policy::new()
        .lease(Duration::from_secs(4))
        .backoff(Duration::from_millis(50), Duration::from_millis(200))
        .max_deliveries(DELIVERIES_MAX)
        .dead_letter_stream(DEAD_LETTERS)
}

/// The simulated problem of an order in one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Problem {
    /// The first attempt fails.
    Temporary,
    /// Every attempt fails, until the policy allows no further delivery.
    Permanent,
    /// The consumer sees that a retry is useless, and rejects the order.
    Invalid,
}

impl Problem {
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Problem::Temporary => "service busy",
            Problem::Permanent => "card declined",
            Problem::Invalid => "unknown address",
        }
    }
}

/// A group of consumers and their results.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) name: &'static str,
    /// Prefix of the consumers' names.
    pub(crate) consumer: &'static str,
    /// The event in an order's history after success.
    pub(crate) handled: &'static str,
    /// The event in an order's history after a failure.
    pub(crate) failed: &'static str,
    /// By order id.
    pub(crate) problems: BTreeMap<String, Problem>,
    /// By order id.
    attempts: Mutex<BTreeMap<String, Attempts>>,
}

/// The attempts of a group to process one order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Attempts {
    pub(crate) succeeded: usize,
    pub(crate) failed: usize,
}

impl Group {
    /// One card in 200 is declined.
    pub(crate) fn payment(orders: &[Order]) -> Self {
        let (name, problems) = ("payment-processors", problems(orders, 200, Problem::Permanent));
        Self {
            name,
            consumer: "payment",
            handled: "paid",
            failed: "payment failed",
            problems,
            attempts: Mutex::default(),
        }
    }

    /// One address in 300 is unknown.
    pub(crate) fn shipping(orders: &[Order]) -> Self {
        let (name, problems) = ("shipping-processors", problems(orders, 300, Problem::Invalid));
        let attempts = Mutex::default();
        Self { name, consumer: "shipping", handled: "shipped", failed: "shipping failed", problems, attempts }
    }

    pub(crate) fn attempts(&self) -> MutexGuard<'_, BTreeMap<String, Attempts>> {
        // A std mutex: it is never held across an await.
        self.attempts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts an attempt, and returns the problem that makes it fail.
    fn attempt(&self, order_id: &str) -> Option<Problem> {
        let mut attempts = self.attempts();
        let attempts = attempts.entry(order_id.to_owned()).or_default();
        let problem = self.problems.get(order_id).copied();
        let problem = problem.filter(|problem| *problem != Problem::Temporary || attempts.failed == 0);
        *(if problem.is_some() { &mut attempts.failed } else { &mut attempts.succeeded }) += 1;
        problem
    }

    pub(crate) fn print(&self) {
        let attempts = self.attempts();
        let count = |wanted: fn(&&Attempts) -> bool| attempts.values().filter(wanted).count();
        println!(
            "{}: {} orders {} ({} after a retry, {} more than once), {} failed for good",
            self.name,
            count(|order| 0 < order.succeeded),
            self.handled,
            count(|order| 0 < order.succeeded && 0 < order.failed),
            count(|order| 1 < order.succeeded),
            count(|order| order.succeeded == 0),
        );
    }
}

/// One order in `period` has the problem `lasting`, and one in ten a temporary one.
fn problems(orders: &[Order], period: usize, lasting: Problem) -> BTreeMap<String, Problem> {
    let problem = |(order, number): (&Order, usize)| match number {
        _ if number.is_multiple_of(period) => Some((order.id.clone(), lasting)),
        _ if number % 10 == 5 => Some((order.id.clone(), Problem::Temporary)),
        _ => None,
    };
    orders.iter().zip(1..).filter_map(problem).collect()
}

/// Runs one consumer until `stop` is set.
pub(crate) async fn consume(
    client: Client,
    group: Arc<Group>,
    name: String,
    mut stop: watch::Receiver<bool>,
) -> Outcome<()> {
    let consumer = Consumer::new(&client, ORDERS, group.name, &name).concurrency(CONCURRENCY);
    let processor = Arc::new(Processor { group, name, histories: Producer::new(&client) });
    let handler = {
        let processor = processor.clone();
        move |delivery| processor.clone().handle(delivery)
    };
    consumer.run_until(stop.changed(), handler).await?;
    let processor = Arc::into_inner(processor).ok_or("a handler still runs")?;
    Ok(processor.histories.close().await?)
}

/// What the handlers of one consumer share.
struct Processor {
    group: Arc<Group>,
    name: String,
    histories: Producer,
}

impl Processor {
    /// Processes one order, and appends the result to its history.
    async fn handle(self: Arc<Self>, delivery: Delivery) -> Result<(), Failure> {
        let order_id = orders::parse(&delivery.entry).map_err(Failure::reject)?;
        let problem = self.group.attempt(&order_id);
        let event = if problem.is_some() { self.group.failed } else { self.group.handled };
        let event = Append::to(EVENTS).field("order_id", order_id).field("event", event).field("by", self.name.clone());
        self.histories.send(event).await.await?;
        match problem {
            None => Ok(()),
            Some(problem @ Problem::Invalid) => Err(Failure::reject(problem.reason())),
            Some(problem) => Err(Failure::retry(problem.reason())),
        }
    }
}
