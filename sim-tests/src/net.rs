//! The simulated network: turmoil's TCP, with the timeouts and refusals of a real network.
//!
//! In turmoil, connecting over a broken link fails at once, and connecting to a crashed host waits until that host is
//! back. In a real network both time out, and only a running machine without the process refuses the connection.
//! [`SimNet`] therefore looks up the state of link and host in [`Faults`].

mod faults;

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use millstream_node::world::{BoxedIo, Connect, Incoming, Net};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil::net::{TcpListener, TcpStream};

pub use self::faults::{Between, Faults, Links, Reach};
use crate::trace::{Trace, fingerprint};

/// Duration of a connection attempt without a response. Callers have shorter timeouts.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay of a refusal.
const ROUND_TRIP: Duration = Duration::from_millis(2);
/// The network as seen by one host. Cheap to clone.
#[derive(Clone)]
pub struct SimNet {
    host: Arc<str>,
    faults: Faults,
    trace: Trace,
    /// Number of connections so far, for the trace.
    connections: Arc<AtomicU64>,
    /// The names that mean another machine on this host.
    aliases: Arc<Mutex<BTreeMap<String, String>>>,
}

impl SimNet {
    /// Not bound to a host yet; see [`SimNet::at`].
    pub fn new(faults: Faults, trace: Trace) -> Self {
        Self { host: "".into(), faults, trace, connections: Arc::default(), aliases: Arc::default() }
    }

    /// Returns this network as seen by `host`.
    pub fn at(&self, host: &str) -> Self {
        Self { host: host.into(), aliases: Arc::default(), ..self.clone() }
    }

    /// Lets this host reach other machines under these names, as a separate network would.
    pub fn resolve(&self, aliases: BTreeMap<String, String>) {
        *self.aliases.lock() = aliases;
    }

    /// Connects to `address` (`host:port`).
    pub async fn open(&self, address: &str) -> io::Result<TracedStream> {
        let (peer, port) = split(address)?;
        let alias = self.aliases.lock().get(peer).cloned();
        let peer = alias.as_deref().unwrap_or(peer);
        match self.faults.reach(&self.host, peer) {
            Reach::Silent => {
                tokio::time::sleep(CONNECT_TIMEOUT).await;
                Err(timed_out(address))
            }
            // turmoil would leak a port, and the number of ports is limited.
            Reach::Refused => {
                tokio::time::sleep(ROUND_TRIP).await;
                Err(io::Error::new(io::ErrorKind::ConnectionRefused, format!("{address} refuses connections")))
            }
            Reach::Open => {
                let deadline = tokio::time::Instant::now() + CONNECT_TIMEOUT;
                match tokio::time::timeout_at(deadline, TcpStream::connect((peer, port))).await {
                    Ok(Ok(stream)) => Ok(self.traced(stream, format_args!("to {address}"))),
                    // The link broke during the attempt. turmoil fails at once; a real network times out.
                    Ok(Err(_)) if self.faults.reach(&self.host, peer) == Reach::Silent => {
                        tokio::time::sleep_until(deadline).await;
                        Err(timed_out(address))
                    }
                    Ok(Err(error)) => Err(error),
                    Err(_) => Err(timed_out(address)),
                }
            }
        }
    }

    fn traced(&self, stream: TcpStream, what: std::fmt::Arguments<'_>) -> TracedStream {
        let number = self.connections.fetch_add(1, Ordering::Relaxed);
        let stream = TracedStream { stream, net: self.clone(), number, resets: self.faults.resets(&self.host) };
        stream.note("open", what);
        stream
    }
}

fn timed_out(address: &str) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("{address} does not answer"))
}

fn split(address: &str) -> io::Result<(&str, u16)> {
    address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, port.parse().ok()?)))
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, format!("{address} is not host:port")))
}

impl Net for SimNet {
    fn listen(&self, address: &str) -> Pin<Box<dyn Future<Output = io::Result<Incoming>> + Send>> {
        let net = self.clone();
        let port = split(address).map(|(_, port)| port);
        Box::pin(async move {
            // turmoil can bind only to all addresses.
            let listener = TcpListener::bind(("0.0.0.0", port?)).await?;
            let incoming = futures::stream::unfold((net, listener), |(net, listener)| async move {
                let accepted = listener
                    .accept()
                    .await
                    .map(|(stream, peer)| BoxedIo::new(net.traced(stream, format_args!("from {peer}"))));
                Some((accepted, (net, listener)))
            });
            Ok(Box::pin(incoming) as Incoming)
        })
    }

    fn connect(&self, address: &str) -> Connect {
        let net = self.clone();
        let address = address.to_owned();
        Box::pin(async move { net.open(&address).await.map(BoxedIo::new) })
    }
}

/// A connection whose bytes are traced at both ends.
pub struct TracedStream {
    stream: TcpStream,
    net: SimNet,
    number: u64,
    /// The resets of its host before it was opened.
    resets: u64,
}

impl TracedStream {
    fn note(&self, verb: &str, what: std::fmt::Arguments<'_>) {
        self.net.trace.line("io", format_args!("{} #{} {verb} {what}", self.net.host, self.number));
    }

    fn check_reset(&self) -> io::Result<()> {
        if self.resets < self.net.faults.resets(&self.net.host) {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        Ok(())
    }

    fn note_bytes(&self, verb: &str, bytes: &[u8]) {
        self.note(verb, format_args!("{} {:016x}", bytes.len(), fingerprint(bytes)));
    }
}

impl AsyncRead for TracedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.check_reset()?;
        let before = buf.filled().len();
        let result = ready!(Pin::new(&mut self.stream).poll_read(cx, buf));
        match &result {
            Ok(()) => self.note_bytes("read", &buf.filled()[before..]),
            Err(error) => self.note("read", format_args!("fails: {}", error.kind())),
        }
        Poll::Ready(result)
    }
}

impl AsyncWrite for TracedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.check_reset()?;
        let result = ready!(Pin::new(&mut self.stream).poll_write(cx, buf));
        match &result {
            Ok(written) => self.note_bytes("write", &buf[..*written]),
            Err(error) => self.note("write", format_args!("fails: {}", error.kind())),
        }
        Poll::Ready(result)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl Drop for TracedStream {
    fn drop(&mut self) {
        self.note("close", format_args!(""));
    }
}
