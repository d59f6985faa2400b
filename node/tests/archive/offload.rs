//! Old entries in segments.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use millstream_node::archive::Until;
use millstream_node::config::{ArchiveOptions, Engine};
use millstream_node::replica::{self, Offloaded};
use millstream_node::world::{File, Fs, OpenMode, RealFs, World};
use pb::recover_key_request::Before;

use super::recover::recover;
use super::restore::{restore, restore_options};
use super::*;
use crate::storage::backup::{back_up, restore_to};
use crate::support::fs::delegate_to_real_fs;
use crate::support::{incompressible, with_stable_leader};

const ENTRIES: u64 = 3_001;

/// Each block of 100 entries becomes a segment, and the cache has room for few of them.
pub(super) fn with_segments(store: &Arc<MemoryStore>) -> impl Fn(&mut Config) {
    |config| {
        with_archive(store)(config);
        config.archive.segment_bytes = 1;
        config.archive.cache_bytes = 20_000;
    }
}

pub(super) fn configure(
    cluster: &Cluster,
    stream: &'static str,
    limits: Option<pb::LocalLimits>,
) -> Result<pb::OffloadInfo, String> {
    call(cluster, pb::ConfigureOffloadRequest { stream: stream.into(), database: 0, limits })
}

pub(super) const KEEP_NOTHING: Option<pb::LocalLimits> = Some(pb::LocalLimits { max_bytes: Some(0), max_age_ms: None });

pub(super) fn wait_for(cluster: &Cluster, stream: &'static str, holds: impl Fn(&pb::OffloadInfo) -> bool) {
    cluster.eventually("the entries have moved", || configure(cluster, stream, None).ok().filter(&holds));
}

/// The streams `old` and `local` have the same entries, and `old` has 29 segments.
pub(super) fn start_with(nodes: u64, change: impl Fn(&mut Config)) -> (Cluster, Arc<MemoryStore>) {
    let store = Arc::default();
    let cluster = Cluster::start(nodes, |config| {
        with_segments(&store)(config);
        change(config);
    });
    wait_until_restorable(&cluster);
    script(
        &cluster,
        &format!(
            "for n = 1, {ENTRIES} do for _, s in ipairs{{'old', 'local'}} do redis.call('XADD', s, n, 'n', n) end end"
        ),
    );
    configure(&cluster, "old", KEEP_NOTHING).expect("configured");
    wait_for(&cluster, "old", |info| (info.segments, info.offloaded_entries) == (29, 2_900));
    (cluster, store)
}

pub(super) fn assert_same(cluster: &Cluster, requests: &[&str]) {
    for request in requests {
        let [old, local] =
            ["old", "local"].map(|name| ask(cluster, &request.replace('@', name)).replace(&format!("\"{name}\""), "@"));
        assert!(!local.starts_with('-'), "{request}: {local}");
        assert_eq!(old, local, "{request}");
    }
}

#[test]
fn commands_have_the_same_replies_as_on_local_entries() {
    let (cluster, _) = start_with(3, |_| {});
    assert_same(
        &cluster,
        &[
            "XRANGE @ - +",
            "XREVRANGE @ + 150",
            "XREAD COUNT 250 STREAMS @ 2700",
            "XLEN @",
            "XDEL @ 555 1555 1555-1",
            "XTRIM @ MINID 250",
            "XGROUP CREATE @ g 0",
            "XCLAIM @ g c 0 2222 FORCE",
            "EVAL return{redis.call('XADD',KEYS[1],4000,'f','v'),redis.call('XRANGE',KEYS[1],1790,1810)} 1 @",
        ],
    );
    assert_same(&cluster, &["XREADGROUP GROUP g c COUNT 333 NOACK STREAMS @ >"; 10]);
    assert_same(&cluster, &["XPENDING @ g", "XINFO GROUPS @", "XACK @ g 2222"]);
    wait_for(&cluster, "old", |info| info.local_entries < 200);
    assert_same(&cluster, &["XRANGE @ - +", "XLEN @"]);
    call(&cluster, pb::VerifyArchiveRequest { all: true }).expect("intact");
}

#[test]
fn pipelines_keep_their_order_and_transactions_take_effect_once() {
    let (cluster, _) = start_with(1, |_| {});
    let requests = ["INCR n", "XDEL old 5", "INCR n", "XDEL old 5", "MULTI", "INCR n", "XDEL old 505 1505", "EXEC"];
    let replies = run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.send(&requests.map(|text| request(&text.split(' ').collect::<Vec<_>>())).concat()).await;
        let mut replies = Vec::new();
        for _ in requests {
            replies.push(client.reply().await);
        }
        replies
    });
    assert_eq!(replies.join(" "), ":1 :1 :2 :0 OK QUEUED QUEUED [:3 :2]");
    assert!(ask(&cluster, "COPY old copy").contains("more than 16 segments"));
    write(&cluster, &["XTRIM old MINID 2500", "XTRIM local MINID 2500", "COPY old copy"]);
    assert_eq!(configure(&cluster, "copy", None).expect("it exists").segments, 0);
    assert_eq!(ask(&cluster, "XRANGE copy - +"), ask(&cluster, "XRANGE local - +"));
}

