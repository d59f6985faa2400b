//! gRPC calls at a follower: forwarded commands, refusals, and errors without a leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::support::{Clients, Network, append_to, check_refused, eventually, field, id, new_entries, seconds};
use crate::support::{Directory, Pauses, single_node, with_stable_leader};
use millstream_node::config::Config;
use millstream_node::replica::{LeaderHint, Leadership};
use millstream_node::server::Server;
use millstream_node::world::World;
use millstream_proto::v1 as pb;
use millstream_proto::v1::consumer_group_service_client::ConsumerGroupServiceClient;
use tonic::Request;

struct Cluster {
    network: Network,
    servers: BTreeMap<u64, Server>,
    _directory: Directory,
    pauses: Pauses,
}

fn address(id: u64) -> String {
    format!("n{id}:7420")
}

/// If an election is slow, a follower counts as cut off and sends its clients away. A call that crosses that message is not executed.
fn is_dismissed(status: &tonic::Status) -> bool {
    format!("{status:?}").contains("GoAway")
}

impl Cluster {
    /// Starts three nodes and waits until all know the same leader and its address for clients.
    async fn start(adjust: impl Fn(&mut Config)) -> Self {
        let directory = Directory::new();
        let network = Network::default();
        let peer = |id: u64| format!("n{id}:7421");
        let mut servers = BTreeMap::new();
        for id in 1..=3 {
            let mut config = single_node();
            config.security.insecure = true;
            config.node_id = id;
            config.data_dir = directory.path().join(id.to_string());
            (config.listen, config.advertise) = (address(id), address(id));
            (config.peer_listen, config.peer_advertise) = (peer(id), peer(id));
            config.initial_members = (1..=3).map(|id| (id, peer(id))).collect();
            adjust(&mut config);
            let world = World { net: Arc::new(network.clone()), ..directory.world() };
            servers.insert(id, Server::start(world, config).await.expect("the node starts"));
        }
        let cluster = Self { network, servers, _directory: directory, pauses: Pauses::default() };
        cluster.pauses.watch(&tokio::runtime::Handle::current());
        eventually("a leader that everyone can reach", || cluster.leader().is_some()).await;
        cluster
    }

    /// The leader, if all others follow it.
    fn leader(&self) -> Option<u64> {
        let mut leader = None;
        let mut hints = Vec::new();
        for (id, server) in &self.servers {
            match server.replica().leader().current() {
                Leadership::Leader { .. } => leader = Some(*id),
                Leadership::Follower { leader } => hints.push(leader),
                Leadership::NoLeader => return None,
            }
        }
        let leader = leader?;
        let hint = LeaderHint { node_id: leader, client_address: address(leader) };
        (hints.len() == 2 && hints.iter().all(|other| *other == hint)).then_some(leader)
    }

    fn leader_and_follower(&self) -> (u64, u64) {
        let leader = self.leader().expect("it is stable");
        (leader, if leader == 1 { 2 } else { 1 })
    }

    fn clients(&self, id: u64) -> Clients {
        Clients::connect(&self.network, &address(id))
    }
}

#[tokio::test]
async fn a_follower_forwards_writes_and_serves_reads() {
    let cluster = Cluster::start(with_stable_leader).await;
    let (leader, follower) = cluster.leader_and_follower();
    let mut c = cluster.clients(follower);
    let append = pb::AppendRequest { fields: vec![field("f", "v")], ..append_to("orders") };
    let answer = c.streams.append(append).await.expect("appended");
    let told = answer.metadata().get("millstream-leader").expect("the leader is named").to_str().expect("text");
    assert_eq!(told, address(leader));
    let appended = answer.into_inner();
    assert_eq!(appended.header.expect("a header").node_id, leader);

    let range =
        c.streams.range(pb::RangeRequest { stream: "orders".into(), ..Default::default() }).await.expect("read");
    assert!(range.metadata().get("millstream-leader").is_none());
    let range = range.into_inner();
    assert_eq!(range.header.expect("a header").node_id, follower);
    assert_eq!(range.entries[0].id, appended.id, "linearizable");

    // A refusal arrives unchanged, with its metadata.
    let twice = pb::AppendRequest {
        fields: vec![field("f", "v")],
        id: Some(pb::NewEntryId { choice: Some(pb::new_entry_id::Choice::Explicit(id(1, 1))) }),
        ..append_to("orders")
    };
    let last = appended.id.expect("an id");
    let last = format!("{}-{}", last.ms, last.seq);
    check_refused(c.streams.append(twice).await, "ID_NOT_GREATER", &[("last_id", &last)]);
    check_refused(c.streams.append(append_to("orders")).await, "INVALID_ARGUMENT", &[("field", "fields")]);
}

