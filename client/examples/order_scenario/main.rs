//! The producer and the worker that `node/interop/languages` runs while nodes fail.
//!
//! ```text
//! order_scenario produce HOST:PORT[,HOST:PORT...] STREAM    appends each line of the input, and prints its id
//! order_scenario work HOST:PORT[,HOST:PORT...] STREAM       prints each order that the group `billing` has billed
//! order_scenario contract ROLE STREAM [NUMBER...]           the program for the contract of workers
//! order_scenario abilities ABILITY STREAM                   the program for the abilities of all libraries
//! ```

mod abilities;
mod contract;

use std::error::Error;
use std::time::Duration;

use millstream_client::{Append, Client, ClientOptions, Consumer, Delivery, Failure};

const USAGE: &str = "usage: order_scenario produce|work HOST:PORT[,HOST:PORT...] STREAM";

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    if let [_, first, rest @ ..] = arguments.as_slice()
        && first == "contract"
    {
        return contract::run(rest).await.map_err(|error| error.to_string().into());
    }
    if let [_, first, ability, stream] = arguments.as_slice()
        && first == "abilities"
    {
        return abilities::run(ability, stream).await;
    }
    let [_, role, endpoints, stream] = arguments.as_slice() else { return Err(USAGE.into()) };
    let client = Client::connect(ClientOptions::new(endpoints.split(',')))?.with_deadline(Duration::from_secs(60));
    match role.as_str() {
        "produce" => produce(&client, stream).await?,
        "work" => {
            Consumer::new(&client, stream, "billing", "rust").concurrency(10).run(bill).await?;
        }
        _ => return Err(USAGE.into()),
    }
    Ok(client.close().await?)
}

/// Appends about 32 orders at a time, and prints their ids in the order of the input.
async fn produce(client: &Client, stream: &str) -> Result<(), Box<dyn Error>> {
    let (sender, mut appends) = tokio::sync::mpsc::channel(32);
    let (client, stream, runtime) = (client.clone(), stream.to_owned(), tokio::runtime::Handle::current());
    std::thread::spawn(move || {
        for line in std::io::stdin().lines() {
            let (client, append) = (client.clone(), Append::to(stream.as_str()));
            let task =
                line.map(|order| runtime.spawn(async move { client.append(append.field("order", order)).await }));
            if sender.blocking_send(task).is_err() {
                break;
            }
        }
    });
    while let Some(task) = appends.recv().await {
        println!("{}", task?.await??.id);
    }
    Ok(())
}

/// An order that ends with "declined" always fails, and one that ends with "busy" fails once.
async fn bill(delivery: Delivery) -> Result<(), Failure> {
    let order = str::from_utf8(delivery.entry.get("order").ok_or("no order")?)?;
    if order.ends_with("declined") || (order.ends_with("busy") && delivery.delivery_count == 1) {
        return Err(Failure::retry("payment failed"));
    }
    println!("{order}");
    Ok(())
}