#[test]
fn one_group_read_can_cross_more_segments_than_other_commands() {
    let (cluster, _) = start_with(1, |_| {});
    assert_same(&cluster, &["XGROUP CREATE @ g 0", "XREADGROUP GROUP g c COUNT 2000 STREAMS @ >"]);
}

#[test]
fn a_missing_or_damaged_segment_is_named_until_it_is_back() {
    let (cluster, store) = start_with(1, |_| {});
    let path = paths(&store, "segments").swap_remove(10);
    let content = store.objects().remove(&path).expect("a segment");
    let problems = || cluster.status(1).archive.expect("an archive").problems.concat();
    cluster.eventually("the report", || problems().contains(&path).then_some(()));
    for problem in ["is missing", "is damaged"] {
        let expected = format!("{path} {problem}");
        let reply = ask(&cluster, "XRANGE old - +");
        assert!(reply.starts_with("-ERR the entries from ") && reply.contains(&expected), "{reply}");
        assert!(call(&cluster, pb::VerifyArchiveRequest { all: true }).expect_err("damage").contains(&expected));
        store.objects().insert(path.clone(), content.slice(..100));
    }
    store.objects().insert(path, content);
    assert_same(&cluster, &["XRANGE @ - +"]);
    cluster.eventually("the end of the report", || problems().is_empty().then_some(()));
}

#[test]
fn entries_return_and_segments_without_a_record_leave_the_store_of_an_idle_cluster() {
    let (cluster, store) = start_with(1, |config| config.archive.window = Duration::from_secs(2));
    let orphan = paths(&store, "segments")[0].rsplit_once('-').expect("a name").0.to_owned() + "-7";
    store.objects().insert(orphan, "an interrupted upload".into());
    configure(&cluster, "old", Some(pb::LocalLimits::default())).expect("switched off");
    wait_for(&cluster, "old", |info| (info.segments, info.local_entries) == (0, ENTRIES));
    cluster.eventually("the deletions", || {
        ["segments", "tombstones"].iter().all(|it| paths(&store, it).is_empty()).then_some(())
    });
    assert_same(&cluster, &["XRANGE @ - +"]);
}

/// A disk of this size for the store. The log is on a large one, so that purging it frees nothing for the store.
struct DiskOfStore(AtomicU64);

/// The disk space of a file or a directory. What the node removes meanwhile counts as nothing.
fn disk_bytes(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| disk_bytes(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |metadata| metadata.blocks() * 512),
    }
}

impl Fs for DiskOfStore {
    delegate_to_real_fs!(create_dir_all, list, exists, rename, remove_file, remove_dir_all, sync_dir, lock);

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        RealFs.open(path, mode)
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        if !path.ends_with("state") {
            return Ok(1 << 30);
        }
        Ok(self.0.load(Ordering::SeqCst).saturating_sub(disk_bytes(path)))
    }
}

#[test]
fn appends_and_returning_entries_use_the_space_of_offloaded_ones() {
    let (store, disk) = (Arc::default(), Arc::new(DiskOfStore(AtomicU64::new(1 << 30))));
    let adjust = |config: &mut Config| {
        with_segments(&store)(config);
        config.engine = Engine::Redb;
        config.log.reserve_bytes = 8 << 20;
        config.checkpoint.entries = 5;
    };
    let cluster = Cluster::start_on(1, adjust, |_| disk.clone() as Arc<dyn Fs>);
    // `local` is too large for a compaction of the store.
    for (stream, entries) in [("small", 3), ("large", 130), ("local", 16)] {
        write(&cluster, &vec![&*format!("XADD {stream} * f {}", incompressible(200_000)); entries]);
    }
    let index = wait_until_restorable(&cluster);
    cluster.eventually("a checkpoint", || (index <= cluster.status(1).checkpoint_index + 10).then_some(()));
    for stream in ["large", "small"] {
        configure(&cluster, stream, KEEP_NOTHING).expect("configured");
        wait_for(&cluster, stream, |info| info.local_entries <= 2);
    }
    let is_short = || !cluster.status(1).nodes_without_room.is_empty();
    let store_bytes = disk_bytes(&cluster.data_dir(1).join("state"));
    assert!(20 << 20 < store_bytes, "the store has shrunk already, to {store_bytes} bytes");
    disk.0.store(0, Ordering::SeqCst);
    cluster.eventually("a full disk", || is_short().then_some(()));
    // Less than the reserve is free, apart from the space of the offloaded entries.
    disk.0.store(store_bytes + (7 << 20), Ordering::SeqCst);
    cluster.eventually("room in the store", || (!is_short()).then_some(()));
    write(&cluster, &["XADD small * f v"]);
    configure(&cluster, "small", Some(pb::LocalLimits::default())).expect("switched off");
    wait_for(&cluster, "small", |info| (info.segments, info.local_entries) == (0, 4));
}

