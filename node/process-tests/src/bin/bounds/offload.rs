//! Measures a node that keeps 256 MiB of a stream, with the rest in a directory: its memory and disk space at a tenth of the entries
//! and at all of them, and how long a new node takes to join it.

use std::path::Path;
use std::time::{Duration, Instant};

use millstream_client::proto::admin::{ConfigureOffloadRequest, LocalLimits};
use millstream_client::{Client, Trim};
use millstream_process_tests::disk::bytes_on_disk;
use millstream_process_tests::node::{NodeSpec, agreed, client, leader};
use millstream_process_tests::{Outcome, loopback, wait_for};

use crate::load::{Filling, fill};
use crate::standalone::{self, TIMEOUT};
use crate::table::{Bound, Table, Unit};
use crate::{Cli, catch_up};

const STREAM: &str = "hot";
const KEPT_BYTES: u64 = 256 << 20;
/// The entries that do not fill a segment stay, too.
const SLACK_BYTES: u64 = 8 << 20;
/// Each tenth of the entries is appended in this many steps. Its figures are the greatest after any of them.
const STEPS: u64 = 20;
/// A new node needs about 40 s of load until its caches and the memory that its allocator keeps have reached their sizes. A fast
/// machine appends a tenth in less time, so the node first gets this much load, whose entries are deleted again.
const WARM_UP: Duration = Duration::from_secs(60);
/// The ratios cannot show what grows during the warm-up, so each tenth also has these limits. Most of the disk space is the log.
const MEMORY_BYTES_MAX: f64 = (1_u64 << 30) as f64;
const DISK_BYTES_MAX: f64 = (2_u64 << 30) as f64;

pub(crate) async fn measure(cli: &Cli, program: &Path, directory: &Path, table: &mut Table) -> Outcome<()> {
    let archive = directory.join("archive");
    std::fs::create_dir(&archive)?;
    let mut spec = standalone::spec(cli, program, directory);
    spec.arguments.extend([format!("--archive={}", archive.display()), "--archive-window=1m".to_owned()]);
    let node = spec.start()?;
    let endpoints = [spec.endpoint()];
    leader(&endpoints, TIMEOUT).await?;
    let client = client(&endpoints, TIMEOUT)?;
    let filling = |entries| Filling {
        streams: vec![(STREAM.to_owned(), entries)],
        slow_streams: 0,
        slow_rounds: 1,
        payload: cli.payload,
    };
    fill(&client, &filling(1)).await?;
    local_bytes(&client, Some(LocalLimits { max_bytes: Some(KEPT_BYTES), max_age_ms: None })).await?;

    let step = filling(cli.entries / 10 / STEPS);
    let began = Instant::now();
    while began.elapsed() < WARM_UP {
        fill(&client, &step).await?;
    }
    client.trim(STREAM, Trim::max_length(0)).await?;

    let began = Instant::now();
    let mut peaks = [(0, 0); 10];
    for (tenth, (memory, disk)) in (1..).zip(&mut peaks) {
        for _ in 0..STEPS {
            fill(&client, &step).await?;
            *memory = node.memory()?.now.max(*memory);
            *disk = bytes_on_disk(&spec.data_dir)?.max(*disk);
        }
        let entries = tenth * cli.entries / 10;
        table.add(
            &format!("resident at {entries} entries"),
            *memory as f64,
            Unit::Bytes,
            Bound::AtMost(MEMORY_BYTES_MAX),
        );
        table.add(&format!("on disk at {entries} entries"), *disk as f64, Unit::Bytes, Bound::AtMost(DISK_BYTES_MAX));
    }
    table.add("filling: rate", cli.entries as f64 / began.elapsed().as_secs_f64(), Unit::PerSecond, Bound::None);
    let [first, .., last] = peaks;
    table.add("growth of the memory", last.0 as f64 / first.0 as f64, Unit::Times, Bound::AtMost(1.1));
    table.add("growth of the disk space", last.1 as f64 / first.1 as f64, Unit::Times, Bound::AtMost(1.1));
    wait_for("end of the uploads", TIMEOUT, async || {
        Ok((local_bytes(&client, None).await? < KEPT_BYTES + SLACK_BYTES).then_some(()))
    })
    .await?;

    let mut joining = NodeSpec {
        id: 2,
        address: loopback(2),
        data_dir: directory.join("data-2"),
        log: directory.join("node-2.log"),
        ..spec.clone()
    };
    joining.arguments.push("--join".to_owned());
    let began = Instant::now();
    let _second = joining.start()?;
    catch_up::add(&client, &joining).await?;
    agreed(&[spec.endpoint(), joining.endpoint()], TIMEOUT).await?;
    table.add("a new node has joined", began.elapsed().as_secs_f64(), Unit::Seconds, Bound::AtMost(20.0));
    Ok(())
}

async fn local_bytes(client: &Client, limits: Option<LocalLimits>) -> Outcome<u64> {
    Ok(client
        .archive(ConfigureOffloadRequest { stream: STREAM.into(), database: 0, limits }, |_| {})
        .await?
        .local_bytes)
}
