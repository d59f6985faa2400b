//! Blocking reads over RESP: their order, how they end, and that a closed connection leaves no waiting reader.

use super::support::{Redis, blocked, with_resp};
use crate::support::{Cluster, run};

#[test]
fn blocked_clients_are_served_in_order() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask("XGROUP CREATE s g $ MKSTREAM").await;
        let mut waiting = Vec::new();
        for n in 0..5 {
            let mut waiter = Redis::connect(&cluster, 1);
            waiter.send_lines(&[&format!("XREADGROUP GROUP g c{n} COUNT 1 BLOCK 0 STREAMS s >")]).await;
            blocked(&mut client, n + 1).await;
            waiting.push(waiter);
        }
        for (n, waiter) in waiting.iter_mut().enumerate() {
            client.ask(&format!("XADD s {} a b", n + 1)).await;
            assert_eq!(waiter.reply().await, format!(r#"[["s" [["{}-0" ["a" "b"]]]]]"#, n + 1));
            blocked(&mut client, 4 - n).await;
        }
        // All readers without a group get the entry.
        let mut readers = Vec::new();
        for n in 0..3 {
            let mut reader = Redis::connect(&cluster, 1);
            reader.send_lines(&["XREAD BLOCK 0 STREAMS none s $ $"]).await;
            blocked(&mut client, n + 1).await;
            readers.push(reader);
        }
        client.ask("XADD s 100 x y").await;
        for reader in &mut readers {
            assert_eq!(reader.reply().await, r#"[["s" [["100-0" ["x" "y"]]]]]"#);
        }
    });
}

#[test]
fn the_first_blocked_client_gets_all_entries_appended_together() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask("XGROUP CREATE s g $ MKSTREAM").await;
        for _ in 0..20 {
            let mut waiting = Vec::new();
            for n in 0..3 {
                let mut waiter = Redis::connect(&cluster, 1);
                waiter.send_lines(&[&format!("XREADGROUP GROUP g c{n} COUNT 2 BLOCK 0 STREAMS s >")]).await;
                blocked(&mut client, n + 1).await;
                waiting.push(waiter);
            }
            let ids = client.ask_all(&["MULTI", "XADD s * a b", "XADD s * a b", "XADD s * a b", "EXEC"]).await;
            let ids: Vec<&str> = ids[4].trim_matches(['[', ']']).split(' ').collect();
            let of = |id: &str| format!(r#"[{id} ["a" "b"]]"#);
            assert_eq!(waiting[0].reply().await, format!(r#"[["s" [{} {}]]]"#, of(ids[0]), of(ids[1])));
            assert_eq!(waiting[1].reply().await, format!(r#"[["s" [{}]]]"#, of(ids[2])));
            blocked(&mut client, 1).await;
            drop(waiting);
            blocked(&mut client, 0).await;
        }
    });
}

#[test]
fn a_blocked_read_ends_on_timeout_or_client_unblock() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask("XGROUP CREATE s g $ MKSTREAM").await;
        for line in ["XREAD BLOCK 20 STREAMS s $", "XREADGROUP GROUP g c BLOCK 20 STREAMS s >"] {
            assert_eq!(client.ask(line).await, "nil[]");
            let mut waiter = Redis::connect(&cluster, 1);
            let id = waiter.ask("CLIENT ID").await[1..].to_owned();
            let waits = line.replace("20", "0");
            for (word, expected) in
                [("", "nil[]"), (" TIMEOUT", "nil[]"), (" ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK")]
            {
                waiter.send_lines(&[&waits, "PING"]).await;
                blocked(&mut client, 1).await;
                assert_eq!(client.ask(&format!("CLIENT UNBLOCK {id}{word}")).await, ":1");
                assert_eq!(waiter.reply().await, expected, "{line}{word}");
                assert_eq!(waiter.reply().await, "PONG", "the pipeline goes on");
                assert_eq!(client.ask(&format!("CLIENT UNBLOCK {id}")).await, ":0");
            }
            waiter.send_lines(&[&waits]).await;
            blocked(&mut client, 1).await;
            assert_eq!(client.ask(&format!("CLIENT KILL ID {id}")).await, ":1");
            assert_eq!(waiter.reply().await, "closed");
            blocked(&mut client, 0).await;
        }
        assert_eq!(client.ask("XREAD BLOCK -1 STREAMS s $").await, "-ERR timeout is negative");
    });
}

