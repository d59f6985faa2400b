//! The calls of a `Producer` to fake nodes, in paused time.

use std::time::Duration;

use millstream_client::{Append, Error, ErrorReason, Producer};
use tokio::time::timeout;

use crate::support::{Cluster, Step};

fn entry(value: &'static str) -> Append {
    Append::to("s").field("n", value)
}

#[tokio::test(start_paused = true)]
async fn a_lost_batch_is_retried_in_a_session_even_if_the_client_has_none() {
    let cluster = Cluster::new(&["a:1", "b:1"]);
    cluster.script("a:1", "batch", [Step::Cut]);
    let producer = Producer::new(&cluster.client_without_sessions(&["a:1", "b:1"]));
    for value in ["1", "2", "3"] {
        producer.send(entry(value)).await;
    }
    producer.close().await.expect("all are appended");
    assert_eq!(cluster.told("batch"), ["a:1:100/1<1", "b:1:100/1<1"]);
    assert_eq!(cluster.appended(), [" n=1", " n=2", " n=3"]);
    assert_eq!(cluster.seen("close_session").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_full_buffer_blocks_until_a_result_and_a_flush_reports_the_error_once() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.script("a:1", "append", [Step::Hang]);
    let producer = Producer::with_buffer(&cluster.client(&["a:1"]), 100);
    let hanging = producer.send(entry("1")).await;
    assert!(timeout(Duration::from_secs(5), producer.send(entry("cancelled"))).await.is_err());
    producer.send(entry("2")).await.await.expect("appended");
    assert!(matches!(hanging.await, Err(Error::OutcomeUnknown { .. })));
    assert!(matches!(producer.flush().await, Err(Error::OutcomeUnknown { .. })));
    assert_eq!(producer.flush().await, Ok(()));
    assert_eq!(cluster.appended(), [" n=2"]);
    assert_eq!(cluster.told("append"), ["a:1:100/1<1", "a:1:100/2<2"], "the second call excludes a late first one");
}

#[tokio::test(start_paused = true)]
async fn closing_the_client_stores_the_entries_of_open_and_dropped_producers() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    let open = Producer::new(&client);
    open.send(entry("1")).await;
    Producer::new(&client).send(entry("1")).await;
    assert_eq!(client.close().await, Ok(()));
    assert_eq!(cluster.appended(), [" n=1"; 2]);
}

#[tokio::test(start_paused = true)]
async fn closing_the_client_fails_if_an_entry_is_not_stored() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    let reason = |result: Result<(), Error>| result.expect_err("refused").reason();
    cluster.script("a:1", "append", vec![Step::Refuse(ErrorReason::PermissionDenied, &[]); 2]);
    Producer::new(&client).send(entry("dropped")).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(reason(client.close().await), Some(ErrorReason::PermissionDenied));

    let producer = Producer::new(&client);
    producer.send(entry("open")).await;
    assert_eq!(reason(client.close().await), Some(ErrorReason::PermissionDenied));
    assert_eq!(reason(producer.flush().await), Some(ErrorReason::PermissionDenied));

    cluster.script("a:1", "append", vec![Step::Full; 10_000]);
    producer.send(entry("waits for room")).await;
    assert!(matches!(client.close().await, Err(Error::OutcomeUnknown { .. })));
}

#[tokio::test(start_paused = true)]
async fn a_batch_has_almost_one_mebibyte_or_half_of_that_with_a_short_deadline() {
    // 15 entries of 64 KiB, or 7.
    for (seconds, calls) in [(10, 2), (5, 5)] {
        let cluster = Cluster::new(&["a:1"]);
        let producer = Producer::new(&cluster.client(&["a:1"]).with_deadline(Duration::from_secs(seconds)));
        for _ in 0..30 {
            producer.send(Append::to("s").field("n", vec![b'x'; 64 << 10])).await;
        }
        producer.close().await.expect("all are appended");
        assert_eq!(cluster.seen("batch").len(), calls, "{seconds} s");
    }
}
