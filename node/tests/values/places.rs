//! A request has the same reply and the same effect alone, in a pipeline, in MULTI and in a script, and beside a script.

use std::time::{Duration, Instant};

use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng};

use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, TIMEOUT, run};

/// `K` is a key of few, so that types collide. `N` is a small number, `I` an entry id, and `W` one or more words.
const REQUESTS: &str = "\
    SET K N; SET K N NX GET; SET K N PXAT 1; GET K; GETDEL K; APPEND K N; SETRANGE K 9000 N; GETRANGE K N -N; INCRBY K N; MSET K N K N; \
    MGET K K; STRLEN K; DEL K; DEL K K; EXISTS K K; TYPE K; RENAME K K; RENAMENX K K; COPY K K REPLACE; PEXPIREAT K 9999999999999; \
    PEXPIREAT K 1; PEXPIRETIME K; PERSIST K; DBSIZE; HSET K N N; HDEL K W; HGETALL K; HINCRBY K N N; HMGET K W; RPUSH K W; LPUSH K W; \
    LPOP K N; RPOP K; LRANGE K N -N; LTRIM K N -N; LREM K 0 N; LSET K N N; LINSERT K BEFORE N N; LMOVE K K LEFT RIGHT; LMPOP 2 K K LEFT; \
    SADD K W; SREM K W; SMEMBERS K; SMOVE K K N; SINTERSTORE K K K; SUNION K K; ZADD K N N N N; ZADD K GT INCR N N; ZREM K W; \
    ZRANGE K 0 -1 WITHSCORES; ZPOPMIN K N; ZREMRANGEBYSCORE K N N; ZUNIONSTORE K 2 K K; ZRANK K N; XADD K I f N; XADD K MAXLEN N I f N; \
    XADD K N-* f N; XLEN K; XRANGE K - + COUNT N; XREVRANGE K + -; XREAD STREAMS K K 0 I; XDEL K I I; XTRIM K MINID I; \
    XGROUP CREATE K g 0 MKSTREAM; XGROUP SETID K g I; XGROUP DESTROY K g; XREADGROUP GROUP g cN COUNT N STREAMS K >; \
    XREADGROUP GROUP g cN STREAMS K 0; XACK K g I I; XCLAIM K g cN 0 I I; XAUTOCLAIM K g cN 0 0; XPENDING K g; XINFO GROUPS K; \
    XACKDEL K g IDS 1 I; SET K N IFEQ N GET; DELEX K IFNE N; DIGEST K; MSETEX 2 K N K N NX; SETBIT K N 1; BITCOUNT K; \
    BITFIELD K INCRBY u4 N N; HSETEX K PXAT 9999999999999 FIELDS 1 N N; HPEXPIREAT K 1 FIELDS 1 N; HPEXPIRETIME K FIELDS 2 N N; \
    HGETDEL K FIELDS 1 N; KEYS *; XREAD MAXCOUNT N STREAMS K K 0 0; XREAD MAXSIZE N STREAMS K K 0 0; \
    XGROUP POLICY K g LEASE 600000; XGROUP POLICY K g LEASE 600000 ORDERBY f; XTRIM K MAXLEN ~ N; SET K; LPOP K nope";

const NEIGHBOUR: &str = "EVAL return(1) 0";

/// Each place has a database of its own.
struct Places([Redis; 6]);

impl Places {
    async fn connect(cluster: &Cluster) -> Self {
        let mut clients = [(); 6].map(|()| Redis::connect(cluster, 1));
        for (db, client) in clients.iter_mut().enumerate() {
            assert_eq!(client.ask(&format!("SELECT {db}")).await, "OK");
        }
        Self(clients)
    }

