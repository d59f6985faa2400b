//! How long calls wait for a full stream, in paused time.

use millstream_client::{Append, Error, Producer};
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
