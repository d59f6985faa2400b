//! The retries of the client, against scripted nodes. Time is paused: tokio skips every wait as soon as all tasks are
//! idle.

use std::time::Duration;

use crate::support::{Cluster, Step};
use futures::TryStreamExt;
use millstream_client::{Append, EntryId, Error, ErrorReason, Range, Read, ReadGroup};
use tokio::time::Instant;
use tonic::Code;

fn entry() -> Append {
    Append::to("orders").field("item", "tea")
}

fn refuse(reason: ErrorReason) -> Step {
    Step::Refuse(reason, &[])
}

#[tokio::test(start_paused = true)]
async fn a_hint_is_followed_at_once_and_remembered() {
    let cluster = Cluster::new(&["a:1", "b:1", "c:1"]);
    cluster.script("a:1", "open_session", [Step::Refuse(ErrorReason::NotLeader, &[("leader_address", "c:1")])]);
    let client = cluster.client(&["a:1", "b:1"]);
    let started = Instant::now();
    client.append(entry()).await.expect("appended");
    client.append(entry()).await.expect("appended");
    assert_eq!(started.elapsed(), Duration::ZERO);
    assert_eq!(cluster.told("append"), ["c:1:100/1<1", "c:1:100/2<2"]);
    assert_eq!(client.leader().as_deref(), Some("c:1"));
}

#[tokio::test(start_paused = true)]
async fn circular_leader_hints_cause_backoff() {
    let cluster = Cluster::new(&["a:1", "b:1"]);
    let to_b = Step::Refuse(ErrorReason::NotLeader, &[("leader_address", "b:1")]);
    let to_a = Step::Refuse(ErrorReason::NotLeader, &[("leader_address", "a:1")]);
    cluster.script("a:1", "append", vec![to_b; 10_000]);
    cluster.script("b:1", "append", vec![to_a; 10_000]);
    let error = cluster.client(&["a:1"]).append(entry()).await.expect_err("nobody leads");
    assert_eq!(error.reason(), Some(ErrorReason::NotLeader));
    assert!(matches!(error, Error::Unavailable { .. }) && error.has_no_side_effects());
    let asked = cluster.seen("append").len();
    // In 10 s. Without growing delays, it would be more than 1,000.
    assert!((50..=200).contains(&asked), "{asked}");
}

const STANDBY: Step = Step::Refuse(ErrorReason::NotReady, &[("hold", "standby")]);
const SWITCHED: Step = Step::Refuse(ErrorReason::NotReady, &[("hold", "switched")]);

#[tokio::test(start_paused = true)]
async fn an_interactive_client_fails_when_all_endpoints_have_the_same_lasting_hold() {
    let cluster = Cluster::new(&["a:1", "b:1"]);
    cluster.script("a:1", "append", [STANDBY]);
    cluster.script("b:1", "append", [STANDBY]);
    let client = cluster.client(&["a:1", "b:1"]).failing_if_held();
    let error = client.append(entry()).await.expect_err("held");
    assert!(matches!(error, Error::Refused { .. }) && error.is_retryable(), "{error}");
    assert_eq!((error.metadata("hold"), cluster.seen("append").len()), (Some("standby"), 2));
}