#[tokio::test]
async fn large_entries_and_many_calls_at_once_go_through() {
    let cluster = Cluster::start(with_stable_leader).await;
    let (_, follower) = cluster.leader_and_follower();
    let c = cluster.clients(follower);
    let value = "v".repeat(900 << 10);
    let large = c.append("large", &value).await;
    let many = (0..200).map(|number| {
        let c = c.clone();
        tokio::spawn(async move { c.append("small", &number.to_string()).await })
    });
    let many: Vec<_> = many.collect();
    for appended in many {
        appended.await.expect("appended");
    }
    let get = |stream: &str| pb::GetStreamRequest { stream: stream.into(), options: None };
    let info = c.streams.clone().get_stream(get("small")).await.expect("described").into_inner();
    assert_eq!(info.length, 200);
    let info = c.streams.clone().get_stream(get("large")).await.expect("described").into_inner();
    let entry = info.last_entry.expect("an entry");
    assert_eq!((entry.id, entry.fields[0].value.len()), (Some(large), value.len()));
}

#[tokio::test]
async fn a_forwarded_blocking_read_ends_when_the_client_disconnects() {
    let cluster = Cluster::start(with_stable_leader).await;
    let (leader, follower) = cluster.leader_and_follower();
    let c = cluster.clients(follower);
    c.create_group("orders", "billing").await;
    let wait = |consumer: &str| {
        let request = pb::ReadGroupRequest { wait: seconds(60), ..new_entries("billing", consumer, "orders") };
        let mut groups = c.groups.clone();
        tokio::spawn(async move { groups.read_group(request).await })
    };
    let watch = cluster.servers[&leader].replica().watch();
    let ada = wait("ada");
    eventually("a waiter at the leader", || watch.places_taken() == 1).await;
    ada.abort();
    eventually("none", || watch.places_taken() == 0).await;

    let bob = wait("bob");
    eventually("a waiter at the leader", || watch.places_taken() == 1).await;
    let entry = c.append("orders", "x").await;
    let delivered = bob.await.expect("not aborted").expect("delivered").into_inner();
    assert_eq!(delivered.streams[0].entries[0].entry.as_ref().and_then(|entry| entry.id), Some(entry));
    // A read waits on the node that received it.
    let position = Some(pb::read_position::Position::NewEntries(true));
    let streams = vec![pb::ReadPosition { stream: "orders".into(), position }];
    let mut reader = c.streams.clone();
    let reading =
        tokio::spawn(
            async move { reader.read(pb::ReadRequest { streams, wait: seconds(60), ..Default::default() }).await },
        );
    eventually("a reader at the follower", || cluster.servers[&follower].replica().watch().places_taken() == 1).await;
    let entry = c.append("orders", "y").await;
    let read = reading.await.expect("not aborted").expect("read").into_inner();
    assert_eq!(read.streams[0].entries[0].id, Some(entry));
}

#[tokio::test]
async fn a_call_is_forwarded_only_once() {
    let cluster = Cluster::start(with_stable_leader).await;
    let (leader, follower) = cluster.leader_and_follower();
    let mut c = cluster.clients(follower);
    let mut forwarded = Request::new(pb::OpenSessionRequest {});
    forwarded.metadata_mut().insert("millstream-forwarded", "3".parse().expect("a number"));
    let answer = c.sessions.open_session(forwarded).await;
    let (id, address) = (leader.to_string(), address(leader));
    check_refused(answer, "NOT_LEADER", &[("leader_id", &id), ("leader_address", &address)]);
}

#[tokio::test]
async fn the_deadline_of_the_client_is_forwarded() {
    let cluster = Cluster::start(with_stable_leader).await;
    let (leader, follower) = cluster.leader_and_follower();
    cluster.clients(follower).create_group("orders", "billing").await;
    let mut request =
        Request::new(pb::ReadGroupRequest { wait: seconds(60), ..new_entries("billing", "ada", "orders") });
    request.set_timeout(Duration::from_millis(300));
    let patient = super::support::patient(&cluster.network, &address(follower)).await;
    let mut groups = ConsumerGroupServiceClient::with_origin(patient, http::Uri::from_static("http://follower"));
    check_refused(groups.read_group(request).await, "DEADLINE_EXCEEDED", &[]);
    let watch = cluster.servers[&leader].replica().watch();
    eventually("no waiter left", || watch.places_taken() == 0).await;
}

