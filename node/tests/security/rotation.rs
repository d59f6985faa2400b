//! The replacement of passwords, CAs and the cluster secret in a running cluster.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use millstream_client::{Append, Client, Consumer, ErrorReason, Read, ReadGroup};
use millstream_node::config::{Secret, TlsFiles};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::tls::Ca;
use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, peer, run};

fn problems(cluster: &Cluster) -> String {
    cluster.server(1).replica().health().problems().into_iter().map(|problem| problem.text + "\n").collect()
}

fn wait_for_problem(cluster: &Cluster, text: &str) {
    cluster.eventually(text, || problems(cluster).contains(text).then_some(()));
}

fn wait_for_health(cluster: &Cluster) {
    cluster.eventually("health", || problems(cluster).is_empty().then_some(()));
}

fn all_nodes_get_an_append(cluster: &Cluster) {
    run(cluster.client([1, 2, 3]).append(Append::to("orders").field("a", "b"))).expect("appended");
    cluster.converged();
}

#[test]
fn the_cluster_secret_is_replaced_without_a_stop() {
    const OLD: &str = "the old cluster secret";
    const NEW: &str = "the new cluster secret";
    let folder = tempfile::tempdir().expect("a folder");
    let file = |id: u64| folder.path().join(id.to_string());
    let write = |id, secret: &str| fs::write(file(id), secret).expect("written");
    let mut cluster = Cluster::start(3, |config| {
        write(config.node_id, OLD);
        config.security.cluster_secret = Some(Secret::new(OLD));
        config.security.cluster_secret_file = Some(file(config.node_id));
    });
    write(1, NEW);
    write(2, NEW);
    write(3, "too short");
    wait_for_problem(&cluster, "node 1: node 3 lacks its new cluster secret");
    wait_for_problem(&cluster, "node 2: node 3 lacks its new cluster secret");
    wait_for_problem(&cluster, "node 3: it keeps its old cluster secret");

    cluster.stop(3);
    wait_for_problem(&cluster, "node 1: it accepts the old cluster secret until node 3 answers");
    cluster.boot(3).expect("it starts with the old secret");
    all_nodes_get_an_append(&cluster);

    write(3, NEW);
    wait_for_health(&cluster);
    all_nodes_get_an_append(&cluster);
    cluster.join(4, |config| config.security.cluster_secret = Some(Secret::new(OLD))).expect("it starts");
    cluster.eventually("a refusal of the old secret", || {
        let client = cluster.client([1, 2, 3]).with_deadline(Duration::from_secs(2));
        let refused = run(client.add_learner(4, peer(4))).expect_err("not a member");
        refused.to_string().contains("another cluster secret").then_some(())
    });
}

#[test]
fn health_names_a_node_that_has_missed_the_new_ca() {
    let (old, new) = (Ca::new("old"), Ca::new("new"));
    let files = |id: u64| {
        let [certificate, key, ca] = ["certificate", "key", "ca"].map(|name| old.path(&format!("{name}-{id}")));
        TlsFiles { certificate, key, ca: Some(ca) }
    };
    let install = |id, ca: &Ca| {
        let (from, to) = (ca.node("next"), files(id));
        fs::copy(from.certificate, to.certificate).expect("copied");
        fs::copy(from.key, to.key).expect("copied");
        fs::copy(ca.path("ca.pem"), to.ca.expect("set")).expect("copied");
    };
    let cluster = Cluster::start(3, |config| {
        install(config.node_id, &old);
        if config.node_id != 3 {
            let both = [&old, &new].map(|ca| fs::read(ca.path("ca.pem")).expect("readable")).concat();
            fs::write(files(config.node_id).ca.expect("set"), both).expect("written");
        }
        config.security.peer_tls = Some(files(config.node_id));
    });
    wait_for_problem(&cluster, "the flag --tls-ca or --peer-tls-ca must agree on all members, but is a file with 1 CA");
    install(1, &new);
    install(2, &new);
    wait_for_problem(&cluster, "node 1: it cannot open new connections to node 3");
    install(3, &new);
    wait_for_health(&cluster);
    all_nodes_get_an_append(&cluster);
}

