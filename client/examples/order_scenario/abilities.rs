//! The Rust library in `node/interop/languages/test_abilities.py`, which describes each ability.

use std::error::Error;
use std::ops::Bound;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use millstream_client::{
    Append, Batch, Capacity, Client, ClientOptions, Compaction, ConfigureStream, Consumer, Defaults, Delivery, Entry,
    EntryId, ErrorReason, Failure, GroupPosition, Operation, Policy, Queue, Range, RecurringSchedule, Redrive,
    Retention, Schedule, Tail, Tombstone,
};
use opentelemetry::context::FutureExt as _;
use opentelemetry::trace::{Status, TraceContextExt, Tracer};
use opentelemetry::{Context, global};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};

type Outcome = Result<(), Box<dyn Error>>;

const HOUR: Duration = Duration::from_secs(3_600);

#[derive(Serialize, Deserialize)]
struct Order {
    id: String,
    customer: String,
    cents: u64,
    paid: bool,
    note: Option<String>,
    items: Vec<Item>,
}

#[derive(Serialize, Deserialize)]
struct Item {
    sku: String,
    count: u32,
}

pub(crate) async fn run(ability: &str, stream: &str) -> Outcome {
    let client = &Client::connect(ClientOptions::new(std::env::var("MILLSTREAM_ENDPOINTS")?.split(',')))?;
    match ability {
        "batch" => batch(client, stream).await?,
        "result" => {
            let (own, stream) = (client.clone(), stream.to_owned());
            work(client, &stream.clone(), move |delivery| {
                let (client, result) = (own.clone(), project(&stream, &delivery));
                async move { Ok(delivery.ack_with(&client, result).await.map(drop)?) }
            })
            .await?;
        }
        "bulk" => bulk(client, stream).await?,
        "wait" => wait(client, stream).await?,
        "hold" => hold(client, stream).await?,
        "key_field" => key_field(client, stream).await?,
        "compaction" => compaction(client, stream).await?,
        "recurring" => recurring(client, stream).await?,
        "debounce" => {
            client.schedule(Schedule::after(stream, HOUR).name("index").field("n", "1")).await?;
            client.schedule(Schedule::after(stream, 2 * HOUR).name("index").keep_due().field("n", "2")).await?;
        }
        "expiry" => {
            let policy = Policy::new().max_wait(HOUR).dead_letter_stream(format!("{stream}:dead"));
            client.set_policy(stream, "g", policy).await?;
        }
        "queue" => {
            let mut policy = Policy::default();
            policy.max_deliveries = Some(7);
            let queue = Queue::new(stream, "g").policy(policy).delete_finished();
            println!("{}\n{}", client.declare_queue(queue.clone()).await?, client.declare_queue(queue).await?);
        }
        "cancel" => println!("{}", client.cancel(stream, [EntryId::new(1, 0)]).await?),
        "settings" => settings(client, stream).await?,
        "move_group" => {
            client.set_group_position(stream, "g", GroupPosition::After(EntryId::new(1, 0)), None).await?;
        }
        "dead_letters" => dead_letters(client, stream).await?,
        "views" => views(client, stream).await?,
        "write_json" => {
            let items = vec![Item { sku: "tea".into(), count: 2 }];
            let order =
                Order { id: "1001".into(), customer: "Zoë".into(), cents: 1250, paid: true, note: None, items };
            client.append(Append::to(stream).json(&order)?).await?;
        }
        "read_json" => work(client, stream, print_order).await?,
        "trimmed_tail" => trimmed_tail(client, stream).await?,
        "trace" => trace(&client.with_tracing(), stream).await?,
        "unit_test" => {
            let result = |n: &'static str| {
                let entry = Entry { id: EntryId::new(1, 0), fields: vec![("n".into(), n.into())] };
                project(stream, &Delivery::new(entry, 1))
            };
            println!("{} {}\n{:?}", result("1") == result("1"), result("1") == result("2"), result("1"));
        }
        _ => return Err("unknown ability".into()),
    }
    Ok(client.close().await?)
}

