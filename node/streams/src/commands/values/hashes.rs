//! Operations on hashes.

use minicbor::{Decode, Encode};

use super::access::{Checked, Reader, Scan, Writer};
use super::fields::{delete_fields, set_fields};
use super::limit::Limit;
use crate::types::blob::Blob;
use crate::types::datum::Datum;
use crate::types::events::EventFlag;
use crate::types::number::{add_floats, parse_float, parse_integer};
use crate::types::refusal::ValueError;
use crate::types::value_type::ValueType;
use crate::value::collection::Collection;
use crate::value::pages::Item;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum HashWrite {
    /// HSET. Returns the number of new fields.
    #[n(0)]
    Set(#[n(0)] Vec<(Blob, Blob)>),
    /// HSETNX.
    #[n(1)]
    SetIfAbsent(#[n(0)] Blob, #[n(1)] Blob),
    #[n(2)]
    Delete(#[n(0)] Vec<Blob>),
    #[n(3)]
    Increment(#[n(0)] Blob, #[n(1)] i64),
    /// HINCRBYFLOAT, with the increment as the client wrote it.
    #[n(4)]
    IncrementFloat(#[n(0)] Blob, #[n(1)] Blob),
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum HashRead {
    #[n(0)]
    Get(#[n(0)] Blob),
    /// HMGET.
    #[n(1)]
    GetMany(#[n(0)] Vec<Blob>),
    #[n(2)]
    GetAll,
    /// HKEYS.
    #[n(3)]
    Fields,
    #[n(4)]
    Values,
    #[n(5)]
    Length,
    #[n(6)]
    Exists(#[n(0)] Blob),
    /// HSTRLEN.
    #[n(7)]
    ValueLength(#[n(0)] Blob),
    /// HRANDFIELD. Without a count it returns one field and no array.
    #[n(8)]
    Random {
        #[n(0)]
        count: Option<i64>,
        #[n(1)]
        with_values: bool,
    },
    #[n(9)]
    Scan {
        #[n(0)]
        scan: Scan,
        #[n(1)]
        with_values: bool,
    },
}

impl HashWrite {
    pub(super) fn apply(&self, writer: &mut Writer<'_, '_>) -> Checked<Datum> {
        let key = writer.key(0)?;
        match self {
            HashWrite::Set(pairs) => set_fields(key, pairs, false, writer).map(Datum::count),
            HashWrite::Delete(fields) => delete_fields(key, fields.iter(), writer).map(Datum::count),
            HashWrite::SetIfAbsent(field, value) => edit_field(field, "hset", writer, |hash| {
                let is_set = hash.get(field).is_none() && hash.set(field, value);
                Ok((Datum::flag(is_set), is_set))
            }),
            HashWrite::Increment(field, by) => edit_field(field, "hincrby", writer, |hash| {
                let number = hash.get(field).map_or(Some(0), parse_integer).ok_or(ValueError::FieldNotAnInteger)?;
                let sum = number.checked_add(*by).ok_or(ValueError::Overflow)?;
                hash.set(field, itoa::Buffer::new().format(sum).as_bytes());
                Ok((Datum::Integer(sum), true))
            }),
            HashWrite::IncrementFloat(field, by) => edit_field(field, "hincrbyfloat", writer, |hash| {
                let number = hash.get(field).unwrap_or(b"0");
                parse_float(number).ok_or(ValueError::FieldNotAFloat)?;
                let sum = add_floats(number, by).ok_or(ValueError::NotFinite)?;
                hash.set(field, sum.as_bytes());
                Ok((Datum::bytes(sum.as_bytes()), true))
            }),
        }
    }
}

/// Changes one field, which keeps its expiry. `edit` returns the result, and whether it has set the field.
fn edit_field(
    field: &Blob,
    event: &str,
    writer: &mut Writer<'_, '_>,
    edit: impl FnOnce(&mut Collection) -> Checked<(Datum, bool)>,
) -> Checked<Datum> {
    let key = writer.key(0)?;
    let (result, is_set) = writer.edit_silently(key, ValueType::Hash, |hash, _| edit(hash))?;
    if is_set {
        writer.context.notify_edit(EventFlag::Hash, event, key, [field]);
    }
    Ok(result)
}

fn pairs<'a>(
    items: impl Iterator<Item = Item<'a>>,
    limit: &mut Limit,
    finish: fn(Vec<(Blob, Blob)>) -> Datum,
) -> Checked<Datum> {
    limit.check(items.size_hint().0.saturating_mul(2), 0)?;
    limit.collect(items, |limit, (field, value)| Ok((limit.take(field)?, limit.take(value)?)), finish)
}

impl HashRead {
    pub(super) fn answer(&self, reader: &mut Reader<'_>) -> Checked<Datum> {
        let hash = reader.first().collection(&[ValueType::Hash])?;
        let Reader { limit, random, .. } = reader;
        if matches!(self, HashRead::GetAll | HashRead::Fields | HashRead::Values) {
            limit.check(hash.len(), 0)?;
        }
        match self {
            HashRead::Get(field) => limit.optional(hash.get(field)),
            HashRead::GetMany(fields) => {
                limit.collect(fields.iter().map(|field| hash.get(field)), Limit::optional, Datum::Array)
            }
            HashRead::GetAll => pairs(hash.items.iter(), limit, Datum::Map),
            HashRead::Fields => limit.array(hash.items.iter().map(|(field, _)| field)),
            HashRead::Values => limit.array(hash.items.iter().map(|(_, value)| value)),
            HashRead::Length => Ok(Datum::count(hash.len())),
            HashRead::Exists(field) => Ok(Datum::flag(hash.get(field).is_some())),
            HashRead::ValueLength(field) => Ok(Datum::count(hash.get(field).map_or(0, <[u8]>::len))),
            HashRead::Random { count: None, .. } => limit.optional(random.choose(&hash, -1).next().map(|it| it.0)),
            HashRead::Random { count: Some(count), with_values: true } => {
                pairs(random.choose(&hash, *count), limit, Datum::Fields)
            }
            HashRead::Random { count: Some(count), .. } => limit.array(random.choose(&hash, *count).map(|it| it.0)),
            HashRead::Scan { scan, with_values: true } => scan.of(&hash, reader, |value| Some(value.into())),
            HashRead::Scan { scan, with_values: false } => scan.of(&hash, reader, |_| None),
        }
    }
}
