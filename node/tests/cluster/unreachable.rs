//! Connections between nodes that can be opened in only one direction.

use std::time::Duration;

use millstream_client::Append;
use millstream_node::replica::Unhealthy;

use super::problems::wait_for_problems;
use crate::support::{Cluster, run};

/// Returns the leader first. The timeouts exclude elections on a busy machine.
fn start() -> (Cluster, [u64; 3]) {
    let cluster = Cluster::start(3, |config| {
        (config.raft.election_ms_min, config.raft.election_ms_max) = (3_000, 4_000);
        config.raft.leader_timeout_ms = None;
    });
    let leader = cluster.leader();
    let mut nodes = [1, 2, 3];
    nodes.sort_by_key(|id| *id != leader);
    (cluster, nodes)
}

fn block(cluster: &Cluster, connections: &[(u64, u64)]) {
    cluster.cuts.lock().extend(connections.iter().map(|(from, to)| (None, *from, *to)));
}

fn append(cluster: &Cluster, node: u64) {
    run(cluster.client([node]).append(Append::to("orders").field("a", "b"))).expect("appended");
}

fn health(cluster: &Cluster, node: u64) -> Result<(), Unhealthy> {
    cluster.server(node).replica().health().check()
}

#[test]
fn a_leader_that_accepts_no_connections_hands_over() {
    let (cluster, [leader, a, b]) = start();
    block(&cluster, &[(a, leader), (b, leader)]);
    append(&cluster, a);
    append(&cluster, b);
    let problems = [
        &format!("node {leader} does not answer the leader"),
        &format!("nodes {a}, {b} cannot connect to the peer address of node {leader}, although it runs"),
        "the cluster would not survive the loss of a voter: 2 of 3 members vote and answer",
    ];
    wait_for_problems(&cluster, &[1, 2, 3], &problems);
    assert_eq!(health(&cluster, leader), Err(Unhealthy::NoLeader));
    cluster.heal();
    wait_for_problems(&cluster, &[1, 2, 3], &[]);
}

#[test]
fn the_node_that_all_reach_becomes_the_leader() {
    let (cluster, [leader, a, b]) = start();
    block(&cluster, &[(a, leader)]);
    append(&cluster, a);
    assert_eq!(cluster.leader(), b);
    let problem = format!("node {a} cannot connect to the peer address of node {leader}, although it runs");
    wait_for_problems(&cluster, &[1, 2, 3], &[&problem]);
}

#[test]
fn a_follower_that_reaches_nobody_is_not_ready_and_causes_no_handover() {
    let (cluster, [leader, a, b]) = start();
    let term = cluster.status(leader).term;
    block(&cluster, &[(a, leader), (a, b)]);
    let cannot_connect = |to| format!("node {a} cannot connect to the peer address of node {to}, although it runs");
    let problems = [format!("node {a} knows no leader"), cannot_connect(leader.min(b)), cannot_connect(leader.max(b))];
    wait_for_problems(&cluster, &[leader, b], &problems.each_ref().map(String::as_str));
    assert_eq!(health(&cluster, a), Err(Unhealthy::LeaderUnreachable(leader)));
    // The leader considers a handover several times in this time.
    std::thread::sleep(Duration::from_secs(1));
    assert_eq!(cluster.status(leader).term, term);
    cluster.heal();
    append(&cluster, a);
    wait_for_problems(&cluster, &[1, 2, 3], &[]);
}
