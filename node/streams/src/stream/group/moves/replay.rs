//! Lets a group with a policy that is moved back deliver each entry once more, and each ordering key in order.
//!
//! Suppose that the entries 1 and 2 of a key are finished, 3 is pending, and the group is moved to 0.
//!
//! - If 3 waits for a retry, it becomes unread, because it must not precede 1.
//! - If 3 is in flight, it holds its key until the delivery ends, and then becomes unread. Its [`Replay`] notes that.
//! - Without an ordering key, 3 becomes unread at once.
//!
//! In each case, the result of a delivery from before the move is refused. A view that is rebuilt would otherwise count 3 twice.

use crate::encoding::block::BlockError;
use crate::stream::entries::Cursor;
use crate::stream::group::Group;
use crate::stream::group::note::{Replay, Stage};
use crate::types::entry_id::EntryId;

impl Group {
    /// Returns true if a look-ahead must skip an entry because it is pending.
    pub(crate) fn stays_pending(&self, id: EntryId) -> bool {
        self.pending.get(id).is_some() && !self.queue.replays(id)
    }

    /// The pending entries that a move to this position may have to replay. `is_for_all`: also those without an ordering key.
    pub(crate) fn replayed_after(&self, position: EntryId, is_for_all: bool) -> impl Iterator<Item = EntryId> {
        let replays = self.policy().is_some_and(|policy| is_for_all || policy.ordering_key.is_some());
        let first = if replays { position.next() } else { None };
        first.into_iter().flat_map(|first| self.pending.iter_from(first)).map(|pending| pending.id)
    }

    /// Must follow a move of the position, for which the group has forgotten its unread entries.
    pub(crate) fn replay_pending(&mut self, is_for_all: bool, cursor: &mut Cursor<'_>) -> Result<(), BlockError> {
        self.queue.set_replays(None);
        // The newest first, so that no key is passed on to an entry that is removed next.
        for id in self.replayed_after(self.position.last_id(), is_for_all).collect::<Vec<_>>().into_iter().rev() {
            let has_key = self.queue.note(id).is_some_and(|note| note.key.is_some());
            // An entry that exists only as a copy cannot be read again.
            if (is_for_all || has_key) && (self.queue.copy_of(id).is_none() || cursor.contains(id)?) {
                self.replay(id);
            }
        }
        Ok(())
    }

    /// Makes a pending entry unread: at once, or when its delivery ends if it is in flight and holds an ordering key.
    pub(crate) fn replay(&mut self, id: EntryId) {
        let note = self.queue.note(id);
        if note.is_some_and(|note| note.stage == Stage::Delivered && note.key.is_some()) {
            self.queue.set_replay(id, Some(Replay::Ahead));
        } else {
            self.make_unread(id);
        }
    }

    /// Removes a pending entry that the look-ahead finds again. That is neither a success nor a failure.
    pub(crate) fn make_unread(&mut self, id: EntryId) {
        if self.unlist_pending(id) && self.policy().is_some() {
            self.queue.replace_note(id, None);
        }
    }
}
