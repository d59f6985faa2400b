//! Several teams on one cluster: their usage, their quotas and the limits of their users.

use std::time::Duration;

use millstream_client::proto::admin::{GetUsageRequest, UserUsage};
use millstream_client::proto::recurrence::Times;
use millstream_client::proto::{Field, Recurrence, SetRecurringScheduleRequest};
use millstream_client::{Append, Client, EntryId, ErrorReason, Read};
use millstream_node::config::Config;

use crate::resp::support::{Redis, blocked, with_resp};
use crate::support::{Cluster, TIMEOUT, run};

async fn create_team(admin: &mut Redis, name: &str, limits: &str) {
    let line = format!("ACL SETUSER {name} on >pw ~{name}:* +@all -@dangerous {limits}");
    assert_eq!(admin.ask(line.trim_end()).await, "OK");
}

async fn log_in(cluster: &Cluster, id: u64, user: &str) -> Result<Redis, String> {
    let mut redis = Redis::connect(cluster, id);
    let reply = redis.ask(&format!("AUTH {user} pw")).await;
    if reply == "OK" { Ok(redis) } else { Err(reply) }
}

fn grpc(cluster: &Cluster, id: u64) -> Client {
    Client::connect(cluster.client_options([id]).with_user("shop", "pw")).expect("valid options")
}

fn order() -> Append {
    Append::to("shop:orders").field("a", "x".repeat(1_000))
}

async fn usage(cluster: &Cluster, id: u64) -> UserUsage {
    let nodes = cluster.client([1]).call(GetUsageRequest::default()).await.expect("answered").nodes;
    let mut users = nodes.into_iter().filter(|node| node.node_id == id).flat_map(|node| node.users);
    users.find(|usage| usage.user == "shop").unwrap_or_default()
}

async fn until(mut condition: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, wait).await.expect("the condition holds in time");
}

#[test]
fn each_node_counts_the_calls_of_a_user_on_both_protocols() {
    let cluster = Cluster::start(3, with_resp);
    let leader = cluster.leader();
    let follower = leader % 3 + 1;
    run(async {
        create_team(&mut Redis::connect(&cluster, leader), "shop", "").await;
        let mut shop = log_in(&cluster, follower, "shop").await.expect("room");
        let before = usage(&cluster, follower).await;
        shop.ask_all(&["SET shop:a b", "INCR shop:a", "GET crm:a", "EVAL return(1) 0"]).await;
        until(async || usage(&cluster, follower).await.calls == before.calls + 4).await;
        let after = usage(&cluster, follower).await;
        assert_eq!((after.connections, after.errors, after.received_bytes - before.received_bytes), (1, 2, 118));

        let client = grpc(&cluster, leader);
        client.append(order()).await.expect("permitted");
        client.get_stream("shop:orders").await.expect("permitted");
        client.get_stream("crm:a").await.expect_err("not permitted");
        let counted = usage(&cluster, leader).await;
        assert_eq!(counted.errors, 1);
        assert!(3 <= counted.calls && 1_000 < counted.received_bytes.min(counted.sent_bytes), "{counted:?}");
        assert!(0 < counted.script_us && 0 < counted.connections, "{counted:?}");
        let refused = client.call(GetUsageRequest::default()).await.expect_err("not an administrator");
        assert_eq!(refused.reason(), Some(ErrorReason::PermissionDenied));
    });
}

#[test]
fn grpc_connections_are_listed_and_end_with_their_user() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let admin = &mut Redis::connect(&cluster, 1);
        for end in ["CLIENT KILL USER shop", "ACL SETUSER shop off", "ACL DELUSER shop"] {
            create_team(admin, "shop", "").await;
            let (client, mut redis) = (grpc(&cluster, 1), log_in(&cluster, 1, "shop").await.expect("room"));
            client.append(order()).await.expect("permitted");
            let list = admin.ask("CLIENT LIST").await;
            let is_listed = |line: &str| line.contains("user=shop") && line.contains("millstream-protocol=grpc");
            assert!(list.split("\\n").any(is_listed), "{list}");
            admin.ask(end).await;
            assert_eq!(redis.reply().await, "closed", "{end}");
            until(async || !admin.ask("CLIENT LIST").await.contains("user=shop")).await;
        }
    });
}

