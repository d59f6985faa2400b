//! A waiting group read enters the log directly behind an append, so that both share a commit.

use crate::resp::support::{Redis, blocked, with_resp};
use crate::support::{Cluster, run, with_stable_leader};

/// Three nodes with the group `g` of the stream `s`, and their leader.
fn start() -> (Cluster, u64) {
    let cluster = Cluster::start(3, |config| {
        with_resp(config);
        with_stable_leader(config);
    });
    let leader = cluster.leader();
    run(async {
        let mut redis = Redis::connect(&cluster, leader);
        assert_eq!(redis.ask("XGROUP CREATE s g 0 MKSTREAM").await, "OK");
        for consumer in ["ada", "bob"] {
            redis.ask(&format!("XGROUP CREATECONSUMER s g {consumer}")).await;
        }
    });
    cluster.converged();
    (cluster, leader)
}

/// Returns when the node has `waiting` blocked clients.
async fn wait_as(cluster: &Cluster, node: u64, consumer: &str, waiting: usize) -> Redis {
    let mut reader = Redis::connect(cluster, node);
    reader.send_lines(&[&format!("XREADGROUP GROUP g {consumer} COUNT 1 BLOCK 0 STREAMS s >")]).await;
    blocked(&mut Redis::connect(cluster, node), waiting).await;
    assert!(reader.is_silent().await);
    reader
}

/// A write beside waiting reads first needs a log entry for a further session. Returns the last log index afterwards.
async fn open_session(cluster: &Cluster, leader: u64, writer: &mut Redis) -> u64 {
    assert_eq!(writer.ask("SET k v").await, "OK");
    assert!(writer.is_silent().await);
    cluster.status(leader).last_log_index
}

#[test]
fn the_read_is_in_the_log_before_the_append_is_committed() {
    let (cluster, leader) = start();
    run(async {
        let mut reader = wait_as(&cluster, leader, "ada", 1).await;
        let mut writer = Redis::connect(&cluster, leader);
        let before = open_session(&cluster, leader, &mut writer).await;
        let frozen: Vec<_> = (1..=3).filter(|node| *node != leader).map(|node| cluster.freeze(node)).collect();
        writer.send_lines(&["XADD s 1 job a"]).await;
        while cluster.status(leader).last_log_index < before + 2 {
            assert!(reader.is_silent().await, "nothing is delivered before the commit");
        }
        assert_eq!(cluster.status(leader).committed_index, before);
        drop(frozen);
        assert_eq!(writer.reply().await, r#""1-0""#);
        assert!(reader.reply().await.contains("1-0"));
        assert_eq!(cluster.status(leader).last_log_index, before + 2);
    });
}

#[test]
fn a_refused_append_wastes_one_read_and_the_waiters_keep_their_order() {
    let (cluster, leader) = start();
    run(async {
        let mut writer = Redis::connect(&cluster, leader);
        writer.ask("XSETID s 5").await;
        let mut first = wait_as(&cluster, leader, "ada", 1).await;
        let mut second = wait_as(&cluster, leader, "bob", 2).await;
        let before = open_session(&cluster, leader, &mut writer).await;
        for _ in 0..10 {
            assert!(writer.ask("XADD s 1 job a").await.contains("equal or smaller"));
        }
        assert!(first.is_silent().await && second.is_silent().await);
        assert!(cluster.status(leader).last_log_index <= before + 20);
        writer.ask_all(&["XADD s 1 job a", "XADD s 6 job b", "XADD s 7 job c"]).await;
        assert!(first.reply().await.contains("6-0"));
        assert!(second.reply().await.contains("7-0"));
    });
}

#[test]
fn a_client_that_has_left_gets_nothing() {
    let (cluster, leader) = start();
    run(async {
        let mut writer = Redis::connect(&cluster, leader);
        for node in 1..=3 {
            let mut gone = wait_as(&cluster, node, "ada", 1).await;
            let mut staying = wait_as(&cluster, node, "bob", 2).await;
            gone.hang_up().await;
            blocked(&mut Redis::connect(&cluster, node), 1).await;
            writer.ask(&format!("XADD s {node} job a")).await;
            assert!(staying.reply().await.contains(&format!("{node}-0")));
        }
        assert!(!writer.ask("XPENDING s g").await.contains("ada"));
    });
}
