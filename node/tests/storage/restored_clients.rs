//! Clients that survive a restore: what the old cluster gave them is useless or harmless in the new one.

use std::path::{Path, PathBuf};

use millstream_client::{Append, Batch, Client, ErrorReason, Freshness, Receipt};
use millstream_proto::v1 as pb;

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
    // The connections of the clients outlive the node.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("threads");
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