#[tokio::test(start_paused = true)]
async fn an_interactive_client_waits_for_a_switch() {
    let cluster = Cluster::new(&["a:1", "b:1"]);
    cluster.script("a:1", "append", vec![SWITCHED; 3]);
    cluster.script("b:1", "append", vec![STANDBY; 2]);
    let client = cluster.client(&["a:1", "b:1"]).failing_if_held();
    client.append(entry()).await.expect("the sites differ");
    cluster.script("a:1", "append", vec![SWITCHED; 3]);
    cluster.script("b:1", "append", vec![SWITCHED; 2]);
    client.append(entry()).await.expect("it has written before");
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_site_does_not_hide_the_hold_of_the_other() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.script("a:1", "append", vec![SWITCHED; 1_000]);
    for endpoints in [["a:1", "down:1"], ["down:1", "a:1"]] {
        let error = cluster.client(&endpoints).append(entry()).await.expect_err("no site accepts it");
        assert!(matches!(error, Error::Unavailable { reason: Some(ErrorReason::NotReady), .. }), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_that_are_down_do_not_hide_that_there_is_no_leader() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.script("a:1", "append", vec![refuse(ErrorReason::NoLeader); 1_000]);
    for endpoints in [["a:1", "x:1", "y:1"], ["x:1", "a:1", "y:1"], ["x:1", "y:1", "a:1"]] {
        for seconds in 1..=5 {
            let client = cluster.client(&endpoints).with_deadline(Duration::from_secs(seconds));
            let error = client.append(entry()).await.expect_err("no majority");
            assert_eq!(error.reason(), Some(ErrorReason::NoLeader), "{error}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_down_does_not_hide_a_late_answer() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.script("a:1", "get_stream", [Step::Hang]);
    let error = cluster.client(&["x:1", "a:1"]).get_stream("orders").await.expect_err("no answer").to_string();
    assert!(error.contains("a:1 did not answer in time") && error.contains("x:1"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn the_error_of_a_switch_names_its_site() {
    let cluster = Cluster::new(&["a:1"]);
    let error = cluster.client(&["x:1"]).switch_to(&cluster.client(&["a:1"]), |_| {}).await.expect_err("down");
    assert!(error.to_string().ends_with("(at the first site)"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_forwarding_follower_names_the_leader() {
    let cluster = Cluster::new(&["a:1", "b:1"]);
    cluster.script("a:1", "append", [Step::AnswerAndName("b:1")]);
    let client = cluster.client(&["a:1"]);
    client.append(entry()).await.expect("appended");
    client.append(entry()).await.expect("appended");
    assert_eq!(cluster.told("append"), ["a:1:100/1<1", "b:1:100/2<2"]);
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_cannot_be_reached_is_tried_once_when_forwarding_works() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.script("a:1", "append", vec![Step::AnswerAndName("hidden:1"); 5]);
    let client = cluster.client(&["a:1"]);
    for _ in 0..5 {
        client.append(entry()).await.expect("appended");
    }
    assert_eq!(cluster.connects(), ["a:1", "hidden:1"]);
}

#[tokio::test(start_paused = true)]
async fn unreachable_endpoints_are_skipped() {
    let cluster = Cluster::new(&["c:1"]);
    let client = cluster.client(&["a:1", "b:1", "c:1"]);
    client.append(entry()).await.expect("appended");
    assert_eq!(cluster.connects(), ["a:1", "b:1", "c:1"]);
}

#[tokio::test(start_paused = true)]
async fn calls_share_one_connection_attempt() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    let appends = (0..100).map(|_| client.append(entry()));
    futures::future::try_join_all(appends).await.expect("appended");
    assert_eq!(cluster.connects(), ["a:1"]);
    assert_eq!(cluster.seen("open_session").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn with_a_session_a_lost_response_is_retried_with_the_same_sequence_number() {
    let cluster = Cluster::new(&["a:1", "b:1"]);
    cluster.script("a:1", "append", [Step::Answer, Step::Cut]);
    let client = cluster.client(&["a:1", "b:1"]);
    client.append(entry()).await.expect("appended");
    client.append(entry()).await.expect("appended");
    client.append(entry()).await.expect("appended");
    assert_eq!(cluster.told("append"), ["a:1:100/1<1", "a:1:100/2<2", "b:1:100/2<2", "b:1:100/3<3"]);
}

#[tokio::test(start_paused = true)]
async fn without_a_session_a_lost_answer_is_an_unknown_outcome() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.script("a:1", "append", [Step::Cut, refuse(ErrorReason::CommitUnknown), Step::Foreign(Code::Internal)]);
    let client = cluster.client_without_sessions(&["a:1"]);
    for _ in 0..3 {
        let error = client.append(entry()).await.expect_err("no answer");
        assert!(matches!(error, Error::OutcomeUnknown { .. }), "{error}");
        assert!(!error.has_no_side_effects());
    }
    assert_eq!(cluster.told("append"), ["a:1:-"; 3], "each was sent once");
}

#[tokio::test(start_paused = true)]
async fn without_a_session_unsent_requests_are_retried() {
    let cluster = Cluster::new(&["a:1", "b:1"]);
    let client = cluster.client_without_sessions(&["a:1", "b:1"]);
    client.append(entry()).await.expect("appended");
    cluster.cut("a:1");
    tokio::task::yield_now().await;
    cluster.script("a:1", "append", [refuse(ErrorReason::NoLeader), refuse(ErrorReason::NotReady)]);
    cluster.script("b:1", "append", [refuse(ErrorReason::Overloaded)]);
    client.append(entry()).await.expect("appended");
}

#[tokio::test(start_paused = true)]
async fn an_unknown_commit_is_repeated_under_the_same_number() {
    let cluster = Cluster::new(&["a:1", "b:1"]);
    cluster.script("a:1", "append", [refuse(ErrorReason::CommitUnknown)]);
    cluster.script("b:1", "append", [refuse(ErrorReason::NodeStopped)]);
    cluster.client(&["a:1", "b:1"]).append(entry()).await.expect("appended");
    assert_eq!(cluster.told("append"), ["a:1:100/1<1", "b:1:100/1<1", "a:1:100/1<1"]);
}

#[tokio::test(start_paused = true)]
async fn reads_are_retried_after_any_failure() {
    let cluster = Cluster::new(&["a:1"]);
    let steps = [Step::Cut, refuse(ErrorReason::CommitUnknown), Step::Foreign(Code::Unavailable)];
    cluster.script("a:1", "get_stream", steps);
    cluster.client(&["a:1"]).get_stream("orders").await.expect("answered");
    assert_eq!(cluster.seen("get_stream").len(), 4);
    assert_eq!(cluster.seen("open_session").len(), 0, "reads need no session");
}

#[tokio::test(start_paused = true)]
async fn refusals_are_not_retried() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.script("a:1", "append", [Step::Refuse(ErrorReason::IdNotGreater, &[("last_id", "7-0")])]);
    let client = cluster.client(&["a:1"]);
    let error = client.append(entry().id(EntryId::new(5, 0))).await.expect_err("refused");
    let Error::Refused { reason: ErrorReason::IdNotGreater, metadata, .. } = &error else { panic!("{error}") };
    assert_eq!(metadata["last_id"], "7-0");
    assert!(error.has_no_side_effects() && !error.is_retryable());
    assert_eq!(error.to_string(), "refused: because of ID_NOT_GREATER (ID_NOT_GREATER)");

    let error = client.trim("orders", millstream_client::Trim::max_length(1)).await.expect_err("not faked");
    assert_eq!(error.reason(), Some(ErrorReason::Unspecified));
}

#[tokio::test(start_paused = true)]
async fn a_session_the_store_has_forgotten_is_replaced() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.script("a:1", "append", [Step::Answer, refuse(ErrorReason::SessionNotFound)]);
    let client = cluster.client(&["a:1"]);
    client.append(entry()).await.expect("appended");
    client.append(entry()).await.expect("appended");
    client.append(entry()).await.expect("appended");
    assert_eq!(cluster.told("append"), ["a:1:100/1<1", "a:1:100/2<2", "a:1:200/1<1", "a:1:200/2<2"]);
}

#[tokio::test(start_paused = true)]
async fn a_session_forgotten_after_an_unknown_attempt_leaves_the_outcome_unknown() {
    let cluster = Cluster::new(&["a:1"]);
    for first in [Step::Cut, refuse(ErrorReason::CommitUnknown)] {
        cluster.script("a:1", "append", [first, refuse(ErrorReason::SessionNotFound)]);
        let error = cluster.client(&["a:1"]).append(entry()).await.expect_err("unknown");
        assert!(matches!(error, Error::OutcomeUnknown { .. }), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn retries_end_if_every_session_expires() {
    let cluster = Cluster::new(&["a:1"]);
    cluster.script("a:1", "append", vec![refuse(ErrorReason::SessionNotFound); 100]);
    let error = cluster.client(&["a:1"]).append(entry()).await.expect_err("refused");
    assert_eq!(error.reason(), Some(ErrorReason::SessionNotFound));
    assert_eq!(cluster.seen("append").len(), 4);
}

#[tokio::test(start_paused = true)]
async fn completed_below_is_the_lowest_call_in_flight() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    client.append(entry()).await.expect("appended");
    cluster.script("a:1", "append", [Step::Hang]);
    let hanging = tokio::spawn({
        let client = client.clone();
        async move { client.append(entry()).await }
    });
    while cluster.seen("append").len() < 2 {
        tokio::task::yield_now().await;
    }
    client.append(entry()).await.expect("appended");
    client.append(entry()).await.expect("appended");
    // A cancelled call counts as completed, since it will not be retried.
    hanging.abort();
    assert!(hanging.await.expect_err("aborted").is_cancelled());
    client.append(entry()).await.expect("appended");
    assert_eq!(cluster.told("append"), ["a:1:100/1<1", "a:1:100/2<2", "a:1:100/3<2", "a:1:100/4<2", "a:1:100/5<5"]);
}

#[tokio::test(start_paused = true)]
async fn blocking_calls_do_not_hold_up_the_session_of_other_calls() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    cluster.script("a:1", "read_group", [Step::Hang]);
    let reading = tokio::spawn({
        let client = client.clone();
        let read = ReadGroup::new("g", "alice").new_entries("orders").wait(Duration::from_secs(60));
        async move { client.read_group(read).await }
    });
    while cluster.seen("read_group").is_empty() {
        tokio::task::yield_now().await;
    }
    client.ack("orders", "g", [EntryId::new(1, 1)]).await.expect("acknowledged");
    client.ack("orders", "g", [EntryId::new(1, 1)]).await.expect("acknowledged");
    assert_eq!(cluster.told("read_group"), ["a:1:100/1<1"]);
    assert_eq!(cluster.told("ack"), ["a:1:200/1<1", "a:1:200/2<2"]);
    reading.abort();
}

#[tokio::test(start_paused = true)]
async fn the_deadline_bounds_everything() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]).with_deadline(Duration::from_secs(2));
    client.append(entry()).await.expect("appended");
    let started = Instant::now();

    cluster.script("a:1", "get_stream", [Step::Hang]);
    assert_eq!(client.get_stream("orders").await, Err(Error::Deadline));
    assert_eq!(started.elapsed().as_secs(), 2);

    cluster.script("a:1", "append", [Step::Hang]);
    let error = client.append(entry()).await.expect_err("no answer");
    assert!(matches!(error, Error::OutcomeUnknown { .. }), "it may have been applied: {error}");
    assert_eq!(started.elapsed().as_secs(), 4);

    let nowhere = cluster.client(&["x:1"]).with_deadline(Duration::from_secs(2));
    let error = nowhere.append(entry()).await.expect_err("nobody there");
    assert!(matches!(&error, Error::Unavailable { reason: None, message } if message.contains("x:1")), "{error}");
    assert_eq!(started.elapsed().as_secs(), 5, "the next repeat would have been too late");
}

#[tokio::test(start_paused = true)]
async fn an_unresponsive_node_does_not_get_the_next_call() {
    let cluster = Cluster::new(&["a:1", "b:1"]);
    let client = cluster.client(&["a:1", "b:1"]).with_deadline(Duration::from_secs(2));
    cluster.script("a:1", "get_stream", [Step::Hang, Step::Hang]);
    assert_eq!(client.get_stream("orders").await, Err(Error::Deadline));
    client.get_stream("orders").await.expect("the other answers");
}

#[tokio::test(start_paused = true)]
async fn a_wait_extends_the_deadline_and_is_not_waited_twice() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]).with_deadline(Duration::from_secs(2));
    cluster.script("a:1", "read", [Step::Hang]);
    let started = Instant::now();
    let read = || Read::new().after("orders", EntryId::MIN).wait(Duration::from_secs(30));
    assert_eq!(client.read(read()).await, Err(Error::Deadline));
    assert_eq!(started.elapsed().as_secs(), 32);

    cluster.script("a:1", "read", [Step::Hang]);
    let cutting = async {
        tokio::time::sleep(Duration::from_secs(10)).await;
        cluster.cut("a:1");
    };
    let (answer, ()) = tokio::join!(client.read(read()), cutting);
    answer.expect("answered by the second attempt");
    let waits: Vec<u64> = cluster.seen("read").iter().filter_map(|seen| seen.wait).map(|wait| wait.as_secs()).collect();
    assert_eq!(waits, [30, 30, 19]);
}

#[tokio::test(start_paused = true)]
async fn a_range_is_paged_in_both_directions() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    let seqs = async |range| {
        let entries: Vec<_> = client.range_all(range).try_collect().await.expect("read");
        entries.into_iter().map(|entry| entry.id.seq).collect::<Vec<_>>()
    };
    assert_eq!(seqs(Range::of("orders")).await, [1, 2, 3, 4, 5]);
    assert_eq!(seqs(Range::of("orders").reverse()).await, [5, 4, 3, 2, 1]);
    assert_eq!(seqs(Range::of("orders").start(std::ops::Bound::Excluded(EntryId::new(1, 4)))).await, [5]);
}

#[tokio::test(start_paused = true)]
async fn status_asks_one_node_only() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    assert_eq!(client.status("a:1").await.expect("answered").applied_index, 42);
    let error = client.status("b:1").await.expect_err("nobody there");
    assert!(matches!(error, Error::Unavailable { .. }), "{error}");
    assert!(matches!(client.status("b").await, Err(Error::InvalidEndpoint { .. })));
}

#[tokio::test(start_paused = true)]
async fn close_ends_the_open_sessions() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    client.close().await.expect("nothing to close");
    client.append(entry()).await.expect("appended");
    client.close().await.expect("closed");
    assert_eq!(cluster.seen("close_session").len(), 1);
    client.append(entry()).await.expect("appended");
    assert_eq!(cluster.told("append"), ["a:1:100/1<1", "a:1:200/1<1"]);
}
