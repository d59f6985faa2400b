//! The RESP server of one node, compared byte for byte where it matters.

use std::time::Duration;

use super::support::{Redis, request, with_resp};
use crate::support::{Cluster, run};

#[test]
fn a_group_is_read_and_acknowledged_in_both_versions_of_the_protocol() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut two = Redis::connect(&cluster, 1);
        assert_eq!(two.ask("XADD s 1-1 a b").await, r#""1-1""#);
        assert_eq!(two.ask("XADD s 2-* c d e f").await, r#""2-0""#);
        assert_eq!(two.ask("XGROUP CREATE s g 0").await, "OK");
        let read = r#"[["s" [["1-1" ["a" "b"]]]]]"#;
        assert_eq!(two.ask("XREADGROUP GROUP g alice COUNT 1 STREAMS s >").await, read);
        assert_eq!(two.ask("XREADGROUP GROUP g alice STREAMS s 0").await, read);
        assert_eq!(two.ask("XREADGROUP GROUP g bob STREAMS s 0").await, r#"[["s" []]]"#);
        assert_eq!(two.ask("XPENDING s g").await, r#"[:1 "1-1" "1-1" [["alice" "1"]]]"#);
        assert_eq!(two.ask("XREAD STREAMS s 2").await, "nil[]");
        assert_eq!(
            two.ask("XADD s 1-1 a b").await,
            "-ERR The ID specified in XADD is equal or smaller than the target stream top item"
        );
        assert_eq!(two.ask("XADD none NOMKSTREAM * a b").await, "nil[]".replace("[]", ""));

        let mut three = Redis::connect(&cluster, 1);
        let hello = three.ask("HELLO 3 SETNAME worker").await;
        assert!(hello.starts_with(r#"{"server": "redis", "version": "#) && hello.contains(r#""proto": :3"#), "{hello}");
        assert_eq!(three.ask("CLIENT GETNAME").await, r#""worker""#);
        assert_eq!(three.ask("XREADGROUP GROUP g bob STREAMS s >").await, r#"{"s": [["2-0" ["c" "d" "e" "f"]]]}"#);
        assert_eq!(three.ask("XREAD STREAMS s 2").await, "_");
        assert_eq!(three.ask("XACK s g 1-1 2-0 9-9").await, ":2");
        assert_eq!(three.ask("XPENDING s g").await, "[:0 _ _ _]");
        let groups = three.ask("XINFO GROUPS s").await;
        let expected = r#"[{"name": "g", "consumers": :2, "pending": :0, "last-delivered-id": "2-0", "entries-read": :2, "lag": :0}]"#;
        assert_eq!(groups, expected);
        assert_eq!(three.ask("RESET").await, "RESET");
        assert_eq!(three.ask("XREAD STREAMS s 2").await, "nil[]", "the first version again");
        assert_eq!(three.ask("HELLO 4").await, "-NOPROTO unsupported protocol version");
        assert_eq!(three.ask("QUIT").await, "OK");
        assert_eq!(three.reply().await, "closed");
    });
}

#[test]
fn writes_of_a_pipeline_share_a_log_entry_and_are_answered_in_order() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask("XADD s 1 a b").await;
        let before = cluster.status(1).last_log_index;
        let mut lines: Vec<String> = (2..=200).map(|n| format!("XADD s {n} a b")).collect();
        lines[99] = "XADD s 1 a b".into();
        lines[149] = "XADD s".into();
        let replies = client.ask_all(&lines.iter().map(String::as_str).collect::<Vec<_>>()).await;
        for (n, reply) in (2..).zip(&replies) {
            match n {
                101 => assert!(reply.starts_with("-ERR The ID specified in XADD is equal or smaller"), "{reply}"),
                151 => assert_eq!(reply, "-ERR wrong number of arguments for 'xadd' command"),
                n => assert_eq!(*reply, format!("\"{n}-0\"")),
            }
        }
        let entries = cluster.status(1).last_log_index - before;
        assert!(entries <= 3, "{entries} entries of the log for one pipeline");
        let replies = client.ask_all(&["XADD s 300 a b", "XLEN s", "XADD s 301 a b", "XLEN s", "PING"]).await;
        assert_eq!(replies, ["\"300-0\"", ":199", "\"301-0\"", ":200", "PONG"], "each sees what stands before it");
    });
}

#[test]
fn a_protocol_error_closes_the_connection_and_changes_nothing() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let big = b"*3\r\n$4\r\nXADD\r\n$1\r\ns\r\n$1073741824\r\n".as_slice();
        for (bytes, expected) in [
            (big, "-ERR Protocol error: invalid bulk length"),
            (b"*99999999\r\n", "-ERR Protocol error: invalid multibulk length"),
            (b"*1\r\n+PING\r\n", "-ERR Protocol error: expected '$', got '+'"),
            (b"GET \"a\r\n", "-ERR Protocol error: unbalanced quotes in request"),
        ] {
            let mut client = Redis::connect(&cluster, 1);
            client.send(b"PING\r\n").await;
            client.send(bytes).await;
            assert_eq!(client.reply().await, "PONG", "what came before it is answered");
            assert_eq!(client.reply().await, expected);
            assert_eq!(client.reply().await, "closed");
        }
        let mut client = Redis::connect(&cluster, 1);
        let large = "x".repeat((1 << 20) + 1);
        client.send(&request(&["XADD", "s", "*", "a", &large])).await;
        assert_eq!(client.reply().await, "-ERR an entry may have 1048576 bytes at most");
        assert_eq!(client.ask("DBSIZE").await, ":0");
        client.send(&request(&[&b"XADD"[..], &[0xff; 1_025], b"*", b"a", b"b"])).await;
        assert!(client.reply().await.contains("1024"));
    });
}

