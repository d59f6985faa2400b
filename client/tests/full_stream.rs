//! How calls wait for a full stream, in paused time.

use millstream_client::{Append, Error, Producer, Trim};
use tokio::time::Instant;

use crate::support::{Cluster, Step};

#[tokio::test(start_paused = true)]
async fn an_append_waits_until_its_deadline_and_a_producer_beyond_it() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.script("a:1", "append", vec![Step::Full; 400]);
    let (client, start) = (cluster.client(&["a:1"]), Instant::now());
    let error = client.append(Append::to("s").field("n", "1")).await.expect_err("full");
    assert!(matches!(&error, Error::StreamFull { stream, .. } if stream == "s"), "{error}");
    assert!(error.is_retryable() && error.has_no_side_effects());
    assert!((8..10).contains(&start.elapsed().as_secs()));
    assert_eq!(cluster.told("append")[..2], ["a:1:100/1<1", "a:1:100/2<2"]);

    Producer::new(&client).send(Append::to("s").field("n", "2")).await.await.expect("appended");
    assert!(30 < start.elapsed().as_secs());
    assert_eq!(cluster.appended(), [" n=2"]);
}

#[tokio::test(start_paused = true)]
async fn a_full_stream_does_not_decide_a_lost_attempt_with_a_key() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.script("a:1", "append", [Step::Cut].into_iter().chain(vec![Step::Full; 400]));
    let outcome = cluster.client(&["a:1"]).with_request_key("k").append(Append::to("s").field("n", "1")).await;
    assert!(matches!(outcome, Err(Error::OutcomeUnknown { .. })), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn a_producer_repeats_entries_with_different_trims_together_and_else_probes_with_one() {
    let entry = |value: &'static str| Append::to("s").field("n", value);
    for (last, single_appends) in [(entry("3").trim(Trim::max_length(1)), 0), (entry("3"), 1)] {
        let cluster = Cluster::new(&["a:1"]);
        cluster.script("a:1", "batch", [Step::Full]);
        let producer = Producer::new(&cluster.client(&["a:1"]));
        for append in [entry("1"), entry("2"), last] {
            producer.send(append).await;
        }
        producer.close().await.expect("all are appended");
        assert_eq!(cluster.seen("append").len(), single_appends);
        assert_eq!(cluster.seen("batch").len(), 2);
        assert_eq!(cluster.appended(), [" n=1", " n=2", " n=3"]);
    }
}
