//! Compiles source text. Lua loads only the bytecode that is made here.

use std::thread;

use memchr::memmem;
use mlua::chunk::{ChunkMode, Compiler};
use mlua::{Function, Lua, Table};

use super::control::message;
use super::source::for_luau;
use crate::limits::SOURCE_BYTES_MAX;

/// For the parser, which recurses for up to 1,000 levels of nesting.
const STACK_BYTES: usize = 16 << 20;
/// That limit does not bound the depth of the syntax tree, through which the compiler recurses: a chain such as `.a.a.a` can follow each
/// closing parenthesis. This is twice the most that a level was seen to need. Only the used part of a stack takes memory.
const STACK_BYTES_PER_LEVEL: usize = 2 << 10;
/// A lower limit on the memory of scripts does not restrict their source text further.
const TREE_STACK_BYTES_MIN: usize = 64 << 20;

pub(super) struct Bytecode(Vec<u8>);

/// Returns enough stack for the deepest tree that the text could have. Without a parser, it can only count what may begin a level.
fn tree_stack_bytes(source: &[u8]) -> usize {
    let symbols = source.iter().filter(|byte| b".:([{'\"`+-*/%^<>=".contains(byte)).count();
    let words = memmem::find_iter(source, b"and").count() + memmem::find_iter(source, b"or").count();
    // A condition needs two levels for each of these words. A level of a chain takes at least two bytes.
    (symbols + 2 * words).min(source.len() / 2) * STACK_BYTES_PER_LEVEL
}

/// Returns the message for source text that is too long, or that might take more memory than its script may use.
pub(super) fn length_error(name: &str, source: &[u8], memory_bytes_max: usize) -> Option<String> {
    if source.len() > SOURCE_BYTES_MAX {
        return Some(format!("{name}: the code is longer than {SOURCE_BYTES_MAX} bytes"));
    }
    let needed = tree_stack_bytes(source);
    if needed > memory_bytes_max.max(TREE_STACK_BYTES_MIN) {
        return Some(format!("{name}: code of this size needs a script-max-memory of {needed} bytes"));
    }
    None
}

/// Compiles `source` on a thread whose stack is large enough for it. The error is the message for invalid source text.
pub(super) fn compile(name: &str, source: &[u8], memory_bytes_max: usize) -> Result<Bytecode, String> {
    if let Some(error) = length_error(name, source, memory_bytes_max) {
        return Err(error);
    }
    let stack_bytes = STACK_BYTES + tree_stack_bytes(source);
    let source = for_luau(source);
    // From level 1 on, Luau joins constant strings. A short script can then take gigabytes, outside of its limits.
    let work = move || Compiler::new().set_optimization_level(0).compile(source);
    let started = thread::Builder::new().name("lua-compiler".into()).stack_size(stack_bytes).spawn(work);
    match started.map_err(|error| format!("{name}: the compiler did not start: {error}"))?.join() {
        Ok(compiled) => compiled.map(Bytecode).map_err(|error| format!("{name}:{}", message(&error))),
        Err(_) => Err(format!("{name}: the compiler failed")),
    }
}

impl Bytecode {
    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the code as a function that has `globals`, and `name` in the positions of its errors.
    pub(super) fn load(&self, lua: &Lua, name: &str, globals: Table) -> mlua::Result<Function> {
        let chunk = lua.load(&self.0).set_name(format!("@{name}"));
        chunk.set_mode(ChunkMode::Binary).set_environment(globals).into_function()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytecode_grows_only_with_the_source() {
        let items: String = (0..1_000).map(|n| format!("a..'{n}',")).collect();
        let source = format!("local a = '{}' return {{{items}}}", "w".repeat(4_000));
        let compiled = compile("test", source.as_bytes(), 0).expect("valid");
        assert!(compiled.0.len() < 4 * source.len(), "{} bytes", compiled.0.len());
    }
}
