//! Decides whether the fatal error of a node ends the tests.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use millstream_node::world::{Abort, World};

/// Ends the tests if a node aborts, unless the node is being killed: that cancels its tasks.
pub(super) struct UnlessKilled(pub(super) Arc<AtomicBool>);

impl Abort for UnlessKilled {
    fn abort(&self, reason: &str) {
        if !self.0.load(Ordering::SeqCst) {
            // The test harness would capture `eprintln!`, and lose it with the process.
            let _ = writeln!(std::io::stderr(), "a node of a test has aborted: {reason}");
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
