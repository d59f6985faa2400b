//! The requests for policies and scheduled entries.

use std::time::Duration;

use millstream_client::{
    EntryId, ErrorReason, FieldCondition, Policy, PolicyOption, Queue, RateLimit, Schedule, proto as pb,
};

use crate::support::Cluster;

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn a_policy_is_returned_as_it_was_set() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    let policy = Policy::new()
        .jitter_percent(20)
        .circuit_breaker(5, 2 * SECOND)
        .filter(FieldCondition::equals("a", "1"))
        .filter(FieldCondition::one_of("b", ["2", "3"]))
        .filter(FieldCondition::prefix("c", "4"))
        .filter(FieldCondition::exists("d"))
        .rate_limit(RateLimit::new(100, SECOND).field("tenant").burst(7))
        .priority_field("priority")
        .fairness_field("tenant")
        .lookahead(50);
    client.set_policy("s", "g", policy.clone()).await.expect("set");
    let (sent, update) = cluster.policy_request();
    let sent = sent.expect("a policy");
    assert_eq!(sent.circuit_breaker, Some(pb::CircuitBreaker { failures: 5, pause_ms: 2_000 }));
    let limit = pb::RateLimit { entries: 100, period_ms: 1_000, field: Some("tenant".into()), burst: Some(7) };
    assert_eq!((sent.rate_limit, update), (Some(limit), vec![]));
    let info = client.get_policy("s", "g").await.expect("read");
    assert_eq!(info.policy, Some(policy));
    assert_eq!((info.filtered, info.deferred, info.circuit_open, info.rate_limited), (3, 4, true, false));
}

#[tokio::test(start_paused = true)]
async fn an_update_names_the_options_that_it_sets_and_removes() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    let changes = Policy::new().lease(SECOND);
    client.update_policy("s", "g", changes.clone(), &[PolicyOption::Filter; 2]).await.expect("updated");
    let sent = pb::Policy { lease_ms: Some(1_000), ..Default::default() };
    assert_eq!(cluster.policy_request(), (Some(sent), vec![pb::PolicyOption::Lease, pb::PolicyOption::Filter]));

    for (changes, remove) in [(Policy::new(), &[][..]), (changes, &[PolicyOption::Lease])] {
        let error = client.update_policy("s", "g", changes, remove).await.expect_err("invalid");
        assert_eq!((error.reason(), error.metadata("field")), (Some(ErrorReason::InvalidArgument), Some("update")));
    }
    assert_eq!(cluster.seen("set_policy").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_scheduled_entry_has_a_key_and_is_appended_early() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    let entry = Schedule::after("s", SECOND).field("f", "v");
    assert!(!client.schedule(entry.clone()).await.expect("scheduled").duplicate);
    let scheduled = client.schedule(entry.idempotency("p", "k")).await.expect("scheduled");
    assert!(scheduled.duplicate);
    assert!(cluster.delivery_requests()[1].contains(r#"producer_id: b"p", key_choice: Some(Key(b"k"))"#));
    assert_eq!(client.run_scheduled("s", [scheduled.ticket]).await.expect("appended").ids, [EntryId::new(2, 3)]);
}

#[tokio::test(start_paused = true)]
async fn a_declaration_sends_only_what_was_named() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    assert_eq!(client.declare_queue(Queue::new("s", "g")).await, Ok(true));
    assert!(cluster.delivery_requests()[0].contains("policy: None, delete_finished: false"));
    let no_pause = Policy::new().backoff(Duration::ZERO, Duration::ZERO);
    client.declare_queue(Queue::new("s", "g").policy(no_pause).delete_finished()).await.expect("declared");
    let sent = pb::Policy { backoff: Some(pb::Backoff::default()), ..Default::default() };
    assert_eq!(cluster.policy_request().0, Some(sent));
    assert!(cluster.delivery_requests()[1].contains("delete_finished: true"));
}