fn text(bytes: Option<&Bytes>) -> String {
    bytes.map_or("none".into(), |bytes| String::from_utf8_lossy(bytes).into_owned())
}

fn print_conflict<T>(result: Result<T, millstream_client::Error>) {
    let is_conflict = result.is_err_and(|error| error.reason() == Some(ErrorReason::GuardFailed));
    println!("{}", if is_conflict { "conflict" } else { "no conflict" });
}

async fn work<F>(client: &Client, stream: &str, handler: impl Fn(Delivery) -> F + Send + Sync + 'static) -> Outcome
where
    F: Future<Output = Result<(), Failure>> + Send + 'static,
{
    let mut terminated = signal(SignalKind::terminate())?;
    Consumer::new(client, stream, "g", "rust").run_until(terminated.recv(), handler).await?;
    Ok(())
}

async fn batch(client: &Client, stream: &str) -> Outcome {
    let batch = Batch::new()
        .last_id(stream, EntryId::MIN)
        .add(Append::to(stream).field("n", "1"))
        .add(Append::to(format!("{stream}:copy")).field("n", "1"));
    println!("{}", client.batch(batch.clone()).await?.results.len());
    print_conflict(client.batch(batch).await);
    Ok(())
}

fn project(stream: &str, delivery: &Delivery) -> Batch {
    let n = text(delivery.entry.get("n"));
    Batch::new()
        .add(Operation::set_hash_fields(format!("{stream}:view"), [(n, "done")]))
        .add(Append::to(format!("{stream}:out")).field("key", "a").if_key_last_id(EntryId::MIN))
}

async fn bulk(client: &Client, stream: &str) -> Outcome {
    let (own, out) = (client.clone(), format!("{stream}:out"));
    let handler = move |deliveries: Vec<Delivery>| {
        let (client, out) = (own.clone(), out.clone());
        async move {
            let mut done = Vec::new();
            for delivery in &deliveries {
                match text(delivery.entry.get("n")).as_str() {
                    "4" => return Err(Failure::retry("broken")),
                    "2" => delivery.fail(Failure::reject("invalid")),
                    n => done.push(n.to_owned()),
                }
            }
            let result = Batch::new().add(Append::to(out).field("done", done.join(" ")));
            Ok(Delivery::ack_all_with(&deliveries, &client, result).await.map(drop)?)
        }
    };
    let mut terminated = signal(SignalKind::terminate())?;
    Consumer::new(client, stream, "g", "rust").run_bulk_until(terminated.recv(), 3, handler).await?;
    Ok(())
}

async fn wait(client: &Client, stream: &str) -> Outcome {
    let calls = AtomicU32::new(0);
    let handler = move |delivery: Delivery| {
        println!("{} {}", delivery.entry.id, delivery.delivery_count);
        std::future::ready(if text(delivery.entry.get("n")) == "2" {
            Err(Failure::wait(31 * 24 * HOUR, "closed"))
        } else if calls.fetch_add(1, Ordering::Relaxed) < 2 {
            Err(Failure::wait(Duration::ZERO, "busy"))
        } else {
            Ok(())
        })
    };
    work(client, stream, handler).await
}

async fn hold(client: &Client, stream: &str) -> Outcome {
    let (own, out, calls) = (client.clone(), format!("{stream}:out"), AtomicU32::new(0));
    let handler = move |delivery: Delivery| {
        let is_refused = text(delivery.entry.get("tenant")) == "down" && calls.fetch_add(1, Ordering::Relaxed) == 0;
        let (client, result) = (own.clone(), Append::to(&out).field("id", delivery.entry.id.to_string()));
        async move {
            if is_refused {
                return Err(Failure::hold_tenant(HOUR, "HTTP 429"));
            }
            Ok(delivery.ack_with(&client, Batch::new().add(result)).await.map(drop)?)
        }
    };
    work(client, stream, handler).await
}

async fn key_field(client: &Client, stream: &str) -> Outcome {
    client.set_key_field(stream, "order").await?;
    println!("{}", text(client.get_key_field(stream).await?.as_ref()));
    let event = |order, kind, last| Append::to(stream).field("order", order).field("type", kind).if_key_last_id(last);
    let placed = client.append(event("7", "placed", EntryId::MIN)).await?.id;
    client.append(event("8", "placed", EntryId::MIN)).await?;
    client.append(event("7", "paid", placed)).await?;
    print_conflict(client.append(event("7", "paid", placed)).await);
    for start in [Bound::Unbounded, Bound::Excluded(placed)] {
        let history = client.history_all("7", Range::of(stream).start(start)).map_ok(|entry| text(entry.get("type")));
        println!("{}", history.try_collect::<Vec<_>>().await?.join(" "));
    }
    println!("{}", client.erase_key(stream, "7").await?);
    Ok(())
}

async fn compaction(client: &Client, stream: &str) -> Outcome {
    client.set_compaction(stream, None).await?;
    println!("{}", client.get_compaction(stream).await?.compaction.is_none());
    let tombstone = Tombstone::new("gone", "yes").lifetime(Duration::from_secs(1));
    client.set_compaction(stream, Some(Compaction::new().tombstone(tombstone))).await?;
    let settings = client.get_compaction(stream).await?.compaction.ok_or("no compaction")?;
    let Tombstone { field, value, lifetime, .. } = settings.tombstone.ok_or("no tombstone")?;
    let (keep, seconds) = (settings.keep.unwrap_or_default(), lifetime.unwrap_or_default().as_secs());
    println!("{keep} {} {} {seconds}", field.escape_ascii(), value.escape_ascii());
    Ok(())
}

async fn recurring(client: &Client, stream: &str) -> Outcome {
    let nightly = RecurringSchedule::cron(stream, "nightly", "0 3 29 2 *").time_zone("Europe/Berlin").field("n", "1");
    println!("{}", client.set_recurring_schedule(nightly.clone()).await?);
    println!("{}", client.set_recurring_schedule(nightly).await?);
    let yearly = RecurringSchedule::every(stream, "yearly", 8_760 * HOUR).no_overlap_group("g").field("n", "2");
    client.set_recurring_schedule(yearly).await?;
    println!("{}", client.pause_schedule(stream, "yearly").await?);
    client.trigger_schedule(stream, "nightly").await?;
    for it in client.list_schedules(stream).try_collect::<Vec<_>>().await? {
        let times = it.cron.unwrap_or_else(|| it.every.unwrap_or_default().as_secs().to_string());
        let option = it.no_overlap_group.unwrap_or(it.time_zone);
        println!("{} {times} {option} {} {} {}", it.name, it.paused, it.appended, it.next_unix_ms.len());
    }
    println!("{}", client.resume_schedule(stream, "yearly").await?);
    println!("{}", client.delete_schedule(stream, "yearly").await?);
    Ok(())
}

async fn settings(client: &Client, stream: &str) -> Outcome {
    let retention = Retention { max_length: Some(5), ..Default::default() };
    client.configure_stream(ConfigureStream::of(stream).create_stream().retention(retention)).await?;
    client.set_capacity(stream, Capacity::new().max_length(10)).await?;
    client.set_defaults(format!("{stream}:*"), Defaults::new().retention(retention)).await?;
    println!("{}", client.get_stream_settings(stream).await?.retention.max_length.unwrap_or(0));
    println!("{}", client.get_capacity(stream).await?.capacity.max_length.unwrap_or(0));
    Ok(())
}

async fn dead_letters(client: &Client, stream: &str) -> Outcome {
    let dead = &format!("{stream}:dead");
    let letters: Vec<_> = client.dead_letters(Range::of(dead)).try_collect().await?;
    for it in &letters {
        let origin = format!("{} {} {} {}", it.stream, it.original_id, it.group, it.consumer);
        println!("{origin} {} {} {}", it.delivery_count, it.reason, it.entry.fields.len());
    }
    println!("{}", client.discard_dead_letters(dead, letters.first().map(|it| it.entry.id)).await?);
    println!("{}", client.redrive(Redrive::new(stream, "g", dead)).await?.redriven);
    Ok(())
}

async fn views(client: &Client, stream: &str) -> Outcome {
    let [string, hash, gone] = ["string", "hash", "gone"].map(|name| format!("{stream}:{name}"));
    let batch = Batch::new()
        .add(Operation::set_string(&string, "grün", Some(HOUR)))
        .add(Operation::set_string(&gone, "x", None))
        .add(Operation::set_hash_fields(&hash, (0..2_500).map(|n| (n.to_string(), "v"))))
        .add(Operation::delete_hash_fields(&hash, ["0"]))
        .add(Operation::delete_stream(&gone));
    client.batch(batch).await?;
    println!("{} {}", text(client.get_string(string).await?.as_ref()), text(client.get_string(gone).await?.as_ref()));
    let some = client.get_hash_fields(&hash, ["0", "1"]).await?;
    println!("{} {} {}", client.get_hash(&hash).await?.len(), some.len(), text(some.get(&b"1"[..])));
    Ok(())
}

async fn print_order(delivery: Delivery) -> Result<(), Failure> {
    let Order { id, customer, cents, paid, note, items } = delivery.decode()?;
    let Item { sku, count } = items.first().ok_or("no item")?;
    println!("{id} {customer} {} {paid} {} {sku} {count}", cents + 1, note.as_deref().unwrap_or("none"));
    Ok(())
}

async fn trimmed_tail(client: &Client, stream: &str) -> Outcome {
    let tail = |after| client.tail(Tail::of(stream).after(after));
    let Some(Err(millstream_client::Error::Trimmed { trimmed_id, .. })) = pin!(tail(EntryId::new(1, 0))).next().await
    else {
        return Err("the trim was not reported".into());
    };
    println!("trimmed {trimmed_id}");
    for entry in tail(trimmed_id).take(2).try_collect::<Vec<_>>().await? {
        println!("{}", entry.id);
    }
    Ok(())
}

#[derive(Debug, Clone, Default)]
struct Spans(Arc<Mutex<Vec<SpanData>>>);

impl SpanExporter for Spans {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        if let Ok(mut spans) = self.0.lock() {
            spans.extend(batch);
        }
        Ok(())
    }
}