#[test]
fn connections_above_the_limit_get_an_error() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.resp.connections_max = 2;
    });
    run(async {
        let mut clients = [Redis::connect(&cluster, 1), Redis::connect(&cluster, 1)];
        for client in &mut clients {
            assert_eq!(client.ask("PING").await, "PONG");
        }
        assert_eq!(Redis::connect(&cluster, 1).reply().await, "-ERR max number of clients reached");
        assert_eq!(clients[0].ask("QUIT").await, "OK");
        assert_eq!(clients[0].reply().await, "closed");
        let mut next = Redis::connect(&cluster, 1);
        assert_eq!(next.ask("PING").await, "PONG", "there is room again");
    });
}

#[test]
fn long_ranges_are_answered_whole_or_refused() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.limits.response_bytes_max = 10_000;
    });
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let value = "x".repeat(100);
        let lines: Vec<String> = (1..=1_500).map(|n| format!("XADD s {n} a {value}")).collect();
        for lines in lines.chunks(250) {
            client.ask_all(&lines.iter().map(String::as_str).collect::<Vec<_>>()).await;
        }
        let ids = |reply: &str| reply.matches("-0\"").count();
        assert_eq!(ids(&client.ask("XRANGE s - +").await), 1_500, "more than a page, and than a page's bytes");
        assert_eq!(ids(&client.ask("XRANGE s - + COUNT 1234").await), 1_234);
        let reversed = client.ask("XREVRANGE s + - COUNT 1100").await;
        assert!(reversed.starts_with(r#"[["1500-0""#) && ids(&reversed) == 1_100);
        let large = format!("XADD s * a {}", "x".repeat(500_000));
        client.ask_all(&[&large, &large, "CONFIG SET reply-max-bytes 1mb"]).await;
        assert!(client.ask("XRANGE s - +").await.ends_with("CONFIG SET reply-max-bytes"));
        let replies = client.ask_all(&["MULTI", "XRANGE s - + COUNT 5", "XRANGE s - +", "EXEC"]).await;
        assert!(replies[3].starts_with("-EXECABORT") && replies[3].ends_with("CONFIG SET reply-max-bytes"));
        assert_eq!(ids(&client.ask_all(&["MULTI", "XRANGE s - + COUNT 5", "EXEC"]).await[2]), 5);
    });
}

