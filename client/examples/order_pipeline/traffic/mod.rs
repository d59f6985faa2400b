//! The continuous mode: a pipeline that runs until it is stopped, so that the console has something to show.
//! `deploy/local/run.sh --traffic` starts it.
//!
//! - `setup`: the streams with their retention, and the groups with their policies.
//! - `arrivals`: the producer of orders.
//! - `workers`: the consumers, with simulated failures and delays.
//!
//! The client library handles a change of the leader. Other errors, such as a deleted group or a lost majority, are
//! printed, and the part that failed starts again.

mod arrivals;
mod setup;
mod workers;

use std::time::Duration;

use futures::future::join_all;
use millstream_client::Client;
use tokio::time::{Instant, sleep};

use crate::Outcome;
use crate::orders::Order;
use workers::Stage;

const PAYMENTS: &str = "payments";
const SHIPMENTS: &str = "shipments";
const REMINDERS: &str = "reminders";

/// The pause before a part of the pipeline runs again.
const PAUSE: Duration = Duration::from_secs(5);

/// Runs the pipeline with orders that are copies of `samples`. Returns only if the samples are unusable.
pub(crate) async fn run(client: Client, samples: &[Order]) -> Outcome<()> {
    let samples = arrivals::Samples::parse(samples)?;
    while !report("setup", setup::create_missing(&client).await) {
        sleep(PAUSE).await;
    }
    let (client, began) = (&client, Instant::now());
    let workers = Stage::ALL.into_iter().flat_map(|stage| stage.consumers().map(|name| (stage, name)));
    let workers = workers.map(|(stage, name)| repeat(name, move || workers::consume(client, stage, name, began)));
    tokio::join!(
        // Users may delete a stream or a group while they try the console.
        repeat("setup", || setup::create_missing(client)),
        repeat("producer", || arrivals::produce(client, &samples, began)),
        join_all(workers),
    );
    Ok(())
}

/// Runs `part` again whenever it has ended.
async fn repeat<F: Future<Output = Outcome<()>>>(name: &str, part: impl Fn() -> F) {
    loop {
        report(name, part().await);
        sleep(PAUSE).await;
    }
}

/// Prints an error, and returns whether there was none.
fn report(name: &str, outcome: Outcome<()>) -> bool {
    outcome.inspect_err(|error| eprintln!("order pipeline, {name}: {error}; next attempt in {PAUSE:?}")).is_ok()
}
