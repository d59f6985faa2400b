//! Measures the memory that idle RESP connections cost a node.

use std::time::Duration;

use millstream_process_tests::Outcome;
use millstream_process_tests::node::NodeProcess;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::memory::IDLE_CONNECTION_BYTES;
use crate::table::{Bound, Table, Unit};

/// The server's default limit.
const CONNECTIONS: u64 = 10_000;
/// File descriptors that this program needs for other purposes.
const OTHER_FILES: u64 = 200;
/// Time for the node to become idle after the last reply.
const REST: Duration = Duration::from_secs(1);

/// Opens the connections, sends one PING over each and measures the node's memory.
pub(crate) async fn connections(node: &mut NodeProcess, table: &mut Table) -> Outcome<()> {
    let files = rlimit::increase_nofile_limit(u64::MAX)?;
    let count = CONNECTIONS.min(files.saturating_sub(OTHER_FILES));
    let before = node.memory()?.now;
    let mut open = Vec::new();
    for _ in 0..count {
        let mut connection = TcpStream::connect(node.spec().resp_address()).await?;
        connection.write_all(b"PING\r\n").await?;
        let mut answer = [0; 7];
        connection.read_exact(&mut answer).await?;
        if &answer != b"+PONG\r\n" {
            return Err(format!("connection {} received {:?}", open.len(), answer.escape_ascii().to_string()).into());
        }
        open.push(connection);
    }
    tokio::time::sleep(REST).await;
    let cost = node.memory()?.now.saturating_sub(before);
    table.add("idle RESP connections", count as f64, Unit::Count, Bound::None);
    let bound = Bound::AtMost((IDLE_CONNECTION_BYTES * count) as f64);
    table.add("idle RESP connections: memory", cost as f64, Unit::Bytes, bound);
    Ok(())
}
