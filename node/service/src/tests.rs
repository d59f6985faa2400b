//! The service on a single node.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use millstream_node_access::{Access, Caller, Users};
use millstream_node_archiver::Archiver;
use millstream_node_config::{Config, Engine};
use millstream_node_replica::{Committed, Freshness, Replica, ReplicaParts};
use millstream_node_storage::{DataDir, Wal, WalOptions};
use millstream_node_watch::Watch;
use millstream_node_world::World;
use millstream_streams::{
    Ack, Append, ChangeUsers, Command, CreateGroup, EntryId, Fields, GroupName, GroupPosition, GroupRead,
    GroupReadFrom, NewId, Query, ReadGroup, Refusal, Reply, StreamName,
};
use tempfile::TempDir;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::{Blocking, Error, Result, Service};

/// A node without listeners that is a cluster of its own.
struct SingleNode {
    replica: Replica,
    wal: Wal,
    directory: TempDir,
}

impl SingleNode {
    async fn stop(self) -> TempDir {
        self.replica.shutdown().await.unwrap();
        self.wal.close().await;
        self.directory
    }
}

async fn start() -> (SingleNode, Service, Caller) {
    start_in(tempfile::tempdir().unwrap()).await
}

async fn start_in(directory: TempDir) -> (SingleNode, Service, Caller) {
    let world = World::real();
    let config = Config { data_dir: directory.path().join("data"), engine: Engine::Memory, ..Config::single_node() };
    let data_dir = DataDir::open(&world, &config.data_dir, config.node_id).unwrap();
    let wal = Wal::open(&world, &data_dir.wal_path(), WalOptions::default()).unwrap();
    let parts = ReplicaParts { world, config, data_dir, log: wal.group(0), watch: Watch::new(10), probe: None };
    let archiver = Archiver::start(parts).await.unwrap();
    let replica = archiver.replica().clone();
    let service =
        Service::new(archiver, Access::new(false), None, [].into()).for_redis_clients(Duration::from_secs(30));
    service.barrier(Freshness::Linearizable).await.unwrap();
    let registered = async {
        while replica.status().members.iter().all(|member| member.client_address.is_empty()) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), registered).await.unwrap();
    let caller = service.accounts().anonymous().unwrap();
    (SingleNode { replica, wal, directory }, service, caller)
}

fn stream(name: &str) -> StreamName {
    StreamName::new(name).unwrap()
}

fn append(name: &str, ms: u64, bytes: usize) -> Command {
    let (id, fields) = (NewId::Explicit(EntryId::new(ms, 0)), Fields::from_pairs([("", vec![b'x'; bytes])]).unwrap());
    Append {
        stream: stream(name),
        id,
        fields,
        no_create: false,
        trim: None,
        idempotency: None,
        defaults: None,
        if_key_last_id: None,
    }
    .into()
}

/// Executes commands at the same time, while another one is in progress.
async fn together(service: &Service, calls: &[(&Caller, Command)]) -> Vec<Result<Committed>> {
    let _other = service.coalesce_queue.begin();
    join_all(calls.iter().map(|(caller, command)| service.execute(None, caller, command))).await
}

fn id(result: &Result<Committed>) -> u64 {
    let Ok(Committed { outcome: Ok(Reply::Appended(appended)), .. }) = result else { panic!("{result:?}") };
    appended.id.ms
}

fn log_entries(results: &[Result<Committed>]) -> usize {
    results.iter().flatten().map(|committed| committed.log_index).collect::<BTreeSet<_>>().len()
}

async fn set_user(service: &Service, name: &str, rules: &str) -> Caller {
    let rules: Vec<_> = rules.split(' ').map(str::to_owned).collect();
    let change = |users: &Users| Ok(ChangeUsers { set: vec![users.changed(name, &rules).unwrap()], delete: vec![] });
    service.accounts().change_users::<Error>(&service.accounts().anonymous().unwrap(), change).await.unwrap();
    service.accounts().authenticate(None, name, b"").unwrap()
}

#[tokio::test]
async fn commands_share_an_entry_and_keep_their_outcomes() {
    let (node, service, caller) = start().await;
    let results = together(&service, &[5, 4, 6].map(|ms| (&caller, append("s", ms, 10)))).await;
    assert_eq!((id(&results[0]), id(&results[2]), log_entries(&results)), (5, 6, 1));
    assert!(matches!(results[1], Err(Error::Refused(Refusal::IdNotGreater { .. }))));
    node.stop().await;
}

#[tokio::test]
async fn an_append_to_a_full_stream_shares_no_entry() {
    use millstream_streams::{Capacity, SetCapacity};

    let (node, service, caller) = start().await;
    let capacity = Capacity { max_length: Some(1), ..Capacity::default() };
    for command in [append("full", 1, 1), SetCapacity { stream: stream("full"), capacity }.into()] {
        service.execute(None, &caller, &command).await.unwrap();
    }
    let log_bytes = || node.replica.status().log_counts.bytes;
    let before = log_bytes();
    let results = together(&service, &[(&caller, append("full", 2, 5_000)), (&caller, append("s", 1, 1))]).await;
    assert!(matches!(results[0], Err(Error::Refused(Refusal::StreamFull { .. }))) && results[1].is_ok());
    assert!(log_bytes() < before + 2_000);
    node.stop().await;
}

