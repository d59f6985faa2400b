//! The functions that only `sandbox.lua` and `standard.lua` use.

use mlua::Result;

use super::call::{Call, Functions};
use crate::digest::sha1;
use crate::lua::compiler;
use crate::lua::stack::Exit;

pub(super) const FUNCTIONS: Functions = &[
    ("abort_for_memory", |call| Err(call.context.control.abort_for_memory())),
    ("has_memory_for_stack", has_memory_for_stack),
    ("sha1", |call| call.returns_string(sha1(&call.string(1)?, || call.step(0))?)),
    ("compile", compile),
    ("find", find),
];

fn has_memory_for_stack(call: &Call) -> Result<Exit> {
    call.stack.push_boolean(call.context.control.has_memory_for_stack()).map(|()| Exit::Return)
}

/// `loadstring`, with the globals as the second argument.
fn compile(call: &Call) -> Result<Exit> {
    let source = call.string(1)?;
    let memory_bytes_max = call.context.control.memory_bytes_max;
    if let Some(error) = compiler::length_error("string", &source, memory_bytes_max) {
        call.context.control.note_limit(&error);
    }
    call.context.control.host().note_compiling();
    match compiler::compile("string", &source, memory_bytes_max) {
        Ok(bytecode) => {
            let globals = call.value(2).table().ok_or_else(|| call.wrong_type(2, "table"))?;
            call.stack.push_chunk(&bytecode, c"@string", globals).map(|()| Exit::Return)
        }
        Err(message) => call.stack.push_nil().and_then(|()| call.returns_string(message)),
    }
}

/// `string.find` for plain text, in linear time.
fn find(call: &Call) -> Result<Exit> {
    let text = call.string(1)?;
    let needle = call.string(2)?;
    let start = call.integer_or(3, 1)?;
    let skipped = if start < 0 { start + text.len() as i64 } else { start - 1 }.max(0) as usize;
    match text.get(skipped..).and_then(|rest| memchr::memmem::find(rest, &needle)) {
        Some(offset) => {
            call.stack.push_number((skipped + offset + 1) as f64)?;
            call.returns_number((skipped + offset + needle.len()) as f64)
        }
        None => call.stack.push_nil().map(|()| Exit::Return),
    }
}
