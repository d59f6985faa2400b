//! Clients that survive a restore: what the old cluster gave them is useless or harmless in the new one. They use no other cluster.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use futures::TryStreamExt;
use millstream_client::{
    Append, Batch, Client, Consumer, ConsumerEvent, Error, ErrorReason, Freshness, Queue, Receipt, Tail,
};
use millstream_proto::v1 as pb;
use tokio::runtime::Runtime;

use super::backup::{back_up, restore_to};
use crate::support::{Cluster, run, wipe};

fn make_backup(cluster: &Cluster, name: &str) -> PathBuf {
    let file = cluster.directory.path().join(name);
    run(back_up(&cluster.client([1]), &file));
    file
}

/// Replaces the only node by one that is restored from `file`, at the same address.
fn replace_node(cluster: &mut Cluster, file: &Path) {
    cluster.kill(1);
    wipe(&cluster.data_dir(1));
    restore_to(file, cluster.data_dir(1)).expect("restored");
    cluster.boot(1).expect("it starts");
    cluster.leader();
}

/// A runtime in which the connections of clients outlive a node.
fn background() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("threads")
}

async fn append(client: &Client) -> Receipt {
    client.append(Append::to("orders").field("a", "b")).await.expect("appended").receipt
}

async fn open_session(cluster: &Cluster) -> u64 {
    cluster.client([1]).call(pb::OpenSessionRequest {}).await.expect("opened").session_id
}

#[test]
fn no_session_of_an_earlier_cluster_exists_or_is_opened_again() {
    let mut cluster = Cluster::start(1, |_| ());
    let mut sessions = vec![run(open_session(&cluster))];
    let first = make_backup(&cluster, "first");
    let second = cluster.directory.path().join("second");
    sessions.push(run(open_session(&cluster)));
    // The same backup twice, a backup of a restored cluster twice, and then the older backup again.
    for file in [&first, &first, &second, &second, &first] {
        let last_index = cluster.status(1).last_log_index;
        replace_node(&mut cluster, file);
        let session = run(open_session(&cluster));
        assert!(last_index < session && session < 1 << 53, "{session} after {last_index}");
        for &session_id in &sessions {
            let closed = run(cluster.client([1]).call(pb::CloseSessionRequest { session_id })).expect("answered");
            assert!(!closed.closed, "session {session_id}");
        }
        sessions.push(session);
        if !second.exists() {
            make_backup(&cluster, "second");
        }
    }
}

#[test]
fn clients_of_the_old_cluster_continue_and_its_guards_fail() {
    let mut cluster = Cluster::start(1, |_| ());
    let runtime = background();
    let (before, after) = (cluster.client([1]), cluster.client([1]));
    let in_backup = runtime.block_on(append(&before));
    let file = make_backup(&cluster, "backup");
    runtime.block_on(append(&before));
    let lost = runtime.block_on(append(&after));

    replace_node(&mut cluster, &file);
    runtime.block_on(async {
        for client in [&before, &after] {
            // A read replaces the broken connection, on which a write would have an unknown outcome.
            let info = client.with_freshness(Freshness::AtLeast(lost)).get_stream("orders").await.expect("read");
            assert_eq!((info.length, info.last_change_index), (1, in_backup.log_index));
        }
        let guarded = |receipt: Receipt| {
            let later = Append::to("later").field("a", "b");
            after.batch(Batch::new().unchanged("orders", receipt.log_index).add(later))
        };
        assert_eq!(guarded(lost).await.expect_err("that change is lost").reason(), Some(ErrorReason::GuardFailed));
        guarded(in_backup).await.expect("the stream is as it was then");
        for client in [&before, &after, &cluster.client([1])] {
            assert!(lost.log_index < append(client).await.log_index);
        }
        assert_eq!(before.get_stream("orders").await.expect("read").length, 4);
    });
}

/// A client of node 1, whose second endpoint is the only node of `other`.
fn client_of_both(cluster: &mut Cluster, other: &Cluster) -> Client {
    cluster.adopt(other, 1, 2);
    cluster.client([1, 2])
}

