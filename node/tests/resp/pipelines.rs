//! Pipelines over RESP: they share log entries, and each request has the reply that it would have had alone.

use futures::future::join_all;

use super::support::{Redis, with_resp};
use crate::support::{Cluster, run};

/// Reads and writes of every kind, with refusals. No reply depends on the time.
fn mixed_requests() -> Vec<String> {
    let mut lines = vec!["XLEN s".to_owned(), "XGROUP CREATE s g 0 MKSTREAM".to_owned()];
    for n in 1..=40 {
        lines.extend([
            format!("XADD s {n} field value-{n}"),
            "XLEN s".to_owned(),
            format!("XADD s {n} again no"),
            "XRANGE s - +".to_owned(),
            "XREAD COUNT 30 STREAMS s 0".to_owned(),
            "XREADGROUP GROUP g ada COUNT 5 STREAMS s >".to_owned(),
            "XREADGROUP GROUP g ada STREAMS s >".to_owned(),
            "XREADGROUP GROUP none ada STREAMS s >".to_owned(),
            format!("XCLAIM s g bob 0 {}", (1..=n).map(|id| id.to_string()).collect::<Vec<_>>().join(" ")),
            "XREADGROUP GROUP g bob COUNT 100 STREAMS s 0".to_owned(),
            "XPENDING s g".to_owned(),
            "PING".to_owned(),
            "MULTI".to_owned(),
            format!("XADD other {n} from s"),
            "XLEN other".to_owned(),
            "XREVRANGE other + - COUNT 1".to_owned(),
            "EXEC".to_owned(),
            "EXISTS s other none".to_owned(),
            "NOSUCH command".to_owned(),
            "DEL other none".to_owned(),
            "TYPE other".to_owned(),
            "XTRIM s MAXLEN 30".to_owned(),
        ]);
    }
    lines.extend(["XACK s g 39 40", "XPENDING s g", "XLEN s"].map(str::to_owned));
    lines
}

/// Sends the requests one by one and then as a pipeline, compares the replies, and returns the number of entries that the
/// pipeline took.
async fn entries_of_pipeline(cluster: &Cluster, node: u64, leader: u64) -> u64 {
    let lines = mixed_requests();
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let mut client = Redis::connect(cluster, node);
    assert_eq!(client.ask("FLUSHALL").await, "OK");
    let mut alone = Vec::new();
    for line in &lines {
        alone.push(client.ask(line).await);
    }
    assert_eq!(alone.last().map(String::as_str), Some(":30"));
    assert_eq!(client.ask("FLUSHALL").await, "OK");
    let before = cluster.status(leader).last_log_index;
    for ((line, alone), together) in lines.iter().zip(alone).zip(client.ask_all(&lines).await) {
        assert_eq!(together, alone, "{line}");
    }
    cluster.status(leader).last_log_index - before
}

#[test]
fn a_mixed_pipeline_takes_one_entry_at_the_leader_and_at_a_follower() {
    let cluster = Cluster::start(3, with_resp);
    let leader = cluster.leader();
    for node in [leader, leader % 3 + 1] {
        let entries = run(entries_of_pipeline(&cluster, node, leader));
        // The requests may arrive in several pieces.
        assert!(entries <= 3, "{entries} entries at node {node}");
    }
}

#[test]
fn a_request_with_a_large_reply_is_completed_before_the_next_one() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.limits.response_bytes_max = 200;
    });
    assert!(40 < run(entries_of_pipeline(&cluster, 1, 1)), "large requests end their entries");
}

#[test]
fn a_refusal_at_a_quota_affects_no_other_request() {
    let cluster = Cluster::start(3, with_resp);
    let follower = cluster.leader() % 3 + 1;
    let lines = ["XADD q:s * f v", "XADD q:s IDMP shop order * f v", "XADD q:s MAXLEN 1 * f v"];
    let has_own_outcome = |line: &str, reply: &str| reply.starts_with(if line == lines[0] { "-FULL" } else { "\"" });
    run(async {
        let mut clients: Vec<Redis> = (0..30).map(|_| Redis::connect(&cluster, follower)).collect();
        clients[0].ask(lines[1]).await;
        assert_eq!(clients[0].ask("XQUOTA SET q: MAXBYTES 100").await, "OK");
        // The quota applies when it has counted the stream.
        while !clients[0].ask(lines[0]).await.starts_with("-FULL") {}
        for (line, reply) in lines.iter().zip(clients[0].ask_all(&lines).await) {
            assert!(has_own_outcome(line, &reply), "in a pipeline, {line}: {reply}");
        }
        let work = clients.iter_mut().zip(lines.iter().cycle()).map(async |(client, line)| {
            for _ in 0..20 {
                let reply = client.ask(line).await;
                assert!(has_own_outcome(line, &reply), "beside other connections, {line}: {reply}");
            }
        });
        join_all(work).await;
    });
}

