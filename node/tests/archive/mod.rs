//! The archive in whole clusters, with an object store in memory.

mod audit;
mod clock_steps;
mod erasure;
mod expectations;
mod mistakes;
mod offload;
mod one_cluster;
mod recover;
mod restore;
mod standby;

use std::sync::Arc;
use std::time::Duration;

use millstream_client::ArchiveRequest;
use millstream_client::proto::admin as pb;
use millstream_node::config::Config;
use millstream_objects::MemoryStore;

use crate::resp::support::{Redis, request, with_resp};
use crate::support::{Cluster, run};

fn with_short_intervals(config: &mut Config) {
    with_resp(config);
    config.archive.interval = Duration::from_millis(50);
    config.archive.check_interval = Duration::from_millis(200);
    config.archive.object_bytes = 64 << 10;
}

fn with_archive(store: &Arc<MemoryStore>) -> impl Fn(&mut Config) {
    |config| {
        with_short_intervals(config);
        config.archive.store = Some(store.clone());
    }
}

/// Starts a cluster, and waits for its first base.
fn start(nodes: u64) -> (Cluster, Arc<MemoryStore>) {
    let store = Arc::default();
    let cluster = Cluster::start(nodes, with_archive(&store));
    wait_until_restorable(&cluster);
    (cluster, store)
}

fn wait_until_restorable(cluster: &Cluster) -> u64 {
    let index = cluster.status(cluster.leader()).applied_index;
    cluster.eventually("the archive has the state", || {
        let last = call(cluster, pb::GetArchiveRequest {}).ok()?.windows.pop()?.last?;
        (index <= last.log_index).then_some(last.log_index)
    })
}

/// The problems of the archive on node 1.
fn problems(cluster: &Cluster) -> Vec<String> {
    cluster.status(1).archive.unwrap_or_default().problems
}

fn wait_for_problem(cluster: &Cluster, part: &str) {
    cluster.eventually(part, || problems(cluster).into_iter().find(|problem| problem.contains(part)));
}

fn wait_for_no_problem(cluster: &Cluster) {
    cluster.eventually("the end of all problems", || problems(cluster).is_empty().then_some(()));
}

fn call<R: ArchiveRequest>(cluster: &Cluster, request: R) -> Result<R::Output, String> {
    run(async { cluster.client(cluster.running()).archive(request, |_| {}).await }).map_err(|error| error.to_string())
}

fn ask(cluster: &Cluster, request: &str) -> String {
    let node = cluster.running().pop_last().expect("a node");
    run(async { Redis::connect(cluster, node).ask(request).await })
}

/// Sends requests one by one, none of which may fail.
fn write(cluster: &Cluster, requests: &[&str]) {
    for request in requests {
        let reply = ask(cluster, request);
        assert!(!reply.starts_with('-'), "{request}: {reply}");
    }
}

fn paths(store: &MemoryStore, folder: &str) -> Vec<String> {
    store.objects().keys().filter(|path| path.contains(&format!("/{folder}/"))).cloned().collect()
}

fn script(cluster: &Cluster, source: &str) {
    let reply = run(async {
        let mut client = Redis::connect(cluster, cluster.running().pop_last().expect("a node"));
        client.send(&request(&["EVAL", source, "0"])).await;
        client.reply().await
    });
    assert!(!reply.starts_with('-'), "{reply}");
}
