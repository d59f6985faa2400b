//! Mistakes of operators must delete nothing, and must be reported.

use pb::recover_key_request::Before;

use super::offload::{KEEP_NOTHING, assert_same, configure, start_with, wait_for, with_segments};
use super::recover::recover;
use super::*;
use crate::support::{image, with_stable_leader, write_image};

const WINDOW: Duration = Duration::from_secs(1);

/// Writes until the leader has uploaded six more bases, which takes three windows.
fn let_windows_pass(cluster: &Cluster, store: &MemoryStore) {
    for _ in 0..6 {
        let newest = || paths(store, "base").into_iter().rfind(|path| path.ends_with("-1"));
        let before = newest();
        cluster.eventually("a base", || {
            write(cluster, &["INCR time"]);
            (before < newest()).then_some(())
        });
    }
}

fn append_300(cluster: &Cluster) {
    script(
        cluster,
        "for n = 4001, 4300 do for _, s in ipairs{'old', 'local'} do redis.call('XADD', s, n, 'n', n) end end",
    );
}

#[test]
fn a_cluster_and_its_copy_report_each_other_and_keep_what_the_other_needs() {
    let (mut live, store) = start_with(1, |config| config.archive.window = WINDOW);
    live.stop(1);
    let mut copy = Cluster::prepare(1, |config| {
        with_segments(&store)(config);
        config.archive.window = WINDOW;
        // It waits longer for the answer of the live cluster, which may be slow on a busy machine.
        config.archive.interval *= 20;
    });
    write_image(&copy.data_dir(1), &image(&live.data_dir(1)));
    live.boot(1).expect("it starts");
    // Only an upload shows that it owns the archive again. Before that, nothing tells the original from its copy.
    write(&live, &["INCR time"]);
    wait_until_restorable(&live);
    copy.boot(1).expect("it starts");
    wait_for_problem(&copy, "so this cluster archives nothing");
    wait_for_problem(&live, "so nothing is deleted there");

    append_300(&live);
    wait_for(&live, "old", |info| info.segments == 32);
    write(&live, &["XTRIM old MINID 2001", "XTRIM local MINID 2001"]);
    write(&copy, &["XADD staging * f v"]);
    let_windows_pass(&live, &store);
    assert_eq!(paths(&store, "segments").len(), 32);
    assert_same(&copy, &["XRANGE @ - +"]);
    call(&live, pb::VerifyArchiveRequest { all: true }).expect("the copy has added nothing to the log");

    copy.kill(1);
    live.eventually("the deletions", || {
        write(&live, &["INCR time"]);
        (paths(&store, "segments").len() == 12).then_some(())
    });
    wait_for_no_problem(&live);
    assert_same(&live, &["XRANGE @ - +"]);
}

/// Only a copy of the cluster writes such a tombstone.
#[test]
fn the_tombstone_of_a_segment_in_use_is_deleted() {
    let (cluster, store) = start_with(1, |_| {});
    let segment = paths(&store, "segments").remove(0);
    store.objects().insert(segment.replace("/segments/", "/tombstones/") + "-5-5", "".into());
    cluster.eventually("the end of the tombstone", || paths(&store, "tombstones").is_empty().then_some(()));
    assert!(store.objects().contains_key(&segment));
}

#[test]
fn the_longest_window_applies_also_while_its_node_is_down() {
    let store = Arc::default();
    let mut cluster = Cluster::start(3, |config| {
        with_archive(&store)(config);
        with_stable_leader(config);
        config.archive.window = if config.node_id == 3 { Duration::from_secs(30 * 86_400) } else { WINDOW };
    });
    write(&cluster, &["XADD s 1 f v"]);
    let index = wait_until_restorable(&cluster);
    write(&cluster, &["DEL s"]);
    wait_for_problem(&cluster, "--archive-window is 1s on node 1, 1s on node 2, 30d on node 3");
    let oldest = paths(&store, "base").remove(0);
    cluster.stop(3);
    let_windows_pass(&cluster, &store);
    // Version 0.4.0 does not write its window, and does not remember its location.
    std::fs::remove_file(cluster.data_dir(3).join("state/ARCHIVE")).expect("removed");
    let object = paths(&store, "nodes").pop().expect("node 3");
    store.objects().insert(object, "3\n".into());
    let_windows_pass(&cluster, &store);
    recover(&cluster, "s", "s", Before::BeforeLogIndex(index + 1)).expect("recovered");

    cluster.configs.get_mut(&3).expect("a node").archive.window = WINDOW;
    cluster.boot(3).expect("it starts");
    cluster.eventually("the deletion", || (!store.objects().contains_key(&oldest)).then_some(()));
    wait_for_no_problem(&cluster);
}

