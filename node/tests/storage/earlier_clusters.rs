//! A stopped cluster of each release starts with this version, although its directories are unequal (`fixtures/write_clusters.py`).
//!
//! The log of node 1 ends with an uncommitted entry. Node 3 lacks entries that the others have purged, so it needs a snapshot.

use millstream_streams::levels::{FEATURE_LEVEL, VERSION_0_7};

use crate::resp::support::{Redis, with_lasting_connections, with_resp};
use crate::support::{Cluster, image, run, unpack};

/// The cluster that 0.6.0 has created, and that 0.7.0 has run with `--manual-upgrade`. It is at feature level 12.
const UNFINISHED: &str = "data-88f81133/unfinished-cluster.tar.gz";

/// The address in the membership of the fixtures. It is only a name in the network of the test, so no port is opened.
fn recorded_peer(id: u64) -> String {
    format!("127.0.0.1:{}", 21_399 + 3 * id)
}

/// Starts these nodes of a fixture, and waits until they have applied the same log.
fn start(fixture: &str, nodes: &[u64], manual_upgrade: bool) -> Cluster {
    let mut cluster = Cluster::prepare(3, |config| {
        with_resp(config);
        with_lasting_connections(config);
        config.peer_listen = recorded_peer(config.node_id);
        config.peer_advertise = recorded_peer(config.node_id);
        config.initial_members = (1..=3).map(|id| (id, recorded_peer(id))).collect();
        config.manual_upgrade = manual_upgrade;
    });
    unpack(fixture, cluster.directory.path());
    assert_eq!([1, 2, 3].map(|id| has_uncommitted_entry(&cluster, id)), [true, false, false]);
    for id in nodes {
        cluster.boot(*id).expect("the node starts");
    }
    cluster.converged();
    cluster
}

fn has_uncommitted_entry(cluster: &Cluster, id: u64) -> bool {
    let text = b"never-acknowledged";
    image(&cluster.data_dir(id).join("wal")).values().any(|file| file.windows(text.len()).any(|bytes| bytes == text))
}

fn ask(cluster: &Cluster, id: u64, line: &str) -> String {
    run(async { Redis::connect(cluster, id).ask(line).await })
}

