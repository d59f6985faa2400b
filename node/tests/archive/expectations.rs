//! Problems that last until they are repaired or accepted.

use millstream_client::Error;
use millstream_node::archive::Until;
use millstream_node::config::{RestoreOptions, RestorePoint};
use pb::AcceptableProblem::{self, EmptyStart, FewerVoters, NoArchive};

use super::restore::restore;
use super::*;
use crate::support::{peer, wipe};

pub(super) const NO_ARCHIVE: &str = "restart the nodes with --archive, or run `millstream cluster accept no-archive`";

fn texts(cluster: &Cluster, node: u64) -> Vec<String> {
    cluster.server(node).replica().health().problems().into_iter().map(|problem| problem.text).collect()
}

/// Waits until each running node has exactly one problem for each of these parts.
pub(super) fn wait_for(cluster: &Cluster, parts: &[&str]) {
    for node in cluster.running() {
        cluster.eventually(&format!("{parts:?} on node {node}"), || {
            let texts = texts(cluster, node);
            (texts.len() == parts.len() && texts.iter().zip(parts).all(|(text, part)| text.contains(part)))
                .then_some(())
        });
    }
}

pub(super) fn accept(cluster: &Cluster, problem: AcceptableProblem) -> Result<bool, Error> {
    run(async { cluster.client(cluster.running()).accept_problem(problem).await })
}

/// Kills all nodes, and starts them with changed flags.
pub(super) fn restart(cluster: &mut Cluster, change: impl Fn(&mut Config)) {
    let nodes = cluster.running();
    nodes.iter().for_each(|node| cluster.kill(*node));
    for node in nodes {
        change(cluster.configs.get_mut(&node).expect("a node"));
        cluster.boot(node).expect("it starts");
    }
    cluster.leader();
}

fn lose_all_disks(cluster: &mut Cluster) {
    restart(cluster, |config| wipe(&config.data_dir));
}

/// Removes a follower, and stops it.
fn remove_one(cluster: &mut Cluster) {
    let leader = cluster.leader();
    let node = cluster.running().into_iter().find(|node| *node != leader).expect("a follower");
    run(async { cluster.client([leader]).change_voters([], [node], Duration::ZERO).await }).expect("removed");
    cluster.kill(node);
}

fn add_voter(cluster: &mut Cluster, node: u64) {
    let leader = cluster.leader();
    cluster.join(node, with_resp).expect("it starts");
    run(async {
        let client = cluster.client([leader]);
        client.add_learner(node, peer(node)).await.expect("added");
        client.change_voters([node], [], Duration::from_secs(30)).await.expect("promoted");
    });
}

#[test]
fn an_empty_start_is_held_across_leaders_and_restarts_until_it_is_accepted() {
    let (mut cluster, store) = start(3);
    let first = cluster.status(1).cluster_id;
    assert_eq!(accept(&cluster, EmptyStart), Ok(false));
    lose_all_disks(&mut cluster);
    // At once, because no write may pass while the leader looks at the archive.
    let refusal = ask(&cluster, "XADD s * f v");
    assert!(refusal.starts_with("-READONLY") && refusal.contains("cluster accept empty-start"), "{refusal}");
    let problem = format!("accepts no writes: it is empty, but memory has the archive of cluster {first} up to");
    wait_for(&cluster, &[&problem]);
    let error = call(&cluster, pb::ReleaseRequest {}).expect_err("refused");
    assert!(error.contains("cluster accept empty-start"), "{error}");
    let next = cluster.leader() % 3 + 1;
    run(async { cluster.client([next]).transfer_leader(next).await }).expect("it leads");
    wait_for(&cluster, &[&problem]);
    restart(&mut cluster, |_| {});
    wait_for(&cluster, &[&problem]);
    assert!(cluster.server(1).replica().health().has_empty_start());
    assert!(ask(&cluster, "XADD s * f v").starts_with("-READONLY"));
    assert!((1..=3).all(|node| cluster.server(node).replica().health().check().is_err()));
    assert!(store.objects().keys().all(|path| path.contains(&*first)), "a held cluster archives nothing");

    assert_eq!([accept(&cluster, EmptyStart), accept(&cluster, EmptyStart)], [Ok(true), Ok(false)]);
    cluster.eventually("the audit record", || {
        let records = call(&cluster, pb::ListAuditRecordsRequest { count: 10, ..Default::default() }).ok()?.records;
        records.into_iter().find(|it| it.command == "cluster|accept" && it.detail == "empty-start")
    });
    restart(&mut cluster, |_| {});
    write(&cluster, &["XADD s * f v"]);
    wait_until_restorable(&cluster);
    wait_for(&cluster, &[]);

    let second = cluster.status(1).cluster_id;
    lose_all_disks(&mut cluster);
    wait_for(&cluster, &[&format!("has the archive of cluster {second} up to")]);
}

#[test]
fn a_later_cluster_beside_the_archive_is_no_empty_start() {
    let (first, store) = start(1);
    let second = Cluster::start(1, with_archive(&store));
    let missed = |cluster: &Cluster| {
        cluster.eventually("the other cluster", || {
            cluster.server(1).replica().with_state(|it| Some(it.expectations().other_clusters.first()?.is_missed))
        })
    };
    assert!(missed(&second));
    assert_eq!(accept(&second, EmptyStart), Ok(true));
    assert!(!missed(&first));
    write(&first, &["XADD s * f v"]);
}

