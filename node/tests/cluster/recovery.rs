//! The loss of a majority: no second cluster is formed, and one survivor becomes a new cluster.

use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use millstream_client::Append;
use millstream_node::config::{Administrator, Config, Engine, Secret};
use millstream_node::replica::{Leadership, Unhealthy};
use millstream_node::world::RpcKind;

use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, client_address, image, peer, run, wipe, with_stable_leader};

/// Runs `millstream-node` with a verb on a data directory.
fn tool(data_dir: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_millstream-node"));
    command.current_dir(data_dir.parent().expect("a parent")).args(arguments).arg("--data-dir").arg(data_dir);
    command.output().expect("it runs")
}

/// Returns the output of a verb that must succeed.
fn succeed(data_dir: &Path, arguments: &[&str]) -> String {
    let output = tool(data_dir, arguments);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

fn lose_disks(cluster: &mut Cluster, mut nodes: [u64; 2]) {
    // The leader is killed last. Otherwise the other two could elect the survivor, which would send its log to the empty nodes.
    nodes.sort_by_key(|id| matches!(cluster.server(*id).replica().leader().current(), Leadership::Leader { .. }));
    nodes.iter().for_each(|id| cluster.kill(*id));
    nodes.iter().for_each(|id| wipe(&cluster.data_dir(*id)));
}

#[test]
fn empty_nodes_form_no_cluster_beside_the_survivor() {
    // If the survivor became the leader, it would send its term to the empty nodes.
    let mut cluster = Cluster::start(3, with_stable_leader);
    lose_disks(&mut cluster, [1, 2]);
    (1..=2).for_each(|id| cluster.boot(id).expect("it starts"));
    for id in 1..=2 {
        let reason = run(cluster.server(id).failed());
        assert!(reason.contains("has lost or replaced the data"), "{reason}");
        let status = cluster.status(id);
        assert_eq!((status.term, status.members.len()), (0, 0), "node {id}");
    }
}

#[test]
fn a_member_that_returns_with_the_disk_of_another_cluster_is_reported() {
    let mut cluster = Cluster::start(3, |_| ());
    cluster.kill(3);
    let unmounted = cluster.directory.path().join("unmounted");
    std::fs::rename(cluster.data_dir(3), &unmounted).expect("moved");
    lose_disks(&mut cluster, [1, 2]);
    (1..=3).for_each(|id| cluster.boot(id).expect("it starts"));
    let health = |cluster: &Cluster, id| cluster.server(id).replica().health().check();
    let is_formed = |id| health(&cluster, id).is_ok() && !cluster.status(id).cluster_id.is_empty();
    cluster.eventually("a second cluster", || (1..=3).all(is_formed).then_some(()));

    cluster.kill(3);
    std::fs::remove_dir_all(cluster.data_dir(3)).expect("removed");
    std::fs::rename(&unmounted, cluster.data_dir(3)).expect("moved");
    cluster.boot(3).expect("it starts");
    for (id, others) in [(1, vec![3]), (2, vec![3]), (3, vec![1, 2])] {
        let expected = Err(Unhealthy::OtherClusters(others.clone()));
        cluster.eventually("a report of two clusters", || (health(&cluster, id) == expected).then_some(()));
        let report = run(cluster.client([id]).status_report(&client_address(id))).expect("answered");
        assert_eq!(report.members_of_other_clusters, others);
    }

    cluster.kill(3);
    run(cluster.client([1, 2]).change_voters([], [3], Duration::ZERO)).expect("removed");
    cluster.eventually("the end of the report", || (1..=2).all(|id| health(&cluster, id).is_ok()).then_some(()));
}

#[test]
fn one_survivor_becomes_a_new_cluster() {
    for engine in [Engine::Redb, Engine::Sled] {
        let configure = |config: &mut Config| {
            with_resp(config);
            (config.engine, config.checkpoint.entries) = (engine, 40);
        };
        let mut cluster = Cluster::start(3, configure);
        let mut client = Redis::connect(&cluster, 3);
        const QUERIES: [&str; 3] = ["XRANGE orders - +", "XPENDING orders billing", "XINFO GROUPS orders"];
        let before = run(async {
            assert_eq!(client.ask("XGROUP CREATE orders billing 0 MKSTREAM").await, "OK");
            // Until the node has a checkpoint, and entries after it.
            let mut id = 0;
            while id < 100 || [0, cluster.status(3).applied_index].contains(&cluster.status(3).checkpoint_index) {
                id += 1;
                assert_eq!(client.ask(&format!("XADD orders {id} n {id}")).await, format!("\"{id}-0\""));
            }
            client.ask("XREADGROUP GROUP billing ada COUNT 10 STREAMS orders >").await;
            assert_eq!(client.ask_all(&["XACK orders billing 1 2", "XDEL orders 20"]).await, [":2", ":1"]);
            client.ask_all(&QUERIES).await
        });
        let (survivor, old_cluster) = (cluster.data_dir(3), cluster.status(3).cluster_id);
        let in_use = tool(&survivor, &["backup", "last.backup"]);
        assert_eq!(in_use.status.code(), Some(2));
        assert!(String::from_utf8_lossy(&in_use.stderr).contains("is in use by another process"));
        (1..=3).for_each(|id| cluster.kill(id));

        let files = image(&survivor);
        let report = succeed(&survivor, &["backup", "last.backup"]);
        assert!(report.contains("may be missing: writes that other nodes acknowledged"), "{report}");
        assert_eq!(tool(&survivor, &["backup", "last.backup"]).status.code(), Some(2), "a backup is not replaced");
        assert!(image(&survivor) == files, "the directory is unchanged");

        // The new node takes the place of the survivor, with the same flags.
        wipe(&survivor);
        let steps = succeed(&survivor, &["restore", "last.backup", "--node-id", "3", "--peer-advertise", &peer(3)]);
        assert!(steps.contains(&format!("the engine {engine:?}").to_lowercase()), "{steps}");
        assert!(steps.contains("`millstream cluster promote ID`"), "{steps}");
        cluster.boot(3).expect("it starts");
        assert_eq!(cluster.leader(), 3);
        assert_ne!(cluster.status(3).cluster_id, old_cluster);
        let mut client = Redis::connect(&cluster, 3);
        assert_eq!(run(client.ask_all(&QUERIES)), before);

        // An old member that returns cannot be added, and does not disturb the new cluster.
        cluster.boot(1).expect("it starts");
        run(cluster.client([3]).add_learner(1, peer(1))).expect_err("it belongs to the old cluster");
        for id in [4, 5] {
            cluster.join(id, configure).expect("it starts");
            run(cluster.client([3]).add_learner(id, peer(id))).expect("added");
            run(cluster.client([3]).change_voters([id], [], Duration::from_secs(30))).expect("promoted");
        }
        let voters = cluster.status(3).members.into_iter().filter(|member| member.voter);
        assert_eq!(voters.map(|member| member.node_id).collect::<Vec<_>>(), [3, 4, 5]);
        cluster.eventually("a healthy node", || cluster.server(3).replica().health().check().ok());

        // The new cluster survives the loss of the restored node.
        [1, 3].into_iter().for_each(|id| cluster.kill(id));
        run(cluster.client([4, 5]).append(Append::to("later").field("a", "b"))).expect("appended");
        assert_eq!(run(Redis::connect(&cluster, 4).ask_all(&QUERIES)), before);
    }
}

#[test]
fn a_backup_contains_entries_that_the_node_did_not_know_to_be_committed() {
    let mut cluster = Cluster::start(3, with_resp);
    let leader = cluster.leader();
    let mut client = Redis::connect(&cluster, leader);
    assert_eq!(run(client.ask("XADD orders 1 a b")), "\"1-0\"");
    let committed = cluster.converged();
    // Heartbeats continue, so the leader takes the next entry, which reaches no other node.
    cluster.cuts.lock().extend((1..=3).map(|to| (Some(RpcKind::Append), leader, to)));
    run(client.send_lines(&["XADD orders 2 a b"]));
    cluster.eventually("a durable entry", || (committed < cluster.status(leader).durable_index).then_some(()));
    cluster.kill(leader);

    let data_dir = cluster.data_dir(leader);
    let report = succeed(&data_dir, &["backup", "last.backup"]);
    assert!(!report.contains("the last 0 commands"), "{report}");
    let mut restored = Cluster::prepare(1, with_resp);
    let file = data_dir.with_file_name("last.backup");
    succeed(&restored.data_dir(1), &["restore", file.to_str().expect("text"), "--peer-advertise", &peer(1)]);
    restored.boot(1).expect("it starts");
    restored.leader();
    assert_eq!(run(Redis::connect(&restored, 1).ask("XLEN orders")), ":2");
}

#[test]
fn the_data_survives_the_loss_of_the_administrators_password() {
    let with_password = |password: &'static str| {
        move |config: &mut Config| {
            with_resp(config);
            let password = Secret::new(password.as_bytes().to_vec());
            config.security.administrator = Some(Administrator { name: "admin".into(), password });
        }
    };
    let log_in = |cluster: &Cluster, password: &str| {
        let mut client = Redis::connect(cluster, 1);
        cluster.eventually("users", || (run(client.ask(&format!("AUTH admin {password}"))) == "OK").then_some(()));
        client
    };
    let mut cluster = Cluster::start(1, with_password("forgotten"));
    assert_eq!(run(log_in(&cluster, "forgotten").ask("XADD orders 1 a b")), "\"1-0\"");
    cluster.stop(1);

    let data_dir = cluster.data_dir(1);
    succeed(&data_dir, &["backup", "last.backup"]);
    wipe(&data_dir);
    succeed(&data_dir, &["restore", "last.backup", "--without-users", "--peer-advertise", &peer(1)]);
    with_password("new")(cluster.configs.get_mut(&1).expect("a node"));
    cluster.boot(1).expect("it starts");
    assert_eq!(run(log_in(&cluster, "new").ask("XLEN orders")), ":1");
}

#[test]
fn a_node_without_data_gives_no_backup() {
    let mut cluster = Cluster::prepare(3, |_| ());
    cluster.boot(2).expect("it starts");
    cluster.stop(2);
    let data_dir = cluster.data_dir(2);
    let output = tool(&data_dir, &["backup", "last.backup"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("has no data of a cluster"));
    assert_eq!(std::fs::read_dir(cluster.directory.path()).expect("lists").count(), 1, "no file is left");
}
