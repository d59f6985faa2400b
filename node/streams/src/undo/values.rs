//! Keeps what a value has lost, and applies to it what clients have done with its key since.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::damage::{Damage, Effect, Replayed};
use super::removal::{Removal, Surroundings, added_names, collection, counts, key_named_by, length, take_one};
use crate::commands::values::{
    AddMembers, Comparison, End, ExpireIf, Expiry, FieldWrite, HashWrite, Interval, KeyWrite, ListWrite, NewExpiry,
    SetIf, SetWrite, SortedSetWrite, StringWrite, ValueWrite, ValuesWritten, WriteValues,
};
use crate::commands::{Command, Outcome, Reply};
use crate::state::State;
use crate::types::blob::Blob;
use crate::types::datum::Datum;
use crate::types::names::Key;
use crate::types::number::Score;
use crate::types::value_type::ValueType;
use crate::value::collection::Collection;
use crate::value::pages::{Item, Pages};
use crate::value::record::Value;

/// So many later commands on a key can be undone first.
const LATER_MAX: usize = 8;
/// The names in one repeated removal. It is also the limit for a list, which needs one search for each.
const NAMES_MAX: usize = 1_000;

const ORDER: &str = "the elements return at an end of the list, and not at their earlier places";
const FIELD_EXPIRIES: &str = "the expiries of its fields were removed";
const REPEATED: &str = "the same command has removed further elements since, which do not return; correct its sender";
const UNSEEN: &str =
    "a client has since removed a range with lost members, which it may not have seen; they do not return";
const COMPUTED: &str = "a client has since changed a lost number or moved a lost member, which had a wrong result";
const RENAMED: &str = "a client has since renamed the key, so the lost data does not return; recover a copy with --as";
const BACK: &str = "data that a client has removed during the merge is back";

/// An operation on the key after its damage.
pub(super) struct Later<'a> {
    pub(super) key: &'a Key,
    pub(super) operation: &'a Command,
    pub(super) outcome: Option<&'a Outcome>,
    pub(super) states: Option<[&'a State; 2]>,
    pub(super) entry: &'a Replayed<'a>,
    /// The hashes that are [reused](LostValue::is_reused).
    pub(super) reused: &'a BTreeSet<Key>,
}

impl Later<'_> {
    /// An element that names a reused hash belongs to the new job.
    fn concerns(&self, name: &[u8]) -> bool {
        self.reused.is_empty() || key_named_by(self.key, name).is_none_or(|key| !self.reused.contains(&key))
    }

    /// For operations that answer with a flag or an element. Of a script, the log has only those that had an effect.
    fn has_succeeded(&self) -> bool {
        !matches!(self.outcome, Some(Ok(Reply::ValuesWritten(ValuesWritten(Datum::Null | Datum::Integer(0))))))
    }

    /// The lengths of the live value before and after a removal.
    fn lengths(&self) -> [usize; 2] {
        self.states.map_or([0; 2], |states| states.map(|state| length(state, self.key)))
    }

    fn unix_ms(&self, expiry: Expiry) -> u64 {
        match expiry {
            Expiry::AfterMs(ms) => self.entry.after.unix_ms().saturating_add_signed(ms),
            Expiry::AtMs(unix_ms) => unix_ms.max(0).cast_unsigned(),
        }
    }
}

/// What an undo does to a value.
pub(super) enum Verdict {
    /// Each part with the end of a list at which it returns.
    Restore(Vec<(End, Value)>),
    Unchanged(String),
    Conflict(String),
}

