//! The input and output buffers of a connection, both limited.
//!
//! Most clients send a whole pipeline before they read the first reply. So replies that the client has not read yet are
//! buffered, and the next requests are read and executed meanwhile.

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::mem::MaybeUninit;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use millstream_node_access::Meter;
use millstream_node_world::BoxedIo;
use millstream_streams::redis::{Resp, Version, Written};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::time::{Instant, timeout, timeout_at};

use super::request::{Bounds, Parser, ProtocolError};

/// The largest buffer of an idle connection, in bytes.
const READ_MIN: usize = 4 << 10;
/// The size of reads, in bytes.
const READ_STACK: usize = 16 << 10;
/// The same while a large request arrives.
const READ_MAX: usize = 64 << 10;
/// Replies are sent when they reach this number of bytes, or when there is no other request.
const WRITE: usize = 64 << 10;
/// Bytes of input that are read while a request is executed. A blocked connection reads more, to notice the end of the
/// connection.
const AHEAD_MAX: usize = 64 << 10;
/// With more bytes of replies than this, the next request waits if the client reads its replies: they need not be buffered
/// then.
const UNSENT_MAX: usize = 1 << 20;
/// From this many bytes on, entries are sent from their own buffer. The header before them needs another write, which costs less
/// than a copy.
const UNCOPIED_MIN: usize = 256 << 10;

/// The bytes of all connections, without those of TLS.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) received: AtomicU64,
    pub(crate) sent: AtomicU64,
}

pub(crate) struct Wire {
    io: BoxedIo,
    traffic: Arc<Traffic>,
    /// `None` while the connection counts for no user.
    pub(crate) meter: Option<Meter>,
    /// The bytes that have arrived meanwhile. They count for its next user.
    pub(crate) unmetered_bytes: usize,
    parser: Parser,
    input: BytesMut,
    /// Set by each attempt to read. The connection clears it when it updates the users for the requests in the buffer.
    pub(crate) has_new_input: bool,
    /// How often input has arrived.
    arrivals: u64,
    /// Replies to send, the oldest first, without those in `output`.
    waiting: VecDeque<Bytes>,
    /// Bytes in `waiting`.
    waiting_held: usize,
    output: BytesMut,
    /// Bytes of the first piece that have been sent.
    sent: usize,
    /// Bytes of all replies that have not been sent.
    unsent: usize,
    total_sent: u64,
    due: Option<Due>,
    /// The client has not read any reply for a while.
    is_stalled: bool,
    write_time_max: Duration,
}

/// A deadline for sending replies.
#[derive(Clone, Copy)]
struct Due {
    at: Instant,
    /// Their bytes that have not been sent.
    bytes: usize,
}

/// The memory of a buffer. A large one grows by doubling, and its unused pages take none.
fn resident(buffer: &BytesMut) -> usize {
    buffer.capacity().min(buffer.len() + UNSENT_MAX)
}

impl Wire {
    pub(crate) fn new(io: BoxedIo, bounds: Bounds, write_time_max: Duration, traffic: Arc<Traffic>) -> Self {
        Self {
            io,
            traffic,
            meter: None,
            unmetered_bytes: 0,
            parser: Parser::new(bounds),
            input: BytesMut::new(),
            has_new_input: false,
            arrivals: 0,
            waiting: VecDeque::new(),
            waiting_held: 0,
            output: BytesMut::new(),
            sent: 0,
            unsent: 0,
            total_sent: 0,
            due: None,
            is_stalled: false,
            write_time_max,
        }
    }

