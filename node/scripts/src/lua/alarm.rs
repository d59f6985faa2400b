//! Interrupts a running script every few milliseconds.
//!
//! Luau calls its interrupt function in each iteration of a loop and at each call, which takes ten times as long as a short iteration.
//! So the function is installed only while a check is due. Luau allows another thread to install it.

#![allow(unsafe_code, reason = "mlua cannot install the interrupt function while Lua runs")]

use std::ffi::c_void;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicPtr, Ordering};
use std::thread::{self, Thread};
use std::time::Duration;

use mlua::{Error, Lua, Result, ffi};
use parking_lot::Mutex;

/// The time between two checks.
const INTERVAL: Duration = Duration::from_millis(5);

/// Tells whether a check is due, and installs the interrupt function while it is.
#[derive(Default)]
pub(super) struct Due {
    is_due: AtomicBool,
    /// `Some` only while an [`Alarm`] keeps the Lua state alive.
    hook: Mutex<Option<Hook>>,
}

struct Hook {
    /// The field `interrupt` of the state's callbacks.
    field: *mut *mut c_void,
    function: *mut c_void,
}

// SAFETY: `function` points to code. `field` is written atomically, and Luau documents that any thread may write it.
unsafe impl Send for Hook {}

impl Due {
    #[inline]
    pub(super) fn get(&self) -> bool {
        self.is_due.load(Ordering::Relaxed)
    }

    pub(super) fn set(&self, is_due: bool) {
        let hook = self.hook.lock();
        self.is_due.store(is_due, Ordering::Relaxed);
        if let Some(Hook { field, function }) = *hook {
            // SAFETY: The state lives while the hook is there, and the field is an optional function pointer, for which null is `None`.
            let field = unsafe { AtomicPtr::from_ptr(field) };
            field.store(if is_due { function } else { std::ptr::null_mut() }, Ordering::Relaxed);
        }
    }
}

/// Owns the thread that makes checks due. That thread sleeps while no script runs.
pub(super) struct Alarm {
    shared: Arc<Shared>,
    thread: Thread,
    _lua: Lua,
}

struct Shared {
    due: Arc<Due>,
    /// A script runs.
    is_on: AtomicBool,
    is_dropped: AtomicBool,
}

impl Alarm {
    /// Takes control of the interrupt function that `lua` has now.
    pub(super) fn new(lua: &Lua, due: Arc<Due>) -> Result<Self> {
        let mut hook = None;
        // SAFETY: The closure does not touch the stack. The callbacks belong to the global state, which never moves.
        unsafe {
            lua.exec_raw::<()>((), |state| {
                let field = (&raw mut (*ffi::lua_callbacks(state)).interrupt).cast::<*mut c_void>();
                hook = Some(Hook { field, function: *field });
            })?;
        }
        let shared = Arc::new(Shared { due, is_on: AtomicBool::new(false), is_dropped: AtomicBool::new(false) });
        let ringing = shared.clone();
        let spawned = thread::Builder::new().name("lua-alarm".into()).spawn(move || ringing.run());
        let thread = spawned.map_err(Error::external)?.thread().clone();
        *shared.due.hook.lock() = hook;
        Ok(Self { shared, thread, _lua: lua.clone() })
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
        *self.shared.due.hook.lock() = None;
        self.shared.is_dropped.store(true, Ordering::SeqCst);
        self.thread.unpark();
    }
}
