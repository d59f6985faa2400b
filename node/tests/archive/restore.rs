//! Restores of a whole cluster, the hold, and archives that are damaged or shared.

use std::path::Path;

use millstream_client::{ConfigureStream, Retention};
use millstream_node::archive::{Archive, Until};
use millstream_node::archiver::restore_archive;
use millstream_node::config::{RestoreOptions, RestorePoint};
use millstream_node::replica::{HoldKind, Restore, Restored};
use millstream_node::world::World;
use millstream_objects::{ObjectStore, S3Options};

use super::*;
use crate::storage::backup::{back_up, restore_to};
use crate::support::{image, peer, wipe, write_image};

pub(super) fn restore_options(to: &Cluster, is_held: bool) -> Restore {
    Restore {
        data_dir: to.data_dir(1),
        node_id: 1,
        peer_advertise: peer(1),
        engine: to.configs[&1].engine,
        segment_bytes: 1 << 20,
        with_users: true,
        is_held,
    }
}

/// Restores the node of a cluster that has not started yet.
pub(super) fn restore(
    store: Arc<dyn ObjectStore>,
    until: Until,
    to: &Cluster,
    is_held: bool,
) -> Result<Restored, String> {
    let asked = restore_options(to, is_held);
    run(async {
        let archive = Archive::select(&store, None).await?;
        restore_archive(&World::real(), archive, until, &asked, Arc::new(drop)).await
    })
    .map_err(|error| error.to_string())
}

/// All objects except the heartbeat and the report of a conflict.
fn without_status(store: &MemoryStore) -> Vec<(String, bytes::Bytes)> {
    store.objects().clone().into_iter().filter(|(path, _)| !path.contains("/status/")).collect()
}

#[test]
fn a_restore_is_held_if_time_alone_changes_its_data() {
    let (source, _) = start(1);
    let group = "XGROUP CREATE s g 0";
    let cases: [(&[&str], bool); 9] = [
        (&["SET k v", "XADD s IDMP shop first * f v", group, "XREADGROUP GROUP g c STREAMS s >"], false),
        (&[group, "XGROUP POLICY s g LEASE 3600000"], false),
        (&["SET k v EX 3600"], true),
        (&["HSET h f v", "HEXPIRE h 3600 FIELDS 1 f"], true),
        (&["EXPIRE s 3600"], true),
        (&["XSCHEDULE ADD s DELAY 3600000 f v"], true),
        (&["XSCHEDULE REPEAT s tick EVERY 3600000 f v"], true),
        (&[group, "XGROUP POLICY s g LEASE 3600000", "XREADGROUP GROUP g c STREAMS s >"], true),
        (&[group, "XGROUP POLICY s g MAXWAIT 3600000 DEADLETTER dead"], true),
    ];
    let is_held = || {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("backup");
        run(async { back_up(&source.client([1]), &file).await });
        let restored = restore_to(&file, directory.path().join("node")).expect("restored");
        assert_eq!(restored.overdue, Default::default(), "nothing is due yet");
        restored.is_held
    };
    for (requests, expected) in cases {
        write(&source, &["FLUSHALL", "XADD s * f v"]);
        write(&source, requests);
        assert_eq!(is_held(), expected, "{requests:?}");
    }
    write(&source, &["FLUSHALL", "XADD s * f v"]);
    retain(&source, Retention { max_length: Some(5), ..Retention::default() });
    assert!(!is_held());
    retain(&source, Retention { max_age: Some(Duration::from_secs(3_600)), ..Retention::default() });
    assert!(is_held());
}

fn retain(cluster: &Cluster, retention: Retention) {
    let request = ConfigureStream::of("s").retention(retention);
    run(async { cluster.client([1]).configure_stream(request).await }).expect("configured");
}

#[test]
fn an_empty_node_that_restores_a_wrong_retention_keeps_the_entries() {
    let (source, store) = start(1);
    script(&source, "for n = 1, 10 do redis.call('XADD', 's', n, 'f', 'v') end");
    retain(&source, Retention { max_length: Some(1), ..Retention::default() });
    source.eventually("the trim", || (ask(&source, "XLEN s") == ":1").then_some(()));
    let key = millstream_streams::Key::new("s").expect("a name");
    let trim = source.server(1).replica().with_state(|state| state.last_change_index(&key)).expect("an index");
    wait_until_restorable(&source);
    drop(source);

    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.archive.restore = Some(RestoreOptions { store: store.clone(), point: RestorePoint::BeforeIndex(trim) });
    });
    assert_eq!(cluster.status(1).hold, Some(HoldKind::Held));
    assert_eq!(ask(&cluster, "XLEN s"), ":10");
    call(&cluster, pb::ReleaseRequest {}).expect("released");
    cluster.eventually("the trim", || (ask(&cluster, "XLEN s") == ":1").then_some(()));
}

