//! Converts the reply of a command to a Lua value.

use std::ffi::CStr;

use millstream_streams::format_float;
use millstream_streams::redis::{Resp, Version};
use mlua::{Error, Result};

use super::context::Context;
use super::stack::Stack;

/// The values between polls.
const POLL_VALUES: usize = 128;

/// Pushes the value for `reply`, in the version that the script has chosen with `redis.setresp`.
pub(super) fn push(stack: &Stack, context: &Context, reply: &Resp) -> Result<()> {
    ToLua { stack, context, values: 0 }.push(reply)
}

struct ToLua<'a, 'h> {
    stack: &'a Stack,
    context: &'a Context<'h>,
    values: usize,
}

impl ToLua<'_, '_> {
    fn push(&mut self, reply: &Resp) -> Result<()> {
        self.count()?;
        let stack = self.stack;
        let three = self.context.version.get() == Version::Three;
        match reply {
            Resp::Bulk(bytes) => stack.push_string(bytes),
            Resp::Integer(integer) => stack.push_number(*integer as f64),
            Resp::Simple(line) => self.text_field(c"ok", line),
            Resp::Line(line) => self.text_field(c"ok", line),
            Resp::Error(text) => self.text_field(c"err", text),
            Resp::Null | Resp::NullArray if three => stack.push_nil(),
            Resp::Null | Resp::NullArray => stack.push_boolean(false),
            Resp::Double(number) if three => self.field(c"double", |_| stack.push_number(*number)),
            Resp::Double(number) => stack.push_string(format_float(*number).as_bytes()),
            Resp::Boolean(value) if three => stack.push_boolean(*value),
            Resp::Boolean(value) => stack.push_number(u8::from(*value).into()),
            Resp::BigNumber(digits) if three => self.text_field(c"big_number", digits),
            Resp::Verbatim(text) if three => self.field(c"verbatim_string", |this| {
                this.text_field(c"format", "txt")?;
                stack.push_string(text.as_bytes())?;
                stack.set_field(c"string")
            }),
            Resp::BigNumber(text) | Resp::Verbatim(text) => stack.push_string(text.as_bytes()),
            Resp::Set(members) if three => {
                self.field(c"set", |this| this.map(members.iter().map(|member| (member, &Resp::Boolean(true)))))
            }
            Resp::Map(pairs) | Resp::Pairs(pairs) if three => {
                self.field(c"map", |this| this.map(pairs.iter().map(|(name, value)| (name, value))))
            }
            Resp::Array(items) | Resp::Set(items) | Resp::Push(items) => self.array(items.len(), items, Self::push),
            Resp::Map(pairs) | Resp::Tuples(pairs) if !three => {
                self.array(2 * pairs.len(), pairs.iter().flat_map(|(name, value)| [name, value]), Self::push)
            }
            Resp::Map(pairs) | Resp::Pairs(pairs) | Resp::Tuples(pairs) => {
                self.array(pairs.len(), pairs, |this, (name, value)| this.array(2, [name, value], Self::push))
            }
            Resp::Fields(fields) => {
                let strings = fields.iter().flat_map(|(name, value)| [name, value]);
                self.array(2 * fields.len(), strings, |this, string| {
                    this.count().and_then(|()| stack.push_string(string))
                })
            }
            Resp::Written(_) | Resp::Encoded(_) => Err(Error::runtime("the reply is not available to scripts")),
        }
    }

    fn count(&mut self) -> Result<()> {
        self.values += 1;
        if self.values.is_multiple_of(POLL_VALUES) { self.context.control.poll() } else { Ok(()) }
    }

    /// Pushes a table with one field.
    fn field(&mut self, name: &CStr, push_value: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        self.stack.push_table(0, 1)?;
        push_value(self)?;
        self.stack.set_field(name)
    }

    fn text_field(&mut self, name: &CStr, text: &str) -> Result<()> {
        self.field(name, |this| this.stack.push_string(text.as_bytes()))
    }

    fn map<'r>(&mut self, pairs: impl Iterator<Item = (&'r Resp, &'r Resp)>) -> Result<()> {
        self.stack.push_table(0, 0)?;
        for (name, value) in pairs {
            self.push(name)?;
            self.push(value)?;
            self.stack.set_pair()?;
        }
        Ok(())
    }

    fn array<T>(
        &mut self,
        length: usize,
        items: impl IntoIterator<Item = T>,
        push: impl Fn(&mut Self, T) -> Result<()>,
    ) -> Result<()> {
        self.stack.push_table(length, 0)?;
        for (index, item) in (1..).zip(items) {
            push(self, item)?;
            self.stack.set_item(index)?;
        }
        Ok(())
    }
}
