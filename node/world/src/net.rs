//! Connections and listeners, below gRPC and RESP.

use std::future::Future;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_stream::Stream;

trait Io: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Io for T {}

/// A connection of any transport.
pub struct BoxedIo {
    io: Box<dyn Io>,
    peer: Option<SocketAddr>,
    local: Option<SocketAddr>,
    /// Dropped after the connection is closed.
    _held: Option<Box<dyn Send>>,
}

impl BoxedIo {
    pub fn new(io: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Self {
        Self { io: Box::new(io), peer: None, local: None, _held: None }
    }

    /// Keeps a value, such as a permit, as long as the connection exists.
    #[must_use]
    pub fn holding(self, value: impl Send + 'static) -> Self {
        Self { _held: Some(Box::new(value)), ..self }
    }

    /// Sets the address of the other end.
    #[must_use]
    pub fn from_peer(self, peer: SocketAddr) -> Self {
        Self { peer: Some(peer), ..self }
    }

    /// Sets both addresses.
    #[must_use]
    pub fn at(self, peer: Option<SocketAddr>, local: Option<SocketAddr>) -> Self {
        Self { peer, local, ..self }
    }

    /// The address of the other end, if it is known.
    pub fn peer(&self) -> Option<SocketAddr> {
        self.peer
    }

    /// The address at this end, if that is known.
    pub fn local(&self) -> Option<SocketAddr> {
        self.local
    }
}

impl AsyncRead for BoxedIo {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.io).poll_read(cx, buf)
    }
}

impl AsyncWrite for BoxedIo {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.io).poll_write(cx, buf)
    }
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.io).poll_write_vectored(cx, bufs)
    }
    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.io).poll_flush(cx)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.io).poll_shutdown(cx)
    }
}

/// Pause after a failed accept, so that the loop does not spin while the process has too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// A connection fails after this many unanswered probes, as in Redis. All of them are sent within the keepalive time.
const KEEPALIVE_PROBES: u32 = 3;

pub type Incoming = Pin<Box<dyn Stream<Item = io::Result<BoxedIo>> + Send>>;

pub type Connect = Pin<Box<dyn Future<Output = io::Result<BoxedIo>> + Send>>;

pub type Listen = Pin<Box<dyn Future<Output = io::Result<Incoming>> + Send>>;

pub trait Net: Send + Sync + 'static {
    /// Listens at `address` (`host:port`). Fails if the address is in use.
    fn listen(&self, address: &str) -> Pin<Box<dyn Future<Output = io::Result<Incoming>> + Send>>;
    /// [`Net::listen`] with TCP keepalive: after `keepalive` without data the peer is probed, and after the same time
    /// without an answer the connection fails. With `None`, or on a network without probes, a dead connection stays
    /// open.
    fn listen_with_keepalive(&self, address: &str, keepalive: Option<Duration>) -> Listen {
        let _ = keepalive;
        self.listen(address)
    }
    /// Connects to `address` (`host:port`). Host names are resolved at each call, so the address of a peer may change.
    fn connect(&self, address: &str) -> Connect;
}

/// TCP, with Nagle's algorithm off.
pub struct TcpNet;

impl Net for TcpNet {
    fn listen(&self, address: &str) -> Pin<Box<dyn Future<Output = io::Result<Incoming>> + Send>> {
        self.listen_with_keepalive(address, None)
    }

    fn listen_with_keepalive(&self, address: &str, keepalive: Option<Duration>) -> Listen {
        let address = address.to_owned();
        Box::pin(async move {
            let listener = bind(&address).await?;
            let incoming = futures::stream::unfold(listener, move |listener| async move {
                loop {
                    match listener.accept().await {
                        Ok((stream, peer)) => {
                            // Without the option the connection has a higher latency, but works.
                            let _ = stream.set_nodelay(true);
                            if let Some(time) = keepalive
                                && let Err(error) = set_keepalive(&stream, time)
                            {
                                tracing::warn!(%error, "a connection has no TCP keepalive");
                            }
                            let local = stream.local_addr().ok().map(unmapped);
                            let io = BoxedIo::new(stream).at(Some(unmapped(peer)), local);
                            return Some((Ok(io), listener));
                        }
                        // Either one connection was lost, or too many files are open. The listener still works.
                        Err(error) => {
                            tracing::warn!(%error, "a connection could not be accepted");
                            tokio::time::sleep(ACCEPT_PAUSE).await;
                        }
                    }
                }
            });
            Ok(Box::pin(incoming) as Incoming)
        })
    }

    fn connect(&self, address: &str) -> Connect {
        let address = address.to_owned();
        Box::pin(async move {
            let stream = tokio::net::TcpStream::connect(&address).await?;
            let _ = stream.set_nodelay(true);
            Ok(BoxedIo::new(stream))
        })
    }
}

/// `[::]` means all addresses of the machine, also if its kernel has no IPv6.
async fn bind(address: &str) -> io::Result<tokio::net::TcpListener> {
    match (tokio::net::TcpListener::bind(address).await, address.parse()) {
        (Err(error), Ok(SocketAddr::V6(all)))
            if all.ip().is_unspecified() && error.raw_os_error() == Some(libc::EAFNOSUPPORT) =>
        {
            tokio::net::TcpListener::bind((Ipv4Addr::UNSPECIFIED, all.port())).await
        }
        (result, _) => result,
    }
}

/// A listener at `[::]` sees the IPv4 client 10.0.0.1 as ::ffff:10.0.0.1. Logs and CLIENT LIST show the IPv4 form.
fn unmapped(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

fn set_keepalive(stream: &tokio::net::TcpStream, time: Duration) -> io::Result<()> {
    let interval = (time / KEEPALIVE_PROBES).max(Duration::from_secs(1));
    let keepalive = socket2::TcpKeepalive::new().with_time(time).with_interval(interval).with_retries(KEEPALIVE_PROBES);
    socket2::SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ipv4_client_of_an_ipv6_listener_has_its_own_address() {
        for (seen, shown) in
            [("[::ffff:10.0.0.1]:9", "10.0.0.1:9"), ("[::1]:9", "[::1]:9"), ("[fe80::1%2]:9", "[fe80::1%2]:9")]
        {
            assert_eq!(unmapped(seen.parse().expect("an address")).to_string(), shown);
        }
    }

    #[tokio::test]
    async fn keepalive_is_set_as_asked() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let _near = tokio::net::TcpStream::connect(address).await.expect("connected");
        let (far, _) = listener.accept().await.expect("accepted");
        set_keepalive(&far, Duration::from_secs(300)).expect("set");
        let socket = socket2::SockRef::from(&far);
        assert!(socket.keepalive().expect("known"));
        assert_eq!(socket.tcp_keepalive_time().expect("known"), Duration::from_secs(300));
        assert_eq!(socket.tcp_keepalive_interval().expect("known"), Duration::from_secs(100));
        assert_eq!(socket.tcp_keepalive_retries().expect("known"), 3);
    }
}
