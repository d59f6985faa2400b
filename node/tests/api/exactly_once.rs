//! Request keys, batches that settle deliveries, and the guard on the last id.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use std::time::Duration;

use millstream_client::{
    Append, Batch, BatchMode, Client, EntryId, ErrorReason, ListScheduled, ReadGroup, Schedule, Settle, SettleAction,
};
use millstream_proto::v1 as pb;
use millstream_proto::v1::batch_operation::Operation;
use millstream_proto::v1::batch_service_client::BatchServiceClient;
use millstream_proto::v1::stream_service_client::StreamServiceClient;
use tonic::codec::CompressionEncoding;
use tonic_types::StatusExt;

use super::support::{Node, append_to, check_refused, field};
use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, channel, run};

fn order(customer: &'static str) -> Append {
    Append::to("s").field("customer", customer)
}

#[test]
fn a_key_outlasts_a_failover_and_a_restart() {
    let mut cluster = Cluster::start(3, |_| {});
    let append =
        |cluster: &Cluster, customer| run(cluster.client(1..=3).with_request_key("order-1").append(order(customer)));
    let first = append(&cluster, "Ada").unwrap().id;
    for node in 1..=3 {
        let repeated = run(cluster.client([node]).with_request_key("order-1").append(order("Ada"))).unwrap();
        assert_eq!((repeated.id, repeated.duplicate), (first, true));
    }
    cluster.kill(cluster.leader());
    assert_eq!(append(&cluster, "Ada").unwrap().id, first);

    let survivors = cluster.running();
    survivors.iter().for_each(|id| cluster.stop(*id));
    survivors.iter().for_each(|id| cluster.boot(*id).unwrap());
    cluster.leader();
    assert_eq!(append(&cluster, "Ada").unwrap().id, first);
    assert_eq!(append(&cluster, "Grace").unwrap_err().reason(), Some(ErrorReason::IdempotencyConflict));
    assert_eq!(run(cluster.client(1..=3).get_stream("s")).unwrap().length, 1);
}

#[test]
fn a_repetition_after_a_flush_says_so_and_a_refusal_says_when_keys_expire() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let channel = channel(cluster.network.clone(), 1);
        let (streams, mut batches) = (StreamServiceClient::new(channel.clone()), BatchServiceClient::new(channel));
        let key = |key: &str| Some(pb::RequestIdentity { key: key.into(), ..Default::default() });
        let append = async |name| {
            let request = pb::AppendRequest { fields: vec![field("f", "v")], request: key(name), ..append_to("s") };
            streams.clone().append(request).await
        };
        for is_repeated in [false, true] {
            let response = append("order-17").await.unwrap().into_inner();
            assert_eq!((response.duplicate, response.receipt.unwrap().repeated), (is_repeated, is_repeated));
            streams.clone().delete_all(pb::DeleteAllRequest::default()).await.unwrap();
        }

        let mut redis = Redis::connect(&cluster, 1);
        assert_eq!(redis.ask("CONFIG SET request-keys-max-bytes 1mb").await, "OK");
        redis.ask("XGROUP CREATE wide g 0 MKSTREAM").await;
        let operation = |operation| pb::BatchOperation { operation: Some(operation) };
        let (stream, group) = (|| "wide".to_owned(), || "g".to_owned());
        let mut operations = Vec::from_iter((0..600).map(|n| {
            let (stream, group, consumer) = (stream(), group(), format!("{n:1000}"));
            operation(Operation::CreateConsumer(pb::CreateConsumerRequest { stream, group, consumer, request: None }))
        }));
        let list = pb::ListConsumersRequest { stream: stream(), group: group(), ..Default::default() };
        operations.push(operation(Operation::ListConsumers(list)));
        for name in ["first", "second"] {
            let request = pb::BatchRequest { operations: operations.clone(), request: key(name), ..Default::default() };
            batches.batch(request).await.unwrap();
        }
        let refusal = append("order-18").await.unwrap_err();
        let delay = refusal.get_details_retry_info().unwrap().retry_delay.unwrap();
        assert!((200..=305).contains(&delay.as_secs()), "{delay:?}");
        check_refused(Err::<(), _>(refusal), "OVERLOADED", &[("limit", "1048576")]);
        let problems = cluster.server(1).replica().health().problems();
        assert!(problems.iter().any(|problem| problem.text.starts_with("request keys take 11")), "{problems:?}");

        assert_eq!(redis.ask("CONFIG SET request-keys-max-bytes 2mb").await, "OK");
        append("order-18").await.unwrap();
        assert_eq!(cluster.server(1).replica().health().problems(), []);
    });
}