/// An entry of the stream `orders`, as a reply shows it.
fn order(number: u64) -> String {
    format!(r#"["{number}-0" ["number" "{number}" "padding" "{}"]]"#, "x".repeat(1_000))
}

/// Checks that each running node has what the release has acknowledged. A node answers reads from its own state.
fn check_acknowledged(cluster: &Cluster) {
    let orders: Vec<_> = (1..=230).filter(|number| *number != 50).map(order).collect();
    for id in cluster.running() {
        let found = ask(cluster, id, "XRANGE orders - +");
        assert!(found == format!("[{}]", orders.join(" ")), "node {id}: {found:.200}");
        let pending = ask(cluster, id, "XPENDING orders billing");
        assert_eq!(pending, r#"[:4 "2-0" "6-0" [["ada" "1"] ["bob" "3"]]]"#, "node {id}");
        let claimed = ask(cluster, id, "XPENDING orders billing 2 2 1");
        assert!(claimed.starts_with(r#"[["2-0" "bob" :"#) && claimed.ends_with(" :2]]"), "node {id}: {claimed}");
        let groups = ask(cluster, id, "XINFO GROUPS orders");
        assert!(groups.contains(r#""billing" "consumers" :2 "pending" :4 "last-delivered-id" "6-0""#), "{groups}");
        assert!(groups.contains(r#""name" "shipping""#), "node {id}: {groups}");
    }
}

/// Writes through node 3, with a policy and a quota. Changes nothing that [`check_acknowledged`] expects.
fn write_with_features(cluster: &Cluster) {
    // All entries have the same ordering key, so the group gets only one.
    let delivered = format!(r#"[["orders" [{}]]]"#, order(101));
    for (line, expected) in [
        ("XQUOTA SET shop: MAXKEYS 1", "OK"),
        ("XADD shop:first 1 a b", r#""1-0""#),
        ("SET shop:second 1", "-OOM"),
        ("XGROUP POLICY orders shipping LEASE 3600000 ORDERBY padding", "OK"),
        ("XREADGROUP GROUP shipping eve COUNT 2 STREAMS orders >", &delivered),
    ] {
        let reply = ask(cluster, 3, line);
        assert!(reply.starts_with(expected), "{line}: {reply}");
    }
}

/// Waits until the running nodes have equal states with this feature level, and checks the old and the new data on each.
fn check_replicas(cluster: &Cluster, feature_level: u32) {
    for id in cluster.running() {
        let level = || cluster.server(id).replica().with_state(|state| state.feature_level());
        cluster.eventually(&format!("feature level {feature_level}"), || (level() == feature_level).then_some(()));
        assert_eq!(ask(cluster, id, "XLEN shop:first"), ":1", "node {id}");
        assert_eq!(ask(cluster, id, "XPENDING orders shipping"), r#"[:1 "101-0" "101-0" [["eve" "1"]]]"#, "node {id}");
    }
    check_acknowledged(cluster);
    cluster.converged();
}

fn check_release(commit: &str) {
    let mut cluster = start(&format!("data-{commit}/cluster.tar.gz"), &[1, 2, 3], false);
    check_acknowledged(&cluster);
    write_with_features(&cluster);
    check_replicas(&cluster, FEATURE_LEVEL);
    // The election decides whether that entry is committed.
    let lengths = [1, 2, 3].map(|id| ask(&cluster, id, "XLEN uncommitted"));
    assert!(lengths == [":0"; 3] || lengths == [":1"; 3], "{lengths:?}");

    // The stores of this version load, with the old rows that they still contain.
    (1..=3).for_each(|id| cluster.stop(id));
    (1..=3).for_each(|id| cluster.boot(id).expect("the node starts"));
    cluster.leader();
    check_replicas(&cluster, FEATURE_LEVEL);
}

#[test]
fn a_cluster_of_0_1_starts() {
    check_release("49c8cc1");
}

#[test]
fn a_cluster_of_0_2_starts() {
    check_release("b2219df");
}

#[test]
fn a_cluster_of_0_3_starts() {
    check_release("e84e9cd");
}

#[test]
fn a_cluster_of_0_4_starts() {
    check_release("a1b26087");
}

#[test]
fn a_cluster_of_0_5_starts() {
    check_release("d0dfd138");
}

#[test]
fn a_cluster_of_0_6_starts() {
    check_release("256ba467");
}

#[test]
fn a_cluster_of_0_7_starts() {
    check_release("88f81133");
}

/// Starts node 3 and one other node of the cluster at level 12. They must serve at level 13, and go no further without the third.
fn serve_without_one_member(other: u64, manual_upgrade: bool) -> Cluster {
    let cluster = start(UNFINISHED, &[other, 3], manual_upgrade);
    write_with_features(&cluster);
    check_replicas(&cluster, VERSION_0_7);
    assert_eq!(ask(&cluster, 3, "XLEN earlier"), ":1", "0.6.0 has written it");
    cluster
}

#[test]
fn an_unfinished_cluster_of_0_7_serves_without_its_last_leader() {
    let mut cluster = serve_without_one_member(2, false);
    cluster.boot(1).expect("the node starts");
    cluster.converged();
    check_replicas(&cluster, FEATURE_LEVEL);
    assert_eq!(ask(&cluster, 1, "XLEN uncommitted"), ":0");
}

#[test]
fn an_unfinished_cluster_of_0_7_serves_without_a_follower_despite_a_manual_upgrade() {
    let mut cluster = serve_without_one_member(1, true);
    cluster.boot(2).expect("the node starts");
    cluster.converged();
    check_replicas(&cluster, VERSION_0_7);
    assert_eq!(ask(&cluster, 2, "XLEN uncommitted"), ":1", "only node 1 could lead");
}
