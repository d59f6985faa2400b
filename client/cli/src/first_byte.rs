//! A connection that reports the first byte that it receives.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use millstream_client::BoxedIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

type Report = Box<dyn FnOnce(Result<u8, &io::Error>) + Send>;

pub(crate) struct FirstByte {
    io: BoxedIo,
    report: Option<Report>,
}

impl FirstByte {
    /// Calls `report` at most once: with the first byte, or with the error that ends the connection before it.
    pub(crate) fn new(io: BoxedIo, report: impl FnOnce(Result<u8, &io::Error>) + Send + 'static) -> Self {
        Self { io, report: Some(Box::new(report)) }
    }

    fn report_error<T>(&mut self, result: io::Result<T>) -> Poll<io::Result<T>> {
        if let Err(error) = &result
            && let Some(report) = self.report.take()
        {
            report(Err(error));
        }
        Poll::Ready(result)
    }
}

impl AsyncRead for FirstByte {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let result = ready!(Pin::new(&mut self.io).poll_read(cx, buf));
        if result.is_ok()
            && let Some(report) = self.report.take()
        {
            report(buf.filled().get(before).copied().ok_or(&io::ErrorKind::UnexpectedEof.into()));
        }
        self.report_error(result)
    }
}

impl AsyncWrite for FirstByte {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let result = ready!(Pin::new(&mut self.io).poll_write(cx, buf));
        self.report_error(result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = ready!(Pin::new(&mut self.io).poll_write_vectored(cx, bufs));
        self.report_error(result)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = ready!(Pin::new(&mut self.io).poll_flush(cx));
        self.report_error(result)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
