//! `Consumer` and `Producer` of the client library with real clusters.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use millstream_client::{
    Append, Batch, Claim, Client, Consumer, ConsumerError, ConsumerEvent, ConsumerTotals, CreateGroup, Delivery, Entry,
    EntryId, ErrorReason, Failure, GroupPosition, ListScheduled, Policy, Producer, Range, Redrive, Schedule, Settle,
    SettleAction,
};
use parking_lot::Mutex;
use tokio::runtime::Runtime;
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinHandle;

use crate::support::{Cluster, TIMEOUT, client_address, run};

/// No lease of this length ends during a test.
const LONG: Duration = Duration::from_secs(600);

fn numbered(number: usize) -> Append {
    Append::to("s").field("n", number.to_string())
}

fn text<'a>(entry: &'a Entry, name: &str) -> &'a str {
    str::from_utf8(entry.get(name).expect("the field")).expect("text")
}

async fn entries(client: &Client, stream: &str) -> Vec<Entry> {
    client.range_all(Range::of(stream)).try_collect().await.expect("readable")
}

/// Creates the group `g` of the stream `s`, and appends numbered entries.
async fn prepare(client: &Client, policy: Policy, entries: usize) {
    let create = CreateGroup::new("s", "g", GroupPosition::After(EntryId::MIN)).create_stream();
    client.create_group(create).await.expect("created");
    client.set_policy("s", "g", policy).await.expect("set");
    let producer = Producer::new(client);
    for number in 0..entries {
        producer.send(numbered(number)).await;
    }
    producer.close().await.expect("appended");
}

/// A runtime whose tasks continue while the test kills nodes.
fn background() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("threads")
}

/// A consumer whose handlers each wait for a permit.
struct Worker {
    started: Arc<Mutex<Vec<Delivery>>>,
    events: Arc<Mutex<Vec<ConsumerEvent>>>,
    permits: Arc<Semaphore>,
    stop: Arc<Notify>,
    task: JoinHandle<Result<ConsumerTotals, ConsumerError>>,
}

impl Worker {
    fn start(runtime: &Runtime, consumer: Consumer) -> Self {
        let (started, events) = (Arc::<Mutex<Vec<Delivery>>>::default(), Arc::<Mutex<Vec<ConsumerEvent>>>::default());
        let (permits, stop) = (Arc::new(Semaphore::new(0)), Arc::new(Notify::new()));
        let (observed, deliveries, shared) = (events.clone(), started.clone(), permits.clone());
        let consumer = consumer.on_event(move |event| observed.lock().push(event.clone()));
        let handler = move |delivery| {
            deliveries.lock().push(delivery);
            let permits = shared.clone();
            async move {
                permits.acquire().await?.forget();
                Ok(())
            }
        };
        let stopped = stop.clone();
        let task = runtime.spawn(async move { consumer.run_until(stopped.notified(), handler).await });
        Self { started, events, permits, stop, task }
    }

    fn count(&self, is_wanted: impl Fn(&ConsumerEvent) -> bool) -> usize {
        self.events.lock().iter().filter(|event| is_wanted(event)).count()
    }

    /// Waits until this many handlers have started, and this many settlements were confirmed.
    fn wait_for(&self, cluster: &Cluster, started: usize, settled: usize) {
        cluster.eventually(&format!("{started} handlers and {settled} settlements"), || {
            let confirmed = self.count(|event| matches!(event, ConsumerEvent::Settled { .. }));
            ((self.started.lock().len(), confirmed) == (started, settled)).then_some(())
        });
    }

    /// The node of the last call.
    fn node(&self, cluster: &Cluster) -> Option<u64> {
        let address = self.events.lock().iter().rev().find_map(|event| match event {
            ConsumerEvent::Connected { address, .. } => Some(address.clone()),
            _ => None,
        });
        cluster.configs.keys().copied().find(|id| Some(client_address(*id)) == address)
    }

    fn finish(self) -> ConsumerTotals {
        self.stop.notify_one();
        run(self.task).expect("no panic").expect("a complete shutdown")
    }
}

