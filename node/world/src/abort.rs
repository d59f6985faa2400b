//! Stops a node that must not continue.

use std::io::Write;

/// Stops this node. After a failed fsync, a command that cannot be decoded or a stopped Raft core, the node must not answer
/// anything: it stops, and recovers from disk at its next start.
pub trait Abort: Send + Sync + 'static {
    /// In production this does not return. In simulation it marks the host as dead and returns, so the caller must stop
    /// as well, by returning an error or by never answering.
    fn abort(&self, reason: &str);
}

/// Aborts the process, without destructors.
pub struct ProcessAbort;

impl Abort for ProcessAbort {
    fn abort(&self, reason: &str) {
        tracing::error!(reason, "fatal error: the node stops");
        // `eprintln!` would panic if stderr is closed.
        let _ = writeln!(std::io::stderr(), "millstream-node: fatal: {reason}");
        std::process::abort();
    }
}
