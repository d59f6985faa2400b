//! The calls in which `Delivery::ack_with` sends the results of concurrent handlers to fake nodes, in paused time.

use std::time::Duration;

use futures::future::join_all;
use millstream_client::{
    Append, Batch, Client, Consumer, Delivery, Entry, EntryId, Error, ErrorReason, Operation, OperationResult, Settle,
    SettleAction, Trim,
};
use tokio::time::{sleep, timeout};

use crate::support::{Cluster, Step};

const MOMENT: Duration = Duration::from_millis(100);

/// The first result is in flight while the others arrive.
fn cluster(then: impl IntoIterator<Item = Step>) -> (Cluster, Client) {
    let cluster = Cluster::new(&["a:1"]);
    cluster.script("a:1", "batch", [Step::Delay(MOMENT)].into_iter().chain(then));
    let client = cluster.client(&["a:1"]);
    (cluster, client)
}

fn plain() -> Batch {
    Batch::new().add(Append::to("out").field("n", "1"))
}

/// Stores a result after `ms`. Returns the position of its append in the call, from 1.
async fn store(client: &Client, ms: u64, batch: Batch) -> Result<u64, Error> {
    sleep(Duration::from_millis(ms)).await;
    let done = Delivery::new(Entry { id: EntryId::new(1, ms), fields: Vec::new() }, 1).ack_with(client, batch).await?;
    assert_eq!(done.receipt.log_index, 17);
    match &done.results[..] {
        [Ok(OperationResult::Append(appended)), .., _] => Ok(appended.id.seq),
        results => panic!("{results:?}"),
    }
}

async fn store_all(client: &Client, batches: Vec<Batch>) -> Vec<Result<u64, Error>> {
    join_all(batches.into_iter().zip(0..).map(|(batch, n)| store(client, 5 * n, batch))).await
}

#[tokio::test(start_paused = true)]
async fn results_that_wait_share_a_call_which_is_retried_as_it_is() {
    let (cluster, client) = cluster([Step::Cut]);
    assert_eq!(store_all(&client, vec![plain(); 4]).await, [1, 1, 3, 5].map(Ok));
    assert_eq!(cluster.batches(), [2, 6, 6]);
    assert_eq!(cluster.told("batch"), ["a:1:100/1<1", "a:1:100/2<2", "a:1:100/2<2"]);
}

#[tokio::test(start_paused = true)]
async fn after_a_refusal_each_result_has_its_own_outcome() {
    let refusal = Step::Refuse(ErrorReason::GuardFailed, &[]);
    for (step, failures, batches) in [(refusal, 1, &[2, 6, 2, 2, 2][..]), (Step::Full, 0, &[2, 6, 2, 2, 2, 2])] {
        let (cluster, client) = cluster([step.clone(), step]);
        let outcomes = store_all(&client, vec![plain(); 4]).await;
        assert_eq!(outcomes.iter().filter(|outcome| outcome.is_err()).count(), failures);
        assert_eq!((&cluster.batches()[..], cluster.appended().len()), (batches, 4 - failures));
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_with_an_unknown_outcome_is_not_split() {
    let (cluster, client) = cluster([Step::Hang]);
    let outcomes = store_all(&client, vec![plain(); 3]).await;
    assert!(matches!(outcomes[..], [Ok(1), Err(Error::OutcomeUnknown { .. }), Err(Error::OutcomeUnknown { .. })]));
    assert_eq!(cluster.batches(), [2, 4]);
}

#[tokio::test(start_paused = true)]
async fn results_that_could_affect_others_go_alone() {
    let append = || Append::to("out").field("n", "1");
    for (batch, key) in [
        (plain().absent("other"), None),
        (Batch::new().add(append().if_key_last_id(EntryId::MIN)), None),
        (Batch::new().add(append().trim(Trim::max_length(1))), None),
        (plain().add(Operation::get_stream("out")), None),
        (Batch::new().add(append().field("large", vec![b'x'; 600_000])), None),
        (plain().add(Settle::new("other", "g", "c").delivery(EntryId::MIN, 1, SettleAction::Ack)), None),
        (plain(), Some("key")),
    ] {
        let (cluster, client) = cluster([]);
        let client = key.map_or(client.clone(), |key| client.with_request_key(key));
        assert_eq!(store_all(&client, vec![batch; 3]).await, [1, 1, 1].map(Ok));
        assert_eq!(cluster.batches().len(), 3);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_handler_withdraws_a_waiting_result_and_does_not_affect_others() {
    let (cluster, client) = cluster([Step::Delay(MOMENT)]);
    let (_, waiting, in_flight, other) = tokio::join!(
        store(&client, 0, plain()),
        timeout(MOMENT / 2, store(&client, 5, plain())),
        timeout(MOMENT * 3 / 2, store(&client, 10, plain())),
        store(&client, 15, plain()),
    );
    assert!(waiting.is_err() && in_flight.is_err());
    assert_eq!((other, cluster.batches()), (Ok(3), vec![2, 4]));
}

#[tokio::test(start_paused = true)]
async fn a_result_does_not_spend_its_deadline_behind_a_call_that_hangs() {
    let (cluster, client) = cluster([Step::Hang]);
    let (_, hanging, later) = tokio::join!(
        store(&client, 0, plain()),
        store(&client, 200, plain()),
        timeout(Duration::from_secs(2), store(&client, 300, plain())),
    );
    assert!(matches!(hanging, Err(Error::OutcomeUnknown { .. })));
    assert_eq!((later, cluster.batches()), (Ok(Ok(1)), vec![2, 2, 2]));
}

#[tokio::test(start_paused = true)]
async fn results_for_different_streams_share_no_call() {
    let (cluster, client) = cluster([Step::Delay(MOMENT)]);
    cluster.provide(&["a"; 6]);
    let consume = |stream| {
        let (consumer, client) = (Consumer::new(&client, stream, "g", "c").concurrency(3).prefetch(0), client.clone());
        let handler = move |delivery: Delivery| {
            let client = client.clone();
            async move {
                sleep(Duration::from_millis(5 * delivery.token)).await;
                Ok(delivery.ack_with(&client, plain()).await.map(drop)?)
            }
        };
        async move { consumer.run_until(sleep(10 * MOMENT), handler).await.expect("no error") }
    };
    tokio::join!(consume("a"), consume("b"));
    assert_eq!(cluster.batches(), [2, 2, 4, 4]);
}

#[tokio::test(start_paused = true)]
async fn the_first_refusal_by_a_full_stream_is_reported() {
    for (results, reports) in [(2, 1), (3, 2)] {
        let (cluster, client) = cluster([Step::Full]);
        let (sender, reported) = std::sync::mpsc::channel();
        let client = client.with_full_stream_callback(move |_| sender.send(()).expect("a receiver"));
        store_all(&client, vec![plain(); results]).await;
        assert_eq!((reported.try_iter().count(), cluster.appended().len()), (reports, results));
    }
}
