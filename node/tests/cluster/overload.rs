//! More writes than the disk can sync: commands that would be late are refused before they are proposed, and a client with few
//! commands is served.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::resp::support::{Redis, request, with_resp};
use crate::support::fs::delegate_to_real_fs;
use crate::support::{Cluster, run};
use millstream_client::Append;
use millstream_node::world::{File, Fs, OpenMode, RealFs};

/// How long a slow disk takes for a sync.
const SYNC: Duration = Duration::from_millis(500);

/// The real file system, with an adjustable delay for syncs.
#[derive(Clone, Default)]
struct SlowDisk(Arc<AtomicBool>);

struct SlowFile(Arc<dyn File>, SlowDisk);

impl File for SlowFile {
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
        if self.1.0.load(Ordering::SeqCst) {
            std::thread::sleep(SYNC);
        }
        Ok(())
    }
}

impl Fs for SlowDisk {
    delegate_to_real_fs!(create_dir_all, list, exists, rename, remove_file, remove_dir_all, free_bytes, lock);

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(SlowFile(RealFs.open(path, mode)?, self.clone())))
    }
    fn sync_dir(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }
}

const PRODUCERS: usize = 100;
const PIPELINES: usize = 2;
const COMMANDS: usize = 4;
const VALUE_BYTES: usize = 8_000;

/// Appends to its own stream. Returns the ids of the entries and the number of refused commands.
async fn produce(cluster: &Cluster, stream: &str) -> (Vec<String>, usize) {
    let mut client = Redis::connect(cluster, 1);
    let value = "x".repeat(VALUE_BYTES);
    let pipeline = request(&["XADD", stream, "*", "value", &value]).repeat(COMMANDS);
    let (mut ids, mut refused) = (Vec::new(), 0);
    for _ in 0..PIPELINES {
        client.send(&pipeline).await;
        for _ in 0..COMMANDS {
            let reply = client.reply().await;
            match reply.strip_prefix('"') {
                Some(id) => ids.push(id.trim_end_matches('"').to_owned()),
                None if reply.starts_with("-TRYAGAIN") => refused += 1,
                None => panic!("neither done nor refused: {reply}"),
            }
        }
    }
    (ids, refused)
}

#[test]
fn overload_is_refused_without_effect_while_other_clients_are_served() {
    let disk = SlowDisk::default();
    let adjust = |config: &mut millstream_node::config::Config| {
        with_resp(config);
        config.resp.wait = Duration::from_secs(1);
        // A third of the bytes that the producers send at once.
        config.limits.proposal_bytes_max = 1 << 20;
    };
    let cluster = Cluster::start_on(1, adjust, |_| Arc::new(disk.clone()));
    disk.0.store(true, Ordering::SeqCst);
    run(async {
        let names: Vec<String> = (0..PRODUCERS).map(|n| format!("s{n}")).collect();
        let ended = AtomicBool::new(false);
        let producing = async {
            let produced = futures::future::join_all(names.iter().map(|name| produce(&cluster, name))).await;
            ended.store(true, Ordering::SeqCst);
            produced
        };
        let little = async {
            let client = cluster.client([1]);
            let mut served = 0;
            while !ended.load(Ordering::SeqCst) {
                client.append(Append::to("little").field("a", "b")).await.expect("a small append of another client");
                served += 1;
            }
            served
        };
        let (produced, served) = futures::future::join(producing, little).await;
        disk.0.store(false, Ordering::SeqCst);

        let mut client = Redis::connect(&cluster, 1);
        assert_eq!(client.ask("XLEN little").await, format!(":{served}"));
        let (mut done, mut refused) = (0, 0);
        for (name, (ids, refusals)) in names.iter().zip(&produced) {
            if !ids.is_empty() {
                let deleted = client.ask(&format!("XDEL {name} {}", ids.join(" "))).await;
                assert_eq!(deleted, format!(":{}", ids.len()), "each that was answered with success is there");
            }
            assert_eq!(client.ask(&format!("XLEN {name}")).await, ":0", "nothing that was refused is there");
            (done, refused) = (done + ids.len(), refused + refusals);
        }
        assert_eq!(done + refused, PRODUCERS * PIPELINES * COMMANDS);
        assert!(0 < done && 0 < refused, "{done} done, {refused} refused: the disk had too much to do");
    });
}
