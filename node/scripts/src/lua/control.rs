//! Enforces the limits of time and memory while a script runs.
//!
//! An abort is recorded here, outside Lua. From then on every call, return and loop iteration raises an error, so a
//! script that catches one of them cannot continue.

use std::any::Any;
use std::cell::{Cell, OnceCell, RefCell, RefMut};
use std::panic::resume_unwind;

use millstream_streams::ClusterLimit;
use mlua::{Error, Lua, Result};

use super::alarm::Due;
use crate::host::{Abort, Host};
use crate::limits::CALL_VALUES_MAX;

/// The size of a value on Luau's stack.
const VALUE_BYTES: usize = 16;

/// The limits of one run, and its host.
pub(super) struct Control<'a> {
    host: RefCell<&'a mut dyn Host>,
    /// Set when the host must be polled, and after an abort.
    due: &'a Due,
    lua: &'a Lua,
    pub(super) memory_bytes_max: usize,
    /// The greatest size of Lua's heap: its size at the start of the run, and `memory_bytes_max`.
    pub(super) heap_bytes_max: usize,
    abort: OnceCell<Abort>,
    /// A panic in a function that Lua has called.
    panic: Cell<Option<Box<dyn Any + Send>>>,
    /// The first error that a script has got for a limit that Redis does not have, if that error does not abort it.
    limit: OnceCell<String>,
}

impl<'a> Control<'a> {
    pub(super) fn new(host: &'a mut dyn Host, due: &'a Due, lua: &'a Lua) -> Self {
        let memory_bytes_max = host.memory_bytes_max();
        Self {
            host: RefCell::new(host),
            due,
            lua,
            memory_bytes_max,
            heap_bytes_max: lua.used_memory().saturating_add(memory_bytes_max),
            abort: OnceCell::new(),
            panic: Cell::new(None),
            limit: OnceCell::new(),
        }
    }

    /// The result must be dropped before the next call of a method.
    pub(super) fn host(&self) -> RefMut<'_, &'a mut dyn Host> {
        self.host.borrow_mut()
    }

    /// Must be called when Lua has returned. Resumes a panic, returns an abort, or reports a limit to the host.
    pub(super) fn finish(&self) -> std::result::Result<(), Abort> {
        if let Some(panic) = self.panic.take() {
            resume_unwind(panic);
        }
        if let Some(abort) = self.abort.get() {
            return Err(abort.clone());
        }
        self.limit.get().map_or(Ok(()), |error| self.host().limit_reached(error))
    }

    /// Records an error for [`Host::limit_reached`].
    pub(super) fn note_limit(&self, error: &str) {
        self.limit.get_or_init(|| error.to_owned());
    }

    /// Polls the host if that is due. Fails if the script is aborted.
    #[inline]
    pub(super) fn step(&self) -> Result<()> {
        if self.due.get() { self.take_due() } else { Ok(()) }
    }

    #[cold]
    fn take_due(&self) -> Result<()> {
        // A script can catch the error, so an aborted script is interrupted again and again.
        self.due.set(self.is_aborted());
        if self.is_aborted() { Err(aborted()) } else { self.poll() }
    }

    /// Aborts the script if the host reports the time limit.
    pub(super) fn poll(&self) -> Result<()> {
        self.host().poll().map_err(|abort| self.abort(abort))
    }

    /// Aborts the script if a buffer outside Lua's heap exceeds the memory limit.
    #[inline]
    pub(super) fn check_size(&self, bytes: usize) -> Result<()> {
        if bytes > self.memory_bytes_max { Err(self.abort_for_memory()) } else { Ok(()) }
    }

    /// Tells whether the memory limit lets any stack grow. A stack grows by the values of one call, or by its own size. The
    /// script's use of memory bounds that, unless an earlier script has left a large stack.
    pub(super) fn has_memory_for_stack(&self) -> bool {
        let free = self.heap_bytes_max.saturating_sub(self.lua.used_memory());
        let used = self.memory_bytes_max.saturating_sub(free);
        used.max(CALL_VALUES_MAX * VALUE_BYTES) <= free
    }

    pub(super) fn is_aborted(&self) -> bool {
        self.abort.get().is_some()
    }

    /// Records the first abort of a run, and returns an error to raise in Lua.
    #[cold]
    pub(super) fn abort(&self, abort: Abort) -> Error {
        self.abort.get_or_init(|| abort);
        self.due.set(true);
        aborted()
    }

    #[cold]
    pub(super) fn abort_for_memory(&self) -> Error {
        self.abort(out_of_memory(self.memory_bytes_max))
    }

    /// Ends the script, so that [`Self::finish`] can resume the panic.
    #[cold]
    pub(super) fn abort_for_panic(&self, panic: Box<dyn Any + Send>) {
        self.panic.set(Some(panic));
        self.abort(Abort(String::new()));
    }

    /// Returns the recorded abort, or else the one for an error that the script must not handle.
    pub(super) fn abort_for(&self, error: &Error) -> Abort {
        self.abort.get().cloned().unwrap_or_else(|| abort_for(error, self.memory_bytes_max))
    }
}

fn out_of_memory(bytes_max: usize) -> Abort {
    Abort(format!("ERR {}", ClusterLimit::ScriptMemory.describe(bytes_max as u64)))
}

/// Returns the abort for an error that no script must handle.
pub(super) fn abort_for(error: &Error, memory_bytes_max: usize) -> Abort {
    if is_memory_error(error) {
        out_of_memory(memory_bytes_max)
    } else {
        Abort(format!("ERR Script failed and had no effect: {}", message(error)))
    }
}

fn aborted() -> Error {
    Error::runtime("the script is aborted")
}

pub(super) fn is_memory_error(error: &Error) -> bool {
    match error {
        Error::MemoryError(_) | Error::StackError => true,
        Error::RuntimeError(text) => text.starts_with("not enough memory"),
        _ => false,
    }
}

/// Returns the text of an error without mlua's additions.
pub(super) fn message(error: &Error) -> String {
    match error {
        Error::RuntimeError(text) | Error::SyntaxError { message: text, .. } => {
            text.split("\nstack traceback:").next().unwrap_or_default().into()
        }
        other => other.to_string(),
    }
}
