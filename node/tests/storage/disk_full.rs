//! Full disks: commands that make the state larger are refused in time, all others work, no node stops, and everything
//! works again when there is free space.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::api::support::eventually;
use crate::resp::support::{Redis, with_resp};
use crate::support::fs::delegate_to_real_fs;
use crate::support::{Cluster, incompressible, run, unpack};
use crate::wal::support::{Disk, entries, log_id, segments, small, world};
use millstream_client::{
    Append, Client, CreateGroup, EntryId, Error, ErrorReason, GroupPosition, Range, ReadGroup, Trim,
};
use millstream_node::config::{Config, Engine};
use millstream_node::storage::{Wal, WalOptions};
use millstream_node::world::{File, Fs, OpenMode, RealFs, World};
use openraft::RaftLogReader;
use openraft::storage::RaftLogStorage;

/// Bytes of a page. Files use whole pages.
const PAGE: u64 = 4096;

/// The pages of a file that were written to. Others use no space.
type Pages = Arc<Mutex<BTreeSet<u64>>>;

/// The file system of the machine with a limited free space: the first write to a page uses it, and removing, replacing or
/// truncating a file frees it.
#[derive(Clone)]
struct Quota {
    free: Arc<AtomicU64>,
    files: Arc<Mutex<BTreeMap<PathBuf, Pages>>>,
}

impl Quota {
    fn new(free: u64) -> Self {
        Self { free: Arc::new(AtomicU64::new(free)), files: Arc::default() }
    }

    /// Changes the free space, as another program would do.
    fn set_free(&self, free: u64) {
        self.free.store(free, Ordering::SeqCst);
    }

    fn take(&self, bytes: u64) -> io::Result<()> {
        let taken = self.free.try_update(Ordering::SeqCst, Ordering::SeqCst, |free| free.checked_sub(bytes));
        taken.map(drop).map_err(|_| io::Error::from(io::ErrorKind::StorageFull))
    }

    fn give_back(&self, pages: u64) {
        self.free.fetch_add(pages * PAGE, Ordering::SeqCst);
    }

    /// Frees the space of the files at and below a path.
    fn forget(&self, path: &Path) {
        self.files.lock().retain(|file, pages| {
            let stays = !file.starts_with(path);
            if !stays {
                // A compaction shortens its old files after their removal, which must not free the pages again.
                self.give_back(std::mem::take(&mut *pages.lock()).len() as u64);
            }
            stays
        });
    }
}

struct QuotaFile {
    file: Arc<dyn File>,
    pages: Pages,
    disk: Quota,
}

impl File for QuotaFile {
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buf, offset)
    }
    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        {
            let mut pages = self.pages.lock();
            let touched = offset / PAGE..(offset + buf.len() as u64).div_ceil(PAGE);
            let new: Vec<u64> = touched.filter(|page| !pages.contains(page)).collect();
            self.disk.take(new.len() as u64 * PAGE)?;
            pages.extend(new);
        }
        self.file.write_all_at(buf, offset)
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        let cut = self.pages.lock().split_off(&len.div_ceil(PAGE));
        self.disk.give_back(cut.len() as u64);
        self.file.set_len(len)
    }
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
    fn disk_bytes(&self) -> io::Result<u64> {
        Ok(self.pages.lock().len() as u64 * PAGE)
    }
    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

impl Fs for Quota {
    delegate_to_real_fs!(create_dir_all, list, exists, lock);

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let file = RealFs.open(path, mode)?;
        let pages = self.files.lock().entry(path.to_owned()).or_default().clone();
        Ok(Arc::new(QuotaFile { file, pages, disk: self.clone() }))
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.forget(to);
        RealFs.rename(from, to)?;
        let mut files = self.files.lock();
        let moved: Vec<_> = files.extract_if(.., |file, _| file.starts_with(from)).collect();
        for (file, pages) in moved {
            let rest = file.strip_prefix(from).expect("it is below");
            files.insert(if rest == Path::new("") { to.to_owned() } else { to.join(rest) }, pages);
        }
        Ok(())
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.forget(path);
        RealFs.remove_file(path)
    }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.forget(path);
        RealFs.remove_dir_all(path)
    }
    fn sync_dir(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }
    fn free_bytes(&self, _path: &Path) -> io::Result<u64> {
        Ok(self.free.load(Ordering::SeqCst))
    }
}