/// The data that a key would have without the mistake, and that it lacks. Its size does not grow with the time since the mistake.
#[derive(Clone, Default)]
pub(super) struct LostValue {
    /// Only a list has a second part, which is that from its back.
    parts: [Option<Value>; 2],
    /// Nothing was left of the value.
    is_whole: bool,
    /// The length of a deleted hash, and how many of its fields clients have set again.
    fields: (usize, usize),
    /// The key still has the value that has overwritten the lost one.
    is_replaced: bool,
    is_by_del: bool,
    /// A mistake that removed a range. Its repetitions are mistakes too.
    trim: Option<ValueWrite>,
    repetitions: BTreeSet<u64>,
    /// The log entries that have deleted or overwritten the key since, and that no merge has undone.
    deletions: BTreeSet<u64>,
    /// This and the deadlines of fields are in Unix time.
    pub(super) expires_at_ms: Option<u64>,
    deadlines: BTreeMap<Blob, u64>,
    had_expiry: bool,
    /// The end of a list at which clients push, and the ends at which it can have newer elements.
    pushed_at: Option<End>,
    has_newer: [bool; 2],
    /// The sum of the increments of a string; `None` without any.
    increments: Option<i64>,
    /// A string has had other writes, and one of them has replaced it.
    is_edited: bool,
    is_overwritten: bool,
    /// A lost field that has got another value.
    changed_field: Option<Blob>,
    /// A lost counter has given the number in the name of this hash again.
    pub(super) is_number_given: bool,
    /// The hash was then written anew, so later operations concern another job.
    pub(super) is_reused: bool,
    /// The names that were taken from the parts since the last merge.
    removed: Vec<Blob>,
    pub(super) has_merged: bool,
    /// What a merge has added although a client had removed it after the plan, with its number. For a string, its value.
    missed: BTreeMap<Blob, usize>,
    doubts: BTreeSet<&'static str>,
}

fn side(end: End) -> usize {
    usize::from(end == End::Back)
}

fn edit<R: Default>(part: &mut Option<Value>, change: impl FnOnce(&mut Collection) -> R) -> R {
    let Some(mut items) = part.as_ref().and_then(|it| Some(it.collection()?.into_owned())) else { return R::default() };
    // Its pages must not be shared, or each change would copy them.
    *part = None;
    let result = change(&mut items);
    *part = Value::from_collection(items);
    result
}

