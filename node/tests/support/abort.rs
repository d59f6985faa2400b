//! Decides whether the fatal error of a node ends the tests.

use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};

use millstream_node::world::{Abort, World};
use parking_lot::Mutex;

/// The place and the message of the last panic in this process, which may be the cause of an abort.
static LAST_PANIC: Mutex<Option<String>> = Mutex::new(None);

/// Keeps [`LAST_PANIC`] up to date from now on.
pub(super) fn record_panics() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            *LAST_PANIC.lock() = Some(panic.to_string());
            print(panic);
        }));
    });
}

/// Ends the tests if a node aborts, unless the node is being killed: that cancels its tasks.
pub(super) struct UnlessKilled(pub(super) Arc<AtomicBool>);

impl Abort for UnlessKilled {
    fn abort(&self, reason: &str) {
        if !self.0.load(Ordering::SeqCst) {
            // The test harness would capture `eprintln!`, and lose it with the process.
            let panic = LAST_PANIC.lock().clone().unwrap_or_else(|| "none".to_owned());
            let _ = writeln!(std::io::stderr(), "a node of a test has aborted: {reason}\nthe last panic: {panic}");
            std::process::abort();
        }
    }
}

/// A temporary directory for nodes or logs that a test does not stop. Their threads outlive it, and fail when it is removed.
pub(crate) struct Directory {
    directory: tempfile::TempDir,
    is_removed: Arc<AtomicBool>,
}

impl Directory {
    pub(crate) fn new() -> Self {
        Self { directory: tempfile::tempdir().expect("a directory"), is_removed: Arc::default() }
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// The real world, in which a fatal error ends the tests only while the directory exists.
    pub(crate) fn world(&self) -> World {
        World { abort: Arc::new(UnlessKilled(self.is_removed.clone())), ..World::real() }
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        self.is_removed.store(true, Ordering::SeqCst);
    }
}
