//! Divides the limit of open files between the files of a node and its ports, because a node that cannot open a file must stop.
//!
//! The ports for clients share most of the limit. Each also has a few places of its own, so that an operator still reaches one port
//! while another is full. Near the limit, [idle clients make room](Connections::make_room), and at the limit, new ones are refused.
//!
//! The ports for peers and for health checks have small shares. They never refuse, but
//! [close an idle connection](super::evict) instead.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use millstream_node_access::Connections;
use millstream_node_config::Config;
use millstream_node_metrics::Metrics;
use millstream_node_world::{BoxedIo, Connect, Incoming, Listen, Net, spawn};
use tokio::io::AsyncWriteExt;
use tokio::sync::Semaphore;

use super::evict::Evicting;
use super::tls::{Protocol, Tls};

/// Files besides the segments of the log: the store, snapshots, listeners, and connections to peers and to the archive.
const OTHER_FILES: u64 = 128;
/// Connections of other nodes, each of which needs about five.
const PEER_CONNECTIONS_MAX: u64 = 256;
/// Connections for health checks and metrics.
const HTTP_CONNECTIONS_MAX: u64 = 64;
/// Connections that a port for clients has besides the shared ones.
const OWN_CONNECTIONS_MAX: u64 = 16;
/// Refused connections of a port to which the error is still being sent.
const REFUSALS_MAX: u64 = 16;
const REFUSAL_TIME_MAX: Duration = Duration::from_secs(2);
const CLOSE_TIME: Duration = Duration::from_millis(1);
const REDIS_REFUSAL: &[u8] = b"-ERR max number of clients reached\r\n";

/// A port of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    Grpc,
    Redis,
    Sentinel,
    Console,
    /// Health checks and metrics.
    Http,
    Peers,
}

impl Port {
    /// The name in the log and in metrics.
    fn name(self) -> &'static str {
        match self {
            Self::Grpc => "grpc",
            Self::Redis => "redis",
            Self::Sentinel => "sentinel",
            Self::Console => "console",
            Self::Http => "http",
            Self::Peers => "peers",
        }
    }

    /// What it speaks within TLS.
    pub fn protocol(self) -> Protocol {
        match self {
            Self::Grpc | Self::Peers => Protocol::Grpc,
            Self::Redis | Self::Sentinel => Protocol::Resp,
            Self::Console | Self::Http => Protocol::Http1,
        }
    }
}

/// Numbers of connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Shares {
    peers: usize,
    http: usize,
    /// For each of the four ports for clients.
    own: usize,
    /// For each of the two ports for Redis clients.
    refusals: usize,
    /// For all ports for clients together.
    shared: usize,
}

impl Shares {
    fn new(files_max: u64, config: &Config) -> Self {
        let log = &config.log;
        // Each segment is open. The log can grow by further checkpoints before it is purged.
        let log_bytes = log.bytes_kept.saturating_add(log.bytes_kept_for_transfer);
        let log_bytes = log_bytes.saturating_add(config.checkpoint.log_bytes.saturating_mul(4));
        let files = OTHER_FILES.saturating_add(log_bytes.div_ceil(log.segment_bytes.max(1))).min(files_max / 2);
        // Under a low limit, all shares shrink.
        let share = |most: u64, divisor: u64| most.min(files_max / divisor).max(1);
        let (peers, http) = (share(PEER_CONNECTIONS_MAX, 8), share(HTTP_CONNECTIONS_MAX, 32));
        let (own, refusals) = (share(OWN_CONNECTIONS_MAX, 64), share(REFUSALS_MAX, 128));
        let shared = files_max.saturating_sub(files + peers + http + 4 * own + 2 * refusals);
        let [peers, http, own, refusals, shared] =
            [peers, http, own, refusals, shared].map(|count| count.min(Semaphore::MAX_PERMITS as u64) as usize);
        Self { peers, http, own, refusals, shared }
    }
}

/// The limits on the connections of all ports of a node.
#[derive(Clone)]
pub struct ConnectionLimits {
    files_max: u64,
    shares: Shares,
    shared: Arc<Semaphore>,
    clients: Arc<Connections>,
    metrics: Option<Arc<Metrics>>,
}

impl ConnectionLimits {
    /// `None` if the node has no limit of open files.
    pub fn new(config: &Config, clients: Arc<Connections>, metrics: Option<Arc<Metrics>>) -> Option<Self> {
        let files_max = config.limits.open_files_max?;
        let shares = Shares::new(files_max, config);
        Some(Self { files_max, shares, shared: Arc::new(Semaphore::new(shares.shared)), clients, metrics })
    }

    /// The most connections that one port for clients can have.
    pub fn clients_max(&self) -> usize {
        self.shares.shared + self.shares.own
    }

    /// A network for one listener within these limits. It belongs below TLS, and needs `tls` only to tell clients of a refusal.
    pub fn around(&self, net: Arc<dyn Net>, port: Port, tls: Option<Arc<Tls>>) -> Arc<dyn Net> {
        Arc::new(LimitedNet { net, limits: self.clone(), port, tls })
    }
}

struct LimitedNet {
    net: Arc<dyn Net>,
    limits: ConnectionLimits,
    port: Port,
    tls: Option<Arc<Tls>>,
}

impl Net for LimitedNet {
    fn listen(&self, address: &str) -> Listen {
        self.listen_with_keepalive(address, None)
    }

