//! The key space: maps a database number and a binary name to a value, its incarnation, its expiry and its last change.
//!
//! Everything that does not depend on the type of a value goes through it: lookups, deletion, rollback, checkpoints and timers.
//! [`object`] dispatches to the types, and [`streams`] has the accessors for streams.

mod changes;
mod checkpoint;
mod deadlines;
pub(crate) mod object;
pub(crate) mod restore;
mod streams;

use std::collections::BTreeMap;
use std::ops::Bound;

use self::changes::{Changes, Journal, Undo};
use self::object::Object;
use crate::types::key::{Key, KeyName};

/// Objects by their incarnations.
type Objects = BTreeMap<u64, Box<Object>>;

#[derive(Debug, Default)]
pub(crate) struct Keyspace {
    objects: Objects,
    /// For each database, the incarnations by name.
    databases: Vec<BTreeMap<KeyName, u64>>,
    /// The last incarnation: the next one is greater by one.
    incarnations: u64,
    changes: Changes,
    /// The deletions since the last freeze: each has one object, or all of them.
    gone: Vec<Objects>,
    /// The number of those deletions whose timers are removed.
    gone_unscheduled: usize,
}

impl Keyspace {
    /// The number of keys in a database.
    pub(crate) fn len(&self, db: u8) -> usize {
        self.databases.get(usize::from(db)).map_or(0, BTreeMap::len)
    }

    #[inline]
    fn incarnation(&self, db: u8, name: &[u8]) -> Option<u64> {
        self.databases.get(usize::from(db))?.get(name).copied()
    }

    pub(crate) fn get(&self, db: u8, name: &[u8]) -> Option<&Object> {
        self.objects.get(&self.incarnation(db, name)?).map(|object| &**object)
    }

    /// The objects of a database in byte order of their names, starting at `from`.
    pub(crate) fn range<'a>(&'a self, db: u8, from: Bound<&[u8]>) -> impl Iterator<Item = &'a Object> + use<'a> {
        let names = self.databases.get(usize::from(db)).map(|names| names.range::<[u8], _>((from, Bound::Unbounded)));
        names.into_iter().flatten().filter_map(|(_, incarnation)| Some(&**self.objects.get(incarnation)?))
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
        let db = usize::from(key.db);
        if self.databases.len() <= db {
            self.databases.resize_with(db + 1, BTreeMap::new);
        }
        self.databases[db].insert(key.name.clone(), incarnation).is_none()
    }

    /// Removes a name, and returns the incarnation that it had.
    fn unlink(&mut self, db: u8, name: &[u8]) -> Option<u64> {
        self.databases.get_mut(usize::from(db))?.remove(name)
    }

    /// Deletes a key. Returns false if it does not exist.
    pub(crate) fn delete(&mut self, db: u8, name: &[u8]) -> bool {
        let Some(incarnation) = self.unlink(db, name) else { return false };
        let object = self.objects.remove_entry(&incarnation);
        self.keep_deleted(object.into_iter().collect());
        true
    }

    /// Deletes the keys of all databases, and returns their number.
    pub(crate) fn delete_all(&mut self) -> u64 {
        let all = std::mem::take(&mut self.objects);
        let count = all.len() as u64;
        self.databases.clear();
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
        self.changes.record(Undo::Deleted);
        self.gone.push(objects);
    }
}

/// Rollback, for atomic batches.
impl Keyspace {
    /// Starts to record how to undo changes.
    pub(crate) fn begin(&mut self) {
        self.changes.journal = Some(Journal { incarnations: self.incarnations, undo: Vec::new() });
    }

    /// Keeps the changes and stops recording.
    pub(crate) fn commit(&mut self) {
        for undo in self.changes.journal.take().map(|journal| journal.undo).unwrap_or_default() {
            if let Undo::Opened { incarnation, .. } = undo
                && let Some(object) = self.objects.get_mut(&incarnation)
            {
                object.commit();
            }
        }
    }

    /// Undoes the changes since [`Keyspace::begin`].
    pub(crate) fn rollback(&mut self) {
        let Some(Journal { incarnations, undo }) = self.changes.journal.take() else { return };
        self.incarnations = incarnations;
        for undo in undo.into_iter().rev() {
            match undo {
                Undo::Created(incarnation) => {
                    if let Some(object) = self.objects.remove(&incarnation) {
                        self.unlink(object.info.key.db, object.info.key.name.as_bytes());
                    }
                }
                Undo::Deleted => {
                    for (incarnation, object) in self.gone.pop().unwrap_or_default() {
                        self.link(&object.info.key, incarnation);
                        self.objects.insert(incarnation, object);
                    }
                }
                Undo::Opened { incarnation, last_change_index, expires_at_ms } => {
                    if let Some(object) = self.objects.get_mut(&incarnation) {
                        (object.info.last_change_index, object.info.expires_at_ms) = (last_change_index, expires_at_ms);
                        object.rollback();
                    }
                }
            }
        }
    }
}