#[test]
fn a_restored_cluster_copies_the_segments_and_leaves_those_of_its_source() {
    let (mut source, store) = start_with(1, |config| config.archive.window = Duration::from_secs(3));
    wait_until_restorable(&source);
    source.stop(1);
    let objects = store.objects().clone();
    for target in [Arc::default(), store.clone()] {
        let own = || paths(&target, "segments").into_iter().filter(|path| !objects.contains_key(path)).count();
        let mut cluster = Cluster::prepare(1, |config| {
            with_segments(&target)(config);
            config.archive.window = Duration::from_secs(1);
            config.archive.segments_from = (!Arc::ptr_eq(&target, &store)).then(|| store.clone() as _);
        });
        assert_eq!(restore(store.clone(), Until::End, &cluster, true).expect("restored").segments, 29);
        cluster.boot(1).expect("it starts");
        cluster.leader();
        assert_same(&cluster, &["XRANGE @ - +"]);
        call(&cluster, pb::ReleaseRequest {}).expect("released");
        cluster.eventually("the copies", || (own() == 29).then_some(()));
        write(&cluster, &["DEL old"]);
        cluster.eventually("the deletions", || (own() == 0).then_some(()));
        assert!(objects.iter().all(|(path, content)| store.objects().get(path) == Some(content)));
    }
}

#[test]
fn a_restored_cluster_without_an_archive_reports_that_until_its_entries_are_back() {
    let (source, store) = start_with(1, |_| {});
    wait_until_restorable(&source);
    drop(source);
    let mut cluster = Cluster::prepare(1, |config| {
        with_short_intervals(config);
        config.archive.segments_from = Some(store.clone());
    });
    restore(store, Until::End, &cluster, false).expect("restored");
    cluster.boot(1).expect("it starts");
    assert!(cluster.status(cluster.leader()).archive.expect("a problem").problems[0].contains("--archive is not set"));
    configure(&cluster, "old", Some(pb::LocalLimits::default())).expect("switched off");
    cluster.eventually("the entries", || cluster.status(1).archive.is_none().then_some(()));
    assert_same(&cluster, &["XRANGE @ - +"]);
}

#[test]
fn a_deleted_stream_is_recovered_with_its_segments_and_limits() {
    let (cluster, _) = start_with(1, |_| {});
    assert_same(&cluster, &["XGROUP CREATE @ g 2000", "XREADGROUP GROUP g c COUNT 5 STREAMS @ >"]);
    let index = wait_until_restorable(&cluster);
    write(&cluster, &["DEL old"]);
    recover(&cluster, "old", "old", Before::BeforeLogIndex(index + 1)).expect("recovered");
    wait_for(&cluster, "old", |info| info.offloaded_entries == 2_800);
    assert_same(&cluster, &["XRANGE @ - +", "XREADGROUP GROUP g c STREAMS @ 0"]);
}

/// Backs up a cluster that has offloaded and loaded segments, and loses it together with its archive.
fn back_up_and_lose(file: &Path) {
    let (cluster, _) = start_with(1, |_| {});
    assert_same(&cluster, &["XGROUP CREATE @ g 1000", "XREADGROUP GROUP g c COUNT 5 STREAMS @ >", "XDEL @ 2222"]);
    run(async { back_up(&cluster.client([1]), file).await });
}

fn assert_restored(cluster: &Cluster) {
    assert_eq!(ask(cluster, "XLEN old"), format!(":{}", ENTRIES - 1));
    assert_same(cluster, &["XRANGE @ - +", "XPENDING @ g", "XREADGROUP GROUP g c COUNT 500 STREAMS @ >"]);
}

