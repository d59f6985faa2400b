//! The end of an upgrade. `hosts --go-back` tests the way back with the real previous version.

use std::time::Duration;

use millstream_node::config::Config;
use millstream_streams::levels::{FEATURE_LEVEL, VERSION_0_6};
use millstream_streams::{CreateCluster, Rules};

use super::problems::{problems, wait_for_problems};
use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, run, with_stable_leader};

/// A cluster as after an upgrade: the processes that have created it are gone, and node 3 has never run this version.
fn unfinished() -> Cluster {
    unfinished_with(|_| {})
}

pub(crate) fn unfinished_with(configure: impl Fn(&mut Config)) -> Cluster {
    let mut cluster = Cluster::prepare(3, |config| {
        configure(config);
        config.manual_upgrade = config.node_id == 3;
        config.expects_earlier_members = true;
    });
    for id in [1, 2] {
        cluster.boot(id).expect("it starts");
    }
    cluster.eventually("a registration", || cluster.server(2).replica().with_state(|state| state.node(2).map(|_| ())));
    for id in [1, 2] {
        cluster.stop(id);
        cluster.boot(id).expect("it starts");
    }
    cluster
}

fn wait_for_reminder(cluster: &Cluster, part: &str) {
    for id in cluster.running() {
        let members = cluster.server(id).replica().members();
        cluster.eventually(part, || members.unfinished_upgrade().filter(|text| text.contains(part)));
    }
}

fn wait_until_finished(cluster: &Cluster) {
    for id in cluster.running() {
        let members = cluster.server(id).replica().members();
        cluster.eventually("the new level", || (members.feature_level() == FEATURE_LEVEL).then_some(()));
        assert_eq!(members.unfinished_upgrade(), None);
    }
}

#[test]
fn the_flag_of_one_member_makes_the_upgrade_wait_for_the_operator() {
    let mut cluster = unfinished();
    wait_for_reminder(&cluster, "no answer from node 3");
    let refusal = run(cluster.client([1]).finish_upgrade()).expect_err("refused").to_string();
    assert!(refusal.contains("no answer from node 3"), "{refusal}");

    cluster.boot(3).expect("it starts");
    wait_for_reminder(&cluster, "run `millstream cluster finish-upgrade`");
    wait_for_problems(&cluster, &[1, 2, 3], &[]);
    std::thread::sleep(Duration::from_secs(1));
    let leader = cluster.leader();
    assert_eq!(cluster.server(leader).replica().members().feature_level(), VERSION_0_6);

    let follower = leader % 3 + 1;
    cluster.eventually("the finish", || run(cluster.client([follower]).finish_upgrade()).ok());
    wait_until_finished(&cluster);
    cluster.stop(3);
    cluster.boot(3).expect("it starts");
    assert!(cluster.server(3).replica().members().is_upgrade_finished());
    assert!(!run(cluster.client([3]).finish_upgrade()).expect("nothing to do"));
}

#[test]
fn without_the_flag_an_upgrade_finishes_with_the_last_member() {
    let mut cluster = unfinished();
    cluster.configs.get_mut(&3).expect("a member").manual_upgrade = false;
    cluster.boot(3).expect("it starts");
    wait_until_finished(&cluster);
}

#[test]
fn a_new_cluster_has_the_newest_formats_despite_the_flag() {
    wait_until_finished(&Cluster::start(3, |config| {
        crate::support::with_stable_leader(config);
        config.manual_upgrade = true;
    }));
}

#[test]
fn a_new_cluster_has_all_features_once_its_members_have_registered() {
    let mut cluster = Cluster::prepare(3, crate::support::with_stable_leader);
    for id in 1..=3 {
        cluster.boot(id).expect("it starts");
    }
    let replica = cluster.server(1).replica();
    let level = cluster.eventually("all registrations", || {
        replica.with_state(|state| (1..=3).all(|id| state.node(id).is_some()).then(|| state.feature_level()))
    });
    assert_eq!(level, FEATURE_LEVEL);
}