#[test]
fn each_user_has_separate_keys() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut ids = Vec::new();
        // The names and keys of the first two have the same concatenation.
        for (user, key) in [("a", "bc"), ("ab", "c"), ("ab", "bc"), ("a", "bc")] {
            Redis::connect(&cluster, 1).ask(&format!("ACL SETUSER {user} on >secret ~s +xadd")).await;
            let client = Client::connect(cluster.client_options([1]).with_user(user, "secret")).unwrap();
            ids.push(client.with_request_key(key).append(order("Ada")).await.unwrap().id);
        }
        assert!(ids[0] < ids[1] && ids[1] < ids[2] && ids[3] == ids[0], "{ids:?}");
    });
}

#[tokio::test]
async fn invalid_keys_and_compressed_messages_change_nothing() {
    let node = Node::start(|_| {}).await;
    let mut streams = node.clients.streams.clone().send_compressed(CompressionEncoding::Gzip);
    let request = |session_id, sequence, key: &str| pb::AppendRequest {
        fields: vec![field("f", "v")],
        request: Some(pb::RequestIdentity { session_id, sequence, completed_below: 0, key: key.into() }),
        ..append_to("s")
    };
    streams.append(request(0, 0, &"k".repeat(1_024))).await.unwrap();
    let before = node.trace();
    check_refused(
        streams.append(request(0, 0, &"k".repeat(1_025))).await,
        "LIMIT_EXCEEDED",
        &[("field", "request.key")],
    );
    check_refused(streams.append(request(1, 1, "k")).await, "INVALID_ARGUMENT", &[("field", "request.key")]);
    check_refused(streams.append(request(0, 0, "")).await, "INVALID_ARGUMENT", &[]);
    check_refused(streams.append(request(1 << 63, 1, "")).await, "SESSION_NOT_FOUND", &[]);
    check_refused(streams.append(request(0, 0, &"k".repeat(5 << 20))).await, "LIMIT_EXCEEDED", &[("field", "message")]);
    assert_eq!(node.trace(), before);
}

#[test]
fn only_the_current_delivery_can_store_results() {
    for policy in ["PING", "XGROUP POLICY s g LEASE 600000"] {
        let cluster = Cluster::start(1, with_resp);
        let client = cluster.client([1]);
        run(async {
            Redis::connect(&cluster, 1).ask_all(&["XADD s 1 f v", "XGROUP CREATE s g 0", policy]).await;
            let read = async |read| client.read_group_with_tokens(read).await.unwrap().remove(0);
            let first = read(ReadGroup::new("g", "ada").new_entries("s")).await;
            let second = read(ReadGroup::new("g", "ada").new_entries("s").claim(Duration::ZERO)).await;
            assert_eq!((first.delivery_count, second.delivery_count), (1, 2));
            assert!(0 < first.token && first.token < second.token);
            let current = read(ReadGroup::new("g", "ada").pending_after("s", EntryId::MIN)).await;
            assert!(second.token <= current.token && 2 <= current.delivery_count);

            let results = |token| {
                Batch::new()
                    .add(Append::to("results").field("f", "v"))
                    .add(Schedule::after("results", Duration::from_secs(3_600)).field("f", "v"))
                    .add(Settle::new("s", "g", "ada").delivery(first.entry.id, token, SettleAction::Ack))
            };
            let lost = client.batch(results(first.token)).await.unwrap_err();
            assert_eq!(lost.reason(), Some(ErrorReason::GuardFailed));
            assert_eq!((lost.metadata("operation"), lost.metadata("id")), (Some("2"), Some("1-0")));
            let not_atomic = client.batch(results(first.token).mode(BatchMode::ContinueOnError)).await.unwrap_err();
            assert_eq!(not_atomic.metadata("field"), Some("mode"));
            client.batch(results(current.token)).await.unwrap();
            assert_eq!(client.batch(results(0)).await.unwrap_err().reason(), Some(ErrorReason::GuardFailed));

            assert_eq!(client.get_stream("results").await.unwrap().length, 1);
            assert_eq!(client.list_scheduled(ListScheduled::of("results")).await.unwrap().total, 1);
            assert_eq!(client.get_pending("s", "g").await.unwrap().count, 0);
        });
    }
}

#[test]
fn only_an_append_changes_the_last_id() {
    let cluster = Cluster::start(1, with_resp);
    let client = cluster.client([1]);
    run(async {
        let append_after = async |id| client.batch(Batch::new().last_id("s", id).add(order("Ada"))).await;
        assert_eq!(append_after(EntryId::new(1, 0)).await.unwrap_err().metadata("last_id"), Some("0-0"));
        append_after(EntryId::MIN).await.unwrap();
        let conflict = append_after(EntryId::MIN).await.unwrap_err();
        assert_eq!(conflict.reason(), Some(ErrorReason::GuardFailed));
        let work = ["XGROUP CREATE s g 0", "XREADGROUP GROUP g ada STREAMS s >", "XTRIM s MAXLEN 0"];
        Redis::connect(&cluster, 1).ask_all(&work).await;
        append_after(conflict.metadata("last_id").unwrap().parse().unwrap()).await.unwrap();
        assert_eq!(client.get_stream("s").await.unwrap().entries_added, 2);
    });
}
