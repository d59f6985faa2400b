//! Every node reports the problems of the whole cluster.

use std::sync::Arc;

use millstream_objects::MemoryStore;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, client_address, run, with_stable_leader};

pub(super) fn problems(cluster: &Cluster, node: u64) -> Vec<String> {
    cluster.server(node).replica().health().problems().into_iter().map(|problem| problem.text).collect()
}

/// Waits until each of the nodes has exactly these problems.
pub(super) fn wait_for_problems(cluster: &Cluster, nodes: &[u64], expected: &[&str]) {
    for node in nodes {
        cluster.eventually(&format!("{expected:?} on node {node}"), || {
            (problems(cluster, *node) == expected).then_some(())
        });
    }
}

pub(super) fn get(cluster: &Cluster, address: &str, path: &str) -> String {
    run(async {
        let mut io = cluster.network.connect(address).expect("it listens");
        let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
        io.write_all(request.as_bytes()).await.expect("sent");
        let mut response = String::new();
        io.read_to_string(&mut response).await.expect("received");
        response
    })
}

#[test]
fn flags_that_must_agree_are_reported_until_they_do() {
    let mut cluster = Cluster::start(3, |config| {
        config.limits.allows_scripts = config.node_id != 3;
        config.security.require_auth = config.node_id != 3;
        // This one may differ.
        config.checkpoint.entries += config.node_id;
    });
    let expected = [
        "the flag --no-scripts must agree on all members, but is not set on nodes 1, 2; set on node 3",
        "the flag --require-auth must agree on all members, but is not set on node 3; set on nodes 1, 2",
    ];
    wait_for_problems(&cluster, &[1, 2, 3], &expected);
    cluster.stop(3);
    let config = cluster.configs.get_mut(&3).expect("a member");
    (config.limits.allows_scripts, config.security.require_auth) = (true, true);
    cluster.boot(3).expect("it starts");
    wait_for_problems(&cluster, &[1, 2, 3], &[]);
}

#[test]
fn followers_that_do_not_reach_each_other_report_the_same() {
    let cluster = Cluster::start(3, with_stable_leader);
    let leader = cluster.leader();
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    cluster.cut(&followers);
    let problem = |from, to| format!("node {from} cannot connect to the peer address of node {to}, although it runs");
    wait_for_problems(
        &cluster,
        &[1, 2, 3],
        &[&problem(followers[1], followers[0]), &problem(followers[0], followers[1])],
    );
}

#[test]
fn a_problem_of_the_archive_at_a_follower_shows_in_the_status_the_console_and_the_metrics_of_all_nodes() {
    let stores: [Arc<MemoryStore>; 3] = Default::default();
    let cluster = Cluster::start(3, |config| {
        with_stable_leader(config);
        config.archive.store = Some(stores[config.node_id as usize - 1].clone());
        config.archive.interval = std::time::Duration::from_millis(50);
        config.archive.check_interval = std::time::Duration::from_millis(200);
        config.http_listen = Some(format!("n{}:7480", config.node_id));
        config.console.listen = Some(format!("n{}:7424", config.node_id));
    });
    let follower = cluster.leader() % 3 + 1;
    let origin = format!("(reported by node {follower})");
    for node in 1..=3 {
        cluster.eventually("the problem of the follower", || {
            let found = cluster.status(follower).archive?.problems;
            let reported = run(cluster.client([node]).status_report(&client_address(node))).ok()?.archive_problems;
            let metrics = get(&cluster, &format!("n{node}:7480"), "/metrics");
            let counts = |name| metrics.contains(&format!("\nmillstream_{name} {}.0\n", reported.len()));
            let is_shown = found.iter().any(|problem| reported.contains(&format!("{problem} {origin}")))
                && counts("archive_problems")
                && counts("problems{kind=\"archive\"}")
                && get(&cluster, &format!("n{node}:7424"), "/").contains(&origin);
            is_shown.then_some(())
        });
    }
}

#[test]
fn values_that_do_not_fit_into_the_memory_of_one_node_are_a_problem() {
    let cluster = Cluster::start(3, |config| {
        with_stable_leader(config);
        with_resp(config);
        config.limits.memory_bytes_max = (config.node_id == 2).then_some(8 << 20);
    });
    wait_for_problems(&cluster, &[1, 2, 3], &[]);
    for key in ["a", "b", "c", "d"] {
        let reply = run(async { Redis::connect(&cluster, 1).ask(&format!("SETRANGE {key} 499999 x")).await });
        assert_eq!(reply, ":500000");
    }
    cluster.eventually("the problem of node 2", || match &problems(&cluster, 1)[..] {
        [only] => only.starts_with("node 2: the values take more than").then_some(()),
        _ => None,
    });
}