#[test]
fn requests_before_a_blocking_read_are_answered_first() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        for wait in ["XREAD BLOCK 0 STREAMS s $", "XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "WAIT 1 0"] {
            let mut waiter = Redis::connect(&cluster, 1);
            waiter.send_lines(&["XGROUP CREATE s g $ MKSTREAM", "PING", wait, "PING"]).await;
            waiter.reply().await;
            assert_eq!(waiter.reply().await, "PONG", "{wait}");
            blocked(&mut client, 1).await;
            drop(waiter);
            blocked(&mut client, 0).await;
        }
    });
}

#[test]
fn requests_sent_before_a_disconnect_are_executed() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask("XGROUP CREATE s g 0 MKSTREAM").await;
        client.ask("XADD s 1 a b").await;
        let mut hasty = Redis::connect(&cluster, 1);
        hasty
            .send_lines(&["XREADGROUP GROUP g c STREAMS s >", "XADD s 2 a b", "XREAD STREAMS s 0", "XADD s 3 a b"])
            .await;
        hasty.hang_up().await;
        assert_eq!(hasty.reply().await, r#"[["s" [["1-0" ["a" "b"]]]]]"#);
        assert_eq!(hasty.reply().await, "\"2-0\"");
        assert!(hasty.reply().await.starts_with("[["));
        assert_eq!(hasty.reply().await, "\"3-0\"");
        assert_eq!(hasty.reply().await, "closed");
        assert_eq!(client.ask("XLEN s").await, ":3");
    });
}

#[test]
fn deleting_a_group_ends_its_blocked_reads() {
    let cluster = Cluster::start(1, with_resp);
    let gone = "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option";
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        for line in ["XGROUP DESTROY s g", "DEL s", "FLUSHALL"] {
            client.ask("XGROUP CREATE s g $ MKSTREAM").await;
            let mut waiter = Redis::connect(&cluster, 1);
            waiter.send_lines(&["XREADGROUP GROUP g c BLOCK 0 STREAMS s >"]).await;
            blocked(&mut client, 1).await;
            client.ask(line).await;
            assert_eq!(waiter.reply().await, gone, "{line}");
        }
    });
}

#[test]
fn a_blocked_client_that_disconnects_is_cleaned_up() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask("XGROUP CREATE s g $ MKSTREAM").await;
        let mut gone = Redis::connect(&cluster, 1);
        gone.send_lines(&["XREADGROUP GROUP g gone BLOCK 0 STREAMS s >"]).await;
        blocked(&mut client, 1).await;
        let mut stays = Redis::connect(&cluster, 1);
        stays.send_lines(&["XREADGROUP GROUP g stays BLOCK 0 STREAMS s >"]).await;
        blocked(&mut client, 2).await;
        drop(gone);
        blocked(&mut client, 1).await;
        client.ask("XADD s 1 a b").await;
        assert_eq!(stays.reply().await, r#"[["s" [["1-0" ["a" "b"]]]]]"#);
        assert_eq!(client.ask("XPENDING s g").await, r#"[:1 "1-0" "1-0" [["stays" "1"]]]"#);
    });
}