#[test]
fn a_user_gets_no_more_connections_than_its_limit() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        create_team(&mut Redis::connect(&cluster, 1), "shop", "max-connections=1").await;
        let mut first = log_in(&cluster, 1, "shop").await.expect("room");
        assert_eq!(first.ask("AUTH shop pw").await, "OK");
        let refusal = "max number of clients reached: the user shop has max-connections=1";
        assert!(log_in(&cluster, 1, "shop").await.is_err_and(|error| error.contains(refusal)));
        let client = grpc(&cluster, 1);
        let error = client.clone().with_deadline(Duration::from_secs(1)).append(order()).await.expect_err("no room");
        assert!(error.to_string().contains(refusal), "{error}");
        drop(first);
        client.append(order()).await.expect("room");
    });
}

#[test]
fn the_waiting_calls_of_one_connection_are_limited_too() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let admin = &mut Redis::connect(&cluster, 1);
        create_team(admin, "shop", "max-connections=5").await;
        let client = grpc(&cluster, 1);
        let read = || Read::new().after("shop:orders", EntryId::MIN);
        let waiting = futures::future::try_join_all((0..100).map(|_| client.read(read().wait(TIMEOUT))));
        let (waited, ()) = tokio::join!(waiting, async {
            until(async || usage(&cluster, 1).await.calls == 100).await;
            let error = client.with_deadline(Duration::from_secs(1)).read(read()).await.expect_err("no room");
            assert!(error.to_string().contains("the user shop has 100 reads and workers in progress"), "{error}");
            client.append(order()).await.expect("other calls continue");
        });
        waited.expect("they have had room");
        client.read(read()).await.expect("room");
    });
}

#[test]
fn idle_connections_make_room_and_the_last_ones_are_for_administrators() {
    leak_connections(|config| config.limits.open_files_max = Some(256));
    leak_connections(|config| config.resp.connections_max = 128);
}

fn leak_connections(limit: fn(&mut Config)) {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        limit(config);
    });
    run(async {
        let admin = &mut Redis::connect(&cluster, 1);
        create_team(admin, "shop", "").await;
        create_team(admin, "crm", "").await;
        let (mut innocent, mut leaked) = (log_in(&cluster, 1, "crm").await.expect("room"), Vec::new());
        let refusal = loop {
            match log_in(&cluster, 1, "shop").await {
                Ok(mut redis) => {
                    redis.send_lines(&["XREAD BLOCK 0 STREAMS shop:s 0"]).await;
                    leaked.push(redis);
                }
                Err(refusal) => break refusal,
            }
        };
        assert!(refusal.ends_with("the node keeps its last open files for administrators"), "{refusal}");
        blocked(&mut Redis::connect(&cluster, 1), leaked.len()).await;

        admin.ask("XADD shop:s 1 a b").await;
        until(async || log_in(&cluster, 1, "crm").await.is_ok()).await;
        assert_eq!(innocent.ask("PING").await, "PONG");
    });
}

