//! Converts the result of a script to its reply. No metamethod is called.

use bytes::Bytes;
use millstream_streams::limits::REPLY_ELEMENT_BYTES;
use millstream_streams::redis::{Resp, Version};
use mlua::{Table, Value};

use super::control::Control;
use super::value::{bytes, number};
use crate::failure::{Failure, Outcome};
use crate::host::{Abort, Host};
use crate::limits::DEPTH_MAX;

/// The size of a value without its text.
const VALUE_BYTES: usize = REPLY_ELEMENT_BYTES as usize;
/// The bytes of the reply between polls.
const POLL_BYTES: usize = 128 * VALUE_BYTES;

/// `version` is the one that the script has chosen with `redis.setresp`.
pub(super) fn convert(value: &Value, version: Version, control: &Control, host: &mut dyn Host) -> Outcome<Resp> {
    ToResp { version, control, host, size: 0 }.value(value, 0)
}

struct ToResp<'a> {
    version: Version,
    control: &'a Control,
    host: &'a mut dyn Host,
    size: usize,
}

impl ToResp<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> Outcome<Resp> {
        self.count(VALUE_BYTES)?;
        Ok(match value {
            Value::String(string) => {
                let string = string.as_bytes();
                self.count(string.len())?;
                Resp::Bulk(Bytes::copy_from_slice(&string))
            }
            Value::Boolean(value) if self.version == Version::Three => Resp::Boolean(*value),
            Value::Boolean(true) => Resp::Integer(1),
            Value::Table(_) if depth == DEPTH_MAX => {
                self.host.limit_reached(&format!("the reply is nested deeper than {DEPTH_MAX} levels"))?;
                return Err(Failure::err("reached lua stack limit"));
            }
            Value::Table(table) => self.table(table, depth + 1)?,
            _ => number(value).map_or(Resp::Null, |number| Resp::Integer(truncate(number))),
        })
    }

    fn table(&mut self, table: &Table, depth: usize) -> Outcome<Resp> {
        if let Some(reply) = self.scalar(table)? {
            return Ok(reply);
        }
        if let Value::Table(map) = self.field(table, "map")? {
            let pairs = map.pairs::<Value, Value>().map(|pair| {
                let (name, value) = self.checked(pair)?;
                Ok((self.value(&name, depth)?, self.value(&value, depth)?))
            });
            return pairs.collect::<Outcome<_>>().map(Resp::Map);
        }
        if let Value::Table(set) = self.field(table, "set")? {
            let members = set.pairs::<Value, Value>().map(|pair| self.value(&self.checked(pair)?.0, depth));
            return members.collect::<Outcome<_>>().map(Resp::Set);
        }
        let mut items = Vec::new();
        for item in table.sequence_values::<Value>() {
            items.push(self.value(&self.checked(item)?, depth)?);
        }
        Ok(Resp::Array(items))
    }

    /// Returns the reply for a table that stands for a single value, such as `{ok = "OK"}`.
    fn scalar(&mut self, table: &Table) -> Outcome<Option<Resp>> {
        if let Some(text) = self.text(table, "err")? {
            return Ok(Some(Resp::Error(text)));
        }
        if let Some(text) = self.text(table, "ok")? {
            return Ok(Some(Resp::Line(text)));
        }
        if let Some(number) = number(&self.field(table, "double")?) {
            return Ok(Some(Resp::Double(number)));
        }
        if let Some(digits) = self.text(table, "big_number")? {
            return Ok(Some(Resp::BigNumber(digits)));
        }
        match self.field(table, "verbatim_string")? {
            Value::Table(verbatim) if self.field(&verbatim, "format")?.is_string() => {
                Ok(self.text(&verbatim, "string")?.map(Resp::Verbatim))
            }
            _ => Ok(None),
        }
    }

    fn text(&mut self, table: &Table, name: &str) -> Outcome<Option<String>> {
        let Some(text) = bytes(&self.field(table, name)?) else { return Ok(None) };
        self.count(text.utf8_chunks().map(|it| it.valid().len() + 3 * it.invalid().len()).sum())?;
        Ok(Some(String::from_utf8_lossy(&text).into_owned()))
    }

    fn field(&self, table: &Table, name: &str) -> Outcome<Value> {
        self.checked(table.raw_get(name))
    }

    fn checked<T>(&self, result: mlua::Result<T>) -> Outcome<T> {
        result.map_err(|error| self.control.abort_for(&error).into())
    }

    fn count(&mut self, bytes: usize) -> Result<(), Abort> {
        let is_poll_due = self.size % POLL_BYTES + bytes >= POLL_BYTES;
        self.size += bytes;
        self.host.check_reply(self.size)?;
        if is_poll_due { self.host.poll() } else { Ok(()) }
    }
}

/// Converts as Redis does on x86-64, where NaN and numbers out of range become the smallest integer.
fn truncate(number: f64) -> i64 {
    if number < i64::MAX as f64 { number as i64 } else { i64::MIN }
}
