//! Scripts, transactions and values that are larger than a log entry, and the limits that remain.

use super::{ask, three_nodes};
use crate::resp::support::{Redis, request, with_resp};
use crate::support::{Cluster, TIMEOUT, run, with_stable_leader};

/// Moves all due jobs to the queue, and returns them.
const MOVE_DUE: &str = "
    local jobs = redis.call('ZRANGEBYSCORE', 'delayed', '-inf', '+inf')
    redis.call('ZREMRANGEBYRANK', 'delayed', 0, #jobs - 1)
    for _, job in ipairs(jobs) do redis.call('RPUSH', 'queue', job) end
    return table.concat(jobs)";

#[test]
fn a_backlog_larger_than_a_log_entry_is_added_and_moved_and_survives_restarts() {
    let mut cluster = Cluster::start(3, |config| {
        with_resp(config);
        config.resp.wait = TIMEOUT;
    });
    let leader = cluster.leader();
    let follower = leader % 3 + 1;
    let jobs = 12_000;
    run(async {
        let mut client = Redis::connect(&cluster, follower);
        // An unoptimised node on a busy machine can need more than the default.
        assert_eq!(client.ask("CONFIG SET script-max-time-ms 50000").await, "OK");
        let add = |n: usize| request(&["ZADD", "delayed", "1", &format!("{n:01600}")]);
        client.send(&[request(&["MULTI"]), (0..jobs).flat_map(add).collect()].concat()).await;
        for _ in 0..=jobs {
            assert!(!client.reply().await.starts_with('-'));
        }
        assert_eq!(client.ask("EXEC").await.matches(":1").count(), jobs);
        client.send(&request(&["EVAL", MOVE_DUE, "0"])).await;
        let reply = client.reply().await;
        assert_eq!(reply.len(), jobs * 1_600 + 2, "{reply:.200}");
    });
    (1..=3).for_each(|node| cluster.kill(node));
    (1..=3).for_each(|node| cluster.boot(node).expect("it starts"));
    assert_eq!(ask(&cluster, follower, "LLEN queue"), format!(":{jobs}"));
    assert_eq!(ask(&cluster, follower, "EXISTS delayed"), ":0");
    cluster.converged();
}

#[test]
fn a_limit_is_raised_for_the_whole_cluster_while_it_runs() {
    let (mut cluster, leader, [first, second]) = three_nodes();
    assert_eq!(ask(&cluster, first, "CONFIG GET proto-max-bulk-len"), r#"["proto-max-bulk-len" "67108864"]"#);
    assert_eq!(ask(&cluster, first, "CONFIG SET proto-max-bulk-len 1mb"), "OK");
    let refusal = "-ERR string exceeds maximum allowed size of a value or request: it exceeds the limit of 1048576 bytes, \
                   and had no effect; raise the limit with CONFIG SET proto-max-bulk-len";
    let set = format!("SET k {}", "v".repeat(3 << 20));
    assert_eq!(ask(&cluster, first, &set), refusal);
    assert_eq!(ask(&cluster, second, "SETRANGE k 1048576 v"), refusal);
    assert_eq!(ask(&cluster, leader, "EXISTS k"), ":0");

    assert_eq!(ask(&cluster, second, "CONFIG SET proto-max-bulk-len 3mb"), "OK");
    cluster.kill(leader);
    assert_eq!(ask(&cluster, second, &set), "OK");
    assert_eq!(ask(&cluster, first, "STRLEN k"), ":3145728");
    for (invalid, why) in
        [("reply-max-bytes 1", "between 1048576 and 1073741824"), ("script-max-time-ms 1mb", "integer")]
    {
        assert!(ask(&cluster, first, &format!("CONFIG SET {invalid}")).contains(why), "{invalid}");
    }
}

#[test]
fn scheduled_entries_have_a_total_limit() {
    let cluster = Cluster::start(1, with_resp);
    assert_eq!(ask(&cluster, 1, "CONFIG SET scheduled-max-bytes 1mb"), "OK");
    let add =
        |stream: &str| ask(&cluster, 1, &format!("XSCHEDULE ADD {stream} DELAY 9999999 f {}", "v".repeat(600_000)));
    assert!(!add("a").starts_with('-'));
    assert!(add("b").ends_with("CONFIG SET scheduled-max-bytes"));
    assert_eq!(ask(&cluster, 1, "DEL a b"), ":1");
    assert!(!add("b").starts_with('-'));
}

#[test]
fn a_script_that_changes_nothing_needs_no_log_entry() {
    let (cluster, leader, [follower, _]) = three_nodes();
    let poll = "EVAL return(redis.call('RPOP','queue')) 0";
    assert_eq!(ask(&cluster, follower, poll), "nil");
    let before = cluster.status(leader).applied_index;
    run(async {
        let mut client = Redis::connect(&cluster, follower);
        for _ in 0..50 {
            assert_eq!(client.ask(poll).await, "nil");
        }
    });
    // The nodes may register meanwhile.
    assert!(cluster.status(leader).applied_index < before + 10);
    assert_eq!(ask(&cluster, leader, "LPUSH queue a"), ":1");
    assert_eq!(ask(&cluster, follower, poll), r#""a""#);
}

#[test]
fn writes_wait_for_a_long_script_instead_of_failing() {
    let cluster = Cluster::start(3, |config| {
        with_resp(config);
        with_stable_leader(config);
        // A leader checks once a second whether it is busy, so a follower can miss one check.
        config.resp.wait = std::time::Duration::from_secs(3);
    });
    let leader = cluster.leader();
    assert_eq!(ask(&cluster, leader, "CONFIG SET script-max-time-ms 4500 lua-time-limit 1"), "OK");
    assert_eq!(ask(&cluster, leader, "CONFIG GET lua-time-limit"), r#"["lua-time-limit" "4500"]"#);
    run(async {
        let mut clients = [leader % 3 + 1, leader, (leader + 1) % 3 + 1].map(|node| Redis::connect(&cluster, node));
        clients[0].send(&request(&["EVAL", "while true do end", "0"])).await;
        assert!(clients[0].is_silent().await);
        for client in &mut clients[1..] {
            client.send_lines(&["SET k v"]).await;
        }
        let reply = clients[0].reply().await;
        assert!(reply.contains("exceeds the limit of 4500 ms"), "{reply}");
        assert_eq!([clients[1].reply().await, clients[2].reply().await], ["OK", "OK"]);
    });
}

/// No script is long, and none writes to the log.
#[test]
fn scripts_wait_in_a_long_queue_instead_of_failing() {
    let cluster = Cluster::start(3, |config| {
        with_resp(config);
        with_stable_leader(config);
        // A leader checks once a second whether it is busy, so a follower can miss one check. The queue takes 8 s.
        config.resp.wait = std::time::Duration::from_secs(3);
    });
    let leader = cluster.leader();
    let script = request(&["EVAL", "local start = os.clock() while os.clock() < start + 0.1 do end return 1", "0"]);
    run(async {
        for node in [leader, leader % 3 + 1] {
            let mut clients: Vec<_> = (0..80).map(|_| Redis::connect(&cluster, node)).collect();
            for client in &mut clients {
                client.send(&script).await;
            }
            for client in &mut clients {
                assert_eq!(client.reply().await, ":1", "at node {node}");
            }
        }
    });
}

#[test]
fn clients_that_read_large_replies_are_slowed_and_not_disconnected() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.resp.clients_bytes_max = 8 << 20;
    });
    assert_eq!(ask(&cluster, 1, "SETRANGE k 1499999 v"), ":1500000");
    for _ in 0..3 {
        assert!(!ask(&cluster, 1, &format!("XADD s * f {}", "v".repeat(500_000))).starts_with('-'));
    }
    run(async {
        let in_script = "EVAL return(redis.call('GET','k')) 0";
        for read in [&["GET k"][..], &["XRANGE s - +"], &[in_script], &["MULTI", "GET k", "EXEC"]] {
            let clients = (0..24).map(|_| async { Redis::connect(&cluster, 1).ask_all(read).await.concat().len() });
            let lengths = futures::future::join_all(clients).await;
            assert!(lengths.iter().all(|length| 1_500_000 < *length), "{read:?}: {lengths:?}");
        }
    });
}

#[test]
fn xread_does_not_wait_for_clients_that_do_not_read() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.resp.clients_bytes_max = 8 << 20;
    });
    for _ in 0..3 {
        assert!(!ask(&cluster, 1, &format!("XADD s * f {}", "v".repeat(500_000))).starts_with('-'));
    }
    run(async {
        let mut stuck = Vec::new();
        for _ in 0..40 {
            let mut client = Redis::connect(&cluster, 1);
            assert_eq!(client.ask("PING").await, "PONG");
            client.send_lines(&["XRANGE s - +"]).await;
            stuck.push(client);
        }
        let mut consumer = Redis::connect(&cluster, 1);
        assert!(500_000 < consumer.ask("XREAD COUNT 1 STREAMS s 0").await.len());
        // In the queue, the read would have waited until nearly all of them were closed.
        assert!(10 < consumer.ask("CLIENT LIST").await.matches(" addr=").count());
    });
}