#[test]
fn writes_beyond_the_rate_wait_and_the_slow_log_says_so() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let admin = &mut Redis::connect(&cluster, 1);
        create_team(admin, "shop", "max-write-rate=1").await;
        let (client, mut shop) = (grpc(&cluster, 1), log_in(&cluster, 1, "shop").await.expect("room"));
        client.append(order()).await.expect("the first write passes");
        assert_eq!(shop.ask_all(&["XLEN shop:orders", "XTRIM shop:orders MAXLEN 0"]).await, [":1", ":1"]);
        let mut impatient = log_in(&cluster, 1, "shop").await.expect("room");
        impatient.send_lines(&["SET shop:a abandoned"]).await;
        impatient.hang_up().await;
        assert_eq!(impatient.reply().await, "closed");
        let goal_us = usage(&cluster, 1).await.throttled_us + 500_000;
        admin.ask("SLOWLOG RESET").await;
        shop.send_lines(&["SET shop:a b"]).await;
        let (appended, ()) = tokio::join!(client.append(order()), async {
            until(async || goal_us < usage(&cluster, 1).await.throttled_us).await;
            assert_eq!(admin.ask_all(&["XLEN shop:orders", "GET shop:a"]).await, [":0", "nil"]);
            admin.ask("ACL SETUSER shop max-write-rate=none").await;
        });
        appended.expect("only delayed");
        assert_eq!(shop.reply().await, "OK");

        let log = admin.ask("SLOWLOG GET WITHWAIT").await;
        let (before, after) = log.split_once(r#" ["SET" "shop:a" "b"]"#).expect("logged");
        let last_number = |text: &str| text.rsplit_once(':').and_then(|it| it.1.parse::<u64>().ok()).expect("a number");
        let (work, wait) = (last_number(before), last_number(after.split_once(r#" "shop"]"#).expect("the user").0));
        assert!(work < wait && 400_000 < wait, "{log}");
    });
}

#[test]
fn the_write_rate_bounds_recurring_schedules_however_they_are_declared() {
    let cluster = Cluster::start(3, with_resp);
    let follower = cluster.leader() % 3 + 1;
    run(async {
        create_team(&mut Redis::connect(&cluster, follower), "shop", "max-write-rate=10000").await;
        let mut shop = log_in(&cluster, follower, "shop").await.expect("room");
        let body = "x".repeat(6_000);
        let repeat = |name: &str| format!("XSCHEDULE REPEAT shop:ticks {name} EVERY 1000 f {body}");
        assert_eq!(shop.ask(&repeat("a")).await, ":1");

        let script = "EVAL return(redis.call('XSCHEDULE',unpack(ARGV))) 0";
        let mut replies = shop.ask_all(&[&repeat("b"), &repeat("c")]).await;
        replies.push(shop.ask(&repeat("d").replace("XSCHEDULE", script)).await);
        replies.extend(shop.ask_all(&["MULTI", &repeat("e"), "EXEC"]).await.pop());
        let request = SetRecurringScheduleRequest {
            stream: "shop:ticks".into(),
            name: "f".into(),
            recurrence: Some(Recurrence { times: Some(Times::EveryMs(1_000)), ..Recurrence::default() }),
            fields: vec![Field { name: "f".into(), value: body.clone().into() }],
            request: None,
        };
        replies.push(grpc(&cluster, follower).call(request).await.expect_err("refused").to_string());
        for reply in replies {
            assert!(reply.contains("would append 12204 bytes per second, but its max-write-rate is 10000"), "{reply}");
        }

        // A schedule that a script declares counts too.
        assert_eq!(shop.ask("XSCHEDULE DEL shop:ticks a").await, ":1");
        assert_eq!(shop.ask(&repeat("d").replace("XSCHEDULE", script)).await, ":1");
        assert!(shop.ask(&repeat("a")).await.contains("max-write-rate"));
    });
}

#[test]
fn a_trigger_counts_its_entry_for_the_write_rate() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let admin = &mut Redis::connect(&cluster, 1);
        create_team(admin, "shop", "max-write-rate=10000").await;
        admin.ask(&format!("XSCHEDULE REPEAT shop:ticks a EVERY 86400000 f {}", "x".repeat(12_500))).await;
        let mut shop = log_in(&cluster, 1, "shop").await.expect("room");
        let began = tokio::time::Instant::now();
        for _ in 0..2 {
            assert!(shop.ask("XSCHEDULE TRIGGER shop:ticks a").await.starts_with('"'));
        }
        assert!(Duration::from_secs(1) <= began.elapsed());
    });
}

#[test]
fn a_script_is_stopped_at_the_limit_of_its_user() {
    let cluster = Cluster::start(3, with_resp);
    let follower = cluster.leader() % 3 + 1;
    run(async {
        create_team(&mut Redis::connect(&cluster, follower), "shop", "max-script-ms=20").await;
        let mut shop = log_in(&cluster, follower, "shop").await.expect("room");
        let reply = shop.ask("EVAL redis.call('SET','shop:a',1);while(1)do(type)(1)end 0").await;
        assert!(reply.contains("max-script-ms") && reply.contains("20"), "{reply}");
        assert_eq!(shop.ask("GET shop:a").await, "nil");
    });
}

