//! Finds the node that has opened a connection.
//!
//! All nodes use the same address for a peer, and may encrypt what they send. So only the system knows where a connection comes from.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};

/// The position in `pids` of the process that has the connection between these ports of 127.0.0.1. `None` without Linux's `/proc`.
pub(super) fn find(from_port: u16, to_port: u16, pids: &[Option<u32>]) -> Option<usize> {
    let host = u32::from_ne_bytes([127, 0, 0, 1]);
    let ends = format!("{host:08X}:{from_port:04X} {host:08X}:{to_port:04X}");
    let search = || {
        let mut lines = BufReader::new(File::open("/proc/net/tcp").ok()?).lines().map_while(Result::ok);
        lines.find(|line| line.contains(&ends))
    };
    // A read of the table can miss a line while other connections end.
    let line = (0..3).find_map(|_| search())?;
    let socket = format!("socket:[{}]", line.split_whitespace().nth(9)?);
    let has_socket = |pid: u32| {
        let mut files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        files.any(|file| fs::read_link(file.path()).is_ok_and(|target| target.as_os_str() == socket.as_str()))
    };
    pids.iter().position(|pid| pid.is_some_and(has_socket))
}
