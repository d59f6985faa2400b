//! Lets a group that is moved back deliver each ordering key in order again, and without omissions.
//!
//! Suppose that the entries 1 and 2 of a key are finished, 3 is pending, and the group is moved to 0.
//!
//! - If 3 waits for a retry, it becomes unread, because it must not precede 1.
//! - If 3 is in flight, it holds its key until the delivery ends, and then becomes unread. Its [`Replay`] notes that.

use std::ops::Bound::{Excluded, Included};

use crate::encoding::block::BlockError;
use crate::stream::entries::Cursor;
use crate::stream::group::Group;
use crate::stream::group::queue::{Note, Replay, Stage};
use crate::types::entry_id::EntryId;

impl Group {
    /// Returns true if an entry is in flight, and will be delivered again in its order whatever the result.
    #[inline]
    pub(crate) fn replays(&self, id: EntryId) -> bool {
        self.queue.as_ref().is_some_and(|queue| {
            !queue.index.replays.is_empty() && queue.note(id).is_some_and(|note| note.replay.is_some())
        })
    }

    /// Returns true if a look-ahead must skip an entry because it is pending.
    pub(crate) fn stays_pending(&self, id: EntryId) -> bool {
        self.pending.get(id).is_some() && !self.replays(id)
    }

    /// The pending entries that a move to this position may have to replay.
    pub(crate) fn ordered_after(&self, position: EntryId) -> impl Iterator<Item = EntryId> {
        let is_ordered = self.policy().is_some_and(|policy| policy.ordering_key.is_some());
        let first = if is_ordered { position.next() } else { None };
        first.into_iter().flat_map(|first| self.pending.iter_from(first)).map(|pending| pending.id)
    }

    /// Must follow a move of the position, for which the group has forgotten its unread entries.
    pub(crate) fn replay_pending(&mut self, cursor: &mut Cursor<'_>) -> Result<(), BlockError> {
        self.set_replays(None);
        // The newest first, so that no key is passed on to an entry that is removed next.
        for id in self.ordered_after(self.last_id()).collect::<Vec<_>>().into_iter().rev() {
            let Some(note) = self.queue().and_then(|queue| queue.note(id)) else { continue };
            // An entry that exists only as a copy cannot be read again.
            if note.key.is_some() && (note.copy.is_none() || cursor.contains(id)?) {
                self.replay(id);
            }
        }
        Ok(())
    }

    /// Makes a pending entry unread: at once, or when its delivery ends if it is in flight and holds an ordering key.
    pub(crate) fn replay(&mut self, id: EntryId) {
        let note = self.queue().and_then(|queue| queue.note(id));
        if note.is_some_and(|note| note.stage == Stage::Delivered && note.key.is_some()) {
            self.set_replay(id, Some(Replay::Ahead));
        } else {
            self.make_unread(id);
        }
    }

    /// Removes a pending entry that the look-ahead finds again. That is neither a success nor a failure.
    pub(crate) fn make_unread(&mut self, id: EntryId) {
        if self.unlist_pending(id)
            && let Some(queue) = self.queue_mut()
        {
            queue.replace_note(id, None);
        }
    }

    pub(crate) fn set_replay(&mut self, id: EntryId, replay: Option<Replay>) {
        if let Some(queue) = self.queue_mut()
            && let Some(note) = queue.note(id).cloned()
        {
            queue.set_note(id, Some(Note { replay, ..note }));
        }
    }

    /// Must precede a move of the position to `last` that keeps the unread entries. No look-ahead will reach the entries in between.
    pub(crate) fn skip_replays(&mut self, last: EntryId) {
        let skipped =
            self.queue.iter().flat_map(|queue| queue.index.replays.range((Excluded(self.last_id()), Included(last))));
        for id in skipped.copied().collect::<Vec<_>>() {
            self.set_replay(id, None);
        }
    }

    /// The smallest id that the group [replays](Group::replays).
    pub(crate) fn first_replayed(&self) -> Option<EntryId> {
        self.queue()?.index.replays.first().copied()
    }

    /// The entries that the group [replays](Group::replays).
    pub(crate) fn replayed_ids(&self) -> Vec<EntryId> {
        self.queue.iter().flat_map(|queue| queue.index.replays.iter().copied()).collect()
    }

    /// Changes all of them.
    pub(crate) fn set_replays(&mut self, replay: Option<Replay>) {
        for id in self.replayed_ids() {
            self.set_replay(id, replay);
        }
    }
}