#[test]
fn a_client_that_does_not_read_is_closed_before_others_lack_memory() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.resp.clients_bytes_max = 2_500_000;
    });
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let value = "x".repeat(10_000);
        for n in 1..=100 {
            client.ask(&format!("XADD s {n} a {value}")).await;
        }
        // Each gets a reply of 1 MB and does not read it.
        let mut slow = Vec::new();
        for _ in 0..5 {
            let mut one = Redis::connect(&cluster, 1);
            // From now on it counts as connected.
            assert_eq!(one.ask("PING").await, "PONG");
            one.send_lines(&["XRANGE s - +"]).await;
            slow.push(one);
        }
        // A connection holds the commands that it has queued.
        let mut queues = Redis::connect(&cluster, 1);
        assert_eq!(queues.ask("MULTI").await, "OK");
        assert_eq!(queues.ask(&format!("XADD s * a {value}")).await, "QUEUED");
        // A client that reads before three are closed would free its memory for the next one.
        while !client.ask("INFO clients").await.contains("connected_clients:4\\r") {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert!(queues.ask("EXEC").await.starts_with('['), "it holds less");
        let mut whole = 0;
        for mut one in slow {
            whole += usize::from(one.reply().await != "closed");
        }
        assert_eq!(whole, 2);
        let memory = client.ask("INFO memory").await;
        let held = memory.split("mem_clients_normal:").nth(1).and_then(|rest| rest.split('\\').next());
        let held: usize = held.and_then(|held| held.parse().ok()).expect("a number");
        assert!(held < 20_000, "what is gone is still counted: {held}");
    });
}

#[test]
fn commands_have_documentation_for_interactive_clients() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        assert_eq!(
            client.ask("COMMAND GETKEYS XREADGROUP GROUP STREAMS STREAMS STREAMS a b 0 0").await,
            r#"["a" "b"]"#
        );
        let docs = client.ask("COMMAND DOCS XLEN").await;
        assert_eq!(
            docs,
            r#"["xlen" ["summary" "Returns the number of entries." "since" "5.0.0" "group" "stream" "arguments" [["name" "key" "type" "key" "display_text" "key" "key_spec_index" :0]]]]"#
        );
        let count = r#"["name" "count" "type" "integer" "display_text" "count" "token" "COUNT" "flags" [optional]]"#;
        assert!(client.ask("COMMAND DOCS XRANGE").await.contains(count));
        for container in ["CLIENT", "COMMAND", "CONFIG", "FUNCTION", "OBJECT", "SCRIPT", "XGROUP", "XINFO"] {
            let help = client.ask(&format!("{container} HELP")).await;
            let first = format!("[{container} <subcommand> [<arg> [value] [opt] ...]. Subcommands are: ");
            assert!(help.starts_with(&first) && help.ends_with(" HELP     Prints this help.]"), "{help}");
        }
        assert!(client.ask("CONFIG HELP").await.contains(" SET <parameter> <value> [<parameter> <value> ...]     "));
        assert_eq!(client.ask("CONFIG HELP x").await, "-ERR wrong number of arguments for 'config|help' command");
    });
}

#[test]
fn statistics_count_from_their_reset() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let replies = client.ask_all(&["PING", "NOPE", "INFO stats", "CONFIG RESETSTAT", "INFO stats"]).await;
        let stats = |connections: u32, commands: u32, errors: u32| {
            format!(
                "# Stats\\r\\ntotal_connections_received:{connections}\\r\\ntotal_commands_processed:{commands}\\r\\n\
                 total_error_replies:{errors}\\r\\nrejected_connections:0\\r\\n"
            )
        };
        assert!(replies[2].contains(&stats(1, 3, 1)), "{}", replies[2]);
        assert!(replies[4].contains(&stats(0, 1, 0)), "{}", replies[4]);
    });
}