    /// The next request, if it has arrived.
    pub(crate) fn next(&mut self, bounds: Bounds) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        self.parser.bounds = bounds;
        self.parser.next(&mut self.input)
    }

    /// Waits until input has arrived or some of the replies have been sent; false: the input has ended. Without `reads`, it
    /// only sends. Cancelling it loses no input.
    pub(crate) async fn exchange(&mut self, reads: bool) -> io::Result<bool> {
        if reads && self.input.is_empty() && READ_MIN < self.input.capacity() {
            self.input = BytesMut::new();
        }
        let exchange = |wire: &mut Self, cx: &mut Context<'_>| {
            let before = wire.unsent;
            if let Poll::Ready(Err(error)) = wire.poll_send(cx) {
                return Poll::Ready(Err(error));
            }
            if wire.unsent < before {
                return Poll::Ready(Ok(true));
            }
            if !reads {
                return Poll::Pending;
            }
            let arrived = ready!(wire.poll_read(cx))?;
            // A client that sends is alive, and may read later.
            wire.due = None;
            Poll::Ready(Ok(0 < arrived))
        };
        self.in_time(exchange).await
    }

    /// Adds to the input, and returns the number of bytes. The buffer grows with the input that has arrived, not with announced
    /// lengths.
    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        self.has_new_input = true;
        let bytes = ready!(self.poll_socket(cx))?;
        self.traffic.received.fetch_add(bytes as u64, Ordering::Relaxed);
        match &self.meter {
            Some(meter) => meter.count_received(bytes),
            None => self.unmetered_bytes += bytes,
        }
        self.arrivals += u64::from(0 < bytes);
        Poll::Ready(Ok(bytes))
    }

    fn poll_socket(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if READ_MIN <= self.input.len() {
            self.input.reserve(READ_MAX);
            return pin!(self.io.read_buf(&mut self.input)).poll(cx);
        }
        // By way of the stack, so that a connection with small requests needs only a small buffer.
        let mut stack = [MaybeUninit::uninit(); READ_STACK];
        let mut read = ReadBuf::uninit(&mut stack);
        ready!(Pin::new(&mut self.io).poll_read(cx, &mut read))?;
        self.input.extend_from_slice(read.filled());
        Poll::Ready(Ok(read.filled().len()))
    }

    /// Adds input that has arrived, without waiting for any. Returns whether there was some.
    pub(crate) async fn read_some(&mut self) -> io::Result<bool> {
        // Lets other tasks run, and renews the budget of this one: without it, a socket reports no input.
        tokio::task::yield_now().await;
        self.read_now().await
    }

    /// The same without letting other tasks run, so it may overlook input.
    pub(crate) async fn read_now(&mut self) -> io::Result<bool> {
        let read = |cx: &mut Context<'_>| match self.poll_read(cx) {
            Poll::Pending => Poll::Ready(Ok(false)),
            Poll::Ready(read) => Poll::Ready(read.map(|bytes| 0 < bytes)),
        };
        std::future::poll_fn(read).await
    }

    /// How often input has arrived. While the number stays the same, every complete request in the buffer was there before.
    pub(crate) fn arrivals(&self) -> u64 {
        self.arrivals
    }

    /// Whether the input ends with a complete request, and all requests have been taken.
    pub(crate) fn is_between_requests(&self) -> bool {
        self.input.is_empty() && !self.parser.is_within_request()
    }

    /// Whether there are replies that have not been sent.
    pub(crate) fn has_unsent(&self) -> bool {
        0 < self.unsent
    }

    /// Bytes of the replies that have not been sent.
    pub(crate) fn unsent(&self) -> usize {
        self.unsent
    }

    /// Whether more input may be read before the requests in the buffer have been executed.
    pub(crate) fn has_room(&self) -> bool {
        self.input.len() < AHEAD_MAX
    }

    /// Bytes of input that have not been parsed.
    pub(crate) fn ahead(&self) -> usize {
        self.input.len()
    }

    /// Bytes in all buffers.
    pub(crate) fn held(&self) -> usize {
        // An empty buffer is released before the next read.
        let input = if self.input.is_empty() { 0 } else { resident(&self.input) };
        input + self.parser.held() + self.waiting_held + resident(&self.output)
    }

    /// Adds a reply to the output.
    pub(crate) fn put(&mut self, reply: &Resp, version: Version) {
        // The reply of a script can have hundreds of megabytes, which are not copied.
        if let Resp::Encoded(bytes) = reply
            && UNSENT_MAX < bytes.len()
        {
            self.begin_piece();
            self.unsent += bytes.len();
            self.add_piece(bytes.clone());
            return;
        }
        let before = self.output.len();
        reply.encode(version, &mut self.output);
        self.unsent += self.output.len() - before;
    }

    /// Like [`put`](Self::put), but does not copy the entries of a long reply to XRANGE, or to XREAD of one stream.
    pub(crate) fn put_owned(&mut self, reply: Resp, version: Version) {
        let is_long = |entries: &Written| UNCOPIED_MIN <= entries.len();
        match reply {
            Resp::Written(entries) if is_long(&entries) => {
                let before = self.output.len();
                let items = entries.into_items(&mut self.output);
                self.unsent += self.output.len() - before + items.len();
                self.begin_piece();
                self.add_piece(items);
            }
            Resp::Pairs(streams) if matches!(&streams[..], [(_, Resp::Written(entries))] if is_long(entries)) => {
                let header: &[u8] = if version == Version::Three { b"%1\r\n" } else { b"*1\r\n*2\r\n" };
                self.put(&Resp::Encoded(Bytes::from_static(header)), version);
                for (name, entries) in streams {
                    self.put(&name, version);
                    self.put_owned(entries, version);
                }
            }
            reply => self.put(&reply, version),
        }
    }

    /// Adds a message to the output, which may never become empty. The parts that have been sent are freed meanwhile.
    pub(crate) fn push(&mut self, message: &Resp, version: Version) {
        self.put(message, version);
        if WRITE <= self.output.len() {
            self.begin_piece();
        }
    }

    fn begin_piece(&mut self) {
        if !self.output.is_empty() {
            let piece = std::mem::take(&mut self.output).freeze();
            self.add_piece(piece);
        }
    }

    fn add_piece(&mut self, piece: Bytes) {
        self.waiting_held += piece.len();
        self.waiting.push_back(piece);
    }

    /// Sends the replies if they have many bytes, without waiting. Returns [`must_send`](Self::must_send).
    pub(crate) async fn send_much(&mut self) -> io::Result<bool> {
        if self.output.len() < WRITE && !self.must_send() {
            return Ok(false);
        }
        self.begin_piece();
        self.send_some().await?;
        Ok(self.must_send())
    }

    /// Returns true if many replies wait, and the client reads them.
    pub(crate) fn must_send(&self) -> bool {
        UNSENT_MAX < self.unsent && !self.is_stalled
    }

    /// Notes that the client does not read, until it does again.
    pub(crate) fn note_stall(&mut self) {
        self.is_stalled = true;
    }

    /// The bytes that have been sent on this connection.
    pub(crate) fn total_sent(&self) -> u64 {
        self.total_sent
    }

    /// Sends as many replies as the socket accepts at once.
    pub(crate) async fn send_some(&mut self) -> io::Result<()> {
        let send = |cx: &mut Context<'_>| match self.poll_send(cx) {
            Poll::Pending => Poll::Ready(Ok(())),
            sent => sent,
        };
        std::future::poll_fn(send).await
    }

    /// Sends all replies. Input is discarded meanwhile: the client may send first and read later.
    pub(crate) async fn finish(&mut self) -> io::Result<()> {
        let finish = |wire: &mut Self, cx: &mut Context<'_>| {
            let sent = wire.poll_send(cx);
            if sent.is_pending() {
                // The client may still read after the end of its input.
                let _ = wire.poll_discard(cx);
            }
            sent
        };
        self.in_time(finish).await
    }

    /// Closes the connection after the client has, or after `time`. Closing a socket while the client sends would discard
    /// replies that the client has not read.
    pub(crate) async fn close(mut self, time: Duration) {
        let closing = async {
            if self.io.shutdown().await.is_ok() {
                std::future::poll_fn(|cx| self.poll_discard(cx)).await;
            }
        };
        let _ = timeout(time, closing).await;
    }

    /// Runs `work` as long as the client reads its replies in time.
    async fn in_time<T>(
        &mut self,
        mut poll: impl FnMut(&mut Self, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> io::Result<T> {
        loop {
            // Most replies are sent at once.
            if 0 < self.unsent && self.due.is_none() {
                let mib = u32::try_from(self.unsent >> 20).unwrap_or(u32::MAX);
                let time = self.write_time_max.saturating_add(Duration::from_secs(1).saturating_mul(mib));
                self.due = Some(Due { at: Instant::now() + time, bytes: self.unsent });
            }
            let due = self.due;
            let work = std::future::poll_fn(|cx| poll(self, cx));
            let Some(Due { at, .. }) = due else { return work.await };
            if let Ok(done) = timeout_at(at, work).await {
                return done;
            }
            // The replies of this deadline may have been sent. Then the next ones have a new deadline.
            if self.due.is_some_and(|due| due.at <= at) {
                return Err(io::ErrorKind::TimedOut.into());
            }
        }
    }

    /// Sends replies; ready once all have been sent.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while 0 < self.unsent {
            let piece = self.waiting.front().map_or(&self.output[..], |piece| piece);
            let rest = piece.get(self.sent..).unwrap_or_default();
            let sent = ready!(Pin::new(&mut self.io).poll_write(cx, rest))?;
            if sent == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            let is_whole = sent == rest.len();
            self.traffic.sent.fetch_add(sent as u64, Ordering::Relaxed);
            if let Some(meter) = &self.meter {
                meter.count_sent(sent);
            }
            self.unsent -= sent;
            self.sent += sent;
            self.total_sent += sent as u64;
            self.is_stalled = false;
            self.due =
                self.due.map(|due| Due { bytes: due.bytes.saturating_sub(sent), ..due }).filter(|due| 0 < due.bytes);
            if is_whole {
                self.sent = 0;
                match self.waiting.pop_front() {
                    Some(piece) => self.waiting_held -= piece.len(),
                    None if READ_MIN < self.output.capacity() => self.output = BytesMut::new(),
                    None => self.output.clear(),
                }
            }
        }
        Pin::new(&mut self.io).poll_flush(cx)
    }

    /// Discards the input; ready at its end.
    fn poll_discard(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            self.input.clear();
            self.input.reserve(READ_MIN);
            match ready!(pin!(self.io.read_buf(&mut self.input)).poll(cx)) {
                Ok(1..) => {}
                Ok(0) | Err(_) => return Poll::Ready(()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_entries_are_sent_from_their_own_buffer_with_the_same_bytes() {
        let mut written = Written::default();
        written.push_entry((1, 0), 1, [(&b"f"[..], &vec![7; UNCOPIED_MIN][..])].into_iter());
        let (items, entries) = (written.len(), Resp::Written(written));
        let read = Resp::Pairs(vec![(Resp::text("orders"), entries.clone())]);
        for (reply, version) in [(entries, Version::Two), (read.clone(), Version::Two), (read, Version::Three)] {
            let bounds = Bounds { arguments_max: 1, argument_bytes_max: 1, request_bytes_max: 1 };
            let mut wire = Wire::new(BoxedIo::new(tokio::io::empty()), bounds, Duration::MAX, Arc::default());
            let mut expected = BytesMut::new();
            for reply in [Resp::OK, reply, Resp::OK] {
                reply.encode(version, &mut expected);
                wire.put_owned(reply, version);
            }
            assert_eq!(wire.waiting.back().map(Bytes::len), Some(items));
            assert_eq!([&wire.waiting.make_contiguous().concat(), &wire.output[..]].concat(), expected);
            assert_eq!(wire.unsent(), expected.len());
        }
    }
}
