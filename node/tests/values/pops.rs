//! Blocking pops across nodes.

use super::{ask, three_nodes};
use crate::resp::support::{Redis, blocked};
use crate::support::run;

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
