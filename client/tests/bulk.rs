//! Bulk handlers against fake nodes, in paused time.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use millstream_client::{
    Append, Batch, Client, Consumer, ConsumerError, Delivery, Entry, EntryId, ErrorReason, Failure,
};
use opentelemetry::trace::Status;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
use tokio::time::{Instant, sleep};

use crate::support::delivery::LEASE_MS;
use crate::support::{Cluster, Step};

const LEASE: Duration = Duration::from_millis(LEASE_MS);
const MOMENT: Duration = Duration::from_millis(100);

struct Test {
    cluster: Cluster,
    client: Client,
    consumer: Consumer,
    /// The time of the shutdown.
    time: Duration,
}

impl Test {
    fn new(values: &[&str]) -> Self {
        let cluster = Cluster::new(&["a:1"]);
        cluster.provide(values);
        let client = cluster.client(&["a:1"]);
        Self { consumer: Consumer::new(&client, "s", "g", "c"), cluster, client, time: 5 * LEASE }
    }

    fn with(self, options: impl FnOnce(Consumer) -> Consumer) -> Self {
        Self { consumer: options(self.consumer), ..self }
    }

    /// Returns the tokens of each call, like `12 3` for two calls.
    async fn run<F>(&self, size: u32, handler: impl Fn(Vec<Delivery>, Client) -> F + Send + Sync + 'static) -> String
    where
        F: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        let ((sender, calls), client) = (std::sync::mpsc::channel(), self.client.clone());
        let handler = move |deliveries: Vec<Delivery>| {
            sender.send(deliveries.iter().map(|it| it.token.to_string()).collect::<String>()).expect("a receiver");
            handler(deliveries, client.clone())
        };
        self.consumer.run_bulk_until(sleep(self.time), size, handler).await.expect("a complete shutdown");
        calls.try_iter().collect::<Vec<_>>().join(" ")
    }

    /// The settlements, without extensions.
    fn results(&self) -> String {
        let mut messages = self.cluster.consume_messages();
        messages.retain(|message| message != "drain" && !message.starts_with("Extend"));
        messages.join(", ")
    }
}

fn is_bad(delivery: &Delivery) -> bool {
    delivery.entry.fields[0].1 == "bad"
}

