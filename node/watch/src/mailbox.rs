//! The messages that wait for one subscriber.

use std::collections::VecDeque;
use std::sync::Arc;

use millstream_streams::{Blob, Message};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The bytes that may wait for a subscriber before it is disconnected: 32 MiB, as in Redis.
pub const UNREAD_BYTES_MAX: usize = 32 << 20;
/// What a message counts in that limit besides its channel and its payload.
const MESSAGE_OVERHEAD_BYTES: usize = 32;

/// A message for one subscription.
#[derive(Debug)]
pub struct Delivery {
    pub message: Arc<Message>,
    /// `None`: the subscription names the channel.
    pub pattern: Option<Blob>,
}

impl Delivery {
    fn bytes(&self) -> usize {
        MESSAGE_OVERHEAD_BYTES + self.message.channel.len() + self.message.payload.len()
    }
}

/// Why a subscriber gets no further messages. Its client must be disconnected, so that it notices the gap.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Closed {
    /// More than [`UNREAD_BYTES_MAX`] bytes were waiting.
    TooSlow,
    /// This node has installed a snapshot, has had no leader for a long time, or stops.
    MessagesMissed,
}

#[derive(Debug, Default)]
pub struct Mailbox {
    contents: Mutex<Contents>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct Contents {
    /// In log order.
    queue: VecDeque<Delivery>,
    bytes: usize,
    closed: Option<Closed>,
}

impl Contents {
    fn close(&mut self, why: Closed) {
        *self = Self { closed: self.closed.or(Some(why)), ..Self::default() };
    }
}

impl Mailbox {
    pub(super) fn push(&self, delivery: Delivery) {
        let mut contents = self.contents.lock();
        if contents.closed.is_some() {
            return;
        }
        contents.bytes += delivery.bytes();
        contents.queue.push_back(delivery);
        if UNREAD_BYTES_MAX < contents.bytes {
            contents.close(Closed::TooSlow);
        }
        self.wake();
    }

    /// Discards the waiting messages and all later ones.
    pub(super) fn close(&self, why: Closed) {
        self.contents.lock().close(why);
        self.wake();
    }

    pub(super) fn wake(&self) {
        self.changed.notify_one();
    }

    /// Resolves if the mailbox may have changed since this resolved last.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Removes the messages whose log index is less than `end`.
    pub fn take_before(&self, end: u64) -> Result<VecDeque<Delivery>, Closed> {
        let mut contents = self.contents.lock();
        contents.closed.map_or(Ok(()), Err)?;
        let count = contents.queue.partition_point(|delivery| delivery.message.index < end);
        if count == 0 {
            return Ok(VecDeque::new());
        }
        // The old buffer goes with the messages, so an idle subscriber keeps no memory of a burst.
        let later = contents.queue.split_off(count);
        let taken = std::mem::replace(&mut contents.queue, later);
        contents.bytes -= taken.iter().map(Delivery::bytes).sum::<usize>();
        Ok(taken)
    }
}
