//! The end of an upgrade. `hosts --go-back` tests the way back with the real previous version.

use std::time::Duration;

use millstream_node::config::Config;
use millstream_proto::internal::v1::raft_service_client::RaftServiceClient;
use millstream_proto::internal::v1::{Envelope, StoredRequest};
use millstream_streams::Rules;
use millstream_streams::levels::{FEATURE_LEVEL, Version};

use super::problems::{problems, wait_for_problems};
use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, channel_to, peer, run, with_stable_leader};

/// A cluster with the formats of the previous version. Only node 3 has `--manual-upgrade`, and it does not run.
fn unfinished() -> Cluster {
    unfinished_with(|_| {})
}

pub(crate) fn unfinished_with(configure: impl Fn(&mut Config)) -> Cluster {
    let mut cluster = Cluster::prepare(3, |config| {
        configure(config);
        config.manual_upgrade = config.node_id == 3;
        config.creates_previous_version = true;
    });
    for id in 1..=3 {
        cluster.boot(id).expect("it starts");
    }
    for id in 1..=3 {
        let replica = cluster.server(id).replica();
        cluster.eventually("all registrations", || replica.with_state(|state| state.nodes().nth(2).map(|_| ())));
    }
    cluster.stop(3);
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
    assert_eq!(cluster.server(leader).replica().members().feature_level(), Version::PREVIOUS.feature_level());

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
fn a_new_cluster_waits_for_all_members_and_has_the_newest_formats_despite_the_flag() {
    let mut cluster = Cluster::prepare(3, |config| {
        with_stable_leader(config);
        config.manual_upgrade = true;
    });
    for id in [1, 2] {
        cluster.boot(id).expect("it starts");
    }
    // No event shows that nothing happens. A slow machine can only make this pass.
    std::thread::sleep(Duration::from_secs(7));
    assert_eq!(cluster.status(1).members.len(), 0);
    let reported = problems(&cluster, 2);
    assert!(reported.iter().any(|problem| problem.contains("only when all initial members run")), "{reported:?}");

    cluster.boot(3).expect("it starts");
    for id in 1..=3 {
        let replica = cluster.server(id).replica();
        let formats = cluster.eventually("the cluster's id", || {
            replica.with_state(|state| state.cluster_id().map(|_| (state.version(), state.rules())))
        });
        assert_eq!(formats, (Some(Version::NEWEST), Rules::NEWEST));
    }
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
fn a_peer_before_the_previous_version_is_refused_and_told_how_to_upgrade() {
    let cluster = Cluster::start(1, |_| ());
    let ask_as = |feature_level| {
        let envelope = Envelope { from: 2, to: 1, feature_level, ..Envelope::default() };
        run(async {
            let mut client = RaftServiceClient::new(channel_to(cluster.network.clone(), peer(1)));
            client.stored(StoredRequest { envelope: Some(envelope), log_index: 1 }).await
        })
    };
    let oldest = Version::PREVIOUS.feature_level();
    ask_as(oldest).expect("it is answered");
    let refusal = ask_as(oldest - 1).expect_err("it is refused");
    assert!(refusal.message().contains("stop all nodes, and start them with the new program"), "{refusal}");
}