#[test]
fn each_entry_is_acknowledged_once_although_the_leader_and_the_consumers_node_fail() {
    let (mut cluster, runtime) = (Cluster::start(3, |_| ()), background());
    let leader = cluster.leader();
    run(prepare(&cluster.client([1, 2, 3]), Policy::new().lease(LONG), 60));
    let follower = leader % 3 + 1;
    // A consumer moves to a leader that is among its endpoints.
    let client = cluster.client([follower, follower % 3 + 1]);
    let worker = Worker::start(&runtime, Consumer::new(&client, "s", "g", "c").concurrency(10).prefetch(0));
    worker.permits.add_permits(10);
    worker.wait_for(&cluster, 20, 10);

    // The handlers end during the election, and the call at the follower continues.
    cluster.kill(leader);
    worker.permits.add_permits(20);
    worker.wait_for(&cluster, 40, 30);
    assert_eq!(worker.node(&cluster), Some(follower));
    cluster.boot(leader).expect("it starts");
    cluster.converged();

    // Ten handlers are running. Another node takes their acknowledgements.
    cluster.kill(follower);
    worker.permits.add_permits(30);
    worker.wait_for(&cluster, 60, 60);
    assert_ne!(worker.node(&cluster), Some(follower));
    assert_eq!(worker.started.lock().iter().map(|delivery| delivery.entry.id).collect::<BTreeSet<_>>().len(), 60);
    assert_eq!(worker.finish().acknowledged, 60);
    let info = run(cluster.client([1, 2, 3]).get_policy("s", "g")).expect("described");
    assert_eq!((info.in_flight, info.ready, info.failed), (0, 0, 0));
}

#[test]
fn slow_handlers_keep_their_leases_and_a_shutdown_releases_waiting_entries() {
    const LEASE: Duration = Duration::from_millis(1_500);
    let (cluster, runtime) = (Cluster::start(1, |_| ()), background());
    let client = cluster.client([1]);
    runtime.block_on(prepare(&client, Policy::new().lease(LEASE), 10));
    let worker = Worker::start(&runtime, Consumer::new(&client, "s", "g", "c").concurrency(2).prefetch(3));
    worker.wait_for(&cluster, 2, 0);
    std::thread::sleep(LEASE + LEASE / 3);
    worker.stop.notify_one();
    worker.wait_for(&cluster, 2, 3);
    worker.permits.add_permits(2);
    let totals = worker.finish();
    assert_eq!((totals.acknowledged, totals.released, totals.leases_lost), (2, 3, 0));
    let info = runtime.block_on(client.get_policy("s", "g")).expect("described");
    assert_eq!((info.in_flight, info.ready, info.leases_expired), (0, 3, 0));
}

#[test]
fn the_acknowledgement_of_a_claimed_entry_is_reported_as_a_lost_lease() {
    let (cluster, runtime) = (Cluster::start(1, |_| ()), background());
    let client = cluster.client([1]);
    runtime.block_on(prepare(&client, Policy::new().lease(LONG), 1));
    let worker = Worker::start(&runtime, Consumer::new(&client, "s", "g", "c"));
    worker.wait_for(&cluster, 1, 0);
    let delivery = worker.started.lock()[0].clone();
    let id = delivery.entry.id;
    runtime.block_on(client.claim(Claim::new("s", "g", "other").ids([id]))).expect("claimed");
    worker.permits.add_permits(1);
    let totals = worker.finish();
    assert_eq!((totals.acknowledged, totals.leases_lost, delivery.is_lease_lost()), (0, 1, true));

    let settle = Settle::new("s", "g", "other").delivery(id, delivery.token, SettleAction::Ack);
    let settled = runtime.block_on(client.settle(settle.entry(id, SettleAction::Ack))).expect("settled");
    assert_eq!(settled.accepted, [false, true]);
}

/// Consumes until this many deliveries have ended.
async fn consume(client: &Client, deliveries: u32, handler: fn(Delivery) -> Result<(), Failure>) -> ConsumerTotals {
    let ended = Arc::new(Semaphore::new(0));
    let observed = ended.clone();
    let consumer = Consumer::new(client, "s", "g", "c")
        .on_event(move |event| observed.add_permits(matches!(event, ConsumerEvent::Settled { .. }).into()));
    let handler = move |delivery| std::future::ready(handler(delivery));
    consumer.run_until(ended.acquire_many(deliveries), handler).await.expect("a complete shutdown")
}

