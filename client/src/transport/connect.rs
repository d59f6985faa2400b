//! Connections below HTTP/2.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

trait Io: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Io for T {}

/// A connection of any type.
pub struct BoxedIo(Box<dyn Io>);

impl BoxedIo {
    /// Wraps a connection.
    pub fn new(io: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Self {
        Self(Box::new(io))
    }
}

impl AsyncRead for BoxedIo {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for BoxedIo {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.0).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.0).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0).poll_shutdown(cx)
    }
}

/// The future returned by [`Connector::connect`].
pub type Connect = Pin<Box<dyn Future<Output = io::Result<BoxedIo>> + Send>>;

/// Makes connections. Implemented by functions `Fn(String) -> impl Future<Output = io::Result<impl AsyncRead +
/// AsyncWrite>>`.
pub trait Connector: Send + Sync + 'static {
    /// Connects to `address` (`host:port`). The client limits the time. Host names should be resolved by every call,
    /// since a node may get another address.
    fn connect(&self, address: &str) -> Connect;

    /// Whether the connections are encrypted. Endpoints that begin with `https://` need this, and so does a password
    /// for another machine, unless all endpoints begin with `http://`.
    fn is_encrypted(&self) -> bool {
        false
    }
}

impl<F, C, I> Connector for F
where
    F: Fn(String) -> C + Send + Sync + 'static,
    C: Future<Output = io::Result<I>> + Send + 'static,
    I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    fn connect(&self, address: &str) -> Connect {
        let connecting = self(address.to_owned());
        Box::pin(async move { connecting.await.map(BoxedIo::new) })
    }
}

/// Connects by TCP, with TCP_NODELAY.
#[derive(Debug, Clone, Copy, Default)]
pub struct TcpConnector;

impl Connector for TcpConnector {
    fn connect(&self, address: &str) -> Connect {
        let address = address.to_owned();
        Box::pin(async move {
            let stream = tokio::net::TcpStream::connect(&address).await?;
            // A failure only affects latency.
            let _ = stream.set_nodelay(true);
            Ok(BoxedIo::new(stream))
        })
    }
}
