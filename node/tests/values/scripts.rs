//! Scripts: their replication, permissions and limits.

use std::time::Duration;

use super::clocks::transfer;
use super::{ask, three_nodes};
use crate::resp::support::{Redis, request, with_resp};
use crate::support::{Cluster, TIMEOUT, run};

async fn eval(client: &mut Redis, script: &str) -> String {
    client.send(&request(&["EVAL", script, "0"])).await;
    client.reply().await
}

#[test]
fn a_script_can_read_info() {
    let (cluster, _, [follower, _]) = three_nodes();
    let script = "return string.match(redis.call('INFO', 'server'), 'redis_version:(%S+)')";
    assert_eq!(run(eval(&mut Redis::connect(&cluster, follower), script)), r#""8.10.0""#);
}

#[test]
fn effects_scripts_and_functions_survive_a_failover() {
    let (mut cluster, leader, [first, second]) = three_nodes();
    let library =
        "#!lua name=counters\nredis.register_function('next', function(keys) return redis.call('INCR', keys[1]) end)";
    let hash = run(async {
        let mut client = Redis::connect(&cluster, first);
        client.send(&request(&["FUNCTION", "LOAD", library])).await;
        assert_eq!(client.reply().await, r#""counters""#);
        client
            .send(&request(&["SCRIPT", "LOAD", "return redis.call('XADD', 's', redis.call('INCR', 'n'), 'f', 'v')"]))
            .await;
        let hash = client.reply().await.replace('"', "");
        let replies =
            client.ask_all(&["MULTI", "INCR n", &format!("EVALSHA {hash} 0"), "FCALL next 1 n", "EXEC"]).await;
        assert_eq!(replies[4], r#"[:1 "2-0" :3]"#);
        hash
    });
    cluster.kill(leader);
    assert_eq!(ask(&cluster, second, &format!("EVALSHA {hash} 0")), r#""4-0""#);
    assert_eq!(ask(&cluster, first, "FCALL next 1 n"), ":5");
    assert_eq!(ask(&cluster, second, "XLEN s"), ":2");
    cluster.boot(leader).expect("it starts");
    cluster.converged();
}

#[test]
fn a_script_over_a_limit_has_no_effect_and_readers_never_see_its_writes() {
    let cluster = Cluster::start(3, |config| {
        with_resp(config);
        config.limits.script_time_max = Duration::from_millis(1_500);
    });
    let leader = cluster.leader();
    let term = cluster.status(leader).term;
    run(async {
        let [mut client, mut reader] = [(); 2].map(|()| Redis::connect(&cluster, leader));
        let endless = "while true do pcall(redis.call, 'SET', 'k', 'v') for i = 1, 1e5 do end end";
        client.send(&request(&["EVAL", endless, "0"])).await;
        while client.is_silent().await {
            assert_eq!(reader.ask("GET k").await, "nil");
        }
        assert!(client.reply().await.contains("exceeds the limit of 1500 ms"));
        // Far beyond the limit, because a script can also use the memory of the previous script's garbage.
        assert_eq!(client.ask("CONFIG SET script-max-memory 1048576").await, "OK");
        let greedy = "redis.call('SET', 'k', 'v') return #string.rep('x', 2^30)";
        let reply = eval(&mut client, greedy).await;
        assert!(reply.starts_with("-ERR") && reply.contains("script-max-memory"), "{reply}");
        assert_eq!(reader.ask("EXISTS k").await, ":0");
        // As in Redis, an error of the script itself keeps the earlier writes.
        assert!(eval(&mut client, "redis.call('SET', 'k', 'v') error('no')").await.starts_with("-ERR"));
        assert_eq!(reader.ask("EXISTS k").await, ":1");
    });
    assert_eq!(cluster.status(leader).term, term, "heartbeats have continued");
    cluster.converged();
}

/// The requests of a pipeline run in one trial.
#[test]
fn a_stopped_script_undoes_only_its_own_writes() {
    let (cluster, leader, _) = three_nodes();
    let push = |element: &str| format!("EVAL redis.call('RPUSH','l','{element}') 0");
    let stopped = "EVAL redis.call('RPUSH','l','undone');string.rep('x',2^30) 0";
    let read = "EVAL return(redis.call('LRANGE','l',0,-1)) 0";
    run(async {
        let requests = [&push("a"), "RPUSH l b", stopped, read, &push("c"), stopped, stopped, &push("d"), read];
        let replies = Redis::connect(&cluster, leader).ask_all(&requests).await;
        assert!([2, 5, 6].iter().all(|at| replies[*at].starts_with("-ERR")), "{replies:?}");
        assert_eq!([&replies[3], &replies[8]], [r#"["a" "b"]"#, r#"["a" "b" "c" "d"]"#]);
    });
    assert_eq!(ask(&cluster, leader, "LRANGE l 0 -1"), r#"["a" "b" "c" "d"]"#);
    cluster.converged();
}

#[test]
fn each_call_of_a_script_needs_the_permission_of_the_caller() {
    let (cluster, leader, [first, _]) = three_nodes();
    assert_eq!(ask(&cluster, leader, "ACL SETUSER shop on nopass ~shop:* +eval +set"), "OK");
    run(async {
        let mut client = Redis::connect(&cluster, first);
        assert_eq!(client.ask("AUTH shop any").await, "OK");
        assert_eq!(eval(&mut client, "return redis.call('SET', 'shop:a', 'v')").await, "OK");
        let denied = eval(&mut client, "return redis.call('SET', 'other', 'v')").await;
        assert!(denied.starts_with("-ERR ACL failure in script: No permissions to access a key"), "{denied}");
        let denied = eval(&mut client, "return redis.call('DEL', 'shop:a')").await;
        assert!(denied.contains("User shop has no permissions to run the 'del' command"), "{denied}");
    });
    assert_eq!(ask(&cluster, first, "KEYS *"), r#"["shop:a"]"#);
}

#[test]
fn the_limit_on_memory_does_not_stop_a_transaction_with_scripts_halfway() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        assert_eq!(client.ask("CONFIG SET maxmemory 1000").await, "OK");
        let lines = ["MULTI", "SETRANGE a 2000 x", "SET b 1", "EVAL return(redis.call('INCR','b')) 0", "EXEC"];
        assert_eq!(client.ask_all(&lines).await[4], "[:2001 OK :2]");
        assert!(eval(&mut client, "return redis.call('INCR', 'b')").await.starts_with("-OOM"));
    });
}

#[test]
fn a_script_cannot_hide_its_memory_by_flushing_it() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.limits.script_time_max = TIMEOUT;
    });
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        // The copies share their bytes, so the test needs little memory and time.
        assert_eq!(client.ask("SETRANGE a 8388607 x").await, ":8388608");
        let script = "for i = 1, 60 do redis.call('SELECT', 0) redis.call('COPY', 'a', 'b', 'DB', 1) \
                      redis.call('SELECT', 1) redis.call('FLUSHDB') end";
        let reply = eval(&mut client, script).await;
        assert!(reply.ends_with("CONFIG SET transaction-max-bytes"), "{reply}");
    });
}

