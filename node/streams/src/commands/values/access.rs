//! What operations use to find and change values, and to build their results within the limits.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::ops::Range;

use minicbor::{Decode, Encode};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::limit::{Limit, spend_on};
use crate::commands::common::apply::Context;
use crate::commands::common::rule_set::RuleSet;
use crate::state::State;
use crate::types::blob::Blob;
use crate::types::budget::Budget;
use crate::types::change::Change;
use crate::types::datum::Datum;
use crate::types::events::EventFlag;
use crate::types::glob;
use crate::types::names::Key;
use crate::types::refusal::{Refusal, ValueError};
use crate::types::value_type::ValueType;
use crate::value::collection::Collection;
use crate::value::pages::Item;
use crate::value::record::{Record, Value};
use crate::value::string::Text;

/// Copying this many bytes counts as much as examining one element.
pub(super) const ELEMENT_BYTES: u64 = 1_024;

pub(super) type Checked<T> = Result<T, Refusal>;

/// When a key expires. A time that has passed deletes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Expiry {
    /// This many milliseconds after the command.
    #[n(0)]
    AfterMs(#[n(0)] i64),
    /// In milliseconds since the Unix epoch.
    #[n(1)]
    AtMs(#[n(0)] i64),
}

impl Expiry {
    /// The time by the state's clock in milliseconds, at least 1.
    pub(super) fn resolve(self, context: &Context<'_>) -> Checked<u64> {
        let unix_ms = match self {
            Expiry::AfterMs(ms) => ms.checked_add_unsigned(context.unix_ms()).ok_or(ValueError::InvalidExpiry)?,
            Expiry::AtMs(unix_ms) => unix_ms,
        };
        Ok(context.state.time_offset().to_clock(unix_ms.max(0).cast_unsigned()).max(1))
    }
}

/// A step of SCAN, HSCAN, SSCAN or ZSCAN.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Scan {
    #[n(0)]
    pub cursor: u64,
    /// About how many names to examine.
    #[n(1)]
    pub count: u32,
    #[n(2)]
    pub pattern: Option<Blob>,
}

impl Scan {
    pub(super) fn matches(&self, name: &[u8]) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, name))
    }

    pub(super) fn result(next: u64, items: Vec<Datum>) -> Datum {
        Datum::Array(vec![Datum::bytes(itoa::Buffer::new().format(next).as_bytes()), Datum::Array(items)])
    }

    /// Scans a collection. `show` converts the value of an item, if the result has it.
    pub(super) fn of(
        &self,
        collection: &Collection,
        reader: &mut Reader<'_>,
        show: fn(&[u8]) -> Option<Blob>,
    ) -> Checked<Datum> {
        let short_bytes_max = reader.random.rules.short_item_bytes_max;
        let (items, next) = collection.scan(self.cursor, self.count as usize, short_bytes_max);
        reader.elements += items.len() as u64;
        let limit = &mut reader.limit;
        let mut found = Vec::new();
        for (name, value) in items.into_iter().filter(|(name, _)| self.matches(name)) {
            limit.count(value.len())?;
            found.extend([Some(limit.take(name)?), show(value)].into_iter().flatten().map(Datum::Bytes));
        }
        Ok(Scan::result(next, found))
    }
}

/// What a key holds.
#[derive(Debug, Clone)]
pub(super) enum Found {
    Nothing,
    Stream,
    Value(Value),
}

impl Found {
    pub(super) fn of(state: &State, key: &Key) -> Found {
        match state.keyspace.values.get(key) {
            Some(record) => Found::Value(record.value.clone()),
            None if state.keyspace.get(key).is_some() => Found::Stream,
            None => Found::Nothing,
        }
    }

    fn wrong_type(&self) -> Refusal {
        Refusal::WrongType { found: if let Found::Value(value) = self { value.kind() } else { ValueType::Stream } }
    }