/// A node with the user `ada`, who has the passwords `old` and `new`, and the group `g` of the stream `s`.
fn node_with_two_passwords() -> Cluster {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let lines =
            ["ACL SETUSER ada on >old >new ~* +@all", "XGROUP CREATE s g 0 MKSTREAM", "XGROUP POLICY s g LEASE 600000"];
        assert_eq!(Redis::connect(&cluster, 1).ask_all(&lines).await, ["OK"; 3]);
    });
    cluster
}

fn ada(cluster: &Cluster, password: &str) -> Client {
    Client::connect(cluster.client_options([1]).with_user("ada", password)).expect("valid options")
}

async fn until_waiting(cluster: &Cluster, reads: usize) {
    while cluster.server(1).replica().watch().places_taken() < reads {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[test]
fn a_removed_password_ends_only_the_calls_that_use_it() {
    let cluster = node_with_two_passwords();
    run(async {
        let hour = Duration::from_secs(3_600);
        // A source without a new password must not cause retries.
        let old = ada(&cluster, "old").with_password_source(|| Some("old".into()));
        let (new, mut admin) = (ada(&cluster, "new"), Redis::connect(&cluster, 1));
        let consumer = Consumer::new(&old, "s", "g", "worker");
        let rotate = async {
            let (read, read_group, consumed, ()) = tokio::join!(
                old.read(Read::new().new_entries("s").wait(hour)),
                old.read_group(ReadGroup::new("g", "c").new_entries("s").wait(hour)),
                consumer.run(async |_| Ok(())),
                async {
                    until_waiting(&cluster, 4).await;
                    assert_eq!(admin.ask("ACL SETUSER ada <old").await, "OK");
                }
            );
            let reasons = [read.expect_err("ended").reason(), read_group.expect_err("ended").reason()];
            assert_eq!(reasons, [Some(ErrorReason::Unauthenticated); 2]);
            let ended = consumed.expect_err("ended");
            assert!(format!("{ended:?}").contains("Unauthenticated"), "{ended:?}");
            assert_eq!(admin.ask("XADD s 1 a b").await, r#""1-0""#);
        };
        let (read, ()) = tokio::join!(new.read(Read::new().new_entries("s").wait(hour)), rotate);
        read.expect("the call with the other password has continued");
    });
}

#[test]
fn a_client_continues_with_the_new_password_of_its_source() {
    let cluster = node_with_two_passwords();
    run(async {
        let file = Arc::new(Mutex::new("old"));
        let [worker, producer] = [file.clone(), file.clone()]
            .map(|file| ada(&cluster, "old").with_password_source(move || Some((*file.lock()).to_owned())));
        let (deliveries, mut delivered) = mpsc::unbounded_channel();
        let rotate = async {
            until_waiting(&cluster, 1).await;
            *file.lock() = "new";
            cluster.client([1]).set_user("ada", ["<old"]).await.expect("removed");
            producer.append(Append::to("s").field("a", "b")).await.expect("appended");
            delivered.recv().await.expect("delivered");
        };
        let handler = move |_| {
            deliveries.send(()).expect("the test waits");
            async { Ok(()) }
        };
        let consumer = Consumer::new(&worker, "s", "g", "worker");
        tokio::select! {
            ended = consumer.run(handler) => panic!("{ended:?}"),
            () = rotate => {}
        }
    });
}

#[test]
fn redis_connections_outlast_their_password_and_health_counts_them() {
    let cluster = node_with_two_passwords();
    run(async {
        let mut clients = Vec::new();
        for password in ["old", "old", "old", "new"] {
            let mut client = Redis::connect(&cluster, 1);
            assert_eq!(client.ask(&format!("AUTH ada {password}")).await, "OK");
            clients.push(client);
        }
        assert_eq!(problems(&cluster), "");
        assert_eq!(clients[0].ask_all(&["ACL SETUSER ada <old", "XADD s 1 a b"]).await, ["OK", r#""1-0""#]);
        assert!(problems(&cluster).starts_with("node 1: user ada has 3 Redis connections with a removed password"));
        assert_eq!(clients[1].ask("AUTH ada new").await, "OK");
        assert_eq!(clients[2].ask("RESET").await, "RESET");
        assert!(problems(&cluster).contains("has 1 Redis connection with"));
        assert_eq!(clients[2].ask("CLIENT KILL USER ada").await, ":3");
    });
    wait_for_health(&cluster);
}
