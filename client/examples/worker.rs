//! A worker with retries and dead letters. It continues when a node fails, and finishes its jobs after Ctrl-C.
//!
//! ```text
//! cargo run -p millstream-client --example worker
//! millstream append jobs task=boil
//! ```

use millstream_client::{Client, ClientOptions, Consumer, Delivery, Failure, Queue};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(ClientOptions::default())?;
    client.declare_queue(Queue::new("jobs", "workers")).await?;
    let consumer = Consumer::new(&client, "jobs", "workers", "worker-1").concurrency(8);
    consumer.run_until(tokio::signal::ctrl_c(), work).await?;
    Ok(())
}

/// `Ok` acknowledges the entry, a rejection makes it a dead letter, and any other error is retried.
async fn work(delivery: Delivery) -> Result<(), Failure> {
    let task = delivery.entry.get("task").ok_or_else(|| Failure::reject("the entry has no task"))?;
    println!("{}: {:?}", delivery.entry.id, str::from_utf8(task)?);
    Ok(())
}
