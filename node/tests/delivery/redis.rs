//! Unchanged Redis clients get retries, dead letters and scheduled entries.

use crate::resp::support::{Redis, blocked, with_resp};
use crate::support::{Cluster, run};

const READ: &str = "XREADGROUP GROUP g ada BLOCK 0 STREAMS s >";

/// The reply of a read that delivers these entries, which have the field `f` with the value `v`.
fn delivery(ids: &[&str]) -> String {
    let entries: Vec<_> = ids.iter().map(|id| format!(r#"["{id}" ["f" "v"]]"#)).collect();
    format!(r#"[["s" [{}]]]"#, entries.join(" "))
}

async fn create_group(client: &mut Redis, policy: &str) {
    assert_eq!(client.ask("XGROUP CREATE s g 0 MKSTREAM").await, "OK");
    assert_eq!(client.ask("XGROUP POLICY s g BACKOFF 0 0").await, "OK");
    assert_eq!(client.ask(&format!("XGROUP POLICY s g UPDATE {policy}")).await, "OK");
    assert!(client.ask("XINFO POLICY s g").await.starts_with(r#"["has-policy" :1"#));
}

#[test]
fn a_read_loop_gets_retries_and_a_dead_letter_across_a_failover() {
    let mut cluster = Cluster::start(3, with_resp);
    let leader = cluster.leader();
    let mut client = Redis::connect(&cluster, leader % 3 + 1);
    run(async {
        create_group(&mut client, "LEASE 200 BACKOFF 10 50 MAXDELIVERIES 3 DEADLETTER dead").await;
        client.ask("XADD s 1 f v").await;
        assert_eq!(client.ask(READ).await, delivery(&["1-0"]));
    });
    cluster.kill(leader);
    run(async {
        for _ in 2..=3 {
            assert_eq!(client.ask(READ).await, delivery(&["1-0"]));
        }
        let letter = client.ask("XREAD BLOCK 0 STREAMS dead 0").await;
        let fields = concat!(
            r#"["f" "v" "dead-letter-stream" "s" "dead-letter-id" "1-0" "dead-letter-group" "g" "#,
            r#""dead-letter-consumer" "ada" "dead-letter-deliveries" "3" "dead-letter-reason" "lease expired"]"#
        );
        assert!(letter.contains(fields), "{letter}");
        assert_eq!(client.ask("XPENDING s g - + 10").await, "[]");

        assert_eq!(client.ask("XREDRIVE dead s g").await, r#"["0-0" :1 :0]"#);
        assert_eq!(client.ask(READ).await, delivery(&["1-0"]));
        assert_eq!(client.ask_all(&["XACK s g 1", "XLEN dead", "XLEN s"]).await, [":1", ":0", ":1"]);
    });
}

#[test]
fn xnack_counts_for_the_consumer_that_last_read_on_its_connection() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let [mut ada, mut bob] = [(); 2].map(|()| Redis::connect(&cluster, 1));
        create_group(&mut ada, "LEASE 1").await;
        ada.ask("XADD s 1 f v").await;
        assert_eq!(ada.ask(READ).await, delivery(&["1-0"]));
        while !ada.ask("XINFO POLICY s g").await.contains(r#""leases-expired" :1"#) {}
        assert_eq!(ada.ask("XGROUP POLICY s g UPDATE LEASE 600000").await, "OK");
        assert_eq!(bob.ask(&READ.replace("ada", "bob")).await, delivery(&["1-0"]));
        assert_eq!(ada.ask("XNACK s g FAIL IDS 1 1").await, ":0");
        assert_eq!(bob.ask("XNACK s g FAIL IDS 1 1").await, ":1");
    });
}

#[test]
fn an_empty_read_passes_a_connection_to_another_consumer() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        for poll in ["XREADGROUP GROUP g bob STREAMS s >", "XREADGROUP GROUP g bob BLOCK 1 STREAMS s >"] {
            let [mut first, mut second] = [(); 2].map(|()| Redis::connect(&cluster, 1));
            first.ask("DEL s").await;
            create_group(&mut first, "LEASE 1").await;
            first.ask("XADD s 1 f v").await;
            assert_eq!(first.ask(READ).await, delivery(&["1-0"]));
            while !first.ask("XINFO POLICY s g").await.contains(r#""leases-expired" :1"#) {}
            assert_eq!(first.ask("XGROUP POLICY s g UPDATE LEASE 600000").await, "OK");
            assert_eq!(second.ask(&READ.replace("ada", "bob")).await, delivery(&["1-0"]));
            first.ask(poll).await;
            assert_eq!(first.ask("XNACK s g FAIL IDS 1 1").await, ":1", "{poll}");
        }
    });
}

#[test]
fn xnack_is_ignored_only_on_the_connection_that_had_the_expired_delivery() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        for read in [&[READ][..], &["MULTI", READ, "EXEC"], &["XCLAIM s g ada 0 1 FORCE"]] {
            let [mut late, mut first, mut second] = [(); 3].map(|()| Redis::connect(&cluster, 1));
            late.ask("DEL s").await;
            create_group(&mut late, "LEASE 1").await;
            late.ask("XADD s 1 f v").await;
            late.ask_all(read).await;
            while !late.ask("XINFO POLICY s g").await.contains(r#""leases-expired" :1"#) {}
            assert_eq!(late.ask("XGROUP POLICY s g UPDATE LEASE 600000").await, "OK");
            assert_eq!(first.ask(&READ.replace("ada", "bob")).await, delivery(&["1-0"]));
            // The worker whose lease has expired continues on another connection of the pool.
            second.ask_all(&["XGROUP SETID s g 1", "XADD s 2 f v"]).await;
            assert_eq!(second.ask(READ).await, delivery(&["2-0"]));
            assert_eq!(late.ask("XNACK s g FAIL IDS 1 1").await, ":0", "{read:?}");
            assert_eq!(second.ask("XNACK s g FAIL IDS 1 1").await, ":1", "{read:?}");
        }
    });
}

