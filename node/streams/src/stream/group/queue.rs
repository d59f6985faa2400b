//! What a group with a policy knows about its pending entries, besides the list of pending entries itself.
//!
//! An entry that waits for another delivery is pending without a consumer, like one that XNACK has released. Its [`Note`] says what it
//! waits for. A delivered entry has a note only if it has an ordering key or a place, has failed before, has a copy, or was extended.
//! The indexes are derived from the notes, and from the [`Unread`] entries that wait for their first delivery.

use minicbor::{Decode, Encode};

use super::flow::state::Flow;
use super::flow::turns::{Place, Turns};
use super::policy::{Class, Policy, PolicyCounters};
use super::unread::{Partition, Unread, Waiting};
use crate::encoding::codec;
use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::encoding::tracked::{RowValue, TrackedMap};
use crate::limits::KEPT_ENTRY_BYTES;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::names::ConsumerName;

/// Limits the search for the entry that a held one waits for.
const REDRIVEN_SCAN_MAX: usize = 1_000;
/// The approximate size of a stored note besides its texts and fields.
const NOTE_BYTES: u64 = 24;
/// The approximate size of the place in a note, and of the record of a partition's deferred entries.
const PLACE_BYTES: u64 = 32;

row_kind! {
    14 "Policy" PolicyKey { group: u64 } => PolicyRow,
    [
        "policy", "policy.lease_ms", "policy.backoff", "policy.max_deliveries", "policy.dead_letter_stream", "policy.ordering_key",
        "policy.max_in_flight", "policy.max_in_flight_per_consumer", "policy.jitter_percent", "policy.circuit_breaker",
        "policy.filter", "policy.rate_limit", "policy.priority_field", "policy.fairness_field", "policy.lookahead",
        "policy.max_in_flight_per_tenant", "policy.max_wait_ms", "policy.deadline_field",
        "counters", "counters.failed", "counters.leases_expired", "counters.dead_lettered", "counters.redriven",
        "counters.filtered", "counters.expired", "flow", "flow.circuit", "flow.bucket", "flow.last_value", "flow.deferred", "flow.new_values",
        "flow.had_extra_turn", "flow.deleted_consumers", "flow.reclassify_after", "flow.leases_last_until_ms",
    ]
}

row_kind! {
    15 "Note" NoteKey { group: u64, id: EntryId } => Note,
    [
        "stage", "key", "failure", "failure.consumer", "failure.reason", "failure.deliveries", "failure.is_repeated_loss",
        "failure.is_claim", "copy", "place", "is_kept", "began_ms", "replay",
    ]
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct PolicyRow {
    #[n(0)]
    pub(crate) policy: Policy,
    #[n(1)]
    pub(crate) counters: PolicyCounters,
    /// `None` until it is needed, so that the row of an earlier version stays as it is.
    #[n(2)]
    pub(super) flow: Option<Flow>,
}

#[derive(Debug, Clone, Default, Encode, Decode)]
pub(crate) struct Note {
    #[n(0)]
    pub(crate) stage: Stage,
    /// See [`Class::key`].
    #[n(1)]
    pub(crate) key: Option<u64>,
    /// Why the last delivery failed; `None` if none has. It stays during the next delivery, for explanations.
    #[n(2)]
    pub(crate) failure: Option<Box<Failure>>,
    /// The fields of a redriven or trimmed entry. The stream may not have them, and the dead letter is deleted.
    #[n(3)]
    pub(crate) copy: Option<Fields>,
    /// With a place, the entry waits for its turn whenever it is ready.
    #[n(4)]
    pub(crate) place: Option<Place>,
    /// The copy was made by a trim.
    #[n(5)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(crate) is_kept: bool,
    /// When the present delivery began, in milliseconds of the state's clock, if its lease was extended.
    #[n(6)]
    pub(crate) began_ms: Option<u64>,
    #[n(7)]
    pub(crate) replay: Option<Replay>,
}

/// The group was [moved back](super::pending::replay) before an entry that is in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum Replay {
    /// The entry is after the position, or deferred.
    #[n(0)]
    Ahead,
    /// It waits as soon as its delivery ends.
    #[n(1)]
    Reached,
}

