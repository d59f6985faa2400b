//! MULTI, EXEC, DISCARD and WATCH over RESP.

use super::support::{Redis, with_resp};
use crate::support::{Cluster, run};

#[test]
fn hello_changes_only_the_replies_after_it() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let (get, script) = ("GET none", "EVAL return 0");
        let lines = ["MULTI", get, script, "HELLO 3", get, script, "HELLO 2", get, script, "EXEC"];
        let exec = client.ask_all(&lines).await.pop().expect("a reply");
        assert!(exec.starts_with("[nil nil {"), "{exec}");
        assert!(exec.contains("} _ _ ["), "{exec}");
        assert!(exec.ends_with("] nil nil]"), "{exec}");

        let exec = client.ask_all(&["MULTI", "HELLO 3 AUTH ada wrong", script, "EXEC"]).await.pop().expect("a reply");
        assert!(exec.starts_with("[-WRONGPASS") && exec.ends_with(" nil]"), "{exec}");
    });
}

#[test]
fn a_transaction_is_one_log_entry() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask("XGROUP CREATE s g 0 MKSTREAM").await;
        client.ask("XADD s 1 a b").await;
        let before = cluster.status(1).last_log_index;
        let replies = client
            .ask_all(&[
                "MULTI",
                "XREADGROUP GROUP g c STREAMS s >",
                "XADD dead 1-1 from s",
                "XACK s g 1-0",
                "XADD dead 1-1 again no",
                "PING",
                "EXISTS s dead none",
                "XRANGE dead - +",
                "XINFO STREAM none",
                "TYPE dead",
                "DEL s dead none",
                "EXEC",
            ])
            .await;
        assert_eq!(replies[0], "OK");
        assert!(replies[1..11].iter().all(|reply| reply == "QUEUED"));
        assert_eq!(
            replies[11],
            r#"[[["s" [["1-0" ["a" "b"]]]]] "1-1" :1 -ERR The ID specified in XADD is equal or smaller than the target stream top item PONG :2 [["1-1" ["from" "s"]]] -ERR no such key stream :2]"#
        );
        // The first write has already opened its session.
        assert_eq!(cluster.status(1).last_log_index - before, 1);
        assert_eq!(client.ask("DBSIZE").await, ":0");
    });
}

#[test]
fn watch_ignores_the_work_of_groups() {
    let cluster = Cluster::start(3, with_resp);
    let follower = cluster.leader() % 3 + 1;
    run(async {
        let (mut client, mut other) = (Redis::connect(&cluster, follower), Redis::connect(&cluster, 1));
        other.ask_all(&["XADD s 1 a b", "XADD s 2 a b", "XADD s 3 a b"]).await;
        for (changes, holds) in [
            ("XGROUP CREATE s g 0", true),
            ("XREADGROUP GROUP g ada STREAMS s >", true),
            ("XCLAIM s g grace 0 1", true),
            ("XACK s g 1", true),
            ("XACKDEL s g IDS 1 2", false),
            ("XGROUP DESTROY s g", true),
            ("XTRIM s MAXLEN 1", false),
            ("XADD s MAXLEN 1 4 a b", false),
            ("EXPIRE s 1000", false),
            ("DEL s;XADD s 1 a b", false),
            ("DEL s;XADD s 1 a b", false),
            ("SET s 1", false),
        ] {
            client.ask("WATCH s").await;
            let replies = other.ask_all(&changes.split(';').collect::<Vec<_>>()).await;
            assert!(replies.iter().all(|reply| !reply.starts_with('-')), "{replies:?}");
            let replies = client.ask_all(&["MULTI", "DEL done", "EXEC"]).await;
            assert_eq!(replies[2], if holds { "[:0]" } else { "nil[]" }, "{changes}");
        }
    });
}

#[test]
fn exec_fails_if_a_watched_key_has_changed() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let (mut client, mut other) = (Redis::connect(&cluster, 1), Redis::connect(&cluster, 1));
        for (watched, change, holds) in [
            ("s", "XADD s * a b", false),
            ("s", "XADD elsewhere * a b", true),
            ("s none", "DEL s", false),
            ("none", "XADD none * a b", false),
        ] {
            for queued in ["XADD done * a b", ""] {
                other.ask("FLUSHALL").await;
                other.ask("XADD s * a b").await;
                assert_eq!(client.ask(&format!("WATCH {watched}")).await, "OK");
                other.ask(change).await;
                client.ask("MULTI").await;
                if !queued.is_empty() {
                    client.ask(queued).await;
                }
                let reply = client.ask("EXEC").await;
                assert_eq!(reply != "nil[]", holds, "WATCH {watched}, {change}: {reply}");
                assert_eq!(client.ask("EXISTS done").await, format!(":{}", i32::from(holds && !queued.is_empty())));
            }
        }
        // UNWATCH, DISCARD and EXEC remove the watches.
        for forget in ["UNWATCH", "DISCARD", "EXEC"] {
            client.ask("WATCH s").await;
            if forget != "UNWATCH" {
                client.ask("MULTI").await;
            }
            client.ask(forget).await;
            other.ask("XADD s * a b").await;
            client.ask("MULTI").await;
            client.ask("PING").await;
            assert_eq!(client.ask("EXEC").await, "[PONG]", "{forget}");
        }
    });
}