#[test]
fn a_start_with_a_wrong_clock_keeps_the_window() {
    let (mut cluster, store) = start(1);
    write(&cluster, &["XADD s 1 f v"]);
    let index = wait_until_restorable(&cluster);
    write(&cluster, &["DEL s"]);
    // Each leap makes a base due, and the leader deletes before it uploads one.
    for years in 1..=3 {
        cluster.stop(1);
        cluster.set_wall_clock(1, years * 365 * 86_400_000);
        let before = paths(&store, "base").pop();
        cluster.boot(1).expect("it starts");
        cluster.leader();
        write(&cluster, &["INCR time"]);
        cluster.eventually("a base", || (before < paths(&store, "base").pop()).then_some(()));
    }
    cluster.set_wall_clock(1, 0);
    recover(&cluster, "s", "s", Before::BeforeLogIndex(index + 1)).expect("recovered");
}

#[test]
fn a_local_segment_is_uploaded_again_if_its_object_is_missing_or_damaged() {
    let (mut cluster, store) = start_with(1, |_| {});
    assert_same(&cluster, &["XTRIM @ MINID 2801", "XGROUP CREATE @ g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS @ >"]);
    // The restart empties the cache.
    cluster.stop(1);
    store.objects().retain(|path, _| !path.contains("/segments/"));
    cluster.boot(1).expect("it starts");
    let path = cluster.eventually("the upload", || paths(&store, "segments").pop());
    wait_for_no_problem(&cluster);

    store.objects().insert(path, "damaged".into());
    assert_same(&cluster, &["XGROUP DESTROY @ g"]);
    wait_for(&cluster, "old", |info| info.offloaded_entries == 100);
    assert_same(&cluster, &["XRANGE @ - +"]);
}

#[test]
fn nothing_is_offloaded_to_an_empty_mount_point() {
    // Version 0.4.0 does not remember its location.
    for remembers in [true, false] {
        let (mut cluster, store) = start_with(1, |_| {});
        cluster.stop(1);
        if !remembers {
            std::fs::remove_file(cluster.data_dir(1).join("state/ARCHIVE")).expect("removed");
        }
        let mounted = std::mem::take(&mut *store.objects());
        cluster.boot(1).expect("it starts");
        cluster.leader();
        append_300(&cluster);
        wait_until_restorable(&cluster);
        wait_for_problem(&cluster, "old entries cannot be moved: the archive has lost its objects");
        assert_eq!(configure(&cluster, "old", None).expect("it exists").segments, 29);

        *store.objects() = mounted;
        wait_for(&cluster, "old", |info| info.segments == 32);
        assert_same(&cluster, &["XRANGE @ - +"]);
        wait_for_no_problem(&cluster);
    }
}

#[test]
fn a_damaged_segment_is_a_problem_from_the_first_read_until_it_is_back() {
    let (cluster, store) = start_with(1, |_| {});
    let path = paths(&store, "segments").remove(3);
    let intact = store.objects().insert(path.clone(), "damaged".into()).expect("a segment");
    assert!(ask(&cluster, "XRANGE old - +").starts_with("-ERR"));
    wait_for_problem(&cluster, &format!("{path} is damaged"));
    store.objects().insert(path, intact);
    wait_for_no_problem(&cluster);
}

