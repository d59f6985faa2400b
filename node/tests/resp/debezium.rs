//! Debezium's Redis sink, which takes every reply for a success unless it contains one sentence of Redis.

use std::time::Duration;

use super::support::{Redis, with_resp};
use crate::support::{Cluster, run, with_stable_leader};

const REPEATED: &str = "OOM command not allowed when used memory > 'maxmemory'";
const SET_NAME: &str = "CLIENT SETNAME debezium:redis:sink";

async fn connect_sink(cluster: &Cluster, node: u64) -> Redis {
    let mut sink = Redis::connect(cluster, node);
    assert_eq!(sink.ask(SET_NAME).await, "OK");
    sink
}

/// Sends a batch of streams and rows as the sink does. Returns the errors, which must be the last replies and make it repeat.
async fn send_batch(sink: &mut Redis, changes: &[(&str, &str)]) -> Vec<String> {
    assert_eq!(sink.ask("PING").await, "PONG");
    let lines: Vec<String> = changes.iter().map(|(stream, row)| format!("XADD {stream} * key {row}")).collect();
    let replies = sink.ask_all(&lines.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let errors: Vec<String> = replies.into_iter().skip_while(|reply| reply.starts_with('"')).collect();
    assert!(errors.iter().all(|reply| reply.contains(REPEATED)), "{errors:?}");
    errors
}

#[test]
fn a_batch_ends_at_its_first_refusal_and_continues_there() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.limits.entry_bytes_max = 1_024;
    });
    run(async {
        let mut admin = Redis::connect(&cluster, 1);
        let user = "ACL SETUSER cdc on >secret ~good ~full ~text +xadd +ping";
        let replies = admin.ask_all(&["XADD full 1 a b", "XCAPACITY full MAXLEN 1", "SET text a", user]).await;
        assert_eq!(replies, ["\"1-0\"", "OK", "OK", "OK"]);
        let mut sink = Redis::connect(&cluster, 1);
        assert_eq!(sink.ask("AUTH cdc secret").await, "OK");
        assert!(sink.ask(SET_NAME).await.starts_with("-NOPERM"), "the sink ignores this");

        let large = "x".repeat(2_000);
        for (refused, code, remedy) in [
            (("full", "row"), "-FULL ", Some("XDEL full 1")),
            (("text", "row"), "-WRONGTYPE ", Some("DEL text")),
            (("secret", "row"), "-NOPERM ", Some("ACL SETUSER cdc ~secret")),
            (("good", &*large), "-ERR an entry may have", None),
        ] {
            admin.ask("DEL good").await;
            // More than one log entry holds.
            let mut changes = vec![("good", "row"); 2_100];
            changes[10] = refused;
            for first in [0, 10] {
                let errors = send_batch(&mut sink, &changes[first..]).await;
                assert_eq!(errors.len(), 2_090);
                assert!(errors[0].starts_with(code), "{}", errors[0]);
                assert_eq!(admin.ask("XLEN good").await, ":10");
            }
            if let Some(remedy) = remedy {
                admin.ask(remedy).await;
                assert_eq!(send_batch(&mut sink, &changes[10..]).await.len(), 0);
                assert_eq!(admin.ask("XLEN good").await, ":2099");
            }
        }
    });
}

#[test]
fn changes_are_repeated_without_a_majority() {
    let mut cluster = Cluster::start(2, |config| {
        with_resp(config);
        config.resp.wait = Duration::from_millis(200);
    });
    let leader = cluster.leader();
    cluster.kill(leader);
    // The node may also close the connection first, after which the sink connects again.
    let reply = cluster.eventually("an error", || {
        let replies = run(Redis::connect(&cluster, 3 - leader).ask_all(&[SET_NAME, "XADD s * key row"]));
        replies.last().filter(|reply| *reply != "closed").cloned()
    });
    assert!(["-CLUSTERDOWN ", "-LOADING ", "-UNKNOWN "].iter().any(|code| reply.starts_with(code)), "{reply}");
    assert!(reply.contains(REPEATED), "{reply}");
}

#[test]
fn only_the_sink_gets_these_replies_and_its_appends_share_entries() {
    let cluster = Cluster::start(3, |config| {
        with_resp(config);
        with_stable_leader(config);
    });
    let leader = cluster.leader();
    run(async {
        let mut sink = connect_sink(&cluster, leader).await;
        assert!(sink.ask("INFO memory").await.contains("\\nmaxmemory:0\\r"));
        let before = cluster.status(leader).last_log_index;
        assert_eq!(send_batch(&mut sink, &[("a", "row"), ("b", "row")].repeat(250)).await.len(), 0);
        assert!(cluster.status(leader).last_log_index - before < 50);
        assert_eq!(sink.ask_all(&["WAIT 2 0", "WAIT 1 0"]).await, [":2", ":1"]);

        for request in ["CLIENT SETNAME other", "RESET"] {
            let mut other = connect_sink(&cluster, leader).await;
            other.ask(request).await;
            assert!(other.ask("INFO memory").await.contains("\\nmaxmemory:1073741824\\r"));
            let replies = other.ask_all(&["XADD a 1 key row", "XADD a * key row"]).await;
            assert!(replies[0].ends_with("top item") && replies[1].starts_with('"'), "{replies:?}");
        }
    });
}
