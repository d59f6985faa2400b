//! A transaction that reaches a limit which Redis does not have is refused as a whole.

use std::time::Duration;

use super::three_nodes;
use crate::resp::support::{Redis, request, with_resp};
use crate::support::{Cluster, TIMEOUT, run};

type Request = Vec<String>;

fn line(text: &str) -> Request {
    text.split(' ').map(str::to_owned).collect()
}

fn eval(script: &str) -> Request {
    ["EVAL", script, "0"].map(str::to_owned).into()
}

/// One node whose scripts and commands reach no time limit on a busy machine.
fn patient_node() -> Cluster {
    Cluster::start(1, |config| {
        with_resp(config);
        config.limits.script_time_max = TIMEOUT;
        config.resp.wait = TIMEOUT;
    })
}

/// The bytes of a transaction with `requests` between two writes.
fn transaction(requests: &[Request]) -> Vec<u8> {
    let (before, after) = ([line("MULTI"), line("SET before 1")], [line("XADD after * f v"), line("EXEC")]);
    before.iter().chain(requests).chain(&after).flat_map(|words| request(words)).collect()
}

/// Reads the replies to that transaction, and returns the one to EXEC.
async fn reply_to_exec(client: &mut Redis, requests: &[Request]) -> String {
    assert_eq!(client.reply().await, "OK");
    for _ in 0..requests.len() + 2 {
        assert_eq!(client.reply().await, "QUEUED");
    }
    client.reply().await
}

async fn exec(client: &mut Redis, requests: &[Request]) -> String {
    client.send(&transaction(requests)).await;
    reply_to_exec(client, requests).await
}

async fn assert_refused(client: &mut Redis, requests: &[Request], limit: &str) {
    let reply = exec(client, requests).await;
    assert!(reply.starts_with("-EXECABORT") && reply.contains(limit), "{limit}: {reply:.200}");
    assert_eq!(client.ask("EXISTS before after").await, ":0", "{limit}");
}

/// Checks a command alone, beside a script, and within a script that catches its error.
async fn assert_always_refused(client: &mut Redis, text: &str, limit: &str) {
    assert_refused(client, &[line(text)], limit).await;
    assert_refused(client, &[eval("return 1"), line(text)], limit).await;
    let caught = [eval("pcall(redis.pcall, unpack(ARGV)) return 1"), line(text)].concat();
    assert_refused(client, &[caught], limit).await;
}

#[test]
fn errors_that_redis_has_too_stay_within_the_reply() {
    let (cluster, _, [follower, _]) = three_nodes();
    run(async {
        let mut client = Redis::connect(&cluster, follower);
        for (failing, error) in [
            (line("LPOP before"), "-WRONGTYPE"),
            (line("SET a 1 NOPE"), "-ERR syntax error"),
            (line("SETRANGE a 536870912 x"), "-ERR string exceeds"),
            (line("EVALSHA 0 0"), "-NOSCRIPT"),
            (eval("error('own')"), "-ERR"),
            (eval("return redis.call('LPOP', 'before')"), "-WRONGTYPE"),
            (eval("cjson.encode_max_depth(1) return cjson.encode({{1}})"), "-ERR"),
        ] {
            let reply = exec(&mut client, &[failing]).await;
            assert!(reply.starts_with(&format!("[OK {error}")), "{reply}");
            assert_eq!(client.ask("DEL before after").await, ":2");
        }
        assert_always_refused(&mut client, "SETRANGE a 67108864 x", "string exceeds").await;
    });
    cluster.converged();
}

#[test]
fn the_limits_of_arguments_refuse_a_transaction() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.limits.script_time_max = TIMEOUT;
        config.resp.wait = TIMEOUT;
        config.limits.entry_bytes_max = 100_000;
    });
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        assert_eq!(client.ask("XGROUP CREATE s g 0 MKSTREAM").await, "OK");
        let (name, large) = ("n".repeat(1_025), "v".repeat(70_000));
        for (text, limit) in [
            (format!("SET {name} v"), "longer than 1024"),
            (format!("XGROUP CREATE s {name} 0"), "longer than 1024"),
            (format!("XCLAIM s g {name} 0 1-1"), "longer than 1024"),
            (format!("XADD s IDMP {large} 1 * f v"), "65536"),
            (format!("XADD s * a {large} b {large}"), "100000 bytes at most"),
            (format!("KEYS {name}"), "a pattern may have"),
            (format!("PUBLISH {name} m"), "a channel or a pattern"),
            (format!("XREADGROUP GROUP g c STREAMS{}{}", " s".repeat(65), " >".repeat(65)), "streams exceeds"),
            (format!("XREAD STREAMS{}{}", " s".repeat(1_025), " 0".repeat(1_025)), "streams exceeds"),
        ] {
            assert_always_refused(&mut client, &text, limit).await;
        }
        let keys = |count: usize| line(&format!("DEL{}", " k".repeat(count)));
        assert_refused(&mut client, &[keys(10_001)], "at most 10000 keys").await;
        assert_refused(&mut client, &[line(&format!("XADD s *{}", " f v".repeat(16_385)))], "16384 fields").await;
        assert_refused(&mut client, &[line(&format!("SUBSCRIBE {name}"))], "a channel or a pattern").await;
    });
}

