//! Deleted text leaves the files of all nodes, new backups and the archive.
//!
//! The texts are random, so LZ4 stores them as they are. The search therefore also finds them in the unused parts of an engine's files,
//! which cannot be decompressed.

use std::time::Instant;

use millstream_node::archive::{Archive, Until};
use millstream_node::archiver::restore_archive;
use millstream_node::config::Engine;
use millstream_node::storage::StateDir;
use millstream_node::world::World;

use super::offload::{KEEP_NOTHING, SmallDisk, configure, wait_for, with_segments};
use super::restore::restore_options;
use super::*;
use crate::support::{TIMEOUT, image, incompressible, with_stable_leader};

const WINDOW: Duration = Duration::from_secs(1);
/// The bytes of a text that count as a trace of it.
const PIECE_BYTES: usize = 12;
/// The magic number and the checksum of an object.
const HEADER_BYTES: usize = 12;

/// The texts by what happens to them.
struct Texts(Vec<(&'static str, String)>);

impl Texts {
    fn get(&self, name: &str) -> &str {
        &self.0.iter().find(|(it, _)| *it == name).expect("a text").1
    }

    fn names(&self) -> Vec<&'static str> {
        self.0.iter().map(|(name, _)| *name).collect()
    }

    /// The names of those that have a trace in these files.
    fn found_in(&self, files: &[Vec<u8>]) -> Vec<&'static str> {
        let has = |piece: &[u8]| files.iter().any(|file| memchr::memmem::find(file, piece).is_some());
        let found = self.0.iter().filter(|(_, text)| text.as_bytes().chunks(PIECE_BYTES).any(has));
        found.map(|(name, _)| *name).collect()
    }
}

fn backup(cluster: &Cluster, node: u64) -> Vec<Vec<u8>> {
    run(async {
        let (mut backup, mut bytes) = (cluster.client([node]).backup().await.expect("a backup"), Vec::new());
        while let Some(part) = backup.next().await.expect("a part") {
            bytes.extend_from_slice(&part);
        }
        vec![bytes]
    })
}

fn decompressed_objects(store: &MemoryStore) -> Vec<Vec<u8>> {
    let content = |object: &[u8]| match object.starts_with(b"MILARCH") {
        true => lz4_flex::block::decompress_size_prepended(&object[HEADER_BYTES..]).expect("compressed"),
        false => object.to_vec(),
    };
    store.objects().values().map(|object| content(object)).collect()
}

/// The raw files of a node, and the decompressed rows of its store. It is stopped for that time.
fn files_and_rows(cluster: &mut Cluster, node: u64) -> Vec<Vec<u8>> {
    cluster.stop(node);
    let mut all: Vec<_> = image(&cluster.data_dir(node)).into_values().collect();
    {
        let (path, engine) = (cluster.data_dir(node).join("state"), cluster.configs[&node].engine);
        let (_directory, store) = StateDir::open(&World::real(), &path, engine).expect("a store");
        all.extend(store.scan(&[], &[0xff]).map(|row| row.expect("a row").1.to_vec()));
    }
    cluster.boot(node).expect("it starts");
    all
}

/// Stores each text, lets it reach all places, and deletes all except the one that is kept.
fn write_and_delete(cluster: &Cluster, store: &MemoryStore) -> Texts {
    let names = ["kept", "erased", "deleted", "trimmed", "offloaded", "in a deleted stream", "replaced"];
    let texts = Texts(names.map(|name| (name, incompressible(2 * PIECE_BYTES))).into());
    let append = |stream: &str, name| format!("XADD {stream} 1 key {0} text {0}", texts.get(name));
    write(cluster, &["XKEYFIELD orders key MKSTREAM", &append("orders", "erased"), &append("plain", "trimmed")]);
    write(cluster, &[&append("old", "offloaded"), &append("gone", "in a deleted stream")]);
    write(
        cluster,
        &[&format!("XADD plain 2 text {}", texts.get("kept")), &format!("XADD plain 3 text {}", texts.get("deleted"))],
    );
    write(cluster, &[&format!("SET value {}", texts.get("replaced"))]);
    script(
        cluster,
        "for n = 4, 400 do for _, s in ipairs{'orders', 'plain', 'old'} do redis.call('XADD', s, n, 'key', n) end end",
    );
    configure(cluster, "old", KEEP_NOTHING).expect("configured");
    wait_for(cluster, "old", |info| 0 < info.segments);
    wait_until_restorable(cluster);
    assert_eq!(texts.found_in(&decompressed_objects(store)), names);
    let written = cluster.converged();
    let is_stored = |node| written <= cluster.status(node).checkpoint_index;
    cluster.eventually("checkpoints", || {
        write(cluster, &["INCR time"]);
        cluster.running().into_iter().all(is_stored).then_some(())
    });
    let erase = format!("XERASE orders {}", texts.get("erased"));
    write(cluster, &[&erase, "XDEL plain 3", "XTRIM plain MINID 2", "XDEL old 1", "DEL gone", "SET value other"]);
    texts
}

