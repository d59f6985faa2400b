//! Compiles source text. Lua loads only the bytecode that is made here.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use mlua::chunk::{ChunkMode, Compiler};
use mlua::{Function, Lua, Table};

use super::control::message;
use super::source::for_luau;
use crate::limits::SOURCE_BYTES_MAX;

/// The compiler recurses for up to 1,000 levels of nesting, which can exceed the stack of the caller's thread.
const STACK_BYTES: usize = 16 << 20;
const POLL_INTERVAL: Duration = Duration::from_micros(100);

pub(super) struct Bytecode(Vec<u8>);

/// Returns the message for source text that is too long.
pub(super) fn length_error(name: &str, source: &[u8]) -> Option<String> {
    (source.len() > SOURCE_BYTES_MAX).then(|| format!("{name}: the code is longer than {SOURCE_BYTES_MAX} bytes"))
}

/// Compiles `source` on another thread, and calls `poll` meanwhile. The inner error is the message for invalid source
/// text.
pub(super) fn compile<E>(
    name: &str,
    source: &[u8],
    mut poll: impl FnMut() -> Result<(), E>,
) -> Result<Result<Bytecode, String>, E> {
    if let Some(error) = length_error(name, source) {
        return Ok(Err(error));
    }
    let (sender, receiver) = mpsc::channel();
    thread::scope(|scope| {
        // From level 1 on, Luau joins constant strings. A short script can then take gigabytes, outside of its limits.
        let work = move || sender.send(Compiler::new().set_optimization_level(0).compile(for_luau(source))).is_ok();
        let builder = thread::Builder::new().name("lua-compiler".into()).stack_size(STACK_BYTES);
        if let Err(error) = builder.spawn_scoped(scope, work) {
            return Ok(Err(format!("{name}: the compiler did not start: {error}")));
        }
        loop {
            match receiver.recv_timeout(POLL_INTERVAL) {
                Ok(result) => return Ok(result.map(Bytecode).map_err(|error| format!("{name}:{}", message(&error)))),
                Err(RecvTimeoutError::Timeout) => poll()?,
                Err(RecvTimeoutError::Disconnected) => return Ok(Err(format!("{name}: the compiler failed"))),
            }
        }
    })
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
        let compiled = compile("test", source.as_bytes(), || Ok::<_, ()>(())).expect("not aborted").expect("valid");
        assert!(compiled.0.len() < 4 * source.len(), "{} bytes", compiled.0.len());
    }
}
