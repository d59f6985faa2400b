//! The requests for policies and scheduled entries.

use std::time::Duration;

use millstream_client::{
    Append, Batch, EntryId, ErrorReason, FieldCondition, Policy, PolicyOption, Producer, RateLimit, Schedule,
    proto as pb,
};

use crate::support::{Cluster, Step};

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
    for reason in [ErrorReason::InvalidArgument, ErrorReason::PermissionDenied] {
        cluster.script("a:1", "run_scheduled", [Step::Refuse(reason, &[])]);
        client.update_policy("s", "g", changes.clone(), &[PolicyOption::Filter; 2]).await.expect("updated");
    }
    let sent = pb::Policy { lease_ms: Some(1_000), ..Default::default() };
    assert_eq!(cluster.policy_request(), (Some(sent), vec![pb::PolicyOption::Lease, pb::PolicyOption::Filter]));

    for (changes, remove) in [(Policy::new(), &[][..]), (changes, &[PolicyOption::Lease])] {
        let error = client.update_policy("s", "g", changes, remove).await.expect_err("invalid");
        assert_eq!((error.reason(), error.metadata("field")), (Some(ErrorReason::InvalidArgument), Some("update")));
    }
    assert_eq!(cluster.seen("set_policy").len(), 2);
}

#[tokio::test(start_paused = true)]
async fn an_old_node_gets_no_request_that_it_would_misread() {
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    cluster.script("a:1", "run_scheduled", vec![Step::Foreign(tonic::Code::Unimplemented); 3]);
    let old_options = Policy::new().lease(SECOND).max_in_flight_per_consumer(1);
    let update = client.update_policy("s", "g", old_options.clone(), &[]).await;
    let new_option = client.set_policy("s", "g", old_options.clone().jitter_percent(1)).await;
    for outcome in [update, new_option] {
        assert!(outcome.expect_err("refused").to_string().contains("needs version 0.4.0"));
    }
    assert!(cluster.seen("set_policy").is_empty());
    client.set_policy("s", "g", old_options).await.expect("set");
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
async fn an_old_node_gets_no_condition_or_name_that_it_would_ignore() {
    // The fake nodes lack GetKeyField, like those of 0.6.0.
    let cluster = Cluster::new(&["a:1"]);
    let client = cluster.client(&["a:1"]);
    let append = Append::to("s").field("f", "v").if_key_last_id(EntryId::MIN);
    let named = Schedule::after("s", SECOND).field("f", "v").name("n");
    let producer = Producer::new(&client);
    let errors = [
        client.append(append.clone()).await.err(),
        client.batch(Batch::new().add(append.clone())).await.err(),
        producer.send(append).await.await.err(),
        client.schedule(named.clone()).await.err(),
        client.batch(Batch::new().add(named)).await.err(),
    ];
    for error in errors {
        assert!(error.expect("refused").to_string().contains("needs version 0.7.0"));
    }
    assert!(cluster.seen("append").is_empty() && cluster.seen("batch").is_empty());
}
