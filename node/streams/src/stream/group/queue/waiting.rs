//! Adds the entries that wait for their first delivery, and takes them out again.

use super::{Queue, Tables};
use crate::stream::group::note::{Note, Replay, Stage};
use crate::stream::group::policy::Class;
use crate::stream::group::unread::{Partition, Waiting};
use crate::types::entry_id::EntryId;

impl Queue {
    /// Sets or removes a waiting entry, and returns the previous one.
    pub(in crate::stream::group) fn set_waiting(&mut self, id: EntryId, waiting: Option<Waiting>) -> Option<Waiting> {
        let Tables { unread, index, .. } = self.tables_mut();
        unread.set_waiting(id, waiting, index)
    }

    /// Lets an entry wait for its delivery. It is held if another entry has its key.
    pub(crate) fn add_waiting(&mut self, id: EntryId, Class { key, place }: Class, partition: Partition) {
        if self.replays(id) {
            return self.set_replay(id, Some(Replay::Reached));
        }
        let is_held = key.is_some_and(|key| self.has_key(key));
        self.set_waiting(id, Some(Waiting { partition, key, place, is_held }));
    }

    /// Ends the wait of an entry, which keeps its key and its place in a note. The caller delivers it in the same command.
    pub(crate) fn take_waiting(&mut self, id: EntryId) {
        if let Some(Waiting { key, place, .. }) = self.set_waiting(id, None)
            && (key.is_some() || place.is_some())
        {
            let note = Note { key, place, ..Note::default() };
            let Tables { notes, index, .. } = self.tables_mut();
            index.update(id, &note, true);
            let old = notes.set(id, Some(note));
            debug_assert!(old.is_none(), "{id} was both waiting and pending");
        }
    }

    /// Removes a waiting entry without a delivery. Returns false if there is none.
    pub(crate) fn forget_waiting(&mut self, id: EntryId) -> bool {
        let Some(Tables { unread, index, .. }) = self.0.as_deref_mut() else { return false };
        let Some(waiting) = unread.set_waiting(id, None, index) else { return false };
        if let Some(key) = waiting.key
            && !waiting.is_held
        {
            self.pass_on_key(key);
        }
        true
    }

    /// Removes the waiting entries with ids after `after` and up to `last`, and returns their number.
    pub(crate) fn forget_waiting_in(&mut self, after: EntryId, last: EntryId) -> u64 {
        let Some((tables, first)) = self.0.as_ref().zip(after.next().filter(|first| *first <= last)) else { return 0 };
        // The newest first, so that no key is passed on to an entry that is removed next.
        let ids: Vec<_> = tables.unread.all_waiting().range(first..=last).rev().map(|(id, _)| *id).collect();
        ids.iter().for_each(|id| _ = self.forget_waiting(*id));
        ids.len() as u64
    }

    /// Makes the first entry with an ordering key ready, after the one in progress has left.
    pub(super) fn pass_on_key(&mut self, key: u64) {
        let Some(next) = self.index().with_key(key).next() else { return };
        match self.unread().waiting(next) {
            Some(waiting) => _ = self.set_waiting(next, Some(Waiting { is_held: false, ..waiting })),
            None => self.set_stage(next, Stage::Ready),
        }
    }

    /// Holds a ready entry, unless it has had a delivery since its append or its redrive. Returns true if it does.
    pub(in crate::stream::group) fn hold_if_undelivered(&mut self, id: EntryId) -> bool {
        if let Some(waiting) = self.unread().waiting(id) {
            self.set_waiting(id, Some(Waiting { is_held: true, ..waiting }));
            return !waiting.is_held;
        }
        let is_undelivered = self.note(id).is_some_and(|note| note.stage == Stage::Ready && note.failure.is_none());
        if is_undelivered {
            self.set_stage(id, Stage::Held);
        }
        is_undelivered
    }
}