#[test]
fn streams_are_trimmed_by_nodes_of_the_size_that_was_set() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let lines: Vec<String> = (1..=102).map(|n| format!("XADD s {n} a b")).collect();
        client.ask_all(&lines.iter().map(String::as_str).collect::<Vec<_>>()).await;
        assert!(client.ask("XINFO STREAM s").await.contains(r#""radix-tree-keys" :2 "radix-tree-nodes" :3"#));
        for (line, expected) in [
            ("XTRIM s MAXLEN ~ 55", ":0"),
            ("CONFIG SET stream-node-max-entries 10", "OK"),
            ("XADD s MAXLEN ~ 55 LIMIT 30 103 a b", r#""103-0""#),
            ("XLEN s", ":73"),
            ("XTRIM s MAXLEN ~ 55", ":10"),
            ("CONFIG SET stream-node-max-entries 1", "OK"),
            ("XTRIM s MAXLEN ~ 2", ":61"),
            ("XTRIM s MINID ~ 103", ":1"),
            ("CONFIG SET stream-node-max-entries 100", "OK"),
            ("XTRIM s MAXLEN ~ 0 LIMIT 0", ":1"),
        ] {
            assert_eq!(client.ask(line).await, expected, "{line}");
        }
        client.ask("CONFIG SET stream-node-max-entries 1").await;
        // A pipeline is parsed before any of its commands is executed.
        let lines: Vec<String> = (1..=50).map(|n| format!("XADD t MAXLEN ~ 7 {n} a b")).collect();
        client.ask_all(&lines.iter().map(String::as_str).collect::<Vec<_>>()).await;
        assert_eq!(client.ask("XLEN t").await, ":7");
    });
}

/// The replies are those of Redis 8.8.
#[test]
fn limit_counts_whole_nodes() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let mut check = async |node_entries: u32, length: u32, trims: &[(&str, u32)]| {
            let mut lines = vec!["DEL s".to_owned(), format!("CONFIG SET stream-node-max-entries {node_entries}")];
            lines.extend((1..=length).map(|n| format!("XADD s {n} f v")));
            lines.extend(trims.iter().map(|(trim, _)| format!("XTRIM s {trim}")));
            let replies = client.ask_all(&lines.iter().map(String::as_str).collect::<Vec<_>>()).await;
            let expected: Vec<_> = trims.iter().map(|(_, trimmed)| format!(":{trimmed}")).collect();
            assert_eq!(replies[replies.len() - trims.len()..], expected, "{trims:?}");
        };
        let by_id = [
            ("MINID ~ 56 LIMIT 30", 30),
            ("MINID ~ 56 LIMIT 15", 10),
            ("MINID ~ 56 LIMIT 5", 0),
            ("MINID ~ 56", 10),
            ("MINID ~ 60", 0),
            ("MINID ~ 61", 10),
        ];
        check(10, 100, &by_id).await;
        let with_references = [
            ("MAXLEN ~ 45 LIMIT 25 DELREF", 20),
            ("MAXLEN ~ 45 LIMIT 5 DELREF", 0),
            ("MAXLEN ~ 45 DELREF", 35),
            ("MINID ~ 75 ACKED", 19),
        ];
        check(10, 100, &with_references).await;
        check(100, 250, &[("MAXLEN ~ 200 DELREF", 50), ("MAXLEN ~ 120 DELREF LIMIT 20", 0)]).await;
        check(1, 150, &[("MINID ~ 999", 100), ("MINID ~ 999 LIMIT 0", 50)]).await;
        check(120, 250, &[("MAXLEN ~ 0 LIMIT 110", 0), ("MAXLEN ~ 0 LIMIT 130", 120)]).await;
    });
}

