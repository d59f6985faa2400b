//! Group reads, leases and scheduled entries over RESP, for `../delivery.sh`.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use crate::resp::{Connection, fill, request, words};
use crate::{Peer, Result, each_client};

/// Entries of the stream that the group reads. When it has read them all, it starts again.
const GROUP_ENTRIES: usize = 100_000;
/// The lease and the delay of the entries whose lateness is measured. It is no multiple of the server's interval for timers.
const DELAY_MS: u64 = 103;
/// Entries that stay leased.
const LEASED_ENTRIES: usize = 1_000_000;

/// XREADGROUP of a number of entries, then XACK. Each entry counts as a command.
pub(crate) struct Group {
    connection: Connection,
    read: Vec<u8>,
    count: u64,
}

impl Group {
    /// Creates the stream. `delivery.sh` creates the group before each measurement.
    pub(crate) async fn fill(address: &str) -> Result<()> {
        let mut connection = Connection::open(address).await?;
        connection.ask("DEL bench-group").await?;
        fill(&mut connection, "bench-group", GROUP_ENTRIES).await
    }

    /// `count` must divide [`GROUP_ENTRIES`], so that each read returns that number of entries.
    pub(crate) async fn connect(address: &str, client: usize, count: u64) -> Result<Self> {
        let connection = Connection::open(address).await?;
        let read = format!("XREADGROUP GROUP group consumer-{client} COUNT {count} STREAMS bench-group >");
        Ok(Self { connection, read: words(&read), count })
    }
}

impl Peer for Group {
    fn commands(&self) -> u64 {
        self.count
    }

    async fn call(&mut self) -> Result<()> {
        let mut reply = self.connection.call(&self.read).await?;
        if reply.is_empty() {
            self.connection.call(&request(&[b"XGROUP", b"SETID", b"bench-group", b"group", b"0"])).await?;
            reply = self.connection.call(&self.read).await?;
        }
        // The name of the stream; then id, field and value of each entry.
        let ids = reply.iter().skip(1).step_by(3).map(String::as_bytes);
        let ack: Vec<&[u8]> = [&b"XACK"[..], b"bench-group", b"group"].into_iter().chain(ids).collect();
        self.connection.call(&request(&ack)).await.map(drop)
    }
}

/// What makes an entry available after [`DELAY_MS`].
#[derive(Clone, Copy)]
pub(crate) enum Deadline {
    Lease,
    Schedule,
}

/// The median and the 99th percentile of the time from a deadline until a blocked reader has the entry, in microseconds. The
/// deadline counts from the sending of the command that sets it, so the result includes the commit of that command.
pub(crate) async fn lateness(deadline: Deadline, address: &str, clients: usize, duration: Duration) -> Result<String> {
    let end = Instant::now() + duration;
    let mut all = Histogram::<u64>::new(3)?;
    for times in each_client(0..clients, |client| measure(deadline, address.to_owned(), client, end)).await? {
        all.add(times)?;
    }
    Ok(format!("{} {}", all.value_at_quantile(0.5), all.value_at_quantile(0.99)))
}

async fn measure(deadline: Deadline, address: String, client: usize, end: Instant) -> Result<Histogram<u64>> {
    let (mut connection, stream) = (Connection::open(&address).await?, format!("bench-deadline-{client}"));
    create_group(&mut connection, &stream, DELAY_MS).await?;
    let read = format!("XREADGROUP GROUP group consumer BLOCK 0 STREAMS {stream} >");
    let mut times = Histogram::new(3)?;
    while Instant::now() < end {
        let command = match deadline {
            Deadline::Lease => {
                connection.ask(&format!("XADD {stream} * field value")).await?;
                &read
            }
            Deadline::Schedule => &format!("XSCHEDULE ADD {stream} DELAY {DELAY_MS} field value"),
        };
        let due = Instant::now() + Duration::from_millis(DELAY_MS);
        connection.ask(command).await?;
        let reply = connection.ask(&read).await?;
        times.record(due.elapsed().as_micros() as u64)?;
        connection.ask(&format!("XACK {stream} group {}", reply.get(1).ok_or("no entry was delivered")?)).await?;
    }
    Ok(times)
}

/// Leaves [`LEASED_ENTRIES`] entries leased for an hour, and returns their number.
pub(crate) async fn lease_many(address: &str) -> Result<String> {
    let mut connection = Connection::open(address).await?;
    create_group(&mut connection, "bench-leases", 3_600_000).await?;
    fill(&mut connection, "bench-leases", LEASED_ENTRIES).await?;
    while !connection.ask("XREADGROUP GROUP group consumer COUNT 10000 STREAMS bench-leases >").await?.is_empty() {}
    let summary = connection.ask("XPENDING bench-leases group").await?;
    Ok(summary.into_iter().next().ok_or("no pending entries")?)
}

async fn create_group(connection: &mut Connection, stream: &str, lease_ms: u64) -> Result<()> {
    connection.ask(&format!("DEL {stream}")).await?;
    connection.ask(&format!("XGROUP CREATE {stream} group 0 MKSTREAM")).await?;
    connection.ask(&format!("XGROUP POLICY {stream} group LEASE {lease_ms}")).await.map(drop)
}
