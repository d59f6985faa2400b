//! A node that cannot serve makes its clients go elsewhere, and stays open to operators.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use millstream_client::proto::admin::{SiteSwitch, SwitchSiteRequest, SwitchStep};
use millstream_client::{Append, Client, ClientOptions, Consumer, Delivery, EntryId, Error, ErrorReason, Range};
use millstream_node::config::{Config, RespMode};
use millstream_node::replica::HoldKind;
use millstream_objects::MemoryStore;
use millstream_proto::v1 as pb;
use millstream_proto::v1::consumer_group_service_client::ConsumerGroupServiceClient;
use millstream_proto::v1::stream_service_client::StreamServiceClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tonic::Code;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use crate::api::support::{append_to, error_details, eventually, field, id, new_entries, seconds};
use crate::resp::support::{Redis, blocked, with_advertised_resp};
use crate::support::{Cluster, TIMEOUT, channel, client_address, run};

const HTTP: &str = "n1:7480";
const SENTINEL: &str = "n1:26379";
const BLOCKING: [&str; 3] =
    ["XREAD BLOCK 0 STREAMS quiet $", "XREADGROUP GROUP g c BLOCK 0 STREAMS quiet >", "BLPOP list 0"];

fn order() -> Append {
    Append::to("orders").field("a", "b")
}

async fn prepare(cluster: &Cluster, node: u64) {
    let lines = [
        "XGROUP CREATE quiet g 0 MKSTREAM",
        "XGROUP CREATE orders g 0 MKSTREAM",
        "XGROUP POLICY orders g LEASE 3600000",
    ];
    assert_eq!(Redis::connect(cluster, node).ask_all(&lines).await, ["OK"; 3]);
}