    pub(super) fn string(&self) -> Checked<Option<Text<'_>>> {
        match self {
            Found::Nothing => Ok(None),
            Found::Value(value) if value.kind() == ValueType::String => Ok(value.text()),
            other => Err(other.wrong_type()),
        }
    }

    /// The number of items of a collection.
    pub(super) fn len(&self) -> u64 {
        if let Found::Value(value) = self { value.len() as u64 } else { 0 }
    }

    /// The collection of one of these types. That of a missing key is empty.
    pub(super) fn collection(&self, kinds: &[ValueType]) -> Checked<Cow<'_, Collection>> {
        let collection = match self {
            Found::Nothing => kinds.first().map(|kind| Cow::Owned(Collection::new(*kind))),
            Found::Value(value) if kinds.contains(&value.kind()) => value.collection(),
            _ => None,
        };
        collection.ok_or_else(|| self.wrong_type())
    }
}

/// Pseudo-random numbers from a seed.
pub(super) struct Random {
    seed: u64,
    rules: &'static RuleSet,
}

impl Random {
    pub(super) fn next(&mut self) -> u64 {
        self.seed = self.seed.wrapping_add(1);
        xxh3_64_with_seed(b"", self.seed)
    }

    fn below(&mut self, end: usize) -> usize {
        self.next().checked_rem(end as u64).unwrap_or_default() as usize
    }

    /// Chooses `count` distinct items, or `-count` items that may repeat. The size hint of the latter is exact, so that a
    /// [`Limit`] can refuse them at once.
    pub(super) fn choose<'a>(
        &'a mut self,
        from: &'a Collection,
        count: i64,
    ) -> Box<dyn Iterator<Item = Item<'a>> + 'a> {
        let len = from.len();
        let wanted = if len == 0 { 0 } else { count.unsigned_abs() as usize };
        if count < 0 && len < wanted {
            let items: Vec<_> = from.items.iter().collect();
            return Box::new((0..wanted).map(move |_| items.get(self.below(len)).copied().unwrap_or_default()));
        }
        if count < 0 {
            return Box::new((0..wanted).map(move |_| from.items.get(self.below(len)).unwrap_or_default()));
        }
        if self.rules.single_choices_max < wanted || len < wanted.saturating_mul(64) {
            // Selection sampling: one pass, in which each item has the same chance.
            let mut missing = wanted.min(len);
            let is_chosen = move |(left, _): &(usize, Item<'_>)| {
                let is_chosen = self.below(*left) < missing;
                missing -= usize::from(is_chosen);
                is_chosen
            };
            return Box::new((1..=len).rev().zip(from.items.iter()).filter(is_chosen).map(|(_, item)| item));
        }
        let mut ranks = BTreeSet::new();
        while ranks.len() < wanted.min(len) {
            ranks.insert(self.below(len));
        }
        Box::new(ranks.into_iter().filter_map(|rank| from.items.get(rank)))
    }
}

/// The ranks from `start` to `stop` among `len` items. Negative numbers count from the end, as in LRANGE.
pub(super) fn ranks(start: i64, stop: i64, len: usize) -> Range<usize> {
    let absolute = |index: i64| if index < 0 { index + len as i64 } else { index };
    let end = absolute(stop).saturating_add(1).clamp(0, len as i64);
    absolute(start).clamp(0, end) as usize..end as usize
}

/// The environment of a read.
pub(super) struct Reader<'a> {
    /// What each key of the command holds.
    pub(super) found: &'a [Found],
    pub(super) limit: Limit,
    pub(super) random: Random,
    /// The elements that it has examined besides those in its result.
    pub(super) elements: u64,
}

impl<'a> Reader<'a> {
    pub(super) fn new(found: &'a [Found], seed: u64, rules: &'static RuleSet, budget: &Budget) -> Self {
        Reader { found, limit: Limit::of(budget), random: Random { seed, rules }, elements: 0 }
    }

    /// Charges the budget for a result, and for the elements that were examined.
    pub(super) fn settle(&self, result: Datum, budget: &mut Budget) -> Datum {
        budget.count_elements(self.elements);
        spend_on(result, budget)
    }

    /// Counts the work of examining bytes.
    pub(super) fn count_bytes(&mut self, bytes: usize) {
        self.elements += bytes as u64 / ELEMENT_BYTES;
    }

    pub(super) fn first(&self) -> &'a Found {
        self.found.first().unwrap_or(&Found::Nothing)
    }
}