/// Of the pending entries with one ordering key, exactly one is not [`Stage::Held`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Stage {
    /// A consumer has the entry.
    #[default]
    #[n(0)]
    Delivered,
    /// The next reader gets it.
    #[n(1)]
    Ready,
    /// It becomes ready at this time, in milliseconds of the state's clock.
    #[n(2)]
    Backoff(#[n(0)] u64),
    /// It waits until the entries before it with the same ordering key are no longer pending.
    #[n(3)]
    Held,
    /// It waits for its append to the dead-letter stream.
    #[n(4)]
    Dead,
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct Failure {
    /// The last consumer, if the entry had one.
    #[n(0)]
    pub(crate) consumer: Option<ConsumerName>,
    #[n(1)]
    pub(crate) reason: String,
    /// The delivery count before the failure. XNACK can overwrite that of the pending entry.
    #[n(2)]
    pub(crate) deliveries: u64,
    /// Neither this failure nor the one before it was reported by its consumer.
    #[n(3)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(crate) is_repeated_loss: bool,
    /// A claim has ended the delivery. A consumer could give the same reason.
    #[n(4)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(crate) is_claim: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Queue {
    /// `None`: the policy was removed, and there are no notes.
    row: Option<PolicyRow>,
    dirty_row: bool,
    notes: TrackedMap<EntryId, Note>,
    pub(super) unread: Unread,
    pub(crate) index: Index,
}

/// The entries by their stages and keys.
#[derive(Debug, Clone, Default)]
pub(crate) struct Index {
    /// The ready entries without a place.
    pub(crate) ready: CowSet<EntryId>,
    /// Those with a place.
    pub(crate) turns: Turns,
    /// The number of pending entries that are held or wait for their turn, by partition. Only the rules of 0.4.0 use it.
    waiting: CowMap<u64, u64>,
    pub(crate) backoff: CowSet<(u64, EntryId)>,
    pub(crate) dead: CowSet<EntryId>,
    /// The deliveries whose leases were extended, by [`Note::began_ms`].
    pub(super) extended: CowSet<(u64, EntryId)>,
    /// The entries with a [`Replay`].
    pub(super) replays: CowSet<EntryId>,
    /// The number of held entries.
    pub(crate) held: u64,
    /// The number of entries whose notes need a policy.
    dependent: u64,
    /// See [`Note::is_undelivered`].
    pub(crate) undelivered: u64,
    by_key: CowSet<(u64, EntryId)>,
    /// The size of the copies, as [`REDRIVEN_BYTES_MAX`](crate::limits::REDRIVEN_BYTES_MAX) counts it.
    pub(crate) copied_bytes: u64,
    /// The size of the texts of the failures.
    pub(super) failure_bytes: u64,
}

/// Adds a number to a total, or subtracts it.
fn count(total: &mut u64, number: u64, is_added: bool) {
    *total = if is_added { *total + number } else { *total - number };
}

impl Index {
    /// Adds an entry to the indexes of stages and keys, or removes it.
    fn update_stage(&mut self, id: EntryId, stage: Stage, Class { key, place }: Class, is_added: bool) {
        fn update<T: Ord + Clone>(set: &mut CowSet<T>, item: T, is_added: bool) {
            _ = if is_added { set.insert(item) } else { set.remove(&item) };
        }
        match (stage, place) {
            (Stage::Delivered, None) => {}
            (Stage::Delivered, Some(place)) => self.turns.count_in_flight(place.value, is_added),
            (Stage::Ready, None) => update(&mut self.ready, id, is_added),
            (Stage::Ready, Some(place)) => self.turns.update(id, place, is_added),
            (Stage::Backoff(until_ms), _) => update(&mut self.backoff, (until_ms, id), is_added),
            (Stage::Held, _) => count(&mut self.held, 1, is_added),
            (Stage::Dead, _) => update(&mut self.dead, id, is_added),
        }
        if let Some(key) = key {
            update(&mut self.by_key, (key, id), is_added);
        }
    }

    fn update_waiting(&mut self, id: EntryId, Waiting { key, place, is_held, .. }: Waiting, is_added: bool) {
        self.update_stage(id, if is_held { Stage::Held } else { Stage::Ready }, Class { key, place }, is_added);
    }

    /// Adds a note to the indexes, or removes it.
    fn update(&mut self, id: EntryId, note: &Note, is_added: bool) {
        let add = |total: &mut u64, number: u64| count(total, number, is_added);
        self.update_stage(id, note.stage, note.class(), is_added);
        if matches!((note.stage, note.place), (Stage::Held, _) | (Stage::Ready, Some(_)))
            && let Some(partition) = note.class().partition()
        {
            match self.waiting.get_mut(&partition) {
                Some(1) if !is_added => _ = self.waiting.remove(&partition),
                Some(waiting) => add(waiting, 1),
                None => _ = self.waiting.insert(partition, 1),
            }
        }
        if let Some(began_ms) = note.began_ms {
            _ = if is_added { self.extended.insert((began_ms, id)) } else { self.extended.remove(&(began_ms, id)) };
        }
        if note.replay.is_some() {
            _ = if is_added { self.replays.insert(id) } else { self.replays.remove(&id) };
        }
        add(&mut self.undelivered, note.is_undelivered().into());
        add(&mut self.dependent, note.needs_policy().into());
        add(&mut self.copied_bytes, note.copied_bytes());
        add(&mut self.failure_bytes, note.failure_bytes());
    }

    pub(super) fn waiting_in(&self, partition: u64) -> u64 {
        self.waiting.get(&partition).copied().unwrap_or(0)
    }

    /// The smallest pending or waiting id with this ordering key.
    pub(crate) fn first_with_key(&self, key: u64) -> Option<EntryId> {
        self.by_key.range((key, EntryId::MIN)..=(key, EntryId::MAX)).next().map(|(_, id)| *id)
    }
}

impl Note {
    pub(crate) fn class(&self) -> Class {
        Class { key: self.key, place: self.place }
    }

    /// Returns true if the rules before 0.5.0 have made the entry pending ahead of its first delivery.
    pub(crate) fn is_undelivered(&self) -> bool {
        matches!(self.stage, Stage::Ready | Stage::Held)
            && (self.failure.is_none() && self.copy.is_none())
            && (self.key.is_some() || self.place.is_some())
    }

    /// Returns false if the note only records an earlier failure, a place or an extension.
    fn needs_policy(&self) -> bool {
        self.stage != Stage::Delivered || self.key.is_some() || self.copy.is_some()
    }

    fn failure_bytes(&self) -> u64 {
        let of_failure = |it: &Failure| it.reason.len() + it.consumer.as_ref().map_or(0, |name| name.as_bytes().len());
        self.failure.as_deref().map_or(0, of_failure) as u64
    }

    fn copied_bytes(&self) -> u64 {
        self.copy.as_ref().map_or(0, |fields| KEPT_ENTRY_BYTES + fields.packed_len() as u64)
    }
}

impl RowValue for Note {
    fn stored_bytes(&self) -> u64 {
        NOTE_BYTES
            + self.place.map_or(0, |_| PLACE_BYTES)
            + self.failure_bytes()
            + self.copy.as_ref().map_or(0, Fields::stored_bytes)
    }
}

impl Queue {
    /// The approximate size of the rows that the next freeze takes.
    pub(super) fn dirty_bytes(&self) -> u64 {
        let policy = self.row.as_ref().map_or(0, |row| row.policy.byte_len() as u64);
        let flow = self.flow().map_or(0, |flow| PLACE_BYTES * (1 + flow.deferred.len() as u64));
        let row = if self.dirty_row { policy + flow } else { 0 };
        row + self.notes.dirty_bytes() + self.index.turns.dirty_bytes() + self.unread.dirty_bytes()
    }

    pub(crate) fn row(&self) -> Option<&PolicyRow> {
        self.row.as_ref()
    }

    pub(super) fn row_mut(&mut self) -> &mut Option<PolicyRow> {
        self.dirty_row = true;
        &mut self.row
    }

    pub(super) fn flow(&self) -> Option<&Flow> {
        self.row.as_ref()?.flow.as_ref()
    }

    /// `None` without a policy.
    pub(super) fn flow_mut(&mut self) -> Option<&mut Flow> {
        Some(self.row_mut().as_mut()?.flow.get_or_insert_default())
    }

    /// Counts deliveries of a value, if the policy has a rate limit for each value.
    pub(super) fn spend_on_value(&mut self, value: u64, deliveries: u64, now_ms: u64) {
        let limit = self.row.as_ref().and_then(|row| row.policy.rate_limit.as_ref());
        if let Some(limit) = limit.filter(|limit| limit.field.is_some()) {
            self.index.turns.spend(limit, value, deliveries, now_ms);
        }
    }

    /// Returns true if a pending entry waits, or has an ordering key or a copy.
    pub(crate) fn has_dependent_notes(&self) -> bool {
        0 < self.index.dependent
    }

    /// Makes the turns follow the policy's limit of entries in flight for each tenant.
    pub(super) fn update_tenant_limit(&mut self) {
        let limit = self.row.as_ref().and_then(|row| row.policy.max_in_flight_per_tenant);
        let in_flight = self.notes.items().values().filter(|note| note.stage == Stage::Delivered);
        self.index.turns.set_in_flight_max(limit, in_flight.filter_map(|note| Some(note.place?.value)));
    }

    /// Removes the policy and the notes. The waiting entries lose their keys and places.
    pub(super) fn remove_policy(&mut self) {
        for (&id, &waiting) in &self.unread.waiting().clone() {
            self.set_waiting(id, Some(Waiting { key: None, place: None, is_held: false, ..waiting }));
        }
        let ids: Vec<_> = self.notes().map(|(id, _)| *id).collect();
        ids.into_iter().for_each(|id| drop(self.set_note(id, None)));
        self.clear_buckets();
        *self.row_mut() = None;
        self.update_tenant_limit();
    }

    pub(super) fn count(&mut self, counter: impl FnOnce(&mut PolicyCounters) -> &mut u64) {
        if let Some(row) = self.row_mut() {
            *counter(&mut row.counters) += 1;
        }
    }

    pub(crate) fn note(&self, id: EntryId) -> Option<&Note> {
        self.notes.items().get(&id)
    }

    pub(crate) fn notes(&self) -> impl Iterator<Item = (&EntryId, &Note)> {
        self.notes.items().iter()
    }

    /// The entry with this ordering key that is not held. Few entries can have smaller ids, such as redriven ones.
    pub(crate) fn in_progress_with_key(&self, key: u64) -> Option<EntryId> {
        let ids = self.index.by_key.range((key, EntryId::MIN)..=(key, EntryId::MAX)).map(|(_, id)| *id);
        ids.take(REDRIVEN_SCAN_MAX).find(|id| self.stage(*id).is_some_and(|(stage, _)| stage != Stage::Held))
    }

    /// The stage and the class of an entry that waits or has a note.
    pub(crate) fn stage(&self, id: EntryId) -> Option<(Stage, Class)> {
        match self.unread.waiting().get(&id) {
            Some(&Waiting { key, place, is_held, .. }) => {
                Some((if is_held { Stage::Held } else { Stage::Ready }, Class { key, place }))
            }
            None => self.note(id).map(|note| (note.stage, note.class())),
        }
    }

    /// Sets or removes a waiting entry, and returns the previous one.
    pub(super) fn set_waiting(&mut self, id: EntryId, waiting: Option<Waiting>) -> Option<Waiting> {
        let old = self.unread.set_waiting(id, waiting);
        old.into_iter().for_each(|old| self.index.update_waiting(id, old, false));
        waiting.into_iter().for_each(|new| self.index.update_waiting(id, new, true));
        old
    }

    /// Makes the first entry with an ordering key ready, after the one in progress has left.
    pub(super) fn pass_on_key(&mut self, key: u64) {
        let Some(next) = self.index.first_with_key(key) else { return };
        match self.unread.waiting().get(&next) {
            Some(&waiting) => _ = self.set_waiting(next, Some(Waiting { is_held: false, ..waiting })),
            None => self.set_stage(next, Stage::Ready),
        }
    }

    /// Holds a ready entry, unless it has had a delivery since its append or its redrive. Returns true if it does.
    pub(super) fn hold_if_undelivered(&mut self, id: EntryId) -> bool {
        if let Some(&waiting) = self.unread.waiting().get(&id) {
            self.set_waiting(id, Some(Waiting { is_held: true, ..waiting }));
            return !waiting.is_held;
        }
        let is_undelivered = self.note(id).is_some_and(|note| note.stage == Stage::Ready && note.failure.is_none());
        if is_undelivered {
            self.set_stage(id, Stage::Held);
        }
        is_undelivered
    }

    /// Sets or removes the note of an entry, and returns the previous one. A note without information is not kept.
    pub(super) fn set_note(&mut self, id: EntryId, note: Option<Note>) -> Option<Note> {
        let note =
            note.filter(|it| it.needs_policy() || it.failure.is_some() || it.place.is_some() || it.began_ms.is_some());
        let exists = note.is_some();
        let old = self.notes.set(id, note);
        if let Some(old) = &old {
            self.index.update(id, old, false);
        }
        if exists && let Some(note) = self.notes.items().get(&id) {
            self.index.update(id, note, true);
        }
        old
    }

    /// Gives a waiting entry the note of a delivered one.
    pub(super) fn take_waiting(&mut self, id: EntryId) {
        if let Some(Waiting { key, place, .. }) = self.set_waiting(id, None)
            && (key.is_some() || place.is_some())
        {
            let note = Note { key, place, ..Note::default() };
            self.index.update(id, &note, true);
            let old = self.notes.set(id, Some(note));
            debug_assert!(old.is_none(), "{id} was both waiting and pending");
        }
    }

    /// Moves an entry to another stage.
    pub(super) fn set_stage(&mut self, id: EntryId, stage: Stage) {
        let mut note = self.note(id).cloned().unwrap_or_default();
        note.stage = stage;
        self.set_note(id, Some(note));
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

    /// Removes the note of an entry that is no longer pending. Unless it is a dead letter, that counts as a success.
    pub(super) fn remove(&mut self, id: EntryId) {
        let old = self.replace_note(id, None);
        if old.is_none_or(|note| note.stage != Stage::Dead) {
            self.close_circuit();
        }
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

    /// Takes the changes since the last freeze. `group` is the group's incarnation.
    pub(super) fn freeze(&mut self, group: u64, frozen: &mut Piece) {
        if std::mem::take(&mut self.dirty_row) {
            frozen.set(PolicyKey { group }, self.row.clone());
        }
        self.notes.freeze(|id, note| frozen.set(NoteKey { group, id }, note));
        self.index.turns.freeze(group, frozen);
        self.unread.freeze(group, frozen);
    }

    pub(super) fn all_rows(&self, group: u64, frozen: &mut Piece) {
        if let Some(row) = &self.row {
            frozen.put(PolicyKey { group }, row.clone());
        }
        self.notes().for_each(|(&id, note)| frozen.put(NoteKey { group, id }, note.clone()));
        self.index.turns.all_rows(group, frozen);
        self.unread.all_rows(group, frozen);
    }

    pub(super) fn restore(row: PolicyRow) -> Queue {
        let mut queue = Queue { row: Some(row), ..Queue::default() };
        queue.update_tenant_limit();
        queue
    }

    pub(super) fn restore_waiting(&mut self, id: EntryId, waiting: Waiting) {
        self.index.update_waiting(id, waiting, true);
        self.unread.restore_waiting(id, waiting);
    }

    pub(super) fn restore_note(&mut self, id: EntryId, note: Note) {
        self.index.update(id, &note, true);
        self.notes.restore(id, note);
    }
}
