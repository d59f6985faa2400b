//! Lets the calls of an HTTP/2 connection share its writes, in clients and nodes alike.

use std::pin::Pin;
use std::task::{Context, Poll};

/// Polls a connection only after the other tasks that are ready. A tokio runtime with worker threads would run it right after
/// each call that has woken it, with one write to the socket each time.
pub struct Yielding<F> {
    connection: F,
    has_yielded: bool,
}

impl<F> Yielding<F> {
    pub fn new(connection: F) -> Self {
        Self { connection, has_yielded: false }
    }
}

impl<F: Future + Unpin> Future for Yielding<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        if std::mem::take(&mut self.has_yielded) {
            return Pin::new(&mut self.connection).poll(cx);
        }
        self.has_yielded = true;
        // A task that wakes itself goes to the end of the queue.
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}
