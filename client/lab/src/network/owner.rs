//! Finds the node that has opened a connection.
//!
//! All nodes use the same address for a peer, and may encrypt what they send. So only the system knows where a connection comes from.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::process::{Command, Stdio};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// The shortest time between the end of one search and the next.
const PAUSE: Duration = Duration::from_millis(10);
/// Linux lists all connections here. Elsewhere the program `lsof` does, which is a part of macOS.
const CONNECTIONS: &str = "/proc/net/tcp";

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

    /// The position in `pids` of the process with a connection that has existed `since`.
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

/// Why this system cannot tell where a connection comes from; `None` if it can.
pub(crate) fn missing() -> Option<&'static str> {
    let is_possible = fs::exists(CONNECTIONS).unwrap_or(false) || lsof(&std::process::id().to_string()).is_ok();
    (!is_possible).then_some("faults between nodes need the program lsof on this system")
}

fn search(pids: &[Option<u32>]) -> Table {
    match fs::read_to_string(CONNECTIONS) {
        Ok(connections) => from_proc(&connections, pids),
        Err(_) => {
            let listed: Vec<_> = pids.iter().flatten().map(u32::to_string).collect();
            from_lsof(&lsof(&listed.join(",")).unwrap_or_default(), pids)
        }
    }
}

/// Lists the TCP sockets of these processes: a line `pPID` for each process, then a line `nLOCAL->REMOTE` for each connection.
fn lsof(pids: &str) -> io::Result<String> {
    let arguments = ["-nPw", "-a", "-iTCP", "-Fpn", "-p", pids];
    // The exit code is 1 if one of the processes has ended, or has no socket.
    let run = |program| Command::new(program).args(arguments).stdin(Stdio::null()).output();
    // macOS has it in a directory that a short PATH lacks.
    let output = run("lsof").or_else(|_| run("/usr/sbin/lsof"))?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn from_lsof(listing: &str, pids: &[Option<u32>]) -> Table {
    let port = |address: &str| address.strip_prefix("127.0.0.1:")?.parse().ok();
    let (mut table, mut owner) = (Table::new(), None);
    for line in listing.lines() {
        if let Some(pid) = line.strip_prefix('p').and_then(|pid| pid.parse().ok()) {
            owner = pids.iter().position(|known| *known == Some(pid));
        } else if let Some((local, remote)) = line.strip_prefix('n').and_then(|name| name.split_once("->")) {
            table.extend(port(local).zip(port(remote)).map(|ports| (ports, owner)));
        }
    }
    table
}

fn from_proc(connections: &str, pids: &[Option<u32>]) -> Table {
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
    connections.lines().filter_map(connection).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lsof_names_the_owner_of_each_connection() {
        let listing = "p41\nf9\nn127.0.0.1:7421\nf12\nn127.0.0.1:50001->127.0.0.1:7431\n\
                       p43\nf9\nn*:7441\nf10\nn10.0.0.2:50002->10.0.0.3:443\nf11\nn127.0.0.1:50003->127.0.0.1:7421\n";
        let expected = Table::from([((50001, 7431), Some(0)), ((50003, 7421), Some(2))]);
        assert_eq!(from_lsof(listing, &[Some(41), None, Some(43)]), expected);
    }
}