#[test]
fn a_quota_judges_a_transaction_as_a_whole_with_or_without_a_script_beside_it() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        assert_eq!(client.ask_all(&["SET q:a 0", "XQUOTA SET q: MAXKEYS 1"]).await, ["OK", "OK"]);
        // The quota applies when it has counted the key.
        while client.ask_all(&["SET q:b 0", "DEL q:b"]).await[0] == "OK" {}
        for neighbour in ["PING", "EVAL return(1) 0"] {
            let replies = client.ask_all(&["MULTI", "SET q:a 1", "SET q:b 1", "EXEC", neighbour, "GET q:a"]).await;
            assert!(replies[3].starts_with("-EXECABORT") && replies[5] == "\"0\"", "{replies:?}");
        }
    });
}

#[test]
fn a_refused_request_does_not_affect_the_others() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        assert_eq!(client.ask("ACL SETUSER ada on >secret ~s +xadd +xlen").await, "OK");
        let lines = ["AUTH ada secret", "XADD s 1 a b", "DEL s", "XADD t 1 a b", "XLEN s", "XADD s 2 a b", "XLEN s"];
        let replies = client.ask_all(&lines).await;
        let codes: Vec<_> = replies.iter().filter_map(|reply| reply.split(' ').next()).collect();
        assert_eq!(codes, ["OK", "\"1-0\"", "-NOPERM", "-NOPERM", ":1", "\"2-0\"", ":2"]);
    });
}

#[test]
fn small_writes_of_several_connections_share_entries() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut clients: Vec<Redis> = (0..64).map(|_| Redis::connect(&cluster, 1)).collect();
        let before = cluster.status(1).last_log_index;
        let work = clients.iter_mut().enumerate().map(async |(n, client)| {
            for _ in 0..10 {
                assert_eq!(client.ask(&format!("XGROUP CREATE s{n} g 0 MKSTREAM")).await, "OK");
                assert_eq!(client.ask(&format!("XTRIM s{n} MAXLEN 0")).await, ":0");
                assert_eq!(client.ask(&format!("DEL s{n} none")).await, ":1");
            }
        });
        join_all(work).await;
        let entries = cluster.status(1).last_log_index - before;
        assert!(entries < 64 * 30, "{entries} entries");
    });
}

#[test]
fn a_request_that_arrives_during_a_group_read_is_answered() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        assert_eq!(client.ask("XGROUP CREATE s g 0 MKSTREAM").await, "OK");
        for n in 1..=50 {
            client.ask(&format!("XADD s {n} a b")).await;
            client.send_lines(&["XREADGROUP GROUP g ada STREAMS s >"]).await;
            // Different pauses, so that some of the requests arrive while the delivery is being committed.
            std::thread::sleep(std::time::Duration::from_micros(40 * n));
            client.send_lines(&["PING"]).await;
            assert_eq!(client.reply().await, format!(r#"[["s" [["{n}-0" ["a" "b"]]]]]"#));
            assert_eq!(client.reply().await, "PONG");
        }
    });
}

#[test]
fn group_reads_of_several_clients_share_log_entries_and_get_their_own_deliveries() {
    const CLIENTS: usize = 16;
    let cluster = Cluster::start(3, with_resp);
    let leader = cluster.leader();
    run(async {
        let mut clients: Vec<_> = (0..CLIENTS).map(|_| Redis::connect(&cluster, leader)).collect();
        assert_eq!(clients[0].ask("XGROUP CREATE s g 0 MKSTREAM").await, "OK");
        let mut last_id = 0;
        for block in ["", "BLOCK 50 "] {
            // In the last round, half of the clients find nothing.
            let ids = last_id + 1..=last_id + 4 * CLIENTS + CLIENTS / 2;
            last_id = *ids.end();
            let appends: Vec<_> = ids.clone().map(|id| format!("XADD s {id} n {id}")).collect();
            clients[0].ask_all(&appends.iter().map(String::as_str).collect::<Vec<_>>()).await;
            let before = cluster.status(leader).applied_index;
            let reads: Vec<_> =
                (0..CLIENTS).map(|n| format!("XREADGROUP GROUP g c{n} COUNT 1 {block}STREAMS s >")).collect();
            let mut replies = Vec::new();
            for _ in 0..5 {
                let round = join_all(clients.iter_mut().zip(&reads).map(|(client, read)| client.ask(read))).await;
                replies.extend(round.into_iter().enumerate());
            }
            assert!(cluster.status(leader).applied_index - before < ids.clone().count() as u64, "{block}");
            for id in ids {
                let expected = format!(r#"[["s" [["{id}-0" ["n" "{id}"]]]]]"#);
                let at = replies.iter().position(|(_, reply)| *reply == expected).expect("it is delivered");
                let pending = clients[0].ask(&format!("XPENDING s g {id} {id} 1")).await;
                assert!(pending.contains(&format!(r#""c{}""#, replies.remove(at).0)), "{pending}");
            }
            assert!(replies.iter().all(|(_, reply)| reply.starts_with("nil")), "{replies:?}");
        }
    });
}
