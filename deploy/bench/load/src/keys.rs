//! The loads of `key-field.sh`: a stream of events, in which each key has [`HISTORY`] entries.
//!
//! The entry n has the id n-0 and the key n modulo the number of keys. So the entries of a key are as far apart as possible.

use std::cell::Cell;
use std::ops::Range;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use tokio::time::sleep;

use crate::random::Random;
use crate::resp::{Connection, words};
use crate::{Result, nats};

pub(crate) const HISTORY: u64 = 10;
/// The appends in a pipeline, while a stream is filled and while appends are measured.
const FILL_PIPELINE: u64 = 1_000;
const PIPELINE: u64 = 16;
const CLIENTS: u64 = 16;

/// The text of a key, which looks random.
pub(crate) fn key(number: u64) -> String {
    format!("{:016x}", Random(number).next())
}

/// The other fields of an event. With the key, they have about 60 bytes.
pub(crate) fn event(random: &mut Random) -> String {
    format!("event item-added product {:08x} cents {}", random.next() >> 32, random.next() % 20_000)
}

/// Appends the histories of this many keys.
async fn fill(address: &str, stream: &str, keys: u64) -> Result<()> {
    let (mut connection, mut random) = (Connection::open(address).await?, Random(0));
    let mut unanswered = 0;
    for first in (1..=keys * HISTORY).step_by(FILL_PIPELINE as usize) {
        let ids = first..(first + FILL_PIPELINE).min(keys * HISTORY + 1);
        let append = |id: u64| words(&format!("XADD {stream} {id} order {} {}", key(id % keys), event(&mut random)));
        // The server works on the previous pipeline meanwhile.
        let requests: Vec<_> = ids.map(append).collect();
        connection.exchange(&requests.concat(), unanswered).await?;
        unanswered = requests.len() as u64;
    }
    connection.skip_replies(unanswered).await
}

/// Reads a whole stream in pages, as a client of Redis must to find the entries of a key.
async fn scan(address: &str, stream: &str, keys: u64) -> Result<()> {
    let mut connection = Connection::open(address).await?;
    for after in (0..keys * HISTORY).step_by(FILL_PIPELINE as usize) {
        connection.exchange(&words(&format!("XRANGE {stream} ({after}-0 + COUNT {FILL_PIPELINE}")), 1).await?;
    }
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Load {
    /// XHISTORY of random keys.
    History,
    Append,
    /// Appends on condition of the last id, which is known for a key that has only the entries of [`fill`].
    ConditionalAppend,
}

/// A client that uses each of its keys once, unless it reads.
struct Client<'a> {
    load: Load,
    /// The requests in a pipeline.
    depth: u64,
    stream: &'a str,
    /// The number of keys in the stream.
    keys: u64,
    own_keys: Range<u64>,
}

impl Client<'_> {
    async fn run(self, address: &str) -> Result<()> {
        let Self { load, depth, stream, keys, own_keys } = self;
        let (mut connection, mut random) = (Connection::open(address).await?, Random(own_keys.start));
        for first in own_keys.clone().step_by(depth as usize) {
            let request = |number: u64| {
                words(&match load {
                    Load::History => format!("XHISTORY {stream} {} COUNT {HISTORY}", key(random.next() % keys)),
                    Load::Append => format!("XADD {stream} * order {} {}", key(number), event(&mut random)),
                    Load::ConditionalAppend => {
                        let last_id = (HISTORY - 1) * keys + if number == 0 { keys } else { number };
                        format!("XADD {stream} IFKEYLAST {last_id} * order {} {}", key(number), event(&mut random))
                    }
                })
            };
            let requests: Vec<_> = (first..own_keys.end.min(first + depth)).map(request).collect();
            connection.exchange(&requests.concat(), requests.len() as u64).await?;
            if connection.last_line() == b"*0" {
                return Err("a key has no history".into());
            }
        }
        Ok(())
    }
}

/// Appends to another stream every 20 ms, and never ends without an error. `longest` gets the longest wait.
pub(crate) async fn watch(address: &str, longest: &Cell<Duration>) -> Result<()> {
    let mut connection = Connection::open(address).await?;
    loop {
        let started = Instant::now();
        connection.exchange(&words("XADD other MAXLEN ~ 100 * n 1"), 1).await?;
        longest.set(longest.get().max(started.elapsed()));
        sleep(Duration::from_millis(20)).await;
    }
}

/// Sets the key field, and waits until the stream is indexed.
async fn index(address: &str, stream: &str) -> Result<()> {
    let mut connection = Connection::open(address).await?;
    connection.exchange(&words(&format!("XKEYFIELD {stream} order")), 1).await?;
    while let Err(error) = connection.exchange(&words(&format!("XHISTORY {stream} none")), 1).await {
        if !error.to_string().starts_with("INDEXING") {
            return Err(error);
        }
        sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// Runs `count` operations with [`CLIENTS`] clients. Appends use the keys from `first` on.
async fn run_clients(
    address: &str,
    (load, depth): (Load, u64),
    stream: &str,
    keys: u64,
    first: u64,
    count: u64,
) -> Result<()> {
    let start = |client: u64| first + count * client / CLIENTS;
    let client = |number| Client { load, depth, stream, keys, own_keys: start(number)..start(number + 1) }.run(address);
    try_join_all((0..CLIENTS).map(client)).await.map(drop)
}

/// Runs `LOAD STREAM KEYS FIRST COUNT`. Returns the seconds that it took, and the longest wait of another client in milliseconds.
pub(crate) async fn run(load: &str, address: &str, arguments: &[String]) -> Result<String> {
    let [stream, keys, first, count] = arguments else { return Err("expected STREAM KEYS FIRST COUNT".into()) };
    let (keys, first, count): (u64, u64, u64) = (keys.parse()?, first.parse()?, count.parse()?);
    let (started, longest) = (Instant::now(), Cell::new(Duration::ZERO));
    let work = async {
        let load = match load {
            "index" => return index(address, stream).await,
            "history" => (Load::History, 1),
            "append" => (Load::Append, 1),
            "conditional" => (Load::ConditionalAppend, 1),
            "append-pipelines" => (Load::Append, PIPELINE),
            "conditional-pipelines" => (Load::ConditionalAppend, PIPELINE),
            _ => return Err("unknown load; see key-field.sh".into()),
        };
        run_clients(address, load, stream, keys, first, count).await
    };
    match load {
        "fill" => fill(address, stream, keys).await?,
        "scan" => scan(address, stream, keys).await?,
        "nats-fill" => nats::fill_subjects(address, stream, keys).await?,
        "nats-history" => nats::read_subjects(address, stream, keys, count).await?,
        _ => tokio::select! {
            result = work => result?,
            result = watch(address, &longest) => result?,
        },
    }
    Ok(format!("{:.3} {}", started.elapsed().as_secs_f64(), longest.get().as_millis()))
}
