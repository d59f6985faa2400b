//! The entries in flight that the group will [deliver again](crate::stream::group::moves::replay) in their order.

use std::ops::Bound::{Excluded, Included};

use super::Queue;
use crate::stream::group::note::{Note, Replay};
use crate::types::entry_id::EntryId;

impl Queue {
    /// Returns true if an entry is in flight, and will be delivered again in its order whatever the result.
    #[inline]
    pub(crate) fn replays(&self, id: EntryId) -> bool {
        !self.index().replays.is_empty() && self.note(id).is_some_and(|note| note.replay.is_some())
    }

    /// The smallest id that the group [replays](Queue::replays).
    pub(crate) fn first_replayed(&self) -> Option<EntryId> {
        self.index().replays.first().copied()
    }

    /// The entries that the group [replays](Queue::replays).
    pub(crate) fn replayed_ids(&self) -> Vec<EntryId> {
        self.index().replays.iter().copied().collect()
    }

    pub(crate) fn set_replay(&mut self, id: EntryId, replay: Option<Replay>) {
        if self.note(id).is_some() {
            self.change_note(id, |note| Note { replay, ..note });
        }
    }

    /// Changes all of them.
    pub(crate) fn set_replays(&mut self, replay: Option<Replay>) {
        for id in self.replayed_ids() {
            self.set_replay(id, replay);
        }
    }

    /// Must precede a move from `after` to `last` that keeps the unread entries. No look-ahead will reach the entries in between.
    pub(crate) fn skip_replays(&mut self, after: EntryId, last: EntryId) {
        let skipped = self.index().replays.range((Excluded(after), Included(last)));
        for id in skipped.copied().collect::<Vec<_>>() {
            self.set_replay(id, None);
        }
    }
}
