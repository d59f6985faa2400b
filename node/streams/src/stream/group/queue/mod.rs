//! The notes of a group's pending entries, its unread entries, and one index of both.
//!
//! Ordering keys span both kinds of entries: when an entry leaves, the queue passes its key on to the next one.

mod replays;
mod waiting;

use std::ops::Bound;

use super::index::Index;
use super::note::{CONSUMER_DELETED, Failure, LEASE_EXPIRED, Note, NoteKey, Replay, Stage};
use super::pending::Pending;
use super::policy::Class;
use super::turns::Turns;
use super::unread::{Partition, Unread, Waiting};
use crate::encoding::block::EntryRef;
use crate::encoding::freeze::Piece;
use crate::encoding::tracked::TrackedMap;
use crate::limits::{KEPT_ENTRY_BYTES, REDRIVEN_BYTES_MAX};
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;

/// Limits the search for the entry that a held one waits for.
const REDRIVEN_SCAN_MAX: usize = 1_000;

/// Most groups never have a policy or unread entries, so the tables are allocated by the first change.
#[derive(Debug, Clone, Default)]
pub(crate) struct Queue(Option<Box<Tables>>);

#[derive(Debug, Clone)]
struct Tables {
    /// Only a group with a policy has any.
    notes: TrackedMap<EntryId, Note>,
    unread: Unread,
    index: Index,
}

static NO_TABLES: Tables = Tables { notes: TrackedMap::new(), unread: Unread::EMPTY, index: Index::EMPTY };

#[cold]
fn new_tables() -> Box<Tables> {
    Box::new(NO_TABLES.clone())
}

impl Queue {
    /// If this returns true, the group has no policy and no unread entries.
    pub(super) fn is_unused(&self) -> bool {
        self.0.is_none()
    }

    fn tables(&self) -> &Tables {
        self.0.as_deref().unwrap_or(&NO_TABLES)
    }

    #[inline]
    fn tables_mut(&mut self) -> &mut Tables {
        self.0.get_or_insert_with(new_tables)
    }

    pub(crate) fn index(&self) -> &Index {
        &self.tables().index
    }

    pub(super) fn turns_mut(&mut self) -> &mut Turns {
        &mut self.tables_mut().index.turns
    }

    pub(super) fn unread(&self) -> &Unread {
        &self.tables().unread
    }

    pub(super) fn unread_mut(&mut self) -> &mut Unread {
        &mut self.tables_mut().unread
    }

    /// The same without allocating the tables.
    pub(super) fn existing_unread_mut(&mut self) -> Option<&mut Unread> {
        self.0.as_mut().map(|tables| &mut tables.unread)
    }

    #[inline]
    pub(crate) fn note(&self, id: EntryId) -> Option<&Note> {
        self.0.as_ref()?.notes.items().get(&id)
    }

    pub(crate) fn notes(&self) -> impl Iterator<Item = (&EntryId, &Note)> {
        self.tables().notes.items().iter()
    }

    /// The stage and the class of an entry that waits or has a note.
    pub(crate) fn stage(&self, id: EntryId) -> Option<(Stage, Class)> {
        self.unread().waiting(id).map(Waiting::stage).or_else(|| self.note(id).map(|note| (note.stage, note.class())))
    }

    /// The value of the field for fairness, if the entry takes turns.
    pub(crate) fn value_of(&self, id: EntryId) -> Option<u64> {
        let (_, class) = self.stage(id)?;
        Some(class.place?.value)
    }

    /// Returns true if a pending entry must not be claimed, because it waits for something other than a reader.
    pub(crate) fn is_waiting(&self, id: EntryId) -> bool {
        self.note(id).is_some_and(|note| match note.stage {
            Stage::Delivered => false,
            Stage::Ready => note.place.is_some(),
            Stage::Backoff(_) | Stage::Held | Stage::Dead => true,
        })
    }

    /// The last failure of an entry, if that was a lost delivery.
    pub(crate) fn silent_failure(&self, id: EntryId) -> Option<&Failure> {
        let failure = self.note(id)?.failure.as_deref();
        failure.filter(|it| it.is_claim || [LEASE_EXPIRED, CONSUMER_DELETED].contains(&it.reason.as_str()))
    }