/// The environment of a write.
pub(super) struct Writer<'a, 'c> {
    pub(super) context: &'a mut Context<'c>,
    pub(super) keys: &'a [Key],
    pub(super) limit: Limit,
}

impl<'a, 'c> Writer<'a, 'c> {
    pub(super) fn new(context: &'a mut Context<'c>, keys: &'a [Key]) -> Self {
        Writer { limit: Limit::of(&context.budget), context, keys }
    }

    pub(super) fn key(&self, position: usize) -> Checked<&'a Key> {
        self.keys.get(position).ok_or_else(|| Refusal::invalid("keys", "the operation needs more keys"))
    }

    /// What a key holds. Drop it before the key is edited; otherwise the edit copies nodes that it shares.
    pub(super) fn find(&self, key: &Key) -> Found {
        Found::of(self.context.state, key)
    }

    /// What the keys from this position on hold, for a command that examines all their elements.
    pub(super) fn find_from(&mut self, position: usize) -> Vec<Found> {
        let found: Vec<_> = self.keys.iter().skip(position).map(|key| self.find(key)).collect();
        self.context.budget.count_elements(found.iter().map(Found::len).sum());
        found
    }

    /// Counts the work of copying bytes.
    pub(super) fn count_bytes(&mut self, bytes: usize) {
        self.context.budget.count_elements(bytes as u64 / ELEMENT_BYTES);
    }

    /// The number of items of a collection; 0 for a missing key.
    pub(super) fn len(&self, key: &Key, kind: ValueType) -> Checked<usize> {
        match self.find(key) {
            Found::Nothing => Ok(0),
            Found::Value(value) if value.kind() == kind => Ok(value.len()),
            other => Err(other.wrong_type()),
        }
    }

    /// The first key that has a collection. All keys before it must be missing.
    pub(super) fn first_filled(&self, kind: ValueType) -> Checked<Option<&'a Key>> {
        self.keys.iter().find_map(|key| self.len(key, kind).map(|len| (0 < len).then_some(key)).transpose()).transpose()
    }

    /// Random numbers that are equal on all replicas, and in a script's run on the leader.
    pub(super) fn random(&self, key: &Key, len: usize) -> Random {
        let seed = self.context.state.digest() as u64 ^ self.context.now_ms.rotate_left(32) ^ len as u64;
        Random { seed: xxh3_64_with_seed(key.as_bytes(), seed), rules: self.context.state.rule_set() }
    }

    /// Changes a collection, and publishes `event` if that has an effect. A missing one starts empty, and an empty one is deleted.
    /// `edit` must refuse before it changes anything.
    pub(super) fn edit<R>(
        &mut self,
        key: &Key,
        kind: ValueType,
        event: &str,
        edit: impl FnOnce(&mut Collection, &mut Limit) -> Checked<R>,
    ) -> Checked<R> {
        let changes = self.context.state.keyspace.change_count();
        let result = self.edit_silently(key, kind, edit)?;
        if changes < self.context.state.keyspace.change_count() {
            self.context.notify_edit(kind.into(), event, key, []);
        }
        Ok(result)
    }

    /// Changes a collection like [`Writer::edit`], but publishes only that its key is new.
    pub(super) fn edit_silently<R>(
        &mut self,
        key: &Key,
        kind: ValueType,
        edit: impl FnOnce(&mut Collection, &mut Limit) -> Checked<R>,
    ) -> Checked<R> {
        let before = self.len(key, kind)?;
        debug_assert!(self.context.state.keyspace.get(key).is_none(), "{key:?} would be both a stream and a value");
        let values = &mut self.context.state.keyspace.values;
        let limit = &mut self.limit;
        let (result, after) = values.edit(key, kind, self.context.index, |it| (edit(it, limit), it.len()));
        self.context.budget.count_elements(after.abs_diff(before) as u64);
        self.note_added(key, kind, after.saturating_sub(before));
        if before == 0 && 0 < after {
            self.context.notify(EventFlag::New, "new", key);
        }
        result
    }

    /// Replaces whatever a key holds. The key is deleted if there is no value, or if it has expired already. It publishes only
    /// that a key is new.
    pub(super) fn put(&mut self, key: &Key, value: Option<Value>, expires_at_ms: Option<u64>) {
        let is_missing = self.context.notifies() && self.context.state.value_type(key).is_none();
        let Context { index, now_ms, .. } = *self.context;
        let keyspace = &mut self.context.state.keyspace;
        let value = value.filter(|_| expires_at_ms.is_none_or(|at_ms| now_ms < at_ms));
        if value.is_none() || keyspace.get(key).is_some() {
            keyspace.delete(key, self.context.changes);
        }
        let Some(value) = value else { return };
        let kind = value.kind();
        let len = value.len();
        let expires_at_ms = expires_at_ms.and_then(NonZeroU64::new);
        debug_assert!(keyspace.get(key).is_none(), "{key:?} would be both a stream and a value");
        keyspace.values.set(key, Some(Record { value, expires_at_ms, last_change_index: index }));
        self.note_added(key, kind, len);
        if is_missing {
            self.context.notify(EventFlag::New, "new", key);
        }
    }

    /// Replaces whatever a key holds like [`Writer::put`], and publishes `events` for the new value, or that the key is deleted.
    pub(super) fn replace(
        &mut self,
        key: &Key,
        value: Option<Value>,
        expires_at_ms: Option<u64>,
        events: &[(EventFlag, &str)],
    ) {
        if !self.context.notifies() {
            return self.put(key, value, expires_at_ms);
        }
        let old = self.context.state.value_type(key);
        self.put(key, value, expires_at_ms);
        if self.context.state.value_type(key).is_some() {
            self.notify_overwritten(key, old);
            events.iter().for_each(|(class, event)| self.context.notify(*class, event, key));
        } else if old.is_some() {
            self.context.notify(EventFlag::Generic, "del", key);
        }
    }

    /// Deletes a key of any type.
    pub(super) fn delete(&mut self, key: &Key) {
        self.replace(key, None, None, &[]);
    }

    /// Publishes that a key has lost a value of the type `old`, if it had one.
    pub(super) fn notify_overwritten(&mut self, key: &Key, old: Option<ValueType>) {
        if old.is_some() {
            self.context.notify(EventFlag::Overwritten, "overwritten", key);
            if self.context.state.value_type(key) != old {
                self.context.notify(EventFlag::TypeChanged, "type_changed", key);
            }
        }
    }

    /// Stores a collection under the first key, and returns its length.
    pub(super) fn store(&mut self, collection: Collection, event: &str) -> Checked<Datum> {
        let len = collection.len();
        self.context.budget.count_elements(len as u64);
        let events = [(collection.kind.into(), event)];
        self.replace(self.key(0)?, Value::from_collection(collection), None, &events);
        Ok(Datum::count(len))
    }

    /// Sets or removes the expiry of an existing key.
    pub(super) fn set_expiry(&mut self, key: &Key, at_ms: Option<u64>) {
        if at_ms.is_some_and(|at_ms| at_ms <= self.context.now_ms) {
            return self.delete(key);
        }
        self.context.state.keyspace.set_expiry(key, at_ms, self.context.index);
        self.context.notify(EventFlag::Generic, if at_ms.is_some() { "expire" } else { "persist" }, key);
    }

    /// Sets or removes the expiry of fields of a hash.
    pub(super) fn set_field_expiry<'f>(
        &mut self,
        key: &Key,
        fields: impl Iterator<Item = &'f Blob>,
        at_ms: Option<u64>,
    ) {
        self.context.state.keyspace.values.set_field_expiry(key, fields, at_ms, self.context.index);
    }

    /// Marks an existing key as changed, for WATCH.
    pub(super) fn touch(&mut self, key: &Key) {
        let at_ms = self.expiry(key);
        self.context.state.keyspace.set_expiry(key, at_ms, self.context.index);
    }

    pub(super) fn expiry(&self, key: &Key) -> Option<u64> {
        self.context.state.keyspace.properties(key)?.expires_at_ms
    }

    fn note_added(&mut self, key: &Key, kind: ValueType, elements: usize) {
        if 0 < elements && matches!(kind, ValueType::List | ValueType::SortedSet) && !crate::mutant!(PopsNotWoken) {
            self.context.changes.push(Change::Filled { key: key.clone(), kind, elements: elements as u64 });
        }
    }
}
