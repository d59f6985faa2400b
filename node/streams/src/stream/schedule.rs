//! The entries of a stream that are appended later.
//!
//! Ids only increase, so such an entry cannot get its id before it is due. Until then a *ticket* identifies it. A ticket has the
//! form of an id: the time at which the entry is due, and its number among the scheduled entries of the stream.
//!
//! A name stands for one such entry, or for a [recurring](super::recurring) schedule, which has no ticket.

use minicbor::{Decode, Encode};
use xxhash_rust::xxh3::xxh3_64;

use super::recurring::{Recurring, is_far_ahead};
use super::tick_rates::TickRates;
use crate::encoding::codec;
use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::encoding::tracked::{RowValue, TrackedMap};
use crate::limits::{KEPT_ENTRY_BYTES, SCHEDULED_BYTES_MAX, TICK_OVERHEAD_BYTES};
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::names::ScheduleName;
use crate::types::refusal::Refusal;

row_kind! {
    16 "Scheduled" ScheduledKey { stream: u64, ticket: EntryId } => Fields, []
}

row_kind! {
    37 "NamedSchedule" NamedKey { stream: u64, name: ScheduleName } => Named, []
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) enum Named {
    /// The ticket of a scheduled entry.
    #[n(0)]
    Once(#[n(0)] EntryId),
    #[n(1)]
    Recurring(#[n(0)] Fields, #[n(1)] Box<Recurring>),
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Schedule {
    entries: TrackedMap<EntryId, Fields>,
    named: TrackedMap<ScheduleName, Named>,
    /// The names of the entries that have one.
    names: CowMap<EntryId, ScheduleName>,
    /// The recurring schedules that are not paused, by [`Recurring::due_ms`].
    by_due: CowSet<(u64, ScheduleName)>,
    /// The same by [`Recurring::moved_ms`].
    by_move: CowSet<(u64, ScheduleName)>,
    /// The same by [`Recurring::skipped_in_a_row`].
    by_skips: CowSet<(u64, ScheduleName)>,
    /// The size of the entries and the names, as [`SCHEDULED_BYTES_MAX`] counts it.
    bytes: u64,
    /// The sum of the ticks that the recurring schedules have skipped because the stream was full. It is not stored.
    skipped_full: u64,
    /// The same for the ticks that they have skipped to avoid an overlap.
    skipped_overlap: u64,
    /// The number of the last ticket. The stream's head row stores it.
    added: u64,
    /// The exclusive or of the [hashes](Named::declaration_hash) of the names.
    declarations_hash: u64,
    /// The sums of the [rates](Named::rate) of the names.
    rates: TickRates,
    /// If those have changed since [`Schedule::count_rates`]: what the key space has counted.
    counted_rates: Option<TickRates>,
}

impl RowValue for Fields {
    fn stored_bytes(&self) -> u64 {
        self.packed_len() as u64
    }
}

impl RowValue for Named {
    fn stored_bytes(&self) -> u64 {
        let Named::Recurring(fields, recurring) = self else { return 0 };
        let group_bytes = recurring.no_overlap.as_ref().map_or(0, |group| group.as_bytes().len());
        size(fields) + (recurring.recurrence.byte_len() + group_bytes) as u64
    }
}

impl Named {
    /// What it adds to the size of a schedule, besides the entry of a ticket.
    pub(crate) fn size(&self, name: &ScheduleName) -> u64 {
        KEPT_ENTRY_BYTES + name.as_bytes().len() as u64 + self.stored_bytes()
    }

    /// The user of a recurring schedule, and the bytes per second that it appends at most. A pause does not lower that, because a
    /// user could otherwise resume each of many schedules just for its tick.
    pub(crate) fn rate(&self, name: &ScheduleName) -> Option<(&str, u64)> {
        let Named::Recurring(fields, recurring) = self else { return None };
        let user = recurring.user.as_deref()?;
        let bytes = TICK_OVERHEAD_BYTES + (fields.byte_len() + name.as_bytes().len()) as u64;
        Some((user, (bytes * 1_000).div_ceil(recurring.recurrence.shortest_interval_ms().max(1))))
    }

    /// A hash of what clients have set for a recurring schedule; 0 for a ticket. The log contains it, so its inputs must not change.
    fn declaration_hash(&self, name: &ScheduleName) -> u64 {
        let Named::Recurring(fields, recurring) = self else { return 0 };
        xxh3_64(&codec::encode(&(name, fields, &recurring.recurrence, &recurring.no_overlap, recurring.is_paused)))
    }
}

/// What an entry adds to the size of a schedule.
pub(crate) fn size(fields: &Fields) -> u64 {
    KEPT_ENTRY_BYTES + fields.packed_len() as u64
}

impl Schedule {
    pub(crate) fn new(added: u64) -> Schedule {
        Schedule { added, ..Schedule::default() }
    }

    pub(crate) fn added(&self) -> u64 {
        self.added
    }

    /// It changes when a client changes a recurring schedule, and is 0 without any.
    pub(crate) fn declarations_hash(&self) -> u64 {
        self.declarations_hash
    }

    /// Makes the numbers of later tickets greater than `last`.
    pub(super) fn reserve_tickets(&mut self, last: u64) {
        self.added = self.added.max(last);
    }

    /// The sum of the [`size`] of the entries, and of the [size](Named::size) of the names.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn len(&self) -> u64 {
        self.entries.items().len() as u64
    }

    /// The entries from the ticket `start` on, in the order in which they are due.
    pub(crate) fn iter_from(&self, start: EntryId) -> impl Iterator<Item = (EntryId, &Fields)> {
        self.entries.items().range(start..).map(|(ticket, fields)| (*ticket, fields))
    }

    pub(crate) fn get(&self, ticket: EntryId) -> Option<&Fields> {
        self.entries.items().get(&ticket)
    }

    pub(crate) fn first(&self) -> Option<(EntryId, &Fields)> {
        self.entries.items().first_key_value().map(|(ticket, fields)| (*ticket, fields))
    }

    /// When the first entry or recurring schedule is due, in milliseconds since the Unix epoch.
    pub(crate) fn first_due_ms(&self) -> Option<u64> {
        let recurring_ms = self.by_due.first().map(|(due_ms, _)| *due_ms);
        self.first().map(|(ticket, _)| ticket.ms).into_iter().chain(recurring_ms).min()
    }

    /// The first time after `unix_ms` at which something becomes due. Entries that are due already delay the later ones.
    pub(crate) fn next_due_ms(&self, unix_ms: u64) -> Option<u64> {
        let later = (unix_ms.saturating_add(1), ScheduleName::EMPTY);
        let recurring_ms = self.by_due.ceiling(&later).map(|(due_ms, _)| *due_ms);
        self.first().map(|(ticket, _)| ticket.ms).filter(|ms| unix_ms < *ms).into_iter().chain(recurring_ms).min()
    }

    /// A running schedule that has moved by a clock that was far ahead of `unix_ms`. It needs a restart at once.
    pub(crate) fn first_ahead(&self, unix_ms: u64) -> Option<&ScheduleName> {
        self.by_move.last().filter(|(moved_ms, _)| is_far_ahead(*moved_ms, unix_ms)).map(|(_, name)| name)
    }

    /// Lets [`Schedule::first_ahead`] find the schedules that a wrong clock has stopped before their moves were recorded.
    pub(crate) fn date_moves_by_last_ticks(&mut self) {
        for (name, named) in &self.named().clone() {
            if let Named::Recurring(fields, recurring) = named {
                let moved_ms = recurring.last.map(|last| last.planned_ms);
                let dated = Recurring { moved_ms, ..Recurring::clone(recurring) };
                self.set_named(name, Some(Named::Recurring(fields.clone(), Box::new(dated))));
            }
        }
    }

    /// The running schedules that have skipped their last ticks, with the number of those, the greatest first.
    pub(crate) fn skipping(&self) -> impl Iterator<Item = (&ScheduleName, &Recurring, u64)> {
        self.by_skips.iter().rev().filter_map(|(ticks, name)| Some((name, self.recurring(name)?.1, *ticks)))
    }

    /// Refuses a change that adds `added` bytes and removes `removed` bytes, if the schedule would be too large afterwards.
    pub(crate) fn check_space(&self, added: u64, removed: u64) -> Result<(), Refusal> {
        Refusal::check_limit("scheduled bytes", self.bytes + added - removed, SCHEDULED_BYTES_MAX)
    }

    /// Adds an entry and returns its ticket, whose number is greater than `after`.
    pub(crate) fn add(&mut self, due_ms: u64, fields: &Fields, after: u64) -> EntryId {
        self.added = self.added.max(after) + 1;
        let ticket = EntryId::new(due_ms, self.added);
        self.set(ticket, Some(fields.clone()));
        ticket
    }

    /// Sets or removes an entry, and returns the previous one. That loses its name.
    pub(crate) fn set(&mut self, ticket: EntryId, fields: Option<Fields>) -> Option<Fields> {
        if let Some(name) = self.name_of(ticket).cloned() {
            self.set_named(&name, None);
        }
        self.bytes += fields.as_ref().map_or(0, size);
        let old = self.entries.set(ticket, fields);
        self.bytes -= old.as_ref().map_or(0, size);
        let is_empty = self.entries.items().is_empty() && self.named.items().is_empty();
        debug_assert_eq!(self.bytes == 0, is_empty, "the size of the schedule is wrong");
        old
    }

    pub(crate) fn named(&self) -> &CowMap<ScheduleName, Named> {
        self.named.items()
    }

    pub(crate) fn name_of(&self, ticket: EntryId) -> Option<&ScheduleName> {
        self.names.get(&ticket)
    }

    pub(crate) fn recurring(&self, name: &ScheduleName) -> Option<(&Fields, &Recurring)> {
        match self.named().get(name)? {
            Named::Once(_) => None,
            Named::Recurring(fields, recurring) => Some((fields, recurring)),
        }
    }

    /// The recurring schedules that are due at this time in milliseconds since the Unix epoch, the earliest first.
    pub(crate) fn due_at(&self, unix_ms: u64) -> impl Iterator<Item = (&ScheduleName, &Recurring)> {
        let due = self.by_due.iter().take_while(move |(due_ms, _)| *due_ms <= unix_ms);
        due.filter_map(|(_, name)| Some((name, self.recurring(name)?.1)))
    }

    /// The ticks that were skipped for a full stream, and those that were skipped to avoid an overlap.
    pub(crate) fn skipped_ticks(&self) -> (u64, u64) {
        (self.skipped_full, self.skipped_overlap)
    }

    /// The bytes that [`Schedule::remove_named`] frees.
    pub(crate) fn size_of_named(&self, name: &ScheduleName) -> u64 {
        match self.named().get(name) {
            Some(named @ Named::Once(ticket)) => named.size(name) + self.get(*ticket).map_or(0, size),
            named => named.map_or(0, |named| named.size(name)),
        }
    }

    /// Pauses all recurring schedules.
    pub(crate) fn pause_all(&mut self) {
        while let Some((_, name)) = self.by_due.first().cloned()
            && let Some((fields, recurring)) = self.recurring(&name)
        {
            let paused = Recurring { is_paused: true, ..recurring.clone() };
            self.set_named(&name, Some(Named::Recurring(fields.clone(), Box::new(paused))));
        }
    }

    /// Removes the entries and the recurring schedules with such fields, and returns their number.
    pub(crate) fn remove_where(&mut self, is_wanted: impl Fn(&Fields) -> bool) -> u64 {
        let entries = self.iter_from(EntryId::MIN).filter(|(_, fields)| is_wanted(fields));
        let tickets: Vec<_> = entries.map(|(ticket, _)| ticket).collect();
        let recurring =
            self.named().iter().filter(|(_, it)| matches!(it, Named::Recurring(fields, _) if is_wanted(fields)));
        let names: Vec<_> = recurring.map(|(name, _)| name.clone()).collect();
        for ticket in &tickets {
            self.set(*ticket, None);
        }
        names.iter().for_each(|name| self.remove_named(name));
        (tickets.len() + names.len()) as u64
    }

    /// Removes a name together with its entry.
    pub(crate) fn remove_named(&mut self, name: &ScheduleName) {
        if let Some(Named::Once(ticket)) = self.set_named(name, None) {
            self.set(ticket, None);
        }
    }

    /// Sets or removes what a name stands for, and returns the previous value. The entry of a ticket stays.
    pub(crate) fn set_named(&mut self, name: &ScheduleName, named: Option<Named>) -> Option<Named> {
        let old = self.named.set(name.clone(), named.clone());
        self.replace_rate(old.as_ref().and_then(|it| it.rate(name)), named.as_ref().and_then(|it| it.rate(name)));
        if let Some(old) = &old {
            self.bytes -= old.size(name);
            self.declarations_hash ^= old.declaration_hash(name);
            match old {
                Named::Once(ticket) => _ = self.names.remove(ticket),
                Named::Recurring(_, recurring) => {
                    for (index, key) in self.indexes(name, recurring) {
                        _ = index.remove(&key);
                    }
                    self.skipped_full = self.skipped_full.saturating_sub(recurring.counters.skipped_full);
                    self.skipped_overlap = self.skipped_overlap.saturating_sub(recurring.counters.skipped_overlap);
                }
            }
        }
        if let Some(named) = &named {
            self.index_named(name, named);
        }
        old
    }

    fn replace_rate(&mut self, old: Option<(&str, u64)>, new: Option<(&str, u64)>) {
        if old == new {
            return;
        }
        self.counted_rates.get_or_insert_with(|| self.rates.clone());
        if let Some((user, rate)) = old {
            self.rates.subtract(user, rate);
        }
        if let Some((user, rate)) = new {
            self.rates.add(user, rate);
        }
    }

    /// Updates the sums of all streams after a change.
    pub(crate) fn count_rates(&mut self, sums: &mut TickRates) {
        if let Some(counted) = self.counted_rates.take() {
            counted.iter().for_each(|(user, rate)| sums.subtract(user, rate));
            self.rates.iter().for_each(|(user, rate)| sums.add(user, rate));
        }
    }

    /// Updates those sums when the stream is deleted.
    pub(crate) fn uncount_rates(&self, sums: &mut TickRates) {
        let counted = self.counted_rates.as_ref().unwrap_or(&self.rates);
        counted.iter().for_each(|(user, rate)| sums.subtract(user, rate));
    }

    /// The indexes that have a running schedule, each with its key there.
    fn indexes(
        &mut self,
        name: &ScheduleName,
        recurring: &Recurring,
    ) -> impl Iterator<Item = (&mut CowSet<(u64, ScheduleName)>, (u64, ScheduleName))> {
        let numbers = [Some(recurring.due_ms), recurring.moved_ms, recurring.skipped_in_a_row];
        let indexes = [&mut self.by_due, &mut self.by_move, &mut self.by_skips].into_iter().zip(numbers);
        indexes.filter_map(|(index, number)| Some((index, (number?, name.clone()))))
    }

    fn index_named(&mut self, name: &ScheduleName, named: &Named) {
        self.bytes += named.size(name);
        self.declarations_hash ^= named.declaration_hash(name);
        match named {
            Named::Once(ticket) => _ = self.names.insert(*ticket, name.clone()),
            Named::Recurring(_, recurring) => {
                if !recurring.is_paused {
                    for (index, key) in self.indexes(name, recurring) {
                        _ = index.insert(key);
                    }
                }
                self.skipped_full = self.skipped_full.saturating_add(recurring.counters.skipped_full);
                self.skipped_overlap = self.skipped_overlap.saturating_add(recurring.counters.skipped_overlap);
            }
        }
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(super) fn dirty_bytes(&self) -> u64 {
        self.entries.dirty_bytes() + self.named.dirty_bytes()
    }

    /// Takes the changes since the last freeze. `stream` is the stream's incarnation.
    pub(super) fn freeze(&mut self, stream: u64, frozen: &mut Piece) {
        self.entries.freeze(|ticket, fields| frozen.set(ScheduledKey { stream, ticket }, fields));
        self.named.freeze(|name, named| frozen.set(NamedKey { stream, name }, named));
    }

    pub(super) fn all_rows(&self, stream: u64, frozen: &mut Piece) {
        self.iter_from(EntryId::MIN)
            .for_each(|(ticket, fields)| frozen.put(ScheduledKey { stream, ticket }, fields.clone()));
        self.named()
            .iter()
            .for_each(|(name, named)| frozen.put(NamedKey { stream, name: name.clone() }, named.clone()));
    }

    /// Returns false if `named` has the ticket of an entry that is missing or has a name.
    pub(crate) fn may_name(&self, named: &Named) -> bool {
        let Named::Once(ticket) = named else { return true };
        self.get(*ticket).is_some() && self.name_of(*ticket).is_none()
    }

    /// Adds a name from its row.
    pub(crate) fn restore_named(&mut self, name: ScheduleName, named: Named) {
        self.replace_rate(None, named.rate(&name));
        self.index_named(&name, &named);
        self.named.restore(name, named);
    }

    /// Adds an entry from its row.
    pub(crate) fn restore(&mut self, ticket: EntryId, fields: Fields) {
        self.bytes += size(&fields);
        self.entries.restore(ticket, fields);
    }
}
