//! Groups with the options of a policy, for `../policies.sh`.

use std::time::{Duration, Instant};

use crate::resp::{Connection, FILL_ENTRIES, request};
use crate::{Result, VALUE, each_client};

const STREAM: &str = "bench-policy";
const TENANTS: usize = 100;
const PRIORITIES: usize = 3;
/// The strings of an entry in a reply: its id, and three fields with their values.
const ENTRY_STRINGS: usize = 7;

/// Creates the stream with `entries` entries, rounded down to a multiple of [`FILL_ENTRIES`].
pub(crate) async fn fill(address: &str, entries: usize) -> Result<String> {
    let mut connection = Connection::open(address).await?;
    connection.ask(&format!("DEL {STREAM}")).await?;
    let mut appends = Vec::new();
    for n in 0..FILL_ENTRIES {
        let line = format!("XADD {STREAM} * tenant {} urgency {} body", n % TENANTS, n % PRIORITIES);
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).chain([&VALUE[..]]).collect();
        appends.extend(request(&words));
    }
    for _ in 0..entries / FILL_ENTRIES {
        connection.exchange(&appends, FILL_ENTRIES as u64).await?;
    }
    Ok(String::new())
}

/// Reads and acknowledges until the group has nothing left, and returns the number of entries. A fixed time would count the work
/// of looking ahead without the entries that it has prepared.
pub(crate) async fn drain(address: &str, clients: usize) -> Result<String> {
    let work = |client, address: String| async move {
        let mut connection = Connection::open(&address).await?;
        let mut entries = 0;
        loop {
            match process(&mut connection, client, "COUNT 10").await? {
                0 => return Result::Ok(entries),
                count => entries += count,
            }
        }
    };
    let entries: usize = each_client(0..clients, |client| work(client, address.into())).await?.iter().sum();
    Ok(entries.to_string())
}

/// Returns the entries per second that blocked readers receive. They continue after an error, because the leader may be killed.
pub(crate) async fn blocked(address: &str, clients: usize, duration: Duration) -> Result<String> {
    let end = Instant::now() + duration;
    let work = |client, address: String| async move {
        let mut connection = Connection::open(&address).await?;
        let mut entries = 0;
        while Instant::now() < end {
            match process(&mut connection, client, "COUNT 10 BLOCK 100").await {
                Ok(count) => entries += count,
                Err(_) => connection = Connection::open(&address).await?,
            }
        }
        Result::Ok(entries)
    };
    let entries: usize = each_client(0..clients, |client| work(client, address.into())).await?.iter().sum();
    Ok(format!("{:.0}", entries as f64 / duration.as_secs_f64()))
}

/// One read with these options, and the acknowledgement of its entries. Returns their number.
async fn process(connection: &mut Connection, client: usize, options: &str) -> Result<usize> {
    let reply =
        connection.ask(&format!("XREADGROUP GROUP group consumer-{client} {options} STREAMS {STREAM} >")).await?;
    let ids: Vec<&str> = reply.iter().skip(1).step_by(ENTRY_STRINGS).map(String::as_str).collect();
    if !ids.is_empty() {
        connection.ask(&format!("XACK {STREAM} group {}", ids.join(" "))).await?;
    }
    Ok(ids.len())
}
