//! Operations on the fields of a hash together with their expiries.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use super::access::{Checked, Expiry, Writer};
use super::keys::{ExpireIf, MISSING, NO_EXPIRY};
use super::limit::Limit;
use super::strings::{NewExpiry, SetIf};
use crate::limits::FIELD_EXPIRY_MS_MAX;
use crate::types::blob::Blob;
use crate::types::datum::Datum;
use crate::types::events::EventFlag;
use crate::types::names::Key;
use crate::types::refusal::ValueError;
use crate::types::value_type::ValueType::Hash;

/// Further results for the expiry of one field.
const CONDITION_NOT_MET: i64 = 0;
const CHANGED: i64 = 1;
const DELETED: i64 = 2;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum FieldWrite {
    /// HEXPIRE and its family.
    #[n(0)]
    Expire(#[n(0)] Vec<Blob>, #[n(1)] Expiry, #[n(2)] ExpireIf),
    #[n(1)]
    Persist(#[n(0)] Vec<Blob>),
    /// HGETEX.
    #[n(2)]
    GetAndExpire(#[n(0)] Vec<Blob>, #[n(1)] NewExpiry),
    /// HGETDEL.
    #[n(3)]
    GetAndDelete(#[n(0)] Vec<Blob>),
    /// HSETEX. It sets all fields if the condition holds for each, and otherwise none.
    #[n(4)]
    Set(#[n(0)] Vec<(Blob, Blob)>, #[n(1)] Option<SetIf>, #[n(2)] NewExpiry),
}

/// What a command does with the fields that it has selected.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Keep,
    Persist,
    /// At this time of the state's clock, in milliseconds.
    Expire(u64),
    Delete,
}

impl Action {
    fn at(at_ms: u64, writer: &Writer<'_, '_>) -> Action {
        if at_ms <= writer.context.now_ms { Action::Delete } else { Action::Expire(at_ms) }
    }

    fn of(expiry: NewExpiry, writer: &Writer<'_, '_>) -> Checked<Action> {
        Ok(match expiry {
            NewExpiry::Keep => Action::Keep,
            NewExpiry::Remove => Action::Persist,
            NewExpiry::Set(expiry) => Action::at(resolve(expiry, writer)?, writer),
        })
    }

    /// The fields must exist.
    fn apply(self, key: &Key, fields: &[&Blob], writer: &mut Writer<'_, '_>) -> Checked<()> {
        let (at_ms, event) = match self {
            Action::Keep => return Ok(()),
            _ if fields.is_empty() => return Ok(()),
            Action::Delete => return delete_fields(key, fields.iter().copied(), writer).map(drop),
            Action::Persist => (None, "hpersist"),
            Action::Expire(at_ms) => (Some(at_ms), "hexpire"),
        };
        writer.context.budget.count_elements(fields.len() as u64);
        writer.set_field_expiry(key, fields.iter().copied(), at_ms);
        writer.touch(key);
        writer.context.notify_edit(EventFlag::Hash, event, key, fields.iter().copied());
        Ok(())
    }
}

fn resolve(expiry: Expiry, writer: &Writer<'_, '_>) -> Checked<u64> {
    let at_ms = expiry.resolve(writer.context)?;
    let is_valid = writer.context.state.time_offset().to_unix(at_ms) <= FIELD_EXPIRY_MS_MAX;
    if is_valid { Ok(at_ms) } else { Err(ValueError::InvalidExpiry.into()) }
}

/// Deletes fields with their expiries, and returns how many of them existed.
pub(super) fn delete_fields<'f>(
    key: &Key,
    fields: impl Iterator<Item = &'f Blob>,
    writer: &mut Writer<'_, '_>,
) -> Checked<usize> {
    let deleted: Vec<_> =
        writer.edit_silently(key, Hash, |hash, _| Ok(fields.filter(|it| hash.remove(it)).collect()))?;
    if !deleted.is_empty() {
        writer.set_field_expiry(key, deleted.iter().copied(), None);
        writer.context.notify_edit(EventFlag::Hash, "hdel", key, deleted.iter().copied());
    }
    Ok(deleted.len())
}

/// Sets fields, and returns how many of them are new. They lose their expiries unless `keeps_expiries` is set.
pub(super) fn set_fields(
    key: &Key,
    pairs: &[(Blob, Blob)],
    keeps_expiries: bool,
    writer: &mut Writer<'_, '_>,
) -> Checked<usize> {
    let added =
        writer.edit_silently(key, Hash, |hash, _| Ok(pairs.iter().filter(|it| hash.set(&it.0, &it.1)).count()))?;
    let fields = pairs.iter().map(|(field, _)| field);
    if !keeps_expiries {
        writer.set_field_expiry(key, fields.clone(), None);
    }
    writer.context.notify_edit(EventFlag::Hash, "hset", key, fields);
    Ok(added)
}

/// A field as the command finds it at its place in the list, which may name it several times.
struct Field<'a> {
    value: &'a [u8],
    expires_at_ms: Option<u64>,
}

/// Calls `select` for each field, with `None` if it is missing. That returns the result for the field, and whether `action` applies
/// to it. Nothing changes before all results are known and counted.
fn for_each<'f>(
    fields: &'f [Blob],
    action: Action,
    writer: &mut Writer<'_, '_>,
    select: impl Fn(Option<Field<'_>>) -> (Datum, bool),
) -> Checked<Datum> {
    let key = writer.key(0)?;
    let found = writer.find(key);
    let hash = found.collection(&[Hash])?;
    let mut selected = Vec::new();
    let mut seen = BTreeSet::new();
    let result_of = |limit: &mut Limit, name: &'f Blob| {
        let is_repeated = seen.contains(name);
        let expires_at_ms = match action {
            Action::Expire(at_ms) if is_repeated => Some(at_ms),
            Action::Persist if is_repeated => None,
            _ => writer.context.state.keyspace.values.field_expiry(key, name),
        };
        let value = hash.get(name).filter(|_| !(is_repeated && action == Action::Delete));
        let (result, is_selected) = select(value.map(|value| Field { value, expires_at_ms }));
        limit.count(if let Datum::Bytes(bytes) = &result { bytes.len() } else { 0 })?;
        if is_selected {
            seen.insert(name);
            selected.push(name);
        }
        Ok(result)
    };
    let results = writer.limit.collect(fields.iter(), result_of, Datum::Array)?;
    drop(hash);
    drop(found);
    action.apply(key, &selected, writer)?;
    Ok(results)
}

/// HGETEX and HGETDEL.
fn get_and(action: Action, fields: &[Blob], writer: &mut Writer<'_, '_>) -> Checked<Datum> {
    for_each(fields, action, writer, |field| match field {
        Some(field) => (Datum::bytes(field.value), action != Action::Persist || field.expires_at_ms.is_some()),
        None => (Datum::Null, false),
    })
}

impl FieldWrite {
    pub(super) fn apply(&self, writer: &mut Writer<'_, '_>) -> Checked<Datum> {
        let key = writer.key(0)?;
        writer.len(key, Hash)?;
        match self {
            FieldWrite::Expire(fields, expiry, condition) => {
                let at_ms = resolve(*expiry, writer)?;
                let action = Action::at(at_ms, writer);
                let done = if action == Action::Delete { DELETED } else { CHANGED };
                for_each(fields, action, writer, |field| match field {
                    None => (Datum::Integer(MISSING), false),
                    Some(field) if condition.holds(field.expires_at_ms, at_ms) => (Datum::Integer(done), true),
                    Some(_) => (Datum::Integer(CONDITION_NOT_MET), false),
                })
            }
            FieldWrite::Persist(fields) => for_each(fields, Action::Persist, writer, |field| match field {
                None => (Datum::Integer(MISSING), false),
                Some(Field { expires_at_ms: None, .. }) => (Datum::Integer(NO_EXPIRY), false),
                Some(_) => (Datum::Integer(CHANGED), true),
            }),
            FieldWrite::GetAndExpire(fields, expiry) => get_and(Action::of(*expiry, writer)?, fields, writer),
            FieldWrite::GetAndDelete(fields) => get_and(Action::Delete, fields, writer),
            FieldWrite::Set(pairs, condition, expiry) => {
                let action = Action::of(*expiry, writer)?;
                let fields: Vec<_> = pairs.iter().map(|(field, _)| field).collect();
                if let Some(condition) = condition {
                    let found = writer.find(key);
                    let hash = found.collection(&[Hash])?;
                    if !fields.iter().all(|field| condition.holds(hash.get(field).is_some())) {
                        return Ok(Datum::flag(false));
                    }
                }
                set_fields(key, pairs, action != Action::Persist, writer)?;
                if action != Action::Persist {
                    action.apply(key, &fields, writer)?;
                }
                Ok(Datum::flag(true))
            }
        }
    }
}
