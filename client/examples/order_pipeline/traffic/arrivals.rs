//! Appends orders at a rate that rises and falls.

use std::f64::consts::TAU;
use std::time::Duration;

use millstream_client::{Append, Client};
use serde_json::Value;
use tokio::time::{Instant, sleep_until};

use crate::orders::Order;
use crate::{ORDERS, Outcome};

/// Orders per second.
const RATE_MIN: f64 = 5.0;
const RATE_MAX: f64 = 30.0;
/// The time from one peak of the rate to the next.
const RATE_PERIOD: Duration = Duration::from_secs(90);

/// The orders of which new ones are copies: at least one JSON object.
pub(super) struct Samples(Vec<Value>);

impl Samples {
    /// Fails if there are no orders.
    pub(super) fn parse(orders: &[Order]) -> Outcome<Self> {
        if orders.is_empty() {
            return Err("there are no orders".into());
        }
        Ok(Self(orders.iter().map(|order| serde_json::from_str(&order.json)).collect::<Result<_, _>>()?))
    }

    /// The entry for a random order with this number.
    fn entry(&self, number: u64) -> Append {
        let mut order = self.0[rand::random_range(..self.0.len())].clone();
        order["order_id"] = format!("ORD-{number:06}").into();
        let mut entry = Append::to(ORDERS);
        for name in ["order_id", "customer", "total_cents", "currency"] {
            let value = &order[name];
            entry = entry.field(name, value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        }
        entry.field("order", order.to_string())
    }
}

/// Appends orders until a call fails. Their numbers continue those of an earlier run.
pub(super) async fn produce(client: &Client, samples: &Samples, began: Instant) -> Outcome<()> {
    let mut number = client.get_stream(ORDERS).await?.entries_added;
    loop {
        number += 1;
        let interval = Duration::from_secs_f64(rand::random_range(0.5..1.5) / rate(began.elapsed()));
        let next = Instant::now() + interval;
        client.append(samples.entry(number)).await?;
        sleep_until(next).await;
    }
}

/// Orders per second at a time after the start.
fn rate(elapsed: Duration) -> f64 {
    let wave = (elapsed.div_duration_f64(RATE_PERIOD) * TAU).sin();
    RATE_MIN + (RATE_MAX - RATE_MIN) * (1.0 + wave) / 2.0
}
