//! The unary calls of DeliveryService.

use millstream_proto::v1 as pb;
use millstream_proto::v1::delivery_service_client::DeliveryServiceClient;
use millstream_proto::v1::field_condition::Test;

use crate::api::support::{Node, check_refused, field, id};

#[tokio::test]
async fn a_policy_is_returned_as_set_and_an_invalid_one_changes_nothing() {
    let node = Node::start(|_| ()).await;
    node.clients.create_group("s", "g").await;
    let client = DeliveryServiceClient::new(node.clients.channel.clone());
    let set = async |policy: &pb::Policy| {
        let request = pb::SetPolicyRequest {
            stream: "s".into(),
            group: "g".into(),
            policy: Some(policy.clone()),
            ..Default::default()
        };
        client.clone().set_policy(request).await
    };
    let condition = |test| pb::FieldCondition { field: "type".into(), test };
    let one_of = Test::OneOf(pb::FieldValues { values: vec!["a".into(), "b".into()] });
    let tests = [Test::Equals("a".into()), one_of, Test::Prefix("".into()), Test::Exists(true)];
    let policy = pb::Policy {
        lease_ms: Some(1),
        backoff: Some(pb::Backoff { min_ms: 2, max_ms: 3 }),
        max_deliveries: Some(4),
        dead_letter_stream: Some("dead".into()),
        ordering_key: Some("customer".into()),
        max_in_flight: Some(5),
        max_in_flight_per_consumer: Some(6),
        jitter_percent: Some(7),
        circuit_breaker: Some(pb::CircuitBreaker { failures: 8, pause_ms: 9 }),
        filter: tests.map(Some).map(condition).into(),
        rate_limit: Some(pb::RateLimit { entries: 11, period_ms: 12, field: Some("tenant".into()), burst: Some(10) }),
        priority_field: Some("priority".into()),
        fairness_field: Some("tenant".into()),
        lookahead: Some(13),
        max_in_flight_per_tenant: Some(14),
        max_wait_ms: Some(15),
        deadline_field: Some("until".into()),
    };
    set(&policy).await.expect("set");
    let before = node.trace();
    for (field, invalid) in [
        ("policy.lease_ms", pb::Policy { lease_ms: Some(0), ..policy.clone() }),
        ("policy.backoff.max_ms", pb::Policy { backoff: Some(pb::Backoff { min_ms: 2, max_ms: 1 }), ..policy.clone() }),
        ("policy.max_deliveries", pb::Policy { dead_letter_stream: None, ..policy.clone() }),
        ("policy.dead_letter_stream", pb::Policy { dead_letter_stream: Some("s".into()), ..policy.clone() }),
        ("policy.dead_letter_stream", pb::Policy { dead_letter_stream: Some(String::new()), ..policy.clone() }),
        ("policy.jitter_percent", pb::Policy { jitter_percent: Some(0), ..policy.clone() }),
        ("policy.filter[0].test", pb::Policy { filter: vec![condition(None)], ..policy.clone() }),
        ("policy.rate_limit.field", pb::Policy { fairness_field: Some("user".into()), ..policy.clone() }),
    ] {
        check_refused(set(&invalid).await, "INVALID_ARGUMENT", &[("field", field)]);
    }
    assert_eq!(node.trace(), before);

    let pause = pb::PauseGroupRequest { stream: "s".into(), group: "g".into(), request: None };
    assert!(client.clone().pause_group(pause).await.expect("paused").into_inner().changed);
    let get = pb::GetPolicyRequest { stream: "s".into(), group: "g".into(), options: None };
    let found = client.clone().get_policy(get).await.expect("described").into_inner();
    assert_eq!((found.policy, found.paused), (Some(policy), true));
}

#[tokio::test]
async fn a_queue_is_declared_once() {
    let node = Node::start(|_| ()).await;
    let client = DeliveryServiceClient::new(node.clients.channel.clone());
    let declare = async |policy| {
        let request = pb::DeclareQueueRequest { stream: "s".into(), group: "g".into(), policy, ..Default::default() };
        client.clone().declare_queue(request).await.expect("declared").into_inner().changed
    };
    let longer = pb::Policy { lease_ms: Some(60_000), ..Default::default() };
    assert_eq!([declare(None).await, declare(Some(longer)).await, declare(None).await], [true, true, false]);
    let get = pb::GetPolicyRequest { stream: "s".into(), group: "g".into(), options: None };
    let policy = client.clone().get_policy(get).await.expect("described").into_inner().policy.expect("a policy");
    assert_eq!((policy.lease_ms, policy.dead_letter_stream), (Some(60_000), Some("s:dead".into())));
}

#[tokio::test]
async fn scheduled_entries_are_listed_in_pages_and_cancelled() {
    let node = Node::start(|_| ()).await;
    let mut client = DeliveryServiceClient::new(node.clients.channel.clone());
    let schedule =
        |due| pb::ScheduleRequest { stream: "s".into(), fields: vec![field("f", "v")], due, ..Default::default() };
    check_refused(client.schedule(schedule(None)).await, "INVALID_ARGUMENT", &[("field", "due")]);
    let too_late = Some(pb::schedule_request::Due::UnixMs(u64::MAX));
    check_refused(client.schedule(schedule(too_late)).await, "LIMIT_EXCEEDED", &[("field", "delay_ms")]);
    let mut tickets = Vec::new();
    for hours in [2, 1] {
        let due = Some(pb::schedule_request::Due::DelayMs(hours * 3_600_000));
        tickets.push(client.schedule(schedule(due)).await.expect("scheduled").into_inner().ticket);
    }
    let list = pb::ListScheduledRequest { stream: "s".into(), count: 1, ..Default::default() };
    let page = client.list_scheduled(list).await.expect("listed").into_inner();
    assert_eq!(page.entries, [pb::ScheduledEntry { ticket: tickets[1], fields: vec![field("f", "v")] }]);
    assert_eq!((page.next_start, page.total), (tickets[0], 2));

    let tickets = tickets.into_iter().flatten().chain([id(1, 1)]).collect();
    let cancel = pb::CancelScheduledRequest { stream: "s".into(), tickets, request: None };
    assert_eq!(client.cancel_scheduled(cancel).await.expect("cancelled").into_inner().cancelled, 2);
}
