//! The key space: maps a database number and a binary name to a value, its expiry and its last change.
//!
//! A key is either that of a stream ([`object`], [`streams`]) or that of one of the [`Values`]. Streams have incarnations, and are
//! ordered by name. Everything that does not depend on the type goes through this module: lookups, deletion and expiry
//! ([`keys`]), checkpoints and timers.
//!
//! Everything in the key space is [copy-on-write](crate::types::cow_map), so it is cloned in constant time. That is the only
//! mechanism to undo changes: a transaction returns to the clone from its start, and a script runs on a clone of its own. A new
//! field is therefore undone without further code, but must be cheap to clone.

mod changes;
mod checkpoint;
pub(crate) mod deadlines;
pub(crate) mod defaults;
mod keys;
pub(crate) mod object;
mod quota_usage;
pub(crate) mod restore;
mod streams;
mod upgrade;

use std::sync::Arc;

use self::changes::Changes;
use self::defaults::Patterns;
use self::object::Object;
use crate::stream::config::StreamDefaults;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::names::{DEADLINES_DB, Key};
use crate::value::Values;

/// Objects by their incarnations.
type Objects = CowMap<u64, Arc<Object>>;

/// The object with this incarnation, to change it. It is copied if a clone of the key space shares it.
#[inline]
fn object_mut(objects: &mut Objects, incarnation: u64) -> Option<&mut Object> {
    objects.get_mut(&incarnation).map(Arc::make_mut)
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Keyspace {
    objects: Objects,
    /// Their incarnations by their keys.
    names: CowMap<Key, u64>,
    /// The number of streams in each database.
    counts: [usize; DEADLINES_DB as usize],
    /// A stream has had an expiry.
    streams_may_expire: bool,
    /// The incarnations of the streams that may have segments.
    pub(crate) offloading: CowSet<u64>,
    /// A command must delete a stream before it sets a value under the same key.
    pub(crate) values: Values,
    /// They outlast FLUSHALL.
    pub(crate) defaults: Patterns,
    /// The settings of a new stream whose command names none. They follow from the rules, and are not stored.
    pub(crate) built_in: StreamDefaults,
    /// The last incarnation: the next one is greater by one.
    incarnations: u64,
    /// No read of any group has returned this token or a greater one since the rules of 0.6.0 began.
    pub(crate) tokens: u64,
    changes: Changes,
    /// The deletions since the last freeze: each has one object, or all of them.
    gone: CowMap<usize, Objects>,
    /// The number of those deletions whose timers are removed.
    gone_unscheduled: usize,
    /// See [`State::expired_counts`](crate::State::expired_counts). They are here so that a rollback restores them.
    pub(crate) expired_keys: u64,
    pub(crate) expired_fields: u64,
}

impl Keyspace {
    /// Checks in constant time what must hold between two log entries, if debug assertions are enabled.
    #[inline]
    pub(crate) fn check_invariants(&self) {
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

    /// A number that grows with each change of a key. It is not stored.
    #[inline]
    pub(crate) fn change_count(&self) -> u64 {
        self.changes.count + self.values.changes()
    }

    /// Returns false if there is no quota, and no stream has a capacity or can get one from the defaults. It is not stored, so no
    /// outcome may depend on it.
    #[inline]
    pub(crate) fn may_have_capacities(&self) -> bool {
        self.changes.may_have_capacities || 0 < self.defaults.len() || !self.quotas().is_empty()
    }

    /// The size of the scheduled entries of all streams.
    pub(crate) fn scheduled_bytes(&self) -> u64 {
        self.changes.scheduled_bytes
    }

    /// The bytes per second that the recurring schedules of a user append.
    pub(crate) fn tick_rate(&self, user: &str) -> u64 {
        self.changes.tick_rates.of(user)
    }

    #[inline]
    fn incarnation(&self, key: &Key) -> Option<u64> {
        self.names.get(key).copied()
    }

    /// The stream with this key.
    pub(crate) fn get(&self, key: &Key) -> Option<&Object> {
        self.objects.get(&self.incarnation(key)?).map(|object| &**object)
    }

    /// The stream with this incarnation.
    pub(crate) fn object(&self, incarnation: u64) -> Option<&Object> {
        self.objects.get(&incarnation).map(|object| &**object)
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
        let Some(object) = self.objects.remove(&incarnation) else { return false };
        self.offloading.remove(&incarnation);
        let mut deleted = Objects::default();
        deleted.insert(incarnation, object);
        self.keep_deleted(deleted);
        true
    }

    /// Deletes the streams of all databases, and returns their number.
    fn delete_all_streams(&mut self) -> u64 {
        let all = std::mem::take(&mut self.objects);
        let count = all.len() as u64;
        self.names = CowMap::default();
        self.offloading = CowSet::default();
        self.counts = Default::default();
        if count > 0 {
            self.keep_deleted(all);
        }
        count
    }

    fn keep_deleted(&mut self, mut objects: Objects) {
        // The current freeze takes a single object now, so that it need not search all deletions for it.
        if objects.len() == 1
            && let Some(&only) = objects.first_key_value().map(|(incarnation, _)| incarnation)
            && let Some(object) = object_mut(&mut objects, only)
        {
            self.changes.take(object);
        }
        for object in objects.values() {
            self.changes.count_deletion(object);
            object.leave_quota(&mut self.values.quotas);
        }
        self.gone.push(objects);
    }

    /// Undoes all changes since `saved` was cloned from this key space. No freeze may have begun or continued meanwhile.
    pub(crate) fn rollback(&mut self, saved: Keyspace) {
        let mut changed = std::mem::replace(self, saved);
        self.inherit_freeze(&mut changed);
    }

    /// Takes over the running freeze from the key space that this clone replaces.
    pub(crate) fn inherit_freeze(&mut self, original: &mut Keyspace) {
        debug_assert_eq!(
            self.changes.freeze, original.changes.freeze,
            "a checkpoint has begun after the clone was made"
        );
        self.changes.taken.inherit(std::mem::take(&mut original.changes.taken));
    }
}
