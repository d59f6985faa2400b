//! Converts the result of a script to its reply. No metamethod is called.

use std::ffi::CStr;
use std::ops::ControlFlow::Continue;

use bytes::Bytes;
use millstream_streams::limits::REPLY_ELEMENT_BYTES;
use millstream_streams::redis::{Resp, Version};
use mlua::{Error, Result};

use super::context::Context;
use super::control::{Control, message};
use super::stack::{Table, Value};
use crate::failure::{Failure, Outcome};
use crate::limits::DEPTH_MAX;

/// The size of a value without its text.
const VALUE_BYTES: usize = REPLY_ELEMENT_BYTES as usize;
/// The bytes of the reply between polls.
const POLL_BYTES: usize = 128 * VALUE_BYTES;

/// Converts in the version that the script has chosen with `redis.setresp`.
pub(super) fn convert(value: Value, context: &Context) -> Outcome<Resp> {
    let control = &context.control;
    let mut converter = ToResp { version: context.version.get(), control, size: 0, is_too_deep: false };
    converter.value(value, 0).map_err(|error| match converter.is_too_deep {
        true => Failure::err(message(&error)),
        false => control.abort_for(&error).into(),
    })
}

struct ToResp<'a, 'h> {
    version: Version,
    control: &'a Control<'h>,
    size: usize,
    /// The conversion has failed with the only error that does not abort the script.
    is_too_deep: bool,
}

impl ToResp<'_, '_> {
    fn value(&mut self, value: Value, depth: usize) -> Result<Resp> {
        self.count(VALUE_BYTES)?;
        Ok(match value {
            Value::String(string) => {
                self.count(string.len())?;
                Resp::Bulk(Bytes::copy_from_slice(string))
            }
            Value::Number(number) => Resp::Integer(truncate(number)),
            Value::Boolean(value) if self.version == Version::Three => Resp::Boolean(value),
            Value::Boolean(true) => Resp::Integer(1),
            Value::Table(_) if depth == DEPTH_MAX => {
                let error = format!("the reply is nested deeper than {DEPTH_MAX} levels");
                self.control.host().limit_reached(&error).map_err(|abort| self.control.abort(abort))?;
                self.is_too_deep = true;
                return Err(Error::runtime("reached lua stack limit"));
            }
            Value::Table(table) => self.table(table, depth + 1)?,
            _ => Resp::Null,
        })
    }

    fn table(&mut self, table: Table, depth: usize) -> Result<Resp> {
        if let Some(reply) = self.scalar(table)? {
            return Ok(reply);
        }
        if let Some(map) = table.field(c"map", |map| map.table().map(|map| self.map(map, depth)))? {
            return map;
        }
        if let Some(set) = table.field(c"set", |set| set.table().map(|set| self.set(set, depth)))? {
            return set;
        }
        let mut items = Vec::new();
        table.sequence(|item| self.value(item, depth).map(|item| items.push(item)))?;
        Ok(Resp::Array(items))
    }

    fn map(&mut self, table: Table, depth: usize) -> Result<Resp> {
        let mut pairs = Vec::new();
        table.pairs(|name, value| {
            pairs.push((self.value(name, depth)?, self.value(value, depth)?));
            Ok(Continue(()))
        })?;
        Ok(Resp::Map(pairs))
    }

    fn set(&mut self, table: Table, depth: usize) -> Result<Resp> {
        let mut members = Vec::new();
        table.pairs(|member, _| {
            members.push(self.value(member, depth)?);
            Ok(Continue(()))
        })?;
        Ok(Resp::Set(members))
    }

    /// Returns the reply for a table that stands for a single value, such as `{ok = "OK"}`.
    fn scalar(&mut self, table: Table) -> Result<Option<Resp>> {
        if let Some(text) = self.text(table, c"err")? {
            return Ok(Some(Resp::Error(text)));
        }
        if let Some(text) = self.text(table, c"ok")? {
            return Ok(Some(Resp::Line(text)));
        }
        if let Some(number) = table.field(c"double", |number| number.number())? {
            return Ok(Some(Resp::Double(number)));
        }
        if let Some(digits) = self.text(table, c"big_number")? {
            return Ok(Some(Resp::BigNumber(digits)));
        }
        table.field(c"verbatim_string", |verbatim| match verbatim {
            Value::Table(verbatim) if verbatim.field(c"format", |format| format.bytes().is_some())? => {
                Ok(self.text(verbatim, c"string")?.map(Resp::Verbatim))
            }
            _ => Ok(None),
        })?
    }

    fn text(&mut self, table: Table, name: &CStr) -> Result<Option<String>> {
        table.field(name, |value| {
            let Value::String(text) = value else { return Ok(None) };
            self.count(text.utf8_chunks().map(|it| it.valid().len() + 3 * it.invalid().len()).sum())?;
            Ok(Some(String::from_utf8_lossy(text).into_owned()))
        })?
    }

    fn count(&mut self, bytes: usize) -> Result<()> {
        let is_poll_due = self.size % POLL_BYTES + bytes >= POLL_BYTES;
        self.size += bytes;
        self.control.host().check_reply(self.size).map_err(|abort| self.control.abort(abort))?;
        if is_poll_due { self.control.poll() } else { Ok(()) }
    }
}

/// Converts as Redis does on x86-64, where NaN and numbers out of range become the smallest integer.
fn truncate(number: f64) -> i64 {
    if number < i64::MAX as f64 { number as i64 } else { i64::MIN }
}