#[test]
fn a_held_node_deletes_nothing_until_it_is_released() {
    let (mut source, store) = start(1);
    script(
        &source,
        "redis.call('SET', 'same', 'v') redis.call('XADD', 's', '1', 'f', 'v') \
         redis.call('SET', 'lock', 'v', 'PX', 2000) redis.call('XSCHEDULE', 'ADD', 's', 'DELAY', 2000, 'f', 'v')",
    );
    source
        .eventually("the timers", || (ask(&source, "XLEN s") == ":2" && ask(&source, "DBSIZE") == ":2").then_some(()));
    let key = millstream_streams::Key::new("same").expect("a name");
    let index =
        source.server(1).replica().with_state(|state| state.last_change_index(&key)).expect("the index of the script");
    wait_until_restorable(&source);
    source.stop(1);

    let mut cluster = Cluster::prepare(1, with_resp);
    let restored = restore(store, Until::Index(index), &cluster, false).expect("restored");
    assert_eq!(
        (restored.log_index, restored.keys, restored.overdue.keys, restored.overdue.scheduled),
        (index, 3, 1, 1)
    );
    assert!(0 < restored.digests_compared);
    let [first, second] = [(); 2].map(|()| {
        cluster.boot(1).expect("it starts");
        cluster.leader();
        assert!(ask(&cluster, "XADD s * f v").starts_with("-READONLY"));
        assert_eq!(["GET lock", "XLEN s"].map(|read| ask(&cluster, read)), [r#""v""#, ":1"]);
        for name in ["EVAL", "EVAL_RO"] {
            assert_eq!(ask(&cluster, &format!("{name} return(redis.call('XLEN','s')) 0")), ":1");
        }
        assert!(ask(&cluster, "EVAL redis.call('DEL','s') 0").starts_with("-READONLY"));
        let left = ask(&cluster, "PTTL lock");
        cluster.kill(1);
        left
    });
    assert_eq!(first, second, "the clock stands still");
    cluster.boot(1).expect("it starts");
    assert!(call(&cluster, pb::ReleaseRequest {}).expect("released").was_held);
    cluster.eventually("the timers", || {
        (ask(&cluster, "XLEN s") == ":2" && ask(&cluster, "DBSIZE") == ":2").then_some(())
    });
    cluster.kill(1);
    cluster.boot(1).expect("it starts");
    cluster.leader();
    write(&cluster, &["XADD s * f v"]);
    assert!(!call(&cluster, pb::ReleaseRequest {}).expect("nothing to do").was_held);
}

#[test]
fn damage_names_the_latest_point_that_can_be_restored() {
    let (mut source, store) = start(1);
    let ends = [1, 2, 3].map(|n| {
        write(&source, &[&format!("XADD s {n} f v")]);
        wait_until_restorable(&source)
    });
    assert!(2 < call(&source, pb::VerifyArchiveRequest { all: true }).expect("verified").digests_compared);
    source.stop(1);
    let path =
        paths(&store, "log").into_iter().find(|path| path.contains(&format!("-{}-", ends[0] + 1))).expect("an object");
    let intact = store.objects()[&path].clone();
    let flipped = [&intact[..20], &[!intact[20]], &intact[21..]].concat();
    let mut cluster = Cluster::prepare(1, with_resp);
    for content in [Some(flipped.into()), Some(intact.slice(..intact.len() - 1)), None] {
        let cause = if content.is_some() { &path } else { "are missing" };
        store.objects().remove(&path);
        store.objects().extend(content.map(|content| (path.clone(), content)));
        let error = restore(store.clone(), Until::End, &cluster, false).expect_err("damage");
        assert!(
            error.contains(cause) && error.contains(&format!("can be restored is log index {} ", ends[0])),
            "{error}"
        );
    }
    restore(store.clone(), Until::Index(ends[0]), &cluster, false).expect("restored");
    cluster.boot(1).expect("it starts");
    cluster.leader();
    assert_eq!(ask(&cluster, "XLEN s"), ":1");

    // The cluster notices the gap, and uploads a new base.
    source.boot(1).expect("it starts");
    wait_until_restorable(&source);
    let content = call(&source, pb::GetArchiveRequest {}).expect("listed");
    assert!(content.windows.len() == 2 && content.problems[0].contains("gap after"), "{content:?}");
    assert!(call(&source, pb::VerifyArchiveRequest { all: false }).is_ok());
    assert!(call(&source, pb::VerifyArchiveRequest { all: true }).is_err());

    // With the whole log, the older base replaces a damaged one.
    source.stop(1);
    let part = paths(&store, "base").pop().expect("a base");
    store.objects().extend([(path, intact), (part, "damaged".into())]);
    assert_eq!(
        restore(store, Until::End, &Cluster::prepare(1, with_resp), false).expect("restored").damaged_bases.len(),
        1
    );
}

#[test]
fn an_emptied_archive_is_filled_again_and_an_idle_cluster_uploads_only_heartbeats() {
    let (cluster, store) = start(1);
    write(&cluster, &["XADD s 1 f v"]);
    wait_until_restorable(&cluster);
    store.objects().clear();
    wait_until_restorable(&cluster);
    cluster.eventually("the list of clusters", || {
        store.objects().keys().any(|path| path.starts_with("clusters/")).then_some(())
    });
    let mark = format!("{}/nodes/emptied", cluster.status(1).cluster_id);
    wait_for_problem(&cluster, &format!("accept the loss by deleting memory/{mark}"));
    store.objects().remove(&mark);
    wait_for_no_problem(&cluster);
    let objects = without_status(&store);
    assert_eq!(restore(store.clone(), Until::End, &Cluster::prepare(1, with_resp), false).expect("restored").keys, 1);
    std::thread::sleep(Duration::from_millis(500));
    assert_eq!(without_status(&store), objects);
}

#[test]
fn two_clusters_at_one_location_notice_each_other() {
    let (mut first, store) = start(1);
    let second = Cluster::start(1, with_archive(&store));
    assert_eq!(super::expectations::accept(&second, pb::AcceptableProblem::EmptyStart), Ok(true));
    wait_until_restorable(&second);
    for (writer, other) in [(&second, &first), (&first, &second)] {
        write(writer, &["XADD s * f v"]);
        wait_for_problem(other, &format!("{} also writes", writer.status(1).cluster_id));
    }
    let error = restore(store.clone(), Until::End, &Cluster::prepare(1, with_resp), false).expect_err("ambiguous");
    assert!(error.contains("--source-cluster") && error.contains(&*first.status(1).cluster_id), "{error}");

    let folder = first.status(1).cluster_id;
    first.stop(1);
    store.objects().retain(|path, _| !path.starts_with(&*folder));
    restore(store, Until::End, &Cluster::prepare(1, with_resp), false).expect("only one folder is left");
}

#[test]
fn an_old_copy_of_the_data_directory_does_not_continue_the_archive() {
    let (mut cluster, store) = start(1);
    cluster.stop(1);
    let copy = image(&cluster.data_dir(1));
    cluster.boot(1).expect("it starts");
    cluster.leader();
    write(&cluster, &["XADD s * f v"; 5]);
    wait_until_restorable(&cluster);
    cluster.stop(1);
    let objects = without_status(&store);
    wipe(&cluster.data_dir(1));
    write_image(&cluster.data_dir(1), &copy);
    cluster.boot(1).expect("it starts");
    cluster.leader();
    write(&cluster, &["XADD other * f v"; 10]);
    wait_for_problem(&cluster, "is not of this cluster's log");
    assert_eq!(without_status(&store), objects);
}

/// Version 0.4.0 wrote this archive: a stream with a group in the base, and an entry and a hash in the log.
#[test]
fn the_first_format_stays_readable() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/archive-1");
    let store = millstream_objects::open(&path.to_string_lossy(), &S3Options::default()).expect("a directory");
    let mut cluster = Cluster::prepare(1, with_resp);
    assert!(0 < restore(store, Until::End, &cluster, false).expect("restored").digests_compared);
    cluster.boot(1).expect("it starts");
    cluster.leader();
    let expected = [r#"[["1-0" ["in" "base"]] ["2-0" ["in" "log"]]]"#, r#""v""#, ":1"];
    assert_eq!(["XRANGE s - +", "HGET h f", "XACK s g 1-0"].map(|request| ask(&cluster, request)), expected);
}