#[test]
fn a_backup_restores_offloaded_entries_without_any_archive() {
    let mut cluster = Cluster::prepare(1, with_resp);
    let file = cluster.directory.path().join("backup");
    back_up_and_lose(&file);
    assert_eq!(restore_to(&file, cluster.data_dir(1)).expect("restored").segments, 0);
    cluster.boot(1).expect("it starts");
    cluster.leader();
    assert_restored(&cluster);
    assert_eq!(cluster.status(1).archive, None);

    // The stream has kept its limits.
    cluster.stop(1);
    with_segments(&Arc::default())(cluster.configs.get_mut(&1).expect("a node"));
    cluster.boot(1).expect("it starts");
    wait_for(&cluster, "old", |info| 2_000 < info.offloaded_entries);
    assert_same(&cluster, &["XRANGE @ - +"]);
}

#[test]
fn the_offloaded_entries_of_a_backup_go_to_the_new_archive_if_the_disk_is_too_small() {
    let store = Arc::default();
    let mut cluster = Cluster::prepare(1, with_segments(&store));
    let file = cluster.directory.path().join("backup");
    back_up_and_lose(&file);
    let world = World { fs: Arc::new(SmallDisk(1_000)), ..World::real() };
    let asked = restore_options(&cluster, false);
    let restore = |archive| run(replica::restore(&world, &file, &asked, Offloaded::Restored(archive)));
    let none = ArchiveOptions::default();
    assert!(restore(&none).expect_err("no room").to_string().contains("pass --archive"));
    assert!(!cluster.data_dir(1).exists());
    restore(&cluster.configs[&1].archive).expect("restored");
    assert!(25 < paths(&store, "segments").len());
    cluster.boot(1).expect("it starts");
    cluster.leader();
    assert_restored(&cluster);
    wait_until_restorable(&cluster);
    wait_for_no_problem(&cluster);
}

/// Reports that only this many bytes are free.
pub(super) struct SmallDisk(pub(super) u64);

impl Fs for SmallDisk {
    delegate_to_real_fs!(create_dir_all, list, exists, rename, remove_file, remove_dir_all, sync_dir, lock);

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        RealFs.open(path, mode)
    }

    fn free_bytes(&self, _: &Path) -> io::Result<u64> {
        Ok(self.0)
    }
}

#[test]
fn a_backup_lacks_offloaded_entries_only_on_request() {
    let (cluster, store) = start_with(1, |_| {});
    let path = paths(&store, "segments").swap_remove(10);
    store.objects().remove(&path);
    let error = run(async { cluster.client([1]).backup().await }).expect_err("incomplete").to_string();
    assert!(error.contains("--without-offloaded") && error.contains("lacks 1 of the 29 segments"), "{error}");
    assert!(run(async { cluster.client([1]).backup_without_offloaded().await }).expect("a backup").needs_segments);
}

/// That is the case if `--archive` names a local directory on each machine.
#[test]
fn entries_stay_local_while_each_node_has_an_archive_of_its_own() {
    let stores: [Arc<MemoryStore>; 3] = Default::default();
    let cluster = Cluster::start(3, |config| {
        with_segments(&stores[config.node_id as usize - 1])(config);
        with_stable_leader(config);
    });
    let leader = cluster.leader();
    script(&cluster, "for n = 1, 301 do redis.call('XADD', 'old', n, 'n', n) end");
    configure(&cluster, "old", KEEP_NOTHING).expect("configured");
    let problems = |node| cluster.status(node).archive.expect("an archive").problems.concat();
    for (node, others) in [(1, "node 2 or node 3;"), (2, "node 1 or node 3;"), (3, "node 1 or node 2;")] {
        cluster.eventually("the problem", || problems(node).contains(others).then_some(()));
    }
    cluster.eventually("the refusal", || problems(leader).contains("old entries cannot be moved").then_some(()));
    assert_eq!(configure(&cluster, "old", None).expect("it exists").segments, 0);
    assert!(stores.iter().all(|store| paths(store, "segments").is_empty()));

    // One follower now writes to the archive of the leader, and the other is still reported.
    let (own, follower) = (&stores[leader as usize - 1], &stores[leader as usize % 3]);
    let path = paths(follower, "nodes").remove(0);
    let content = follower.objects()[&path].clone();
    own.objects().insert(path, content);
    wait_for(&cluster, "old", |info| info.segments == 2);
    let absent = format!("has no object of node {};", (leader + 1) % 3 + 1);
    cluster.eventually("the last node", || problems(leader).contains(&absent).then_some(()));
}

#[test]
fn offloading_needs_an_archive_and_a_stream() {
    let cluster = Cluster::start(1, with_resp);
    write(&cluster, &["XADD s * f v"]);
    assert!(configure(&cluster, "s", KEEP_NOTHING).expect_err("refused").contains("--archive"));
    assert_eq!(configure(&cluster, "s", None).expect("shown").limits, Some(pb::LocalLimits::default()));
    assert!(configure(&cluster, "absent", None).expect_err("refused").contains("absent"));
}