    /// The end of an entry's last delivery, if its consumer has asked for a wait.
    pub(crate) fn last_wait(&self, id: EntryId) -> Option<&Failure> {
        self.note(id)?.failure.as_deref().filter(|failure| failure.is_wait)
    }

    /// When a delivery began, in milliseconds of the state's clock.
    pub(crate) fn began_ms(&self, pending: &Pending) -> u64 {
        self.note(pending.id).and_then(|note| note.began_ms).unwrap_or(pending.delivered_ms)
    }

    /// Returns true if a read can deliver a retry or a waiting entry, which needs no further room.
    pub(crate) fn has_ready_entries(&self) -> bool {
        !self.index().ready.is_empty() || 0 < self.index().turns.available()
    }

    /// The number of entries in the stage [`Stage::Ready`].
    pub(crate) fn ready_count(&self) -> u64 {
        self.index().ready.len() as u64 + self.index().turns.len()
    }

    /// Among the ready entries that need no turn.
    #[inline]
    pub(crate) fn first_ready_from(&self, from: Bound<EntryId>) -> Option<EntryId> {
        self.index().ready.range((from, Bound::Unbounded)).next().copied()
    }

    /// The next ready entry of each tenant, and the first one that needs no turn.
    pub(crate) fn next_of_each(&self) -> impl Iterator<Item = EntryId> {
        self.index().turns.next_of_each().chain(self.index().ready.first().copied())
    }

    /// Returns true if a pending entry has this ordering key.
    pub(crate) fn has_key(&self, key: u64) -> bool {
        let first = self.index().with_key(key).next();
        first.is_some_and(|id| !(crate::mutant!(KeyFreedByFailure) && self.is_waiting(id)))
    }

    /// The entry with this ordering key that is not held. Few entries can have smaller ids, such as redriven ones.
    pub(crate) fn in_progress_with_key(&self, key: u64) -> Option<EntryId> {
        let ids = self.index().with_key(key);
        ids.take(REDRIVEN_SCAN_MAX).find(|id| self.stage(*id).is_some_and(|(stage, _)| stage != Stage::Held))
    }

    /// Notes the ordering key of a new entry. The caller delivers the entry in the same command.
    pub(crate) fn take_key(&mut self, id: EntryId, key: u64) {
        self.set_note(id, Some(Note { key: Some(key), ..Note::default() }));
    }

    /// Lets the next entry with the ordering key of a deleted one proceed, without waiting for the dead-letter stream.
    pub(crate) fn free_key(&mut self, id: EntryId) {
        if let Some(note) = self.note(id).filter(|note| note.key.is_some()).cloned() {
            self.replace_note(id, Some(Note { key: None, ..note }));
        }
    }

    /// The bytes that further copies of entries may have.
    pub(crate) fn room_for_copies(&self) -> u64 {
        REDRIVEN_BYTES_MAX.saturating_sub(self.index().copied_bytes)
    }

    /// The fields of a redriven or trimmed entry. They replace those in the stream.
    pub(crate) fn copy_of(&self, id: EntryId) -> Option<&Fields> {
        self.0.as_ref().filter(|tables| 0 < tables.index.copied_bytes)?.notes.items().get(&id)?.copy.as_ref()
    }

    /// Copies the fields of a pending entry that is being trimmed. Returns false if the copies have reached their limit.
    pub(crate) fn keep_fields(&mut self, id: EntryId, entry: EntryRef<'_>) -> bool {
        if self.copy_of(id).is_some() {
            return true;
        }
        let fits = KEPT_ENTRY_BYTES + entry.packed_len() as u64 <= self.room_for_copies();
        if fits {
            self.change_note(id, |note| Note { copy: Some(entry.to_entry().fields), is_kept: true, ..note });
        }
        fits
    }

    /// Remembers when a delivery began, unless an earlier extension has done so.
    pub(super) fn keep_beginning(&mut self, id: EntryId, began_ms: u64) {
        if self.note(id).is_none_or(|note| note.began_ms.is_none()) {
            self.change_note(id, |note| Note { began_ms: Some(began_ms), ..note });
        }
    }

    /// Marks an entry as delivered and returns its class, if it has a place.
    pub(super) fn take_place(&mut self, id: EntryId) -> Option<Class> {
        let note = self.note(id).filter(|note| note.place.is_some())?;
        let class = note.class();
        if note.stage != Stage::Delivered {
            self.set_stage(id, Stage::Delivered);
        }
        Some(class)
    }