#[test]
fn only_an_administrator_changes_a_quota_and_a_library_waits_for_it() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let admin = &mut Redis::connect(&cluster, 1);
        create_team(admin, "shop", "").await;
        assert_eq!(admin.ask("XQUOTA SET shop: MAXBYTES 1000").await, "OK");
        let (client, mut shop) = (grpc(&cluster, 1), log_in(&cluster, 1, "shop").await.expect("room"));
        client.append(order()).await.expect("the last write may exceed the limit");
        for line in ["XQUOTA DEL shop:", "XQUOTA SET shop: MAXKEYS 9", "XQUOTA LIST"] {
            assert!(shop.ask(line).await.starts_with("-NOPERM"), "{line}");
        }
        let reached =
            r#"the prefix "shop:" has reached its quota of 1000 bytes; retry when data is trimmed or deleted"#;
        assert_eq!(shop.ask("XADD shop:orders * a b").await, format!("-FULL {reached}"));
        assert_eq!(shop.ask("SET shop:a b").await, format!("-OOM {reached}"));
        assert!(shop.ask("EVAL redis.pcall('SET','shop:a',1) 0").await.contains(reached));
        assert!(shop.ask_all(&["MULTI", "SET shop:a b", "EXEC"]).await[2].contains(reached));

        let errors = usage(&cluster, 1).await.errors;
        let (appended, ()) = tokio::join!(client.append(order()), async {
            until(async || errors + 1 < usage(&cluster, 1).await.errors).await;
            assert_eq!(shop.ask("DEL shop:orders").await, ":1");
        });
        appended.expect("it has waited");
    });
}

#[test]
fn a_small_write_passes_the_import_of_its_user() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let admin = &mut Redis::connect(&cluster, 1);
        create_team(admin, "shop", "max-write-rate=4KiB").await;
        let client = grpc(&cluster, 1);
        let import = || client.append(Append::to("shop:import").field("a", "x".repeat(1_000_000)));
        // The next one must wait for four minutes.
        import().await.expect("the first write passes");
        let mut importer = log_in(&cluster, 1, "shop").await.expect("room");
        let long = format!("SET shop:long {}", "x".repeat(50_000));
        importer.send_lines(&["SET shop:first 1", &long]).await;
        assert_eq!(importer.reply().await, "OK");
        let (imported, ()) = tokio::join!(biased; import(), async {
            let mut worker = log_in(&cluster, 1, "shop").await.expect("room");
            assert_eq!(worker.ask("EVAL return(redis.call('PEXPIRE','shop:first',600000)) 0").await, ":1");
            client.append(Append::to("shop:done").field("a", "b")).await.expect("it shares the channel");
            assert_eq!(admin.ask_all(&["XLEN shop:import", "EXISTS shop:long"]).await, [":1", ":0"]);
            admin.ask("ACL SETUSER shop max-write-rate=none").await;
        });
        imported.expect("only delayed");
        assert_eq!(importer.reply().await, "OK");
    });
}

#[test]
fn a_transaction_may_take_only_as_long_as_a_script_of_its_user() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let admin = &mut Redis::connect(&cluster, 1);
        create_team(admin, "shop", "max-script-ms=50").await;
        for start in (0..6_000).step_by(2_000) {
            let members: Vec<_> = (start..start + 2_000).map(|n: u32| n.to_string()).collect();
            admin.ask(&format!("SADD shop:set {}", members.join(" "))).await;
        }
        let transaction = |count| {
            let unions = std::iter::repeat_n("SINTERCARD 1 shop:set", count);
            ["MULTI", "INCR shop:n"].into_iter().chain(unions).chain(["EXEC"]).collect::<Vec<_>>()
        };
        let mut shop = log_in(&cluster, 1, "shop").await.expect("room");
        let refusal = shop.ask_all(&transaction(20)).await.pop().expect("a reply");
        assert!(refusal.contains("EXECABORT") && refusal.contains("max-script-ms=50"), "{refusal}");
        assert!(shop.ask_all(&transaction(10)).await.pop().expect("a reply").starts_with("[:1 :6000"));
        assert!(admin.ask_all(&transaction(20)).await.pop().expect("a reply").starts_with("[:2 :6000"));
    });
}