#[test]
fn new_streams_get_the_idempotency_settings_of_the_node_that_creates_them() {
    let cluster = Cluster::start(3, with_resp);
    run(async {
        let (mut client, mut other) = (Redis::connect(&cluster, 2), Redis::connect(&cluster, 3));
        // The leader omits the settings until every member has sent its feature level.
        for node in 1..=3 {
            assert_eq!(Redis::connect(&cluster, node).ask("DEL old").await, ":0");
        }
        assert_eq!(client.ask("XADD old 1 f v").await, r#""1-0""#);
        assert_eq!(client.ask("CONFIG SET stream-idmp-duration 5000 stream-idmp-maxsize 1").await, "OK");
        assert_eq!(
            client.ask("CONFIG GET stream-idmp-*").await,
            r#"["stream-idmp-duration" "5000" "stream-idmp-maxsize" "1"]"#
        );
        client
            .ask_all(&["XADD old 2 f v", "XADD added 1 f v", "MULTI", "XGROUP CREATE grouped g 0 MKSTREAM", "EXEC"])
            .await;
        other.ask("XADD elsewhere 1 f v").await;
        for (stream, duration, keys) in
            [("old", 100, 10_000), ("added", 5000, 1), ("grouped", 5000, 1), ("elsewhere", 100, 10_000)]
        {
            let info = other.ask(&format!("XINFO STREAM {stream}")).await;
            assert!(
                info.contains(&format!(r#""idmp-duration" :{duration} "idmp-maxsize" :{keys} "#)),
                "{stream}: {info}"
            );
        }
        let ids = client
            .ask_all(&[
                "XADD keyed IDMP p 1 * f v",
                "XADD keyed IDMP p 1 * f v",
                "XADD keyed IDMP p 2 * f v",
                "XADD keyed IDMP p 1 * f v",
            ])
            .await;
        assert!(ids[0] == ids[1] && ids[0] != ids[3], "only the last key is kept: {ids:?}");
    });
}

#[test]
fn an_idempotency_id_may_have_64_kib() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let mut add = async |id: &str| {
            client.send(&request(&["XADD", "s", "IDMP", id, id, "*", "a", "b"])).await;
            client.reply().await
        };
        let (long, other) = ("x".repeat(65_536), "x".repeat(65_535));
        let first = add(&long).await;
        assert!(first.ends_with("-0\""), "{first}");
        assert_eq!(add(&long).await, first);
        assert_ne!(add(&other).await, first);
        assert_eq!(add(&"x".repeat(65_537)).await, "-ERR a name of 65537 bytes is longer than 65536");
    });
}

