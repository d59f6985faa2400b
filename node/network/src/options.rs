//! Timeouts and limits of the network between nodes.

use std::time::Duration;

use millstream_streams::limits::COMMAND_BYTES_MAX;

/// Largest message between nodes, in bytes: the largest transaction or reply that an operator can allow, with its encoding.
const MESSAGE_BYTES_MAX: usize = 1_280 << 20;
/// The largest command that may be in a log, in bytes: earlier versions accepted any request of up to 34 MiB.
pub(super) const LOGGED_BYTES_MAX: usize = if COMMAND_BYTES_MAX < 35 << 20 { 35 << 20 } else { COMMAND_BYTES_MAX };
/// Upper bound of the other bytes in the message of a command: 1 MiB.
const HEADERS_BYTES_MAX: usize = 1 << 20;

const _: () = assert!(
    LOGGED_BYTES_MAX + HEADERS_BYTES_MAX <= MESSAGE_BYTES_MAX,
    "every entry of the log can be replicated: the log reader returns a large one alone"
);

/// The minimum bandwidth that is expected between two nodes, in bytes per millisecond.
const BYTES_PER_MS_MIN: u64 = 2_000;

/// The defaults suit nodes with a latency of a few milliseconds between each other.
#[derive(Debug, Clone)]
pub struct NetworkOptions {
    /// Timeout of connecting: 500 ms.
    pub connect_timeout: Duration,
    /// Time between HTTP/2 pings, also on an idle connection: 1 s.
    pub keep_alive_interval: Duration,
    /// A connection is closed if a ping is not answered within this time: 1 s.
    pub keep_alive_timeout: Duration,
    /// A call that times out closes its channel if that has had no answer at all for this time: 500 ms. A shorter time
    /// detects dead connections earlier. But heartbeats also time out when the disk of the peer is slow, and then a new
    /// connection does not help.
    pub silence_max: Duration,
    /// Timeout of an answer on the replication stream while requests are outstanding: 2 s. The answer includes the
    /// fsync of the peer, so this must be well above a slow fsync. A large request has more time: see
    /// [`NetworkOptions::time_for`].
    pub answer_timeout: Duration,
    /// Deadline of a call for which openraft gives none (read index, register): 1 s.
    pub call_timeout: Duration,
    /// HTTP/2 flow control window of a stream, in bytes: 4 MiB. It bounds the unread bytes in transit, and so the
    /// throughput of a connection with a high latency.
    pub stream_window_bytes: u32,
    /// HTTP/2 flow control window of a connection, in bytes: 8 MiB.
    pub connection_window_bytes: u32,
    /// Largest message, in bytes: 1,280 MiB, for forwarded commands and their replies. Replication needs far less: the log reader
    /// returns 2 MiB at a time, or one larger entry.
    pub message_bytes_max: usize,
    /// Bytes of a snapshot in one message: 512 KiB. Limited to 1 byte to 1 MiB, which is the maximum that a receiver
    /// accepts.
    pub snapshot_chunk_bytes: usize,
    /// A snapshot transfer fails if the other node sends nothing for this time: 10 s. There is no limit for the whole
    /// transfer.
    pub snapshot_idle_timeout: Duration,
    /// A fetch fails if the peer reports no progress in making its snapshot for this time: 2 minutes. The peer may have
    /// to write a checkpoint first, perhaps on a slow disk, and this shows as progress only at its end.
    pub snapshot_stall_timeout: Duration,
    /// Minimum time between two warnings about the identity of the same peer: 10 s.
    pub warning_interval: Duration,
    /// Minimum time between two warnings about failed calls to the same peer for the same cause: 1 minute.
    pub outage_interval: Duration,
}

impl Default for NetworkOptions {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_millis(500),
            keep_alive_interval: Duration::from_secs(1),
            keep_alive_timeout: Duration::from_secs(1),
            silence_max: Duration::from_millis(500),
            answer_timeout: Duration::from_secs(2),
            call_timeout: Duration::from_secs(1),
            stream_window_bytes: 4 << 20,
            connection_window_bytes: 8 << 20,
            message_bytes_max: MESSAGE_BYTES_MAX,
            snapshot_chunk_bytes: 512 << 10,
            snapshot_idle_timeout: Duration::from_secs(10),
            snapshot_stall_timeout: Duration::from_secs(120),
            warning_interval: Duration::from_secs(10),
            outage_interval: Duration::from_secs(60),
        }
    }
}

impl NetworkOptions {
    /// Additional time for the answer to a request of this many bytes: 1 s per 2 MB, which 20 Mbit/s achieve. Without
    /// it the largest entries would time out on a slow connection again and again.
    pub fn time_for(bytes: usize) -> Duration {
        Duration::from_millis(bytes as u64 / BYTES_PER_MS_MIN)
    }
}
