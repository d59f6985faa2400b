//! Finds out what listens at an address that accepts connections and then ends them. A node's Redis port gives HTTP/2 no answer.

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::Connector;

/// A request that changes nothing. A Redis port answers it; the other protocols answer with their own kind of error.
const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";

/// Why no node can be reached at `address`. `None`: the port fits, or its protocol is unknown.
pub(super) async fn mismatch(connector: &dyn Connector, address: &str) -> Option<&'static str> {
    let mut connection = connector.connect(address).await.ok()?;
    connection.write_all(PING).await.ok()?;
    connection.flush().await.ok()?;
    match connection.read_u8().await.ok()? {
        b'+' | b'-' => Some("this is a port for Redis clients: use the node's gRPC port, by default 7420"),
        b'H' => Some("this is an HTTP port, as for metrics: use the node's gRPC port, by default 7420"),
        // The record type of an alert.
        0x15 => Some("the port uses TLS, and the client does not"),
        _ => None,
    }
}
