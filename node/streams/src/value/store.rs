//! The values of all databases, with their expiry and checkpoints.
//!
//! # The upgrade
//!
//! Version 0.4.0 has higher limits and other [rows](super::rows) than 0.3.0, and some of its commands choose other elements. A log
//! must be applied as it was written, so the values follow the rules of 0.3.0 until a command sets the [`ClusterLimits`]. The
//! leader proposes it when all members can apply it. From then on, a large collection gets an incarnation when it is stored under
//! a key, or when it is changed and is small enough to be written again.

use std::num::NonZeroU64;
use std::sync::Arc;

use ecow::EcoVec;

use super::collection::{Collection, Edits};
use super::database::{Database, Name};
use super::pages::DirtyPages;
use super::record::{Record, Value};
use super::rows::{ChangedCollections, FIRST_INCARNATION, ValueKey, ValuesKey, ValuesRow};
use crate::encoding::freeze::{Deferred, Piece, Rows};
use crate::encoding::row::RowKind;
use crate::limits::{DATABASES, EXPIRY_INTERVAL_MS, VALUE_MEMORY_BYTES_DEFAULT};
use crate::quotas::{Position, Quotas};
use crate::timers::{Timer, Timers, updated_tick};
use crate::types::blob::Blob;
use crate::types::cluster_limits::{ClusterLimit, ClusterLimits};
use crate::types::cow_map::CowMap;
use crate::types::events::KeyspaceEvents;
use crate::types::names::{ALL_DATABASES, DEADLINES_DB, Key, SUBSCRIBERS_DB};
use crate::types::quota::QuotaUsage;
use crate::types::value_type::ValueType;

/// A larger collection of 0.3.0 keeps its rows when it is changed, because writing it again would delay all writes.
const CONVERTED_BYTES_MAX: u64 = 16 << 20;
/// The approximate size of the rows that mark a flushed database as garbage.
const GARBAGE_BYTES: u64 = 32;

/// What has expired and is not deleted yet.
pub(crate) enum Expired {
    Key(Key),
    /// Fields of the hash with this key.
    Fields(Key),
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Values {
    /// By number, up to the last one that was used. So streams alone pay nothing for values.
    databases: EcoVec<Database>,
    /// See [`Values::memory_bytes_max`]. `None`: the default.
    pub(crate) configured_bytes_max: Option<u64>,
    /// `None` under the rules of 0.3.0.
    limits: Option<ClusterLimits>,
    /// It is stored with the limits, so it is the default under the rules of 0.3.0.
    events: KeyspaceEvents,
    /// They cover the streams too. They are here, because commands change the values without the key space.
    pub(crate) quotas: Quotas,
    /// How many incarnations were given.
    incarnations: u64,
    /// The row of the limits and incarnations has changed since the last freeze.
    is_row_dirty: bool,
    /// The databases that were flushed since the last freeze, and whether garbage collection deletes their rows.
    flushed: CowMap<usize, (Database, bool)>,
    /// The number of freezes that have begun.
    freezes: u64,
    /// This clone is never stored, so it need not list its changed keys.
    pub(crate) is_temporary: bool,
    /// The approximate size of the rows that delete the databases in `flushed`.
    flush_bytes: u64,
    /// The memory of those databases.
    flushed_memory_bytes: u64,
    /// The part of that memory which counts as dirty.
    flushed_dirty_bytes: u64,
    /// Grows with each change of a value. Only its growth within one command is equal on all replicas.
    changes: u64,
    /// No key expires earlier. It may be too early while a log entry is applied.
    first_expiry_ms: Option<u64>,
    /// The first expiry or the counting of quotas may have changed since the timers were set.
    is_timer_outdated: bool,
    timer_ms: Option<u64>,
}

impl Values {
    pub(super) fn database(&self, db: u8) -> Option<&Database> {
        self.databases.get(usize::from(db))
    }

    fn database_mut(&mut self, db: u8) -> &mut Database {
        while self.databases.len() <= usize::from(db) {
            self.databases.push(Database::new(self.databases.len() as u8));
        }
        &mut self.databases.make_mut()[usize::from(db)]
    }

