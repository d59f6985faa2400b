//! The Rust client in the suite for the contract of workers. `node/interop/languages/contract/trial.py` describes the arguments,
//! the jobs and the output.

use std::env::var;
use std::error::Error;
use std::fmt::{Debug, Write};
use std::path::Path;
use std::time::Duration;

use millstream_client::{Append, Batch, Client, ClientOptions, Consumer, Delivery, Failure, Policy, Producer, Range};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

const USAGE: &str = "usage: order_scenario contract work|send|read|policy STREAM [NUMBER...]";

pub(crate) async fn run(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    let [role, stream, numbers @ ..] = arguments else { return Err(USAGE.into()) };
    let numbers = numbers.iter().map(|number| number.parse()).collect::<Result<Vec<u32>, _>>()?;
    let seconds = |number: u32| Duration::from_secs(number.into());
    tracing::subscriber::set_global_default(Warnings)?;
    let client = Client::connect(options()?)?;
    match (role.as_str(), numbers.as_slice()) {
        ("work", &[concurrency, prefetch, limit, grace]) => {
            let name = format!("rust-{}", std::process::id());
            let mut consumer = Consumer::new(&client, stream, "billing", name).temporary();
            consumer = consumer.concurrency(concurrency).grace(seconds(grace));
            if std::env::var_os("DEFAULT_WINDOW").is_none() {
                consumer = consumer.prefetch(prefetch);
            }
            if 0 < limit {
                consumer = consumer.handler_timeout(seconds(limit));
            }
            let (mut terminate, client) = (signal(SignalKind::terminate())?, client.clone());
            consumer.run_until(terminate.recv(), move |delivery| handle(client.clone(), delivery)).await?;
        }
        ("send", &[count, bytes, timeout]) => {
            let client = client.with_deadline(seconds(timeout));
            let append = Append::to(stream.as_str()).field("job", "sent").field("body", "x".repeat(bytes as usize));
            if count == 1 {
                client.append(append).await?;
            } else {
                let producer = Producer::new(&client);
                for _ in 0..count {
                    drop(producer.send(append.clone()).await);
                }
                producer.close().await?;
            }
        }
        ("read", &[timeout]) => {
            for entry in client.with_deadline(seconds(timeout)).range(Range::of(stream)).await?.entries {
                println!("{}", entry.get("body").map_or(0, |body| body.len()));
            }
        }
        ("policy", []) => {
            let mut policy = Policy::default();
            (policy.max_deliveries, policy.dead_letter_stream) = (Some(5), Some(format!("{stream}:dead")));
            client.set_policy(stream, "billing", policy).await?;
        }
        _ => return Err(USAGE.into()),
    }
    Ok(client.close().await?)
}

/// Reads the variables of the command line.
fn options() -> Result<ClientOptions, Box<dyn Error>> {
    let mut options = ClientOptions::new(var("MILLSTREAM_ENDPOINTS")?.split(','));
    if let Ok(user) = var("MILLSTREAM_USER") {
        options = options.with_user(&user, &var("MILLSTREAM_PASSWORD")?);
    }
    match var("MILLSTREAM_TLS_CA") {
        #[cfg(feature = "tls")]
        Ok(ca) => {
            options.connector = std::sync::Arc::new(millstream_client::TlsConnector::from_files(Path::new(&ca), None)?);
        }
        #[cfg(not(feature = "tls"))]
        Ok(_) => return Err("this program was built without the feature tls".into()),
        Err(_) => {}
    }
    Ok(options)
}

async fn handle(client: Client, delivery: Delivery) -> Result<(), Failure> {
    let job = str::from_utf8(delivery.entry.get("job").ok_or("no job")?)?;
    let mut steps = job.split(' ');
    let name = steps.next().unwrap_or_default();
    println!("start {name} {} {}", delivery.delivery_count, delivery.entry.get("body").map_or(0, |body| body.len()));
    for step in steps {
        match step.split_once('=').unwrap_or((step, "")) {
            ("sleep", seconds) => sleep(Duration::from_secs(seconds.parse()?)).await,
            ("wait", file) => {
                while !Path::new(file).exists() {
                    sleep(Duration::from_millis(200)).await;
                }
            }
            ("watch", _) => {
                delivery.cancelled().await;
                println!("told {name}");
            }
            ("need", file) if Path::new(file).exists() => {}
            ("need", _) => return Err(Failure::retry("the dependency is down")),
            ("crash", _) => std::process::exit(70),
            ("store", stream) => {
                let result = Append::to(stream).field("job", name.to_owned());
                delivery.ack_with(&client, Batch::new().add(result)).await?;
            }
            _ => return Err(Failure::reject(format_args!("unknown step {step}"))),
        }
    }
    println!("done {name}");
    Ok(())
}

/// Prints the warnings of the library. An application would use the crate `tracing-subscriber`.
struct Warnings;

impl Subscriber for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= Level::WARN
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = write!(line, "{field}={value:?} ");
        });
        eprintln!("{line}");
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