async fn trace(client: &Client, stream: &str) -> Outcome {
    let spans = Spans::default();
    global::set_tracer_provider(SdkTracerProvider::builder().with_simple_exporter(spans.clone()).build());
    for _ in 0..2 {
        let request = Context::current_with_span(global::tracer("test").start("request"));
        client.with_request_key(stream).append(Append::to(stream).field("n", "1")).with_context(request).await?;
    }
    let (own, out, calls) = (client.clone(), format!("{stream}:out"), Arc::new(AtomicU32::new(0)));
    let handler = move |delivery: Delivery| {
        let (client, out, earlier_calls) = (own.clone(), out.clone(), calls.fetch_add(1, Ordering::Relaxed));
        async move {
            drop(global::tracer("test").start("charge"));
            if earlier_calls < 2 {
                return Err(Failure::retry("declined"));
            }
            Ok(delivery.ack_with(&client, Batch::new().add(Append::to(out).field("n", "1"))).await.map(drop)?)
        }
    };
    let first_entry =
        async |name| pin!(client.tail(Tail::of(format!("{stream}:{name}")).after(EntryId::MIN))).next().await;
    let redriven_and_done = async {
        first_entry("dead").await;
        let _ = client.redrive(Redrive::new(stream, "g", format!("{stream}:dead"))).await;
        first_entry("out").await;
    };
    Consumer::new(client, stream, "g", "rust").run_until(redriven_and_done, handler).await?;
    for span in spans.0.lock().map_err(|_| "poisoned")?.iter() {
        let attributes = span.attributes.iter().map(|it| (it.key.to_string(), it.value.to_string().into()));
        let line = serde_json::json!({
            "name": span.name,
            "kind": format!("{:?}", span.span_kind).to_lowercase(),
            "trace": span.span_context.trace_id().to_string(),
            "id": span.span_context.span_id().to_string(),
            "parent": span.parent_span_id.to_string(),
            "failed": matches!(span.status, Status::Error { .. }),
            "attributes": attributes.collect::<serde_json::Map<_, _>>(),
        });
        println!("{line}");
    }
    Ok(())
}
