//! Finds the node that has opened a connection.
//!
//! All nodes use the same address for a peer, and may encrypt what they send. So only the system knows where a connection comes from.

use std::collections::HashMap;
use std::fs;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// The shortest time between the end of one search and the next.
const PAUSE: Duration = Duration::from_millis(10);

/// The local and the remote port of a connection within 127.0.0.1.
type Ports = (u16, u16);
/// The position of each connection's process; `None` if it is another one, or has closed the connection.
type Table = HashMap<Ports, Option<usize>>;

/// A search reads all connections of the machine. Nodes connect very often while a peer is down, so concurrent requests share one.
pub(crate) struct Owners {
    /// The process of each node.
    pub(crate) pids: Mutex<Vec<Option<u32>>>,
    /// The start, the end and the result of the last search.
    last: tokio::sync::Mutex<(Instant, Instant, Table)>,
}

impl Owners {
    pub(crate) fn new(nodes: usize) -> Self {
        Self { pids: Mutex::new(vec![None; nodes]), last: (Instant::now(), Instant::now(), Table::new()).into() }
    }

    /// The position in `pids` of the process with a connection that has existed `since`. `None` without Linux's `/proc`.
    pub(super) async fn find(&self, ports: Ports, mut since: Instant) -> Option<usize> {
        // A search can miss a connection while others end.
        for _ in 0..3 {
            let (start, end, table) = &mut *self.last.lock().await;
            if *start <= since {
                sleep_until(*end + PAUSE).await;
                let pids = self.pids.lock().clone();
                *start = Instant::now();
                *table = tokio::task::spawn_blocking(move || search(&pids)).await.unwrap_or_default();
                *end = Instant::now();
            }
            if let Some(owner) = table.get(&ports) {
                return *owner;
            }
            since = *start;
        }
        None
    }
}

fn search(pids: &[Option<u32>]) -> Table {
    let mut by_inode = HashMap::new();
    for (position, pid) in pids.iter().enumerate().filter_map(|(position, pid)| Some((position, (*pid)?))) {
        let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        let inode = |file: fs::DirEntry| {
            Some(fs::read_link(file.path()).ok()?.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.to_owned())
        };
        by_inode.extend(files.filter_map(inode).map(|inode| (inode, position)));
    }
    let host = format!("{:08X}:", u32::from_ne_bytes([127, 0, 0, 1]));
    let port = |address: &str| u16::from_str_radix(address.strip_prefix(&host)?, 16).ok();
    let connection = |line: &str| {
        let mut columns = line.split_ascii_whitespace().skip(1);
        Some(((port(columns.next()?)?, port(columns.next()?)?), by_inode.get(columns.nth(6)?).copied()))
    };
    fs::read_to_string("/proc/net/tcp").unwrap_or_default().lines().filter_map(connection).collect()
}
