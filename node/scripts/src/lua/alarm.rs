//! Interrupts a running script every few milliseconds.
//!
//! Luau calls its interrupt function in each iteration of a loop and at each call, which takes ten times as long as a short iteration.
//! So the function is installed only while a check is due.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, Thread};
use std::time::Duration;

use mlua::{Error, InterruptHandle, Result};

/// The time between two checks.
const INTERVAL: Duration = Duration::from_millis(5);

/// Tells whether a check is due, and then interrupts the script once.
pub(super) struct Due {
    is_due: AtomicBool,
    interrupt: InterruptHandle,
}

impl Due {
    #[inline]
    pub(super) fn get(&self) -> bool {
        self.is_due.load(Ordering::Relaxed)
    }

    pub(super) fn set(&self, is_due: bool) {
        self.is_due.store(is_due, Ordering::Relaxed);
        if is_due {
            self.interrupt.arm();
        }
    }
}

/// Owns the thread that makes checks due. That thread sleeps while no script runs.
pub(super) struct Alarm {
    shared: Arc<Shared>,
    thread: Thread,
}

struct Shared {
    due: Due,
    /// A script runs.
    is_on: AtomicBool,
    is_dropped: AtomicBool,
}

impl Alarm {
    pub(super) fn new(interrupt: InterruptHandle) -> Result<Self> {
        let due = Due { is_due: AtomicBool::new(false), interrupt };
        let shared = Arc::new(Shared { due, is_on: AtomicBool::new(false), is_dropped: AtomicBool::new(false) });
        let ringing = shared.clone();
        let spawned = thread::Builder::new().name("lua-alarm".into()).spawn(move || ringing.run());
        let thread = spawned.map_err(Error::external)?.thread().clone();
        Ok(Self { shared, thread })
    }

    pub(super) fn due(&self) -> &Due {
        &self.shared.due
    }

    /// Makes checks due regularly while `script` runs.
    pub(super) fn during<R>(&self, script: impl FnOnce() -> R) -> R {
        self.shared.is_on.store(true, Ordering::SeqCst);
        // This needs a system call only if the thread has been idle for an interval.
        self.thread.unpark();
        let result = script();
        self.shared.is_on.store(false, Ordering::SeqCst);
        result
    }
}

impl Shared {
    fn run(&self) {
        while !self.is_dropped.load(Ordering::SeqCst) {
            thread::sleep(INTERVAL);
            if self.is_on.load(Ordering::SeqCst) { self.due.set(true) } else { thread::park() }
        }
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        self.shared.is_dropped.store(true, Ordering::SeqCst);
        self.thread.unpark();
    }
}
