//! Coordinates the tasks that read the whole state store with those that write to it.
//!
//! A snapshot is copied from the newest checkpoint, so the next checkpoint waits until that is done. Readers do not
//! wait for one another, and wait for a writer only while it writes.
//!
//! Most of a snapshot are block bodies. They are immutable, so checkpoints continue while they are copied. It is enough
//! that none is deleted meanwhile: a task that copies bodies pins them.
//!
//! A reply reads a few bodies after its command was applied. Replies may overlap all the time, so a writer waits only for those that
//! have begun before it. Later ones need no body that it deletes.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

#[derive(Debug, Default)]
pub(crate) struct Pins {
    state: Mutex<PinState>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct PinState {
    readers: usize,
    writing: bool,
    /// Number of [`HeldBodies`].
    holders: usize,
    /// The numbers of the [`OpenReply`]s, and the next one.
    replies: BTreeSet<u64>,
    next_reply: u64,
}

/// The store does not change while this lives.
pub(crate) struct Pin(Arc<Pins>);

/// No block body is deleted from the store while this lives.
pub(crate) struct HeldBodies(Arc<Pins>);

/// The bodies that the state had at its creation stay in the store while this lives.
#[derive(Debug)]
pub(crate) struct OpenReply(Arc<Pins>, u64);

/// The right to write: no task reads the store as a whole while this lives.
pub(crate) struct WriteTurn(Arc<Pins>);

impl Pins {
    /// Waits until there is no writer.
    pub(crate) async fn pin(self: &Arc<Self>) -> Pin {
        self.wait_for(|state| {
            let free = !state.writing;
            state.readers += usize::from(free);
            free
        })
        .await;
        Pin(self.clone())
    }

    /// Waits until the replies that are open now have ended, and there is no reader and no writer.
    pub(crate) async fn write(self: &Arc<Self>) -> WriteTurn {
        let later = self.state.lock().next_reply;
        self.wait_for(|state| state.replies.first().is_none_or(|oldest| later <= *oldest)).await;
        self.wait_for(|state| {
            let free = !state.writing && state.readers == 0;
            state.writing |= free;
            free
        })
        .await;
        WriteTurn(self.clone())
    }

    /// Keeps the bodies of the blocks that the state has from now on. To keep all bodies of the newest checkpoint, call it while
    /// holding a pin: a checkpoint has then deleted obsolete bodies before, or will see that they are held.
    pub(crate) fn hold_bodies(self: &Arc<Self>) -> HeldBodies {
        self.state.lock().holders += 1;
        HeldBodies(self.clone())
    }

    /// Call it while the state is locked, and drop the result soon: checkpoints wait for it.
    pub(crate) fn begin_reply(self: &Arc<Self>) -> OpenReply {
        let mut state = self.state.lock();
        let number = state.next_reply;
        state.next_reply += 1;
        state.replies.insert(number);
        OpenReply(self.clone(), number)
    }

    /// Whether block bodies must stay. Check this during a [`WriteTurn`] before deleting any: no task can pin the store,
    /// and then hold its bodies, in between.
    pub(crate) fn bodies_held(&self) -> bool {
        0 < self.state.lock().holders
    }

    async fn wait_for(&self, mut enter: impl FnMut(&mut PinState) -> bool) {
        loop {
            // Registered before the check, so that a change in between is not missed.
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if enter(&mut self.state.lock()) {
                return;
            }
            changed.await;
        }
    }

    fn leave(&self, exit: impl FnOnce(&mut PinState)) {
        let mut state = self.state.lock();
        assert!(!state.writing || state.readers == 0, "the store is written while it is pinned");
        exit(&mut state);
        drop(state);
        self.changed.notify_waiters();
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        self.0.leave(|state| state.readers -= 1);
    }
}

impl Drop for HeldBodies {
    fn drop(&mut self) {
        self.0.leave(|state| state.holders -= 1);
    }
}

impl Drop for OpenReply {
    fn drop(&mut self) {
        self.0.leave(|state| _ = state.replies.remove(&self.1));
    }
}

impl Drop for WriteTurn {
    fn drop(&mut self) {
        self.0.leave(|state| state.writing = false);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_writer_waits_for_readers_and_readers_for_a_writer() {
        let pins = Arc::new(Pins::default());
        let (one, two) = (pins.pin().await, pins.pin().await);
        let mut write = Box::pin(pins.write());
        assert!(write.as_mut().now_or_never().is_none());
        drop(one);
        assert!(write.as_mut().now_or_never().is_none());
        drop(two);
        let turn = write.await;
        let mut pin = Box::pin(pins.pin());
        assert!(pin.as_mut().now_or_never().is_none());
        drop(turn);
        pin.await;
    }

    #[tokio::test]
    async fn a_writer_waits_only_for_earlier_replies() {
        let pins = Arc::new(Pins::default());
        let earlier = pins.begin_reply();
        let mut write = Box::pin(pins.write());
        assert!(write.as_mut().now_or_never().is_none());
        let _later = pins.begin_reply();
        drop(earlier);
        assert!(write.now_or_never().is_some());
    }

    #[tokio::test]
    async fn pinned_bodies_are_kept_while_checkpoints_continue() {
        let pins = Arc::new(Pins::default());
        assert!(!pins.bodies_held());
        let pin = pins.pin().await;
        let (one, two) = (pins.hold_bodies(), pins.hold_bodies());
        drop(pin);
        let _turn = pins.write().await;
        drop(one);
        assert!(pins.bodies_held());
        drop(two);
        assert!(!pins.bodies_held());
    }
}