#[test]
fn a_new_cluster_is_not_healthy_before_it_has_the_features() {
    let mut cluster = Cluster::prepare(3, |config| {
        with_stable_leader(config);
        config.expects_earlier_members = true;
    });
    for id in [1, 2] {
        cluster.boot(id).expect("it starts");
    }
    let leader = cluster.leader();
    // Node 3 does not count as unreachable at once.
    cluster.eventually("a report of node 3", || {
        let problems = problems(&cluster, leader);
        assert!(!problems.is_empty());
        problems.iter().any(|problem| problem.contains("node 3")).then_some(())
    });
    cluster.boot(3).expect("it starts");
    wait_for_problems(&cluster, &[leader], &[]);
    assert_eq!(cluster.server(leader).replica().members().feature_level(), FEATURE_LEVEL);
}

#[test]
fn the_first_command_to_a_new_node_can_use_all_features() {
    for manual_upgrade in [false, true] {
        let mut cluster = Cluster::prepare(1, |config| {
            with_resp(config);
            config.manual_upgrade = manual_upgrade;
        });
        cluster.boot(1).expect("it starts");
        let reply = run(async { Redis::connect(&cluster, 1).ask("XQUOTA SET shop: MAXKEYS 9").await });
        assert_eq!(reply, "OK");
    }
}

#[test]
fn a_new_cluster_without_one_member_has_the_features_and_rules_of_this_version() {
    let mut cluster = Cluster::prepare(3, |config| {
        with_resp(config);
        with_stable_leader(config);
        config.manual_upgrade = true;
    });
    for id in [1, 2] {
        cluster.boot(id).expect("it starts");
    }
    let leader = cluster.leader();
    run(async {
        let mut redis = Redis::connect(&cluster, leader);
        assert_eq!(redis.ask("SET a b").await, "OK");
        assert_eq!(redis.ask("XQUOTA SET shop: MAXKEYS 9").await, "OK");
    });
    assert_eq!(cluster.server(leader).replica().with_state(|state| state.rules()), Rules::NEWEST);

    cluster.boot(3).expect("it starts");
    wait_until_finished(&cluster);
}

#[test]
fn a_new_cluster_does_not_wait_for_a_member_that_has_answered_and_then_stopped() {
    let mut cluster = Cluster::prepare(3, |config| {
        with_resp(config);
        with_stable_leader(config);
        // Node 3 counts as silent after 4 s, while node 1 still waits for it.
        (config.raft.election_ms_min, config.raft.election_ms_max) = (3000, 4000);
    });
    cluster.boot(1).expect("it starts");
    cluster.boot(3).expect("it starts");
    // Node 1 asks the others ten times per second.
    std::thread::sleep(Duration::from_millis(500));
    cluster.stop(3);
    std::thread::sleep(Duration::from_millis(500));
    cluster.boot(2).expect("it starts");

    let leader = cluster.leader();
    assert_eq!(run(async { Redis::connect(&cluster, leader).ask("XADD s 1-1 f v").await }), r#""1-1""#);
    assert_eq!(cluster.server(leader).replica().with_state(|state| state.rules()), Rules::NEWEST);
}

#[test]
fn a_leader_continues_a_creation_that_it_has_not_begun() {
    let id = "0123456789abcdef0123456789abcdef";
    // The node proposes its own id only at its next attempt to register. If that comes first, the test starts again.
    let has_taken_the_id = |_| {
        let mut cluster = Cluster::prepare(1, |config| config.manual_upgrade = true);
        cluster.boot(1).expect("it starts");
        let replica = cluster.server(1).replica();
        let create = CreateCluster { cluster_id: id.to_owned() };
        cluster.eventually("an id", || run(replica.writes().propose(None, create.clone().into())).ok());
        wait_until_finished(&cluster);
        replica.with_state(|state| state.cluster_id() == Some(id))
    };
    assert!((0..50).any(has_taken_the_id));
}