#[test]
fn the_gap_after_a_mount_is_closed_before_the_next_regular_check() {
    let store = Arc::default();
    let cluster = Cluster::start(1, |config| {
        with_archive(&store)(config);
        config.archive.check_interval = Duration::from_secs(300);
    });
    wait_until_restorable(&cluster);
    let mounted = std::mem::take(&mut *store.objects());
    write(&cluster, &["XADD s 1 f v"]);
    wait_until_restorable(&cluster);
    *store.objects() = mounted;
    wait_until_restorable(&cluster);
}

#[test]
fn a_single_node_keeps_its_earlier_window_for_a_day() {
    let (mut cluster, store) = start(1);
    let path = cluster.eventually("the object of the node", || paths(&store, "nodes").pop());
    cluster.stop(1);
    cluster.configs.get_mut(&1).expect("a node").archive.window = Duration::from_secs(3 * 86_400);
    cluster.boot(1).expect("it starts");
    wait_for_problem(&cluster, "had --archive-window 7d, and now has 3d; the shorter window applies 1d after");
    wait_until_restorable(&cluster);
    assert!(store.objects()[&path].starts_with(b"{\"window_ms\":604800000,"));
}

#[test]
fn nothing_is_offloaded_to_a_location_that_the_other_members_have_left() {
    let (store, directory) = (Arc::default(), tempfile::tempdir().expect("a directory"));
    let mut cluster = Cluster::start(3, |config| {
        with_segments(&store)(config);
        with_stable_leader(config);
    });
    cluster.eventually("the objects of all nodes", || (paths(&store, "nodes").len() == 3).then_some(()));
    let (leader, location) = (cluster.leader(), directory.path().to_string_lossy());
    let moved = millstream_objects::open(&location, &Default::default()).expect("a store");
    let reports = |cluster: &Cluster, words: &str| {
        let problems = || cluster.server(leader).replica().health().problems();
        cluster.eventually(words, || problems().into_iter().find(|problem| problem.text.contains(words)));
    };
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    for &follower in &followers {
        cluster.stop(follower);
        cluster.configs.get_mut(&follower).expect("a node").archive.store = Some(moved.clone());
        cluster.boot(follower).expect("it starts");
        cluster.converged();
    }
    reports(&cluster, &format!("{location} on nodes {}, {}", followers[0], followers[1]));
    append_300(&cluster);
    configure(&cluster, "old", KEEP_NOTHING).expect("configured");
    reports(&cluster, "old entries cannot be moved");
    assert_eq!(paths(&store, "segments"), [""; 0]);
}

#[test]
fn damage_that_a_check_finds_is_reported_and_repaired_from_the_cache() {
    let (cluster, store) = start_with(1, |config| config.archive.cache_bytes = 16 << 20);
    let path = paths(&store, "segments").remove(3);
    let damage = || {
        let intact = store.objects().insert(path.clone(), "damaged".into()).expect("a segment");
        call(&cluster, pb::VerifyArchiveRequest { all: true }).expect_err("damage");
        intact
    };
    let intact = damage();
    wait_for_problem(&cluster, &format!("{path} is damaged"));
    store.objects().insert(path.clone(), intact.clone());
    wait_for_no_problem(&cluster);

    assert_same(&cluster, &["XRANGE @ - +"]);
    damage();
    cluster.eventually("the upload", || (store.objects()[&path] == intact).then_some(()));
}

#[test]
fn a_lost_segment_does_not_prevent_the_repair_of_later_ones() {
    let (cluster, store) = start_with(1, |config| config.archive.cache_bytes = 16 << 20);
    // Only the newest segment gets into the cache.
    assert_same(&cluster, &["XRANGE @ 2850 2850"]);
    let damaged: Vec<_> = paths(&store, "segments");
    for path in &damaged {
        store.objects().insert(path.clone(), "damaged".into());
    }
    call(&cluster, pb::VerifyArchiveRequest { all: true }).expect_err("damage");
    cluster.eventually("an upload", || damaged.iter().find(|path| store.objects()[*path] != "damaged"));
    wait_for_problem(&cluster, "is damaged");
}