const MIB: u64 = 1 << 20;
/// The reserve of the nodes in these tests: the disk counts as full at 8 MiB, with segments of 1 MiB.
const RESERVE: u64 = 32 * MIB;
const PLENTY: u64 = 1 << 30;
/// Longer than a node takes to check its disk and inform the others.
const NOTICED: Duration = Duration::from_secs(3);

/// Starts nodes with redb, because sled does not use the file system that it is given. The suite `hosts` fills its disks.
fn start_on(nodes: u64, adjust: impl Fn(&mut Config), disk: impl Fn(u64) -> Arc<dyn Fs>) -> Cluster {
    let adjust = |config: &mut Config| {
        config.engine = Engine::Redb;
        adjust(config);
    };
    Cluster::start_on(nodes, adjust, disk)
}

async fn append(client: &Client) -> Result<EntryId, Error> {
    let entry = Append::to("s").field("f", vec![7; 1000]);
    client.with_deadline(Duration::from_millis(300)).append(entry).await.map(|appended| appended.id)
}

fn is_refused<T>(answer: &Result<T, Error>) -> bool {
    matches!(answer, Err(Error::Unavailable { reason: Some(ErrorReason::DiskFull), .. }))
}

/// Appends until an append is refused because of full disks.
async fn until_refused(client: &Client) {
    refuses(async || append(client).await).await;
}

/// Repeats a call until it is refused because of full disks: the outcome is unknown if the deadline interrupts an attempt.
async fn refuses<T>(call: impl AsyncFn() -> Result<T, Error>) {
    let start = std::time::Instant::now();
    while !is_refused(&call().await) {
        assert!(start.elapsed() < crate::support::TIMEOUT, "never refused");
    }
}

async fn until_served(client: &Client) {
    let start = std::time::Instant::now();
    while append(client).await.is_err() {
        assert!(start.elapsed() < crate::support::TIMEOUT, "never served again");
    }
}

/// The operations that must work on a full disk.
async fn shrink(client: &Client, ids: &[EntryId]) {
    let acked = client.ack("s", "g", ids[..5].iter().copied()).await.expect("acknowledged");
    assert_eq!(acked.acknowledged, 5);
    let trimmed = client.trim("s", Trim::max_length(ids.len() as u64 - 5)).await.expect("trimmed");
    assert!(5 <= trimmed.trimmed);
    client.delete_stream("other").await.expect("deleted");
    client.delete_group("s", "h").await.expect("deleted");
}

async fn prepare(client: &Client) -> Vec<EntryId> {
    for group in ["g", "h"] {
        let create = CreateGroup::new("s", group, GroupPosition::After(EntryId::MIN)).create_stream();
        client.create_group(create).await.expect("created");
    }
    client.append(Append::to("other").field("f", "v")).await.expect("appended");
    let mut ids = Vec::new();
    for _ in 0..20 {
        ids.push(client.append(Append::to("s").field("f", "v")).await.expect("appended").id);
    }
    let read = ReadGroup::new("g", "ada").new_entries("s").count(10);
    client.read_group(read).await.expect("delivered");
    ids
}