/// An idle connection, a subscribed one, and one for each of [`BLOCKING`].
async fn silent_clients(cluster: &Cluster, node: u64) -> Vec<Redis> {
    let [mut idle, mut subscriber] = [node; 2].map(|node| Redis::connect(cluster, node));
    assert_eq!(subscriber.ask("SUBSCRIBE news").await, r#"["subscribe" "news" :1]"#);
    let mut clients = vec![subscriber];
    for line in BLOCKING {
        let mut client = Redis::connect(cluster, node);
        client.send_lines(&[line]).await;
        clients.push(client);
    }
    blocked(&mut idle, BLOCKING.len()).await;
    clients.push(idle);
    clients
}

async fn assert_closed(clients: Vec<Redis>) {
    for (n, mut client) in clients.into_iter().enumerate() {
        assert_eq!(client.reply().await, "closed", "client {n}");
    }
}

/// A client of a balancer that sends new connections to the node `target`. It cannot reach the nodes themselves.
fn behind_balancer(cluster: &Cluster, target: &Arc<AtomicU64>) -> Client {
    let (network, target) = (cluster.network.clone(), target.clone());
    let connector = move |address: String| {
        let node = if address == "balancer:7420" { target.load(Ordering::SeqCst) } else { 0 };
        std::future::ready(network.connect(&client_address(node)))
    };
    let options =
        ClientOptions { connector: Arc::new(connector), deadline: TIMEOUT, ..ClientOptions::new(["balancer:7420"]) };
    Client::connect(options).expect("sound options")
}

/// Runs a worker for `orders`, and returns the ids that it processes. The channel closes if the worker ends.
fn work(client: &Client) -> mpsc::UnboundedReceiver<EntryId> {
    let (sender, processed) = mpsc::unbounded_channel();
    let handler = move |delivery: Delivery| {
        let _ = sender.send(delivery.entry.id);
        async { Ok(()) }
    };
    let consumer = Consumer::new(client, "orders", "g", "worker");
    tokio::spawn(async move { consumer.run_until(std::future::pending::<()>(), handler).await });
    processed
}

#[test]
fn clients_behind_one_address_leave_a_node_that_is_cut_off() {
    let cluster = Cluster::start(3, with_advertised_resp);
    let alone = cluster.leader();
    let other = alone % 3 + 1;
    run(async {
        prepare(&cluster, alone).await;
        let target = Arc::new(AtomicU64::new(alone));
        let (producer, worker) = (behind_balancer(&cluster, &target), behind_balancer(&cluster, &target));
        let mut processed = work(&worker);
        let first = producer.append(order()).await.expect("appended").id;
        assert_eq!(processed.recv().await, Some(first));
        let silent = silent_clients(&cluster, alone).await;
        let [mut writer, mut elsewhere] = [alone, other].map(|node| Redis::connect(&cluster, node));

        (1..=3).for_each(|node| cluster.cut(&[alone, node]));
        target.store(other, Ordering::SeqCst);
        let (replies, second) = tokio::join!(writer.ask_all(&["SET k v", "GET k", "PING"]), producer.append(order()));
        assert!(replies[..2].iter().all(|reply| reply.starts_with('-')) && replies[2] == "PONG", "{replies:?}");
        assert_eq!(writer.reply().await, "closed");
        assert_closed(silent).await;
        assert_eq!(processed.recv().await, Some(second.expect("appended at another node").id));

        assert_eq!(elsewhere.ask("XLEN orders").await, ":2", "an election closes no connection");
        assert!(Redis::connect(&cluster, alone).ask("INFO replication").await.contains("role:slave"));
        let status = cluster.client([alone]).status(&client_address(alone)).await.expect("a status");
        assert_eq!((status.node_id, status.leader_id), (alone, 0));
    });
}

#[test]
fn a_node_that_is_cut_off_names_the_others() {
    let cluster = Cluster::start(3, |_| {});
    let alone = cluster.leader();
    (1..=3).for_each(|node| cluster.cut(&[alone, node]));
    cluster
        .eventually("the loss of the majority", || cluster.server(alone).replica().leader().is_cut_off().then_some(()));
    run(async {
        let discovering = || cluster.client([alone]).with_discovery();
        let id = discovering().append(order()).await.expect("appended at another node").id;
        assert_eq!(discovering().range(Range::of("orders")).await.expect("read").entries[0].id, id);
        discovering().site().await.expect("a streaming call finds them too");
    });
}

#[test]
fn calls_without_a_library_can_be_repeated_after_a_transfer() {
    let cluster = Cluster::start(3, |_| {});
    run(async {
        let (admin, done) = (cluster.client(1..=3), &std::cell::Cell::new(false));
        let transfers = async {
            for node in [1, 2, 3, 1, 2, 3] {
                admin.transfer_leader(node).await.expect("transferred");
            }
            done.set(true);
        };
        let calls = (1..=3).cycle().take(9).map(|node| {
            let mut stub = StreamServiceClient::new(channel(cluster.network.clone(), node));
            async move {
                while !done.get() {
                    let appended =
                        stub.append(pb::AppendRequest { fields: vec![field("a", "b")], ..append_to("s") }).await;
                    let listed = stub.list_streams(pb::ListStreamsRequest::default()).await;
                    for error in appended.err().into_iter().chain(listed.err()) {
                        // The codes that proto/service_config.json retries.
                        assert!(matches!(error.code(), Code::Unavailable | Code::Unknown), "{error}");
                    }
                }
            }
        });
        tokio::join!(transfers, futures::future::join_all(calls));
    });
}

fn with_all_ports(config: &mut Config) {
    with_advertised_resp(config);
    config.archive.store = Some(Arc::new(MemoryStore::default()));
    config.http_listen = Some(HTTP.into());
    config.resp.sentinel_listen = Some(SENTINEL.into());
}

/// Makes a step of a switch at the first site.
async fn switch(cluster: &Cluster, step: SwitchStep) {
    let client = cluster.client([1]);
    let site = client.site().await.expect("a site");
    let site_switch = site.site_switch.or(Some(SiteSwitch { standby: "second".into(), ..Default::default() }));
    let request = SwitchSiteRequest { step: step.into(), cluster_id: site.cluster_id, site_switch };
    client.archive(request, |_| {}).await.expect("done");
}

/// The status codes of `/readyz` and `/writez`, when the gRPC checks agree with them.
async fn checks(cluster: &Cluster) -> [u16; 2] {
    let mut codes = [0; 2];
    for (code, (path, service)) in codes.iter_mut().zip([("/readyz", ""), ("/writez", "millstream.Writes")]) {
        let (mut io, mut response) = (cluster.network.connect(HTTP).expect("it listens"), String::new());
        let request = format!("GET {path} HTTP/1.1\r\nHost: n1\r\nConnection: close\r\n\r\n");
        io.write_all(request.as_bytes()).await.expect("sent");
        io.read_to_string(&mut response).await.expect("answered");
        *code = response.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status");
        let mut health = HealthClient::new(channel(cluster.network.clone(), 1));
        let mut statuses =
            health.watch(HealthCheckRequest { service: service.into() }).await.expect("known").into_inner();
        let expected = if *code == 200 { 1 } else { 2 };
        while statuses.message().await.expect("a message").expect("no end").status != expected {}
    }
    codes
}

#[test]
fn workers_and_producers_wait_for_the_end_of_a_hold() {
    let cluster = Cluster::start(1, with_all_ports);
    run(async {
        prepare(&cluster, 1).await;
        let client = cluster.client([1]);
        let mut processed = work(&client);
        let first = client.append(order()).await.expect("appended").id;
        assert_eq!(processed.recv().await, Some(first));
        let silent = silent_clients(&cluster, 1).await;
        let mut groups = ConsumerGroupServiceClient::new(channel(cluster.network.clone(), 1));
        let read = pb::ReadGroupRequest { wait: seconds(3_600), ..new_entries("g", "c", "quiet") };
        let waiting = tokio::spawn(async move { groups.read_group(read).await });
        // The worker, the Redis clients and that call.
        eventually("all waits", || cluster.server(1).replica().watch().places_taken() == BLOCKING.len() + 2).await;
        assert_eq!(checks(&cluster).await, [200, 200]);

        switch(&cluster, SwitchStep::Stop).await;
        let producer = client.clone();
        let second = tokio::spawn(async move { producer.append(order()).await });
        let error = waiting.await.expect("no panic").expect_err("it would get nothing");
        let (reason, metadata) = error_details(&error);
        assert_eq!((error.code(), &*reason, &*metadata["hold"]), (Code::Unavailable, "NOT_READY", "stopped"));
        assert_closed(silent).await;
        assert_eq!(checks(&cluster).await, [200, 503]);

        switch(&cluster, SwitchStep::Abort).await;
        assert_eq!(processed.recv().await, Some(second.await.expect("no panic").expect("appended").id));
        assert_eq!(checks(&cluster).await, [200, 200]);
        assert!(Redis::connect(&cluster, 1).ask("ROLE").await.starts_with(r#"["master""#));
    });
}

#[test]
fn a_site_that_has_switched_keeps_only_readers() {
    const ADVICE: &str = "this site has switched to its standby, and accepts no writes; use the other site";
    let cluster = Cluster::start(1, with_all_ports);
    run(async {
        prepare(&cluster, 1).await;
        let mut sentinel = Redis::connect_to(&cluster, SENTINEL);
        assert_eq!(sentinel.ask("PING").await, "PONG");
        switch(&cluster, SwitchStep::Stop).await;
        switch(&cluster, SwitchStep::HandOver).await;
        assert_eq!(cluster.server(1).replica().hold(), Some(HoldKind::Switched));
        assert_closed(vec![sentinel, Redis::connect_to(&cluster, SENTINEL)]).await;

        let connect = || Redis::connect(&cluster, 1);
        let mut leaving = Vec::new();
        for lines in [&["XADD s * a b"][..], &["MULTI", "SET k v", "EXEC"], &["XREADGROUP GROUP g c STREAMS quiet >"]] {
            let mut writer = connect();
            assert_eq!(writer.ask_all(lines).await.pop(), Some(format!("-READONLY {ADVICE}")), "{lines:?}");
            leaving.push(writer);
        }
        // BullMQ would mark the job as failed after READONLY.
        let completion = "EVAL redis.call('SET',KEYS[2],1) 2 bull:mail:stalled bull:mail:completed";
        assert_eq!(connect().ask(completion).await, "closed");
        let (mut reader, mut subscriber) = (connect(), connect());
        assert_eq!(subscriber.ask("SUBSCRIBE news").await, r#"["subscribe" "news" :1]"#);
        leaving.push(subscriber);
        for line in BLOCKING {
            let mut client = connect();
            client.send_lines(&[line]).await;
            leaving.push(client);
        }
        assert_closed(leaving).await;

        assert_eq!(reader.ask("XLEN orders").await, ":0");
        assert!(reader.ask("ROLE").await.starts_with(r#"["slave" "?" :0 "#));
        assert!(reader.ask("HELLO").await.contains(r#""role" "replica""#));
        let info = reader.ask("INFO replication").await;
        assert!(info.contains("role:slave") && info.contains("slave_read_only:1"), "{info}");
        assert!(reader.ask("SENTINEL MASTERS").await.contains("s_down,o_down"));
        assert_eq!(reader.ask("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster").await, format!("-CLUSTERDOWN {ADVICE}"));

        let error = cluster.client([1]).failing_if_held().append(order()).await.expect_err("held");
        assert!(
            matches!(&error, Error::Refused { reason: ErrorReason::NotReady, message, .. } if message == ADVICE),
            "{error}"
        );
        let streams = vec![pb::ReadPosition {
            stream: "quiet".into(),
            position: Some(pb::read_position::Position::After(id(0, 0))),
        }];
        let read = pb::ReadRequest { streams, wait: seconds(3_600), ..Default::default() };
        let error = StreamServiceClient::new(channel(cluster.network.clone(), 1))
            .read(read)
            .await
            .expect_err("no entry will come");
        assert_eq!((error.code(), error.message()), (Code::Unavailable, ADVICE));
    });
}

#[test]
fn a_standby_has_no_slots() {
    let mut standby = Cluster::prepare(1, |config| {
        with_advertised_resp(config);
        config.archive.source = Some(Arc::new(MemoryStore::default()));
        config.resp.mode = RespMode::Cluster;
        config.resp.wait = Duration::from_millis(200);
    });
    standby.boot(1).expect("it starts");
    let replies = run(Redis::connect(&standby, 1).ask_all(&["CLUSTER SLOTS", "CLUSTER INFO", "ROLE"]));
    assert_eq!(replies[0], "-CLUSTERDOWN this site is a standby, and accepts no writes; use the site that it follows");
    assert!(replies[1].contains("cluster_state:fail") && replies[2].starts_with(r#"["slave""#), "{replies:?}");
}
