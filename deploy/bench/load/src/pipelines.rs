//! Loads that repeat the same requests over RESP: appends, reads, and pipelines of several kinds of commands.

use std::time::Duration;

use crate::random::Random;
use crate::resp::{Connection, request, words, xadd};
use crate::{Peer, Result};

/// The stream of the mixed loads. Its first entries have the ids 1-0 to [`ENTRIES`]-0, and its group has the name `group`.
const STREAM: &str = "bench-mixed";
const ENTRIES: usize = 1_000;
/// The names of the mixed loads, with which `pgo.sh` trains the node.
pub(crate) const MIXED: [&str; 5] = ["xlen-100", "xrange", "xadd-xtrim", "multi", "claim"];

/// A client that sends the same pipeline again and again.
pub(crate) struct Pipeline {
    connection: Connection,
    requests: Vec<u8>,
    commands: u64,
}

impl Pipeline {
    /// XADD of `count` entries.
    pub(crate) async fn appends(address: &str, count: u64) -> Result<Self> {
        let (connection, requests) = (Connection::open(address).await?, xadd("bench").repeat(count as usize));
        Ok(Self { connection, requests, commands: count })
    }

    /// Connects a client for the load of this name. The first client creates the stream and the group.
    pub(crate) async fn mixed(name: &str, address: &str, client: usize) -> Result<Self> {
        let mut connection = Connection::open(address).await?;
        if client == 0 {
            let mut fill = vec![line("DEL {}"), line("XGROUP CREATE {} group 0 MKSTREAM")];
            let add =
                |id: usize| request(&[b"XADD", STREAM.as_bytes(), id.to_string().as_bytes(), b"field", &crate::VALUE]);
            fill.extend((1..=ENTRIES).map(add));
            connection.exchange(&fill.concat(), fill.len() as u64).await?;
        }
        let requests = requests(name).ok_or("an unknown load")?;
        let count = requests.len() as u64;
        Ok(Self { connection, requests: requests.concat(), commands: count })
    }
}

impl Peer for Pipeline {
    fn commands(&self) -> u64 {
        self.commands
    }

    async fn call(&mut self) -> Result<()> {
        self.connection.exchange(&self.requests, self.commands).await
    }
}

/// XADD after a random pause of up to 100 ms, so that the clients do not send in step.
pub(crate) struct OccasionalAppend(Pipeline, Random);

impl OccasionalAppend {
    pub(crate) async fn connect(address: &str, client: usize) -> Result<Self> {
        Ok(Self(Pipeline::appends(address, 1).await?, Random(client as u64)))
    }
}

impl Peer for OccasionalAppend {
    fn pause(&mut self) -> Option<Duration> {
        Some(Duration::from_micros(self.1.next() % 100_000))
    }

    async fn call(&mut self) -> Result<()> {
        self.0.call().await
    }
}

/// XADD, and a WAITAOF that returns when the primary and one replica have synced the entry.
///
/// If a replica reports its offset just before its sync while all clients wait, Redis stalls until the next report, for up to a
/// second. So the first client waits with a short timeout, and each of its attempts requests a new report. That client also
/// sends WAITAOF only after the reply to XADD, which makes a stall rare. The others save that round trip.
pub(crate) struct SyncedAppend {
    connection: Connection,
    requests: Vec<u8>,
    /// The separate WAITAOF of the first client.
    wait: Option<Vec<u8>>,
}

impl SyncedAppend {
    pub(crate) async fn connect(address: &str, client: usize) -> Result<Self> {
        let (requests, wait) = match client {
            0 => (xadd("bench"), Some(words("WAITAOF 1 1 1"))),
            _ => ([xadd("bench"), words("WAITAOF 1 1 0")].concat(), None),
        };
        Ok(Self { connection: Connection::open(address).await?, requests, wait })
    }
}

impl Peer for SyncedAppend {
    async fn call(&mut self) -> Result<()> {
        let Some(wait) = &self.wait else { return self.connection.exchange(&self.requests, 2).await };
        self.connection.exchange(&self.requests, 1).await?;
        loop {
            self.connection.exchange(wait, 1).await?;
            // The reply ends with the number of replicas. The primary has synced before its reply to XADD.
            if self.connection.last_line() != b":0" {
                return Ok(());
            }
        }
    }
}

/// A request from words; `{}` stands for the stream.
fn line(text: &str) -> Vec<u8> {
    words(&text.replace("{}", STREAM))
}

/// The pipeline of a load.
fn requests(name: &str) -> Option<Vec<Vec<u8>>> {
    let rounds = |round: &dyn Fn(usize) -> Vec<Vec<u8>>| (1..=ENTRIES).flat_map(round).collect::<Vec<_>>();
    let ack = |id: usize| line(&format!("XACK {{}} group {id}"));
    Some(match name {
        "xlen-100" => vec![line("XLEN {}"); 100],
        "xrange" => vec![line("XRANGE {} - + COUNT 100")],
        "xadd-xtrim" => rounds(&|_| vec![xadd(STREAM), line("XTRIM {} MAXLEN 1000")]),
        "multi" => rounds(&|id| vec![line("MULTI"), xadd(STREAM), ack(id), line("EXEC")]),
        "claim" => {
            let read = line("XREADGROUP GROUP group first COUNT 1 STREAMS {} >");
            let pairs = rounds(&|id| vec![read.clone(), line(&format!("XCLAIM {{}} group second 0 {id}"))]);
            [vec![line("XGROUP SETID {} group 0")], pairs].concat()
        }
        _ => return None,
    })
}
