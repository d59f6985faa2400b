//! The RESP servers of three nodes: each executes any command, and its outcome is known after the failure of a leader.

use std::time::{Duration, Instant};

use super::support::{Redis, blocked, with_resp};
use crate::support::{Cluster, run};

fn followers(cluster: &Cluster) -> Vec<u64> {
    let leader = cluster.leader();
    cluster.running().into_iter().filter(|id| *id != leader).collect()
}

#[test]
fn any_node_takes_any_command() {
    let cluster = Cluster::start(3, with_resp);
    run(async {
        let mut clients: Vec<Redis> = (1..=3).map(|id| Redis::connect(&cluster, id)).collect();
        assert_eq!(clients[0].ask("XGROUP CREATE s g 0 MKSTREAM").await, "OK");
        for n in 1..=30 {
            let line = format!("XADD s {n} a b");
            assert_eq!(clients[n % 3].ask(&line).await, format!("\"{n}-0\""));
            // A read at another node sees it immediately.
            assert_eq!(clients[(n + 1) % 3].ask("XLEN s").await, format!(":{n}"));
        }
        assert_eq!(clients[1].ask("WATCH s").await, "OK");
        assert_eq!(clients[2].ask("XREADGROUP GROUP g c COUNT 1 STREAMS s >").await, r#"[["s" [["1-0" ["a" "b"]]]]]"#);
        clients[2].ask("XADD s * a b").await;
        let replies = clients[1].ask_all(&["MULTI", "XADD s * a b", "EXEC"]).await;
        assert_eq!(replies[2], "nil[]", "the append at another node was a change");
        for client in &mut clients {
            assert_eq!(client.ask("XPENDING s g").await, r#"[:1 "1-0" "1-0" [["c" "1"]]]"#);
            client.ask("XADD s * a b").await;
            // A majority has it immediately, all nodes soon.
            assert_eq!(client.ask("WAIT 2 30000").await, ":2");
            assert_eq!(client.ask("WAITAOF 1 2 30000").await, "[:1 :2]");
        }
        let info = clients[1].ask("INFO replication").await;
        for member in ["millstream_member0:id=1,address=", "millstream_member1:id=3,address="] {
            assert!(info.contains(member), "{info}");
        }
    });
}

#[test]
fn named_connections_of_other_nodes_are_listed_but_cannot_be_closed() {
    let mut cluster = Cluster::start(3, with_resp);
    cluster.leader();
    let mut workers = [1, 2, 3].map(|id| Redis::connect(&cluster, id));
    let mut dashboards = [1, 2, 3].map(|id| Redis::connect(&cluster, id));
    for worker in &mut workers {
        assert_eq!(run(worker.ask("CLIENT SETNAME worker")), "OK");
    }
    let list_with = |cluster: &Cluster, dashboard: &mut Redis, count: usize| {
        cluster.eventually("the workers are listed", || {
            Some(run(dashboard.ask("CLIENT LIST"))).filter(|list| list.matches(" name=worker ").count() == count)
        })
    };
    for dashboard in &mut dashboards {
        assert_eq!(list_with(&cluster, dashboard, 3).matches(" name= ").count(), 1, "only its own unnamed connection");
        assert_eq!(run(dashboard.ask("CLIENT LIST TYPE normal")).matches(" name=worker ").count(), 1);
    }

    let list = list_with(&cluster, &mut dashboards[0], 3);
    let line = list.split("\\n").find(|line| line.ends_with(" millstream-node=2")).expect("the worker at node 2");
    let field = |name: &str| line.split(' ').find_map(|field| field.strip_prefix(name)).expect("a field");
    run(async {
        workers[1].send_lines(&["XREAD BLOCK 0 STREAMS s $"]).await;
        blocked(&mut dashboards[1], 1).await;
        // In this network, all connections have the same addresses.
        for dashboard in &mut dashboards {
            for (command, name) in
                [("KILL ID", "id="), ("KILL ADDR", "addr="), ("KILL LADDR", "laddr="), ("UNBLOCK", "id=")]
            {
                assert_eq!(dashboard.ask(&format!("CLIENT {command} {}", field(name))).await, ":0");
            }
            assert_eq!(dashboard.ask(&format!("CLIENT KILL {}", field("addr="))).await, "-ERR No such client");
        }
        assert_eq!(dashboards[0].ask("CLIENT KILL USER default").await, ":1");
    });
    list_with(&cluster, &mut dashboards[1], 2);
    cluster.kill(3);
    assert!(list_with(&cluster, &mut dashboards[0], 1).contains(" millstream-node=2"));
}

#[test]
fn blocked_clients_are_served_in_order_across_nodes() {
    let cluster = Cluster::start(3, with_resp);
    run(async {
        let mut clients: Vec<Redis> = (1..=3).map(|id| Redis::connect(&cluster, id)).collect();
        clients[0].ask("XGROUP CREATE s g $ MKSTREAM").await;
        for round in 0..5 {
            let mut waiting = Vec::new();
            for n in 0..9 {
                // Three readers at each node, in order; the nodes in any order.
                let at = (n / 3 + round) % 3;
                let mut waiter = Redis::connect(&cluster, at as u64 + 1);
                waiter.send_lines(&[&format!("XREADGROUP GROUP g c{n} COUNT 1 BLOCK 0 STREAMS s >")]).await;
                blocked(&mut clients[at], n % 3 + 1).await;
                waiting.push(waiter);
            }
            for (n, waiter) in waiting.iter_mut().enumerate() {
                let id = clients[n % 3].ask("XADD s * a b").await;
                assert_eq!(
                    waiter.reply().await,
                    format!(r#"[["s" [[{id} ["a" "b"]]]]]"#),
                    "waiter {n} of round {round}"
                );
            }
        }
    });
}

#[test]
fn a_leader_dies_and_clients_of_the_others_notice_nothing() {
    let mut cluster = Cluster::start(3, with_resp);
    let leader = cluster.leader();
    let (kill, killed) = tokio::sync::oneshot::channel::<()>();
    let mut tasks = Vec::new();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("threads");
    let followers = followers(&cluster);
    for (number, id) in followers.iter().cycle().take(6).enumerate() {
        let mut client = Redis::connect(&cluster, *id);
        tasks.push(runtime.spawn(async move {
            // A command that a node sent twice was applied once.
            for n in 0..200 {
                let reply = client.ask(&format!("XADD s{number} * n {n}")).await;
                assert!(reply.starts_with('"'), "{reply}");
            }
        }));
    }
    // A consumer waits at a follower during all of this.
    let mut consumer = Redis::connect(&cluster, followers[0]);
    let mut waiting = Redis::connect(&cluster, followers[1]);
    runtime.block_on(async {
        assert_eq!(consumer.ask("XGROUP CREATE jobs g $ MKSTREAM").await, "OK");
        consumer.send_lines(&["XREADGROUP GROUP g c BLOCK 0 STREAMS jobs >"]).await;
        assert!(consumer.is_silent().await);
        let _ = kill.send(());
        let _ = killed.await;
    });
    cluster.kill(leader);
    runtime.block_on(async {
        for task in tasks {
            task.await.expect("no error");
        }
        for number in 0..6 {
            assert_eq!(waiting.ask(&format!("XLEN s{number}")).await, ":200", "neither lost nor doubled");
        }
        assert_eq!(waiting.ask("XADD jobs 5 a b").await, "\"5-0\"");
        assert_eq!(consumer.reply().await, r#"[["jobs" [["5-0" ["a" "b"]]]]]"#);
    });
    drop(runtime);
}

#[test]
fn without_a_majority_no_command_reports_success() {
    let mut cluster = Cluster::start(3, |config| {
        with_resp(config);
        config.resp.wait = Duration::from_millis(1_500);
    });
    let leader = cluster.leader();
    let mut clients: Vec<(u64, Redis)> = (1..=3).map(|id| (id, Redis::connect(&cluster, id))).collect();
    run(async {
        for (_, client) in &mut clients {
            client.ask("XADD s * a b").await;
        }
    });
    let others: Vec<u64> = cluster.running().into_iter().filter(|id| *id != leader).collect();
    for id in &others {
        cluster.kill(*id);
    }
    run(async {
        let (_, client) = clients.iter_mut().find(|(id, _)| *id == leader).expect("three clients");
        // Together, because the node closes the connection after the errors.
        let replies = client.ask_all(&["XADD s * a b", "XLEN s", "PING", "WAIT 1 50"]).await;
        assert!(
            replies[0].starts_with("-UNKNOWN nobody knows") || replies[0].starts_with("-CLUSTERDOWN"),
            "{replies:?}"
        );
        assert!(replies[1].starts_with("-CLUSTERDOWN"), "{replies:?}");
        assert!(replies[2] == "PONG" && replies[3].starts_with(':'), "{replies:?}");
    });
    for id in others {
        cluster.boot(id).expect("it starts");
    }
    cluster.leader();
    assert!(run(Redis::connect(&cluster, leader).ask("XADD s * a b")).starts_with('"'));
}

/// `idle` and `inactive` of a consumer in XINFO CONSUMERS, in milliseconds.
async fn idle(client: &mut Redis, consumer: &str) -> (u64, i64) {
    idle_in(&client.ask("XINFO CONSUMERS s g").await, consumer)
}

fn idle_in(reply: &str, consumer: &str) -> (u64, i64) {
    let of = reply.split(&format!(r#""name" "{consumer}""#)).nth(1).expect("there is such a consumer");
    let number = |name: &str| {
        let rest = of.split(&format!(r#""{name}" :"#)).nth(1).expect("a field");
        rest.split([' ', ']']).next().expect("a number").parse::<i64>().expect("a number")
    };
    (u64::try_from(number("idle")).expect("not negative"), number("inactive"))
}

fn millis(since: Instant) -> u64 {
    // The times come from several clocks and are truncated to milliseconds.
    since.elapsed().as_millis() as u64 + 3
}

#[test]
fn an_empty_read_resets_the_idle_time_of_the_consumer() {
    const REST: Duration = Duration::from_millis(300);
    // An election would reset the idle times. A stable leader would take too long to replace.
    let mut cluster = Cluster::start(3, |config| {
        with_resp(config);
        (config.raft.election_ms_min, config.raft.election_ms_max) = (2_000, 4_000);
        config.raft.leader_timeout_ms = None;
    });
    let leader = cluster.leader();
    let mut clients: Vec<(u64, Redis)> = (1..=3).map(|id| (id, Redis::connect(&cluster, id))).collect();
    let polls = "XREADGROUP GROUP g polls STREAMS s >";
    run(async {
        let (_, client) = &mut clients[0];
        client.ask("XGROUP CREATE s g $ MKSTREAM").await;
        for line in [polls, "XREADGROUP GROUP g rests STREAMS s >"] {
            assert_eq!(client.ask(line).await, "nil[]");
        }
        // The node already has a session for it.
        for (_, client) in &mut clients {
            assert_eq!(client.ask(polls).await, "nil[]");
        }
        for at in 0..3 {
            tokio::time::sleep(REST).await;
            let index = cluster.status(leader).applied_index;
            let polled = Instant::now();
            assert_eq!(clients[at].1.ask(polls).await, "nil[]");
            for (id, client) in &mut clients {
                let (idle_ms, inactive) = idle(client, "polls").await;
                assert!(idle_ms <= millis(polled), "{idle_ms} at node {id}");
                assert_eq!(inactive, -1, "it never got anything");
                assert!(REST.as_millis() as u64 <= idle(client, "rests").await.0 + 3, "at node {id}");
                let within = client.ask_all(&["MULTI", "XINFO CONSUMERS s g", "EXEC"]).await;
                assert!(idle_in(&within[2], "polls").0 <= millis(polled), "within a transaction at node {id}");
                let full = client.ask("XINFO STREAM s FULL").await;
                let seen = |name: &str| {
                    let of = full.split(&format!(r#""name" "{name}" "seen-time" :"#)).nth(1).expect("a consumer");
                    of.split(' ').next().expect("a number").parse::<u64>().expect("a number")
                };
                assert!(seen("rests") + REST.as_millis() as u64 <= seen("polls") + 3, "at node {id}");
            }
            // The log has three transactions and no poll.
            assert_eq!(cluster.status(leader).applied_index, index + 3);
        }

        // A consumer that was deleted and created again starts with new times.
        let (_, client) = &mut clients[1];
        assert_eq!(client.ask("XGROUP DELCONSUMER s g polls").await, ":0");
        tokio::time::sleep(REST).await;
        let made = Instant::now();
        assert_eq!(client.ask("XGROUP CREATECONSUMER s g polls").await, ":1");
        assert!(idle(client, "polls").await.0 <= millis(made));
        tokio::time::sleep(REST).await;
        assert!(REST.as_millis() as u64 <= idle(client, "polls").await.0 + 3);
    });

    // A new leader does not know the reads before its election.
    let failover = Instant::now();
    cluster.kill(leader);
    let next = cluster.leader();
    clients.retain(|(id, _)| *id != leader);
    run(async {
        for (id, client) in &mut clients {
            for name in ["polls", "rests"] {
                let idle_ms = idle(client, name).await.0;
                assert!(idle_ms <= millis(failover), "{name} at node {id} under node {next}: {idle_ms}");
            }
        }
        tokio::time::sleep(REST).await;
        let polled = Instant::now();
        let (_, client) = &mut clients[0];
        assert_eq!(client.ask(polls).await, "nil[]");
        for (id, client) in &mut clients {
            assert!(idle(client, "polls").await.0 <= millis(polled), "at node {id}");
            assert!(REST.as_millis() as u64 <= idle(client, "rests").await.0 + 3, "at node {id}");
        }
    });
}
