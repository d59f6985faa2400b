//! How far a node has made deletions final. [`finalize`](super::finalize) does the work, with the help of other tasks.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

#[derive(Default)]
pub(crate) struct Finalization {
    /// No file of this node has data that was deleted up to this log index.
    pub(crate) final_index: AtomicU64,
    /// What the node is waiting for, as the end of a sentence for the operator.
    pub(crate) waits_for: Mutex<String>,
    /// While this is set, the log is purged as far as the checkpoint, the followers and the archive allow.
    pub(crate) purges_log: AtomicBool,
    /// The store must be a copy that was made at this log index or later.
    pub(super) wanted_copy_index: AtomicU64,
    /// The store is such a copy for this log index. That is unknown after a start, and then 0.
    copy_index: AtomicU64,
}

impl Finalization {
    /// Notes that a compaction or a snapshot has replaced the store by a copy of a checkpoint with this log index or a later one.
    pub(crate) fn note_copy(&self, index: u64) {
        self.copy_index.fetch_max(index, Ordering::AcqRel);
    }

    /// Returns true if the store must be compacted although that may free no space.
    pub(super) fn needs_compaction(&self) -> bool {
        self.copy_index.load(Ordering::Acquire) < self.wanted_copy_index.load(Ordering::Acquire)
    }

    pub(super) fn wait_for(&self, what: impl Into<String>) {
        *self.waits_for.lock() = what.into();
    }
}
