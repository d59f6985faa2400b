//! How clients and load balancers find a node: Sentinel, the cluster protocol, ROLE and the health checks.

use std::time::Duration;

use millstream_node::config::{Administrator, Config, RespMode, Secret};

use super::support::{Redis, with_advertised_resp, with_lasting_connections};
use crate::support::{Cluster, client_address, run};

const NO_LEADER: &str = "-CLUSTERDOWN this node reaches no leader; ask another node";
const GET_ADDRESS: &str = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster";

/// Starts a cluster, and returns it with the ids of its leader and its two followers when all know each other.
fn start(adjust: impl Fn(&mut Config)) -> (Cluster, [u64; 3]) {
    let cluster = Cluster::start(3, |config| {
        with_advertised_resp(config);
        adjust(config);
    });
    let knows_all =
        |id| cluster.status(id).members.iter().filter(|it| it.redis_address.is_some() && it.is_connected).count() == 3;
    cluster.eventually("all addresses", || (1..=3).all(knows_all).then_some(()));
    let leader = cluster.leader();
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    (cluster, [leader, others[0], others[1]])
}

fn address(id: u64) -> String {
    format!(r#""outside{id}" "1637{id}""#)
}

/// Repeats a request until its reply contains `expected`, and returns that reply.
async fn until(client: &mut Redis, line: &str, expected: &str) -> String {
    loop {
        let reply = client.ask(line).await;
        if reply.contains(expected) {
            return reply;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[test]
fn every_node_is_a_sentinel_that_names_the_leader_and_announces_the_next_one() {
    let (mut cluster, [leader, first, second]) = start(|_| {});
    let mut subscriber = Redis::connect(&cluster, first);
    run(async {
        for id in 1..=3 {
            let mut client = Redis::connect(&cluster, id);
            assert_eq!(client.ask(GET_ADDRESS).await, format!("[{}]", address(leader)));
            let master = client.ask("SENTINEL MASTER mymaster").await;
            let begin = format!(r#"["name" "mymaster" "ip" "outside{leader}" "port" "1637{leader}" "runid" "#);
            assert!(master.starts_with(&begin) && master.contains(r#""flags" "master" "#), "{master}");
            assert!(master.ends_with(r#""num-slaves" "2" "num-other-sentinels" "2" "quorum" "2"]"#), "{master}");
            assert_eq!(client.ask("SENTINEL MASTERS").await, format!("[{master}]"));
            let (replicas, sentinels) =
                (client.ask("SENTINEL REPLICAS mymaster").await, client.ask("SENTINEL SENTINELS mymaster").await);
            for other in 1..=3 {
                let ip = format!(r#""ip" "outside{other}""#);
                assert_eq!((replicas.contains(&ip), sentinels.contains(&ip)), (other != leader, other != id));
            }
            assert_eq!(client.ask("SENTINEL GET-MASTER-ADDR-BY-NAME other").await, "nil[]");
            assert_eq!(client.ask("SENTINEL MASTER other").await, "-ERR No such master with that name");
            assert!(client.ask("ROLE").await.starts_with(r#"["master" :"#));
            assert_eq!(client.ask("CLUSTER SLOTS").await, "-ERR This instance has cluster support disabled");
            let reserved = "-ERR this channel is reserved for the events of Sentinel in Millstream";
            assert_eq!(client.ask("PUBLISH +switch-master forged").await, reserved);
            let report = cluster.client([id]).status_report(&client_address(id)).await.expect("a status");
            assert_eq!(report.redis_address, Some(format!("outside{id}:1637{id}")));
        }
        assert_eq!(subscriber.ask("SUBSCRIBE +switch-master").await, r#"["subscribe" "+switch-master" :1]"#);
        assert_eq!(subscriber.ask("SUBSCRIBE +slave").await, r#"["subscribe" "+slave" :2]"#);
    });
    cluster.kill(leader);
    // The dead leader is not named, although the followers have not noticed its end yet.
    assert_ne!(run(Redis::connect(&cluster, second).ask(GET_ADDRESS)), format!("[{}]", address(leader)));
    let next = cluster.leader();
    run(async {
        let payload = format!("mymaster outside{leader} 1637{leader} outside{next} 1637{next}");
        assert_eq!(subscriber.reply().await, format!(r#"["message" "+switch-master" "{payload}"]"#));
        assert!(subscriber.reply().await.ends_with(&format!(r#" @ mymaster outside{next} 1637{next}"]"#)));
        for id in [first, second] {
            let mut client = Redis::connect(&cluster, id);
            until(&mut client, GET_ADDRESS, &address(next)).await;
            until(&mut client, "SENTINEL REPLICAS mymaster", "s_down,slave,disconnected").await;
            until(&mut client, "INFO replication", r"role:master\r\nconnected_slaves:1\r\n").await;
        }
    });
}

fn with_sentinel_port(config: &mut Config) {
    config.resp.sentinel_listen = Some(format!("n{}:26379", config.node_id));
    config.resp.sentinel_advertise = Some(format!("outside{}:2637{0}", config.node_id));
}

fn sentinel(cluster: &Cluster, id: u64) -> Redis {
    Redis::connect_to(cluster, &format!("n{id}:26379"))
}

#[test]
fn the_sentinel_port_has_no_data_and_only_its_own_events() {
    let (mut cluster, [leader, first, second]) = start(with_sentinel_port);
    let [mut client, mut subscriber] = [first; 2].map(|id| sentinel(&cluster, id));
    run(async {
        assert_eq!(client.ask(GET_ADDRESS).await, format!("[{}]", address(leader)));
        assert_eq!(client.ask("ROLE").await, r#"["sentinel" ["mymaster"]]"#);
        assert!(client.ask("INFO").await.contains("redis_mode:sentinel"));
        until(&mut client, "SENTINEL SENTINELS mymaster", &format!(r#""port" "2637{second}""#)).await;
        assert_eq!(client.ask("SENTINEL REPLICAS mymaster").await, "[]", "every node says that it is a master");
        for line in ["GET a", "XADD s * f v", "PUBLISH +switch-master forged", "CONFIG GET *"] {
            assert!(client.ask(line).await.starts_with("-ERR unknown command"), "{line}");
        }
        assert_eq!(subscriber.ask("PSUBSCRIBE *").await, r#"["psubscribe" "*" :1]"#);
        assert_eq!(Redis::connect(&cluster, first).ask("PUBLISH news secret").await, ":0");
    });
    cluster.kill(leader);
    let next = cluster.leader();
    run(async {
        let mut event = String::new();
        while !event.contains("+switch-master") {
            event = subscriber.reply().await;
            assert!(!event.contains("secret"), "{event}");
        }
        assert!(event.ends_with(&format!(r#" outside{next} 1637{next}"]"#)), "{event}");
    });
}

#[test]
fn each_sentinel_port_announces_a_replica_that_fails_and_returns() {
    let (mut cluster, [leader, first, second]) = start(|config| {
        with_sentinel_port(config);
        config.resp.mode = RespMode::OnePrimary;
    });
    let mut subscribers = [leader, first].map(|id| sentinel(&cluster, id));
    for subscriber in &mut subscribers {
        run(subscriber.ask("PSUBSCRIBE *"));
    }
    let mut wait_for = |channel: &str| {
        let event = format!(
            r#""{channel}" "slave outside{second}:1637{second} outside{second} 1637{second} @ mymaster outside"#
        );
        for subscriber in &mut subscribers {
            run(async {
                while !subscriber.reply().await.contains(&event) {
                    tokio::task::yield_now().await;
                }
            });
        }
    };
    cluster.kill(second);
    wait_for("+sdown");
    cluster.boot(second).expect("it starts");
    wait_for("-sdown");
}

#[test]
fn the_sentinel_port_needs_a_login_unless_it_is_open() {
    for is_open in [false, true] {
        let cluster = Cluster::start(1, |config| {
            with_advertised_resp(config);
            with_sentinel_port(config);
            config.resp.sentinel_without_auth = is_open;
            config.security.administrator =
                Some(Administrator { name: "admin".into(), password: Secret::new("secret") });
        });
        run(async {
            let mut admin = Redis::connect(&cluster, 1);
            until(&mut admin, "AUTH admin secret", "OK").await;
            assert_eq!(admin.ask("ACL SETUSER app on >word").await, "OK");
            let mut client = sentinel(&cluster, 1);
            for line in [GET_ADDRESS, "INFO", "ROLE"] {
                assert_eq!(!client.ask(line).await.starts_with("-NOAUTH"), is_open, "{line}");
            }
            assert!(client.ask("AUTH app wrong").await.starts_with("-WRONGPASS"));
            assert_eq!(client.ask_all(&["AUTH app word", GET_ADDRESS]).await[1], format!("[{}]", address(1)));
            assert_eq!(admin.ask("ACL SETUSER app off").await, "OK");
            assert_eq!(!client.ask("ROLE").await.starts_with('-'), is_open);
        });
    }
}

#[test]
fn a_node_that_is_cut_off_fails_the_health_checks_and_names_no_leader() {
    let (cluster, [leader, first, second]) = start(|config| {
        with_sentinel_port(config);
        with_lasting_connections(config);
    });
    let [mut client, mut subscriber] = [leader; 2].map(|id| Redis::connect(&cluster, id));
    run(subscriber.ask("PSUBSCRIBE [-+]sdown"));
    let info = run(client.ask("INFO replication"));
    assert!(info.contains(r"role:master\r\nconnected_slaves:2\r\nslave0:ip=outside"), "{info}");
    cluster.cut(&[leader, first]);
    cluster.cut(&[leader, second]);
    run(async {
        let down = format!(r#"["pmessage" "[-+]sdown" "+sdown" "master mymaster outside{leader} 1637{leader}"]"#);
        assert_eq!(subscriber.reply().await, down);
        let info = until(&mut client, "INFO replication", "role:slave").await;
        assert_eq!(sentinel(&cluster, leader).reply().await, "closed");
        let mut check = Redis::connect(&cluster, leader);
        assert_eq!(
            check.ask_all(&["PING"; 2]).await,
            ["-MASTERDOWN this node reaches no leader; use another node", "PONG"]
        );
        assert!(!info.contains("role:master") && info.contains(r"master_link_status:down\r\n"), "{info}");
        assert!(info.contains(r"connected_slaves:0\r\n"), "{info}");
        assert!(client.ask("ROLE").await.starts_with(r#"["slave" "?" :0 "connect" "#));
        assert_eq!(client.ask(GET_ADDRESS).await, NO_LEADER);
        assert!(client.ask("SENTINEL MASTERS").await.contains(r#""flags" "s_down,o_down,master,disconnected""#));
        assert!(client.ask("SENTINEL CKQUORUM mymaster").await.starts_with("-NOQUORUM"));
    });
    cluster.heal();
    run(async {
        until(&mut client, "INFO replication", r"role:master\r\nconnected_slaves:2\r\n").await;
        assert_eq!(Redis::connect(&cluster, leader).ask("PING").await, "PONG");
    });
}

#[test]
fn with_one_primary_the_followers_are_replicas_that_accept_writes() {
    let (cluster, [leader, follower, _]) = start(|config| config.resp.mode = RespMode::OnePrimary);
    run(async {
        let [mut primary, mut replica] = [leader, follower].map(|id| Redis::connect(&cluster, id));
        assert!(primary.ask("HELLO").await.contains(r#""mode" "standalone" "role" "master""#));
        assert!(primary.ask("ROLE").await.contains(&format!("[[{} ", address(follower))));
        assert!(replica.ask("HELLO").await.contains(r#""mode" "standalone" "role" "replica""#));
        let role = format!(r#"["slave" "outside{leader}" :1637{leader} "connected" :"#);
        assert!(replica.ask("ROLE").await.starts_with(&role));
        let link =
            format!(r"role:slave\r\nmaster_host:outside{leader}\r\nmaster_port:1637{leader}\r\nmaster_link_status:up");
        assert!(replica.ask("INFO").await.contains(&link));
        assert_eq!(replica.ask("XADD s 1 a b").await, r#""1-0""#);
    });
}

#[test]
fn in_cluster_mode_the_leader_has_all_slots() {
    let (mut cluster, nodes @ [leader, first, second]) = start(|config| {
        config.resp.mode = RespMode::Cluster;
        with_lasting_connections(config);
    });
    let mut client = Redis::connect(&cluster, first);
    let ids = nodes.map(|id| run(Redis::connect(&cluster, id).ask("CLUSTER MYID")).replace('"', ""));
    assert!(ids.iter().all(|id| id.len() == 40) && ids[0] != ids[1], "{ids:?}");
    let slot_node = |n: usize| format!(r#"["outside{}" :1637{0} "{}" []]"#, nodes[n], ids[n]);
    let term = cluster.status(leader).term;
    run(async {
        let slots = format!("[[:0 :16383 {} {} {}]]", slot_node(0), slot_node(1), slot_node(2));
        assert_eq!(client.ask("CLUSTER SLOTS").await, slots);
        let lines = [
            format!(r"{} outside{leader}:1637{leader}@0 master - 0 0 {term} connected 0-16383\n", ids[0]),
            format!(r"{} outside{first}:1637{first}@0 myself,slave {} 0 0 {term} connected\n", ids[1], ids[0]),
            format!(r"{} outside{second}:1637{second}@0 slave {} 0 0 {term} connected\n", ids[2], ids[0]),
        ];
        assert_eq!(client.ask("CLUSTER NODES").await, format!("\"{}\"", lines.concat()));
        let shards = client.ask("CLUSTER SHARDS").await;
        assert!(shards.starts_with(&format!(r#"[["slots" [:0 :16383] "nodes" [["id" "{}" "#, ids[0])), "{shards}");
        assert_eq!(client.ask(&format!("CLUSTER REPLICAS {}", ids[0])).await.matches("slave").count(), 2);
        assert_eq!(
            client.ask(&format!("CLUSTER REPLICAS {}", ids[1])).await,
            "-ERR The specified node is not a master"
        );
        assert!(client.ask("CLUSTER INFO").await.starts_with(r#""cluster_state:ok\r\ncluster_slots_assigned:16384"#));
        let info = client.ask("INFO").await;
        assert!(info.contains("redis_mode:cluster") && info.contains("cluster_enabled:1"), "{info}");
        let replies = client.ask_all(&["CLUSTER KEYSLOT foo", "READONLY", "MSET a 1 b 2", "READWRITE"]).await;
        assert_eq!(replies, [":12182", "OK", "OK", "OK"]);
    });
    cluster.kill(second);
    run(async {
        until(&mut client, "CLUSTER NODES", "slave,fail").await;
        assert_eq!(client.ask("CLUSTER SLOTS").await, format!("[[:0 :16383 {} {}]]", slot_node(0), slot_node(1)));
    });
    cluster.kill(leader);
    run(async {
        assert_eq!(client.ask("CLUSTER SLOTS").await, NO_LEADER);
        until(&mut client, "CLUSTER INFO", "cluster_state:fail").await;
    });
}

#[test]
fn a_node_names_itself_if_the_leader_has_no_address() {
    let cluster = Cluster::start(3, super::support::with_resp);
    let follower = cluster.leader() % 3 + 1;
    assert_eq!(run(Redis::connect(&cluster, follower).ask(GET_ADDRESS)), format!(r#"["n{follower}" "6379"]"#));
}

#[test]
fn only_the_flag_opens_sentinel_to_clients_without_a_login() {
    for is_open in [false, true] {
        let cluster = Cluster::start(1, |config| {
            with_advertised_resp(config);
            config.resp.sentinel_without_auth = is_open;
            config.security.administrator =
                Some(Administrator { name: "admin".into(), password: Secret::new("secret") });
        });
        run(async {
            let mut admin = Redis::connect(&cluster, 1);
            until(&mut admin, "AUTH admin secret", "OK").await;
            assert_eq!(admin.ask("ACL SETUSER app on >word +@connection +subscribe -@dangerous").await, "OK");
            let mut app = Redis::connect(&cluster, 1);
            assert_eq!(app.ask_all(&["AUTH app word", GET_ADDRESS]).await[1], format!("[{}]", address(1)));
            assert_eq!(app.ask("SUBSCRIBE +switch-master").await, r#"["subscribe" "+switch-master" :1]"#);

            let mut client = Redis::connect(&cluster, 1);
            for line in ["GET a", "INFO", "SUBSCRIBE news", "SUBSCRIBE +switch-master news", "PSUBSCRIBE *", "ROLE"] {
                assert!(client.ask(line).await.starts_with("-NOAUTH"), "{line}");
            }
            for line in [GET_ADDRESS, "HELLO 3", "PING", "CLIENT SETINFO LIB-NAME a", "PSUBSCRIBE [-+]sdown"] {
                assert_eq!(!client.ask(line).await.starts_with("-NOAUTH"), is_open, "{line}");
            }
            assert!(client.ask("XLEN s").await.starts_with("-NOAUTH"));
        });
    }
}