/// Release 0.1.0 wrote the directory, so its store has no packs.
#[test]
fn a_node_without_space_for_a_migration_deletes_data_and_migrates_at_a_later_start() {
    let disk = Quota::new(RESERVE * 3 / 4);
    let adjust = |config: &mut Config| {
        with_resp(config);
        (config.engine, config.log.reserve_bytes) = (Engine::Redb, RESERVE);
    };
    let mut cluster = Cluster::prepare_on(1, adjust, |_| Arc::new(disk.clone()));
    unpack("data-49c8cc1/redb.tar.gz", &cluster.data_dir(1));
    cluster.boot(1).expect("it starts");
    assert_eq!(cluster.status(1).store_format, 1);
    until_reply(&cluster, 1, &["XLEN orders"], ":122");
    until_reply(&cluster, 1, &["XADD new * a b"], "-OOM");
    until_reply(&cluster, 1, &["XTRIM orders MAXLEN 10", "XLEN orders"], ":10");
    let applied = cluster.status(1).applied_index;
    cluster.stop(1);

    disk.set_free(PLENTY);
    cluster.boot(1).expect("it starts");
    let status = cluster.status(1);
    assert!(status.store_format == 2 && applied <= status.checkpoint_index, "{status:?}");
    until_reply(&cluster, 1, &["XRANGE orders - + COUNT 1"], r#"[["116-0" ["number" "116"]]]"#);
    until_reply(&cluster, 1, &["XADD new 1 a b"], r#""1-0""#);
}

#[test]
fn a_single_node_refuses_growth_and_serves_the_rest() {
    let disk = Quota::new(PLENTY);
    let cluster = start_on(1, |config| config.log.reserve_bytes = RESERVE, |_| Arc::new(disk.clone()) as Arc<dyn Fs>);
    let client = cluster.client([1]);
    run(async {
        let ids = prepare(&client).await;
        assert!(cluster.status(1).nodes_without_room.is_empty());
        disk.set_free(RESERVE - 1);
        until_refused(&client).await;
        assert_eq!(cluster.status(1).nodes_without_room, [1]);
        let create = CreateGroup::new("s", "new", GroupPosition::After(EntryId::MIN));
        let short = client.with_deadline(Duration::from_millis(300));
        refuses(async || short.create_group(create.clone()).await).await;
        // Old and new consumers can process the existing entries.
        let read = |consumer| client.read_group(ReadGroup::new("g", consumer).new_entries("s").count(2));
        for consumer in ["ada", "bob"] {
            assert_eq!(read(consumer).await.expect("delivered").streams[0].entries.len(), 2);
        }
        disk.set_free(RESERVE / 4 - 1);
        tokio::time::sleep(NOTICED).await;
        refuses(async || short.read_group(ReadGroup::new("g", "ada").new_entries("s")).await).await;
        shrink(&client, &ids).await;
        disk.set_free(PLENTY);
        until_served(&client).await;
        assert!(cluster.status(1).nodes_without_room.is_empty());
    });
}

#[test]
fn leases_expire_while_dead_letters_wait_for_space() {
    let disk = Quota::new(PLENTY);
    let adjust = |config: &mut Config| {
        with_resp(config);
        config.log.reserve_bytes = RESERVE;
    };
    let cluster = start_on(1, adjust, |_| Arc::new(disk.clone()) as Arc<dyn Fs>);
    let client = cluster.client([1]);
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        let policy = "XGROUP POLICY q g LEASE 1500 DEADLETTER dead";
        redis.ask_all(&["XADD q 1 f v", "XADD q 2 f v", "XGROUP CREATE q g 0", policy]).await;
        disk.set_free(RESERVE - 1);
        until_refused(&client).await;
        assert!(redis.ask("XSCHEDULE ADD q DELAY 0 f v").await.starts_with("-OOM"));
        assert_eq!(redis.ask("PUBLISH c x").await, ":0", "a message takes no space in the state");
        let read = "XREADGROUP GROUP g ada BLOCK 0 STREAMS q >";
        assert_eq!(redis.ask_all(&[read, "XNACK q g FATAL IDS 1 1"]).await[1], ":1");
        for _ in 0..3 {
            assert_eq!(redis.ask(read).await, r#"[["q" [["2-0" ["f" "v"]]]]]"#);
        }
        assert_eq!(redis.ask("XLEN dead").await, ":0");
        disk.set_free(PLENTY);
        assert!(redis.ask("XREAD BLOCK 0 STREAMS dead 0").await.contains(r#""dead-letter-id" "1-0""#));
    });
}

#[test]
fn a_refused_append_does_not_stop_the_deletions_of_its_pipeline() {
    let disk = Quota::new(PLENTY);
    let adjust = |config: &mut Config| {
        with_resp(config);
        config.log.reserve_bytes = RESERVE;
    };
    let cluster = start_on(1, adjust, |_| Arc::new(disk.clone()) as Arc<dyn Fs>);
    let client = cluster.client([1]);
    run(async {
        prepare(&client).await;
        disk.set_free(RESERVE - 1);
        until_refused(&client).await;
        let lines = ["DEL other", "XADD s * a b", "XTRIM s MAXLEN 7 LIMIT", "XLEN other", "XADD s * a b", "DEL s"];
        let replies = Redis::connect(&cluster, 1).ask_all(&lines).await;
        let codes: Vec<_> = replies.iter().filter_map(|reply| reply.split(' ').next()).collect();
        assert_eq!(codes, [":1", "-OOM", "-ERR", ":0", "-OOM", ":1"]);
    });
}

#[test]
fn a_node_with_a_full_disk_keeps_running_and_can_restart() {
    let disk = Quota::new(PLENTY);
    let mut cluster =
        start_on(1, |config| config.log.reserve_bytes = RESERVE, |_| Arc::new(disk.clone()) as Arc<dyn Fs>);
    let client = cluster.client([1]);
    let ids = run(async {
        let ids = prepare(&client).await;
        disk.set_free(0);
        until_refused(&client).await;
        ids
    });
    // The restart needs no more space than the next segment frees.
    cluster.kill(1);
    disk.set_free(4 * MIB);
    cluster.boot(1).expect("the node starts");
    run(async {
        cluster.leader();
        until_refused(&client).await;
        shrink(&client, &ids).await;
        disk.set_free(PLENTY);
        until_served(&client).await;
    });
}

#[test]
fn three_nodes_accept_writes_while_two_have_free_space() {
    let disks = [(); 3].map(|()| Quota::new(PLENTY));
    let cluster = start_on(
        3,
        |config| config.log.reserve_bytes = RESERVE,
        |id| Arc::new(disks[id as usize - 1].clone()) as Arc<dyn Fs>,
    );
    let disk = |id: u64| &disks[id as usize - 1];
    let leader = cluster.leader();
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let client = cluster.client([1, 2, 3]);
    run(async {
        let ids = prepare(&client).await;
        // One follower is full: it accepts no entries, the others continue.
        cluster.converged();
        disk(others[0]).set_free(MIB);
        eventually("full follower", || cluster.status(leader).nodes_without_room == [others[0]]).await;
        let before = cluster.status(others[0]).last_log_index;
        for _ in 0..50 {
            client.append(Append::to("s").field("f", "v")).await.expect("appended");
        }
        assert_eq!(cluster.status(leader).nodes_without_room, [others[0]]);
        assert_eq!(cluster.status(others[0]).last_log_index, before, "a full follower takes nothing");
        assert_eq!(cluster.status(others[0]).leader_id, Some(leader), "and still follows");

        // A second one has only its reserve: there is no majority with free space.
        disk(others[1]).set_free(RESERVE - 1);
        until_refused(&client).await;
        shrink(&client, &ids).await;
        assert_eq!(cluster.status(others[0]).last_log_index, before);

        // There is free space again: the full node catches up.
        disk(others[0]).set_free(PLENTY);
        until_served(&client).await;
        disk(others[1]).set_free(PLENTY);
    });
    cluster.converged();
}

#[test]
fn deletions_are_committed_while_every_disk_is_full() {
    let disks = [(); 3].map(|()| Quota::new(PLENTY));
    let cluster = start_on(
        3,
        |config| config.log.reserve_bytes = RESERVE,
        |id| Arc::new(disks[id as usize - 1].clone()) as Arc<dyn Fs>,
    );
    let client = cluster.client([1, 2, 3]);
    run(async {
        let ids = prepare(&client).await;
        for disk in &disks {
            disk.set_free(RESERVE / 8);
        }
        eventually("three full disks", || cluster.status(cluster.leader()).nodes_without_room.len() == 3).await;
        until_refused(&client).await;
        shrink(&client, &ids).await;
    });
    cluster.converged();
}

/// Fills the disks of a cluster with entries and deletes them, twice, without a restart or other help. Another stream
/// does not change, not even by a restart afterwards.
fn fill_and_delete_twice(nodes: u64) {
    let (reserve_bytes, disk_bytes) = (16 * MIB, 64 * MIB);
    let disks: Vec<_> = (0..nodes).map(|_| Quota::new(disk_bytes)).collect();
    let mut cluster = start_on(
        nodes,
        |config| config.log.reserve_bytes = reserve_bytes,
        |id| Arc::new(disks[id as usize - 1].clone()) as Arc<dyn Fs>,
    );
    let client = cluster.client(1..=nodes);
    let hurried = client.with_deadline(Duration::from_secs(5));
    let value = incompressible(200_000);
    let kept = run(async {
        for n in 0..100 {
            client.append(Append::to("kept").field("n", n.to_string())).await.expect("appended");
        }
        client.range(Range::of("kept")).await.expect("read").entries
    });
    assert_eq!(kept.len(), 100);
    for round in 1..=2 {
        run(async {
            let mut bytes = 0;
            loop {
                match hurried.append(Append::to("s").field("f", value.clone())).await {
                    Ok(_) => bytes += value.len() as u64,
                    refused if is_refused(&refused) => break,
                    // A leader with a full disk hands over the leadership while appends are in progress.
                    Err(Error::OutcomeUnknown { .. }) => {}
                    Err(error) => panic!("{error}"),
                }
                assert!(bytes < disk_bytes, "never refused");
            }
            assert!(disk_bytes / 4 < bytes, "round {round}: refused after {bytes} bytes");
            client.delete_stream("s").await.expect("deleted");
            until_served(&client).await;
        });
        // Only the leader knows the free space of all nodes.
        cluster.eventually("room on every node", || {
            cluster.status(cluster.leader()).nodes_without_room.is_empty().then_some(())
        });
        for disk in &disks {
            let is_free = || disk_bytes / 2 < disk.free.load(Ordering::SeqCst);
            cluster.eventually("most of the disk free", || is_free().then_some(()));
        }
    }
    for id in 1..=nodes {
        cluster.kill(id);
    }
    for id in 1..=nodes {
        cluster.boot(id).expect("the node starts");
    }
    cluster.converged();
    assert_eq!(run(client.range(Range::of("kept"))).expect("read").entries, kept);
}

#[test]
fn a_node_takes_appends_again_when_all_was_deleted() {
    fill_and_delete_twice(1);
}

#[test]
fn three_nodes_take_appends_again_when_all_was_deleted() {
    fill_and_delete_twice(3);
}

#[test]
fn a_leader_with_a_full_disk_transfers_leadership() {
    let disks = [(); 3].map(|()| Quota::new(PLENTY));
    let cluster = start_on(
        3,
        |config| config.log.reserve_bytes = RESERVE,
        |id| Arc::new(disks[id as usize - 1].clone()) as Arc<dyn Fs>,
    );
    let leader = cluster.leader();
    let client = cluster.client([1, 2, 3]);
    run(async {
        prepare(&client).await;
        disks[leader as usize - 1].set_free(0);
    });
    cluster.eventually("another leader", || Some(cluster.leader()).filter(|now| *now != leader));
    run(async {
        for _ in 0..20 {
            client.append(Append::to("s").field("f", "v")).await.expect("appended");
        }
        disks[leader as usize - 1].set_free(PLENTY);
    });
    cluster.converged();
}

// --- checkpoints of values ---

/// Starts a node for each disk. Changed state of 8 MiB reaches the limit of backpressure.
fn start_with_resp(disks: &[Quota]) -> Cluster {
    let adjust = |config: &mut Config| {
        with_resp(config);
        config.log.reserve_bytes = RESERVE;
        (config.checkpoint.dirty_bytes, config.checkpoint.dirty_bytes_max) = (4 * MIB, 8 * MIB);
    };
    start_on(disks.len() as u64, adjust, |id| Arc::new(disks[id as usize - 1].clone()) as Arc<dyn Fs>)
}

/// Repeats requests until the reply to the last one starts with `expected`.
fn until_reply(cluster: &Cluster, id: u64, lines: &[&str], expected: &str) {
    let start = std::time::Instant::now();
    loop {
        let reply = run(async { Redis::connect(cluster, id).ask_all(lines).await.pop().expect("a reply") });
        if reply.starts_with(expected) {
            return;
        }
        assert!(start.elapsed() < crate::support::TIMEOUT, "{:?}: {reply}", lines.last());
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Waits until a checkpoint of the node covers the log up to this index.
fn until_checkpoint(cluster: &Cluster, id: u64, index: u64) {
    cluster.eventually("a checkpoint", || (index <= cluster.status(id).checkpoint_index).then_some(()));
}

#[test]
fn many_changes_of_one_value_need_only_the_space_of_that_value() {
    let cluster = start_with_resp(&[Quota::new(4 * RESERVE)]);
    until_reply(&cluster, 1, &["SETRANGE a 999999 x"], ":1000000");
    let changes = ["APPEND a x", "RENAME a b", "COPY b c REPLACE", "RENAME b a"].repeat(200);
    until_reply(&cluster, 1, &[&["MULTI"][..], &changes, &["EXEC"]].concat(), "[:1000001 OK :1 OK :1000002 ");
    assert!(cluster.status(1).nodes_without_room.is_empty());
    until_reply(&cluster, 1, &["SET small 1"], "OK");
    until_reply(&cluster, 1, &["STRLEN c"], ":1000200");
}

#[test]
fn commands_whose_checkpoint_would_not_fit_are_refused() {
    let disk = Quota::new(PLENTY);
    let cluster = start_with_resp(std::slice::from_ref(&disk));
    let push = format!("RPUSH list {}", "x".repeat(MIB as usize));
    (0..24).for_each(|_| until_reply(&cluster, 1, &[&push], ":"));
    until_reply(&cluster, 1, &["SETRANGE string 7999999 x"], ":8000000");
    until_checkpoint(&cluster, 1, cluster.status(1).applied_index);
    disk.set_free(RESERVE * 3 / 2);
    // This leaves nothing behind if the node has not checked its disk yet.
    until_reply(&cluster, 1, &["MULTI", "COPY list other", "DEL other", "EXEC"], "-OOM");
    let script = "EVAL return(redis.call('COPY','list','other')) 0";
    let chain = ["MULTI", "COPY string a", "COPY a b", "COPY b c", "EXEC"];
    for lines in [&["COPY list other"][..], &[script], &chain] {
        until_reply(&cluster, 1, lines, "-OOM");
    }
    until_reply(&cluster, 1, &["DBSIZE"], ":2");
    // The rows of a large value do not contain its name.
    until_reply(&cluster, 1, &["RENAME list renamed"], "OK");
    until_reply(&cluster, 1, &["COPY string a"], ":1");
    disk.set_free(PLENTY);
    until_reply(&cluster, 1, &["COPY renamed other"], ":1");
}

#[test]
fn a_flush_needs_less_space_than_the_values() {
    let disk = Quota::new(PLENTY);
    let cluster = start_with_resp(std::slice::from_ref(&disk));
    (0..4).for_each(|key| until_reply(&cluster, 1, &[&format!("SETRANGE {key} 7999999 x")], ":8000000"));
    until_checkpoint(&cluster, 1, cluster.status(1).applied_index);
    disk.set_free(RESERVE / 8);
    cluster.eventually("a full node", || cluster.status(1).nodes_without_room.contains(&1).then_some(()));
    until_reply(&cluster, 1, &["FLUSHALL"], "OK");
    until_checkpoint(&cluster, 1, cluster.status(1).applied_index);
}

/// Only the leader has space for the checkpoint, so it accepts the command.
#[test]
fn a_deletion_ends_the_wait_of_checkpoints_that_do_not_fit() {
    let disks = [(); 3].map(|()| Quota::new(PLENTY));
    let mut cluster = start_with_resp(&disks);
    until_reply(&cluster, 1, &["SET before 1"], "OK");
    let leader = cluster.leader();
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    followers.iter().for_each(|id| disks[*id as usize - 1].set_free(2 * RESERVE));
    let fill: Vec<_> = (0..5).map(|key| format!("SETRANGE {key} 7999999 x")).collect();
    let fill: Vec<_> = fill.iter().map(String::as_str).collect();
    let transaction = [&["MULTI", "XADD kept 1 f v"][..], &fill, &["EXEC"]].concat();
    until_reply(&cluster, leader, &transaction, "[");
    let filled = cluster.status(leader).applied_index;
    until_reply(&cluster, leader, &["SET after 1"], "-OOM");
    for id in &followers {
        assert!(cluster.status(*id).checkpoint_index < filled);
    }
    // A restart arrives at the same state.
    cluster.kill(followers[0]);
    cluster.boot(followers[0]).expect("the node starts");
    // A follower that applies the deletion together with the transaction needs no checkpoint.
    for id in &followers {
        cluster.eventually("a follower without room", || {
            let status = cluster.status(*id);
            (filled <= status.applied_index && status.nodes_without_room.contains(id)).then_some(())
        });
    }

    until_reply(&cluster, followers[1], &["DEL 0 1 2 3 4"], ":");
    followers.iter().for_each(|id| until_checkpoint(&cluster, *id, filled));
    until_reply(&cluster, leader, &["SET after 1"], "OK");
    cluster.kill(followers[1]);
    cluster.boot(followers[1]).expect("the node starts");
    until_reply(&cluster, followers[1], &["XRANGE kept - +"], r#"[["1-0" ["f" "v"]]]"#);
    until_reply(&cluster, followers[1], &["DBSIZE"], ":3");
}

#[test]
fn a_deletion_behind_new_data_reaches_a_follower_whose_checkpoint_does_not_fit() {
    let disks = [(); 3].map(|()| Quota::new(PLENTY));
    let cluster = start_with_resp(&disks);
    until_reply(&cluster, 1, &["SET before 1"], "OK");
    let leader = cluster.leader();
    let full = leader % 3 + 1;
    disks[full as usize - 1].set_free(2 * RESERVE);
    let fill: Vec<_> = (0..5).map(|key| format!("SETRANGE {key} 7999999 x")).collect();
    let fill: Vec<_> = fill.iter().map(String::as_str).collect();
    until_reply(&cluster, leader, &[&["MULTI"][..], &fill, &["EXEC"]].concat(), "[");
    let filled = cluster.status(leader).applied_index;
    cluster.eventually("a follower without room", || {
        let status = cluster.status(full);
        (filled <= status.applied_index && status.nodes_without_room.contains(&full)).then_some(())
    });

    until_reply(&cluster, leader, &["SET between 1"], "OK");
    until_reply(&cluster, leader, &["DEL 0 1 2 3 4"], ":");
    until_checkpoint(&cluster, full, filled);
    until_reply(&cluster, full, &["DBSIZE"], ":2");
}

#[test]
fn deletions_do_not_wait_behind_an_append_that_full_followers_reject() {
    let disks = [(); 3].map(|()| Quota::new(PLENTY));
    let cluster = start_with_resp(&disks);
    until_reply(&cluster, 1, &["SET old 1"], "OK");
    let leader = cluster.leader();
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    // The leader goes on appending until it learns that the followers are full.
    followers.iter().for_each(|id| disks[*id as usize - 1].set_free(RESERVE / 5));
    let client = cluster.client([leader]);
    run(futures::future::join_all((0..4).map(|_| until_refused(&client))));
    until_reply(&cluster, leader, &["DEL old"], ":");
}

#[test]
fn a_voter_that_is_down_counts_as_one_without_space() {
    let disks = [(); 3].map(|()| Quota::new(PLENTY));
    let mut cluster = start_with_resp(&disks);
    until_reply(&cluster, 1, &["SET old 1"], "OK");
    let leader = cluster.leader();
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    cluster.kill(followers[0]);
    disks[followers[1] as usize - 1].set_free(RESERVE / 2);
    until_reply(&cluster, leader, &["SET new 1"], "-OOM");
    until_reply(&cluster, leader, &["DEL old"], ":");
    cluster.boot(followers[0]).expect("the node starts");
    until_reply(&cluster, leader, &["SET new 1"], "OK");
}

/// Release 0.3.0 wrote the directory, and then refused all commands. It got one transaction: `SETRANGE a 7999999 x`, and 4,999 times
/// `RENAME a b` and `RENAME b a`. Its estimate of the checkpoint was 80 GB.
#[test]
fn a_directory_that_an_earlier_version_left_stuck_starts() {
    let mut cluster = Cluster::prepare(1, |config| {
        with_resp(config);
        config.engine = Engine::Redb;
    });
    unpack("stuck-e84e9cd.tar.gz", &cluster.data_dir(1));
    cluster.boot(1).expect("the node starts");
    until_reply(&cluster, 1, &["STRLEN a"], ":8000000");
    until_reply(&cluster, 1, &["SET small 1"], "OK");
    until_reply(&cluster, 1, &["DEL a"], ":1");
    let applied = cluster.status(1).applied_index;
    cluster.stop(1);
    cluster.boot(1).expect("the node starts");
    assert!(applied <= cluster.status(1).checkpoint_index);
}

// --- the log alone ---

fn quota_world(disk: &Quota, threads: bool) -> (World, Arc<crate::wal::support::Aborts>) {
    let (world, aborts) = world(&Disk::default(), threads);
    (World { fs: Arc::new(disk.clone()), ..world }, aborts)
}

#[test]
fn a_log_that_cannot_create_its_next_segment_waits_for_space() {
    for threads in [false, true] {
        crate::wal::support::run(async {
            let directory = tempfile::tempdir().expect("a temporary directory");
            let disk = Quota::new(PLENTY);
            let (world, aborts) = quota_world(&disk, threads);
            let wal = Wal::open(&world, directory.path(), WalOptions { spares_max: 0, ..small() }).expect("opens");
            let mut log = wal.group(0);
            crate::wal::support::append(&mut log, entries(1, 0..5, 100)).await;
            log.barrier().await.expect("flushes");
            disk.set_free(1000);
            let mut flushing = Box::pin(async {
                for first in (5..105).step_by(5) {
                    crate::wal::support::append(&mut log.clone(), entries(1, first..first + 5, 100)).await;
                    log.barrier().await.expect("flushes");
                }
            });
            tokio::time::timeout(Duration::from_millis(700), &mut flushing).await.expect_err("there is no room");
            assert!(wal.group(0).waits_for_disk_space() && aborts.0.lock().is_empty());
            disk.set_free(PLENTY);
            flushing.await;
            assert!(!log.waits_for_disk_space() && aborts.0.lock().is_empty());
            wal.close().await;
            drop((wal, log));
            assert!(segments(directory.path()).iter().all(|name| name.ends_with(".wal")));
            let wal = Wal::open(&world, directory.path(), small()).expect("opens");
            assert_eq!(wal.group(0).try_get_log_entries(..).await.expect("reads"), entries(1, 0..105, 100));
            wal.close().await;
        });
    }
}

#[test]
fn a_log_waits_if_overwriting_its_files_needs_space() {
    crate::wal::support::run(async {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let disk = Quota::new(PLENTY);
        let (world, aborts) = quota_world(&disk, true);
        let wal = Wal::open(&world, directory.path(), small()).expect("opens");
        let mut log = wal.group(0);
        // Some of these batches begin a segment.
        for index in 0..6 {
            disk.set_free(0);
            disk.files.lock().values().for_each(|pages| pages.lock().clear());
            crate::wal::support::append(&mut log, entries(1, index..index + 1, 1_500)).await;
            let has_tried = || log.waits_for_disk_space() || (0 < index && index <= log.durable_index());
            eventually("wait for space", has_tried).await;
            disk.set_free(PLENTY);
            log.barrier().await.expect("flushes");
        }
        wal.close().await;
        assert!(aborts.0.lock().is_empty());
        drop((wal, log));
        let wal = Wal::open(&world, directory.path(), small()).expect("opens");
        assert_eq!(wal.group(0).try_get_log_entries(..).await.expect("reads"), entries(1, 0..6, 1_500));
        wal.close().await;
    });
}

#[test]
fn a_log_that_waits_for_space_can_be_closed() {
    for threads in [false, true] {
        crate::wal::support::run(async {
            let directory = tempfile::tempdir().expect("a temporary directory");
            let disk = Quota::new(PLENTY);
            let (world, aborts) = quota_world(&disk, threads);
            let wal = Wal::open(&world, directory.path(), small()).expect("opens");
            let mut log = wal.group(0);
            crate::wal::support::append(&mut log, entries(1, 0..5, 100)).await;
            log.barrier().await.expect("flushes");
            disk.set_free(0);
            crate::wal::support::append(&mut log, entries(1, 5..6, 9000)).await;
            eventually("wait for space", || log.waits_for_disk_space()).await;
            tokio::time::timeout(Duration::from_secs(10), wal.close()).await.expect("closes");
            assert!(aborts.0.lock().is_empty());
            log.barrier().await.expect_err("is closed");
            drop((wal, log));
            disk.set_free(PLENTY);
            let wal = Wal::open(&world, directory.path(), small()).expect("opens");
            assert_eq!(wal.group(0).get_log_state().await.expect("reads").last_log_id, Some(log_id(1, 4)));
            wal.close().await;
        });
    }
}