#[test]
fn a_cluster_with_data_only_reports_an_earlier_one_at_its_new_location() {
    let (mut earlier, store) = start(1);
    earlier.kill(1);
    let mut cluster = Cluster::start(1, with_resp);
    write(&cluster, &["XADD s * f v"]);
    restart(&mut cluster, with_archive(&store));
    wait_for(&cluster, &["began empty, but memory has the archive"]);
    write(&cluster, &["XADD s * f v"]);
}

#[test]
fn a_lost_archive_flag_is_a_problem_each_time_and_after_a_restore() {
    let (mut cluster, store) = start(1);
    let error = accept(&cluster, NoArchive).expect_err("refused").to_string();
    assert!(error.contains("--archive is still set on node 1"), "{error}");
    for _ in 0..2 {
        restart(&mut cluster, |config| config.archive.store = None);
        wait_for(&cluster, &[NO_ARCHIVE]);
        assert_eq!([accept(&cluster, FewerVoters), accept(&cluster, NoArchive)], [Ok(false), Ok(true)]);
        restart(&mut cluster, |_| {});
        write(&cluster, &["XADD s * f v"]);
        assert_eq!(texts(&cluster, 1), [""; 0]);

        restart(&mut cluster, with_archive(&store));
        cluster.eventually("the record", || {
            cluster.server(1).replica().with_state(|state| state.expectations().has_archive).filter(|it| *it)
        });
        wait_until_restorable(&cluster);
    }
    cluster.stop(1);
    let mut restored = Cluster::prepare(1, with_resp);
    restore(store, Until::End, &restored, false).expect("restored");
    restored.boot(1).expect("it starts");
    wait_for(&restored, &[NO_ARCHIVE]);
}

#[test]
fn an_archive_that_only_an_earlier_version_has_used_is_remembered() {
    let mut cluster = Cluster::start(1, with_resp);
    restart(&mut cluster, |config| {
        std::fs::write(config.data_dir.join("state/ARCHIVE"), r#"{"archive":"/a","standby_of":null}"#)
            .expect("written");
    });
    wait_for(&cluster, &[NO_ARCHIVE]);
    assert_eq!(accept(&cluster, NoArchive), Ok(true));
    wait_for(&cluster, &[]);
}

#[test]
fn only_an_unfinished_replacement_is_a_problem_and_each_reduction_is_accepted_by_itself() {
    let mut cluster = Cluster::start(3, with_resp);
    remove_one(&mut cluster);
    wait_for(&cluster, &["has had 3 voters, and now has 2"]);
    add_voter(&mut cluster, 4);
    wait_for(&cluster, &[]);
    add_voter(&mut cluster, 5);
    wait_for(&cluster, &[]);
    remove_one(&mut cluster);
    wait_for(&cluster, &[]);

    for problem in ["has had 3 voters, and now has 2", "has had 2 voters, and now has 1"] {
        remove_one(&mut cluster);
        wait_for(&cluster, &[problem]);
        assert_eq!(accept(&cluster, FewerVoters), Ok(true));
        wait_for(&cluster, &[]);
    }
}

#[test]
fn a_restore_with_fewer_nodes_says_why_it_is_held_and_lacks_voters() {
    let (mut source, store) = start(3);
    source.eventually("the objects of all nodes", || (paths(&store, "nodes").len() == 3).then_some(()));
    (1..=3).for_each(|node| source.kill(node));
    let mut cluster = Cluster::prepare(1, |config| {
        with_archive(&store)(config);
        // The old cluster counts as alive for 150 intervals.
        config.archive.interval = Duration::from_secs(1);
        config.archive.restore = Some(RestoreOptions { store: store.clone(), point: RestorePoint::Latest });
    });
    cluster.boot(1).expect("it starts");
    let problems = ["has had 3 voters, and now has 1", "has had more nodes than --initial-members names"];
    wait_for(&cluster, &problems);
    restart(&mut cluster, |_| {});
    wait_for(&cluster, &problems);
    assert_eq!(accept(&cluster, FewerVoters), Ok(true));
    call(&cluster, pb::ReleaseRequest {}).expect("released");
    wait_for(&cluster, &[]);
}

#[test]
fn each_node_of_a_standby_reports_the_missing_ones() {
    let (_source, store) = start(1);
    let mut standby = Cluster::prepare(3, |config| {
        with_short_intervals(config);
        config.archive.source = Some(store.clone());
    });
    (1..=3).for_each(|node| standby.boot(node).expect("it starts"));
    wait_for(&standby, &[]);
    let error = accept(&standby, FewerVoters).expect_err("refused").to_string();
    assert!(error.contains("is a standby"), "{error}");
    standby.kill(3);
    wait_for(&standby, &["lacks its node at n3:7421"]);
    standby.kill(2);
    wait_for(&standby, &["lacks its node at n2:7421", "lacks its node at n3:7421", "only 1 of its 3 nodes"]);
    restart(&mut standby, |config| config.initial_members.retain(|id, _| *id == 1));
    wait_for(&standby, &[]);
}
