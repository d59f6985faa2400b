//! The cases of `libraries.sh` for Rust: `libraries millstream|redis ADDRESSES TEXT`. `libraries/cells.mjs` describes the input.
//!
//! It is an example, so that the load generator is built without these libraries.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use millstream_client::{Append, Batch, Client, ClientOptions, Consumer, Delivery, EntryId, Producer, Tail};
use redis::Commands;
use redis::streams::{StreamId, StreamReadOptions, StreamReadReply};
use tokio::sync::Notify;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The entries for one call of a handler in the case `worker-bulk`.
const BULK: u32 = 100;

struct Run {
    case: String,
    count: usize,
    bytes: usize,
    jobs: String,
    output: String,
    text: Bytes,
}

impl Run {
    fn parse(line: &str, text: Bytes) -> Result<Self> {
        let [case, count, bytes, jobs, output] = line.split(' ').collect::<Vec<_>>()[..] else {
            return Err("expected CASE COUNT BYTES JOBS OUTPUT".into());
        };
        let (count, bytes) = (count.parse()?, bytes.parse()?);
        Ok(Self { case: case.into(), count, bytes, jobs: jobs.into(), output: output.into(), text })
    }

    fn body(&self, number: usize) -> Bytes {
        let start = number * self.bytes % (self.text.len() - self.bytes);
        self.text.slice(start..start + self.bytes)
    }

    fn handlers(&self) -> u16 {
        if self.case == "worker-1" { 1 } else { 100 }
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let [_, library, addresses, file] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("expected millstream|redis ADDRESSES TEXT".into());
    };
    let text = Bytes::from(std::fs::read(file)?);
    let runs = std::io::stdin().lines().map(|line| Run::parse(&line?, text.clone()));
    if library == "redis" {
        let mut connection = redis::Client::open(format!("redis://{addresses}"))?.get_connection()?;
        for run in runs {
            with_redis(&mut connection, &run?)?;
            println!("done");
        }
    } else {
        let client = Client::connect(ClientOptions::new(addresses.split(',')))?;
        for run in runs {
            with_millstream(&client, run?).await?;
            println!("done");
        }
    }
    Ok(())
}

async fn with_millstream(client: &Client, run: Run) -> Result<()> {
    let entry = |number| Append::to(&run.output).field("body", run.body(number));
    match run.case.as_str() {
        "append" => {
            for number in 0..run.count {
                client.append(entry(number)).await?;
            }
        }
        case @ ("producer" | "producer-keys") => {
            let producer = Producer::new(client);
            for number in 0..run.count {
                let entry = entry(number);
                producer
                    .send(if case == "producer" { entry } else { entry.idempotency("bench", number.to_string()) })
                    .await;
            }
            producer.close().await?;
        }
        "tail" => {
            let mut entries = pin!(client.tail(Tail::of(&run.jobs).after(EntryId::MIN)).take(run.count));
            while entries.try_next().await?.is_some() {}
        }
        "worker-bulk" => work_in_bulk(client, run).await?,
        _ => work(client, run).await?,
    }
    Ok(())
}

async fn work(client: &Client, run: Run) -> Result<()> {
    let consumer = Consumer::new(client, &run.jobs, "workers", "worker").concurrency(run.handlers().into());
    let (left, stop) = (AtomicUsize::new(run.count), Arc::new(Notify::new()));
    let results = (run.case == "worker-batch").then(|| (client.clone(), run.output));
    let stopped = stop.clone();
    let handler = move |job: Delivery| {
        if left.fetch_sub(1, Ordering::Relaxed) == 1 {
            stop.notify_one();
        }
        let results = results.clone();
        async move {
            if let Some((client, output)) = results {
                let body = job.entry.get("body").cloned().unwrap_or_default();
                job.ack_with(&client, Batch::new().add(Append::to(output).field("body", body))).await?;
            }
            Ok(())
        }
    };
    consumer.run_until(stopped.notified(), handler).await?;
    Ok(())
}

/// The library of 0.7.0 has no bulk handlers. Rust prefers the library's own method, so this one only lets the program compile without it.
#[allow(dead_code, reason = "only for the library of another checkout")]
trait WithoutBulk {
    async fn run_bulk_until<F>(&self, _: impl Future, _: u32, _: impl Fn(Vec<Delivery>) -> F) -> Result<()>
    where
        F: Future<Output = std::result::Result<(), millstream_client::Failure>>,
    {
        Err("this library has no bulk handlers".into())
    }
}

impl WithoutBulk for Consumer {}

async fn work_in_bulk(client: &Client, run: Run) -> Result<()> {
    let (left, stop) = (AtomicUsize::new(run.count), Arc::new(Notify::new()));
    let stopped = stop.clone();
    let handler = move |jobs: Vec<Delivery>| {
        if left.fetch_sub(jobs.len(), Ordering::Relaxed) == jobs.len() {
            stop.notify_one();
        }
        async { Ok(()) }
    };
    Consumer::new(client, &run.jobs, "workers", "worker").run_bulk_until(stopped.notified(), BULK, handler).await?;
    Ok(())
}

fn with_redis(connection: &mut redis::Connection, run: &Run) -> Result<()> {
    let (page, mut done) = ((1_000_000 / run.bytes).min(1_000), 0);
    let mut after = "0-0".to_owned();
    while done < run.count {
        let mut pipeline = redis::pipe();
        match run.case.as_str() {
            "append" => {
                let _: String = connection.xadd(&run.output, "*", &[("body", &run.body(done)[..])])?;
                done += 1;
            }
            case @ ("producer" | "producer-keys") => {
                for number in done..run.count.min(done + page) {
                    let key = (case == "producer-keys").then_some(("IDMP", "bench", number));
                    pipeline.cmd("XADD").arg(&run.output).arg(key).arg(("*", "body", &run.body(number)[..]));
                }
                done += pipeline.query::<Vec<String>>(connection)?.len();
            }
            "tail" => {
                let entries = read(connection, &run.jobs, &after, StreamReadOptions::default().count(page))?;
                after = entries.last().ok_or("no entry")?.id.clone();
                done += entries.len();
            }
            case => {
                let options = StreamReadOptions::default().group("workers", "worker").count(run.handlers().into());
                let entries = read(connection, &run.jobs, ">", options)?;
                if case == "worker-batch" {
                    for entry in &entries {
                        let body: Vec<u8> = entry.get("body").unwrap_or_default();
                        pipeline.atomic().xadd(&run.output, "*", &[("body", body)]);
                    }
                }
                let ids: Vec<_> = entries.iter().map(|entry| &entry.id).collect();
                pipeline.xack(&run.jobs, "workers", &ids).exec(connection)?;
                done += entries.len();
            }
        }
    }
    Ok(())
}

fn read(
    connection: &mut redis::Connection,
    stream: &str,
    after: &str,
    options: StreamReadOptions,
) -> Result<Vec<StreamId>> {
    let mut reply: StreamReadReply = connection.xread_options(&[stream], &[after], &options)?;
    Ok(reply.keys.pop().ok_or("no entry")?.ids)
}
