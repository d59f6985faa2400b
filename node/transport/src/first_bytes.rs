//! Tells HTTP/1 from HTTP/2 by the first bytes of a connection.
//!
//! hyper-util would take everything but HTTP/2 for HTTP/1. But our clients find out what a port speaks by sending it a Redis command, and
//! must get HTTP/2 from this one.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use millstream_node_world::BoxedIo;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

/// How the methods of HTTP/1 begin. HTTP/2 begins with `PRI`.
const METHODS: [&[u8; 2]; 7] = [b"GE", b"PO", b"HE", b"PU", b"DE", b"OP", b"PA"];

/// A connection that returns its first bytes again.
pub(super) struct Peeked {
    first: [u8; 2],
    /// How many of them were returned.
    returned: usize,
    io: BoxedIo,
}

impl Peeked {
    pub(super) async fn read(mut io: BoxedIo) -> io::Result<Self> {
        let mut first = [0; 2];
        io.read_exact(&mut first).await?;
        Ok(Self { first, returned: 0, io })
    }

    pub(super) fn is_http1(&self) -> bool {
        METHODS.contains(&&self.first)
    }
}

impl AsyncRead for Peeked {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let rest = &self.first[self.returned..];
        if rest.is_empty() {
            return Pin::new(&mut self.io).poll_read(cx, out);
        }
        let count = rest.len().min(out.remaining());
        out.put_slice(&rest[..count]);
        self.returned += count;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Peeked {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