#[test]
fn the_limits_of_values_refuse_a_transaction() {
    let cluster = patient_node();
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let limits = "CONFIG SET proto-max-bulk-len 8mb reply-max-bytes 16mb transaction-max-bytes 256mb";
        assert_eq!(client.ask_all(&[limits, "SETRANGE a 8388607 x"]).await, ["OK", ":8388608"]);
        assert_always_refused(&mut client, "APPEND a x", "string exceeds").await;
        assert_always_refused(&mut client, "MGET a a a", "reply is too large").await;
        assert_refused(&mut client, &[line("GETDEL a"), line("SETRANGE b 8388607 x"), line("GET b")], "too large")
            .await;
        assert_eq!(client.ask_all(&["STRLEN a", "EXISTS b"]).await, [":8388608", ":0"]);

        // The copies share their bytes, so the test needs little memory and time.
        assert_eq!(client.ask("CONFIG SET maxmemory 100mb").await, "OK");
        let mut copies: Vec<_> = (0..40).map(|n| line(&format!("COPY a copy{n}"))).collect();
        assert_refused(&mut client, &copies, "OOM").await;
        copies.push(eval("return 1"));
        assert_refused(&mut client, &copies, "OOM").await;
        let copy = eval("for n = 1, 40 do pcall(redis.call, 'COPY', 'a', 'copy' .. n) end");
        assert_refused(&mut client, &[copy], "transaction-max-bytes").await;
        assert_eq!(client.ask("DBSIZE").await, ":1");

        let add = format!("XADD s * f {}", "v".repeat(1_000_000));
        for _ in 0..17 {
            client.ask(&add).await;
        }
        assert_always_refused(&mut client, "COPY s t", "copied bytes").await;
    });
}

#[test]
fn commands_on_streams_do_not_share_their_limits_in_a_transaction() {
    let cluster = patient_node();
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.send(&request(&eval("for n = 1, 10001 do redis.call('XADD', 'long', n, 'f', 'v') end"))).await;
        client.reply().await;
        client.ask("XGROUP CREATE long g 0").await;
        // Each of these skips 10,000 entries that the group has not read.
        let reply = exec(&mut client, &vec![line("XTRIM long MAXLEN 0 ACKED"); 11]).await;
        assert!(reply.starts_with(&format!("[OK{}", " :0".repeat(11))), "{reply}");
        assert_eq!(client.ask("XLEN after").await, ":1");
    });
}

#[test]
fn notifications_for_fields_count_also_for_commands_that_add_no_values() {
    let cluster = patient_node();
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let key = "k".repeat(1_000);
        let pairs = (0..500).map(|n| format!("f{n} v")).collect::<Vec<_>>().join(" ");
        assert_eq!(client.ask(&format!("HSET {key} {pairs}")).await, ":500");
        for setting in ["notify-keyspace-events Ih", "transaction-max-bytes 1mb", "maxmemory 2mb"] {
            assert_eq!(client.ask(&format!("CONFIG SET {setting}")).await, "OK");
        }
        let fields = pairs.replace(" v", "");
        let requests: Vec<_> = (1..9).map(|n| line(&format!("HEXPIRE {key} {n}000 FIELDS 500 {fields}"))).collect();
        assert_refused(&mut client, &requests, "OOM").await;
        assert_eq!(client.ask(&format!("HTTL {key} FIELDS 1 f0")).await, "[:-1]");
    });
}

