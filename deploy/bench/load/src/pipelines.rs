//! Loads that repeat the same requests over RESP: appends, reads, and pipelines of several kinds of commands.

use crate::resp::{Connection, request, words, xadd};
use crate::{Peer, Result};

/// The stream of the mixed loads. Its first entries have the ids 1-0 to [`ENTRIES`]-0, and its group has the name `group`.
const STREAM: &str = "bench-mixed";
const ENTRIES: usize = 1_000;
const DELETIONS: usize = 30_000;
/// The names of the mixed loads.
pub(crate) const MIXED: [&str; 10] =
    ["xlen", "xlen-100", "xrange", "xadd-xack", "del", "del-missing", "xadd-xlen", "xadd-xtrim", "multi", "claim"];

/// A client that sends the same pipeline again and again.
pub(crate) struct Pipeline {
    connection: Connection,
    requests: Vec<u8>,
    replies: u64,
    /// The requests that count for the rate.
    commands: u64,
    /// Creates the streams that the pipeline deletes.
    creations: Option<Vec<u8>>,
}

impl Pipeline {
    /// XADD of `count` entries.
    pub(crate) async fn appends(address: &str, count: u64) -> Result<Self> {
        let (connection, requests) = (Connection::open(address).await?, xadd("bench").repeat(count as usize));
        Ok(Self { connection, requests, replies: count, commands: count, creations: None })
    }

    /// XADD, sent together with a WAIT for one replica.
    pub(crate) async fn append_and_wait(address: &str) -> Result<Self> {
        let mut pipeline = Self::appends(address, 1).await?;
        pipeline.requests.extend(words("WAIT 1 0"));
        pipeline.replies += 1;
        Ok(pipeline)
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
        let creations = (name == "del").then(|| (0..DELETIONS).flat_map(|n| xadd(&format!("bench-{n}"))).collect());
        let count = requests.len() as u64;
        Ok(Self { connection, requests: requests.concat(), replies: count, commands: count, creations })
    }
}

impl Peer for Pipeline {
    fn commands(&self) -> u64 {
        self.commands
    }

    async fn prepare(&mut self) -> Result<()> {
        match &self.creations {
            Some(creations) => self.connection.exchange(creations, self.replies).await,
            None => Ok(()),
        }
    }

    async fn call(&mut self) -> Result<()> {
        self.connection.exchange(&self.requests, self.replies).await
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
        "xlen" => vec![line("XLEN {}")],
        "xlen-100" => vec![line("XLEN {}"); 100],
        "xrange" => vec![line("XRANGE {} - + COUNT 100")],
        "xadd-xack" => rounds(&|id| vec![xadd(STREAM), ack(id)]),
        "del" | "del-missing" => (0..DELETIONS).map(|n| line(&format!("DEL bench-{n}"))).collect(),
        "xadd-xlen" => rounds(&|_| vec![xadd(STREAM), line("XLEN {}")]),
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
