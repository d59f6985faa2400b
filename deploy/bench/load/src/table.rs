//! The loads of `compaction.sh`: a table whose keys are updated in rounds. Each round has every key once, in another order.

use std::cell::Cell;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::keys::{event, key, watch};
use crate::random::Random;
use crate::resp::{Connection, words};
use crate::{Result, nats};

const PIPELINE: u64 = 1_000;
/// One for each round. A prime above the number of keys has no factor in common with it, so its multiples reach each key once.
const STRIDES: [u64; 6] = [2_654_435_761, 2_246_822_519, 3_266_489_917, 1_000_000_007, 4_294_967_291, 1_610_612_741];

/// The key and the other fields of each update, in pipelines.
fn pipelines(keys: u64, updates: Range<u64>) -> impl Iterator<Item = Vec<(String, String)>> {
    let (mut random, end) = (Random(updates.start), updates.end);
    updates.step_by(PIPELINE as usize).map(move |first| {
        let update = |number: u64| {
            let stride = STRIDES[(number / keys) as usize % STRIDES.len()];
            (key(number % keys * stride % keys), event(&mut random))
        };
        (first..end.min(first + PIPELINE)).map(update).collect()
    })
}

async fn create(address: &str, is_compacted: bool) -> Result<()> {
    let mut connection = Connection::open(address).await?;
    connection.exchange(&words("XKEYFIELD table order MKSTREAM"), 1).await?;
    if is_compacted {
        connection.exchange(&words("XCOMPACT table KEEP 1"), 1).await?;
    }
    Ok(())
}

async fn update(address: &str, keys: u64, updates: Range<u64>) -> Result<()> {
    let (mut connection, mut unanswered) = (Connection::open(address).await?, 0);
    for pipeline in pipelines(keys, updates) {
        let requests: Vec<_> =
            pipeline.iter().map(|(key, event)| words(&format!("XADD table * order {key} {event}"))).collect();
        // The server works on the previous pipeline meanwhile.
        connection.exchange(&requests.concat(), unanswered).await?;
        unanswered = requests.len() as u64;
    }
    connection.skip_replies(unanswered).await
}

/// Runs `LOAD KEYS FIRST COUNT`. Returns the seconds that it took, and the longest wait of another client in milliseconds.
pub(crate) async fn run(load: &str, address: &str, arguments: &[String]) -> Result<String> {
    let [keys, first, count] = arguments else { return Err("expected KEYS FIRST COUNT".into()) };
    let (keys, first, count): (u64, u64, u64) = (keys.parse()?, first.parse()?, count.parse()?);
    let (started, longest, updates) = (Instant::now(), Cell::new(Duration::ZERO), first..first + count);
    match load {
        "create" | "create-compacted" => create(address, load == "create-compacted").await?,
        "update" => tokio::select! {
            result = update(address, keys, updates) => result?,
            result = watch(address, &longest) => result?,
        },
        "nats-create" => nats::create_table(address).await?,
        "nats-update" => tokio::select! {
            result = nats::update_table(address, pipelines(keys, updates)) => result?,
            result = nats::watch(address, &longest) => result?,
        },
        _ => return Err("unknown load; see compaction.sh".into()),
    }
    Ok(format!("{:.3} {}", started.elapsed().as_secs_f64(), longest.get().as_millis()))
}
