//! Finds out what listens at an endpoint that accepts connections but does not answer like a node.

use std::time::Duration;

use millstream_client::{Connector, TcpConnector};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// A request that changes nothing. A Redis port answers it; the other protocols answer with their own kind of error.
const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Http2,
    Http1,
    Redis,
    Tls,
}

impl Protocol {
    /// The protocol of a server that sends this byte first.
    pub(crate) fn of(first_byte: u8) -> Option<Self> {
        match first_byte {
            // The highest byte of the length of a SETTINGS frame.
            0 => Some(Self::Http2),
            b'H' => Some(Self::Http1),
            b'+' | b'-' => Some(Self::Redis),
            // The record type of an alert.
            0x15 => Some(Self::Tls),
            _ => None,
        }
    }
}

/// Why `connector` cannot reach a node at `address`, and what to do. `None`: the port fits, or its protocol is unknown.
pub(crate) async fn mismatch(address: &str, connector: &dyn Connector) -> Option<&'static str> {
    let protocol = match (protocol(address, &TcpConnector).await?, connector.is_encrypted()) {
        (Protocol::Tls, true) => protocol(address, connector).await?,
        (Protocol::Tls, false) => return Some("the port uses TLS: set --tls-ca"),
        (Protocol::Http2, true) => return Some("the port does not use TLS: omit --tls-ca and MILLSTREAM_TLS_CA"),
        (protocol, _) => protocol,
    };
    match protocol {
        Protocol::Redis => Some("this is a port for Redis clients: use the node's gRPC port, by default 7420"),
        Protocol::Http1 => Some("this is an HTTP port, as for metrics: use the node's gRPC port, by default 7420"),
        Protocol::Http2 | Protocol::Tls => None,
    }
}

async fn protocol(address: &str, connector: &dyn Connector) -> Option<Protocol> {
    let first_byte = async {
        let mut connection = connector.connect(address).await?;
        connection.write_all(PING).await?;
        connection.flush().await?;
        connection.read_u8().await
    };
    Protocol::of(tokio::time::timeout(ANSWER_TIME_MAX, first_byte).await.ok()?.ok()?)
}
