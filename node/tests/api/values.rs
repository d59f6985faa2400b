//! Strings and hashes over gRPC, and reads that have missed a trim.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use std::time::Duration;

use millstream_client::{Append, Batch, Client, EntryId, Error, ErrorReason, Operation, Trim};
use millstream_proto::v1 as pb;

use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, run};

#[test]
fn both_protocols_share_the_values() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let (client, mut redis) = (cluster.client([1]), Redis::connect(&cluster, 1));
        let batch = Batch::new()
            .add(Operation::set_string("text", "old", None))
            .add(Operation::set_string("text", "new", Some(Duration::from_secs(1_000))))
            .add(Operation::set_hash_fields("view", (0..2_500).map(|n| (n.to_string(), "v"))))
            .add(Operation::delete_hash_fields("view", ["7", "unknown"]));
        client.batch(batch).await.unwrap();
        assert_eq!(redis.ask_all(&["GET text", "PERSIST text", "HLEN view"]).await, [r#""new""#, ":1", ":2499"]);
        assert_eq!(client.get_string("text").await.unwrap().unwrap(), "new");
        assert_eq!(client.get_string("missing").await.unwrap(), None);
        assert_eq!(client.get_hash("view").await.unwrap().len(), 2_499);
        assert_eq!(client.get_hash_fields("view", ["7", "8"]).await.unwrap(), [("8".into(), "v".into())].into());
        assert!(client.get_hash("missing").await.unwrap().is_empty());
    });
}

#[test]
fn a_write_replaces_no_key_of_another_type_and_needs_its_permission() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let (client, mut redis) = (cluster.client([1]), Redis::connect(&cluster, 1));
        client.append(Append::to("s").field("f", "v")).await.unwrap();
        for operation in [Operation::set_string("s", "v", None), Operation::set_hash_fields("s", [("f", "v")])] {
            let batch = Batch::new().add(Operation::set_string("other", "v", None)).add(operation);
            assert_eq!(client.batch(batch).await.unwrap_err().reason(), Some(ErrorReason::InvalidArgument));
        }
        assert_eq!(redis.ask_all(&["XLEN s", "EXISTS other"]).await, [":1", ":0"]);

        redis.ask("ACL SETUSER u on >pw ~own:* +multi +set +hgetall").await;
        let user = Client::connect(cluster.client_options([1]).with_user("u", "pw")).unwrap();
        user.batch(Batch::new().add(Operation::set_string("own:a", "v", None))).await.unwrap();
        for operation in [Operation::set_string("other", "v", None), Operation::set_hash_fields("own:h", [("f", "v")])]
        {
            let refusal = user.batch(Batch::new().add(operation)).await.unwrap_err();
            assert_eq!(refusal.reason(), Some(ErrorReason::PermissionDenied));
        }
        assert_eq!(user.get_hash("other").await.unwrap_err().reason(), Some(ErrorReason::PermissionDenied));
    });
}

#[test]
fn a_write_waits_for_memory_and_keeps_its_key() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        assert_eq!(redis.ask_all(&["CONFIG SET maxmemory 1mb", "SETRANGE large 2000000 x"]).await, ["OK", ":2000001"]);
        let client = cluster.client([1]).with_request_key("once");
        let batch = Batch::new().add(Append::to("s").field("f", "v")).add(Operation::set_string("text", "v", None));
        let refusal = client.with_deadline(Duration::from_secs(2)).batch(batch.clone()).await.unwrap_err();
        assert!(matches!(refusal, Error::StreamFull { .. }), "{refusal}");
        redis.ask("DEL large").await;
        client.batch(batch).await.unwrap();
        assert_eq!(redis.ask("XLEN s").await, ":1");
    });
}

/// The time in the `trimmed_id` of a read after the entry `ms`.
async fn trimmed_after(client: &Client, ms: u64) -> Option<u64> {
    let position = Some(pb::read_position::Position::After(pb::EntryId { ms, seq: 0 }));
    let streams = vec![pb::ReadPosition { stream: "s".into(), position }];
    let mut response = client.call(pb::ReadRequest { streams, ..Default::default() }).await.unwrap();
    response.streams.remove(0).trimmed_id.map(|id| id.ms)
}

#[test]
fn a_read_reports_exactly_the_trims_that_it_has_missed() {
    let mut cluster = Cluster::start(1, |_| {});
    run(async {
        let client = cluster.client([1]);
        let append = |batch: Batch, n: u64| batch.add(Append::to("s").id(EntryId::new(10 * n, 0)).field("f", "v"));
        client.batch((1..=300).fold(Batch::new(), append)).await.unwrap();
        assert_eq!(trimmed_after(&client, 0).await, None);
        // Single entries, and then whole blocks.
        for (trim, last) in [(Trim::max_length(295), 50), (Trim::max_length(100).approximate(), 2_000)] {
            client.trim("s", trim).await.unwrap();
            assert_eq!(
                [trimmed_after(&client, last - 10).await, trimmed_after(&client, last).await],
                [Some(last), None]
            );
        }
    });
    cluster.stop(1);
    cluster.boot(1).unwrap();
    let client = cluster.client([1]);
    assert!(run(trimmed_after(&client, 1_990)).is_some());
    assert_eq!(run(trimmed_after(&client, 2_010)), None);
}
