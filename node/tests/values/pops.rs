//! Blocking pops across nodes.

use super::{ask, three_nodes};
use crate::resp::support::{Redis, blocked, with_resp};
use crate::support::{Cluster, run, with_stable_leader};

#[test]
fn clients_of_all_nodes_get_one_element_each_in_the_order_of_their_waits() {
    let (cluster, leader, [first, second]) = three_nodes();
    run(async {
        let mut waiting = Vec::new();
        for (node, request) in
            [(first, "BLPOP other l 0"), (leader, "BLMOVE l done LEFT LEFT 0"), (second, "BLPOP l 0")]
        {
            let mut client = Redis::connect(&cluster, node);
            client.send_lines(&[request]).await;
            blocked(&mut Redis::connect(&cluster, node), 1).await;
            waiting.push(client);
        }
        let mut producer = Redis::connect(&cluster, second);
        assert_eq!(producer.ask("RPUSH l a b").await, ":2");
        assert_eq!([waiting[0].reply().await, waiting[1].reply().await], [r#"["l" "a"]"#, r#""b""#]);
        assert!(waiting[2].is_silent().await);
        assert_eq!(producer.ask_all(&["LLEN l", "LRANGE done 0 -1"]).await, [":0", r#"["b"]"#]);
    });
}

#[test]
fn a_waiting_client_gets_an_element_before_the_next_command_removes_it() {
    let (cluster, leader, [first, second]) = three_nodes();
    let script = |call: &str| format!("EVAL redis.call({call}) 0");
    let (push, delete) = (script("'RPUSH','l','a'"), script("'DEL','l'"));
    run(async {
        for (waits_at, writes_at) in [(leader, leader), (first, leader), (first, second)] {
            let [mut waiting, mut observer] = [(); 2].map(|()| Redis::connect(&cluster, waits_at));
            let mut producer = Redis::connect(&cluster, writes_at);
            for [adds, removes] in [
                ["RPUSH l a", "LTRIM l 1 0"],
                ["RPUSH l a", "PEXPIRE l 1"],
                ["RPUSH l a", "LPOP l"],
                ["RPUSH l a", "FLUSHALL"],
                ["RPUSH l a", &delete],
                [&push, "DEL l"],
                [&push, &delete],
            ] {
                for is_pipeline in [false, true] {
                    waiting.send_lines(&["BLPOP l 0"]).await;
                    blocked(&mut observer, 1).await;
                    if is_pipeline {
                        producer.ask_all(&[adds, removes]).await;
                    } else {
                        producer.ask(adds).await;
                        producer.ask(removes).await;
                    }
                    assert_eq!(waiting.reply().await, r#"["l" "a"]"#, "{adds}, {removes}");
                }
            }
        }
    });
}

/// Whichever of the two commands is first, the waiting client gets the element.
#[test]
fn a_waiting_client_gets_an_element_that_another_client_removes_at_the_same_time() {
    let (cluster, leader, [first, _]) = three_nodes();
    run(async {
        for (waits_at, writes_at) in [(leader, leader), (first, leader), (leader, first)] {
            let [mut waiting, mut observer] = [(); 2].map(|()| Redis::connect(&cluster, waits_at));
            let [mut producer, mut other] = [(); 2].map(|()| Redis::connect(&cluster, writes_at));
            for removes in ["LTRIM l 1 0", "DEL l", "FLUSHALL", "EVAL redis.call('DEL','l') 0"].repeat(3) {
                waiting.send_lines(&["BLPOP l 0"]).await;
                blocked(&mut observer, 1).await;
                tokio::join!(producer.ask("RPUSH l a"), other.ask(removes));
                assert_eq!(waiting.reply().await, r#"["l" "a"]"#, "{removes}");
            }
        }
    });
}

/// Libraries for locks signal a release like this.
#[test]
fn a_waiting_client_gets_an_element_that_expires_a_millisecond_after_its_push() {
    let (cluster, leader, [first, second]) = three_nodes();
    let script = ["EVAL redis.call('RPUSH','l','a');redis.call('PEXPIRE','l',1) 0"];
    let transaction = ["MULTI", "RPUSH l a", "PEXPIRE l 1", "EXEC"];
    run(async {
        for (waits_at, writes_at) in [(leader, leader), (first, leader), (first, second)] {
            let [mut waiting, mut observer] = [(); 2].map(|()| Redis::connect(&cluster, waits_at));
            let mut producer = Redis::connect(&cluster, writes_at);
            for requests in [&script[..], &transaction[..]] {
                waiting.send_lines(&["BLPOP l 0"]).await;
                blocked(&mut observer, 1).await;
                for request in requests {
                    producer.ask(request).await;
                }
                assert_eq!(waiting.reply().await, r#"["l" "a"]"#, "{requests:?}");
            }
        }
    });
}

#[test]
fn a_blocked_pop_continues_across_a_failover() {
    let (mut cluster, leader, [first, second]) = three_nodes();
    let mut client = Redis::connect(&cluster, first);
    run(async {
        client.send_lines(&["BZPOPMIN z 0"]).await;
        blocked(&mut Redis::connect(&cluster, first), 1).await;
    });
    cluster.kill(leader);
    assert_eq!(ask(&cluster, second, "ZADD z 2 b 1 a"), ":2");
    assert_eq!(run(client.reply()), r#"["z" "a" "1"]"#);
    assert_eq!(ask(&cluster, first, "ZRANGE z 0 -1"), r#"["b"]"#);
}

#[test]
fn a_client_that_has_left_takes_no_element() {
    let (cluster, _, [first, _]) = three_nodes();
    run(async {
        let [mut left, mut producer] = [(); 2].map(|()| Redis::connect(&cluster, first));
        left.send_lines(&["BLPOP l 0"]).await;
        blocked(&mut producer, 1).await;
        drop(left);
        blocked(&mut producer, 0).await;
        assert_eq!(producer.ask("BLPOP l 0.05").await, "nil[]");
        assert_eq!(producer.ask("RPUSH l a").await, ":1");
        assert_eq!(producer.ask("BLPOP l 1").await, r#"["l" "a"]"#);
    });
}

/// A cut leaves the calls open that wait on the leader, as those of a frozen follower are.
#[test]
fn nothing_is_taken_for_the_clients_of_a_follower_that_does_not_answer() {
    let (cluster, leader, [silent, other]) = three_nodes();
    let group_read = |options| format!("XREADGROUP GROUP g c COUNT 1 BLOCK 0 {options}STREAMS s >");
    let requests = [
        ("BLPOP l 0".to_owned(), r#"["l" "a"]"#),
        ("BLMOVE m moved LEFT LEFT 0".to_owned(), r#""a""#),
        ("BLMPOP 0 1 n LEFT".to_owned(), r#"["n" ["a"]]"#),
        ("BZPOPMIN z 0".to_owned(), r#"["z" "a" "1"]"#),
        (group_read("NOACK "), r#"[["s" [["1-0" ["a" "b"]]]]]"#),
        (group_read(""), r#"[["s" [["2-0" ["a" "b"]]]]]"#),
    ];
    run(async {
        let mut producer = Redis::connect(&cluster, leader);
        assert_eq!(producer.ask("XGROUP CREATE s g 0 MKSTREAM").await, "OK");
        let mut waiting = Vec::new();
        // In each queue, several clients of the silent follower precede one of the other follower.
        for (node, rounds) in [(silent, 3), (other, 1)] {
            let mut observer = Redis::connect(&cluster, node);
            for (before, (request, _)) in requests.iter().cycle().take(rounds * requests.len()).enumerate() {
                let mut client = Redis::connect(&cluster, node);
                client.send_lines(&[request]).await;
                blocked(&mut observer, before + 1).await;
                waiting.push(client);
            }
        }
        cluster.cut(&[silent, leader]);
        cluster.cut(&[silent, other]);
        producer.ask_all(&["RPUSH l a", "RPUSH m a", "RPUSH n a", "ZADD z 1 a", "XADD s 1 a b", "XADD s 2 a b"]).await;
        for (client, (request, expected)) in waiting[3 * requests.len()..].iter_mut().zip(&requests) {
            assert_eq!(client.reply().await, *expected, "{request}");
        }
    });
}

#[test]
fn the_limit_counts_the_waiting_clients_of_each_node() {
    let cluster = Cluster::start(3, |config| {
        with_resp(config);
        with_stable_leader(config);
        config.limits.waiters_max = 3;
    });
    let leader = cluster.leader();
    let names = |prefix, count| (0..count).map(|n| format!("{prefix}{n}")).collect::<Vec<_>>().join(" ");
    let requests = [
        format!("BLPOP {} 0", names("list", 40)),
        format!("XREAD BLOCK 0 STREAMS {}{}", names("s", 70), " $".repeat(70)),
        // It needs two commands.
        format!("XREADGROUP GROUP g c BLOCK 0 STREAMS {}{}", names("s", 70), " >".repeat(70)),
    ];
    run(async {
        let mut producer = Redis::connect(&cluster, leader);
        let groups: Vec<_> = (0..70).map(|n| format!("XGROUP CREATE s{n} g 0 MKSTREAM")).collect();
        producer.ask_all(&groups.iter().map(String::as_str).collect::<Vec<_>>()).await;
        assert_eq!(producer.ask("XGROUP CREATE ready g 0 MKSTREAM").await, "OK");
        let mut waiting = Vec::new();
        for node in 1..=3 {
            let mut other = Redis::connect(&cluster, node);
            for (before, request) in requests.iter().enumerate() {
                let mut client = Redis::connect(&cluster, node);
                client.send_lines(&[request]).await;
                blocked(&mut other, before + 1).await;
                waiting.push(client);
            }
            let read = format!("XREAD BLOCK 0 STREAMS ready {}", node - 1);
            let more = ["BLPOP l 0", &read, "XREADGROUP GROUP g c BLOCK 0 STREAMS ready >"];
            assert_eq!(other.ask_all(&more).await, ["-TRYAGAIN too many calls are under way; nothing was done"; 3]);
            producer.ask_all(&["RPUSH l a", &format!("XADD ready {node} a b")]).await;
            let entry = format!(r#"[["ready" [["{node}-0" ["a" "b"]]]]]"#);
            assert_eq!(other.ask_all(&more).await, [r#"["l" "a"]"#, &entry, &entry], "these need not wait");
        }
        assert_eq!(producer.ask("RPUSH list39 a a a").await, ":3");
        for client in waiting.iter_mut().step_by(requests.len()) {
            assert_eq!(client.reply().await, r#"["list39" "a"]"#);
        }
        assert_eq!(producer.ask("BLPOP l 0.01").await, "nil[]", "the permit is free again");
        assert_eq!(
            producer.ask(&format!("BLPOP {} 0", names("list", 50_001))).await,
            "-ERR the number of keys of a blocking call exceeds the limit of 50000"
        );
    });
}