    /// Returns true if no value was ever set.
    #[inline]
    pub(crate) fn is_unused(&self) -> bool {
        self.databases.is_empty()
    }

    pub(crate) fn get(&self, key: &Key) -> Option<&Record> {
        self.database(key.db()).filter(|it| !it.records.is_empty())?.records.get(&Name::new(key.as_bytes()))
    }

    /// The number of keys in a database.
    pub(crate) fn count(&self, db: u8) -> usize {
        self.database(db).map_or(0, |database| database.records.len())
    }

    /// The number of keys in a database that expire, and the sum of their expiries.
    pub(crate) fn expiries(&self, db: u8) -> (usize, u128) {
        self.database(db).map_or((0, 0), |database| (database.expiries.len(), database.expiry_sum_ms))
    }

    /// The keys of a database from a cursor on, each with its own cursor.
    pub(crate) fn scan(&self, db: u8, cursor: u64) -> impl Iterator<Item = (u64, &Blob, &Record)> {
        let from = Name { cursor, bytes: Blob::from("") };
        let records = self.database(db).map(|database| database.records.range(from..));
        records.into_iter().flatten().map(|(name, record)| (name.cursor, &name.bytes, record))
    }

    /// The approximate memory of all values in bytes. The numbers of subscribers have limits of their own, and do not count.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.databases.iter().filter(|it| it.number != SUBSCRIBERS_DB).map(|it| it.memory_bytes).sum()
    }

    /// The memory in bytes above which commands that add values are refused. 0: no limit.
    pub(crate) fn memory_bytes_max(&self) -> u64 {
        self.configured_bytes_max.unwrap_or(VALUE_MEMORY_BYTES_DEFAULT)
    }

    /// `None` under the rules of 0.3.0.
    #[inline]
    pub(crate) fn limits(&self) -> Option<&ClusterLimits> {
        self.limits.as_ref()
    }

    /// Changes limits. The first call switches to the rules of 0.4.0, and gives the other limits their defaults.
    pub(crate) fn set_limits(&mut self, changes: &[(ClusterLimit, u64)]) {
        self.limits = Some(self.limits.unwrap_or(ClusterLimits::DEFAULT).with(changes));
        self.is_row_dirty = true;
        self.changes += 1;
    }

    #[inline]
    pub(crate) fn events(&self) -> KeyspaceEvents {
        self.events
    }

    /// Selects the keyspace notifications. It also switches to the rules of 0.4.0.
    pub(crate) fn set_events(&mut self, events: KeyspaceEvents) {
        self.events = events;
        self.set_limits(&[]);
    }

    /// The quotas, for a change that begins or ends their counting.
    pub(crate) fn change_quotas(&mut self) -> &mut Quotas {
        self.is_timer_outdated = true;
        &mut self.quotas
    }

    /// What a record with this [memory](Record::memory_bytes) adds to a quota; 0 stands for no record. Deadlines are no keys.
    pub(crate) fn quota_usage(db: u8, memory_bytes: u64) -> QuotaUsage {
        QuotaUsage { bytes: memory_bytes, memory_bytes, keys: u64::from(db < DATABASES && 0 < memory_bytes) }
    }