/// Rejects the bad entries, and stores one result for the others.
async fn store(deliveries: Vec<Delivery>, client: Client) -> Result<(), Failure> {
    deliveries.iter().filter(|it| is_bad(it)).for_each(|bad| bad.fail(Failure::reject("bad")));
    Delivery::ack_all_with(&deliveries, &client, Batch::new().add(Append::to("out").field("n", "1"))).await?;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn only_a_call_that_could_get_more_entries_waits() {
    for (entries, max_bytes, calls, times) in
        [(6, 0, "123 456", &[0, 0][..]), (7, 0, "123 456 7", &[0, 0, 1]), (2, 1_000, "12", &[1]), (2, 4, "12", &[0])]
    {
        let test = Test::new(&vec!["a"; entries]).with(|consumer| consumer.max_bytes(max_bytes));
        let (start, (sender, waits)) = (Instant::now(), std::sync::mpsc::channel());
        let handler = move |_, _| {
            sender.send(start.elapsed().as_millis() / 50).expect("a receiver");
            async { Ok(()) }
        };
        assert_eq!(test.run(3, handler).await, calls);
        assert_eq!(waits.try_iter().collect::<Vec<_>>(), times, "{calls}");
        assert_eq!(test.results().matches("Ack").count(), entries);
    }
}

#[tokio::test(start_paused = true)]
async fn each_entry_can_have_its_own_outcome() {
    let test = Test::new(&["a"; 5]);
    let handler = async |deliveries: Vec<Delivery>, _| {
        deliveries[1].fail(std::io::Error::other("busy"));
        deliveries[2].fail(Failure::reject("invalid"));
        deliveries[3].fail(Failure::retry_after(MOMENT, "later"));
        Ok(())
    };
    assert_eq!(test.run(5, handler).await, "12345");
    assert_eq!(test.results(), "Ack 1, Fail 2 busy, Reject 3 invalid, Fail 4 after 100 ms: later, Ack 5");
}

#[tokio::test(start_paused = true)]
async fn a_single_handler_can_use_fail() {
    let test = Test::new(&["a"]);
    let handler = async |delivery: Delivery| {
        delivery.fail(Failure::reject("invalid"));
        Ok(())
    };
    test.consumer.run_until(sleep(LEASE), handler).await.expect("a complete shutdown");
    assert_eq!(test.results(), "Reject 1 invalid");
}

#[tokio::test(start_paused = true)]
async fn a_failed_call_is_split_until_the_bad_entry_is_alone() {
    for result in ["Fail 3 busy", "Reject 3 invalid", "Fail 3 panicked: no", "Fail 3 timed out after 100ms"] {
        let test = Test::new(&["a", "a", "bad", "a", "a", "a"]).with(|consumer| consumer.handler_timeout(MOMENT));
        let handler = move |deliveries: Vec<Delivery>, _| async move {
            if !deliveries.iter().any(is_bad) {
                return Ok(());
            }
            deliveries[0].fail(Failure::reject("forgotten"));
            match result {
                "Fail 3 busy" => Err(Failure::retry("busy")),
                "Reject 3 invalid" => Err(Failure::reject("invalid")),
                "Fail 3 panicked: no" => panic!("no"),
                _ => std::future::pending().await,
            }
        };
        assert_eq!(test.run(5, handler).await, "12345 123 12 3 45 6");
        assert_eq!(test.results(), format!("Ack 1, Ack 2, {result}, Ack 4, Ack 5, Ack 6"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_delay_or_a_release_applies_to_all_entries() {
    for (failure, results) in [
        (Failure::retry_after(MOMENT, "busy"), "Fail 1 after 100 ms: busy, Fail 2 after 100 ms: busy"),
        (Failure::wait(MOMENT, "closed"), "Wait 1 after 100 ms: closed, Wait 2 after 100 ms: closed"),
        (Failure::release(), "Release 1, Release 2"),
    ] {
        let test = Test::new(&["a"; 2]);
        assert_eq!(test.run(2, move |_, _| std::future::ready(Err(failure.clone()))).await, "12");
        assert_eq!(test.results(), results);
    }
}

#[tokio::test(start_paused = true)]
async fn a_half_is_extended_while_it_waits_and_released_by_a_shutdown() {
    let test = Test { time: LEASE / 2, ..Test::new(&["a"; 2]) };
    let handler = async |deliveries: Vec<Delivery>, _| {
        if deliveries.len() == 2 {
            return Err(Failure::retry("busy"));
        }
        sleep(LEASE * 3 / 5).await;
        Ok(())
    };
    assert_eq!(test.run(2, handler).await, "12 1");
    assert_eq!(test.cluster.consume_messages(), ["Extend 1", "Extend 2", "drain", "Release 2", "Ack 1"]);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_has_ended_cannot_affect_the_next_one() {
    let (test, first) = (Test::new(&["a"; 2]), Arc::new(Mutex::new(Vec::new())));
    let handler = move |deliveries: Vec<Delivery>, client| {
        let first = first.clone();
        async move {
            if deliveries.len() == 2 {
                *first.lock().expect("not poisoned") = deliveries;
                return Err(Failure::retry("busy"));
            }
            let first = first.lock().expect("not poisoned").clone();
            first.iter().for_each(|delivery| delivery.fail(Failure::reject("too late")));
            let late = Delivery::ack_all_with(&first, &client, Batch::new()).await;
            assert_eq!(late.expect_err("too late").reason(), Some(ErrorReason::InvalidArgument));
            Ok(())
        }
    };
    assert_eq!(test.run(2, handler).await, "12 1 2");
    assert_eq!(test.results(), "Ack 1, Ack 2");
}

#[tokio::test(start_paused = true)]
async fn a_batch_acknowledges_the_entries_without_a_failure_and_needs_one() {
    let test = Test::new(&["a", "bad", "a", "bad"]);
    assert_eq!(test.run(3, store).await, "123 4");
    assert_eq!(test.cluster.settled_in_batches(), [[1, 3]]);
    assert_eq!(test.results(), "Ack 1, Reject 2 bad, Ack 3, Reject 4 bad");
}

#[tokio::test(start_paused = true)]
async fn a_refused_batch_is_split_even_if_the_handler_ignores_that() {
    let duplicate = Step::Refuse(ErrorReason::IdempotencyConflict, &[("first_id", "7-0")]);
    for refusal in [Step::Refuse(ErrorReason::InvalidArgument, &[]), duplicate] {
        let test = Test::new(&["a"; 4]);
        test.cluster.script("a:1", "batch", [refusal]);
        assert_eq!(
            test.run(4, async |deliveries, client| store(deliveries, client).await.or(Ok(()))).await,
            "1234 12 34"
        );
        assert_eq!(test.cluster.settled_in_batches(), [&[1, 2, 3, 4][..], &[1, 2], &[3, 4]]);
        assert_eq!(test.cluster.appended().len(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn an_entry_whose_own_batch_is_refused_fails_even_if_the_handler_ignores_that() {
    let test = Test::new(&["a"; 2]);
    test.cluster.script("a:1", "batch", vec![Step::Refuse(ErrorReason::InvalidArgument, &[]); 2]);
    assert_eq!(test.run(2, async |deliveries, client| store(deliveries, client).await.or(Ok(()))).await, "12 1 2");
    let results = test.results();
    assert!(results.starts_with("Fail 1 ") && results.ends_with(", Ack 2"), "{results}");
}

#[tokio::test(start_paused = true)]
async fn entries_whose_results_find_no_room_are_released_even_if_the_handler_ignores_that() {
    let test = Test::new(&["a"; 2]);
    test.cluster.script("a:1", "batch", vec![Step::Full; 400]);
    assert_eq!(test.run(2, async |deliveries, client| store(deliveries, client).await.or(Ok(()))).await, "12");
    assert_eq!(test.results(), "Release 1, Release 2");
}

#[tokio::test(start_paused = true)]
async fn a_single_handler_that_ignores_the_fate_of_its_batch_does_not_acknowledge() {
    for (steps, patience, settlement) in [
        (vec![Step::Refuse(ErrorReason::GuardFailed, &[("key_last_id", "1-1")])], 4 * LEASE, "Fail 1 "),
        (vec![Step::Full; 400], 4 * LEASE, "Release 1"),
        (vec![Step::Full; 400], MOMENT, "Release 1"),
        (vec![Step::Hang; 400], 4 * LEASE, "Fail 1 "),
        (vec![Step::Hang], MOMENT, "Fail 1 the handler has not waited"),
    ] {
        let test = Test::new(&["a"]);
        test.cluster.script("a:1", "batch", steps);
        let client = test.client.clone();
        let handler = move |delivery: Delivery| {
            let client = client.clone();
            async move {
                let stored = delivery.ack_with(&client, Batch::new().add(Append::to("out").field("n", "1")));
                let _ignored = tokio::time::timeout(patience, stored).await;
                Ok(())
            }
        };
        test.consumer.run_until(sleep(test.time), handler).await.expect("a complete shutdown");
        assert!(test.results().starts_with(settlement), "{} instead of {settlement}", test.results());
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_refusal_a_handler_can_choose_an_outcome_or_give_up_its_results() {
    let test = Test::new(&["bad", "a"]);
    test.cluster.script("a:1", "batch", vec![Step::Refuse(ErrorReason::InvalidArgument, &[]); 2]);
    let handler = async |deliveries: Vec<Delivery>, client| {
        let delivery = &deliveries[0];
        delivery.ack_with(&client, Batch::new().add(Append::to("out").field("n", "1"))).await.expect_err("refused");
        if is_bad(delivery) {
            delivery.fail(Failure::reject("bad"));
        } else {
            delivery.ack_with(&client, Batch::new()).await?;
        }
        Ok(())
    };
    assert_eq!(test.run(1, handler).await, "1 2");
    assert_eq!(test.results(), "Reject 1 bad, Ack 2");
}

#[tokio::test(start_paused = true)]
async fn entries_whose_results_are_stored_are_not_handled_again() {
    let test = Test::new(&["a", "a", "bad"]);
    let handler = async |deliveries: Vec<Delivery>, client| {
        for delivery in deliveries {
            if is_bad(&delivery) {
                return Err(Failure::reject("bad"));
            }
            delivery.ack_with(&client, Batch::new()).await?;
        }
        Ok(())
    };
    assert_eq!(test.run(3, handler).await, "123 3");
    assert_eq!(test.results(), "Ack 1, Ack 2, Reject 3 bad");
}

#[tokio::test(start_paused = true)]
async fn a_lost_lease_returns_the_entries_of_its_batch_and_those_that_would_overtake_them() {
    let test = Test::new(&["a"; 4]);
    test.cluster.script("a:1", "batch", [Step::Refuse(ErrorReason::GuardFailed, &[("id", "1-2")])]);
    assert_eq!(test.run(3, async |deliveries, client| store(deliveries, client).await.or(Ok(()))).await, "123");
    assert_eq!(test.results(), "Release 1, Release 2, Release 3, Release 4");
}

#[tokio::test(start_paused = true)]
async fn without_a_batch_a_lost_lease_affects_only_its_entry() {
    let test = Test::new(&["a"; 2]);
    test.cluster.lose_lease(2);
    let handler = async |deliveries: Vec<Delivery>| {
        deliveries[1].lease_lost().await;
        assert!(!deliveries[0].is_lease_lost());
        Ok(())
    };
    let totals = test.consumer.run_bulk_until(sleep(LEASE), 2, handler).await.expect("a complete shutdown");
    assert_eq!((totals.acknowledged, totals.leases_lost), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_full_stream_splits_nothing() {
    let test = Test::new(&["a"; 2]).with(|consumer| consumer.handler_timeout(MOMENT));
    test.cluster.script("a:1", "batch", vec![Step::Full; 400]);
    assert_eq!(test.run(2, store).await, "12");
    assert_eq!(test.results(), "Release 1, Release 2");
}

#[tokio::test(start_paused = true)]
async fn an_invalid_size_is_refused_before_any_call() {
    let test = Test::new(&[]);
    for size in [0, 1_001] {
        assert_eq!(test.consumer.run_bulk(size, async |_| Ok(())).await, Err(ConsumerError::InvalidBulkSize));
    }
    assert!(test.cluster.connects().is_empty());
}

#[test]
fn a_unit_test_can_read_the_failure_of_a_delivery() {
    let delivery = Delivery::new(Entry { id: EntryId::MIN, fields: Vec::new() }, 1);
    assert_eq!(delivery.failure(), None);
    delivery.clone().fail("busy");
    assert_eq!(delivery.failure(), Some(Failure::retry("busy")));
}

#[derive(Debug, Clone, Default)]
struct Spans(Arc<Mutex<Vec<SpanData>>>);

impl SpanExporter for Spans {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        self.0.lock().expect("not poisoned").extend(batch);
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_has_one_span_that_is_linked_to_each_entry() {
    let spans = Spans::default();
    let provider = SdkTracerProvider::builder().with_simple_exporter(spans.clone()).build();
    opentelemetry::global::set_tracer_provider(provider);
    let mut test = Test::new(&[]);
    let parents = [1, 2, 3].map(|trace| format!("00-{trace:032x}-{trace:016x}-01"));
    test.cluster.provide_in("traceparent", &parents.each_ref().map(String::as_str));
    test.consumer = Consumer::new(&test.client.with_tracing(), "s", "g", "c");
    let handler = async |deliveries: Vec<Delivery>, _| {
        deliveries[0].fail(if deliveries[0].token == 3 { "busy".into() } else { Failure::wait(MOMENT, "") });
        Ok(())
    };
    assert_eq!(test.run(2, handler).await, "12 3");
    test.cluster.provide(&["a"]);
    assert_eq!(test.run(2, handler).await, "1");
    let summary = |span: &SpanData| {
        let links: Vec<_> = span.links.iter().map(|link| link.span_context.span_id().to_bytes()[7]).collect();
        let count = span.attributes.iter().find(|it| it.key.as_str() == "messaging.batch.message_count");
        (links, span.parent_span_id.to_bytes()[7], count.map(|it| it.value.to_string()), span.status != Status::Unset)
    };
    let spans: Vec<_> = spans.0.lock().expect("not poisoned").iter().map(summary).collect();
    assert_eq!(
        spans,
        [(vec![1, 2], 0, Some("2".to_owned()), false), (vec![3], 3, None, true), (vec![], 0, None, false)]
    );
}
