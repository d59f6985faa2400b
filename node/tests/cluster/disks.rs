//! What health says about slow and full disks.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use millstream_client::Append;
use millstream_node::config::Config;
use millstream_node::world::{File, Fs, OpenMode, RealFs};

use super::problems::{get, problems, wait_for_problems};
use crate::resp::support::{Redis, with_resp};
use crate::support::fs::delegate_to_real_fs;
use crate::support::{Cluster, client_address, run, with_stable_leader};

#[derive(Clone, Default)]
struct Disk {
    is_slow: Arc<AtomicBool>,
    is_short: Arc<AtomicBool>,
    is_full: Arc<AtomicBool>,
}

impl Fs for Disk {
    delegate_to_real_fs!(create_dir_all, list, exists, rename, remove_file, remove_dir_all, sync_dir, lock);

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(DiskFile(RealFs.open(path, mode)?, self.clone())))
    }

    fn free_bytes(&self, _: &Path) -> io::Result<u64> {
        if self.is_full.load(Ordering::SeqCst) {
            return Ok(50 << 20);
        }
        Ok(if self.is_short.load(Ordering::SeqCst) { 200 << 20 } else { 1 << 40 })
    }
}

struct DiskFile(Arc<dyn File>, Disk);

impl File for DiskFile {
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_exact_at(buf, offset)
    }
    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(buf, offset)
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }
    fn sync(&self) -> io::Result<()> {
        if self.1.is_slow.load(Ordering::SeqCst) {
            std::thread::sleep(Duration::from_millis(300));
        }
        Ok(())
    }
}

fn start(disks: &[Disk]) -> Cluster {
    let adjust = |config: &mut Config| {
        with_stable_leader(config);
        with_resp(config);
        config.http_listen = Some(format!("n{}:7480", config.node_id));
    };
    Cluster::start_on(disks.len() as u64, adjust, |id| Arc::new(disks[id as usize - 1].clone()))
}

fn is_set(cluster: &Cluster, node: u64, gauge: &str) -> bool {
    get(cluster, &format!("n{node}:7480"), "/metrics").contains(&format!("\nmillstream_{gauge} 1.0\n"))
}

#[test]
fn a_slow_disk_behind_a_fast_majority_is_named_until_it_is_fast() {
    let disks: [Disk; 3] = Default::default();
    let mut cluster = start(&disks);
    let leader = cluster.leader();
    let slow = leader % 3 + 1;
    let is_slow = &disks[slow as usize - 1].is_slow;
    is_slow.store(true, Ordering::SeqCst);
    run(cluster.client([leader]).append(Append::to("orders").field("a", "b"))).expect("appended");
    let expected = format!("node {slow}: its disk is slow: a sync in {} takes", cluster.data_dir(slow).display());
    cluster.eventually(&expected, || problems(&cluster, leader).into_iter().find(|it| it.starts_with(&expected)));
    assert!(is_set(&cluster, slow, "disk_slow") && !is_set(&cluster, leader, "disk_slow"));

    cluster.kill(slow);
    cluster.boot(slow).expect("it starts");
    assert!(is_set(&cluster, slow, "disk_slow"), "a restart does not hide it");

    is_slow.store(false, Ordering::SeqCst);
    wait_for_problems(&cluster, &[1, 2, 3], &[]);
}

#[test]
fn a_full_disk_names_the_largest_streams_that_the_user_may_read() {
    let disks = [Disk::default()];
    let cluster = start(&disks);
    let ask = |line: &str| run(async { Redis::connect(&cluster, 1).ask(line).await });
    for (stream, bytes) in [("shop:small", 10), ("shop:large", 5_000), ("other", 9_000)] {
        ask(&format!("XADD {stream} * text {}", "x".repeat(bytes)));
    }
    assert!(!is_set(&cluster, 1, "writes_refused"));
    disks[0].is_short.store(true, Ordering::SeqCst);
    cluster.eventually("refused writes", || is_set(&cluster, 1, "writes_refused").then_some(()));
    assert!(ask("XADD shop:small * a b").starts_with("-OOM"));
    // From here on, the metrics need a token.
    assert_eq!(ask("ACL SETUSER default resetkeys ~shop:*"), "OK");

    let facts = run(cluster.client([1]).status_report(&client_address(1))).expect("a status").health_facts;
    let names: Vec<_> = facts[0].largest_streams.iter().map(|size| &size.stream).collect();
    assert_eq!(names, ["shop:large", "shop:small"]);
    let text = &millstream_health::problems(&facts, 0)[0].text;
    assert!(text.contains(" MiB of data; the largest streams are shop:large ("), "{text}");
}

#[test]
fn a_full_leader_does_not_hand_over_to_a_node_that_is_down() {
    let disks: [Disk; 3] = Default::default();
    let mut cluster = start(&disks);
    let leader = cluster.leader();
    let down = leader % 3 + 1;
    cluster.kill(down);
    disks.iter().for_each(|disk| disk.is_short.store(true, Ordering::SeqCst));
    let silent = format!("node {down} does not answer");
    cluster.eventually(&silent, || problems(&cluster, leader).into_iter().find(|it| it.starts_with(&silent)));
    cluster.eventually("two full disks", || (cluster.status(leader).nodes_without_room.len() == 2).then_some(()));
    let term = cluster.status(leader).term;
    disks[leader as usize - 1].is_full.store(true, Ordering::SeqCst);
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(run(async { Redis::connect(&cluster, leader).ask("DEL orders").await }), ":0");
    assert_eq!(cluster.status(leader).term, term);
}
