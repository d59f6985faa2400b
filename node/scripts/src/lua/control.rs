//! Enforces the limits of time and memory while a script runs.
//!
//! An abort is recorded here, outside Lua. From then on every call, return and loop iteration raises an error, so a
//! script that catches one of them cannot continue.

use std::time::{Duration, Instant};

use mlua::{Error, Function, Result};
use parking_lot::Mutex;

use crate::host::Abort;

/// The time between polls of the host. A count of steps alone is no bound, because one step can copy megabytes.
const POLL_INTERVAL: Duration = Duration::from_micros(100);
/// The steps between polls if the clock is coarse or simulated.
const POLL_STEPS: u32 = 1000;

pub(super) struct Control {
    pub(super) memory_bytes_max: usize,
    run: Mutex<Run>,
    /// The first error that a script has got for a limit that Redis does not have, if that error does not abort it.
    limit: Mutex<Option<String>>,
}

struct Run {
    /// The function that polls the host.
    poll: Option<Function>,
    abort: Option<Abort>,
    polled_at: Instant,
    steps: u32,
}

impl Run {
    fn new(poll: Option<Function>) -> Self {
        Self { poll, abort: None, polled_at: Instant::now(), steps: 0 }
    }
}

impl Control {
    pub(super) fn new(memory_bytes_max: usize) -> Self {
        Self { memory_bytes_max, run: Mutex::new(Run::new(None)), limit: Mutex::new(None) }
    }

    /// Starts a run. `poll` must not belong to the script's Lua state, where a call fails while the stack is full.
    pub(super) fn start(&self, poll: Function) {
        *self.run.lock() = Run::new(Some(poll));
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

    /// Counts a small amount of work, and polls the host if that is due. Fails if the script is aborted.
    pub(super) fn step(&self) -> Result<()> {
        let mut run = self.run.lock();
        if run.abort.is_some() {
            return Err(aborted());
        }
        run.steps += 1;
        let now = Instant::now();
        if run.steps < POLL_STEPS && now.duration_since(run.polled_at) < POLL_INTERVAL {
            return Ok(());
        }
        run.steps = 0;
        run.polled_at = now;
        let poll = run.poll.clone();
        drop(run);
        poll.map_or(Ok(()), |poll| poll.call(())).map_err(|error| self.abort(self.abort_for(&error)))
    }

    /// Aborts the script if a buffer outside Lua's heap exceeds the memory limit.
    pub(super) fn check_size(&self, bytes: usize) -> Result<()> {
        if bytes > self.memory_bytes_max { Err(self.abort(self.out_of_memory())) } else { Ok(()) }
    }

    /// Records the first abort of a run, and returns an error to raise in Lua.
    pub(super) fn abort(&self, abort: Abort) -> Error {
        self.run.lock().abort.get_or_insert(abort);
        aborted()
    }

    pub(super) fn out_of_memory(&self) -> Abort {
        Abort(format!("ERR Script exceeded the memory limit of {} bytes and had no effect", self.memory_bytes_max))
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