#[test]
fn failed_and_rejected_entries_become_dead_letters_and_can_be_redriven() {
    let cluster = Cluster::start(1, |_| ());
    run(async {
        let client = cluster.client([1]);
        let policy = Policy::new().lease(LONG).max_deliveries(2).dead_letter_stream("dead");
        let policy = policy.backoff(Duration::ZERO, Duration::ZERO);
        prepare(&client, policy.clone(), 3).await;
        let handler = |delivery: Delivery| match (text(&delivery.entry, "n"), delivery.delivery_count) {
            ("0", 1) => Err(Failure::retry("busy")),
            ("0", _) => Ok(()),
            ("1", _) => Err(Failure::retry("€".repeat(400))),
            _ => Err(Failure::reject("invalid")),
        };
        let totals = consume(&client, 5, handler).await;
        assert_eq!((totals.acknowledged, totals.failed, totals.rejected), (1, 3, 1));
        while entries(&client, "dead").await.len() < 2 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let letters = entries(&client, "dead").await;
        let letters: BTreeSet<_> = letters.iter().map(|it| (text(it, "n"), text(it, "dead-letter-reason"))).collect();
        assert_eq!(letters, [("1", &*"€".repeat(341)), ("2", "invalid")].into());

        assert_eq!(client.redrive(Redrive::new("s", "g", "dead")).await.expect("redriven").redriven, 2);
        assert_eq!(consume(&client, 2, |_| Ok(())).await.acknowledged, 2);
        let info = client.get_policy("s", "g").await.expect("described");
        assert_eq!((info.policy, info.dead_lettered, info.redriven, info.in_flight), (Some(policy), 2, 2, 0));
    });
}

#[test]
fn a_scheduled_entry_reaches_the_consumer_unless_it_is_cancelled() {
    let cluster = Cluster::start(1, |_| ());
    run(async {
        let client = cluster.client([1]);
        prepare(&client, Policy::new().lease(LONG), 0).await;
        let mut tickets = Vec::new();
        for _ in 0..3 {
            tickets.push(client.schedule(Schedule::after("s", LONG).field("n", "late")).await.expect("stored").ticket);
        }
        let listed = client.list_scheduled_all(ListScheduled::of("s").page_size(2)).map_ok(|entry| entry.ticket);
        assert_eq!(listed.try_collect::<Vec<_>>().await.expect("listed"), tickets);
        assert_eq!(client.cancel_scheduled("s", tickets).await.expect("cancelled").cancelled, 3);

        client.schedule(Schedule::at("s", 0).field("n", "due")).await.expect("stored");
        let handler = |it: Delivery| if text(&it.entry, "n") == "due" { Ok(()) } else { Err("another entry".into()) };
        assert_eq!(consume(&client, 1, handler).await.acknowledged, 1);
    });
}

#[test]
fn a_group_that_is_missing_has_no_lease_or_is_deleted_ends_the_consumer() {
    let cluster = Cluster::start(1, |_| ());
    run(async {
        let client = cluster.client([1]);
        prepare(&client, Policy::new().max_in_flight(1), 1).await;
        let reason = |outcome| match outcome {
            Err(ConsumerError::Refused(error)) => error.reason(),
            outcome => panic!("{outcome:?}"),
        };
        let missing = Consumer::new(&client, "s", "missing", "c").run(async |_| Ok(())).await;
        assert_eq!(reason(missing), Some(ErrorReason::GroupNotFound));
        let consumer = Consumer::new(&client, "s", "g", "c");
        assert_eq!(consumer.run(async |_| Ok(())).await, Err(ConsumerError::NoLease));

        client.set_policy("s", "g", Policy::new().lease(LONG)).await.expect("set");
        let delete_group = move |_| {
            let client = client.clone();
            async move { Ok(client.delete_group("s", "g").await.map(drop)?) }
        };
        assert_eq!(reason(consumer.run(delete_group).await), Some(ErrorReason::GroupNotFound));
    });
}

