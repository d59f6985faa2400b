//! Checkpoints that do not end: writes slow down and are then refused without effect, and the cluster continues to commit.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use millstream_node::config::Config;
use millstream_node::world::{File, Fs, OpenMode, RealFs};

use crate::resp::support::{Redis, with_resp};
use crate::support::fs::delegate_to_real_fs;
use crate::support::{Cluster, TIMEOUT, run, with_stable_leader};

/// The real file system, on which the last step of a checkpoint waits while the flag is set.
#[derive(Clone, Default)]
struct Stalled(Arc<AtomicBool>);

/// Lets the checkpoints end, also if the test fails: a node waits for them when it stops.
struct Resume<'a>(&'a Stalled);

impl Drop for Resume<'_> {
    fn drop(&mut self) {
        self.0.0.store(false, Ordering::SeqCst);
    }
}

impl Fs for Stalled {
    delegate_to_real_fs!(create_dir_all, list, exists, rename, remove_file, remove_dir_all, sync_dir, free_bytes, lock);

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        while path.ends_with("BATCHES.new") && self.0.load(Ordering::SeqCst) {
            std::thread::sleep(Duration::from_millis(10));
        }
        RealFs.open(path, mode)
    }
}

/// Starts three nodes with a limit of changed state, and returns the leader.
fn start(dirty_bytes_max: u64, wait: Duration, disks: &[Stalled; 3]) -> (Cluster, u64) {
    let adjust = |config: &mut Config| {
        with_resp(config);
        // The tests stall disks by the roles of their nodes.
        with_stable_leader(config);
        config.resp.wait = wait;
        (config.checkpoint.dirty_bytes, config.checkpoint.dirty_bytes_max) = (dirty_bytes_max / 4, dirty_bytes_max);
    };
    let cluster = Cluster::start_on(3, adjust, |id| Arc::new(disks[id as usize - 1].clone()));
    let leader = cluster.leader();
    (cluster, leader)
}

#[test]
fn large_writes_are_refused_without_effect_while_small_ones_continue() {
    let disks = [(); 3].map(|()| Stalled::default());
    let (cluster, leader) = start(4 << 20, Duration::from_secs(2), &disks);
    let disk = &disks[leader as usize - 1];
    let resume = Resume(disk);
    disk.0.store(true, Ordering::SeqCst);
    run(async {
        let mut client = Redis::connect(&cluster, leader);
        let large = format!("XADD large * value {}", "x".repeat(60_000));
        let mut appended = 0;
        let refusal = loop {
            match client.ask(&large).await {
                id if id.starts_with('"') => appended += 1,
                refusal => break refusal,
            }
        };
        assert!(refusal.starts_with("-TRYAGAIN"), "{refusal}");
        assert!((35..=62).contains(&appended), "{appended}: more than half of the limit, less than seven eighths");
        for number in 1..=20 {
            assert_eq!(client.ask(&format!("XADD small {number}-0 a b")).await, format!("\"{number}-0\""));
        }
        drop(resume);
        assert!(client.ask(&large).await.starts_with('"'));
        assert_eq!(client.ask("XLEN large").await, format!(":{}", appended + 1));
    });
}

/// openraft queues one command for the state machine with each commit, by default 1,024 at most.
#[test]
fn followers_that_wait_for_a_checkpoint_still_accept_entries() {
    let disks = [(); 3].map(|()| Stalled::default());
    // With this limit, writes also wait for the checkpoints of the leader.
    let (cluster, leader) = start(64 << 10, TIMEOUT, &disks);
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let resume: Vec<_> = followers.iter().map(|id| Resume(&disks[*id as usize - 1])).collect();
    resume.iter().for_each(|resume| resume.0.0.store(true, Ordering::SeqCst));
    // In parts, because a busy machine may need more than the time limit of `run` for all 2,000 commits.
    for part in 0..10 {
        run(async {
            let mut client = Redis::connect(&cluster, leader);
            for number in part * 200 + 1..=(part + 1) * 200 {
                assert_eq!(client.ask(&format!("XADD orders {number}-0 a b")).await, format!("\"{number}-0\""));
            }
        });
    }
    assert!(followers.iter().all(|id| cluster.status(*id).applied_index < 900), "they have waited");
    drop(resume);
    cluster.converged();
}
