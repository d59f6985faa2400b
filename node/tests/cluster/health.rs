//! A node reports that it serves exactly while calls can succeed.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::support::{Cluster, channel, run};
use millstream_client::{Append, ErrorReason};
use millstream_node::replica::{Role, Unhealthy};
use millstream_node::world::RpcKind;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

/// The result of a health check: 1 is SERVING, 2 is NOT_SERVING.
fn health(cluster: &Cluster, node: u64, service: &str) -> i32 {
    run(async {
        let channel = channel(cluster.network.clone(), node);
        let check = HealthCheckRequest { service: service.into() };
        HealthClient::new(channel).check(check).await.expect("answered").into_inner().status
    })
}

const LED: [&str; 11] = [
    "",
    "millstream.v1.StreamService",
    "millstream.v1.ConsumerGroupService",
    "millstream.v1.BatchService",
    "millstream.v1.SessionService",
    "millstream.v1.DefaultsService",
    "millstream.v1.QuotaService",
    "millstream.v1.DeliveryService",
    "millstream.v1.DiagnosticsService",
    "millstream.admin.v1.UserService",
    "millstream.admin.v1.ArchiveService",
];

/// Waits until exactly these nodes report that they serve, for each service name.
fn serving(cluster: &Cluster, expected: &[u64]) {
    let expected: BTreeSet<u64> = expected.iter().copied().collect();
    for service in LED {
        cluster.eventually(&format!("{service:?} at nodes {expected:?} alone"), || {
            let serving = cluster.running().into_iter().filter(|node| health(cluster, *node, service) == 1);
            (serving.collect::<BTreeSet<_>>() == expected).then_some(())
        });
    }
    for node in cluster.running() {
        assert_eq!(health(cluster, node, "millstream.admin.v1.ClusterService"), 1, "node {node} runs");
    }
}

fn append(cluster: &Cluster, node: u64) {
    run(cluster.client([node]).append(Append::to("orders").field("a", "b"))).expect("appended");
}

#[test]
fn health_follows_the_quorum() {
    let mut cluster = Cluster::start(3, |_| ());
    let leader = cluster.leader();
    serving(&cluster, &[1, 2, 3]);
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();

    // All nodes are isolated: none serves, and the leader gives the reason.
    cluster.cut(&[1, 2, 3]);
    serving(&cluster, &[]);
    let status = cluster.status(leader);
    assert_eq!((status.role, status.leader_id), (Role::LeaderWithoutQuorum, None));
    for node in &others {
        assert_eq!(cluster.status(*node).leader_id, None, "node {node}");
    }
    cluster.heal();
    serving(&cluster, &[1, 2, 3]);
    (1..=3).for_each(|node| append(&cluster, node));

    // Only the leader is isolated: the others elect a new one, and the old one reports that it does not serve.
    let leader = cluster.leader();
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    others.iter().for_each(|other| cluster.cut(&[leader, *other]));
    serving(&cluster, &others);
    append(&cluster, others[0]);
    assert_ne!(cluster.status(leader).role, Role::Leader);
    cluster.heal();
    serving(&cluster, &[1, 2, 3]);

    // The followers stop, and one restarts.
    let leader = cluster.leader();
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    others.iter().for_each(|other| cluster.kill(*other));
    serving(&cluster, &[]);
    cluster.boot(others[0]).expect("it starts");
    serving(&cluster, &[leader, others[0]]);
    append(&cluster, others[0]);
}

#[test]
fn a_follower_serves_only_when_it_has_caught_up() {
    let mut cluster = Cluster::start(3, |_| ());
    let leader = cluster.leader();
    let follower = if leader == 1 { 2 } else { 1 };
    let others: Vec<u64> = (1..=3).filter(|id| *id != follower).collect();
    serving(&cluster, &[1, 2, 3]);
    cluster.stop(follower);
    append(&cluster, leader);

    // It gets heartbeats, but no entries.
    cluster.cuts.lock().extend(others.iter().map(|id| (Some(RpcKind::Append), *id, follower)));
    cluster.boot(follower).expect("it starts");
    let is_behind = || cluster.server(follower).replica().health().check() == Err(Unhealthy::Behind);
    cluster.eventually("a follower that is behind", || is_behind().then_some(()));
    serving(&cluster, &others);
    cluster.heal();
    serving(&cluster, &[1, 2, 3]);
}

#[test]
fn a_leader_whose_transfer_fails_leads_again() {
    // Only node 1 starts an election without a request.
    let mut cluster = Cluster::prepare(3, |config| {
        if config.node_id != 1 {
            (config.raft.election_ms_min, config.raft.election_ms_max) = (300_000, 600_000);
            config.raft.leader_timeout_ms = None;
        }
    });
    (1..=3).for_each(|id| cluster.boot(id).expect("it starts"));
    assert_eq!(cluster.leader(), 1);
    append(&cluster, 1);
    let term = cluster.status(1).term;

    // The transfer request does not reach node 3.
    cluster.cuts.lock().insert((Some(RpcKind::Transfer), 1, 3));
    let client = cluster.client([1]).with_deadline(Duration::from_secs(5));
    let error = run(client.transfer_leader(3)).expect_err("it does not take over");
    assert_eq!(error.reason(), Some(ErrorReason::MembershipNotReady), "{error}");
    append(&cluster, 1);
    assert!(term < cluster.status(1).term);
    assert_eq!(cluster.status(1).role, Role::Leader);

    cluster.heal();
    run(client.transfer_leader(3)).expect("it takes over");
    assert_eq!(cluster.leader(), 3);
}