    /// Sends the requests in all places, and returns the replies, which must be equal.
    async fn ask(&mut self, requests: &[&str]) -> Vec<String> {
        let [alone, pipeline, multi, script, pipeline_with_script, multi_with_script] = &mut self.0;
        let mut replies = Vec::new();
        for request in requests {
            let reply = alone.ask(request).await;
            // An unknown command or a wrong number of arguments is refused earlier, with other texts.
            if !reply.starts_with("-ERR wrong number") {
                let in_multi = multi.ask_all(&["MULTI", request, "EXEC"]).await.remove(2);
                assert!(in_multi == format!("[{reply}]"), "{request} in MULTI: {in_multi:.200}, alone: {reply:.200}");
                let beside = multi_with_script.ask_all(&["MULTI", request, NEIGHBOUR, "EXEC"]).await.remove(3);
                assert!(
                    beside == format!("[{reply} :1]"),
                    "{request} beside a script: {beside:.200}, alone: {reply:.200}"
                );
                let in_script = script.ask(&format!("EVAL return(redis.pcall(unpack(ARGV))) 0 {request}")).await;
                // Lua has only one kind of null.
                let expected = reply.replace("nil[]", "nil");
                assert!(in_script == expected, "{request} in a script: {in_script:.200}, alone: {reply:.200}");
            }
            replies.push(reply);
        }
        // With the writes around them, the reads are part of a log entry.
        for (client, write) in [(pipeline, "DEL none"), (pipeline_with_script, NEIGHBOUR)] {
            let mut piped = client.ask_all(&[&[write], requests, &[write]].concat()).await.into_iter().skip(1);
            for (request, reply) in requests.iter().zip(&replies) {
                let in_pipeline = piped.next().expect("a reply");
                assert!(in_pipeline == *reply, "{request} after {write}: {in_pipeline:.200}, alone: {reply:.200}");
            }
        }
        replies
    }
}

fn random_request(random: &mut TestRng) -> String {
    let mut below = |end: usize| random.next_u32() as usize % end;
    let templates: Vec<_> = REQUESTS.split("; ").collect();
    let (name, arguments) = templates[below(templates.len())].split_once(' ').unwrap_or(("DBSIZE", ""));
    // Streams mostly keep to their own keys, so that they live long enough for their groups.
    let first_key = if name.starts_with('X') { 4 } else { 0 };
    let words = arguments.split_whitespace().map(|word| match word {
        "K" => format!("k{}", first_key + below(if first_key == 0 { 5 } else { 2 })),
        "I" => format!("{}-{}", below(9), below(3)),
        "W" => (0..=below(4)).map(|_| below(9).to_string()).collect::<Vec<_>>().join(" "),
        "N" | "-N" | "cN" | "N-*" => word.replace('N', &(1 + below(8)).to_string()),
        word => word.to_owned(),
    });
    std::iter::once(name.to_owned()).chain(words).collect::<Vec<_>>().join(" ")
}

#[test]
fn random_requests() {
    let cluster = Cluster::start(1, with_resp);
    let random = &mut TestRng::from_seed(RngAlgorithm::ChaCha, &[43; 32]);
    let reads = ["GET", "HGETALL", "SMEMBERS", "PEXPIRETIME", "XINFO GROUPS"].map(|name| format!("{name} K"));
    let reads = [&reads[..], &["LRANGE K 0 -1", "ZRANGE K 0 -1 WITHSCORES", "XRANGE K - +"].map(String::from)].concat();
    let reads: Vec<_> =
        (0..6).flat_map(|key| reads.iter().map(move |it| it.replace(" K", &format!(" k{key}")))).collect();
    run(async {
        let mut places = Places::connect(&cluster).await;
        let mut successes = 0;
        for _ in 0..4 {
            let requests: Vec<_> = (0..150).map(|_| random_request(random)).collect();
            let requests: Vec<_> = requests.iter().map(String::as_str).collect();
            successes += places.ask(&requests).await.iter().filter(|reply| !reply.starts_with('-')).count();
            places.ask(&reads.iter().map(String::as_str).collect::<Vec<_>>()).await;
        }
        assert!(300 < successes, "{successes}");
    });
}

