//! Converts the reply of a command to a Lua value.

use millstream_streams::format_float;
use millstream_streams::redis::{Resp, Version};
use mlua::{Error, IntoLua, Lua, Result, Value};

/// The values between polls.
const POLL_VALUES: usize = 128;

pub(super) struct ToLua<'a> {
    lua: &'a Lua,
    /// The version that the script has chosen with `redis.setresp`.
    version: Version,
    poll: &'a mut dyn FnMut() -> Result<()>,
    values: usize,
}

impl<'a> ToLua<'a> {
    pub(super) fn new(lua: &'a Lua, version: Version, poll: &'a mut dyn FnMut() -> Result<()>) -> Self {
        Self { lua, version, poll, values: 0 }
    }

    pub(super) fn convert(&mut self, reply: &Resp) -> Result<Value> {
        self.values += 1;
        if self.values.is_multiple_of(POLL_VALUES) {
            (self.poll)()?;
        }
        let lua = self.lua;
        let three = self.version == Version::Three;
        match reply {
            Resp::Bulk(bytes) => lua.create_string(bytes).map(Value::String),
            Resp::Integer(integer) => Ok(Value::Number(*integer as f64)),
            Resp::Simple(line) => self.field("ok", *line),
            Resp::Line(line) => self.field("ok", line.as_str()),
            Resp::Error(text) => self.field("err", text.as_str()),
            Resp::Null | Resp::NullArray => Ok(if three { Value::Nil } else { Value::Boolean(false) }),
            Resp::Double(number) if three => self.field("double", *number),
            Resp::Double(number) => format_float(*number).into_lua(lua),
            Resp::Boolean(value) if three => Ok(Value::Boolean(*value)),
            Resp::Boolean(value) => Ok(Value::Number(u8::from(*value).into())),
            Resp::BigNumber(digits) if three => self.field("big_number", digits.as_str()),
            Resp::Verbatim(text) if three => {
                self.field("verbatim_string", lua.create_table_from([("format", "txt"), ("string", text.as_str())])?)
            }
            Resp::BigNumber(text) | Resp::Verbatim(text) => text.as_str().into_lua(lua),
            Resp::Set(members) if three => {
                let table = lua.create_table()?;
                members.iter().try_for_each(|member| table.raw_set(self.convert(member)?, true))?;
                self.field("set", table)
            }
            Resp::Map(pairs) | Resp::Pairs(pairs) if three => {
                let table = lua.create_table()?;
                pairs.iter().try_for_each(|(name, value)| table.raw_set(self.convert(name)?, self.convert(value)?))?;
                self.field("map", table)
            }
            Resp::Array(items) | Resp::Set(items) | Resp::Push(items) => self.array(items.len(), items, Self::convert),
            Resp::Map(pairs) | Resp::Tuples(pairs) if !three => {
                self.array(2 * pairs.len(), pairs.iter().flat_map(|(name, value)| [name, value]), Self::convert)
            }
            Resp::Map(pairs) | Resp::Pairs(pairs) | Resp::Tuples(pairs) => {
                self.array(pairs.len(), pairs, |this, (name, value)| this.array(2, [name, value], Self::convert))
            }
            Resp::Fields(fields) => {
                let strings = fields.iter_bytes().flat_map(|(name, value)| [name, value]);
                self.array(2 * fields.len(), strings, |this, string| this.convert(&Resp::Bulk(string)))
            }
            Resp::Written(_) | Resp::Encoded(_) => Err(Error::runtime("the reply is not available to scripts")),
        }
    }

    fn field(&self, name: &str, value: impl IntoLua) -> Result<Value> {
        self.lua.create_table_from([(name, value)]).map(Value::Table)
    }

    fn array<T>(
        &mut self,
        length: usize,
        items: impl IntoIterator<Item = T>,
        convert: impl Fn(&mut Self, T) -> Result<Value>,
    ) -> Result<Value> {
        let table = self.lua.create_table_with_capacity(length, 0)?;
        for (index, item) in (1..).zip(items) {
            table.raw_seti(index, convert(self, item)?)?;
        }
        Ok(Value::Table(table))
    }
}
