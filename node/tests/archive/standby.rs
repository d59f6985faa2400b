//! A standby follows the archive, and becomes a cluster.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use millstream_node::archive::Until;
use millstream_objects::{Error, Listed, ObjectStore};

use super::offload::start_with;
use super::restore::restore;
use super::*;

fn start_standby(source: Arc<dyn ObjectStore>) -> Cluster {
    let mut standby = Cluster::prepare(1, |config| {
        with_short_intervals(config);
        config.archive.check_interval = Duration::from_secs(300);
        config.archive.source = Some(source.clone());
    });
    standby.boot(1).expect("it starts");
    standby
}

fn wait_for_length(standby: &Cluster, length: u64) {
    standby.eventually("the entries", || (ask(standby, "XLEN s") == format!(":{length}")).then_some(()));
}

#[test]
fn a_standby_follows_across_a_restart_and_a_gap_and_becomes_a_cluster() {
    let (mut source, store) = start(1);
    write(&source, &["XADD s 1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >"]);
    let mut standby = Cluster::prepare(1, |config| {
        with_archive(&store)(config);
        config.archive.source = Some(store.clone());
    });
    standby.boot(1).expect("it starts");
    wait_for_length(&standby, 1);
    assert!(ask(&standby, "XADD s * f v").starts_with("-READONLY"));
    assert_eq!(ask(&standby, "EVAL return(redis.call('XLEN','s')) 0"), ":1");
    assert!(ask(&standby, "EVAL redis.call('DEL','s') 0").starts_with("-READONLY"));
    write(&standby, &["INFO", "XINFO GROUPS s"]);

    standby.kill(1);
    write(&source, &["XADD s 2 f v"]);
    standby.boot(1).expect("it starts");
    wait_for_length(&standby, 2);

    standby.stop(1);
    write(&source, &["XADD s 3 f v"]);
    wait_until_restorable(&source);
    store.objects().retain(|path, _| !path.contains("/log/"));
    standby.boot(1).expect("it starts");
    wait_for_length(&standby, 3);

    write(&source, &["XADD s 4 f v"]);
    let end = wait_until_restorable(&source);
    let old_id = source.status(1).cluster_id;
    source.kill(1);
    let released = call(&standby, pb::ReleaseRequest {}).expect("released");
    assert_eq!((released.was_standby, released.at.map(|at| at.log_index)), (true, Some(end)));
    // On a busy machine, the standby has noticed the kill by now.
    assert!(released.problem.is_empty() || released.problem.contains("no sign of life"), "{released:?}");
    standby.kill(1);
    standby.boot(1).expect("it starts");
    standby.leader();
    assert_ne!(standby.status(1).cluster_id, old_id);
    assert_eq!(["XADD s 5 f v", "XLEN s", "XACK s g 1"].map(|it| ask(&standby, it)), [r#""5-0""#, ":5", ":1"]);
    wait_until_restorable(&standby);
}

#[test]
fn a_standby_reports_a_source_that_is_silent_or_has_a_successor() {
    let (mut source, store) = start(1);
    write(&source, &["XADD s 1 f v"]);
    let mut standby = start_standby(store.clone());
    wait_for_length(&standby, 1);
    let is_stale = |standby: &Cluster| standby.status(1).archive.expect("a status").is_source_stale;
    source.stop(1);
    wait_for_problem(&standby, "no sign of life");
    assert_eq!(is_stale(&standby), Some(true));
    source.boot(1).expect("it starts");
    standby.eventually("a sign of life", || (is_stale(&standby) == Some(false)).then_some(()));

    // A restart does not begin the wait again, which would now take longer than this test may.
    source.stop(1);
    standby.stop(1);
    standby.configs.get_mut(&1).expect("a node").archive.interval = Duration::from_millis(500);
    standby.set_wall_clock(1, 3_600_000);
    let mut successor = Cluster::prepare(1, with_archive(&store));
    let id = restore(store, Until::End, &successor, false).expect("restored").cluster_id;
    successor.boot(1).expect("it starts");
    wait_until_restorable(&successor);
    standby.boot(1).expect("it starts");
    wait_for_problem(&standby, "no sign of life");
    wait_for_problem(&standby, &format!("--source-cluster {id}"));
    assert!(call(&standby, pb::ReleaseRequest {}).expect("released").problem.contains(&id));
}

#[test]
fn the_release_of_an_outdated_standby_holds_the_running_successor() {
    let (mut source, store) = start(1);
    write(&source, &["XADD s 1 f v"]);
    let mut standby = start_standby(store.clone());
    wait_for_length(&standby, 1);
    source.stop(1);
    let mut successor = Cluster::prepare(1, with_archive(&store));
    let id = restore(store, Until::End, &successor, false).expect("restored").cluster_id;
    successor.boot(1).expect("it starts");
    wait_for_problem(&standby, "no sign of life");
    wait_for_problem(&standby, &format!("{id} is alive"));
    assert!(call(&standby, pb::SwitchSiteRequest::default()).expect("a site").source_seen_ms.is_some());

    call(&standby, pb::ReleaseRequest {}).expect("released");
    standby.kill(1);
    standby.configs.get_mut(&1).expect("a node").archive.store = Some(Arc::<MemoryStore>::default());
    standby.boot(1).expect("it starts");
    expectations::wait_for(&successor, &["has replaced this one"]);
    assert!(ask(&successor, "XADD s 2 f v").starts_with("-READONLY"));
    one_cluster::release_by_force(&successor);
    wait_for_problem(&standby, &format!("a predecessor of the cluster {id}"));
}

#[test]
fn a_source_may_be_alive_until_the_standby_has_read_its_archive() {
    let (mut source, store) = start(1);
    write(&source, &["XADD s 1 f v"]);
    let mut standby = start_standby(store);
    wait_for_length(&standby, 1);
    let may_be_alive =
        |standby: &Cluster| call(standby, pb::SwitchSiteRequest::default()).expect("a site").source_seen_ms.is_some();
    assert!(may_be_alive(&standby));
    source.stop(1);
    wait_for_problem(&standby, "no sign of life");
    assert!(!may_be_alive(&standby));

    // Like a directory that is not mounted.
    standby.stop(1);
    standby.configs.get_mut(&1).expect("a node").archive.source = Some(Arc::<MemoryStore>::default());
    standby.boot(1).expect("it starts");
    assert!(may_be_alive(&standby));
    wait_for_problem(&standby, "no sign of life");
    assert!(may_be_alive(&standby));
}

#[test]
fn a_standby_reports_that_it_lacks_the_offloaded_entries() {
    let (_source, store) = start_with(1, |_| {});
    wait_for_problem(&start_standby(store), "has no copy of the offloaded entries");
}

#[test]
fn only_a_released_standby_starts_with_its_own_data_and_it_asks_for_an_archive() {
    let (mut source, store) = start(1);
    write(&source, &["XADD s 1 f v"]);
    let mut standby = start_standby(store.clone());
    wait_for_length(&standby, 1);
    source.stop(1);
    call(&standby, pb::ReleaseRequest {}).expect("released");
    for is_of_version_0_4 in [false, false, true] {
        standby.kill(1);
        if is_of_version_0_4 {
            std::fs::remove_file(standby.data_dir(1).join("state/ARCHIVE")).expect("removed");
        }
        standby.boot(1).expect("it starts");
        expectations::wait_for(&standby, &[expectations::NO_ARCHIVE]);
    }

    // The notice of the release would hold the source.
    standby.kill(1);
    store.objects().retain(|path, _| !path.ends_with("/released"));
    let restored = Cluster::prepare(1, with_resp);
    restore(store.clone(), Until::End, &restored, false).expect("restored");
    let mut without_archive = Cluster::start(1, with_resp);
    without_archive.stop(1);
    for mut cluster in [source, restored, without_archive] {
        cluster.configs.get_mut(&1).expect("a node").archive.source = Some(store.clone());
        let error = cluster.boot(1).expect_err("refused").to_string();
        assert!(error.contains("never was a standby of memory"), "{error}");
        cluster.configs.get_mut(&1).expect("a node").archive.source = None;
        cluster.boot(1).expect("nothing was changed");
        cluster.leader();
        write(&cluster, &["XADD s * f v"]);
    }
}

/// Counts the reads of the heartbeat, and the listings of the log.
#[derive(Debug, Default)]
struct Counting {
    store: Arc<MemoryStore>,
    is_directory: bool,
    looks: AtomicU64,
    listings: AtomicU64,
}

#[async_trait::async_trait]
impl ObjectStore for Counting {
    fn location(&self) -> &str {
        self.store.location()
    }

    fn reads_whole_folder(&self) -> bool {
        self.is_directory
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<(), Error> {
        self.store.put(path, content).await
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        self.looks.fetch_add(path.ends_with("/heartbeat").into(), Ordering::Relaxed);
        self.store.get(path, range).await
    }

    async fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<Listed>, Error> {
        self.listings.fetch_add(folder.ends_with("/log").into(), Ordering::Relaxed);
        self.store.list(folder, after, limit).await
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        self.store.delete(path).await
    }
}

#[test]
fn a_standby_lists_neither_the_log_of_an_idle_cluster_nor_a_directory() {
    for is_directory in [false, true] {
        let store = Arc::<MemoryStore>::default();
        let counting = || Arc::new(Counting { store: store.clone(), is_directory, ..Counting::default() });
        let source = Cluster::start(1, |config| {
            with_short_intervals(config);
            config.archive.store = Some(counting());
        });
        let counts = counting();
        let standby = start_standby(counts.clone());
        let mut length = 0;
        let mut append = || {
            write(&source, &["XADD s * f v"]);
            length += 1;
            wait_for_length(&standby, length);
        };
        append();
        standby.eventually("20 looks without a listing", || {
            let (looks, listings) = (counts.looks.load(Ordering::Relaxed), counts.listings.load(Ordering::Relaxed));
            while counts.looks.load(Ordering::Relaxed) < looks + 20 {
                if is_directory { append() } else { std::thread::sleep(Duration::from_millis(20)) }
            }
            (listings == counts.listings.load(Ordering::Relaxed)).then_some(())
        });
        append();
    }
}

#[test]
fn a_released_standby_reports_that_the_first_site_has_taken_over_again() {
    let (mut first, store) = start(1);
    write(&first, &["XADD s 1 f v"]);
    let mut second = start_standby(store.clone());
    wait_for_length(&second, 1);
    first.stop(1);
    store.objects().clear();
    wait_for_problem(&second, "cannot follow");
    assert_ne!(call(&second, pb::ReleaseRequest {}).expect("released").problem, "");
    second.kill(1);
    let own = Arc::<MemoryStore>::default();
    second.configs.get_mut(&1).expect("a node").archive.store = Some(own.clone());
    second.boot(1).expect("it starts");
    wait_until_restorable(&second);
    wait_for_no_problem(&second);

    let mut first = Cluster::prepare(1, with_archive(&store));
    let id = restore(own, Until::End, &first, false).expect("restored").cluster_id;
    first.boot(1).expect("it starts");
    wait_for_problem(&second, &format!("does not follow the newer cluster {id}"));
}

#[test]
fn the_holds_that_version_0_4_has_written_stay_valid() {
    let (mut held, store) = start(1);
    write(&held, &["XADD s 1 f v"]);
    let mut promoted = start_standby(store);
    wait_for_length(&promoted, 1);
    for (cluster, word) in [(&mut held, "held\n"), (&mut promoted, "promoted\n")] {
        cluster.stop(1);
        std::fs::write(cluster.data_dir(1).join("state/HOLD"), word).expect("written");
        cluster.boot(1).expect("it starts");
        cluster.leader();
    }
    assert!(ask(&held, "XADD s 2 f v").starts_with("-READONLY"));
    assert!(call(&held, pb::ReleaseRequest {}).expect("released").was_held);
    for cluster in [held, promoted] {
        assert_eq!(["XADD s 2 f v", "XLEN s"].map(|it| ask(&cluster, it)), [r#""2-0""#, ":2"]);
    }
}
