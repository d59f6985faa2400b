//! Operations on strings.

use minicbor::{Decode, Encode};
use xxhash_rust::xxh3::Xxh3;

use super::access::{Checked, Expiry, Reader, Writer};
use super::limit::Limit;
use crate::types::blob::Blob;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::datum::Datum;
use crate::types::events::EventFlag;
use crate::types::names::Key;
use crate::types::number::{add_floats, parse_float, parse_integer};
use crate::types::refusal::ValueError;
use crate::types::value_type::ValueType;
use crate::value::record::Value;
use crate::value::string::{EDITED_WHOLE_BYTES_MAX, Text, WHOLE_BYTES_MAX};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum StringWrite {
    /// SET. Returns the previous string if `get` is set, and otherwise OK, or null if the condition does not hold.
    #[n(0)]
    Set {
        #[n(0)]
        value: Blob,
        #[n(1)]
        condition: Option<SetIf>,
        #[n(2)]
        expiry: NewExpiry,
        #[n(3)]
        get: bool,
    },
    /// MSET and MSETNX, with one value for each key.
    #[n(1)]
    SetMany {
        #[n(0)]
        values: Vec<Blob>,
        #[n(1)]
        if_all_absent: bool,
    },
    /// GETEX.
    #[n(2)]
    GetAndExpire(#[n(0)] NewExpiry),
    /// GETDEL.
    #[n(3)]
    GetAndDelete,
    #[n(4)]
    Increment(#[n(0)] i64),
    /// INCRBYFLOAT, with the increment as the client wrote it.
    #[n(5)]
    IncrementFloat(#[n(0)] Blob),
    #[n(6)]
    Append(#[n(0)] Blob),
    #[n(7)]
    SetRange {
        #[n(0)]
        offset: u64,
        #[n(1)]
        bytes: Blob,
    },
    /// SET with IFEQ, IFNE, IFDEQ or IFDNE. The comparison must hold besides the condition.
    #[n(8)]
    CompareAndSet {
        #[n(0)]
        value: Blob,
        #[n(1)]
        condition: Option<SetIf>,
        #[n(2)]
        expiry: NewExpiry,
        #[n(3)]
        get: bool,
        #[n(4)]
        comparison: Comparison,
    },
    /// DELEX. Without a comparison it deletes a key of any type.
    #[n(9)]
    DeleteIf(#[n(0)] Option<Comparison>),
    /// MSETEX, with one value for each key. It sets all keys if the condition holds for each, and otherwise none.
    #[n(10)]
    SetManyAndExpire {
        #[n(0)]
        values: Vec<Blob>,
        #[n(1)]
        condition: Option<SetIf>,
        #[n(2)]
        expiry: NewExpiry,
    },
}

/// A condition on the current string. A missing one differs from all strings.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Comparison {
    #[n(0)]
    pub operand: Blob,
    /// The operand is a result of DIGEST, and not a string.
    #[n(1)]
    pub is_digest: bool,
    /// It holds if the string is equal, and not if it differs.
    #[n(2)]
    pub if_equal: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum SetIf {
    #[n(0)]
    Absent,
    #[n(1)]
    Present,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum NewExpiry {
    #[n(0)]
    Remove,
    #[n(1)]
    Keep,
    #[n(2)]
    Set(#[n(0)] Expiry),
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum StringRead {
    #[n(0)]
    Get,
    /// MGET.
    #[n(1)]
    GetMany,
    #[n(2)]
    Length,
    /// GETRANGE.
    #[n(3)]
    Range(#[n(0)] i64, #[n(1)] i64),
    #[n(4)]
    Digest,
}

const SET: (EventFlag, &str) = (EventFlag::String, "set");
const EXPIRE: (EventFlag, &str) = (EventFlag::Generic, "expire");

/// The result of DIGEST: 16 hexadecimal digits.
fn digest(string: Text<'_>) -> String {
    let mut hasher = Xxh3::new();
    string.pieces(0..string.len()).for_each(|piece| hasher.update(piece));
    format!("{:016x}", hasher.digest())
}

impl Comparison {
    fn holds(&self, key: &Key, writer: &mut Writer<'_, '_>) -> Checked<bool> {
        let found = writer.find(key);
        let is_equal = match found.string()? {
            None => false,
            Some(_) if self.is_digest && self.operand.len() != 16 => return Err(ValueError::InvalidDigest.into()),
            Some(string) if self.is_digest => {
                writer.count_bytes(string.len());
                digest(string).as_bytes().eq_ignore_ascii_case(&self.operand)
            }
            Some(string) => string.len() == self.operand.len() && string.range(0..string.len()) == self.operand,
        };
        Ok(is_equal == self.if_equal)
    }
}

impl SetIf {
    pub(super) fn holds(self, exists: bool) -> bool {
        exists == (self == SetIf::Present)
    }
}

impl NewExpiry {
    fn resolve(self, writer: &Writer<'_, '_>, key: &Key) -> Checked<Option<u64>> {
        match self {
            NewExpiry::Remove => Ok(None),
            NewExpiry::Keep => Ok(writer.expiry(key)),
            NewExpiry::Set(expiry) => expiry.resolve(writer.context).map(Some),
        }
    }
}

pub(super) fn check_length(writer: &Writer<'_, '_>, length: u64) -> Checked<()> {
    let bytes_max = writer.context.state.limits_in_log().get(ClusterLimit::String);
    if length <= bytes_max { Ok(()) } else { Err(ValueError::StringTooLong.into()) }
}

/// A string in the form for its length. `whole_bytes_max` is the longest that stays in one piece.
fn value_of(bytes: Blob, whole_bytes_max: usize, writer: &Writer<'_, '_>) -> Option<Value> {
    let is_chunked = whole_bytes_max < bytes.len() && writer.context.state.rule_set().has_chunks;
    Some(if is_chunked { Value::chunked(&bytes) } else { Value::String(bytes) })
}

/// APPEND if there is no offset, and otherwise SETRANGE. Returns the new length.
pub(super) fn write_part(offset: Option<u64>, part: &[u8], key: &Key, writer: &mut Writer<'_, '_>) -> Checked<Datum> {
    let found = writer.find(key);
    let old = found.string()?;
    let old_len = old.map_or(0, Text::len);
    if part.is_empty() && offset.is_some() {
        return Ok(Datum::count(old_len));
    }
    let offset = offset.unwrap_or(old_len as u64);
    check_length(writer, offset.saturating_add(part.len() as u64))?;
    let range = offset as usize..offset as usize + part.len();
    let len = old_len.max(range.end);
    if let Some(Text::Chunks(_)) = old {
        drop(found);
        writer.count_bytes(len - old_len + part.len());
        writer.edit_silently(key, ValueType::String, |chunks, _| {
            chunks.write_at(range.start, part);
            Ok(())
        })?;
        return Ok(Datum::count(len));
    }
    let mut new = Vec::with_capacity(len);
    new.extend_from_slice(&old.map_or(Blob::from(""), |old| old.range(0..old_len)));
    new.resize(len, 0);
    new[range].copy_from_slice(part);
    writer.count_bytes(len);
    writer.put(key, value_of(new[..].into(), EDITED_WHOLE_BYTES_MAX, writer), writer.expiry(key));
    Ok(Datum::count(len))
}

/// Sets all keys of the command if the condition holds for each, and returns true then.
fn set_many(
    values: &[Blob],
    condition: Option<SetIf>,
    expiry: NewExpiry,
    writer: &mut Writer<'_, '_>,
) -> Checked<bool> {
    values.iter().try_for_each(|value| check_length(writer, value.len() as u64))?;
    // An invalid time is refused even if the condition does not hold.
    expiry.resolve(writer, writer.key(0)?)?;
    let exists = |key| writer.context.state.value_type(key).is_some();
    if condition.is_some_and(|condition| !writer.keys.iter().all(|key| condition.holds(exists(key)))) {
        return Ok(false);
    }
    let events: &[_] = if matches!(expiry, NewExpiry::Set(_)) { &[EXPIRE, SET] } else { &[SET] };
    for (key, value) in writer.keys.iter().zip(values) {
        writer.replace(key, value_of(value.clone(), WHOLE_BYTES_MAX, writer), expiry.resolve(writer, key)?, events);
    }
    Ok(true)
}

impl StringWrite {
    pub(super) fn apply(&self, writer: &mut Writer<'_, '_>) -> Checked<Datum> {
        let key = writer.key(0)?;
        let exists = |key| writer.context.state.value_type(key).is_some();
        match self {
            StringWrite::Set { value, condition, expiry, get }
            | StringWrite::CompareAndSet { value, condition, expiry, get, .. } => {
                check_length(writer, value.len() as u64)?;
                let expires_at_ms = expiry.resolve(writer, key)?;
                let mut holds = condition.is_none_or(|condition| condition.holds(exists(key)));
                if let (true, StringWrite::CompareAndSet { comparison, .. }) = (holds, self) {
                    holds = comparison.holds(key, writer)?;
                }
                let result = match (get, holds) {
                    (true, _) => {
                        let found = writer.find(key);
                        writer.limit.string(found.string()?)?
                    }
                    (false, true) => Datum::Ok,
                    (false, false) => Datum::Null,
                };
                if holds {
                    let events: &[_] = if matches!(expiry, NewExpiry::Set(_)) { &[SET, EXPIRE] } else { &[SET] };
                    writer.replace(key, value_of(value.clone(), WHOLE_BYTES_MAX, writer), expires_at_ms, events);
                }
                Ok(result)
            }
            StringWrite::SetMany { values, if_all_absent: true } => {
                set_many(values, Some(SetIf::Absent), NewExpiry::Remove, writer).map(Datum::flag)
            }
            StringWrite::SetMany { values, .. } => set_many(values, None, NewExpiry::Remove, writer).map(|_| Datum::Ok),
            StringWrite::SetManyAndExpire { values, condition, expiry } => {
                set_many(values, *condition, *expiry, writer).map(Datum::flag)
            }
            StringWrite::Append(part) => {
                write_part(None, part, key, writer).inspect(|_| writer.context.notify(EventFlag::String, "append", key))
            }
            StringWrite::SetRange { offset, bytes } => {
                let length = write_part(Some(*offset), bytes, key, writer)?;
                if !bytes.is_empty() {
                    writer.context.notify(EventFlag::String, "setrange", key);
                }
                Ok(length)
            }
            StringWrite::DeleteIf(comparison) => {
                let holds = match (writer.context.state.value_type(key), comparison) {
                    (None, _) => false,
                    (Some(_), None) => true,
                    (Some(ValueType::String), Some(comparison)) => comparison.holds(key, writer)?,
                    (Some(_), Some(_)) => return Err(ValueError::NotAString.into()),
                };
                if holds {
                    writer.delete(key);
                }
                Ok(Datum::flag(holds))
            }
            _ => self.change(writer.find(key).string()?, key, writer),
        }
    }

    /// Applies an operation that needs the current string.
    fn change(&self, old: Option<Text<'_>>, key: &Key, writer: &mut Writer<'_, '_>) -> Checked<Datum> {
        // A string of chunks is too long for a number.
        let number = old.map_or(&b"0"[..], |old| if let Text::Whole(bytes) = old { bytes } else { b"" });
        let (new, result, event) = match self {
            StringWrite::Set { .. }
            | StringWrite::CompareAndSet { .. }
            | StringWrite::SetMany { .. }
            | StringWrite::SetManyAndExpire { .. }
            | StringWrite::DeleteIf(_)
            | StringWrite::Append(_)
            | StringWrite::SetRange { .. } => return Ok(Datum::Null),
            StringWrite::GetAndExpire(_) | StringWrite::GetAndDelete if old.is_none() => return Ok(Datum::Null),
            StringWrite::GetAndExpire(expiry) => {
                let result = writer.limit.string(old)?;
                let at_ms = expiry.resolve(writer, key)?;
                if at_ms != writer.expiry(key) {
                    writer.set_expiry(key, at_ms);
                } else if matches!(expiry, NewExpiry::Set(_)) {
                    writer.context.notify(EventFlag::Generic, "expire", key);
                }
                return Ok(result);
            }
            StringWrite::GetAndDelete => return writer.limit.string(old).inspect(|_| writer.delete(key)),
            StringWrite::Increment(by) => {
                let number = parse_integer(number).ok_or(ValueError::NotAnInteger)?;
                let sum = number.checked_add(*by).ok_or(ValueError::Overflow)?;
                (itoa::Buffer::new().format(sum).into(), Datum::Integer(sum), "incrby")
            }
            StringWrite::IncrementFloat(by) => {
                parse_float(number).and(parse_float(by)).ok_or(ValueError::NotAFloat)?;
                let sum = Blob::from(add_floats(number, by).ok_or(ValueError::NotFinite)?.as_str());
                (sum.clone(), Datum::Bytes(sum), "incrbyfloat")
            }
        };
        writer.put(key, Some(Value::String(new)), writer.expiry(key));
        writer.context.notify(EventFlag::String, event, key);
        Ok(result)
    }
}

impl StringRead {
    pub(super) fn answer(&self, reader: &mut Reader<'_>) -> Checked<Datum> {
        let first = reader.first();
        match *self {
            StringRead::Get => reader.limit.string(first.string()?),
            StringRead::GetMany => {
                let strings = reader.found.iter().map(|found| found.string().unwrap_or_default());
                reader.limit.check(0, strings.clone().flatten().map(Text::len).sum())?;
                reader.limit.collect(strings, Limit::string, Datum::Array)
            }
            StringRead::Length => Ok(Datum::count(first.string()?.map_or(0, Text::len))),
            StringRead::Digest => Ok(first.string()?.map_or(Datum::Null, |string| {
                reader.count_bytes(string.len());
                Datum::bytes(digest(string).as_bytes())
            })),
            StringRead::Range(start, stop) => {
                let string = first.string()?;
                let len = string.map_or(0, Text::len);
                // Unlike LRANGE, an end before the first byte means the first byte.
                let absolute = |index: i64| if index < 0 { (index + len as i64).max(0) } else { index } as usize;
                let range = absolute(start)..absolute(stop).saturating_add(1).min(len);
                let string = string.filter(|_| !(range.is_empty() || stop < start && start < 0));
                reader.limit.count(string.map_or(0, |_| range.len()))?;
                Ok(Datum::Bytes(string.map_or(Blob::from(""), |string| string.range(range))))
            }
        }
    }
}
