//! The functions that only `sandbox.lua` and `standard.lua` use.

use mlua::{MultiValue, Result, Value};

use super::call::{Call, Functions};
use crate::digest::sha1;
use crate::lua::compiler;
use crate::lua::control::{is_memory_error, message};

pub(super) const FUNCTIONS: Functions = &[
    ("abort_for_memory", abort_for_memory),
    ("error_message", error_message),
    ("sha1", |call| call.returns_string(sha1(&call.string(1)?, || call.step(0))?)),
    ("compile", compile),
    ("find", find),
];

fn abort_for_memory(call: &Call) -> Result<MultiValue> {
    Err(call.context.control.abort(call.context.control.out_of_memory()))
}

/// Converts the error of a Rust function to a string, and returns any other value unchanged.
fn error_message(call: &Call) -> Result<MultiValue> {
    match call.value(1) {
        Value::Error(error) if is_memory_error(error) => abort_for_memory(call),
        Value::Error(error) => call.returns(message(error)),
        other => call.returns(other),
    }
}

/// `loadstring`, with the globals as the second argument.
fn compile(call: &Call) -> Result<MultiValue> {
    let source = call.string(1)?;
    if let Some(error) = compiler::length_error("string", &source) {
        call.context.control.note_limit(&error);
    }
    match compiler::compile("string", &source, || call.step(0))? {
        Ok(bytecode) => call.returns(bytecode.load(call.lua, "string", call.lua.convert(call.value(2))?)?),
        Err(message) => call.returns((Value::Nil, message)),
    }
}

/// `string.find` for plain text, in linear time.
fn find(call: &Call) -> Result<MultiValue> {
    let text = call.string(1)?;
    let needle = call.string(2)?;
    let start = call.integer_or(3, 1)?;
    let skipped = if start < 0 { start + text.len() as i64 } else { start - 1 }.max(0) as usize;
    match text.get(skipped..).and_then(|rest| memchr::memmem::find(rest, &needle)) {
        Some(offset) => call.returns((skipped + offset + 1, skipped + offset + needle.len())),
        None => call.returns(Value::Nil),
    }
}
