//! Enforces the limits of time and memory while a script runs.
//!
//! An abort is recorded here, outside Lua. From then on every call, return and loop iteration raises an error, so a
//! script that catches one of them cannot continue.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use millstream_streams::ClusterLimit;
use mlua::{Error, Function, Result};
use parking_lot::Mutex;

use super::alarm::Due;
use crate::host::Abort;

#[derive(Default)]
pub(super) struct Control {
    /// Set when the host must be polled, and after an abort.
    pub(super) due: Arc<Due>,
    memory_bytes_max: AtomicUsize,
    run: Mutex<Run>,
    /// The first error that a script has got for a limit that Redis does not have, if that error does not abort it.
    limit: Mutex<Option<String>>,
}

#[derive(Default)]
struct Run {
    /// The function that polls the host.
    poll: Option<Function>,
    abort: Option<Abort>,
}

impl Control {
    /// Starts a run. `poll` must not belong to the script's Lua state, where a call fails while the stack is full.
    pub(super) fn start(&self, poll: Function, memory_bytes_max: usize) {
        self.memory_bytes_max.store(memory_bytes_max, Ordering::Relaxed);
        *self.run.lock() = Run { poll: Some(poll), abort: None };
    }

    /// Ends a run, and returns its abort if it has one.
    pub(super) fn finish(&self) -> Option<Abort> {
        let mut run = self.run.lock();
        run.poll = None;
        run.abort.take()
    }

    /// Records an error for [`Host::limit_reached`](crate::Host::limit_reached).
    pub(super) fn note_limit(&self, error: &str) {
        self.limit.lock().get_or_insert_with(|| error.to_owned());
    }

    /// Returns and forgets that error.
    pub(super) fn take_limit(&self) -> Option<String> {
        self.limit.lock().take()
    }

    /// Polls the host if that is due. Fails if the script is aborted.
    pub(super) fn step(&self) -> Result<()> {
        if !self.due.get() {
            return Ok(());
        }
        let run = self.run.lock();
        // A script can catch the error, so an aborted script is interrupted again and again.
        self.due.set(run.abort.is_some());
        if run.abort.is_some() {
            return Err(aborted());
        }
        let poll = run.poll.clone();
        drop(run);
        poll.map_or(Ok(()), |poll| poll.call(())).map_err(|error| self.abort(self.abort_for(&error)))
    }

    /// Aborts the script if a buffer outside Lua's heap exceeds the memory limit.
    pub(super) fn check_size(&self, bytes: usize) -> Result<()> {
        if bytes > self.memory_bytes_max.load(Ordering::Relaxed) {
            Err(self.abort(self.out_of_memory()))
        } else {
            Ok(())
        }
    }

    /// Records the first abort of a run, and returns an error to raise in Lua.
    pub(super) fn abort(&self, abort: Abort) -> Error {
        self.run.lock().abort.get_or_insert(abort);
        self.due.set(true);
        aborted()
    }

    pub(super) fn out_of_memory(&self) -> Abort {
        let bytes_max = self.memory_bytes_max.load(Ordering::Relaxed);
        Abort(format!("ERR {}", ClusterLimit::ScriptMemory.describe(bytes_max as u64)))
    }

    /// Returns the abort for an error that the script must not handle.
    pub(super) fn abort_for(&self, error: &Error) -> Abort {
        match cause(error) {
            cause if is_memory_error(cause) => self.out_of_memory(),
            cause => Abort(format!("ERR Script failed and had no effect: {}", message(cause))),
        }
    }
}

fn aborted() -> Error {
    Error::runtime("the script is aborted")
}

fn cause(mut error: &Error) -> &Error {
    while let Error::CallbackError { cause, .. } = error {
        error = cause;
    }
    error
}

pub(super) fn is_memory_error(error: &Error) -> bool {
    match cause(error) {
        Error::MemoryError(_) | Error::StackError => true,
        Error::RuntimeError(text) => text.starts_with("not enough memory"),
        _ => false,
    }
}

/// Returns the text of an error without mlua's additions.
pub(super) fn message(error: &Error) -> String {
    match cause(error) {
        Error::RuntimeError(text) | Error::SyntaxError { message: text, .. } => {
            text.split("\nstack traceback:").next().unwrap_or_default().into()
        }
        other => other.to_string(),
    }
}
