//! Keys, other types than streams, and scripts, in whole clusters.

mod backlogs;
mod clocks;
mod keys;
mod places;
mod pops;
mod scripts;
mod transactions;

use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, run};

/// Starts three nodes, and returns the leader and the followers.
fn three_nodes() -> (Cluster, u64, [u64; 2]) {
    let cluster = Cluster::start(3, with_resp);
    let leader = cluster.leader();
    (cluster, leader, [leader % 3 + 1, (leader + 1) % 3 + 1])
}

/// Sends a request over a new connection.
fn ask(cluster: &Cluster, node: u64, request: &str) -> String {
    run(async { Redis::connect(cluster, node).ask(request).await })
}
