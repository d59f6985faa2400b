//! The messages of a `Consumer` to fake nodes, in paused time. `node/tests/api/consumer.rs` tests it with real clusters.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use millstream_client::{
    Append, Batch, Client, Consumer, ConsumerError, ConsumerEvent, ConsumerTotals, Delivery, ErrorReason, Failure,
    Operation,
};
use tokio::time::sleep;

use crate::support::delivery::LEASE_MS;
use crate::support::{Cluster, Step};

const LEASE: Duration = Duration::from_millis(LEASE_MS);
const MOMENT: Duration = Duration::from_millis(100);

fn consumer(client: &Client) -> Consumer {
    Consumer::new(client, "s", "g", "c")
}

/// Acknowledged, failed, rejected, released, lost and unknown.
fn counts(totals: Result<ConsumerTotals, ConsumerError>) -> [u64; 6] {
    let totals = totals.expect("a complete shutdown");
    [totals.acknowledged, totals.failed, totals.rejected, totals.released, totals.leases_lost, totals.outcomes_unknown]
}

async fn succeed_after(time: Duration) -> Result<(), Failure> {
    sleep(time).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_handler_decides_the_settlement() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.provide(&["ok", "error", "reject", "panic", "hang"]);
    let handler = async |delivery: Delivery| match &delivery.entry.fields[0].1[..] {
        b"ok" => Ok(()),
        b"error" => Err(std::io::Error::other("busy").into()),
        b"reject" => Err(Failure::reject("invalid")),
        b"panic" => panic!("at {}", delivery.entry.id),
        _ => std::future::pending().await,
    };
    let consumer = consumer(&cluster.client(&["a:1"])).handler_timeout(MOMENT);
    assert_eq!(counts(consumer.run_until(sleep(LEASE), handler).await), [1, 3, 1, 0, 0, 0]);
    assert_eq!(
        cluster.consume_messages(),
        [
            "Ack 1",
            "Fail 2 busy",
            "Reject 3 invalid",
            "Fail 4 panicked: at 1-4",
            "Fail 5 timed out after 100ms",
            "drain"
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_drains_releases_waiting_entries_and_extends_running_ones() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.provide(&["a", "b", "c", "d"]);
    let consumer = consumer(&cluster.client(&["a:1"])).prefetch(2);
    assert_eq!(counts(consumer.run_until(sleep(MOMENT), |_| succeed_after(LEASE)).await), [1, 0, 0, 2, 0, 0]);
    assert_eq!(cluster.consume_messages(), ["drain", "Release 2", "Release 3", "Extend 1", "Extend 1", "Ack 1"]);
}

#[tokio::test(start_paused = true)]
async fn an_unconfirmed_settlement_is_sent_again_to_another_node() {
    for (failure, is_lost, expected) in [
        (Step::Cut, false, [2, 0, 0, 0, 0, 0]),
        (Step::Hang, false, [2, 0, 0, 0, 0, 0]),
        (Step::Refuse(ErrorReason::NoLeader, &[]), true, [1, 0, 0, 0, 0, 1]),
    ] {
        let cluster = Cluster::new(&["a:1", "b:1"]);
        cluster.provide(&["fast", "slow"]);
        cluster.script("a:1", "settlements", [failure.clone()]);
        if is_lost {
            cluster.lose_lease(1);
        }
        let handler = |delivery: Delivery| succeed_after(5 * LEASE * (delivery.token as u32 - 1));
        let consumer = consumer(&cluster.client(&["a:1", "b:1"])).concurrency(2);
        assert_eq!(counts(consumer.run_until(sleep(6 * LEASE), handler).await), expected, "{failure:?}");
        assert_eq!(cluster.told("consume"), ["a:1:-", "b:1:-"]);
        let mut results = cluster.consume_messages();
        results.retain(|message| message != "Extend 2");
        assert_eq!(results, ["Ack 1", "Ack 1", "Ack 2", "drain"], "{failure:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_lease_is_reported_once_and_its_waiting_entry_is_not_started() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.provide(&["running", "waiting"]);
    cluster.lose_lease(1);
    cluster.lose_lease(2);
    let lost = Arc::new(Mutex::new(Vec::new()));
    let observed = lost.clone();
    let consumer = consumer(&cluster.client(&["a:1"])).prefetch(1).on_event(move |event| {
        if let ConsumerEvent::LeaseLost { id, .. } = event {
            observed.lock().expect("not poisoned").push(id.to_string());
        }
    });
    let handler = async |delivery: Delivery| {
        delivery.lease_lost().await;
        Err(Failure::retry("stopped"))
    };
    assert_eq!(counts(consumer.run_until(sleep(LEASE), handler).await), [0, 0, 0, 0, 2, 0]);
    assert_eq!(*lost.lock().expect("not poisoned"), ["1-1", "1-2"]);
    assert_eq!(cluster.consume_messages(), ["Extend 1", "Extend 2", "Fail 1 stopped", "Release 2", "drain"]);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_without_a_node_ends_at_the_deadline() {
    let cluster = Cluster::new(&["a:1"]);
    let consumer = consumer(&cluster.client(&["a:1"]));
    cluster.provide(&["a"]);
    cluster.script("a:1", "settlements", [Step::Cut]);
    cluster.script("a:1", "consume", [Step::Answer]);
    cluster.script("a:1", "consume", vec![Step::Refuse(ErrorReason::NotReady, &[]); 1_000]);
    let unconfirmed = consumer.run_until(sleep(LEASE), async |_| Ok(())).await;
    assert!(matches!(unconfirmed, Err(ConsumerError::Unconfirmed { results: 1, .. })), "{unconfirmed:?}");
    assert_eq!(counts(consumer.run_until(sleep(LEASE), async |_| Ok(())).await), [0; 6], "nothing is unconfirmed");
}

#[tokio::test(start_paused = true)]
async fn an_invalid_concurrency_is_refused_before_any_call() {
    let cluster = Cluster::new(&["a:1"]);
    for (concurrency, prefetch) in [(0, 1), (10_000, 1), (u32::MAX, u32::MAX)] {
        let consumer = consumer(&cluster.client(&["a:1"])).concurrency(concurrency).prefetch(prefetch);
        assert_eq!(consumer.run(async |_| Ok(())).await, Err(ConsumerError::InvalidConcurrency));
    }
    assert!(cluster.connects().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_handler_chooses_the_delay_of_its_retry() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.provide(&["a", "b"]);
    let handler = async |delivery: Delivery| {
        let delay = if delivery.token == 1 { Duration::from_secs(90) } else { Duration::MAX };
        Err(Failure::retry_after(delay, "busy"))
    };
    let consumer = consumer(&cluster.client(&["a:1"]));
    assert_eq!(counts(consumer.run_until(sleep(LEASE), handler).await), [0, 2, 0, 0, 0, 0]);
    assert_eq!(
        cluster.consume_messages(),
        ["Fail 1 after 90000 ms: busy", "Fail 2 after 2592000000 ms: busy", "drain"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_wait_is_no_failure_unless_it_is_too_long() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.provide(&["a"; 4]);
    let handler = async |delivery: Delivery| match delivery.token {
        1 => Err(Failure::wait(Duration::ZERO, "")),
        2 => Err(Failure::wait(Duration::from_hours(30 * 24), "closed")),
        3 => Err(Failure::hold_tenant(MOMENT, "busy")),
        _ => Err(Failure::hold_tenant(Duration::from_secs(1_800_000_000), "a date")),
    };
    let totals = consumer(&cluster.client(&["a:1"])).prefetch(0).run_until(sleep(LEASE), handler).await;
    assert_eq!((totals.clone().map(|totals| totals.waited), counts(totals)), (Ok(3), [0, 1, 0, 0, 0, 0]));
    assert_eq!(
        cluster.consume_messages(),
        [
            "Wait 1 after 0 ms:",
            "Wait 2 after 2592000000 ms: closed",
            "Wait 3 with its tenant after 100 ms: busy",
            "Fail 4 a wait of 1800000000s exceeds the limit of 30 days: a date",
            "drain"
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn a_wait_shrinks_the_window_only_if_it_holds_the_tenant() {
    for (wait, windows) in [(Failure::wait(LEASE, ""), &[256][..]), (Failure::hold_tenant(LEASE, ""), &[256, 0, 1])] {
        let cluster = Cluster::new(&["a:1"]);
        cluster.provide(&["a"; 1_000]);
        let handler = move |job: Delivery| std::future::ready(if job.token < 600 { Ok(()) } else { Err(wait.clone()) });
        consumer(&cluster.client(&["a:1"])).run_until(sleep(MOMENT), handler).await.expect("a complete shutdown");
        assert_eq!(&cluster.windows()[7..], windows);
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_hold_ends_the_consumer() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.provide(&["a"]);
    cluster.script(
        "a:1",
        "settlements",
        [Step::Refuse(ErrorReason::InvalidArgument, &[("field", "settlements.hold_tenant")])],
    );
    let ended = consumer(&cluster.client(&["a:1"])).run(async |_| Err(Failure::hold_tenant(LEASE, ""))).await;
    assert!(
        matches!(&ended, Err(ConsumerError::Refused(it)) if it.metadata("field") == Some("settlements.hold_tenant")),
        "{ended:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn an_entry_whose_result_finds_no_room_is_released_instead_of_failed() {
    // The wait for room ends at the handler's timeout, or at the client's deadline.
    for timeout in [MOMENT, 10 * LEASE] {
        let cluster = Cluster::new(&["a:1"]);
        cluster.provide(&["a"]);
        cluster.script("a:1", "batch", vec![Step::Full; 400]);
        let client = cluster.client(&["a:1"]);
        let consumer = consumer(&client).handler_timeout(timeout);
        let handler = move |delivery: Delivery| {
            let client = client.clone();
            async move {
                let results = Batch::new().add(Append::to("results").field("n", "1"));
                delivery.ack_with(&client, results).await.map(drop).map_err(Failure::retry)
            }
        };
        assert_eq!(counts(consumer.run_until(sleep(5 * LEASE), handler).await), [0, 0, 0, 1, 0, 0], "{timeout:?}");
        let mut results = cluster.consume_messages();
        results.retain(|message| message != "Extend 1");
        assert_eq!(results, ["Release 1", "drain"], "{timeout:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_result_must_not_acknowledge_its_own_entry() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.provide(&["a"]);
    let client = cluster.client(&["a:1"]);
    let consumer = consumer(&client);
    let handler = move |delivery: Delivery| {
        let client = client.clone();
        async move {
            let results = Batch::new().add(Operation::ack("s", "g", [delivery.entry.id]));
            delivery.ack_with(&client, results).await.map(drop).map_err(Failure::retry)
        }
    };
    assert_eq!(counts(consumer.run_until(sleep(LEASE), handler).await), [0, 1, 0, 0, 0, 0]);
    assert!(cluster.consume_messages()[0].contains("own entry"));
    assert!(cluster.seen("batch").is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_refused_result_releases_a_delivery_that_is_gone_and_acknowledges_repeated_work() {
    for (refusal, settlement, expected) in [
        (Step::Refuse(ErrorReason::GuardFailed, &[("id", "1-1")]), "Release 1", [0, 0, 0, 0, 1, 0]),
        (Step::Refuse(ErrorReason::GuardFailed, &[("key_last_id", "1-1")]), "Fail 1", [0, 1, 0, 0, 0, 0]),
        (Step::Refuse(ErrorReason::IdempotencyConflict, &[("first_id", "7-0")]), "Ack 1", [1, 0, 0, 0, 0, 0]),
        (Step::Refuse(ErrorReason::IdempotencyConflict, &[("id", "7-0")]), "Fail 1", [0, 1, 0, 0, 0, 0]),
    ] {
        let cluster = Cluster::new(&["a:1"]);
        cluster.provide(&["a"]);
        cluster.script("a:1", "batch", [refusal.clone()]);
        let client = cluster.client(&["a:1"]);
        let consumer = consumer(&client);
        let handler = move |delivery: Delivery| {
            let client = client.clone();
            async move {
                let results = Batch::new().add(Append::to("results").field("n", "1"));
                delivery.ack_with(&client, results).await.map(drop).map_err(Failure::retry)
            }
        };
        assert_eq!(counts(consumer.run_until(sleep(LEASE), handler).await), expected, "{refusal:?}");
        assert!(cluster.consume_messages()[0].starts_with(settlement), "{refusal:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_missing_group_or_lease_recommends_a_declaration() {
    for (reason, metadata) in
        [(ErrorReason::GroupNotFound, &[][..]), (ErrorReason::InvalidArgument, &[("field", "group")])]
    {
        let cluster = Cluster::new(&["a:1"]);
        cluster.script("a:1", "consume", [Step::Refuse(reason, metadata)]);
        let error = consumer(&cluster.client(&["a:1"])).run(async |_| Ok(())).await.expect_err("refused");
        assert!(error.to_string().contains("client.declare_queue("), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_window_grows_for_fast_handlers_and_its_entries_do_not_wait_behind_a_slow_one() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.provide(&["a"; 1_000]);
    let handler = async |delivery: Delivery| if delivery.token == 600 { succeed_after(LEASE).await } else { Ok(()) };
    let released = || cluster.consume_messages().iter().filter(|message| message.starts_with("Release")).count();
    let shutdown = async {
        sleep(MOMENT).await;
        assert_eq!((cluster.windows(), released()), (vec![2, 4, 8, 16, 32, 64, 128, 256], 0));
        sleep(2 * MOMENT).await;
        assert_eq!((&cluster.windows()[8..], released()), (&[0, 1][..], 255));
    };
    let totals = consumer(&cluster.client(&["a:1"])).run_until(shutdown, handler).await;
    assert_eq!(counts(totals), [600, 0, 0, 255, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_chosen_window_changes_only_if_no_handler_starts() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.provide(&["a"; 100]);
    let handler = async |delivery: Delivery| if delivery.token == 50 { succeed_after(LEASE).await } else { Ok(()) };
    let totals = consumer(&cluster.client(&["a:1"])).prefetch(2).run_until(sleep(2 * LEASE), handler).await;
    assert_eq!((counts(totals), cluster.windows()), ([98, 0, 0, 2, 0, 0], vec![0, 1, 3]));
}

#[tokio::test(start_paused = true)]
async fn a_consumer_moves_to_the_leader_unless_that_fails() {
    let redirection = Step::Refuse(ErrorReason::NotLeader, &[("leader_address", "b:1")]);
    for (nodes, settlements, calls, failures) in [
        (&["a:1", "b:1"][..], Step::Answer, &["a:1 a:1,b:1", "b:1 -"][..], 0),
        (&["a:1"], Step::Answer, &["a:1 a:1,b:1", "a:1 -"], 1),
        (&["a:1", "b:1"], Step::Cut, &["a:1 a:1,b:1", "b:1 -", "a:1 a:1,b:1"], 1),
    ] {
        let cluster = Cluster::new(nodes);
        cluster.provide(&["a"]);
        cluster.script("a:1", "consume", [redirection.clone()]);
        cluster.script("b:1", "settlements", [settlements]);
        let (sender, events) = std::sync::mpsc::channel();
        let consumer = consumer(&cluster.client(&["a:1", "b:1"])).on_event(move |it| drop(sender.send(it.clone())));
        assert_eq!(counts(consumer.run_until(sleep(LEASE), async |_| Ok(())).await), [1, 0, 0, 0, 0, 0]);
        assert_eq!(cluster.consume_calls(), calls);
        assert_eq!(events.try_iter().filter(|it| matches!(it, ConsumerEvent::Disconnected { .. })).count(), failures);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failure_returns_the_window_to_its_base() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.provide(&["a"; 1_000]);
    let handler = async |delivery: Delivery| if delivery.token < 600 { Ok(()) } else { Err(Failure::retry("down")) };
    let totals = consumer(&cluster.client(&["a:1"])).run_until(sleep(MOMENT), handler).await;
    assert!(0 < counts(totals)[3], "nothing was released");
    assert_eq!(cluster.windows()[7..], [256, 0, 1]);
}

#[tokio::test(start_paused = true)]
async fn retries_are_not_fetched_ahead() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.provide(&[["a"; 600], ["retry"; 600]].concat());
    let totals = consumer(&cluster.client(&["a:1"])).run_until(sleep(MOMENT), async |_| Ok(())).await;
    assert!(0 < counts(totals)[3], "nothing was released");
    assert_eq!(cluster.windows()[7..], [256, 0, 1]);
}

#[tokio::test(start_paused = true)]
async fn no_entry_overtakes_those_that_a_lone_handler_has_released() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.provide(&["a"; 6]);
    cluster.script("a:1", "settlements", [Step::Cut]);
    let handler = async |_| succeed_after(MOMENT).await;
    let totals = consumer(&cluster.client(&["a:1"])).prefetch(2).run_until(sleep(LEASE), handler).await;
    // 3 waits when the call fails, and the next call begins with 4 to 6. The fake node does not deliver them again.
    assert_eq!(counts(totals), [2, 0, 0, 4, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn other_calls_do_not_follow_a_consumer_to_a_silent_leader() {
    let cluster = Cluster::new(&["a:1", "b:1"]);
    cluster.script("a:1", "consume", [Step::Refuse(ErrorReason::NotLeader, &[("leader_address", "b:1")])]);
    cluster.script("b:1", "consume", [Step::Hang]);
    let client = cluster.client(&["a:1", "b:1"]);
    let shutdown = async {
        sleep(MOMENT).await;
        client.batch(Batch::new().add(Append::to("out").field("n", "1"))).await.expect("stored");
    };
    assert_eq!(counts(consumer(&client).run_until(shutdown, async |_| Ok(())).await), [0; 6]);
    assert_eq!(cluster.told("batch"), ["a:1:100/1<1"]);
}