#[tokio::test]
async fn a_shared_entry_is_small_and_has_one_user_and_one_kind_of_command() {
    let (node, service, _) = start().await;
    let ada = set_user(&service, "ada", "on nopass ~* +@all").await;
    let default = service.accounts().anonymous().unwrap();
    let sizes = ["a", "b", "c", "d", "e"].map(|name| (&ada, append(name, 1, 1_500)));
    assert_eq!(log_entries(&together(&service, &sizes).await), 3);

    let ack = Command::from(Ack { stream: stream("a"), group: GroupName::new("g").unwrap(), ids: vec![EntryId::MAX] });
    let kinds = [2, 3].map(|ms| [(&ada, append("a", ms, 1)), (&default, append("b", ms, 1)), (&ada, ack.clone())]);
    let results = together(&service, kinds.as_flattened()).await;
    assert!(results.iter().all(Result::is_ok));
    assert_eq!(log_entries(&results), 3);
    node.stop().await;
}

#[tokio::test]
async fn a_lost_permission_refuses_only_the_commands_that_need_it() {
    let (node, service, _) = start().await;
    let ada = set_user(&service, "ada", "on nopass ~* +@all").await;
    set_user(&service, "ada", "resetkeys ~kept").await;
    let results = together(&service, &[(&ada, append("lost", 1, 1)), (&ada, append("kept", 2, 1))]).await;
    assert!(matches!(results[0], Err(Error::Denied(_))));
    assert_eq!(id(&results[1]), 2);
    assert_eq!(node.replica.with_state(|state| state.last_change_index(&stream("lost"))), None);
    node.stop().await;
}

#[tokio::test]
async fn a_cancelled_caller_does_not_affect_the_others() {
    let (node, service, caller) = start().await;
    assert!(together(&service, &[(&caller, append("s", 1, 1))]).now_or_never().is_none());
    assert_eq!(id(&together(&service, &[(&caller, append("s", 2, 1))]).await[0]), 2);
    node.stop().await;
}

#[tokio::test]
async fn a_read_that_is_cancelled_during_its_commit_returns_its_entry() {
    let (node, service, caller) = start().await;
    let group = GroupName::new("g").unwrap();
    let create = CreateGroup {
        stream: stream("s"),
        group: group.clone(),
        position: GroupPosition::End,
        create_stream: true,
        entries_read: None,
        defaults: None,
    };
    service.execute(None, &caller, &create.into()).await.unwrap();
    let read = Command::from(ReadGroup {
        group,
        consumer: "ada".parse().unwrap(),
        streams: vec![GroupRead { stream: stream("s"), from: GroupReadFrom::New }],
        count: 1,
        no_ack: false,
        bytes_max: 0,
        total_max: 0,
        claim_min_idle_ms: None,
        is_continuation: false,
    });
    let ids = |committed: Option<Committed>| match committed.map(|it| it.outcome) {
        Some(Ok(Reply::Delivered(delivered))) => delivered.streams.into_iter().flat_map(|it| it.ids).collect(),
        _ => Vec::new(),
    };
    // Each round cancels the read a little later.
    for ms in 1..=40 {
        let (blocked, cancel) = (Notify::new(), Notify::new());
        let on_blocked = || blocked.notify_one();
        let until = Blocking::until(Instant::now() + Duration::from_secs(60), cancel.notified());
        let reading = service.execute_waiting(None, &caller, &read, Blocking { on_blocked: &on_blocked, ..until });
        let cancelling = async {
            for _ in 0..ms {
                tokio::task::yield_now().await;
            }
            cancel.notify_one();
        };
        let appending = async {
            blocked.notified().await;
            let append = append("s", ms, 1);
            tokio::join!(biased; service.execute(None, &caller, &append), cancelling).0.unwrap();
        };
        let mut delivered = ids(tokio::join!(biased; reading, appending).0.unwrap());
        let at_once = Blocking::until(Instant::now(), std::future::pending());
        delivered.extend(ids(service.execute_waiting(None, &caller, &read, at_once).await.unwrap()));
        assert_eq!(delivered, [EntryId::new(ms, 0)]);
    }
    node.stop().await;
}

#[test]
fn only_a_query_that_needs_the_store_waits_for_another_thread() {
    let runtime =
        || tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).enable_all().build().unwrap();
    // The end of its runtime ends the tasks that lock the directory.
    let directory = runtime().block_on(async {
        let (node, service, caller) = start().await;
        service.execute(None, &caller, &append("s", 7, 1)).await.unwrap();
        node.stop().await
    });
    runtime().block_on(async {
        // After a restart, the entry is only in the store.
        let (node, service, caller) = start_in(directory).await;
        let (release, held) = std::sync::mpsc::channel::<()>();
        tokio::task::spawn_blocking(move || held.recv());

        let query = Query::Stream(stream("s"));
        let mut cold = service.look_up(&query, usize::MAX).boxed();
        assert!(futures::poll!(&mut cold).is_pending());
        assert_eq!(id(&service.execute(None, &caller, &append("other", 1, 1)).await), 1);
        drop(release);
        let entries = cold.await.unwrap().entries;
        assert_eq!(entries[0].id, EntryId::new(7, 0));
        assert_eq!(service.look_up(&query, usize::MAX).now_or_never().unwrap().unwrap().entries, entries);
        node.stop().await;
    });
}