#[test]
fn commands_on_keys_and_on_the_server_apply_to_streams() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        for name in ["a", "b", "ab"] {
            client.ask(&format!("XADD {name} * f v")).await;
        }
        for (line, expected) in [
            ("EXISTS a a b none", ":3"),
            ("TYPE a", "stream"),
            ("TYPE none", "none"),
            ("OBJECT ENCODING a", r#""stream""#),
            ("OBJECT ENCODING none", "nil"),
            ("KEYS a*", r#"["a" "ab"]"#),
            ("SCAN 0 COUNT 2", r#"["3" ["a" "b"]]"#),
            ("SCAN 3 COUNT 2", r#"["0" ["ab"]]"#),
            ("SCAN 0 TYPE hash", r#"["0" []]"#),
            ("DBSIZE", ":3"),
            ("DEL a a none", ":1"),
            ("UNLINK none", ":0"),
            ("RENAME b c", "OK"),
            ("FLUSHALL ASYNC", "OK"),
            ("FLUSHDB NOW", "-ERR syntax error"),
            ("DBSIZE", ":0"),
            ("SELECT 0", "OK"),
            ("SELECT 16", "-ERR DB index is out of range"),
            ("CONFIG GET appendfsync", r#"["appendfsync" "always"]"#),
            (
                "CONFIG SET appendfsync no",
                "-ERR CONFIG SET failed (possibly related to argument 'appendfsync') - can't set immutable config",
            ),
            ("CONFIG RESETSTAT", "OK"),
            ("FUNCTION FLUSH", "OK"),
            ("SCRIPT FLUSH", "OK"),
            ("COMMAND GETKEYS XREAD STREAMS a b 0 0", r#"["a" "b"]"#),
            ("WAIT 0 100", ":0"),
            ("WAITAOF 1 0 100", "[:1 :0]"),
            ("SORT a", "-ERR unknown command 'SORT', with args beginning with: 'a' "),
        ] {
            assert_eq!(client.ask(line).await, expected, "{line}");
        }
        assert!(client.ask("INFO server").await.contains("redis_version:"));
        assert!(!client.ask("INFO clients").await.contains("redis_version:"));
        // Without replies, the commands are executed all the same.
        client.send_lines(&["CLIENT REPLY OFF", "XADD quiet 1 a b", "CLIENT REPLY ON"]).await;
        assert_eq!(client.reply().await, "OK");
        client.send_lines(&["CLIENT REPLY SKIP", "XADD quiet 2 a b", "XLEN quiet"]).await;
        assert_eq!(client.reply().await, ":2");
    });
}

/// Sends the line for each number from 1 to `count`, in pipelines. None may be refused.
async fn repeat(client: &mut Redis, count: usize, line: impl Fn(usize) -> String) {
    let lines: Vec<String> = (1..=count).map(line).collect();
    for some in lines.chunks(500) {
        let replies = client.ask_all(&some.iter().map(String::as_str).collect::<Vec<_>>()).await;
        assert!(!replies.iter().any(|reply| reply.starts_with('-')), "{}", replies[0]);
    }
}

/// Appends entries 1-0 to `count`-0.
async fn fill(client: &mut Redis, stream: &str, count: usize) {
    repeat(client, count, |n| format!("XADD {stream} {n} a b")).await;
}

/// The number of entries in a reply, and the last one.
fn entries(reply: &str) -> (usize, String) {
    let ids = reply.match_indices(r#"" ["a" "b"]]"#).map(|(end, _)| &reply[..end]);
    let last = ids.clone().last().and_then(|until| until.rsplit('"').next()).unwrap_or(reply);
    (ids.count(), last.to_owned())
}

#[test]
fn requests_above_the_limits_of_one_command_are_completed() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        const ALL: usize = 10_300;
        let mut client = Redis::connect(&cluster, 1);
        fill(&mut client, "s", ALL).await;
        client.ask("XADD t 1 a b").await;
        client.ask("XGROUP CREATE s g 0").await;
        for (line, count, last) in [
            ("XREAD STREAMS s t 0 0", ALL + 1, "1-0"),
            ("XREAD COUNT 10200 STREAMS s t 0 0", 10_201, "1-0"),
            ("XREAD COUNT 10200 STREAMS s 0", 10_200, "10200-0"),
            ("XREAD MAXCOUNT 10250 STREAMS s t 0 0", 10_250, "10250-0"),
            // An entry has 5 bytes.
            ("XREAD COUNT 20000 MAXSIZE 60 STREAMS s 10", 12, "22-0"),
            ("XREAD COUNT 1 STREAMS s 10299", 1, "10300-0"),
            ("XREAD COUNT 1 STREAMS s 10300", 0, "nil[]"),
            ("XREADGROUP GROUP g c COUNT 10100 STREAMS s >", 10_100, "10100-0"),
            ("XREADGROUP GROUP g c COUNT 20000 STREAMS s >", 200, "10300-0"),
            ("XREADGROUP GROUP g c COUNT 20000 STREAMS s >", 0, "nil[]"),
            ("XREADGROUP GROUP g c COUNT 10250 STREAMS s 0", 10_250, "10250-0"),
            // Without COUNT, the limit of one command applies.
            ("XREADGROUP GROUP g c STREAMS s 0", 10_000, "10000-0"),
        ] {
            assert_eq!(entries(&client.ask(line).await), (count, last.to_owned()), "{line}");
        }
        let replies = client.ask_all(&["MULTI", "XREAD STREAMS s 0", "XREAD COUNT 5 STREAMS s 0", "EXEC"]).await;
        assert_eq!(entries(&replies[3]), (ALL + 5, "5-0".into()));
        let replies = client.ask_all(&["MULTI", "XREAD COUNT 5 STREAMS s 0", "EXEC"]).await;
        assert_eq!(entries(&replies[2]), (5, "5-0".into()));
        for (line, rows, last) in [
            ("XPENDING s g - + 20000", ALL, r#"["10300-0" "c""#),
            ("XPENDING s g - + 10200", 10_200, r#"["10200-0" "c""#),
            ("XPENDING s g 5 + 20000 c", ALL - 4, r#"["10300-0" "c""#),
            ("XPENDING s g - + 10000", 10_000, r#"["10000-0" "c""#),
        ] {
            let reply = client.ask(line).await;
            assert_eq!(reply.matches(r#""c""#).count(), rows, "{line}");
            assert!(reply.rfind("[\"").is_some_and(|row| reply[row..].starts_with(last)), "{line}");
        }
        let replies = client.ask_all(&["MULTI", "XPENDING s g - + 20000", "XPENDING s g - + 10", "EXEC"]).await;
        assert_eq!(replies[3].matches(r#""c""#).count(), ALL + 10);
        let replies = client.ask_all(&["MULTI", "XPENDING s g - + 10", "EXEC"]).await;
        assert_eq!(replies[2].matches(r#""c""#).count(), 10);

        let ids = (1..=ALL).map(|n| n.to_string()).collect::<Vec<_>>().join(" ");
        let index = || cluster.status(1).applied_index;
        for (line, expected) in [
            (format!("XNACK s g FAIL IDS {} {ids} {ids}", 2 * ALL), 2 * ALL),
            (format!("XCLAIM s g d 0 {ids} JUSTID"), ALL),
            (format!("XACK s g {ids} 1 2 3"), ALL),
            (format!("XACK s g {ids}"), 0),
            (format!("XDEL s {ids}"), ALL),
        ] {
            let before = index();
            let reply = client.ask(&line).await;
            let found = match line.starts_with("XCLAIM") {
                true => reply.matches("-0\"").count(),
                false => reply[1..].parse().expect("a number"),
            };
            assert_eq!(found, expected, "{}", &line[..20]);
            assert!(before + 2 <= index(), "no entry of the log names more than 10,000 ids");
        }
        assert_eq!(client.ask("XDELEX s IDS 1 1").await, "[:-1]");
        let reply = client.ask(&format!("XDELEX s IDS {ALL} {ids}")).await;
        assert_eq!(reply.matches(":-1").count(), ALL);
        assert_eq!(client.ask("XLEN s").await, ":0");
    });
}

#[test]
fn long_lists_are_shown_in_full() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        const ALL: usize = 10_300;
        let mut client = Redis::connect(&cluster, 1);
        client.ask("XGROUP CREATE s g 0 MKSTREAM").await;
        repeat(&mut client, ALL, |n| format!("XGROUP CREATECONSUMER s g consumer{n}")).await;
        repeat(&mut client, ALL, |n| format!("XGROUP CREATE s group{n} 0")).await;
        for (line, name, rows) in [("XINFO CONSUMERS s g", "\"consumer", ALL), ("XINFO GROUPS s", "\"group", ALL)] {
            let reply = client.ask(line).await;
            let names: std::collections::BTreeSet<&str> =
                reply.match_indices(name).map(|(start, _)| reply[start..].split('"').nth(1).expect("a name")).collect();
            assert_eq!(names.len(), rows, "{line}");
        }
    });
}

#[test]
fn slow_commands_are_listed() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        for (line, expected) in [
            ("CONFIG GET slowlog-*", r#"["slowlog-log-slower-than" "100000" "slowlog-max-len" "128"]"#),
            (
                "CONFIG SET slowlog-log-slower-than x",
                "-ERR CONFIG SET failed (possibly related to argument \
              'slowlog-log-slower-than') - argument couldn't be parsed into an integer",
            ),
            ("CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 2", "OK"),
            ("SLOWLOG RESET", "OK"),
            ("CLIENT SETNAME me", "OK"),
            ("XADD s 1 a b", r#""1-0""#),
            ("XLEN s", ":1"),
            // Not listed: these wait, and this one may contain a password.
            ("XREAD BLOCK 1 STREAMS s $", "nil[]"),
            ("AUTH me secret", "-WRONGPASS invalid username-password pair or user is disabled."),
            ("CONFIG SET slowlog-log-slower-than -1", "OK"),
            ("SLOWLOG LEN", ":2"),
            ("SLOWLOG GET -2", "-ERR count should be greater than or equal to -1"),
        ] {
            assert_eq!(client.ask(line).await, expected, "{line}");
        }
        let listed = client.ask("SLOWLOG GET -1").await;
        assert!(listed.contains(r#"["XLEN" "s"]"#) && listed.ends_with(r#""me"]]"#), "{listed}");
        assert!(client.ask("SLOWLOG GET 0").await == "[]");
    });
}

#[test]
fn every_pattern_has_a_limited_length() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        for command in ["KEYS", "CONFIG GET", "COMMAND LIST FILTERBY PATTERN", "FUNCTION LIST LIBRARYNAME"] {
            assert_eq!(client.ask(&format!("{command} {}", "a".repeat(1024))).await, "[]", "{command}");
            let reply = client.ask(&format!("{command} {}", "a".repeat(1025))).await;
            assert_eq!(reply, "-ERR a pattern may have 1024 bytes at most in Millstream", "{command}");
        }
    });
}
