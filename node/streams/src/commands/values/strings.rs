//! Operations on strings.

use minicbor::{Decode, Encode};

use super::access::{Checked, Expiry, Reader, Writer};
use crate::limits::STRING_BYTES_MAX;
use crate::types::blob::Blob;
use crate::types::datum::Datum;
use crate::types::names::Key;
use crate::types::number::{add_floats, parse_float, parse_integer};
use crate::types::refusal::ValueError;
use crate::value::record::Value;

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

fn check_length(length: u64) -> Checked<()> {
    if length <= STRING_BYTES_MAX as u64 { Ok(()) } else { Err(ValueError::StringTooLong.into()) }
}

impl StringWrite {
    pub(super) fn apply(&self, writer: &mut Writer<'_, '_>) -> Checked<Datum> {
        let key = writer.key(0)?;
        let exists = |key| writer.context.state.value_type(key).is_some();
        match self {
            StringWrite::Set { value, condition, expiry, get } => {
                check_length(value.len() as u64)?;
                let expires_at_ms = expiry.resolve(writer, key)?;
                let holds = condition.is_none_or(|condition| exists(key) == (condition == SetIf::Present));
                let result = match (get, holds) {
                    (true, _) => {
                        let found = writer.find(key);
                        writer.limit.string(found.string()?)?
                    }
                    (false, true) => Datum::Ok,
                    (false, false) => Datum::Null,
                };
                if holds {
                    writer.put(key, Some(Value::String(value.clone())), expires_at_ms);
                }
                Ok(result)
            }
            StringWrite::SetMany { values, if_all_absent } => {
                values.iter().try_for_each(|value| check_length(value.len() as u64))?;
                if *if_all_absent && writer.keys.iter().any(exists) {
                    return Ok(Datum::flag(false));
                }
                for (key, value) in writer.keys.iter().zip(values) {
                    writer.put(key, Some(Value::String(value.clone())), None);
                }
                Ok(if *if_all_absent { Datum::flag(true) } else { Datum::Ok })
            }
            _ => self.change(writer.find(key).string()?, key, writer),
        }
    }

    /// Applies an operation that needs the current string.
    fn change(&self, old: Option<&Blob>, key: &Key, writer: &mut Writer<'_, '_>) -> Checked<Datum> {
        let bytes = old.map_or(&[][..], |old| old);
        let (new, result) = match self {
            StringWrite::Set { .. } | StringWrite::SetMany { .. } => return Ok(Datum::Null),
            StringWrite::GetAndExpire(_) | StringWrite::GetAndDelete if old.is_none() => return Ok(Datum::Null),
            StringWrite::GetAndExpire(expiry) => {
                let result = writer.limit.string(old)?;
                let at_ms = expiry.resolve(writer, key)?;
                if at_ms != writer.expiry(key) {
                    writer.set_expiry(key, at_ms);
                }
                return Ok(result);
            }
            StringWrite::GetAndDelete => return writer.limit.string(old).inspect(|_| writer.put(key, None, None)),
            StringWrite::Increment(by) => {
                let number = old.map_or(Some(0), |old| parse_integer(old)).ok_or(ValueError::NotAnInteger)?;
                let sum = number.checked_add(*by).ok_or(ValueError::Overflow)?;
                (itoa::Buffer::new().format(sum).into(), Datum::Integer(sum))
            }
            StringWrite::IncrementFloat(by) => {
                let number = if old.is_some() { bytes } else { b"0" };
                parse_float(number).and(parse_float(by)).ok_or(ValueError::NotAFloat)?;
                let sum = Blob::from(add_floats(number, by).ok_or(ValueError::NotFinite)?.as_str());
                (sum.clone(), Datum::Bytes(sum))
            }
            StringWrite::Append(added) => {
                check_length((bytes.len() + added.len()) as u64)?;
                (Blob::from(&[bytes, added].concat()[..]), Datum::count(bytes.len() + added.len()))
            }
            StringWrite::SetRange { bytes: part, .. } if part.is_empty() => return Ok(Datum::count(bytes.len())),
            StringWrite::SetRange { offset, bytes: part } => {
                check_length(offset.saturating_add(part.len() as u64))?;
                let range = *offset as usize..*offset as usize + part.len();
                let mut new = bytes.to_vec();
                new.resize(new.len().max(range.end), 0);
                new[range].copy_from_slice(part);
                (Blob::from(&new[..]), Datum::count(new.len()))
            }
        };
        writer.put(key, Some(Value::String(new)), writer.expiry(key));
        Ok(result)
    }
}

impl StringRead {
    pub(super) fn answer(&self, reader: &mut Reader<'_>) -> Checked<Datum> {
        let first = reader.first();
        let bytes = || first.string().map(|string| string.map_or(&[][..], |bytes| bytes));
        match *self {
            StringRead::Get => reader.limit.string(first.string()?),
            StringRead::GetMany => {
                let strings = reader.found.iter().map(|found| reader.limit.string(found.string().unwrap_or_default()));
                strings.collect::<Checked<_>>().map(Datum::Array)
            }
            StringRead::Length => Ok(Datum::count(bytes()?.len())),
            StringRead::Range(start, stop) => {
                let bytes = bytes()?;
                // Unlike LRANGE, an end before the first byte means the first byte.
                let absolute =
                    |index: i64| if index < 0 { (index + bytes.len() as i64).max(0) } else { index } as usize;
                let range = absolute(start)..absolute(stop).saturating_add(1).min(bytes.len());
                let part = bytes.get(range).filter(|_| !(stop < start && start < 0));
                reader.limit.take(part.unwrap_or_default()).map(Datum::Bytes)
            }
        }
    }
}