#[test]
fn a_blocked_reader_gets_the_entries_that_the_filter_and_the_rate_limit_let_through() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        create_group(&mut client, "FILTER f EQ v RATE 1 50 BURST 1").await;
        client.ask_all(&["XADD s 1 f v", "XADD s 2 f other", "XADD s 3 f v"]).await;
        assert_eq!(client.ask(READ).await, delivery(&["1-0"]));
        assert_eq!(client.ask(READ).await, delivery(&["3-0"]));
        let info = client.ask("XINFO POLICY s g").await;
        assert!(info.contains(r#""filter" [["f" "IN" "v"]] "rate" :1 "rate-period" :50"#), "{info}");
        assert!(info.contains(r#""filtered" :1"#), "{info}");
    });
}

#[test]
fn a_consumer_at_its_limit_passes_the_entry_to_the_next_reader() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let [mut client, mut ada, mut bob] = [(); 3].map(|()| Redis::connect(&cluster, 1));
        create_group(&mut client, "CONSUMERINFLIGHT 1").await;
        client.ask("XADD s 1 f v").await;
        assert_eq!(ada.ask(READ).await, delivery(&["1-0"]));
        ada.send_lines(&[READ]).await;
        blocked(&mut client, 1).await;
        bob.send_lines(&[&READ.replace("ada", "bob")]).await;
        blocked(&mut client, 2).await;
        client.ask("XADD s 2 f v").await;
        assert_eq!(bob.reply().await, delivery(&["2-0"]));
        client.ask("XADD s 3 f v").await;
        assert!(ada.is_silent().await);
        client.ask("XACK s g 1").await;
        assert_eq!(ada.reply().await, delivery(&["3-0"]));
    });
}

#[test]
fn a_blocked_reader_of_a_paused_group_writes_nothing_until_it_is_resumed() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let [mut client, mut ada] = [(); 2].map(|()| Redis::connect(&cluster, 1));
        create_group(&mut client, "LEASE 60000").await;
        client.ask_all(&["XGROUP CREATECONSUMER s g ada", "XGROUP PAUSE s g", "XADD s 1 f v"]).await;
        ada.send_lines(&[READ]).await;
        blocked(&mut client, 1).await;
        let before = cluster.status(1).last_log_index;
        assert!(ada.is_silent().await);
        assert_eq!(cluster.status(1).last_log_index, before);
        assert_eq!(client.ask("XGROUP RESUME s g").await, "OK");
        assert_eq!(ada.reply().await, delivery(&["1-0"]));
    });
}