    fn listen_with_keepalive(&self, address: &str, keepalive: Option<Duration>) -> Listen {
        let listening = self.net.listen_with_keepalive(address, keepalive);
        let admission = Admission::new(self.limits.clone(), self.port, self.tls.clone());
        Box::pin(async move {
            let admitted =
                futures::stream::unfold((listening.await?, admission), |(mut incoming, mut admission)| async move {
                    let next = admission.next(&mut incoming).await?;
                    Some((next, (incoming, admission)))
                });
            Ok(Box::pin(admitted) as Incoming)
        })
    }

    fn connect(&self, address: &str) -> Connect {
        self.net.connect(address)
    }
}

/// Decides about the connections of one port.
struct Admission {
    limits: ConnectionLimits,
    port: Port,
    tls: Option<Arc<Tls>>,
    own: Arc<Semaphore>,
    /// The refused connections of a port for clients, or all connections of another port.
    evicting: Evicting,
}

impl Admission {
    fn new(limits: ConnectionLimits, port: Port, tls: Option<Arc<Tls>>) -> Self {
        if let Some(metrics) = &limits.metrics {
            // Prometheus sees the first increase only if the counter was 0 before.
            metrics.refused_connections().insert(port.name(), 0);
        }
        let evicting = Evicting::new(match port {
            Port::Peers => limits.shares.peers,
            Port::Http => limits.shares.http,
            _ => limits.shares.refusals,
        });
        Self { own: Arc::new(Semaphore::new(limits.shares.own)), limits, port, tls, evicting }
    }

    async fn next(&mut self, incoming: &mut Incoming) -> Option<io::Result<BoxedIo>> {
        loop {
            let io = match incoming.next().await? {
                Ok(io) => io,
                Err(error) => return Some(Err(error)),
            };
            if matches!(self.port, Port::Peers | Port::Http) {
                let (io, evicted) = self.evicting.admit(io);
                if let Some(peer) = evicted.map(|evicted| evicted.peer()) {
                    let (port, peer) = self.count(peer, 1);
                    tracing::warn!(port, peer, "a port has too many connections, so an idle one was closed");
                    // The task of that connection can end, and those of the newest ones can read.
                    tokio::task::yield_now().await;
                }
                return Some(Ok(io));
            }
            let free = self.own.available_permits() + self.limits.shared.available_permits();
            // The connections of the console are never closed for room, so a leak of them would displace all idle clients.
            let is_console = matches!(self.port, Port::Console);
            let closed = if is_console { 0 } else { self.limits.clients.make_room(free, self.limits.shares.own) };
            if 0 < closed {
                self.count(None, closed);
                // Lets the tasks of those connections end.
                tokio::time::sleep(CLOSE_TIME).await;
            }
            match self.own.clone().try_acquire_owned().or_else(|_| self.limits.shared.clone().try_acquire_owned()) {
                Ok(place) => return Some(Ok(io.holding(place))),
                Err(_) => self.refuse(io),
            }
            // The refusal is sent before further ones can displace it.
            tokio::task::yield_now().await;
        }
    }

    fn refuse(&mut self, io: BoxedIo) {
        let (port, peer) = self.count(io.peer(), 1);
        tracing::warn!(
            port,
            peer,
            open_files_max = self.limits.files_max,
            "the limit of open files allows no further clients: see who has them with `millstream top`, or raise the limit"
        );
        if self.port.protocol() == Protocol::Resp {
            let told = tell_redis_client(self.evicting.admit(io).0, self.tls.clone());
            spawn(tokio::time::timeout(REFUSAL_TIME_MAX, told));
        }
    }

    /// Counts closed connections, and returns the port and the address for the log.
    fn count(&self, peer: Option<SocketAddr>, closed: usize) -> (&'static str, String) {
        if let Some(metrics) = &self.limits.metrics {
            *metrics.refused_connections().entry(self.port.name()).or_default() += closed as u64;
        }
        (self.port.name(), peer.map_or_else(|| "unknown".to_owned(), |peer| peer.to_string()))
    }
}

async fn tell_redis_client(io: BoxedIo, tls: Option<Arc<Tls>>) -> io::Result<()> {
    let mut io = if let Some(tls) = tls { tls.accept(io, Protocol::Resp).await? } else { io };
    io.write_all(REDIS_REFUSAL).await?;
    io.shutdown().await?;
    // Closing a socket with unread requests resets the connection, and the client may then lose the error.
    tokio::io::copy(&mut io, &mut tokio::io::sink()).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_leave_room_for_the_files_of_the_node() {
        let mut config = Config::single_node();
        assert_eq!(Shares::new(1_024, &config), Shares { peers: 128, http: 32, own: 16, refusals: 8, shared: 580 });
        assert_eq!(
            Shares::new(65_536, &config),
            Shares { peers: 256, http: 64, own: 16, refusals: 16, shared: 64_916 }
        );
        assert_eq!(Shares::new(256, &config), Shares { peers: 32, http: 8, own: 4, refusals: 2, shared: 68 });
        assert_eq!(Shares::new(u64::MAX, &config).shared, Semaphore::MAX_PERMITS);
        config.log.segment_bytes = 1 << 20;
        assert_eq!(Shares::new(65_536, &config).shared, 64_916 + 76 - 4_864);
    }
}