#[test]
fn a_script_does_not_wait_for_replicas() {
    let cluster = Cluster::start(1, with_resp);
    assert_eq!(ask(&cluster, 1, "EVAL return{redis.call('WAIT',1,0),redis.call('WAITAOF',1,1,0)} 0"), "[:0 [:0 :0]]");
    for call in ["'WAIT',1,'a'", "'WAITAOF',1,1,'a'"] {
        assert!(ask(&cluster, 1, &format!("EVAL return(redis.pcall({call})) 0")).starts_with("-ERR"), "{call}");
    }
}

#[test]
fn a_flag_disables_scripts() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.limits.allows_scripts = false;
    });
    for request in ["EVAL return 0", "FCALL f 0", "SCRIPT LOAD return"] {
        assert_eq!(ask(&cluster, 1, request), "-ERR scripts are disabled by --no-scripts");
    }
}

#[test]
fn new_read_only_scripts_write_nothing() {
    let cluster = Cluster::start(1, with_resp);
    assert_eq!(ask(&cluster, 1, "SET k v"), "OK");
    let applied = || cluster.server(1).replica().with_state(millstream_streams::State::applied_index);
    let before = applied();
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.send(&request(&["EVAL_RO", "return 1", "0"])).await;
        assert_eq!(client.reply().await, ":1");
        assert_eq!(eval(&mut client, "#!lua flags=no-writes\nreturn redis.call('GET', 'k')").await, r#""v""#);
        let by_hash = "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0";
        assert_eq!(client.ask(by_hash).await, ":1");
        assert_eq!(applied(), before);
        assert!(client.ask_all(&["SCRIPT FLUSH", by_hash]).await[1].starts_with("-NOSCRIPT"));
    });
}

#[test]
fn a_flushed_read_only_script_does_not_return_with_its_leader() {
    let (cluster, leader, [follower, _]) = three_nodes();
    run(async {
        let mut client = Redis::connect(&cluster, leader);
        client.send(&request(&["EVAL_RO", "return 1", "0"])).await;
        assert_eq!(client.reply().await, ":1");
    });
    transfer(&cluster, follower);
    assert_eq!(ask(&cluster, follower, "SCRIPT FLUSH"), "OK");
    transfer(&cluster, leader);
    assert_eq!(ask(&cluster, leader, "SCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db"), "[:0]");
}

#[test]
fn the_replies_of_rounds_that_overlap_match_their_effects() {
    let (cluster, leader, _) = three_nodes();
    let members: String = (0..100).map(|member| format!(" {member}")).collect();
    assert_eq!(ask(&cluster, leader, &format!("SADD free{members}")), ":100");
    let script = "local n = redis.call('INCR', 'n')
        if n % 10 == 0 then redis.call('SADD', 'taken', redis.call('SPOP', 'free')) end
        return n";
    let count = async |node| {
        let mut client = Redis::connect(&cluster, node);
        let mut replies = Vec::new();
        for _ in 0..100 {
            replies.push(eval(&mut client, script).await[1..].parse::<u32>().expect("a number"));
        }
        replies
    };
    let mut replies = run(futures::future::join_all([1, 2, 3, leader].map(count))).concat();
    replies.sort_unstable();
    assert_eq!(replies, Vec::from_iter(1..=400));
    assert_eq!(["SCARD taken", "SINTER free taken"].map(|read| ask(&cluster, leader, read)), [":40", "[]"]);
}
