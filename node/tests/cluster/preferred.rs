//! Nodes that are preferred as the leader.

use std::time::Duration;

use crate::support::{Cluster, with_stable_leader};

/// Longer than the wait before a handover.
const OBSERVATION: Duration = Duration::from_secs(13);

#[test]
fn the_leadership_moves_once_to_a_preferred_node_that_all_members_reach() {
    let mut cluster = Cluster::prepare(3, |config| {
        with_stable_leader(config);
        config.preferred_leader = config.node_id != 1;
    });
    cluster.cut(&[2, 3]);
    for id in 1..=3 {
        cluster.boot(id).expect("it starts");
    }
    assert_eq!(cluster.leader(), 1);
    let term = cluster.status(1).term;
    std::thread::sleep(OBSERVATION);
    assert_eq!((cluster.leader(), cluster.status(1).term), (1, term));

    cluster.heal();
    let leader = cluster.eventually("a preferred leader", || Some(cluster.leader()).filter(|id| *id != 1));
    let term = cluster.status(leader).term;
    std::thread::sleep(OBSERVATION);
    assert_eq!((cluster.leader(), cluster.status(leader).term), (leader, term));
}