fn start_with(nodes: u64, engine: Engine) -> (Cluster, Arc<MemoryStore>) {
    let store = Arc::default();
    let cluster = Cluster::start(nodes, |config| {
        with_segments(&store)(config);
        with_stable_leader(config);
        (config.engine, config.archive.window) = (engine, WINDOW);
        config.checkpoint.entries = 20;
    });
    wait_until_restorable(&cluster);
    (cluster, store)
}

fn unfinished_nodes(cluster: &Cluster) -> Option<Vec<u64>> {
    let status =
        run(async { cluster.client(cluster.running()).call(pb::GetDeletionsRequest::default()).await }).ok()?;
    assert!(status.unix_ms < status.archive_final_unix_ms);
    Some(status.unfinished_nodes.into_keys().collect())
}

fn finalize(cluster: &Cluster) {
    run(async { cluster.client(cluster.running()).call(pb::FinalizeDeletionsRequest::default()).await })
        .expect("begun");
}

/// A node that has sent a snapshot keeps it for a minute, which is the usual time limit of a test.
fn wait_until_final(cluster: &Cluster) {
    let deadline = Instant::now() + 3 * TIMEOUT;
    while unfinished_nodes(cluster).is_none_or(|nodes| !nodes.is_empty()) {
        assert!(Instant::now() < deadline, "unfinished: {:?}", unfinished_nodes(cluster));
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn a_finalization_reaches_all_nodes_also_one_that_was_down() {
    let (mut cluster, store) = start_with(3, Engine::Sled);
    let texts = write_and_delete(&cluster, &store);
    let follower = cluster.leader() % 3 + 1;
    assert_eq!(texts.found_in(&files_and_rows(&mut cluster, follower)), texts.names());

    cluster.stop(follower);
    finalize(&cluster);
    assert!(unfinished_nodes(&cluster).expect("a status").contains(&follower));
    cluster.boot(follower).expect("it starts");
    wait_until_final(&cluster);
    for node in [follower, follower % 3 + 1, (follower + 1) % 3 + 1] {
        assert_eq!(texts.found_in(&files_and_rows(&mut cluster, node)), ["kept"], "node {node}");
    }
    wait_until_final(&cluster);
    assert_eq!(ask(&cluster, "XHISTORY orders 7"), r#"[["7-0" ["key" "7"]]]"#);
    assert_eq!(ask(&cluster, "XLEN plain"), ":398");
}

#[test]
fn a_finalization_works_with_redb() {
    let (mut cluster, store) = start_with(1, Engine::Redb);
    write(&cluster, &["CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 10000"]);
    let texts = write_and_delete(&cluster, &store);
    let slow_log = |cluster: &Cluster| texts.found_in(&[ask(cluster, "SLOWLOG GET -1").into_bytes()]);
    assert_eq!(slow_log(&cluster), texts.names());
    finalize(&cluster);
    wait_until_final(&cluster);
    assert_eq!(slow_log(&cluster), [""; 0]);
    assert_eq!(texts.found_in(&files_and_rows(&mut cluster, 1)), ["kept"]);
}

/// A cluster whose only base has all texts, and whose log has their deletion and a finalization.
fn start_finalized() -> (Cluster, Arc<MemoryStore>, Texts) {
    let store = Arc::default();
    let cluster = Cluster::start(1, |config| {
        with_segments(&store)(config);
        config.checkpoint.entries = 20;
    });
    wait_until_restorable(&cluster);
    let texts = write_and_delete(&cluster, &store);
    finalize(&cluster);
    wait_until_restorable(&cluster);
    (cluster, store, texts)
}

#[test]
fn a_restore_to_a_point_after_a_finalization_leaves_no_deleted_text() {
    let (source, store, texts) = start_finalized();
    drop(source);
    // It has room for the replayed rows, but not for a second store.
    let small_disk = World { fs: Arc::new(SmallDisk(60_000)), ..World::real() };
    for (engine, world, has_room) in
        [(Engine::Sled, World::real(), true), (Engine::Redb, World::real(), true), (Engine::Redb, small_disk, false)]
    {
        let own = Arc::default();
        let mut cluster = Cluster::prepare(1, |config| {
            with_segments(&own)(config);
            (config.engine, config.archive.segments_from) = (engine, Some(store.clone() as _));
        });
        run(async {
            let archive = Archive::select(&(store.clone() as _), None).await?;
            restore_archive(&world, archive, Until::End, &restore_options(&cluster, false), Arc::new(drop)).await
        })
        .expect("restored");
        // Without room for a second copy, the running node removes the text.
        let files: Vec<_> = image(&cluster.data_dir(1)).into_values().collect();
        assert_eq!(texts.found_in(&files) == ["kept"], has_room, "{engine:?}: {:?}", texts.found_in(&files));
        cluster.boot(1).expect("it starts");
        wait_until_final(&cluster);
        assert_eq!(texts.found_in(&files_and_rows(&mut cluster, 1)), ["kept"]);
    }
}

#[test]
fn a_standby_confirms_a_finalization_unless_it_cannot_follow() {
    let (source, store, texts) = start_finalized();
    let mut standby = Cluster::prepare(1, |config| {
        with_short_intervals(config);
        config.archive.source = Some(store.clone());
    });
    standby.boot(1).expect("it starts");
    let unfinished = |standby: &Cluster| {
        let status = run(async { standby.client([1]).call(pb::GetDeletionsRequest::default()).await }).ok()?;
        (0 < status.log_index).then(|| status.unfinished_nodes.into_values().collect::<String>())
    };
    standby.eventually("the confirmation", || unfinished(&standby).filter(String::is_empty));
    wait_for_problem(&standby, "has no copy of the offloaded entries");
    assert_eq!(texts.found_in(&files_and_rows(&mut standby, 1)), ["kept"]);

    drop(source);
    store.objects().clear();
    standby.eventually("the doubt", || {
        unfinished(&standby).filter(|why| why.contains("may not know the last finalization"))
    });
}

#[test]
fn new_backups_and_the_archive_lose_deleted_text_without_a_finalization() {
    let (cluster, store) = start_with(1, Engine::Sled);
    let texts = write_and_delete(&cluster, &store);
    assert_eq!(texts.found_in(&backup(&cluster, 1)), ["kept"]);
    cluster.eventually("the archive has only the text that was kept", || {
        write(&cluster, &["INCR time"]);
        (texts.found_in(&decompressed_objects(&store)) == ["kept"]).then_some(())
    });
}

#[test]
fn a_copy_from_before_an_erasure_has_a_note() {
    let (cluster, _) = start(1);
    write(&cluster, &["XKEYFIELD s key MKSTREAM", "XADD s 1 key a"]);
    let before = Some(pb::recover_key_request::Before::BeforeLogIndex(wait_until_restorable(&cluster) + 1));
    write(&cluster, &["XERASE s a"]);
    wait_until_restorable(&cluster);
    let request = pb::RecoverKeyRequest { key: "s".into(), target: Some("copy".into()), before, ..Default::default() };
    let notes = call(&cluster, request).expect("recovered").notes;
    assert_eq!(notes, ["the copy also has the keys that were erased after that time; erase them again"]);
    assert_eq!(ask(&cluster, "XERASE copy a"), ":1");
}
