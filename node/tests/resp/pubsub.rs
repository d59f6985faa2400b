//! Pub/sub on three nodes.

use std::time::Duration;

use millstream_node::config::{Config, RespMode};

use super::support::{Redis, blocked, request, with_resp};
use crate::support::{Cluster, TIMEOUT, run};

/// Starts a cluster, and returns it with the ids of its leader and its two followers.
fn start(adjust: impl Fn(&mut Config)) -> (Cluster, [u64; 3]) {
    let cluster = Cluster::start(3, adjust);
    let leader = cluster.leader();
    (cluster, [leader, leader % 3 + 1, (leader + 1) % 3 + 1])
}

fn message(channel: &str, payload: impl std::fmt::Display) -> String {
    format!(r#"["message" "{channel}" "{payload}"]"#)
}

/// The reply to PING in subscriber mode. It follows all messages whose PUBLISH has been answered.
const PONG: &str = r#"["pong" ""]"#;

/// The channel of the notifications about the key `k`.
const KEYSPACE: &str = "__keyspace@0__:k";

async fn subscriber(cluster: &Cluster, id: u64, channel: &str) -> Redis {
    let mut client = Redis::connect(cluster, id);
    assert_eq!(client.ask(&format!("SUBSCRIBE {channel}")).await, format!(r#"["subscribe" "{channel}" :1]"#));
    client
}

async fn expect_replies(client: &mut Redis, expected: &[&str]) {
    for expected in expected {
        assert_eq!(client.reply().await, *expected);
    }
}

async fn until_reply(client: &mut Redis, line: &str, expected: &str) {
    while client.ask(line).await != expected {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[test]
fn every_node_delivers_each_keyspace_notification_once_and_in_order() {
    let (mut cluster, [leader, first, second]) = start(with_resp);
    let mut client = Redis::connect(&cluster, first);
    let mut subscribers = run(async {
        let subscribers = [subscriber(&cluster, first, KEYSPACE).await, subscriber(&cluster, second, KEYSPACE).await];
        assert_eq!(client.ask("SET k silent").await, "OK");
        assert_eq!(client.ask("CONFIG SET notify-keyspace-events KA").await, "OK");
        // The leader runs a script before it proposes its writes.
        client.send(&request(&["EVAL", "redis.call('append', 'k', 1) return redis.call('del', 'k')", "0"])).await;
        assert_eq!(client.reply().await, ":1");
        assert!(client.ask_all(&["MULTI", "SET k v", "SETRANGE k 99999999 v", "EXEC"]).await[3].starts_with('-'));
        subscribers
    });
    cluster.kill(leader);
    cluster.leader();
    run(async {
        assert_eq!(client.ask("HSETEX k PX 50 FIELDS 1 f v").await, ":1");
        for subscriber in &mut subscribers {
            for event in ["append", "del", "hset", "hexpire", "hexpired", "del"] {
                assert_eq!(subscriber.reply().await, message(KEYSPACE, event));
            }
            assert_eq!(subscriber.ask("PING").await, PONG);
        }
        let setting = Redis::connect(&cluster, second).ask("CONFIG GET notify-keyspace-events").await;
        assert_eq!(setting, r#"["notify-keyspace-events" "AK"]"#);
    });
}

#[test]
fn every_node_delivers_to_and_counts_the_subscribers_of_all_nodes() {
    let (cluster, nodes) = start(with_resp);
    run(async {
        let [mut plain, mut pattern, mut shard] = nodes.map(|id| Redis::connect(&cluster, id));
        let mut others = nodes.map(|id| Redis::connect(&cluster, id));
        assert_eq!(others[0].ask("PUBLISH news early").await, ":0");
        assert_eq!(plain.ask("SUBSCRIBE news log").await, r#"["subscribe" "news" :1]"#);
        assert_eq!(plain.reply().await, r#"["subscribe" "log" :2]"#);
        assert_eq!(pattern.ask("PSUBSCRIBE n*").await, r#"["psubscribe" "n*" :1]"#);
        assert_eq!(pattern.ask("SUBSCRIBE news").await, r#"["subscribe" "news" :2]"#);
        assert_eq!(shard.ask("SSUBSCRIBE news").await, r#"["ssubscribe" "news" :1]"#);
        for (n, other) in others.iter_mut().enumerate() {
            for (line, expected) in [
                ("DBSIZE", ":0"),
                ("FLUSHALL", "OK"),
                ("PUBSUB NUMSUB news log none", r#"["news" :2 "log" :1 "none" :0]"#),
                ("PUBSUB CHANNELS", r#"["log" "news"]"#),
                ("PUBSUB CHANNELS l*", r#"["log"]"#),
                ("PUBSUB NUMPAT", ":1"),
                ("PUBSUB SHARDCHANNELS", r#"["news"]"#),
                ("PUBSUB SHARDNUMSUB news log", r#"["news" :1 "log" :0]"#),
                (&format!("PUBLISH news {n}"), ":3"),
                (&format!("SPUBLISH news s{n}"), ":1"),
            ] {
                assert_eq!(other.ask(line).await, expected, "{line}");
            }
            assert_eq!(plain.reply().await, message("news", n));
            expect_replies(&mut pattern, &[&message("news", n), &format!(r#"["pmessage" "n*" "news" "{n}"]"#)]).await;
            assert_eq!(shard.reply().await, format!(r#"["smessage" "news" "s{n}"]"#));
        }

        let list = others[1].ask("CLIENT LIST TYPE pubsub").await;
        assert!(list.contains(" flags=P db=0 sub=1 psub=1 ssub=0 ") && !list.contains("flags=N"), "{list}");
        assert!(others[1].ask("INFO").await.contains(r"pubsub_channels:1\r\npubsub_patterns:1\r\n"));
        assert!(plain.ask("GET a").await.starts_with("-ERR Can't execute 'get': only (P|S)SUBSCRIBE"));

        // A message that was published before UNSUBSCRIBE precedes its confirmation.
        assert_eq!(others[0].ask("SPUBLISH news last").await, ":1");
        assert_eq!(shard.ask("SUNSUBSCRIBE").await, r#"["smessage" "news" "last"]"#);
        assert_eq!(shard.reply().await, r#"["sunsubscribe" "news" :0]"#);
        assert_eq!(shard.ask("PING").await, "PONG");
        assert_eq!(pattern.ask("RESET").await, "RESET");
        assert_eq!(others[0].ask_all(&["SPUBLISH news x", "PUBLISH news x"]).await, [":0", ":1"]);
        assert_eq!(others[0].ask("CLIENT KILL TYPE pubsub").await, ":1");
        until_reply(&mut others[2], "PUBSUB CHANNELS", "[]").await;
    });
}

#[test]
fn in_cluster_mode_each_node_counts_only_its_own_subscribers() {
    let (cluster, nodes) = start(|config| {
        with_resp(config);
        config.resp.mode = RespMode::Cluster;
    });
    run(async {
        let mut plain = subscriber(&cluster, nodes[0], "news").await;
        let mut mixed = subscriber(&cluster, nodes[1], "news").await;
        for line in ["SUBSCRIBE log", "PSUBSCRIBE n*", "SSUBSCRIBE news"] {
            mixed.ask(line).await;
        }
        let mut clients = nodes.map(|id| Redis::connect(&cluster, id));
        for (line, expected) in [
            ("PUBSUB NUMSUB news", [r#"["news" :1]"#, r#"["news" :1]"#, r#"["news" :0]"#]),
            ("PUBSUB SHARDNUMSUB news", [r#"["news" :0]"#, r#"["news" :1]"#, r#"["news" :0]"#]),
            ("PUBSUB NUMPAT", [":0", ":1", ":0"]),
            ("PUBSUB CHANNELS", [r#"["news"]"#, r#"["log" "news"]"#, "[]"]),
            ("PUBSUB CHANNELS l*", ["[]", r#"["log"]"#, "[]"]),
            ("PUBSUB SHARDCHANNELS", ["[]", r#"["news"]"#, "[]"]),
            ("PUBLISH news x", [":1", ":2", ":0"]),
            ("SPUBLISH news x", [":0", ":1", ":0"]),
        ] {
            for (client, expected) in clients.iter_mut().zip(expected) {
                assert_eq!(client.ask(line).await, expected, "{line}");
                let replies = client.ask_all(&["SET k v", line, "MULTI", line, "SET k v", "EXEC"]).await;
                assert_eq!([&replies[1], &replies[5]], [expected, &format!("[{expected} OK]")], "{line}");
            }
        }
        // Each node has published three times.
        for _ in 0..9 {
            assert_eq!(plain.reply().await, message("news", "x"));
        }
    });
}

#[test]
fn a_node_that_stops_takes_its_subscribers_with_it() {
    let (mut cluster, [leader, follower, other]) = start(with_resp);
    let _kept = run(subscriber(&cluster, other, "c"));
    for stopped in [follower, leader] {
        let mut lost = run(subscriber(&cluster, stopped, "c"));
        assert_eq!(run(lost.ask("PSUBSCRIBE *")), r#"["psubscribe" "*" :2]"#);
        cluster.stop(stopped);
        assert_eq!(run(lost.reply()), "closed");
        cluster.leader();
        let replies = run(Redis::connect(&cluster, other).ask_all(&["PUBSUB NUMSUB c", "PUBSUB NUMPAT"]));
        assert_eq!(replies, [r#"["c" :1]"#, ":0"]);
        cluster.boot(stopped).expect("it starts");
        cluster.converged();
    }
}

#[test]
fn transactions_and_scripts_publish_once_after_their_commit() {
    let (cluster, [leader, one, two]) = start(with_resp);
    run(async {
        let mut listener = subscriber(&cluster, one, "c").await;
        let [mut client, mut reader] = [leader, two].map(|id| Redis::connect(&cluster, id));
        client.send_lines(&["MULTI", "PUBLISH c 1", "SET k 1", "EXEC"]).await;
        assert_eq!(listener.reply().await, message("c", 1));
        assert_eq!(reader.ask("GET k").await, r#""1""#);
        expect_replies(&mut client, &["OK", "QUEUED", "QUEUED", "[:1 OK]"]).await;

        let publish = "redis.call('publish','c',ARGV[1])";
        assert_eq!(client.ask(&format!("EVAL return({publish}) 0 2")).await, ":1");
        assert_eq!(listener.reply().await, message("c", 2));

        // None of these is committed.
        let replies = client.ask_all(&["WATCH k", "SET k 2", "MULTI", "PUBLISH c no", "EXEC"]).await;
        assert_eq!(replies[4], "nil[]");
        let reply = client.ask(&format!("EVAL_RO {publish} 0 no")).await;
        assert!(reply.starts_with("-ERR Write commands are not allowed from read-only scripts"), "{reply}");
        client.ask("CONFIG SET script-max-time-ms 50").await;
        client.send(&request(&["EVAL", &format!("{publish} while true do end"), "0", "no"])).await;
        assert!(client.reply().await.contains("had no effect"));
        assert_eq!(listener.ask("PING").await, PONG);

        // A subscription in a transaction gets its messages, and does not outlast a failed one.
        let replies = reader.ask_all(&["WATCH k", "SET k 3", "MULTI", "SUBSCRIBE d", "GET k", "EXEC", "PING"]).await;
        assert_eq!(replies[5..], ["nil[]", "PONG"]);
        let replies = reader.ask_all(&["MULTI", "SUBSCRIBE d", "PUBLISH d own", "EXEC"]).await;
        assert_eq!(replies[3], r#"[["subscribe" "d" :1] :1]"#);
        assert_eq!(reader.reply().await, message("d", "own"));

        assert_eq!(client.ask("CONFIG SET maxmemory 1").await, "OK");
        assert!(client.ask("SET other 1").await.starts_with("-OOM"));
        let mut late = subscriber(&cluster, two, "c").await;
        assert_eq!(client.ask("PUBLISH c full").await, ":2");
        assert_eq!(late.reply().await, message("c", "full"));
    });
}

#[test]
fn resp3_gets_messages_between_replies_and_while_blocked() {
    let (cluster, [leader, follower, _]) = start(with_resp);
    run(async {
        let push = |payload: &str| format!(">{}", message("c", payload));
        let [mut client, mut neighbour, mut other] =
            [follower, follower, leader].map(|id| Redis::connect(&cluster, id));
        client.ask("HELLO 3").await;
        assert_eq!(client.ask("SUBSCRIBE c").await, r#">["subscribe" "c" :1]"#);
        client.send_lines(&["PUBLISH c own", "GET k", "PING"]).await;
        expect_replies(&mut client, &[":1", &push("own"), "_", "PONG"]).await;

        assert_eq!(other.ask_all(&["PUBLISH c first", "SET k v"]).await, [":1", "OK"]);
        assert_eq!(client.ask("GET k").await, push("first"));
        assert_eq!(client.reply().await, r#""v""#);

        client.send_lines(&["BLPOP q 0"]).await;
        blocked(&mut neighbour, 1).await;
        assert_eq!(other.ask("PUBLISH c blocked").await, ":1");
        assert_eq!(client.reply().await, push("blocked"));
        assert_eq!(other.ask("RPUSH q x").await, ":1");
        assert_eq!(client.reply().await, r#"["q" "x"]"#);

        client.send_lines(&["CLIENT REPLY OFF", "PUBLISH c silent", "UNSUBSCRIBE"]).await;
        expect_replies(&mut client, &[&push("silent"), r#">["unsubscribe" "c" :0]"#]).await;
    });
}

#[test]
fn messages_arrive_once_and_in_one_order_while_the_leader_fails() {
    const COUNT: usize = 60;
    let (mut cluster, [leader, followers @ ..]) = start(|config| {
        with_resp(config);
        // No request may fail, even if the election takes long on a busy machine.
        config.resp.wait = TIMEOUT / 2;
    });
    let mut listeners = followers.map(|id| run(subscriber(&cluster, id, "c")));
    let publishers = [0, 1, 2, 3].map(|publisher| {
        let mut client = Redis::connect(&cluster, followers[publisher % 2]);
        std::thread::spawn(move || {
            run(async {
                for n in 0..COUNT {
                    let line = match publisher {
                        0 => format!("EVAL return(redis.call('publish','c',ARGV[1])) 0 {publisher}:{n}"),
                        _ => format!("PUBLISH c {publisher}:{n}"),
                    };
                    assert_eq!(client.ask(&line).await, ":2");
                }
            });
        })
    });
    let mut received = [vec![run(listeners[0].reply())], Vec::new()];
    cluster.kill(leader);
    publishers.into_iter().for_each(|publisher| publisher.join().expect("all are published"));
    run(async {
        for (listener, received) in listeners.iter_mut().zip(&mut received) {
            while received.len() < 4 * COUNT {
                received.push(listener.reply().await);
            }
            assert_eq!(listener.ask("PING").await, PONG);
        }
    });
    assert_eq!(received[0], received[1]);
    for publisher in 0..4 {
        let own: Vec<_> = received[0].iter().filter(|it| it.contains(&format!("\"{publisher}:"))).cloned().collect();
        assert_eq!(own, (0..COUNT).map(|n| message("c", format!("{publisher}:{n}"))).collect::<Vec<_>>());
    }

    // The former leader replays these messages, but not to a new subscriber.
    cluster.boot(leader).expect("it starts");
    cluster.leader();
    run(async { assert_eq!(subscriber(&cluster, leader, "c").await.ask("PING").await, PONG) });
}

#[test]
fn the_subscribers_of_an_isolated_node_are_disconnected_and_no_longer_counted() {
    let (cluster, [leader, isolated, other]) = start(with_resp);
    run(async {
        let mut kept = subscriber(&cluster, other, "c").await;
        let mut lost = subscriber(&cluster, isolated, "c").await;
        cluster.cut(&[isolated, leader]);
        cluster.cut(&[isolated, other]);
        assert_eq!(lost.reply().await, "closed");
        // The numbers of the other node are older, and remain only because it renews them.
        let mut client = Redis::connect(&cluster, leader);
        until_reply(&mut client, "PUBSUB NUMSUB c", r#"["c" :1]"#).await;
        assert_eq!(client.ask("PUBLISH c x").await, ":1");
        assert_eq!(kept.reply().await, message("c", "x"));
    });
}

#[test]
fn a_node_that_installs_a_snapshot_disconnects_its_subscribers() {
    let cluster = Cluster::start(3, |config| {
        with_resp(config);
        (config.checkpoint.log_bytes, config.checkpoint.interval) = (128 << 10, Duration::from_millis(20));
        (config.log.segment_bytes, config.log.bytes_kept) = (64 << 10, 64 << 10);
        config.log.bytes_kept_for_transfer = 64 << 10;
        // Otherwise the partition itself could close the connection.
        config.resp.wait = Duration::from_secs(3_600);
    });
    let leader = cluster.leader();
    let behind = leader % 3 + 1;
    run(async {
        let (mut listener, mut client) = (subscriber(&cluster, behind, "c").await, Redis::connect(&cluster, leader));
        cluster.running().into_iter().for_each(|id| cluster.cut(&[behind, id]));
        assert_eq!(client.ask("PUBLISH c skipped").await, ":1");
        let skipped = cluster.status(leader).last_log_index;
        while cluster.status(leader).first_log_index <= skipped {
            assert_eq!(client.ask(&format!("PUBLISH other {}", "x".repeat(32 << 10))).await, ":0");
        }
        cluster.heal();
        assert_eq!(listener.reply().await, "closed");
    });
}

#[test]
fn channels_need_permissions_and_losing_one_disconnects_the_subscriber() {
    let (cluster, [leader, follower, _]) = start(with_resp);
    run(async {
        let mut admin = Redis::connect(&cluster, leader);
        assert_eq!(admin.ask("ACL SETUSER ada on nopass ~* +@all &a:* &b").await, "OK");
        assert!(admin.ask("ACL GETUSER ada").await.contains(r#""channels" "&a:* &b""#));
        assert!(admin.ask("ACL DRYRUN ada PUBLISH c x").await.contains(r"access the \'c\' channel"));
        let [mut client, mut keeps, mut loses] = [follower; 3].map(|id| Redis::connect(&cluster, id));
        for client in [&mut client, &mut keeps, &mut loses] {
            assert_eq!(client.ask("AUTH ada x").await, "OK");
        }
        for line in ["PUBLISH c x", "SPUBLISH c x", "SUBSCRIBE b c", "SSUBSCRIBE c", "PSUBSCRIBE a:1*", "PSUBSCRIBE *"]
        {
            assert_eq!(client.ask(line).await, "-NOPERM No permissions to access a channel", "{line}");
        }
        let reply = client.ask("EVAL redis.call('publish','c','x') 0").await;
        assert!(reply.starts_with("-ERR ACL failure in script: No permissions to access a channel"), "{reply}");
        assert_eq!(keeps.ask("PSUBSCRIBE a:*").await, r#"["psubscribe" "a:*" :1]"#);
        assert_eq!(loses.ask("SUBSCRIBE b").await, r#"["subscribe" "b" :1]"#);

        assert_eq!(client.ask_all(&["MULTI", "PUBLISH b x"]).await, ["OK", "QUEUED"]);
        assert_eq!(admin.ask("ACL SETUSER ada resetchannels &a:*").await, "OK");
        admin.ask("PUBLISH b secret").await;
        assert_eq!(loses.reply().await, "closed");
        assert!(client.ask("EXEC").await.starts_with("[-NOPERM "));
        assert!(client.ask("ACL LOG 1").await.contains(r#""reason" "channel" "context" "multi" "object" "b""#));
        assert_eq!(client.ask("PUBLISH a:1 x").await, ":1");
        assert_eq!(keeps.reply().await, r#"["pmessage" "a:*" "a:1" "x"]"#);
        assert_eq!(admin.ask("ACL SETUSER ada off").await, "OK");
        assert_eq!(keeps.reply().await, "closed");
    });
}

#[test]
fn a_slow_subscriber_is_disconnected_and_others_continue() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        // Each message counts once for each subscription, so few messages exceed the limit.
        let mut slow = Redis::connect(&cluster, 1);
        let patterns: Vec<_> = (1..=16).map(|stars| "*".repeat(stars)).collect();
        slow.ask(&format!("PSUBSCRIBE {}", patterns.join(" "))).await;
        let (mut fast, mut client) = (subscriber(&cluster, 1, "c").await, Redis::connect(&cluster, 1));
        let payload = "x".repeat(256 << 10);
        for n in 0..12 {
            let receivers = client.ask(&format!("PUBLISH c {payload}")).await;
            assert!(receivers == ":17" || 7 < n, "{receivers} receivers of message {n}");
            assert!(fast.reply().await == message("c", &payload));
        }
        until_reply(&mut client, "PUBSUB NUMPAT", ":0").await;
        assert!(client.ask("INFO stats").await.contains(r"client_output_buffer_limit_disconnections:1\r\n"));
        assert_eq!(fast.ask("PING").await, PONG);
    });
}

#[test]
fn a_subscription_beyond_a_limit_is_refused_as_a_whole() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let (mut client, long) = (Redis::connect(&cluster, 1), "x".repeat(1_025));
        for line in [format!("SUBSCRIBE a {long}"), format!("PUBLISH {long} x")] {
            assert_eq!(
                client.ask(&line).await,
                "-ERR a channel or a pattern may have 1024 bytes at most in Millstream"
            );
        }
        let patterns: Vec<_> = (0..65).map(|n| format!("{n:01024}")).collect();
        let reply = client.ask(&format!("PSUBSCRIBE {}", patterns.join(" "))).await;
        assert!(reply.starts_with("-ERR the subscribed patterns of a node may have 65536 bytes"), "{reply}");
        assert_eq!(client.ask_all(&["PUBSUB NUMPAT", "PUBSUB CHANNELS"]).await, [":0", "[]"]);

        // More channels than one report contains.
        let channels: Vec<_> = (0..1_500).map(|n| n.to_string()).collect();
        client.ask(&format!("SUBSCRIBE {}", channels.join(" "))).await;
        assert_eq!(Redis::connect(&cluster, 1).ask("PUBSUB NUMSUB 0 999").await, r#"["0" :1 "999" :1]"#);
    });
}
