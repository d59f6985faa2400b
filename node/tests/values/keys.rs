//! Values and their keys on all nodes: failovers, expiry, cursors, the limit on memory, and names in gRPC.

use millstream_client::{Append, ErrorReason};

use super::{ask, three_nodes};
use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, run};

#[test]
fn values_and_their_limit_survive_a_failover_and_a_restart() {
    let (mut cluster, leader, [first, second]) = three_nodes();
    let writes = ["SET s v EXAT 4000000000", "HSET h f v", "RPUSH l a b", "SADD m a", "ZADD z 1.5 a"];
    run(async {
        let mut client = Redis::connect(&cluster, first);
        assert_eq!(client.ask_all(&writes).await, ["OK", ":1", ":2", ":1", ":1"]);
        assert_eq!(client.ask("CONFIG SET maxmemory 100").await, "OK");
    });
    let check = |cluster: &Cluster, node| {
        run(async {
            let mut client = Redis::connect(cluster, node);
            let reads = ["EXPIRETIME s", "HGET h f", "LRANGE l 0 -1", "SMEMBERS m", "ZSCORE z a"];
            assert_eq!(client.ask_all(&reads).await, [":4000000000", r#""v""#, r#"["a" "b"]"#, r#"["a"]"#, r#""1.5""#]);
            assert_eq!(client.ask("CONFIG GET maxmemory").await, r#"["maxmemory" "100"]"#);
            assert!(client.ask("SET other v").await.starts_with("-OOM command not allowed"));
            assert!(client.ask("XADD stream * f v").await.starts_with('"'));
        })
    };
    cluster.kill(leader);
    check(&cluster, second);
    cluster.stop(first);
    cluster.kill(second);
    (1..=3).for_each(|id| cluster.boot(id).expect("it starts"));
    cluster.leader();
    cluster.converged();
    (1..=3).for_each(|id| check(&cluster, id));
}

#[test]
fn keys_expire_on_all_nodes_without_being_read() {
    let (cluster, _, [first, second]) = three_nodes();
    run(async {
        let writes = ["SET a v PX 50", "XADD b 1 f v", "PEXPIRE b 50", "SET c v EX 1000"];
        assert_eq!(Redis::connect(&cluster, first).ask_all(&writes).await, ["OK", r#""1-0""#, ":1", "OK"]);
    });
    cluster.eventually("one key", || (ask(&cluster, second, "DBSIZE") == ":1").then_some(()));
    assert_eq!(ask(&cluster, first, "KEYS *"), r#"["c"]"#);
}

#[test]
fn a_cursor_continues_on_another_node() {
    let (cluster, leader, _) = three_nodes();
    let pairs: String = (0..40).map(|number| format!(" key{number} v")).collect();
    assert_eq!(ask(&cluster, leader, &format!("MSET{pairs}")), "OK");
    ask(&cluster, leader, "XADD key40 * f v");
    let (mut cursor, mut keys) = ("0".to_owned(), Vec::new());
    for node in (1..=3).cycle() {
        let reply = ask(&cluster, node, &format!("SCAN {cursor} COUNT 7"));
        let mut words = reply.split('"').skip(1).step_by(2).map(str::to_owned);
        cursor = words.next().expect("a cursor");
        keys.extend(words);
        if cursor == "0" {
            break;
        }
    }
    keys.sort_by_key(|key| (key.len(), key.clone()));
    assert_eq!(keys, (0..=40).map(|number| format!("key{number}")).collect::<Vec<_>>());
}

#[test]
fn grpc_reaches_binary_names_and_other_databases_by_their_text_form() {
    let cluster = Cluster::start(1, with_resp);
    let client = cluster.client([1]);
    run(async {
        client.append(Append::to("millstream://3/a%FF").field("f", "v")).await.expect("appended");
        let mut redis = Redis::connect(&cluster, 1);
        let replies = redis.ask_all(&["SET text v", "XADD plain 1 f v", "SELECT 3", "KEYS *", "XADD b 1 f v"]).await;
        assert_eq!(replies[3], r#"["a\xff"]"#);
        let listed = async |prefix| {
            let page = client.list_streams(prefix, None).await.expect("listed");
            page.streams.into_iter().map(|summary| summary.stream).collect::<Vec<_>>()
        };
        assert_eq!(listed("").await, ["plain", "millstream://3/a%FF", "millstream://3/b"]);
        assert_eq!(listed("millstream://3/").await, ["millstream://3/a%FF", "millstream://3/b"]);
        let error = client.append(Append::to("text").field("f", "v")).await.expect_err("a string");
        assert_eq!(error.reason(), Some(ErrorReason::InvalidArgument));
    });
}
