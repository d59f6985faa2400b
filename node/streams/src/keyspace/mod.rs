//! The key space: maps a database number and a binary name to a value, its expiry and its last change.
//!
//! A key is either that of a stream ([`object`], [`streams`]) or that of one of the [`Values`]. Streams have incarnations, and are
//! ordered by name. Everything that does not depend on the type goes through this module: lookups, deletion and expiry
//! ([`keys`]), rollback, checkpoints and timers.

mod changes;
mod checkpoint;
mod deadlines;
mod keys;
pub(crate) mod object;
pub(crate) mod restore;
mod streams;

use std::collections::BTreeMap;

use self::changes::{Changes, Journal, Undo};
use self::object::Object;
use crate::types::names::{ALL_DATABASES, Key};
use crate::value::Values;

/// Objects by their incarnations.
type Objects = BTreeMap<u64, Box<Object>>;

#[derive(Debug, Default)]
pub(crate) struct Keyspace {
    objects: Objects,
    /// Their incarnations by their keys.
    names: BTreeMap<Key, u64>,
    /// The number of streams in each database.
    counts: [usize; ALL_DATABASES],
    /// A stream has had an expiry.
    streams_may_expire: bool,
    /// A command must delete a stream before it sets a value under the same key.
    pub(crate) values: Values,
    /// The last incarnation: the next one is greater by one.
    incarnations: u64,
    changes: Changes,
    /// The deletions since the last freeze: each has one object, or all of them.
    gone: Vec<Objects>,
    /// The number of those deletions whose timers are removed.
    gone_unscheduled: usize,
}

impl Keyspace {
    /// Checks in constant time what must hold between two log entries, if debug assertions are enabled.
    #[inline]
    pub(crate) fn check_invariants(&self) {
        debug_assert!(self.changes.journal.is_none(), "a transaction is neither committed nor rolled back");
        debug_assert_eq!(self.names.len(), self.objects.len(), "each stream has exactly one name");
        debug_assert_eq!(self.counts.iter().sum::<usize>(), self.names.len(), "the numbers of streams are wrong");
        debug_assert!(
            self.objects.last_key_value().is_none_or(|(last, _)| *last <= self.incarnations),
            "the next incarnation is in use"
        );
    }

    pub(crate) fn stream_count(&self, db: u8) -> usize {
        self.counts.get(usize::from(db)).copied().unwrap_or_default()
    }

    #[inline]
    fn incarnation(&self, key: &Key) -> Option<u64> {
        self.names.get(key).copied()
    }

    /// The stream with this key.
    pub(crate) fn get(&self, key: &Key) -> Option<&Object> {
        self.objects.get(&self.incarnation(key)?).map(|object| &**object)
    }

    /// The streams of all databases from an incarnation on.
    pub(crate) fn objects_from(&self, incarnation: u64) -> impl Iterator<Item = &Object> {
        self.objects.range(incarnation..).map(|(_, object)| &**object)
    }

    /// The object with this incarnation or the next greater one, otherwise the first; `None`: there are no keys.
    pub(crate) fn nearest(&self, incarnation: u64) -> Option<&Object> {
        let next = self.objects.range(incarnation..).next();
        next.or_else(|| self.objects.first_key_value()).map(|(_, object)| &**object)
    }

    /// The last incarnation, which is stored in the meta row.
    pub(crate) fn incarnations(&self) -> u64 {
        self.incarnations
    }

    /// A number for a new key or group that is never reused.
    pub(crate) fn next_incarnation(&mut self) -> u64 {
        self.incarnations += 1;
        self.incarnations
    }

    /// Adds the name of an object. Returns false if it replaces another one.
    fn link(&mut self, key: &Key, incarnation: u64) -> bool {
        let is_new = self.names.insert(key.clone(), incarnation).is_none();
        self.counts[usize::from(key.db())] += usize::from(is_new);
        is_new
    }

    /// Removes a name, and returns the incarnation that it had.
    fn unlink(&mut self, key: &Key) -> Option<u64> {
        let incarnation = self.names.remove(key)?;
        self.counts[usize::from(key.db())] -= 1;
        Some(incarnation)
    }

    /// Returns false if there is no such stream.
    fn delete_stream(&mut self, key: &Key) -> bool {
        let Some(incarnation) = self.unlink(key) else { return false };
        let object = self.objects.remove_entry(&incarnation);
        self.keep_deleted(object.into_iter().collect());
        true
    }

    /// Deletes the streams of all databases, and returns their number.
    fn delete_all_streams(&mut self) -> u64 {
        let all = std::mem::take(&mut self.objects);
        let count = all.len() as u64;
        self.names.clear();
        self.counts = Default::default();
        if count > 0 {
            self.keep_deleted(all);
        }
        count
    }

    fn keep_deleted(&mut self, mut objects: Objects) {
        // The current freeze takes a single object now, so that it need not search all deletions for it.
        if objects.len() == 1 {
            objects.values_mut().for_each(|object| self.changes.take(object));
        }
        objects.values().for_each(|object| self.changes.count_deletion(object));
        self.changes.record(Undo::Deleted);
        self.gone.push(objects);
    }
}

/// Rollback, for atomic batches and for scripts.
impl Keyspace {
    /// Starts to record how to undo changes.
    pub(crate) fn begin(&mut self) {
        debug_assert!(self.changes.journal.is_none(), "transactions cannot be nested");
        self.changes.journal = Some(Journal { incarnations: self.incarnations, undo: Vec::new() });
        self.values.begin();
    }

    /// Keeps the changes and stops recording.
    pub(crate) fn commit(&mut self) {
        debug_assert!(self.changes.journal.is_some(), "commit without begin");
        self.values.commit();
        for undo in self.changes.journal.take().map(|journal| journal.undo).unwrap_or_default() {
            if let Undo::Opened { incarnation, .. } = undo
                && let Some(object) = self.objects.get_mut(&incarnation)
            {
                object.stream.commit();
            }
        }
    }

    /// Undoes the changes since [`Keyspace::begin`].
    pub(crate) fn rollback(&mut self) {
        debug_assert!(self.changes.journal.is_some(), "rollback without begin");
        self.values.rollback();
        let Some(Journal { incarnations, undo }) = self.changes.journal.take() else { return };
        self.incarnations = incarnations;
        for undo in undo.into_iter().rev() {
            match undo {
                Undo::Created(incarnation) => {
                    if let Some(object) = self.objects.remove(&incarnation) {
                        self.unlink(&object.info.key);
                        self.changes.dirty_bytes -= object.counted_bytes;
                    }
                }
                Undo::Deleted => {
                    for (incarnation, object) in self.gone.pop().unwrap_or_default() {
                        self.link(&object.info.key, incarnation);
                        self.changes.count_return(&object);
                        self.objects.insert(incarnation, object);
                    }
                }
                Undo::Renamed { incarnation, from } => self.move_stream(incarnation, &from),
                Undo::Opened { incarnation, last_change_index, expires_at_ms } => {
                    if let Some(object) = self.objects.get_mut(&incarnation) {
                        object.info.last_change_index = last_change_index;
                        object.info.expires_at_ms = expires_at_ms;
                        object.stream.rollback();
                        self.changes.count(object);
                    }
                }
            }
        }
    }
}