/// Adds items, to a list at this end.
fn extend(part: &mut Option<Value>, kind: ValueType, items: &[Item<'_>], end: End) {
    let earlier = part.take().and_then(|it| Some(it.collection()?.into_owned()));
    let mut all = earlier.unwrap_or_else(|| Collection::new(kind));
    let start = if end == End::Front { 0 } else { all.len() };
    for (n, &(name, value)) in items.iter().enumerate() {
        match kind {
            ValueType::List => all.items.insert(all.items.position(start + n), (name, value)),
            ValueType::SortedSet => all.set_score(name, all.find_member(name), Score::of(value)),
            _ => _ = all.set(name, value),
        }
    }
    *part = Value::from_collection(all);
}

/// For all types but lists. Returns false if the name is missing.
fn remove_name(items: &mut Collection, name: &[u8]) -> bool {
    if items.kind == ValueType::SortedSet { items.remove_member(name) } else { items.remove(name) }
}

/// The fields that an operation sets, each with its value if that does not depend on the earlier one.
fn written_fields(operation: &ValueWrite) -> Vec<(&Blob, Option<&Blob>)> {
    match operation {
        ValueWrite::Hash(HashWrite::Set(pairs)) | ValueWrite::Field(FieldWrite::Set(pairs, ..)) => {
            pairs.iter().map(|(field, value)| (field, Some(value))).collect()
        }
        ValueWrite::Hash(HashWrite::SetIfAbsent(field, value)) => vec![(field, Some(value))],
        ValueWrite::Hash(HashWrite::Increment(field, _) | HashWrite::IncrementFloat(field, _)) => vec![(field, None)],
        _ => Vec::new(),
    }
}

impl LostValue {
    /// Adds what an operation of the mistake has removed.
    pub(super) fn add(&mut self, damage: &Damage, operation: &Command, states: [&State; 2], around: &Surroundings<'_>) {
        let (Damage { key, kind, .. }, [before, after]) = (damage, states);
        let Some(record) = before.keyspace.values.get(key) else { return };
        let is_first = self.parts[0].is_none() && self.parts[1].is_none();
        let is_emptied = damage.effect.is_deletion() || after.value_type(key).is_none();
        if is_first {
            self.expires_at_ms = record.expires_at_ms.map(|ms| before.time_offset().to_unix(ms.get()));
            self.had_expiry = self.expires_at_ms.is_some();
        }
        let deadlines = before.keyspace.values.deadlines(key).is_some();
        let mut add_deadlines = |items: &[Item<'_>]| {
            for (field, _) in items.iter().take_while(|_| deadlines) {
                let at_ms = before.keyspace.values.field_expiry(key, field);
                self.deadlines.extend(at_ms.map(|ms| (Blob::from(*field), before.time_offset().to_unix(ms))));
            }
        };
        match operation {
            Command::WriteValues(write) if !damage.effect.is_deletion() => {
                around.with_lost(key, &write.operation, states, |[front, back]| {
                    add_deadlines(&front);
                    extend(&mut self.parts[0], *kind, &front, End::Back);
                    extend(&mut self.parts[1], *kind, &back, End::Front);
                });
                if matches!(Removal::of(write), Some((Removal::Range, _))) {
                    self.trim = Some(write.operation.clone());
                }
                if matches!(write.operation, ValueWrite::List(ListWrite::Remove(..))) && !(is_emptied && is_first) {
                    self.doubts.insert(ORDER);
                }
            }
            _ => {
                let all = record.value.collection().filter(|_| *kind != ValueType::String && (deadlines || !is_first));
                let items: Vec<_> = all.iter().flat_map(|it| it.items.iter()).collect();
                add_deadlines(&items);
                match is_first {
                    true => self.parts[0] = Some(record.value.clone()),
                    false if items.is_empty() => {}
                    false => extend(&mut self.parts[0], *kind, &items, End::Back),
                }
                self.fields.0 = record.value.len();
                self.is_replaced = damage.effect == Effect::Replaced;
                self.is_by_del = matches!(operation, Command::DeleteStream(_));
            }
        }
        if is_emptied {
            (self.is_whole, self.has_newer) = (true, [false; 2]);
            if let Some(back) = self.parts[1].take().as_ref().and_then(Value::collection) {
                extend(&mut self.parts[0], *kind, &back.items.iter().collect::<Vec<_>>(), End::Back);
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.parts.iter().all(Option::is_none)
    }

    /// The end of a list at which a part returns.
    fn end_of(&self, part: usize) -> End {
        if part == 1 || self.is_whole && self.pushed_at == Some(End::Front) { End::Back } else { End::Front }
    }

    pub(super) fn is_deleted(&self) -> bool {
        !self.deletions.is_empty()
    }

    pub(super) fn is_counter(&self) -> bool {
        self.increments.is_some() && !self.is_edited
    }

    /// The number that a lost counter has given last.
    pub(super) fn last_number(&self) -> Option<i64> {
        self.increments.filter(|_| self.is_counter() && !self.is_empty())
    }

    /// Notes an operation on the key. `mistake` is the log index of the damage.
    pub(super) fn follow(&mut self, later: &Later<'_>, mistake: u64, kind: ValueType) {
        let Later { key, operation, entry, .. } = *later;
        if matches!(later.outcome, Some(Err(_))) {
            return;
        }
        self.follow_missed(operation);
        let exists = entry.after.value_type(key).is_some();
        if self.is_empty() || self.is_reused || self.is_replaced {
            self.is_replaced &= exists;
            return;
        }
        if self.expires_at_ms.is_some_and(|at_ms| at_ms <= entry.after.unix_ms()) {
            return;
        }
        match operation {
            // DEL can name a key twice.
            Command::DeleteStream(_) if self.is_by_del && entry.applied.index == mistake => {}
            // The operator removes a key of another type to make room for the undo.
            Command::DeleteStream(_)
                if later.states.and_then(|it| it[0].value_type(key)).is_some_and(|found| found != kind) => {}
            Command::DeleteStream(_) => self.delete(later),
            Command::WriteValues(write) if self.trim.as_ref() == Some(&write.operation) => {
                let [before, after] = later.lengths();
                if after < before && self.repetitions.len() < LATER_MAX {
                    self.repetitions.insert(entry.applied.index);
                } else if after < before {
                    self.doubts.insert(REPEATED);
                }
            }
            Command::WriteValues(write) => self.follow_write(write, later, kind),
            _ => {}
        }
        if !exists {
            self.has_newer = [false; 2];
        }
    }

    fn delete(&mut self, later: &Later<'_>) {
        // The last place is for all further ones, which cannot be undone first.
        let index = if self.deletions.len() < LATER_MAX { later.entry.applied.index } else { u64::MAX };
        self.deletions.insert(index);
    }

    fn overwrite(&mut self, later: &Later<'_>, kind: ValueType) {
        (self.is_edited, self.is_overwritten) = (true, true);
        if kind != ValueType::String {
            self.delete(later);
        }
    }

    fn set_expiry(&mut self, later: &Later<'_>, expiry: NewExpiry, condition: ExpireIf) {
        self.expires_at_ms = new_expiry(self.expires_at_ms, later, expiry, condition);
    }

    fn follow_write(&mut self, write: &WriteValues, later: &Later<'_>, kind: ValueType) {
        let (is_first, is_last) = (write.keys.first() == Some(later.key), write.keys.last() == Some(later.key));
        match (&write.operation, kind) {
            (ValueWrite::Key(KeyWrite::Expire(expiry, condition)), _) => {
                self.set_expiry(later, NewExpiry::Set(*expiry), *condition)
            }
            (ValueWrite::Key(KeyWrite::Persist), _) => self.expires_at_ms = None,
            (ValueWrite::Key(KeyWrite::Rename { .. }), _) if is_first && !is_last && later.has_succeeded() => {
                let moved = write.keys.last().and_then(|target| later.entry.after.value_type(target));
                if moved == Some(kind) {
                    self.doubts.insert(RENAMED);
                    self.delete(later);
                }
            }
            (ValueWrite::Key(KeyWrite::Rename { replace: true } | KeyWrite::Copy { replace: true }), _)
                if !is_first && later.has_succeeded() =>
            {
                self.overwrite(later, kind)
            }
            (
                ValueWrite::Set(SetWrite::Store(_))
                | ValueWrite::SortedSet(SortedSetWrite::StoreSelection(_) | SortedSetWrite::StoreCombination(_)),
                _,
            ) if is_first => match write.keys[1..].contains(later.key) {
                true => _ = self.doubts.insert(COMPUTED),
                false => self.overwrite(later, kind),
            },
            (ValueWrite::String(operation), _) => self.follow_string(operation, later, kind),
            (ValueWrite::Bit(_), _) => self.is_edited = true,
            (ValueWrite::List(operation), ValueType::List) => self.follow_list(operation, later, is_last),
            (ValueWrite::Hash(_) | ValueWrite::Field(_), ValueType::Hash) => self.follow_hash(&write.operation, later),
            (ValueWrite::SortedSet(SortedSetWrite::Add(add)), ValueType::SortedSet) => self.follow_scores(add, later),
            (ValueWrite::SortedSet(SortedSetWrite::RemoveInterval(interval)), ValueType::SortedSet) => {
                self.follow_interval(interval, later)
            }
            (ValueWrite::Set(SetWrite::Move(member)), ValueType::Set) if is_first != is_last => {
                let was_lost = (is_first || later.has_succeeded()) && self.remove(member);
                self.doubts.extend((was_lost && is_first).then_some(COMPUTED));
            }
            // A member that is added again shares the fate of the live one, so pops need no case.
            (operation @ ValueWrite::Set(_), ValueType::Set)
            | (operation @ ValueWrite::SortedSet(_), ValueType::SortedSet) => {
                let names = operation.removed_names().iter().chain(added_names(operation));
                names.filter(|name| later.concerns(name)).for_each(|name| _ = self.remove(name));
            }
            _ => {}
        }
    }

    /// Takes a field or a member from the lost ones. Returns false if it is none of them.
    fn remove(&mut self, name: &Blob) -> bool {
        let is_lost = edit(&mut self.parts[0], |items| remove_name(items, name));
        self.deadlines.remove(name);
        self.removed.extend(is_lost.then(|| name.clone()));
        is_lost
    }

    fn remove_ranks(&mut self, part: usize, ranks: impl FnOnce(&Collection) -> Range<usize>) -> usize {
        edit(&mut self.parts[part], |items| {
            let ranks = ranks(items);
            self.removed.extend(items.items.range(ranks.clone(), false).map(|(name, _)| Blob::from(name)));
            match items.kind {
                _ if ranks.is_empty() => {}
                ValueType::List => items.items.remove_range(ranks.clone()),
                _ => items.remove_ranks(ranks.clone()),
            }
            ranks.len()
        })
    }

    fn follow_string(&mut self, operation: &StringWrite, later: &Later<'_>, kind: ValueType) {
        match operation {
            StringWrite::DeleteIf(None) => self.delete(later),
            StringWrite::Set { condition: None, .. }
            | StringWrite::SetMany { if_all_absent: false, .. }
            | StringWrite::SetManyAndExpire { condition: None, .. } => self.overwrite(later, kind),
            StringWrite::Set { condition: Some(SetIf::Present), .. } if kind != ValueType::String => self.delete(later),
            _ if kind != ValueType::String => {}
            StringWrite::Increment(by) => self.increments = Some(self.increments.unwrap_or(0).saturating_add(*by)),
            StringWrite::GetAndExpire(expiry) => self.set_expiry(later, *expiry, ExpireIf::default()),
            StringWrite::GetAndDelete => self.delete(later),
            StringWrite::DeleteIf(Some(Comparison { operand, is_digest, if_equal })) => {
                let is_equal = matches!(&self.parts[0], Some(Value::String(lost)) if lost == operand);
                if later.has_succeeded() || *is_digest || is_equal == *if_equal {
                    self.delete(later);
                }
            }
            StringWrite::Set { value, condition: Some(SetIf::Present), expiry, .. } => {
                (self.parts[0], self.is_edited) = (Some(Value::String(value.clone())), true);
                self.set_expiry(later, *expiry, ExpireIf::default());
            }
            _ => self.is_edited = true,
        }
    }

    fn follow_hash(&mut self, operation: &ValueWrite, later: &Later<'_>) {
        let Some(lost) = self.parts[0].as_ref().and_then(Value::collection) else { return };
        let written = written_fields(operation).into_iter();
        let written = written.filter_map(|(field, new)| Some((field, Some(lost.get(field)?) != new.map(|it| &it[..]))));
        let written: Vec<_> = written.collect();
        let changed = written.iter().find(|(_, differs)| *differs).map(|(field, _)| (*field).clone());
        let (fields, expiry, condition) = match operation {
            ValueWrite::Field(FieldWrite::Expire(fields, at, only)) => (&fields[..], NewExpiry::Set(*at), *only),
            ValueWrite::Field(FieldWrite::GetAndExpire(fields, expiry)) => (&fields[..], *expiry, ExpireIf::default()),
            ValueWrite::Field(FieldWrite::Persist(fields)) => (&fields[..], NewExpiry::Remove, ExpireIf::default()),
            _ => (&[][..], NewExpiry::Keep, ExpireIf::default()),
        };
        for field in fields.iter().filter(|field| lost.get(field).is_some()) {
            let at_ms = new_expiry(self.deadlines.remove(field), later, expiry, condition);
            self.deadlines.extend(at_ms.map(|at_ms| (field.clone(), at_ms)));
        }
        drop(lost);
        if changed.is_some() && self.is_number_given {
            self.is_reused = true;
            return;
        }
        // After the deletion of a hash, even a plain HSET can stem from the wrong belief that the hash is new.
        if 0 < self.fields.0 || !matches!(operation, ValueWrite::Hash(HashWrite::Set(_))) {
            self.changed_field = self.changed_field.take().or(changed);
        }
        self.fields.1 += written.len();
        let names = written.into_iter().map(|(field, _)| field).chain(operation.removed_names());
        names.for_each(|field| _ = self.remove(field));
    }

    fn follow_scores(&mut self, add: &AddMembers, later: &Later<'_>) {
        for (given, member) in add.members.iter().filter(|(_, member)| later.concerns(member)) {
            let Some(old) = self.parts[0].as_ref().and_then(|it| it.collection()?.score(member)) else { continue };
            let new = if add.increments { Score(old.0 + given.0) } else { *given };
            let is_kept = add.condition == Some(SetIf::Absent)
                || new.0.is_nan()
                || add.towards.is_some_and(|end| if end == End::Back { new <= old } else { old <= new });
            let score = if is_kept { old } else { new };
            if add.condition == Some(SetIf::Present) {
                edit(&mut self.parts[0], |set| set.set_score(member, set.find_member(member), score));
            } else if self.remove(member) && score != *given {
                self.doubts.insert(COMPUTED);
            }
        }
    }

    fn follow_interval(&mut self, interval: &Interval, later: &Later<'_>) {
        let (kept, end) = match *interval {
            Interval::Ranks(0, stop @ ..0) => (stop.unsigned_abs() - 1, End::Back),
            Interval::Ranks(start @ 0.., -1) => (start.unsigned_abs(), End::Front),
            // Like a pop, it removes what the client has read.
            Interval::Ranks(..) => return,
            _ => {
                if 0 < self.remove_ranks(0, |lost| interval.ranks(lost)) {
                    self.doubts.insert(UNSEEN);
                }
                return;
            }
        };
        let live = later.states.and_then(|states| collection(states[1], later.key));
        let live = live.filter(|it| it.kind == ValueType::SortedSet);
        self.remove_ranks(0, |lost| {
            let is_beyond = |(n, (member, score)): &(usize, Item<'_>)| {
                let live_ahead = live.as_ref().map_or(0, |live| {
                    let below = live.items.rank(live.position_of(member, Score::of(score)));
                    if end == End::Front { below } else { live.len() - below }
                });
                kept <= (lost.len() - 1 - n + live_ahead) as u64
            };
            let count = lost.items.range(0..lost.len(), end == End::Front).enumerate().take_while(is_beyond).count();
            if end == End::Front { lost.len() - count..lost.len() } else { 0..count }
        });
    }

    fn follow_list(&mut self, operation: &ListWrite, later: &Later<'_>, is_target: bool) {
        let [before, after] = later.lengths();
        match *operation {
            ListWrite::Move { .. } if !is_target || !later.has_succeeded() => {}
            ListWrite::Push { end, .. } | ListWrite::Move { to: end, .. } => {
                if self.has_newer == [false; 2] {
                    self.pushed_at = Some(end);
                }
                self.has_newer[side(end)] = true;
            }
            ListWrite::Remove(count, ref element) if later.concerns(element) => {
                let wanted = if count == 0 { usize::MAX } else { count.unsigned_abs() as usize };
                let mut left = wanted.saturating_sub(before.saturating_sub(after));
                for part in if count < 0 { [1, 0] } else { [0, 1] } {
                    left -= edit(&mut self.parts[part], |list| {
                        let found = list.items.iter().enumerate().filter(|(_, (name, _))| *name == &element[..]);
                        let mut ranks: Vec<_> = found.map(|(rank, _)| rank).collect();
                        let spared = ranks.len().saturating_sub(left);
                        ranks.drain(if count < 0 { 0..spared } else { ranks.len() - spared..ranks.len() });
                        ranks.iter().rev().for_each(|rank| list.items.remove(list.items.position(*rank)));
                        self.removed.extend(ranks.iter().map(|_| element.clone()));
                        ranks.len()
                    });
                }
            }
            ListWrite::Trim(0, stop @ 0..) => self.cap(End::Front, stop.unsigned_abs().saturating_add(1), before),
            ListWrite::Trim(start @ ..0, -1) => self.cap(End::Back, start.unsigned_abs(), before),
            ListWrite::Trim(start, stop) if stop < start && (start < 0) == (stop < 0) => self.delete(later),
            // Like a pop, any other trim removes what the client has read.
            _ => {}
        }
    }

    /// Keeps the lost elements that would be among the `kept` ones at this end of the list, which has `live` others.
    fn cap(&mut self, end: End, kept: u64, live: usize) {
        let near = (0..2).find(|part| self.parts[*part].is_some() && self.end_of(*part) == end);
        let ahead = live + near.and_then(|part| self.parts[part].as_ref()).map_or(0, Value::len);
        for part in 0..2 {
            let room = (kept as usize).saturating_sub(if Some(part) == near { 0 } else { ahead });
            self.remove_ranks(part, |list| match (end, list.len().min(room)) {
                (End::Front, kept) => kept..list.len(),
                (End::Back, kept) => 0..list.len() - kept,
            });
        }
    }

    /// Notes that a merge has undone a later log entry.
    pub(super) fn forget(&mut self, log_index: u64) {
        self.deletions.remove(&log_index);
        self.repetitions.remove(&log_index);
    }

    /// Notes a merge of this loss, which has added `merged` to `live`, at this end of a list.
    pub(super) fn follow_merge(&mut self, merged: &Value, live: Option<&Value>, end: End) {
        let (is_deleted, removed) = (!self.deletions.is_empty(), std::mem::take(&mut self.removed));
        self.has_merged = true;
        let Some(merged) = merged.collection().filter(|it| it.kind != ValueType::String) else {
            self.parts[0] = None;
            match (merged, live) {
                (Value::String(value), None) if is_deleted || self.is_overwritten => {
                    self.missed.insert(value.clone(), 1);
                }
                _ => self.doubts.extend((is_deleted && (live.is_none() || self.is_counter())).then_some(BACK)),
            }
            return;
        };
        let (is_list, live) = (merged.kind == ValueType::List, live.and_then(Value::collection));
        let (mut added, mut unexpected) = (counts(merged.items.iter()), Vec::new());
        // What the plan has left out stays lost, for a repetition.
        edit(&mut self.parts[usize::from(is_list && !self.is_whole && end == End::Back)], |lost| {
            let (back, rest): (Vec<_>, Vec<_>) = lost.items.iter().partition(|(name, _)| take_one(&mut added, name));
            let back: Vec<_> = back.into_iter().map(|(name, _)| Blob::from(name)).collect();
            if is_list {
                lost.items = Pages::from_items(rest);
            } else {
                back.iter().for_each(|name| _ = remove_name(lost, name));
            }
            let expiring = back.iter().filter(|name| self.deadlines.remove(*name).is_some()).count();
            self.doubts.extend((0 < expiring).then_some(FIELD_EXPIRIES));
            unexpected.extend(back.into_iter().filter(|_| is_deleted));
        });
        unexpected.extend(removed.into_iter().filter(|name| take_one(&mut added, name)));
        for name in unexpected {
            if is_list || live.as_ref().is_none_or(|live| live.get(&name).is_none()) {
                *self.missed.entry(name).or_default() += 1;
            }
        }
        if is_list && NAMES_MAX < self.missed.len() {
            self.missed.clear();
            self.doubts.insert(BACK);
        }
        self.doubts.extend((is_list && self.has_newer[side(end)]).then_some(ORDER));
    }

    /// What clients have written or removed after the merge needs no removal.
    fn follow_missed(&mut self, operation: &Command) {
        let Command::WriteValues(write) = operation else { return self.missed.clear() };
        match (Removal::of(write), &write.operation) {
            _ if self.missed.is_empty() => {}
            (Some((Removal::Whole, _)), _) | (_, ValueWrite::String(_)) => self.missed.clear(),
            (_, operation) => {
                let fields = written_fields(operation).into_iter().map(|(field, _)| field);
                let names = operation.removed_names().iter().chain(added_names(operation)).chain(fields);
                names.for_each(|name| _ = self.missed.remove(name));
            }
        }
    }

    /// The removals of clients between the plan and the merge, which must be executed again.
    pub(super) fn missed_commands(&self, key: &Key, kind: ValueType) -> Vec<Command> {
        let names: Vec<_> = self.missed.keys().cloned().collect();
        let chunks = names.chunks(NAMES_MAX).map(<[Blob]>::to_vec);
        let sign = if self.end_of(0) == End::Back { -1 } else { 1 };
        let equal = |operand: &Blob| Comparison { operand: operand.clone(), is_digest: false, if_equal: true };
        let (name, writes): (&str, Vec<ValueWrite>) = match kind {
            ValueType::Hash => ("hdel", chunks.map(|it| HashWrite::Delete(it).into()).collect()),
            ValueType::Set => ("srem", chunks.map(|it| SetWrite::Remove(it).into()).collect()),
            ValueType::SortedSet => ("zrem", chunks.map(|it| SortedSetWrite::Remove(it).into()).collect()),
            ValueType::List => {
                let remove = |(name, count): (&Blob, &usize)| ListWrite::Remove(sign * *count as i64, name.clone());
                ("lrem", self.missed.iter().map(|it| remove(it).into()).collect())
            }
            _ => ("delex", names.iter().map(|it| StringWrite::DeleteIf(Some(equal(it))).into()).collect()),
        };
        let command = |write| WriteValues { name: name.into(), ..WriteValues::internal(vec![key.clone()], write) };
        writes.into_iter().map(|write| command(write).into()).collect()
    }

    fn changed_field(&self) -> Option<String> {
        let field = self.changed_field.as_ref()?;
        let field = field[..field.len().min(100)].escape_ascii();
        Some(format!("the field {field} now has another value; recover a copy with --as"))
    }

    /// Why the key differs, after its merge, from what it would be without the mistake.
    pub(super) fn problems(&self) -> Vec<String> {
        let repeated = self.repetitions.last().map(|index| {
            format!("the same command has removed further elements since; correct its sender, and undo --before-index {index}")
        });
        let repeated = repeated.filter(|_| !self.doubts.contains(REPEATED));
        self.doubts.iter().map(|it| (*it).to_owned()).chain(repeated).chain(self.changed_field()).collect()
    }

    /// Decides what returns to a key that now has the type `live`. It adds to `problems`.
    pub(super) fn verdict(&self, live: Option<ValueType>, unix_ms: u64, problems: &mut Vec<String>) -> Verdict {
        let unchanged = |reason: &str| Verdict::Unchanged(reason.to_owned());
        let is_string = self.parts[0].as_ref().is_some_and(|it| it.kind() == ValueType::String);
        if self.expires_at_ms.is_some_and(|at_ms| at_ms <= unix_ms) {
            return unchanged("the lost key would have expired");
        }
        // A hash in which a third of the fields was set again probably belongs to another job, which must not get the old fields.
        if let Some(conflict) = self.changed_field().filter(|_| (1..=3 * self.fields.1).contains(&self.fields.0)) {
            return Verdict::Conflict(conflict);
        }
        problems.extend(self.problems());
        match self.deletions.first() {
            _ if self.is_empty() && self.has_merged => return unchanged("this was undone before"),
            _ if self.is_empty() => return unchanged("clients have since removed or written all that was lost"),
            Some(index) => {
                return Verdict::Unchanged(format!(
                    "a client has removed the key again, at log index {index}; if that was wrong too, undo it first, or recover a copy"
                ));
            }
            None if self.is_reused && live.is_some() => {
                let conflict = "a new job has got the same number; repeat the command when its hash is removed, or recover a copy with --as";
                return Verdict::Conflict(conflict.to_owned());
            }
            None if self.is_replaced && live.is_some() => {
                return Verdict::Conflict(
                    "the key was overwritten; rename or delete it, and repeat the command".into(),
                );
            }
            None if is_string && live.is_none() && self.is_overwritten => {
                return unchanged("a client has since overwritten the value");
            }
            None if is_string && live == Some(ValueType::String) && self.had_expiry => {
                return unchanged("the lost value had an expiry, and was set again");
            }
            None => {}
        }
        let mut parts = self.parts.clone();
        let (expired, expiring): (Vec<_>, Vec<_>) = self.deadlines.iter().partition(|(_, at_ms)| **at_ms <= unix_ms);
        expired.into_iter().for_each(|(field, _)| _ = edit(&mut parts[0], |hash| hash.remove(field)));
        let parts: Vec<_> = (0..).zip(parts).filter_map(|(n, part)| Some((self.end_of(n), part?))).collect();
        let is_displaced = live.is_some() && parts.iter().any(|(end, _)| self.has_newer[side(*end)]);
        for (applies, doubt) in [(!expiring.is_empty(), FIELD_EXPIRIES), (is_displaced, ORDER)] {
            problems.extend((applies && !self.doubts.contains(doubt)).then(|| doubt.to_owned()));
        }
        Verdict::Restore(parts)
    }
}

/// In Unix time.
fn new_expiry(old: Option<u64>, later: &Later<'_>, expiry: NewExpiry, condition: ExpireIf) -> Option<u64> {
    match expiry {
        NewExpiry::Keep => old,
        _ if old.is_some_and(|at_ms| at_ms <= later.entry.after.unix_ms()) => old,
        NewExpiry::Remove => None,
        NewExpiry::Set(expiry) => Some(later.unix_ms(expiry)).filter(|at_ms| condition.holds(old, *at_ms)).or(old),
    }
}