#[tokio::test]
async fn when_the_leader_stops_followers_find_the_next() {
    let mut cluster = Cluster::start(|_| ()).await;
    let (leader, follower) = cluster.leader_and_follower();
    let mut c = cluster.clients(follower);
    c.create_group("orders", "billing").await;
    // The consumer exists, so the call waits and proposes nothing.
    c.groups.read_group(new_entries("billing", "ada", "orders")).await.expect("nothing");
    let waiting = {
        let request = pb::ReadGroupRequest { wait: seconds(60), ..new_entries("billing", "ada", "orders") };
        let mut groups = c.groups.clone();
        tokio::spawn(async move { groups.read_group(request).await })
    };
    let watch = cluster.servers[&leader].replica().watch().clone();
    eventually("a waiter at the leader", || watch.places_taken() == 1).await;
    cluster.servers.remove(&leader).expect("it runs").shutdown().await.expect("cleanly");

    let start = tokio::time::Instant::now();
    loop {
        let append = pb::AppendRequest { fields: vec![field("f", "v")], ..append_to("orders") };
        match c.streams.append(append).await {
            Ok(_) => break,
            Err(status) if is_dismissed(&status) => {}
            Err(status) => {
                let (reason, _) = super::support::error_details(&status);
                let traits = millstream_proto::reasons::by_name(&reason).expect("in the table");
                assert!(traits.retryable, "{reason}");
                assert!(start.elapsed() < super::support::TIMEOUT, "no leader in time");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }
    let delivered = waiting.await.expect("not aborted").expect("it continues at the next leader").into_inner();
    assert!(!delivered.streams[0].entries.is_empty());
}

/// With a request id, a follower learns the outcome of a write that the leader did not answer.
#[tokio::test]
async fn numbered_writes_through_a_follower_survive_the_leader() {
    const WRITERS: u64 = 8;
    const WRITES: u64 = 40;
    let mut cluster = Cluster::start(|_| ()).await;
    let (leader, follower) = cluster.leader_and_follower();
    let c = cluster.clients(follower);
    let session_id = c.sessions.clone().open_session(pb::OpenSessionRequest {}).await.expect("opened");
    let session_id = session_id.into_inner().session_id;
    let writers = (0..WRITERS).map(|writer| {
        let mut streams = c.streams.clone();
        tokio::spawn(async move {
            for write in 0..WRITES {
                let sequence = 1 + writer * WRITES + write;
                let identity = pb::RequestIdentity { session_id, sequence, completed_below: 0, ..Default::default() };
                let request = Some(identity);
                let append = pb::AppendRequest { fields: vec![field("f", "v")], request, ..append_to("orders") };
                while let Err(status) = streams.append(append.clone()).await {
                    if is_dismissed(&status) {
                        continue;
                    }
                    let (reason, _) = super::support::error_details(&status);
                    let traits = millstream_proto::reasons::by_name(&reason).expect("in the table");
                    assert!(traits.no_side_effects, "{reason}: the outcome is known in the end");
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            }
        })
    });
    let writers: Vec<_> = writers.collect();
    let length =
        || cluster.servers[&follower].replica().with_state(|state| state.key_count(millstream_streams::DEFAULT_DB));
    eventually("a first write", || length() == 1).await;
    cluster.servers.remove(&leader).expect("it runs").shutdown().await.expect("cleanly");
    for writer in writers {
        writer.await.expect("no outcome is unknown");
    }
    let get = pb::GetStreamRequest { stream: "orders".into(), options: None };
    let info = c.streams.clone().get_stream(get).await.expect("described").into_inner();
    assert_eq!(info.length, WRITERS * WRITES, "each write took effect once");
}

#[test]
fn a_call_whose_leader_dies_is_unavailable_with_a_reason() {
    let mut cluster = crate::support::Cluster::start(3, |_| ());
    let leader = cluster.leader();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let mut c = runtime.block_on(async {
        let c = Clients::over(Arc::new(crate::support::Port(cluster.network.clone())), &address(leader % 3 + 1));
        c.create_group("orders", "billing").await;
        c
    });
    let request = pb::ReadGroupRequest { wait: seconds(60), ..new_entries("billing", "ada", "orders") };
    let waiting = runtime.spawn(async move { c.groups.read_group(request).await });
    cluster.eventually("a waiter", || (cluster.server(leader).replica().watch().places_taken() == 1).then_some(()));
    cluster.kill(leader);
    let status = runtime.block_on(waiting).expect("not aborted").expect_err("the leader died");
    let (reason, _) = super::support::error_details(&status);
    assert_eq!((status.code(), reason.as_str()), (tonic::Code::Unavailable, "COMMIT_UNKNOWN"));
    assert_eq!(
        status.message(),
        "the connection to the leader was lost before it answered; the call may or may not have been applied"
    );
}
