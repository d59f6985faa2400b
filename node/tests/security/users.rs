//! Users and permissions, over both protocols.

use std::time::Duration;

use millstream_client::{Append, Client, ErrorReason, Read, ReadGroup};
use millstream_node::config::{Administrator, Secret};
use millstream_proto::v1::ListStreamsRequest;

use crate::resp::support::{Redis, blocked, with_lasting_connections, with_resp};
use crate::support::{Cluster, client_address, run};

const WRONG: &str = "-WRONGPASS invalid username-password pair or user is disabled.";

#[test]
fn a_user_is_limited_to_its_permissions() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut admin = Redis::connect(&cluster, 1);
        assert_eq!(admin.ask("ACL WHOAMI").await, r#""default""#);
        assert_eq!(admin.ask("ACL LIST").await, r#"["user default on nopass ~* +@all"]"#);
        let mut alice = Redis::connect(&cluster, 1);
        assert_eq!(admin.ask("ACL SETUSER alice on >secret ~orders:* %R~log +@read +xadd +multi +exec").await, "OK");
        assert_eq!(alice.ask("AUTH alice nothing").await, WRONG);
        assert_eq!(alice.ask("ACL WHOAMI").await, r#""default""#);
        assert_eq!(alice.ask("AUTH alice secret").await, "OK");
        let no_command = |name: &str| format!("-NOPERM User alice has no permissions to run the '{name}' command");
        let no_key = "-NOPERM No permissions to access a key";
        assert_eq!(alice.ask("XADD orders:1 1 a b").await, r#""1-0""#);
        assert_eq!(alice.ask("XADD log 1 a b").await, no_key);
        assert_eq!(alice.ask("XLEN log").await, ":0", "to read is permitted");
        assert_eq!(alice.ask("XRANGE returns - +").await, no_key);
        assert_eq!(alice.ask("XDEL orders:1 1").await, no_command("xdel"));
        assert_eq!(alice.ask("XGROUP CREATE orders:1 g 0").await, no_command("xgroup|create"));
        assert_eq!(alice.ask("ACL WHOAMI").await, no_command("acl|whoami"));
        assert_eq!(alice.ask("XREAD STREAMS orders:1 returns 0 0").await, no_key);
        assert_eq!(alice.ask("XADD").await, "-ERR wrong number of arguments for 'xadd' command");

        // A transaction with a command that is not permitted is refused as a whole.
        let replies = alice.ask_all(&["MULTI", "XADD orders:1 2 a b", "XDEL orders:1 1", "EXEC"]).await;
        assert_eq!(replies[1..3], ["QUEUED".to_owned(), no_command("xdel")]);
        assert!(replies[3].starts_with("-EXECABORT"), "{replies:?}");
        // One that is not permitted any more is refused alone.
        assert_eq!(alice.ask_all(&["MULTI", "XADD orders:1 3 a b", "XLEN orders:1"]).await[2], "QUEUED");
        assert_eq!(admin.ask("ACL SETUSER alice -xadd").await, "OK");
        let done = alice.ask("EXEC").await;
        assert!(done.starts_with("[-NOPERM ACLs rules changed") && done.ends_with(":1]"), "{done}");

        assert_eq!(admin.ask("ACL SETUSER alice off").await, "OK");
        assert_eq!(alice.reply().await, "closed");
        let log = admin.ask("ACL LOG").await;
        assert!(
            log.contains(r#""reason" "auth""#) && log.contains(r#""object" "xdel""#) && !log.contains("nothing"),
            "{log}"
        );
    });
}

#[test]
fn users_are_described_and_changed_as_in_redis() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let hash = "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b";
        let alice = format!(
            r#"["flags" ["on"] "passwords" ["{hash}"] "commands" "-@all +xadd" "keys" "~a %R~b" "channels" "" "selectors" []]"#
        );
        for (line, expected) in [
            ("ACL GETUSER alice", "nil"),
            ("ACL SETUSER alice on >secret ~a %R~b +xadd", "OK"),
            ("ACL GETUSER alice", &*alice),
            ("ACL USERS", r#"["alice" "default"]"#),
            (
                "ACL SETUSER alice off +nope",
                "-ERR Error in ACL SETUSER modifier '+nope': Unknown command or category name in ACL",
            ),
            ("ACL GETUSER alice", &*alice),
            (
                "ACL SETUSER alice <other",
                "-ERR Error in ACL SETUSER modifier '<(hidden)': The password you are trying to remove from the user does not exist",
            ),
            ("ACL DRYRUN alice XADD a * f v", "OK"),
            ("ACL DRYRUN alice XADD b * f v", r#""User alice has no permissions to access the \'b\' key""#),
            ("ACL DRYRUN alice XDEL a 1", r#""User alice has no permissions to run the \'xdel\' command""#),
            ("ACL DRYRUN alice NOPE a", "-ERR Command 'NOPE' not found"),
            ("ACL DRYRUN bob XADD a * f v", "-ERR User 'bob' not found"),
            ("ACL DELUSER default", "-ERR The 'default' user cannot be removed"),
            ("ACL DELUSER nobody alice alice", ":1"),
            ("ACL CAT transaction", r#"["discard" "exec" "multi" "unwatch" "watch"]"#),
            ("ACL CAT nope", "-ERR Unknown category 'nope'"),
            ("ACL GENPASS x", "-ERR value is not an integer or out of range"),
            ("ACL NOPE", "-ERR unknown subcommand 'NOPE'. Try ACL HELP."),
            ("ACL LOG RESET", "OK"),
            (
                "AUTH secret",
                "-ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?",
            ),
            ("AUTH a b c", "-ERR syntax error"),
        ] {
            assert_eq!(client.ask(line).await, expected, "{line}");
        }
        let password = client.ask("ACL GENPASS 5").await;
        assert!(password.len() == 4 && client.ask("ACL GENPASS").await.len() == 66, "{password}");
        let locked_out = client.ask("ACL SETUSER default off").await;
        assert!(locked_out.contains("no user could change the users any more"), "{locked_out}");
    });
}

#[test]
fn an_administrator_makes_authentication_required() {
    let mut cluster = Cluster::prepare(3, |config| {
        with_resp(config);
        let password = Secret::new("root password");
        config.security.administrator = Some(Administrator { name: "root".into(), password });
    });
    let no_auth = "-NOAUTH Authentication required.";
    // One node alone cannot create the administrator.
    cluster.boot(2).expect("it starts");
    let mut stranger = Redis::connect(&cluster, 2);
    run(async {
        assert_eq!(stranger.ask("XADD s * a b").await, no_auth);
        assert!(stranger.ask("HELLO 3").await.starts_with("-NOAUTH HELLO must be called"));
        assert!(stranger.ask("AUTH default x").await.starts_with("-LOADING"), "before there is an administrator");
        assert_eq!(stranger.ask(&format!("XADD s * a {}", "b".repeat(70_000))).await, no_auth);
        assert_eq!(stranger.ask("XADD s").await, "-ERR wrong number of arguments for 'xadd' command");
    });
    cluster.boot(1).expect("it starts");
    cluster.boot(3).expect("it starts");
    run(async {
        let mut admin = Redis::connect(&cluster, 3);
        // The first leader creates the administrator.
        for _ in 0..200 {
            admin.send(&crate::resp::support::request(&["AUTH", "root", "root password"])).await;
            match admin.reply().await.as_str() {
                "OK" => break,
                _ => tokio::time::sleep(Duration::from_millis(300)).await,
            }
        }
        assert_eq!(admin.ask("ACL SETUSER default").await, "OK");
        assert_eq!(admin.ask("ACL SETUSER shop on >pw ~* +@all -@admin").await, "OK");
        // Each node has the user at once.
        for id in 1..=3 {
            let mut shop = Redis::connect(&cluster, id);
            assert!(shop.ask("HELLO 3 AUTH shop pw").await.starts_with('{'));
            assert!(shop.ask("XADD s * a b").await.starts_with('"'));
            assert!(shop.ask("CLIENT INFO").await.contains(" user=shop "));
        }
        assert_eq!(stranger.ask("PING").await, no_auth);
        // Who changes a user sees it on the same node, even if another one leads.
        for id in 1..=3 {
            let options = cluster.client_options([id]).with_user("root", "root password");
            let name = format!("u{id}");
            let created =
                Client::connect(options).expect("valid options").set_user(&name, ["on"]).await.expect("created");
            assert_eq!((created.name, created.enabled), (name, true));
        }
    });
}

#[test]
fn users_can_change_while_a_member_is_gone() {
    let mut cluster = Cluster::start(3, |_| {});
    let client = cluster.client([1, 2]);
    run(client.set_user("alice", ["on", ">leaked", "+@all"])).expect("created");
    cluster.kill(3);
    // The others have never heard of it since they started.
    for id in [1, 2] {
        cluster.stop(id);
    }
    for id in [1, 2] {
        cluster.boot(id).expect("it starts");
    }
    run(client.set_user("alice", ["resetpass", ">new"])).expect("changed");
}

#[test]
fn grpc_calls_name_their_user() {
    let cluster = Cluster::start(1, |_| {});
    let client = |user: &str, password: &str| {
        Client::connect(cluster.client_options([1]).with_user(user, password)).expect("valid options")
    };
    run(async {
        let anyone = cluster.client([1]);
        anyone.set_user("root", ["on", ">pw", "~*", "+@all"]).await.expect("created");
        let rules = ["on", ">p:w", "~orders:*", "+xadd", "+xinfo|stream", "+multi"];
        let created = anyone.set_user("alice", rules).await.expect("created");
        assert_eq!((created.passwords, &*created.streams), (1, "~orders:*"));
        let root = client("root", "pw");
        root.set_user("default", ["off"]).await.expect("closed");

        let (unauthenticated, denied) = (Err(ErrorReason::Unauthenticated), Err(ErrorReason::PermissionDenied));
        let append = async |client: &Client, stream: &str| {
            let appended = client.append(Append::to(stream).field("a", "b")).await;
            appended.map(drop).map_err(|error| error.reason().expect("from the node"))
        };
        assert_eq!(append(&anyone, "orders:1").await, unauthenticated);
        assert_eq!(append(&client("alice", "pw"), "orders:1").await, unauthenticated);
        assert_eq!(append(&client("nobody", "pw"), "orders:1").await, unauthenticated);
        let alice = client("alice", "p:w");
        assert_eq!(append(&alice, "orders:1").await, Ok(()));
        assert_eq!(append(&alice, "returns").await, denied);
        alice.get_stream("orders:1").await.expect("permitted");
        let refused = alice.list_users().await.expect_err("not an administrator");
        assert_eq!((refused.metadata("user"), refused.metadata("action")), (Some("alice"), Some("acl|list")));
        let refused = root.set_user("alice", ["+xdel", "+nope"]).await.expect_err("not a command");
        assert_eq!(refused.metadata("field"), Some("rules[1]"));
        assert!(alice.status(&client_address(1)).await.is_err(), "nor for administrators");
        root.status(&client_address(1)).await.expect("permitted");

        // A connection remembers right credentials only until the users change.
        root.set_user("alice", ["resetpass"]).await.expect("changed");
        assert_eq!(append(&alice, "orders:1").await, unauthenticated);
        assert_eq!(root.delete_users(["alice", "nobody"]).await, Ok(1));
        let names: Vec<_> = root.list_users().await.expect("listed").into_iter().map(|user| user.name).collect();
        assert_eq!(names, ["default", "root"]);
    });
}

/// The leader and a follower of three nodes that have stored users.
fn leader_and_follower(cluster: &Cluster) -> (u64, u64) {
    run(cluster.client([1, 2, 3]).set_user("first", ["off"])).expect("created");
    let leader = cluster.leader();
    (leader, leader % 3 + 1)
}

/// A follower learns of a commit a moment after the leader has answered.
#[test]
fn a_follower_knows_a_user_that_was_just_added() {
    let cluster = Cluster::start(3, with_resp);
    let (leader, follower) = leader_and_follower(&cluster);
    run(async {
        let (mut admin, mut other_admin) = (Redis::connect(&cluster, leader), Redis::connect(&cluster, follower));
        let mut client = Redis::connect(&cluster, follower);
        for n in 0..15 {
            assert_eq!(admin.ask(&format!("ACL SETUSER u{n} on >pw{n} +@all")).await, "OK");
            assert_eq!(client.ask(&format!("AUTH u{n} pw{n}")).await, "OK");
            assert_eq!(admin.ask(&format!("ACL SETUSER u{n} ~orders")).await, "OK");
            assert!(other_admin.ask(&format!("ACL GETUSER u{n}")).await.contains("~orders"));
            assert_eq!(admin.ask(&format!("ACL SETUSER u{n} >next")).await, "OK");
            assert_eq!(other_admin.ask(&format!("ACL SETUSER u{n} <next")).await, "OK");
        }
    });
}

#[test]
fn a_follower_knows_a_permission_that_was_just_added() {
    let cluster = Cluster::start(3, with_resp);
    let (leader, follower) = leader_and_follower(&cluster);
    run(async {
        let (mut admin, mut client) = (Redis::connect(&cluster, leader), Redis::connect(&cluster, follower));
        assert_eq!(admin.ask("ACL SETUSER ada on >pw ~first +xadd").await, "OK");
        assert_eq!(client.ask("AUTH ada pw").await, "OK");
        for n in 1..=15 {
            assert_eq!(admin.ask(&format!("ACL SETUSER ada ~s{n}")).await, "OK");
            let lines = [format!("XADD first {n} a b"), format!("XADD s{n} 1 a b"), "XADD other 1 a b".to_owned()];
            let replies = client.ask_all(&lines.each_ref().map(String::as_str)).await;
            assert_eq!(replies, [&format!("\"{n}-0\""), "\"1-0\"", "-NOPERM No permissions to access a key"]);
        }
        // With an update for each of them, the test would exceed its time limit.
        let refused = client.ask_all(&vec!["PING"; 30_000]).await;
        assert!(refused.iter().all(|reply| reply.starts_with("-NOPERM")));
    });
}

#[test]
fn a_node_without_a_leader_decides_by_the_users_that_it_knows() {
    let mut cluster = Cluster::start(3, |config| {
        with_resp(config);
        with_lasting_connections(config);
    });
    let (leader, follower) = leader_and_follower(&cluster);
    run(async { assert_eq!(Redis::connect(&cluster, follower).ask("ACL SETUSER ada on >pw +ping").await, "OK") });
    cluster.kill(leader);
    cluster.kill(6 - leader - follower);
    run(async {
        let mut client = Redis::connect(&cluster, follower);
        // If each of them waited for a leader, the test would exceed its time limit.
        for _ in 0..100 {
            assert_eq!(client.ask("AUTH ada former").await, WRONG);
        }
        assert_eq!(client.ask("AUTH ada pw").await, "OK", "an outdated password does not lock out the right one");
        assert!(client.ask("XLEN orders").await.starts_with("-NOPERM"));
        assert_eq!(client.ask("PING").await, "PONG");
    });
}

#[test]
fn the_connections_of_a_deleted_user_are_closed_on_every_node() {
    let cluster = Cluster::start(3, with_resp);
    let (leader, _) = leader_and_follower(&cluster);
    run(async {
        let log_in = async |node: u64, user: &str| {
            let mut client = Redis::connect(&cluster, node);
            assert_eq!(client.ask(&format!("AUTH {user} pw")).await, "OK");
            client
        };
        let mut admin = Redis::connect(&cluster, leader);
        let lines = ["ACL SETUSER ada on >pw ~* +@all", "ACL SETUSER bob on >pw +@all", "XGROUP CREATE s g 0 MKSTREAM"];
        assert_eq!(admin.ask_all(&lines).await, ["OK"; 3]);
        let (mut closed, mut open) = (Vec::new(), Vec::new());
        for node in 1..=3 {
            for line in ["XREAD BLOCK 0 STREAMS s $", "XREADGROUP GROUP g c BLOCK 0 STREAMS s >"] {
                let mut client = log_in(node, "ada").await;
                client.send_lines(&[line]).await;
                closed.push(client);
            }
            closed.push(log_in(node, "ada").await);
            let mut bob = log_in(node, "bob").await;
            blocked(&mut bob, 2).await;
            open.push(bob);
        }
        // A new user with the same name is another user.
        let mut ada = log_in(leader, "ada").await;
        assert_eq!(ada.ask_all(&["ACL DELUSER ada", "PING"]).await, [":1", "closed"], "as in Redis");
        assert_eq!(admin.ask("ACL SETUSER ada on >pw ~* +@all").await, "OK");
        for mut client in closed {
            assert_eq!(client.reply().await, "closed");
        }
        open.push(log_in(leader % 3 + 1, "ada").await);
        for mut client in open {
            assert_eq!(client.ask("PING").await, "PONG");
        }
    });
}

#[test]
fn rules_that_were_written_for_redis_are_accepted() {
    const EXPORTER: &str = "-@all +@connection +memory -readonly +strlen +config|get +xinfo +pfcount -quit +zcard +type +xlen \
        -readwrite -command +client -wait +scard +llen +hlen +get +eval +slowlog +cluster|info +cluster|slots +cluster|nodes \
        -hello -echo +info +latency +scan -reset -auth -asking";
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        for (line, expected) in [
            (&*format!("ACL SETUSER exporter on >pw ~* {EXPORTER}"), "OK"),
            ("ACL DRYRUN exporter XINFO STREAM orders", "OK"),
            ("ACL DRYRUN exporter XADD orders * a b", "\"User exporter has no permissions"),
            ("ACL SETUSER hardened on >pw ~* +@all -debug -shutdown", "OK"),
            ("ACL DRYRUN hardened XADD orders * a b", "OK"),
            ("ACL SETUSER hardened -flushal", "-ERR Error in ACL SETUSER modifier '-flushal': Unknown command"),
            ("ACL SETUSER probe on >pw ~a +select|0 +info|persistence +xlen|a +xlen|b", "OK"),
            ("AUTH probe pw", "OK"),
            ("SELECT 0", "OK"),
            ("SELECT 1", "-NOPERM User probe has no permissions to run the 'select' command"),
            ("INFO PERSISTENCE", "\""),
            ("INFO", "-NOPERM"),
            ("XLEN a", ":0"),
            ("XLEN b", "-NOPERM No permissions to access a key"),
        ] {
            let reply = client.ask(line).await;
            assert!(reply.starts_with(expected), "{line}: {reply}");
        }
    });
}

#[test]
fn the_example_user_of_the_documentation_serves_programs_and_nothing_else() {
    let page = include_str!("../../../docs/operations/security.md").replace("\\\n  ", "");
    let command = page.lines().find_map(|line| line.split_once("users set --add-password-file shop-password "));
    let name_and_rules = command.expect("the example").1.replace('\'', "");
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut admin = Redis::connect(&cluster, 1);
        assert_eq!(admin.ask(&format!("ACL SETUSER {name_and_rules} >pw")).await, "OK");
        let mut shop = Redis::connect(&cluster, 1);
        // What redis-py and ioredis send after they have connected, and a consumer's work.
        for line in [
            "HELLO 2 AUTH shop pw",
            "CLIENT SETINFO LIB-NAME redis-py",
            "CLIENT SETNAME worker",
            "INFO",
            "PING",
            "XGROUP CREATE orders:eu billing 0 MKSTREAM",
            "WATCH orders:eu",
        ] {
            let reply = shop.ask(line).await;
            assert!(!reply.starts_with('-'), "{line}: {reply}");
        }
        let pipeline = shop.ask_all(&["MULTI", "XADD orders:eu 1 a b", "XADD orders:eu 2 a b", "EXEC"]).await;
        assert_eq!(pipeline, ["OK", "QUEUED", "QUEUED", r#"["1-0" "2-0"]"#]);
        assert!(shop.ask("XREADGROUP GROUP billing c STREAMS orders:eu >").await.contains("2-0"));
        assert_eq!(shop.ask("XACK orders:eu billing 1 2").await, ":2");
        for line in
            ["CLIENT KILL USER default", "CLIENT LIST", "CLIENT UNBLOCK 1", "FLUSHALL", "ACL LIST", "XLEN salaries"]
        {
            let reply = shop.ask(line).await;
            assert!(reply.starts_with("-NOPERM"), "{line}: {reply}");
        }
        assert_eq!(admin.ask("PING").await, "PONG");
        let grpc = Client::connect(cluster.client_options([1]).with_user("shop", "pw")).expect("valid options");
        grpc.append(Append::to("orders:eu").field("a", "b")).await.expect("permitted");
    });
}

#[test]
fn a_follower_knows_the_latest_users_over_grpc() {
    let cluster = Cluster::start(3, |_| {});
    let (leader, follower) = leader_and_follower(&cluster);
    run(async {
        let admin = cluster.client([leader]);
        for n in 0..10 {
            let (name, stream) = (format!("u{n}"), format!("s{n}"));
            let user =
                Client::connect(cluster.client_options([follower]).with_user(&name, "pw")).expect("valid options");
            // The stream does not exist, which only a user with all three permissions learns.
            for (rule, expected) in [
                (">pw", ErrorReason::PermissionDenied),
                ("+xinfo", ErrorReason::PermissionDenied),
                (&format!("~{stream}"), ErrorReason::StreamNotFound),
                ("-xinfo", ErrorReason::PermissionDenied),
                ("+xinfo", ErrorReason::StreamNotFound),
            ] {
                admin.set_user(&name, ["on", rule]).await.expect("changed");
                let reason = user.get_stream(&*stream).await.expect_err("no stream").reason();
                assert_eq!(reason, Some(expected), "{name} after {rule}");
            }
        }
    });
}

#[test]
fn waiting_grpc_reads_of_a_deleted_user_end() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut admin = Redis::connect(&cluster, 1);
        assert_eq!(
            admin.ask_all(&["ACL SETUSER ada on >pw ~* +@all", "XGROUP CREATE s g 0 MKSTREAM"]).await,
            ["OK"; 2]
        );
        let ada = Client::connect(cluster.client_options([1]).with_user("ada", "pw")).expect("valid options");
        let hour = Duration::from_secs(3_600);
        let delete = async {
            while cluster.server(1).replica().watch().places_taken() < 2 {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            assert_eq!(admin.ask("ACL DELUSER ada").await, ":1");
        };
        let read = ada.read(Read::new().new_entries("s").wait(hour));
        let read_group = ada.read_group(ReadGroup::new("g", "c").new_entries("s").wait(hour));
        let (read, read_group, ()) = tokio::join!(read, read_group, delete);
        let reasons = [read.expect_err("ended").reason(), read_group.expect_err("ended").reason()];
        assert_eq!(reasons, [Some(ErrorReason::Unauthenticated); 2]);
    });
}

#[test]
fn the_pages_of_streams_name_only_those_that_the_user_may_read() {
    let cluster = Cluster::start(1, |_| {});
    run(async {
        let admin = cluster.client([1]);
        for stream in ["a-other", "b-own", "c-other", "d-other", "e-own", "f-other"] {
            admin.append(Append::to(stream).field("a", "b")).await.expect("appended");
        }
        admin.set_user("ada", ["on", ">pw", "~*-own", "+scan"]).await.expect("created");
        let ada = Client::connect(cluster.client_options([1]).with_user("ada", "pw")).expect("valid options");
        for (token, stream, next_token) in [("", "b-own", "b-own"), ("b-own", "e-own", "")] {
            let request = ListStreamsRequest { page_size: 1, page_token: token.into(), ..Default::default() };
            let page = ada.call(request).await.expect("listed");
            let streams: Vec<_> = page.streams.iter().map(|it| (&*it.stream, it.length)).collect();
            assert_eq!((streams, &*page.next_page_token), (vec![(stream, 1)], next_token));
        }
    });
}