#[test]
fn exec_fails_if_a_change_of_a_watched_key_was_reverted() {
    let cluster = Cluster::start(3, with_resp);
    let leader = cluster.leader();
    run(async {
        let mut other = Redis::connect(&cluster, leader);
        for node in [leader, leader % 3 + 1] {
            let mut client = Redis::connect(&cluster, node);
            for (watched, change, reversal, holds) in [
                ("jobs", "ZADD jobs 1 first", "ZREM jobs first", false),
                ("jobs", "EVAL redis.call('RPUSH',KEYS[1],1) 1 jobs", "LPOP jobs", false),
                ("jobs", "XADD jobs * a b", "FLUSHALL", false),
                ("s", "RENAME s jobs", "RENAME jobs s", false),
                ("s", "EXPIRE s 1000", "PERSIST s", false),
                ("jobs", "SET other 1", "DEL other jobs", true),
            ] {
                other.ask("XADD s * a b").await;
                assert_eq!(client.ask(&format!("WATCH {watched}")).await, "OK");
                for command in [change, reversal] {
                    let reply = other.ask(command).await;
                    assert!(!reply.starts_with('-'), "{command}: {reply}");
                }
                let replies = client.ask_all(&["MULTI", "DEL done", "EXEC"]).await;
                assert_eq!(replies[2], if holds { "[:0]" } else { "nil[]" }, "{change} at node {node}");
            }
        }
    });
}

#[test]
fn a_command_that_cannot_be_queued_aborts_the_transaction() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        assert_eq!(client.ask("EXEC").await, "-ERR EXEC without MULTI");
        assert_eq!(client.ask("DISCARD").await, "-ERR DISCARD without MULTI");
        for bad in ["XADD s", "NOPE", "XGROUP NOPE"] {
            client.ask("MULTI").await;
            assert_eq!(client.ask("XADD s * a b").await, "QUEUED");
            assert!(client.ask(bad).await.starts_with("-ERR"), "{bad}");
            let aborted = "-EXECABORT Transaction discarded because of previous errors.";
            assert_eq!(client.ask("EXEC").await, aborted, "{bad}");
        }
        assert_eq!(client.ask("EXISTS s").await, ":0");
        // An invalid EXEC ends the transaction; an invalid WATCH does not.
        client.ask_all(&["MULTI", "XADD s * a b"]).await;
        let aborted = "-EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command";
        assert_eq!(client.ask("EXEC EXEC").await, aborted);
        assert_eq!(client.ask("EXEC").await, "-ERR EXEC without MULTI");
        let replies = client.ask_all(&["MULTI", "WATCH s", "PING", "EXEC"]).await;
        assert_eq!(replies[1..], ["-ERR WATCH inside MULTI is not allowed", "QUEUED", "[PONG]"]);
        // Arguments are parsed during EXEC.
        let replies = client.ask_all(&["MULTI", "MULTI", "XADD s bad a b", "XADD s 1 a b", "EXEC"]).await;
        assert_eq!(replies[1], "-ERR MULTI calls can not be nested");
        assert_eq!(replies[4], r#"[-ERR Invalid stream ID specified as stream command argument "1-0"]"#);
    });
}

#[test]
fn a_transaction_that_is_too_large_is_refused_when_its_commands_are_queued() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask("CONFIG SET transaction-max-bytes 1mb").await;
        let set = format!("SET k {}", "v".repeat(400_000));
        let replies = client.ask_all(&["MULTI", &set, &set, &set, &set, "EXEC", "EXISTS k"]).await;
        assert!(replies[3].contains("limit of 1048576 bytes") && replies[3].ends_with("transaction-max-bytes"));
        assert_eq!(replies[4..], ["QUEUED", "-EXECABORT Transaction discarded because of previous errors.", ":0"]);
    });
}

#[test]
fn the_number_of_watched_keys_has_a_limit() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let names = vec!["k"; 1_001].join(" ");
        assert_eq!(client.ask(&format!("WATCH {names}")).await, "-ERR at most 1000 keys can be watched in Millstream");
    });
}