#[test]
fn a_producer_appends_each_entry_once_and_in_order_although_the_leader_fails() {
    let (mut cluster, runtime) = (Cluster::start(3, |_| ()), background());
    let (leader, client) = (cluster.leader(), cluster.client([1, 2, 3]));
    let (stop, stopped) = std::sync::mpsc::channel::<()>();
    let producing = runtime.spawn({
        let client = client.clone();
        async move {
            let (producer, mut pending) = (Producer::with_buffer(&client, 8_000), Vec::new());
            while stopped.try_recv().is_err() {
                pending.push(producer.send(numbered(pending.len())).await);
            }
            producer.close().await.expect("no entry has failed");
            futures::future::try_join_all(pending).await.expect("appended")
        }
    });
    let wait_for_batches = |cluster: &Cluster| {
        let leader = cluster.leader();
        let index = cluster.status(leader).applied_index + 10;
        cluster.eventually("more batches", || (index <= cluster.status(leader).applied_index).then_some(()));
    };
    wait_for_batches(&cluster);
    cluster.kill(leader);
    wait_for_batches(&cluster);
    stop.send(()).expect("the producer runs");
    let appended = runtime.block_on(async { tokio::time::timeout(TIMEOUT, producing).await });
    let appended = appended.expect("in time").expect("no panic");

    let expected = appended.iter().zip(0..).map(|(appended, number)| (appended.id, number.to_string()));
    let stored = runtime.block_on(entries(&client, "s"));
    let stored = stored.iter().map(|entry| (entry.id, text(entry, "n").to_owned()));
    assert_eq!(stored.collect::<Vec<_>>(), expected.collect::<Vec<_>>());
    assert!(appended.windows(2).any(|pair| pair[0].receipt == pair[1].receipt), "entries share log entries");
}

#[test]
fn a_refused_entry_of_a_producer_does_not_affect_the_others() {
    let cluster = Cluster::start(1, |config| config.limits.entry_bytes_max = 1_024);
    run(async {
        let client = cluster.client([1]);
        let (producer, mut pending) = (Producer::new(&client), Vec::new());
        let (too_large, old) = (numbered(9).field("x", vec![0; 2_000]), numbered(9).id(EntryId::new(1, 1)));
        for append in [numbered(0), Append::to("s"), numbered(1), too_large, numbered(2), old, numbered(3)] {
            pending.push(producer.send(append).await);
        }
        assert_eq!(producer.close().await.expect_err("the first error").reason(), Some(ErrorReason::InvalidArgument));
        let results = futures::future::join_all(pending).await;
        let refused: Vec<_> =
            results.iter().zip(0..).filter_map(|(it, at)| Some((at, it.as_ref().err()?.reason()?))).collect();
        use ErrorReason::{IdNotGreater, InvalidArgument, LimitExceeded};
        assert_eq!(refused, [(1, InvalidArgument), (3, LimitExceeded), (5, IdNotGreater)]);
        let stored = entries(&client, "s").await;
        assert_eq!(stored.iter().map(|entry| text(entry, "n")).collect::<Vec<_>>(), ["0", "1", "2", "3"]);
    });
}

#[test]
fn a_handler_stores_its_results_with_the_acknowledgement() {
    let cluster = Cluster::start(1, |_| {});
    let client = cluster.client([1]);
    run(async {
        prepare(&client, Policy::new().lease(LONG), 2).await;
        let (handled, shared) = (Arc::new(Semaphore::new(0)), client.clone());
        let permits = handled.clone();
        let handler = move |delivery: Delivery| {
            let (client, permits) = (shared.clone(), permits.clone());
            async move {
                let number = text(&delivery.entry, "n").to_owned();
                if number == "0" {
                    client.claim(Claim::new("s", "g", "grace").ids([delivery.entry.id])).await?;
                }
                let done = delivery.ack_with(&client, Batch::new().add(Append::to("results").field("n", number))).await;
                permits.add_permits(1);
                Ok(done.map(drop)?)
            }
        };
        let totals = Consumer::new(&client, "s", "g", "ada").run_until(handled.acquire_many(2), handler).await;
        assert_eq!(totals.map(|it| (it.acknowledged, it.leases_lost, it.failed)), Ok((1, 1, 0)));
        assert_eq!(entries(&client, "results").await.iter().map(|entry| text(entry, "n")).collect::<Vec<_>>(), ["1"]);
    });
}