    /// Moves an entry to another stage.
    pub(crate) fn set_stage(&mut self, id: EntryId, stage: Stage) {
        self.change_note(id, |note| Note { stage, ..note });
    }

    /// An entry without a note gets one.
    pub(super) fn change_note(&mut self, id: EntryId, change: impl FnOnce(Note) -> Note) {
        self.set_note(id, Some(change(self.note(id).cloned().unwrap_or_default())));
    }

    /// Sets or removes the note of an entry, and returns the previous one. A note without information is not kept.
    pub(super) fn set_note(&mut self, id: EntryId, note: Option<Note>) -> Option<Note> {
        let note =
            note.filter(|it| it.needs_policy() || it.failure.is_some() || it.place.is_some() || it.began_ms.is_some());
        let Tables { notes, index, .. } = self.tables_mut();
        let exists = note.is_some();
        let old = notes.set(id, note);
        if let Some(old) = &old {
            index.update(id, old, false);
        }
        if exists && let Some(note) = notes.items().get(&id) {
            index.update(id, note, true);
        }
        old
    }

    /// As [`Queue::set_note`] with a note that has no ordering key. The next entry with the previous key becomes ready.
    pub(super) fn replace_note(&mut self, id: EntryId, note: Option<Note>) -> Option<Note> {
        let old = self.set_note(id, note);
        if let Some(Note { replay: Some(Replay::Reached), key, place, .. }) = old {
            let partition = Partition::of(Class { key, place });
            self.set_waiting(id, Some(Waiting { partition, key, place, is_held: true }));
        }
        if let Some(Note { stage, key: Some(key), .. }) = old
            && stage != Stage::Held
        {
            self.pass_on_key(key);
        }
        old
    }

    /// Makes the turns follow the policy's limit of entries in flight for each tenant.
    pub(super) fn set_tenant_limit(&mut self, limit: Option<u64>) {
        let Tables { notes, index, .. } = self.tables_mut();
        let in_flight = notes.items().values().filter(|note| note.stage == Stage::Delivered);
        index.turns.set_in_flight_max(limit, in_flight.filter_map(|note| Some(note.place?.value)));
    }

    /// Removes the notes and the buckets. The waiting entries lose their keys and places.
    pub(super) fn forget_policy(&mut self) {
        for (&id, &waiting) in &self.unread().all_waiting().clone() {
            self.set_waiting(id, Some(Waiting { key: None, place: None, is_held: false, ..waiting }));
        }
        let ids: Vec<_> = self.notes().map(|(id, _)| *id).collect();
        ids.into_iter().for_each(|id| drop(self.set_note(id, None)));
        self.turns_mut().remove_buckets(|_| true);
        self.set_tenant_limit(None);
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(super) fn dirty_bytes(&self) -> u64 {
        self.0.as_ref().map_or(0, |it| it.notes.dirty_bytes() + it.index.turns.dirty_bytes() + it.unread.dirty_bytes())
    }

    /// Takes the changes since the last freeze. `group` is the group's incarnation.
    pub(super) fn freeze(&mut self, group: u64, frozen: &mut Piece) {
        if let Some(Tables { notes, unread, index }) = self.0.as_deref_mut() {
            notes.freeze(|id, note| frozen.set(NoteKey { group, id }, note));
            index.turns.freeze(group, frozen);
            unread.freeze(group, frozen);
        }
    }

    pub(super) fn all_rows(&self, group: u64, frozen: &mut Piece) {
        if let Some(Tables { notes, unread, index }) = self.0.as_deref() {
            notes.items().iter().for_each(|(&id, note)| frozen.put(NoteKey { group, id }, note.clone()));
            index.turns.all_rows(group, frozen);
            unread.all_rows(group, frozen);
        }
    }

    pub(super) fn restore_waiting(&mut self, id: EntryId, waiting: Waiting) {
        let Tables { unread, index, .. } = self.tables_mut();
        unread.restore_waiting(id, waiting, index);
    }

    pub(super) fn restore_note(&mut self, id: EntryId, note: Note) {
        let Tables { notes, index, .. } = self.tables_mut();
        index.update(id, &note, true);
        notes.restore(id, note);
    }
}