#[test]
fn listings_name_only_the_keys_that_the_user_may_read() {
    let cluster = Cluster::start(3, with_resp);
    let follower = cluster.leader() % 3 + 1;
    run(async {
        let admin = &mut Redis::connect(&cluster, follower);
        create_team(admin, "shop", "+keys %W~bank:*").await;
        let foreign: Vec<_> = (0..2_500).map(|n| format!("bank:{n} x")).collect();
        admin.ask_all(&[&format!("MSET {}", foreign.join(" ")), "XADD bank:stream * a b"]).await;
        let mut shop = log_in(&cluster, follower, "shop").await.expect("room");
        assert_eq!(shop.ask_all(&["RANDOMKEY", "KEYS *"]).await, ["nil", "[]"]);
        for create in ["SET shop:a b", "XADD shop:a * a b"] {
            shop.ask_all(&["DEL shop:a", create]).await;
            for (request, script, expected) in [
                ("KEYS *", "'KEYS','*'", r#"["shop:a"]"#),
                ("SCAN 0 COUNT 3000", "'SCAN',0,'COUNT',3000", r#"["0" ["shop:a"]]"#),
                ("RANDOMKEY", "'RANDOMKEY'", r#""shop:a""#),
            ] {
                for _ in 0..4 {
                    assert_eq!(shop.ask(request).await, expected);
                }
                assert_eq!(shop.ask(&format!("EVAL return(redis.call({script})) 0")).await, expected);
                assert_eq!(shop.ask_all(&["DEL shop:b", request, "DEL shop:b"]).await[1], expected);
                assert_eq!(shop.ask_all(&["MULTI", request, "EXEC"]).await[2], format!("[{expected}]"));
            }
        }
    });
}

#[test]
fn channels_notifications_and_the_slow_log_name_nothing_of_other_teams() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let admin = &mut Redis::connect(&cluster, 1);
        create_team(admin, "shop", "resetchannels &shop:* &__keyevent@0__:set +slowlog").await;
        admin.ask("CONFIG SET notify-keyspace-events E$ slowlog-log-slower-than 0").await;
        let (mut shop, mut bank) = (log_in(&cluster, 1, "shop").await.expect("room"), Redis::connect(&cluster, 1));
        bank.ask("SUBSCRIBE bank:news").await;
        let mut subscriber = log_in(&cluster, 1, "shop").await.expect("room");
        subscriber.ask("SUBSCRIBE __keyevent@0__:set").await;
        until(async || admin.ask("PUBSUB CHANNELS").await == r#"["__keyevent@0__:set" "bank:news"]"#).await;
        assert_eq!(shop.ask("PUBSUB CHANNELS").await, r#"["__keyevent@0__:set"]"#);

        admin.ask("SET bank:a 1").await;
        shop.ask("SET shop:a 1").await;
        assert_eq!(subscriber.reply().await, r#"["message" "__keyevent@0__:set" "shop:a"]"#);
        let log = shop.ask("SLOWLOG GET -1").await;
        assert!(
            log.contains(r#"["SET" "shop:a" "1"]"#) && log.contains(r#"["SET"]"#) && !log.contains("bank"),
            "{log}"
        );
        assert!(admin.ask("SLOWLOG GET -1").await.contains(r#"["SET" "shop:a" "1"]"#));
    });
}

#[test]
fn a_team_that_leaks_subscriptions_leaves_room_for_the_others() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut admin = Redis::connect(&cluster, 1);
        create_team(&mut admin, "shop", "&* max-connections=10").await;
        let subscribe = async |redis: &mut Redis, number: u32| redis.ask(&format!("PSUBSCRIBE {number:01024}")).await;
        let mut leaking = log_in(&cluster, 1, "shop").await.expect("logged in");
        let mut second = log_in(&cluster, 1, "shop").await.expect("logged in");
        for number in 0..16 {
            assert!(subscribe(&mut leaking, number).await.contains("psubscribe"));
        }
        assert!(subscribe(&mut second, 0).await.contains("psubscribe"), "a pattern counts once");
        assert!(subscribe(&mut second, 16).await.contains("of a user with limits may have 16384 bytes"));
        assert!(subscribe(&mut admin, 17).await.contains("psubscribe"));
        assert!(leaking.ask(&format!("PUNSUBSCRIBE {:01024}", 1)).await.contains("punsubscribe"));
        assert!(subscribe(&mut second, 16).await.contains("psubscribe"));
    });
}
