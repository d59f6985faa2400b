//! A bounded set of connections in which a new one takes the place of an idle one.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};

use millstream_node_world::BoxedIo;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

pub(super) struct Evicting {
    connections_max: usize,
    /// The oldest first.
    open: Vec<Weak<Mutex<Slot>>>,
    /// Counts the arrivals and reads of all connections, to order them.
    events: Arc<AtomicU64>,
}

struct Slot {
    /// `None` after the eviction, which thus frees the descriptor whatever the task of the connection does.
    io: Option<BoxedIo>,
    last_event: u64,
    /// By [`Direction`].
    waiting: [Option<Waker>; 2],
}

#[derive(Clone, Copy)]
enum Direction {
    Read,
    Write,
}

impl Evicting {
    pub(super) fn new(connections_max: usize) -> Self {
        Self { connections_max, open: Vec::new(), events: Arc::default() }
    }

    /// Adds a connection. Also returns the one that has made room for it, which the caller drops.
    ///
    /// That is the one that has been silent for the longest time. The older half is exempt: a burst of new connections would make
    /// all established ones look silent.
    pub(super) fn admit(&mut self, io: BoxedIo) -> (BoxedIo, Option<BoxedIo>) {
        self.open.retain(|slot| 0 < slot.strong_count());
        let evicted = if self.open.len() < self.connections_max { None } else { self.evict() };
        let (peer, local) = (io.peer(), io.local());
        let last_event = self.events.fetch_add(1, Ordering::Relaxed);
        let slot = Arc::new(Mutex::new(Slot { io: Some(io), last_event, waiting: [None, None] }));
        self.open.push(Arc::downgrade(&slot));
        (BoxedIo::new(Evictable { slot, events: self.events.clone() }).at(peer, local), evicted)
    }

    fn evict(&mut self) -> Option<BoxedIo> {
        let newer = self.open.iter().enumerate().skip(self.connections_max / 2);
        let (position, _) = newer.min_by_key(|(_, slot)| slot.upgrade().map(|slot| slot.lock().last_event))?;
        let slot = self.open.remove(position).upgrade()?;
        let mut slot = slot.lock();
        slot.waiting.iter_mut().filter_map(Option::take).for_each(Waker::wake);
        slot.io.take()
    }
}

struct Evictable {
    slot: Arc<Mutex<Slot>>,
    events: Arc<AtomicU64>,
}

impl Evictable {
    fn poll<T>(
        &self,
        direction: Direction,
        cx: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut BoxedIo>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let mut slot = self.slot.lock();
        let Some(io) = &mut slot.io else {
            return Poll::Ready(Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "the port has too many connections",
            )));
        };
        let result = operation(Pin::new(io), cx);
        match (&result, direction) {
            (Poll::Pending, _) => slot.waiting[direction as usize] = Some(cx.waker().clone()),
            (Poll::Ready(_), Direction::Read) => slot.last_event = self.events.fetch_add(1, Ordering::Relaxed),
            (Poll::Ready(_), Direction::Write) => {}
        }
        result
    }
}

impl AsyncRead for Evictable {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.poll(Direction::Read, cx, |io, cx| io.poll_read(cx, buf))
    }
}

impl AsyncWrite for Evictable {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.poll(Direction::Write, cx, |io, cx| io.poll_write(cx, buf))
    }
    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll(Direction::Write, cx, |io, cx| io.poll_write_vectored(cx, bufs))
    }
    fn is_write_vectored(&self) -> bool {
        self.slot.lock().io.as_ref().is_some_and(BoxedIo::is_write_vectored)
    }
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(Direction::Write, cx, |io, cx| io.poll_flush(cx))
    }
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(Direction::Write, cx, |io, cx| io.poll_shutdown(cx))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use futures::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn old_and_active_connections_outlast_any_number_of_idle_ones() {
        let mut set = Evicting::new(4);
        let mut connect = || {
            let (near, far) = tokio::io::duplex(10);
            (near, set.admit(BoxedIo::new(far)).0)
        };
        let mut old = [connect(), connect()];
        let (mut active, (mut idle_client, mut idle)) = (connect(), connect());
        let reader = tokio::spawn(async move { idle.read_u8().await });
        tokio::task::yield_now().await;
        let mut leaked = Vec::new();
        for _ in 0..100 {
            active.0.write_u8(1).await.unwrap();
            active.1.read_u8().await.unwrap();
            leaked.push(connect());
        }
        assert_eq!(reader.await.unwrap().unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        assert_eq!(idle_client.read(&mut [0]).await.unwrap(), 0);
        let is_open = |(near, _): &mut (tokio::io::DuplexStream, BoxedIo)| {
            tokio::task::unconstrained(near.read_u8()).now_or_never().is_none()
        };
        assert!(old.iter_mut().all(is_open) && is_open(&mut active));
        assert_eq!(leaked.iter_mut().map(is_open).filter(|is_open| *is_open).count(), 1);
    }
}