#[test]
fn requests_that_exceed_the_limits_of_one_log_entry() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.resp.wait = TIMEOUT;
        config.limits.response_bytes_max = 10_000;
    });
    run(async {
        let mut places = Places::connect(&cluster).await;
        let fill = "for n=1,10010 do redis.call('XADD','long',n,'f','v') end".replace(' ', "\t");
        for client in &mut places.0 {
            assert_eq!(client.ask_all(&[&format!("EVAL {fill} 0"), "XGROUP CREATE long g 0"]).await, ["nil", "OK"]);
        }
        let replies = places
            .ask(&[
                "XRANGE long - +",
                "XREVRANGE long + - COUNT 2000",
                "XREAD COUNT 2000 STREAMS long 0",
                "XREAD MAXCOUNT 10020 STREAMS long long 0 0",
                "XREAD MAXCOUNT 2 STREAMS long long 0 0",
                "XREAD MAXSIZE 15000 STREAMS long 0",
                "XREADGROUP GROUP g c MAXCOUNT 3000 STREAMS long >",
                "XREADGROUP GROUP g c COUNT 7005 STREAMS long >",
                "XREADGROUP GROUP g c COUNT 2000 STREAMS long 0",
            ])
            .await;
        let entries: Vec<_> = replies.iter().map(|reply| reply.matches(r#"["f" "v"]"#).count()).collect();
        assert_eq!(entries, [10_010, 2_000, 2_000, 10_020, 2, 3_000, 3_000, 7_005, 2_000]);
        let ids: String = (1..=2_000).map(|id| format!(" {id}")).collect();
        let replies = places.ask(&[&format!("XCLAIM long g other 0{ids}"), "XPENDING long g"]).await;
        assert_eq!(replies[1], r#"[:10005 "1-0" "10005-0" [["c" "8005"] ["other" "2000"]]]"#);
    });
}

#[test]
fn the_settings_of_the_node_apply() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut places = Places::connect(&cluster).await;
        assert_eq!(places.0[0].ask("CONFIG SET stream-node-max-entries 10").await, "OK");
        for client in &mut places.0 {
            client.ask_all(&["XADD s * f v"; 60]).await;
        }
        assert_eq!(places.ask(&["XTRIM s MAXLEN ~ 5"]).await, [":50"]);
    });
}

#[test]
fn a_consumer_that_polls_is_not_idle() {
    let (cluster, _, [follower, _]) = super::three_nodes();
    run(async {
        let mut client = Redis::connect(&cluster, follower);
        let (poll, info) = ("XREADGROUP GROUP g c STREAMS s >", "XINFO CONSUMERS s g");
        client.ask_all(&["XGROUP CREATE s g 0 MKSTREAM", poll]).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        let in_script = format!("EVAL return(redis.call(unpack(ARGV))) 0 {info}");
        for requests in [
            &[info][..],
            &["MULTI", info, "EXEC"],
            &[&in_script],
            &[NEIGHBOUR, info, NEIGHBOUR],
            &["MULTI", info, NEIGHBOUR, "EXEC"],
        ] {
            let before_poll = Instant::now();
            assert_eq!(client.ask(poll).await, "nil[]");
            let replies = client.ask_all(requests).await.concat();
            let idle =
                replies.split(r#""idle" :"#).nth(1).and_then(|rest| rest.split(' ').next()?.parse::<u128>().ok());
            assert!(idle.expect("an idle time") <= before_poll.elapsed().as_millis() + 500, "{requests:?}: {replies}");
        }
    });
}

#[test]
fn a_long_read_contains_no_concurrent_write() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.resp.wait = TIMEOUT;
        config.limits.response_bytes_max = 100;
        // Checkpoints delete blocks that the reads need.
        config.checkpoint.entries = 2;
        config.checkpoint.interval = Duration::from_millis(5);
    });
    run(async {
        let [mut reader, mut writer] = [(); 2].map(|()| Redis::connect(&cluster, 1));
        let fill = "for n=1,3000 do redis.call('XADD','s','*','f','v') redis.call('SET',n,n) end".replace(' ', "\t");
        assert_eq!(writer.ask_all(&[&format!("EVAL {fill} 0"), "SET moved0 v"]).await, ["nil", "OK"]);
        let write = async {
            for n in 0..u64::MAX {
                let rename = format!("RENAME moved{n} moved{}", n + 1);
                writer.ask_all(&[&["XADD s MAXLEN 3000 * f v"; 50][..], &[&rename]].concat()).await;
            }
        };
        let read = async {
            for _ in 0..10 {
                assert_eq!(reader.ask("KEYS moved*").await.matches("moved").count(), 1);
                for request in ["XRANGE s - +", "XREAD BLOCK 0 STREAMS s 0"] {
                    assert_eq!(reader.ask(request).await.matches(r#"["f" "v"]"#).count(), 3_000, "{request}");
                }
            }
        };
        tokio::select! {
            () = write => {}
            () = read => {}
        }
    });
}

#[test]
fn no_request_overtakes_a_transaction_whose_read_ends_at_its_maxsize() {
    let cluster = Cluster::start(1, with_resp);
    let requests =
        ["XADD s 1 f v", "XADD s 2 f v", "MULTI", "SET k 1", "XREAD MAXSIZE 1 STREAMS s 0", "EXEC", "SET k 2", "GET k"];
    let replies = run(async { Redis::connect(&cluster, 1).ask_all(&requests).await });
    assert_eq!(replies[5..], [r#"[OK [["s" [["1-0" ["f" "v"]]]]]]"#, "OK", r#""2""#]);
}