    /// A number that grows with each change of a value.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    fn next_incarnation(&mut self) -> u64 {
        self.is_row_dirty = true;
        self.incarnations += 1;
        FIRST_INCARNATION + u64::from(u8::MAX) + self.incarnations
    }

    /// Gives a large collection an incarnation if it has none, unless that is under the rules of 0.3.0.
    fn convert(&mut self, value: &mut Value) {
        if let Value::Large(collection) = value
            && collection.incarnation.is_none()
            && self.limits.is_some()
        {
            let collection = Arc::make_mut(collection);
            collection.incarnation = Some(self.next_incarnation());
            let dirty = collection.items.all_dirty() + DirtyPages { item_bytes: 0, ..collection.index.all_dirty() };
            collection.take_dirty();
            collection.edits = Some(Edits { freeze: self.freezes, base: Default::default(), dirty });
        }
    }

    /// Sets or removes a record, and returns the previous one. A collection must be [copied](Value::copied) if another key keeps it.
    /// The fields of a hash have no expiries afterwards.
    pub(crate) fn set(&mut self, key: &Key, record: Option<Record>) -> Option<Record> {
        self.set_deadlines(key, None);
        self.set_named(key.db(), &Name::new(key.as_bytes()), record)
    }

    pub(super) fn set_named(&mut self, db: u8, name: &Name, mut record: Option<Record>) -> Option<Record> {
        if let Some(record) = &mut record {
            self.convert(&mut record.value);
        }
        self.changes += 1;
        let mut previous = None;
        self.update(db, name, |_, old| {
            previous = old;
            record
        });
        previous
    }

    /// Sets or removes the expiry of an existing key, in milliseconds of the state's clock.
    pub(crate) fn set_expiry(&mut self, key: &Key, at_ms: Option<u64>, index: u64) {
        self.set_expiry_named(key.db(), &Name::new(key.as_bytes()), at_ms, index);
    }

    pub(super) fn set_expiry_named(&mut self, db: u8, name: &Name, at_ms: Option<u64>, index: u64) {
        if self.database(db).is_some_and(|database| database.records.contains_key(name)) {
            let expires_at_ms = at_ms.and_then(NonZeroU64::new);
            self.changes += 1;
            self.update(db, name, |_, old| Some(Record { value: old?.value, expires_at_ms, last_change_index: index }));
        }
    }

    /// Changes a collection for the command at log index `index`. The key must not have another type. A missing collection
    /// starts empty, and an empty one is deleted.
    pub(crate) fn edit<R>(
        &mut self,
        key: &Key,
        kind: ValueType,
        index: u64,
        edit: impl FnOnce(&mut Collection) -> R,
    ) -> R {
        self.edit_named(key.db(), &Name::new(key.as_bytes()), kind, index, edit)
    }

    pub(super) fn edit_named<R>(
        &mut self,
        db: u8,
        name: &Name,
        kind: ValueType,
        index: u64,
        edit: impl FnOnce(&mut Collection) -> R,
    ) -> R {
        let (mut edit, mut result) = (Some(edit), None);
        self.edit_record(db, name, kind, index, &mut |collection| result = edit.take().map(|edit| edit(collection)));
        result.expect("an update calls its function once")
    }

    /// It is not generic, so that all commands share its code.
    fn edit_record(&mut self, db: u8, name: &Name, kind: ValueType, index: u64, edit: &mut dyn FnMut(&mut Collection)) {
        self.update(db, name, |values, old| values.edited(old, kind, index, edit));
    }

    fn edited(
        &mut self,
        old: Option<Record>,
        kind: ValueType,
        index: u64,
        edit: &mut dyn FnMut(&mut Collection),
    ) -> Option<Record> {
        let (old, expires_at_ms, last_change_index) = match old {
            Some(Record { value, expires_at_ms, last_change_index }) => (Some(value), expires_at_ms, last_change_index),
            None => (None, None, index),
        };
        let was_large = old.as_ref().and_then(Value::paged).is_some();
        let base = old.as_ref().and_then(Value::paged).map(Arc::downgrade).unwrap_or_default();
        let mut collection = old.and_then(Value::into_collection).unwrap_or_else(|| Collection::new(kind));
        let earlier = collection.edits.take().filter(|edits| edits.freeze == self.freezes);
        let mut edits = earlier.unwrap_or(Edits { freeze: self.freezes, base, dirty: DirtyPages::default() });
        edit(&mut collection);
        let dirty = collection.take_dirty();
        edits.dirty = edits.dirty + dirty.unwrap_or_default();
        collection.edits = Some(edits);
        let last_change_index = if dirty.is_some() { index } else { last_change_index };
        let mut value = Value::from_collection(collection);
        if dirty.is_some() {
            self.changes += 1;
            if let Some(value) =
                value.as_mut().filter(|value| !was_large || value.memory_bytes() <= CONVERTED_BYTES_MAX)
            {
                self.convert(value);
            }
        }
        value.map(|value| Record { value, expires_at_ms, last_change_index })
    }

    /// See [`Database::update`]. `change` gets these values without their databases.
    fn update(&mut self, db: u8, name: &Name, change: impl FnOnce(&mut Self, Option<Record>) -> Option<Record>) {
        self.database_mut(db);
        let mut databases = std::mem::take(&mut self.databases);
        let [before, after] =
            databases.make_mut()[usize::from(db)]
                .update(name, (!self.is_temporary).then_some(self.freezes), |old| change(self, old));
        self.databases = databases;
        self.note_expiry([before.expires_at_ms, after.expires_at_ms]);
        if !self.quotas.is_empty() {
            self.count_for_quota(db, name, before.memory_bytes, after.memory_bytes);
        }
    }

    #[inline(never)]
    fn count_for_quota(&mut self, db: u8, name: &Name, bytes_before: u64, bytes_after: u64) {
        if bytes_before != bytes_after {
            let (before, after) = (Self::quota_usage(db, bytes_before), Self::quota_usage(db, bytes_after));
            self.quotas.count(&name.bytes, Position::Value(db, name.cursor), before.into(), after.into());
        }
    }

    fn note_expiry(&mut self, [before, after]: [Option<NonZeroU64>; 2]) {
        if before != after {
            self.first_expiry_ms = self.first_expiry_ms.into_iter().chain(after.map(u64::from)).min();
            self.is_timer_outdated = true;
        }
    }

    /// Deletes all values of a database, and returns their number. The next checkpoint frees them.
    pub(crate) fn flush(&mut self, db: u8) -> usize {
        let count = self.count(db);
        if count == 0 {
            return 0;
        }
        if db < DATABASES {
            self.flush(DEADLINES_DB + db);
            self.quotas.count_flush(db);
        }
        let as_garbage = self.limits.is_some();
        let mut empty = Database::new(db);
        if as_garbage {
            empty.incarnation = Some(self.next_incarnation());
            empty.is_new = true;
        }
        let database = std::mem::replace(self.database_mut(db), empty);
        self.flushed_memory_bytes += database.memory_bytes;
        if as_garbage {
            // Values that were stored took their memory before, so only the others must slow down further writes.
            self.flush_bytes += GARBAGE_BYTES;
            self.flushed_dirty_bytes += database.dirty_size.rows + database.dirty_size.replaced;
        } else {
            self.flush_bytes += database.flush_bytes;
            self.flushed_dirty_bytes += database.memory_bytes;
        }
        self.flushed.push((database, as_garbage));
        self.is_timer_outdated = true;
        self.changes += 1;
        count
    }

    /// Returns false if no key expires at `now_ms` or earlier.
    #[inline]
    pub(crate) fn may_have_expired(&self, now_ms: u64) -> bool {
        self.first_expiry_ms.is_some_and(|first_ms| first_ms <= now_ms)
    }

    /// What the timer deletes next at `now_ms`: by database, and then by expiry.
    pub(crate) fn first_expired(&self, now_ms: u64) -> Option<Expired> {
        self.databases.iter().find_map(|database| {
            let (_, name) = database.expiries.first().filter(|(at_ms, _)| *at_ms <= now_ms)?;
            match database.number.checked_sub(DEADLINES_DB) {
                Some(db) => Key::from_bytes(db, &name.bytes).ok().map(Expired::Fields),
                None => Key::from_bytes(database.number, &name.bytes).ok().map(Expired::Key),
            }
        })
    }

    /// Sets the timer for the first expiry after a log entry at `now_ms`. A timer that is due stays due while keys are left.
    #[inline]
    pub(crate) fn update_timer(&mut self, timers: &mut Timers, now_ms: u64) {
        if std::mem::take(&mut self.is_timer_outdated) {
            self.first_expiry_ms = self.databases.iter().filter_map(|it| Some(it.expiries.first()?.0)).min();
            let tick_ms = self.first_expiry_ms.map(|ms| updated_tick(self.timer_ms, ms, now_ms, EXPIRY_INTERVAL_MS));
            timers.set(|| Timer::Values, &mut self.timer_ms, tick_ms);
            self.quotas.update_timer(timers);
        }
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.flush_bytes + self.databases.iter().map(|it| it.dirty_size.rows).sum::<u64>()
    }

    /// The memory of flushed values and replaced pages that counts as dirty, although the next checkpoint does not write it.
    pub(crate) fn obsolete_bytes(&self) -> u64 {
        self.flushed_dirty_bytes + self.databases.iter().map(|it| it.dirty_size.replaced).sum::<u64>()
    }

    /// The memory of flushed values, which the next checkpoint frees.
    pub(crate) fn flushed_memory_bytes(&self) -> u64 {
        self.flushed_memory_bytes
    }

    /// The approximate size of a checkpoint that deletes all values.
    pub(crate) fn deletion_bytes(&self) -> u64 {
        self.databases.iter().map(|it| it.deletion_bytes).sum()
    }

    /// See [`crate::State::begin_freeze`].
    pub(crate) fn begin_freeze(&mut self, frozen: &mut Piece) {
        self.freezes += 1;
        self.flush_bytes = 0;
        self.flushed_memory_bytes = 0;
        self.flushed_dirty_bytes = 0;
        if std::mem::take(&mut self.is_row_dirty) {
            self.put_row(frozen);
        }
        frozen.defer(FrozenValues { databases: self.databases.clone(), flushed: std::mem::take(&mut self.flushed) });
        self.databases.make_mut().iter_mut().for_each(Database::mark_frozen);
    }

    pub(crate) fn all_rows(&self, frozen: &mut Piece) {
        self.put_row(frozen);
        let mut databases = self.databases.clone();
        databases.make_mut().iter_mut().for_each(Database::mark_all_dirty);
        frozen.defer(FrozenValues { databases, flushed: CowMap::default() });
    }

    fn put_row(&self, frozen: &mut Piece) {
        let Some(limits) = self.limits else { return };
        let databases = self.databases.iter().filter_map(|it| Some((it.number, it.incarnation?))).collect();
        let events = Some(self.events).filter(|events| *events != KeyspaceEvents::default());
        frozen.put(
            ValuesKey {},
            ValuesRow { limits: limits.to_vec(), incarnations: self.incarnations, databases, events },
        );
    }

    /// Restores what [`Values::put_row`] has written. The error describes a contradiction.
    pub(super) fn restore_settings(&mut self, row: ValuesRow) -> Result<(), String> {
        self.limits = Some(ClusterLimits::DEFAULT.with(&row.limits));
        self.incarnations = row.incarnations;
        self.events = row.events.unwrap_or_default();
        for (db, incarnation) in row.databases {
            if ALL_DATABASES <= usize::from(db) || !self.has_given(incarnation) || 0 < self.count(db) {
                return Err(format!("the database {db} cannot have the incarnation {incarnation}"));
            }
            self.database_mut(db).incarnation = Some(incarnation);
        }
        Ok(())
    }

    /// Returns true if [`Values::next_incarnation`] has returned this number.
    pub(super) fn has_given(&self, incarnation: u64) -> bool {
        let number = incarnation.checked_sub(FIRST_INCARNATION + u64::from(u8::MAX));
        number.is_some_and(|number| (1..=self.incarnations).contains(&number))
    }

    /// The number of the database with this incarnation.
    pub(super) fn database_with(&self, incarnation: u64) -> Option<u8> {
        self.databases.iter().find(|it| it.incarnation == Some(incarnation)).map(|it| it.number)
    }

    /// Adds a record from its rows.
    pub(super) fn restore(&mut self, key: &Key, record: Record) {
        let expiries = self.database_mut(key.db()).restore(&Name::new(key.as_bytes()), record);
        self.note_expiry(expiries);
    }
}

/// The values as a freeze has taken them. All databases are written together, because MOVE takes a collection to another one.
struct FrozenValues {
    databases: EcoVec<Database>,
    flushed: CowMap<usize, (Database, bool)>,
}

impl Deferred for FrozenValues {
    const KIND: u8 = ValueKey::NUMBER;

    fn write_rows(self, rows: &mut Rows) {
        let mut collections = ChangedCollections::default();
        for (database, as_garbage) in self.flushed.values() {
            database.delete_rows(*as_garbage, &mut collections, rows);
        }
        for database in &self.databases {
            database.write_rows(&mut collections, rows);
        }
        collections.write_rows(rows);
    }
}
