//! A call of a Rust function from Lua, with the argument checks and error texts of Lua 5.1.

use std::borrow::Cow;

use mlua::{Error, Lua, Result, Table};

use crate::limits::DEPTH_MAX;
use crate::lua::context::Context;
use crate::lua::control::{is_memory_error, message};
use crate::lua::stack::{self, Exit, Native, Stack, Value};
use crate::lua::value::format_number;

/// A function with its name.
pub(in crate::lua) type Definition = (&'static str, fn(&Call) -> Result<Exit>);
pub(super) type Functions = &'static [Definition];

pub(in crate::lua) struct Call<'a, 'h> {
    pub(super) stack: &'a Stack,
    pub(super) context: &'a Context<'h>,
    name: &'static str,
}

/// Returns a table of the functions of all `parts`.
pub(super) fn library(lua: &Lua, parts: &[Functions]) -> Result<Table> {
    let table = lua.create_table()?;
    for definition in parts.iter().copied().flatten() {
        table.set(definition.0, stack::function(lua, definition)?)?;
    }
    Ok(table)
}

impl Native for Definition {
    /// An error becomes a string with the position of the caller, or aborts the script.
    #[inline]
    fn run(&self, stack: &Stack, context: &Context) -> Exit {
        let &(name, function) = self;
        let control = &context.control;
        // Luau has no interrupt before a call that comes from one of its own functions, such as `pcall`.
        control.step().and_then(|()| function(&Call { stack, context, name })).unwrap_or_else(|error| {
            if !control.is_aborted() && (is_memory_error(&error) || push_message(stack, &error).is_err()) {
                control.abort_for_memory();
            }
            Exit::Raise
        })
    }
}

#[cold]
fn push_message(stack: &Stack, error: &Error) -> Result<()> {
    // The results so far may have filled the stack.
    stack.discard_pushed();
    stack.push_caller_position()?;
    let text = stack.pop(|[position]| [position.bytes().unwrap_or_default(), message(error).as_bytes()].concat());
    stack.push_string(&text)
}

/// Positions of arguments start at 1.
impl<'a> Call<'a, '_> {
    /// Notes the limit if data is nested deeper than [`DEPTH_MAX`] levels. A script can set a lower limit, as it can in Redis.
    pub(super) fn note_depth(&self, depth: usize) {
        if depth > DEPTH_MAX {
            self.context.control.note_limit(&format!("a script has nested data deeper than {DEPTH_MAX} levels"));
        }
    }

    /// The number of arguments.
    pub(super) fn count(&self) -> usize {
        self.stack.argument_count()
    }

    #[inline]
    pub(super) fn value(&self, position: usize) -> Value<'a> {
        self.stack.argument(position)
    }

    pub(super) fn number(&self, position: usize) -> Result<f64> {
        self.stack.argument_as_number(position).ok_or_else(|| self.wrong_type(position, "number"))
    }

    pub(super) fn integer_or(&self, position: usize, default: i64) -> Result<i64> {
        if matches!(self.value(position), Value::Nil) { Ok(default) } else { self.integer(position) }
    }

    /// A number beyond the range becomes the least integer, as in C on x86-64.
    pub(super) fn integer(&self, position: usize) -> Result<i64> {
        let number = self.number(position)?;
        Ok(if number < i64::MAX as f64 { number as i64 } else { i64::MIN })
    }

    pub(super) fn string(&self, position: usize) -> Result<Cow<'a, [u8]>> {
        match self.value(position) {
            Value::String(string) => Ok(string.into()),
            Value::Number(number) => Ok(format_number(number, 14).into_bytes().into()),
            _ => Err(self.wrong_type(position, "string")),
        }
    }

    pub(super) fn bad_argument(&self, position: usize, reason: &str) -> Error {
        Error::runtime(format!("bad argument #{position} to '{}' ({reason})", self.name))
    }

    pub(super) fn wrong_type(&self, position: usize, expected: &str) -> Error {
        let found = if position <= self.count() { self.value(position).type_name() } else { "no value" };
        self.bad_argument(position, &format!("{expected} expected, got {found}"))
    }

    /// Counts a small amount of work, and checks the size of a buffer that the function holds.
    #[inline]
    pub(super) fn step(&self, buffer_bytes: usize) -> Result<()> {
        self.context.control.check_size(buffer_bytes)?;
        self.context.control.step()
    }

    /// Like the next two methods, it returns its value after those that the function has pushed.
    pub(super) fn returns_number(&self, number: impl Into<f64>) -> Result<Exit> {
        self.stack.push_number(number.into()).map(|()| Exit::Return)
    }

    pub(super) fn returns_boolean(&self, value: bool) -> Result<Exit> {
        self.stack.push_boolean(value).map(|()| Exit::Return)
    }

    pub(super) fn returns_string(&self, bytes: impl AsRef<[u8]>) -> Result<Exit> {
        self.stack.push_string(bytes.as_ref()).map(|()| Exit::Return)
    }
}
