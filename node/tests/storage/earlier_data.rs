//! Data directories and a backup that commit b2219df wrote (`fixtures/write_data.py`) open with all their content.

use std::path::{Path, PathBuf};
use std::process::Command;

use millstream_node::config::Engine;
use millstream_node::offline;
use millstream_node::replica::{Restore, restore};
use millstream_node::world::World;

use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, peer, run};

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/data-b2219df").join(name)
}

/// Starts the node, and connects to it as the administrator.
fn boot(cluster: &mut Cluster) -> Redis {
    cluster.boot(1).expect("the node starts");
    cluster.leader();
    cluster.eventually("a node that has applied its log", || {
        run(async {
            let mut client = Redis::connect(cluster, 1);
            let replies = client.ask_all(&["AUTH admin admin-password", "DBSIZE"]).await;
            (replies == ["OK", ":3"]).then_some(client)
        })
    })
}

/// A new leader reports the start of its term as the time at which it has seen a consumer.
fn without_seen_times(reply: &str) -> String {
    let parts = reply.split(r#""seen-time" :"#).map(|part| part.trim_start_matches(|c: char| c.is_ascii_digit()));
    parts.collect()
}

/// Compares the node's replies with those of the node that wrote the data, then uses the data.
fn check_content(mut cluster: Cluster, replies: &str) {
    let replies = std::fs::read_to_string(fixture(replies)).expect("the fixture exists");
    assert_eq!(replies.lines().count(), 5);
    let compare = |client: &mut Redis| {
        for line in replies.lines() {
            let (query, expected) = line.split_once(" => ").expect("a query and its reply");
            assert_eq!(without_seen_times(&run(client.ask(query))), without_seen_times(expected), "{query}");
        }
    };
    compare(&mut boot(&mut cluster));
    // The same from the migrated store, with a checkpoint that this version has added.
    cluster.eventually("a migrated store", || (cluster.status(1).store_format == 2).then_some(()));
    cluster.stop(1);
    let report = offline::verify(&World::real(), &cluster.data_dir(1), None, &mut |_, _| ()).expect("can be checked");
    assert!(report.fine, "{report:#?}");
    let mut client = boot(&mut cluster);
    compare(&mut client);
    run(async {
        for (line, expected) in [
            // That version ignored the releases of released entries, before and after the checkpoint.
            ("XPENDING orders billing 2 4 9", r#"[["2-0" "" :-1 :4] ["3-0" "" :-1 :4] ["4-0" "" :-1 :1]]"#),
            ("XADD payments IDMP till first * total 9", r#""9000000000000-1""#),
            ("XADD payments IDMP till second * total 9", r#""9000000000000-2""#),
            ("AUTH former former-password", "-WRONGPASS"),
            ("AUTH reader reader-password", "OK"),
            ("XLEN orders", ":122"),
            ("XDEL orders 2", "-NOPERM"),
            ("AUTH worker worker-password", "OK"),
            ("XLEN payments", "-NOPERM"),
            ("XREADGROUP GROUP billing ada COUNT 2 CLAIM 9000000000000 STREAMS orders >", r#"[["orders" [["2-0" "#),
            ("XPENDING orders billing 3 4 9", r#"[["3-0" "" :-1 :4] ["4-0" "ada" "#),
            ("XNACK orders billing FAIL IDS 2 3 3", ":2"),
            ("XADD orders 125-* number 126", r#""125-1""#),
        ] {
            let reply = client.ask(line).await;
            assert!(reply.starts_with(expected), "{line}: {reply}");
        }
    });
}

fn check_directory(name: &str, engine: Engine) {
    let cluster = Cluster::prepare(1, |config| {
        with_resp(config);
        config.engine = engine;
    });
    let path = cluster.data_dir(1);
    std::fs::create_dir(&path).expect("created");
    let mut tar = Command::new("tar");
    assert!(
        tar.arg("-xzf")
            .arg(fixture(&format!("{name}.tar.gz")))
            .arg("-C")
            .arg(&path)
            .status()
            .expect("tar runs")
            .success()
    );

    let report = offline::verify(&World::real(), &path, None, &mut |_, _| ()).expect("can be checked");
    assert!(report.fine, "{report:#?}");
    let checkpoint = report.parts.iter().find(|checked| checked.part == "checkpoint").expect("the part");
    let count = |what: &str| checkpoint.counts.iter().find(|(name, _)| *name == what).expect("the count").1;
    assert!(120 < count("log index") && 10 < count("proposals behind it"), "{checkpoint:?}");
    check_content(cluster, &format!("{name}.txt"));
}

#[test]
fn a_directory_with_redb_opens() {
    check_directory("redb", Engine::Redb);
}

#[test]
fn a_directory_with_sled_opens() {
    check_directory("sled", Engine::Sled);
}

#[test]
fn a_backup_is_restored() {
    let cluster = Cluster::prepare(1, with_resp);
    let asked = Restore {
        file: fixture("redb.backup"),
        data_dir: cluster.data_dir(1),
        node_id: 1,
        peer_advertise: peer(1),
        engine: Engine::default(),
        segment_bytes: 1 << 20,
        with_users: true,
    };
    run(restore(&World::real(), &asked)).expect("restored");
    check_content(cluster, "redb.txt");
}