/// Checks that writes, reads, workers, tails and backups fail with an error that contains `problem`.
async fn assert_all_calls_fail(client: &Client, problem: &str) {
    let client = client.with_deadline(Duration::from_secs(2));
    let order = || Append::to("orders").field("a", "b");
    // A read replaces the broken connection, on which a write would have an unknown outcome.
    let read = client.get_stream("orders").await.expect_err("no read");
    let keyed = client.with_request_key("key");
    let mut tail = pin!(client.tail(Tail::of("orders")));
    let (write, keyed, tail, backup) =
        tokio::join!(client.append(order()), keyed.append(order()), tail.try_next(), client.backup());
    for error in [read, write.expect_err("no write"), keyed.expect_err("no write"), tail.expect_err("no tail")] {
        // On a busy machine, the last attempt of a write may get no answer in time, which makes its outcome unknown.
        assert!(error.to_string().contains(problem), "{error}");
    }
    assert!(backup.is_err());

    // A worker reports each failure, and keeps trying.
    let (sender, mut events) = tokio::sync::mpsc::unbounded_channel();
    let worker = Consumer::new(&client, "orders", "g", "c").on_event(move |event| drop(sender.send(event.clone())));
    let is_refused = async {
        while let Some(ConsumerEvent::Disconnected { address, error, .. }) = events.recv().await {
            if matches!(error, Error::Unavailable { message, .. } if format!("{address}: {message}").contains(problem))
            {
                return true;
            }
        }
        false
    };
    tokio::select! {
        ended = worker.run(|_| async { Ok(()) }) => panic!("the worker has ended: {ended:?}"),
        is_refused = is_refused => assert!(is_refused, "the worker has connected"),
    }
}

#[test]
fn a_client_uses_neither_an_unrelated_cluster_nor_one_that_is_created_again() {
    let (mut cluster, other) = (Cluster::start(1, |_| ()), Cluster::start(1, |_| ()));
    let runtime = background();
    run(other.client([1]).declare_queue(Queue::new("orders", "g"))).expect("declared");
    let client = client_of_both(&mut cluster, &other);
    runtime.block_on(append(&client));
    let file = make_backup(&cluster, "backup");

    cluster.kill(1);
    runtime.block_on(assert_all_calls_fail(&client, "n2:7420: this node belongs to another cluster"));

    wipe(&cluster.data_dir(1));
    cluster.boot(1).expect("it starts");
    run(cluster.client([1]).declare_queue(Queue::new("orders", "g"))).expect("declared");
    runtime.block_on(assert_all_calls_fail(&client, "this node belongs to another cluster"));
    for stranger in [&cluster, &other] {
        assert_eq!(run(stranger.client([1]).get_stream("orders")).expect("read").length, 0);
    }

    replace_node(&mut cluster, &file);
    assert_eq!(runtime.block_on(client.get_stream("orders")).expect("read").length, 1);
}

#[test]
fn a_client_follows_a_chain_of_restores_and_a_second_restore_of_one_backup() {
    let mut cluster = Cluster::start(1, |_| ());
    let runtime = background();
    let (active, idle) = (cluster.client([1]), cluster.client([1]));
    runtime.block_on(append(&idle));
    let first = make_backup(&cluster, "first");
    let second = cluster.directory.path().join("second");
    for (file, length) in [(&first, 1), (&first, 1), (&second, 2), (&first, 1), (&second, 2)] {
        replace_node(&mut cluster, file);
        assert_eq!(runtime.block_on(active.get_stream("orders")).expect("read").length, length);
        runtime.block_on(append(&active));
        if !second.exists() {
            make_backup(&cluster, "second");
        }
    }
    assert_eq!(runtime.block_on(idle.get_stream("orders")).expect("read").length, 3);
}

#[test]
fn a_client_does_not_return_to_the_cluster_that_a_restored_one_has_replaced() {
    let (mut first, mut second) = (Cluster::start(1, |_| ()), Cluster::start(1, |_| ()));
    let runtime = background();
    run(append(&first.client([1])));
    replace_node(&mut second, &make_backup(&first, "backup"));
    let client = client_of_both(&mut first, &second);
    runtime.block_on(client.get_stream("orders")).expect("read");
    first.kill(1);
    runtime.block_on(client.get_stream("orders")).expect("read");
    runtime.block_on(append(&client));

    first.boot(1).expect("it starts");
    first.leader();
    second.kill(1);
    runtime.block_on(assert_all_calls_fail(
        &client,
        "n1:7420: this client has used a cluster that was restored or promoted later",
    ));
    assert_eq!(run(first.client([1]).get_stream("orders")).expect("read").length, 1);
}
