//! A call of a Rust function from Lua, with the argument checks and error texts of Lua 5.1.

use std::sync::Arc;

use mlua::{BorrowedBytes, Error, IntoLuaMulti, Lua, MultiValue, Result, Table, Value};

use super::context::Context;
use crate::limits::DEPTH_MAX;
use crate::lua::control::{is_memory_error, message};
use crate::lua::value::{format_number, number, type_name};

/// Functions with their names.
pub(super) type Functions<'a> = &'a [(&'static str, fn(&Call) -> Result<MultiValue>)];

pub(super) struct Call<'a> {
    pub(super) lua: &'a Lua,
    pub(super) context: &'a Context,
    pub(super) arguments: MultiValue,
    name: &'static str,
}

/// Returns a table of `functions`. Their errors get the position of the caller.
pub(super) fn library(lua: &Lua, context: &Arc<Context>, functions: Functions) -> Result<Table> {
    let table = lua.create_table()?;
    for &(name, function) in functions {
        let context = context.clone();
        let function = lua.create_function(move |lua, arguments| {
            function(&Call { lua, context: &context, arguments, name }).map_err(|error| {
                if is_memory_error(&error) {
                    return context.control.abort(context.control.out_of_memory());
                }
                Error::runtime(caller_position(lua).unwrap_or_default() + &message(&error))
            })
        })?;
        table.set(name, function)?;
    }
    Ok(table)
}

fn caller_position(lua: &Lua) -> Option<String> {
    lua.inspect_stack(1, |frame| Some(format!("{}:{}: ", frame.source().short_src?, frame.current_line()?)))?
}

/// Positions of arguments start at 1.
impl Call<'_> {
    /// Notes the limit if data is nested deeper than [`DEPTH_MAX`] levels. A script can set a lower limit, as it can in Redis.
    pub(super) fn note_depth(&self, depth: usize) {
        if depth > DEPTH_MAX {
            self.context.control.note_limit(&format!("a script has nested data deeper than {DEPTH_MAX} levels"));
        }
    }

    pub(super) fn value(&self, position: usize) -> &Value {
        self.arguments.get(position - 1).unwrap_or(&Value::Nil)
    }

    pub(super) fn number(&self, position: usize) -> Result<f64> {
        let number = match self.value(position) {
            string @ Value::String(_) => self.lua.coerce_number(string.clone())?,
            other => number(other),
        };
        number.ok_or_else(|| self.wrong_type(position, "number"))
    }

    pub(super) fn integer_or(&self, position: usize, default: i64) -> Result<i64> {
        if self.value(position).is_nil() { Ok(default) } else { self.integer(position) }
    }

    /// A number beyond the range becomes the least integer, as in C on x86-64.
    pub(super) fn integer(&self, position: usize) -> Result<i64> {
        let number = self.number(position)?;
        Ok(if number < i64::MAX as f64 { number as i64 } else { i64::MIN })
    }

    pub(super) fn string(&self, position: usize) -> Result<BorrowedBytes> {
        match (self.value(position), number(self.value(position))) {
            (Value::String(string), _) => Ok(string.as_bytes()),
            (_, Some(number)) => Ok(self.lua.create_string(format_number(number, 14))?.as_bytes()),
            _ => Err(self.wrong_type(position, "string")),
        }
    }

    pub(super) fn bad_argument(&self, position: usize, reason: &str) -> Error {
        Error::runtime(format!("bad argument #{position} to '{}' ({reason})", self.name))
    }

    fn wrong_type(&self, position: usize, expected: &str) -> Error {
        let found = self.arguments.get(position - 1).map_or("no value", type_name);
        self.bad_argument(position, &format!("{expected} expected, got {found}"))
    }

    /// Counts a small amount of work, and checks the size of a buffer that the function holds.
    pub(super) fn step(&self, buffer_bytes: usize) -> Result<()> {
        self.context.control.check_size(buffer_bytes)?;
        self.context.control.step()
    }

    pub(super) fn returns(&self, values: impl IntoLuaMulti) -> Result<MultiValue> {
        values.into_lua_multi(self.lua)
    }

    pub(super) fn returns_string(&self, bytes: impl AsRef<[u8]>) -> Result<MultiValue> {
        self.returns(self.lua.create_string(bytes)?)
    }
}