#[test]
fn a_read_continues_behind_more_held_entries_than_one_command_examines() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        create_group(&mut client, "ORDERBY key").await;
        client.ask("XADD s 1-* key a").await;
        for _ in 0..12 {
            client.ask_all(&["XADD s 1-* key a"; 1_000]).await;
        }
        client.ask("XADD s 2 f v").await;
        let read = "XREADGROUP GROUP g ada COUNT 1 STREAMS s >";
        assert_eq!(client.ask(read).await, r#"[["s" [["1-0" ["key" "a"]]]]]"#);
        assert_eq!(client.ask(read).await, delivery(&["2-0"]));
        let info = client.ask("XINFO POLICY s g").await;
        assert!(info.contains(r#""held" :1000 "#) && info.contains(r#""deferred" :11000 "#), "{info}");
    });
}

#[test]
fn a_scheduled_entry_survives_a_restart_and_wakes_a_reader() {
    let mut cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.limits.entry_bytes_max = 8;
    });
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        assert_eq!(client.ask("XSCHEDULE ADD s DELAY 1 f 12345678").await, "-ERR an entry may have 8 bytes at most");
        client.ask_all(&["XSCHEDULE ADD s DELAY 600 f v", "XSCHEDULE ADD s DELAY 3600000 f later"]).await;
    });
    cluster.stop(1);
    cluster.boot(1).expect("it starts");
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        assert!(client.ask("XREAD BLOCK 0 STREAMS s 0").await.ends_with(r#"["f" "v"]]]]]"#));
        assert!(client.ask("XSCHEDULE LIST s").await.ends_with(r#"["f" "later"]]] :1]"#));
    });
}

#[test]
fn a_dead_letter_stream_needs_permission_to_write() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let [mut admin, mut ada] = [(); 2].map(|()| Redis::connect(&cluster, 1));
        create_group(&mut admin, "LEASE 1000").await;
        assert_eq!(admin.ask("ACL SETUSER ada on >secret ~s %W~dead %R~audit +@stream").await, "OK");
        assert_eq!(ada.ask("AUTH ada secret").await, "OK");
        let no_key = "-NOPERM No permissions to access a key";
        assert_eq!(ada.ask("XGROUP POLICY s g DEADLETTER audit").await, no_key);
        assert_eq!(ada.ask("XGROUP POLICY s g ORDERBY DEADLETTER DEADLETTER other").await, no_key);
        assert_eq!(ada.ask("XGROUP POLICY s g DEADLETTER dead").await, "OK");
        assert_eq!(ada.ask("XREDRIVE dead s g").await, no_key, "a redrive reads the dead letters");
    });
}

#[test]
fn a_declaration_needs_the_permissions_of_its_parts() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let [mut admin, mut ada] = [(); 2].map(|()| Redis::connect(&cluster, 1));
        assert_eq!(admin.ask("ACL SETUSER ada on >secret ~s +@stream -xcfgset -xgroup|policy").await, "OK");
        assert_eq!(ada.ask("AUTH ada secret").await, "OK");
        for permission in ["~s:dead", "+xgroup|policy", "+xcfgset"] {
            assert!(ada.ask("XGROUP QUEUE s g DELETEFINISHED").await.starts_with("-NOPERM"), "{permission}");
            assert_eq!(admin.ask(&format!("ACL SETUSER ada {permission}")).await, "OK");
        }
        assert_eq!(ada.ask("XGROUP QUEUE s g DELETEFINISHED").await, "OK");
        let in_seconds = ada.ask("XGROUP QUEUE s g LEASE 30").await;
        assert_eq!(in_seconds, "-ERR LEASE 30 is less than a second; give milliseconds");
    });
}
