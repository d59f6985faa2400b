//! The `cmsgpack` library. As in Redis, strings may hold any bytes, and the binary and extension types are not
//! supported.

use std::ops::ControlFlow::Continue;

use mlua::{Error, Result};
use rmp::{Marker, encode};

use super::call::{Call, Functions};
use crate::limits::DEPTH_MAX;
use crate::lua::stack::{Exit, Table, Value};

/// As in Redis, a table below this many others is packed as nil.
const PACKED_DEPTH_MAX: usize = 16;

pub(super) const FUNCTIONS: Functions = &[
    ("pack", pack),
    ("unpack", |call| unpack(call, 0, 0)),
    ("unpack_one", |call| unpack(call, 1, call.integer_or(2, 0)?)),
    ("unpack_limit", |call| unpack(call, call.integer(2)?, call.integer_or(3, 0)?)),
];

fn pack(call: &Call) -> Result<Exit> {
    if call.count() == 0 {
        return Err(call.bad_argument(0, "MessagePack pack needs input."));
    }
    let mut out = Vec::new();
    (1..=call.count()).try_for_each(|position| put_value(call, call.value(position), 0, &mut out))?;
    call.returns_string(out)
}

fn put_value(call: &Call, value: Value, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    call.step(out.len())?;
    match value {
        Value::Table(table) if depth < PACKED_DEPTH_MAX => put_table(call, table, depth + 1, out),
        Value::String(string) => {
            encode::write_str_len(out, string.len() as u32).map_err(Error::runtime)?;
            out.extend_from_slice(string);
            Ok(())
        }
        Value::Boolean(value) => encode::write_bool(out, value).map_err(Error::runtime),
        Value::Number(number) => put_number(number, out).map_err(Error::runtime),
        _ => encode::write_nil(out).map_err(Error::runtime),
    }
}

fn put_number(number: f64, out: &mut Vec<u8>) -> std::result::Result<(), encode::ValueWriteError> {
    if number.fract() == 0.0 && (i64::MIN as f64..i64::MAX as f64).contains(&number) {
        encode::write_sint(out, number as i64).map(drop)
    } else if f64::from(number as f32) == number {
        encode::write_f32(out, number as f32)
    } else {
        encode::write_f64(out, number)
    }
}

/// A table is an array if its keys are the integers from 1 to their count.
fn put_table(call: &Call, table: Table, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    let mut count = 0;
    let mut largest = 0.0;
    table.pairs(|key, _| {
        call.step(0)?;
        let index = key.number().filter(|key| *key >= 1.0 && key.fract() == 0.0);
        count += 1;
        largest = index.unwrap_or(f64::INFINITY).max(largest);
        Ok(Continue(()))
    })?;
    if largest == f64::from(count) {
        encode::write_array_len(out, count).map_err(Error::runtime)?;
        return table.sequence(|item| put_value(call, item, depth, out));
    }
    encode::write_map_len(out, count).map_err(Error::runtime)?;
    table.pairs(|key, value| {
        put_value(call, key, depth, out)?;
        put_value(call, value, depth, out).map(Continue)
    })
}

/// Returns all values if `limit` and `offset` are 0. Otherwise returns the next offset, or -1 at the end, and up to
/// `limit` values.
fn unpack(call: &Call, limit: i64, offset: i64) -> Result<Exit> {
    let input = call.string(1)?;
    if offset < 0 || limit < 0 {
        return Err(Error::runtime(format!("Invalid request to unpack with offset of {offset} and limit of {limit}.")));
    }
    let beyond = || Error::runtime(format!("Start offset {offset} greater than input length {}.", input.len()));
    let mut decoder = Decoder { call, rest: input.get(offset as usize..).ok_or_else(beyond)? };
    let is_all = limit == 0 && offset == 0;
    while !decoder.rest.is_empty() && (is_all || (call.stack.pushed() as i64) < limit) {
        call.step(0)?;
        decoder.value(0)?;
    }
    if !is_all {
        let next = if decoder.rest.is_empty() { -1.0 } else { (input.len() - decoder.rest.len()) as f64 };
        call.stack.push_number(next)?;
        call.stack.move_to_front();
    }
    Ok(Exit::Return)
}

/// Pushes the values that it reads.
struct Decoder<'a, 'h> {
    call: &'a Call<'a, 'h>,
    rest: &'a [u8],
}

impl<'a> Decoder<'a, '_> {
    fn value(&mut self, depth: usize) -> Result<()> {
        let stack = self.call.stack;
        let marker = Marker::from_u8(self.unsigned(1)? as u8);
        let length = match marker {
            Marker::FixStr(length) | Marker::FixArray(length) | Marker::FixMap(length) => length.into(),
            Marker::Str8 => self.unsigned(1)?,
            Marker::Str16 | Marker::Array16 | Marker::Map16 => self.unsigned(2)?,
            Marker::Str32 | Marker::Array32 | Marker::Map32 => self.unsigned(4)?,
            _ => return self.scalar(marker),
        } as usize;
        if matches!(marker, Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32) {
            return stack.push_string(self.take(length)?);
        }
        if depth == DEPTH_MAX {
            self.call.note_depth(depth + 1);
            return Err(too_deep());
        }
        stack.push_table(0, 0)?;
        let is_map = matches!(marker, Marker::FixMap(_) | Marker::Map16 | Marker::Map32);
        for index in 1..=length {
            self.call.step(0)?;
            self.value(depth + 1)?;
            if is_map {
                self.value(depth + 1)?;
                stack.set_pair()?;
            } else {
                stack.set_item(index)?;
            }
        }
        Ok(())
    }

    fn scalar(&mut self, marker: Marker) -> Result<()> {
        let stack = self.call.stack;
        stack.push_number(match marker {
            Marker::Null => return stack.push_nil(),
            Marker::True | Marker::False => return stack.push_boolean(marker == Marker::True),
            Marker::FixPos(number) => number.into(),
            Marker::FixNeg(number) => number.into(),
            Marker::U8 => self.unsigned(1)? as f64,
            Marker::U16 => self.unsigned(2)? as f64,
            Marker::U32 => self.unsigned(4)? as f64,
            Marker::I8 => (self.unsigned(1)? as i8).into(),
            Marker::I16 => (self.unsigned(2)? as i16).into(),
            Marker::I32 => (self.unsigned(4)? as i32).into(),
            // Redis also reads the unsigned type with a sign.
            Marker::I64 | Marker::U64 => self.unsigned(8)? as i64 as f64,
            Marker::F32 => f32::from_bits(self.unsigned(4)? as u32).into(),
            Marker::F64 => f64::from_bits(self.unsigned(8)?),
            _ => return Err(Error::runtime("Bad data format in input.")),
        })
    }

    fn unsigned(&mut self, bytes: usize) -> Result<u64> {
        Ok(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn take(&mut self, bytes: usize) -> Result<&'a [u8]> {
        self.rest.split_off(..bytes).ok_or_else(|| Error::runtime("Missing bytes in input."))
    }
}

fn too_deep() -> Error {
    Error::runtime(format!("MessagePack data is nested deeper than {DEPTH_MAX} levels."))
}