#[test]
fn the_disconnect_of_a_blocked_client_with_much_unread_input_is_detected() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask_all(&["XGROUP CREATE s g $ MKSTREAM", "CONFIG SET proto-max-bulk-len 1mb"]).await;
        let ahead = "x".repeat(570_000);
        let mut gone = Redis::connect(&cluster, 1);
        gone.send_lines(&["XREADGROUP GROUP g gone BLOCK 0 STREAMS s >", &format!("ECHO {ahead}")]).await;
        blocked(&mut client, 1).await;
        drop(gone);
        blocked(&mut client, 0).await;
        // The requests that a client may send while it waits are limited.
        let mut talks = Redis::connect(&cluster, 1);
        talks.send_lines(&["XREADGROUP GROUP g talks BLOCK 0 STREAMS s >"]).await;
        blocked(&mut client, 1).await;
        talks.send_lines(&[&format!("ECHO {ahead}"), &format!("ECHO {ahead}")]).await;
        assert_eq!(talks.reply().await, "closed");
        blocked(&mut client, 0).await;
    });
}

#[test]
fn reads_in_a_transaction_do_not_block() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask("XGROUP CREATE s g $ MKSTREAM").await;
        let lines =
            ["MULTI", "XREAD BLOCK 0 STREAMS s $", "XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "WAIT 5 0", "EXEC"];
        assert_eq!(client.ask_all(&lines).await[4], "[nil[] nil[] :0]");
    });
}

#[test]
fn a_group_is_read_from_any_number_of_streams() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let names: Vec<String> = (100..250).map(|n| format!("s{n}")).collect();
        for name in &names {
            client.ask(&format!("XGROUP CREATE {name} g $ MKSTREAM")).await;
        }
        let read = |options: &str, from: &str| {
            let from = vec![from; names.len()].join(" ");
            format!("XREADGROUP GROUP g c {options}COUNT 1 STREAMS {} {from}", names.join(" "))
        };
        assert_eq!(client.ask(&read("", ">")).await, "nil[]");
        let mut waiter = Redis::connect(&cluster, 1);
        let id = waiter.ask("CLIENT ID").await[1..].to_owned();
        // An entry in any of the streams ends the wait; the reader then waits again.
        for name in [&names[0], &names[70], &names[149]] {
            waiter.send_lines(&[&read("BLOCK 0 ", ">")]).await;
            blocked(&mut client, 1).await;
            client.ask(&format!("XADD {name} 1 a b")).await;
            assert_eq!(waiter.reply().await, format!(r#"[["{name}" [["1-0" ["a" "b"]]]]]"#));
            blocked(&mut client, 0).await;
        }
        waiter.send_lines(&[&read("BLOCK 0 ", ">")]).await;
        blocked(&mut client, 1).await;
        assert_eq!(client.ask(&format!("CLIENT UNBLOCK {id} ERROR")).await, ":1");
        assert_eq!(waiter.reply().await, "-UNBLOCKED client unblocked via CLIENT UNBLOCK");
        assert_eq!(waiter.ask(&read("BLOCK 20 ", ">")).await, "nil[]");
        // The pending entries of each stream, in the order of the request.
        let history = client.ask(&read("BLOCK 0 ", "0")).await;
        assert!(history.starts_with(r#"[["s100" [["1-0" ["a" "b"]]]] ["s101" []] "#), "{}", &history[..80]);
        assert_eq!(history.matches(r#"["1-0" ["a" "b"]]"#).count(), 3);
        for name in [&names[1], &names[140]] {
            client.ask(&format!("XADD {name} 2 a b")).await;
        }
        assert_eq!(client.ask(&read("", ">")).await, r#"[["s101" [["2-0" ["a" "b"]]]] ["s240" [["2-0" ["a" "b"]]]]]"#);
        // If one group does not exist, the command is refused and delivers nothing.
        client.ask("XADD s100 3 a b").await;
        client.ask("XGROUP DESTROY s249 g").await;
        let gone = "-NOGROUP No such key 's249' or consumer group 'g' in XREADGROUP with GROUP option";
        assert_eq!(client.ask(&read("", ">")).await, gone);
        assert_eq!(client.ask("XPENDING s100 g").await, r#"[:1 "1-0" "1-0" [["c" "1"]]]"#);
    });
}