#[test]
fn the_limits_of_scripts_refuse_a_transaction() {
    let cluster = patient_node();
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let nested = "local t = {} for i = 1, 300 do t = {t} end";
        let limits = "CONFIG SET reply-max-bytes 8mb transaction-max-bytes 12mb script-max-memory 128mb";
        assert_eq!(client.ask(limits).await, "OK");
        for (script, count, limit) in [
            (eval("pcall(redis.call, 'SET', 'k', string.rep('x', 5e6))"), 3, "transaction-max-bytes"),
            (eval("return string.rep('x', 9e6)"), 1, "reply-max-bytes"),
            (eval("return string.rep('x', 4e6)"), 3, "reply-max-bytes"),
            (eval("pcall(string.rep, 'x', 2^28)"), 1, "script-max-memory"),
            (eval(&" ".repeat((1 << 20) + 1)), 1, "code is longer"),
            (eval("loadstring(string.rep(' ', 2^20 + 1))"), 1, "code is longer"),
            (eval(&format!("{nested} return t")), 1, "200 levels"),
            (eval(&format!("{nested} pcall(cjson.encode, t)")), 1, "200 levels"),
            (eval("pcall(cjson.decode, string.rep('[', 300) .. string.rep(']', 300))"), 1, "200 levels"),
            (eval("pcall(cmsgpack.unpack, string.rep(string.char(0x91), 300) .. string.char(1))"), 1, "200 levels"),
        ] {
            assert_refused(&mut client, &vec![script; count], limit).await;
        }
        assert_eq!(client.ask("DBSIZE").await, ":0");
    });
}

#[test]
fn the_time_limit_and_disabled_scripts_refuse_a_transaction() {
    for (allows_scripts, limit) in [(true, "limit of 50 ms"), (false, "--no-scripts")] {
        let cluster = Cluster::start(1, |config| {
            with_resp(config);
            config.limits.script_time_max = Duration::from_millis(50);
            config.limits.allows_scripts = allows_scripts;
        });
        let endless = eval("while true do pcall(function() while true do end end) end");
        run(async { assert_refused(&mut Redis::connect(&cluster, 1), &[endless], limit).await });
    }
}

#[test]
fn other_requests_of_a_round_do_not_count_for_a_limit_and_are_not_undone() {
    let cluster = patient_node();
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let limits = "CONFIG SET reply-max-bytes 10100000 transaction-max-bytes 12mb";
        assert_eq!(client.ask_all(&[limits, "SETRANGE a 4999999 x"]).await, ["OK", ":5000000"]);
        // The requests of a pipeline share a round, as those of concurrent clients do.
        let neighbour = request(&eval("redis.call('APPEND', 'n', string.rep('x', 5e5)) return string.rep('x', 5e5)"));
        for (requests, is_applied) in [
            (vec![eval("redis.call('SET', 'k', string.rep('x', 4.1e6))"); 3], true),
            (vec![eval("return string.rep('x', 5e6)"); 2], true),
            (vec![line("GET a"); 2], true),
            (vec![eval("return string.rep('x', 11e6)")], false),
        ] {
            client.send(&[neighbour.clone(), transaction(&requests)].concat()).await;
            assert_eq!(client.reply().await.len(), 500_002);
            let reply = reply_to_exec(&mut client, &requests).await;
            assert_eq!(reply.starts_with("[OK"), is_applied, "{reply:.200}");
            assert_eq!(client.ask("DEL before after").await, if is_applied { ":2" } else { ":0" });
        }
        assert_eq!(client.ask("STRLEN n").await, ":2000000");
    });
}

#[test]
fn limits_count_the_memory_of_short_elements_arguments_and_entries() {
    let cluster = patient_node();
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let entry = format!("XADD x * f {}", "v".repeat(500_000));
        client.ask_all(&["SADD s a", &entry, "CONFIG SET reply-max-bytes 4mb transaction-max-bytes 1mb"]).await;
        let arguments = "local t = {} for n = 1, 5000 do t[n] = 'a' end redis.call('RPUSH', 'l', unpack(t))";
        for (requests, limit) in [
            (vec![line("SRANDMEMBER s -1000000000")], "reply-max-bytes"),
            (vec![line("SRANDMEMBER s -40000"); 2], "reply-max-bytes"),
            (vec![eval("return #redis.call('SRANDMEMBER', 's', -70000)")], "reply-max-bytes"),
            (vec![eval("local t = {} for n = 1, 70000 do t[n] = 1 end return t")], "reply-max-bytes"),
            (vec![line("XRANGE x - +"); 10], "reply-max-bytes"),
            (vec![eval(arguments); 10], "transaction-max-bytes"),
            (vec![eval("local s = string.rep('x', 6e5) redis.call('SREM', 's', s, s)")], "transaction-max-bytes"),
        ] {
            client.send(&transaction(&requests)).await;
            let reply = reply_to_exec(&mut client, &requests).await;
            assert!(reply.starts_with("-EXECABORT") && reply.ends_with(limit), "{requests:?}: {reply:.200}");
            assert_eq!(client.ask("EXISTS before after l").await, ":0");
        }
    });
}
