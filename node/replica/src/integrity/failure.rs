//! Why this node must stop, and whether its state store is corrupt.
//!
//! The store is corrupt if a row or block of it does not verify (found by a query, by apply or by the scrub), or if the
//! state differs from that of a majority of the voters ([`super::compare`]). Then the store is marked on disk and the
//! node stops. At the next start [`super::recover`] moves the store away and rebuilds the state from the log or from
//! another node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use millstream_node_storage::{StateDir, StoreError};
use millstream_node_world::World;
use millstream_streams::ApplyError;
use tokio::sync::watch;

/// Stops the node for a reason that an operator must deal with.
pub(crate) struct NodeFailure {
    world: World,
    state_dir: Arc<StateDir>,
    reason: watch::Sender<Option<String>>,
    /// Never becomes false again.
    is_corrupt: AtomicBool,
}

impl NodeFailure {
    pub(crate) fn new(world: World, state_dir: Arc<StateDir>) -> Self {
        Self { world, state_dir, reason: watch::Sender::new(None), is_corrupt: AtomicBool::new(false) }
    }

    /// `None` while the node may run.
    pub(crate) fn reason(&self) -> watch::Receiver<Option<String>> {
        self.reason.subscribe()
    }

    /// Stops this node cleanly. The first reason is kept.
    pub(crate) fn stop_node(&self, reason: String) {
        tracing::error!(reason, "this node must stop");
        self.reason.send_if_modified(|failure| {
            let is_first = failure.is_none();
            if is_first {
                *failure = Some(reason);
            }
            is_first
        });
    }

    /// Marks the state store as corrupt and stops this node. Writes a small file, and may block apply meanwhile:
    /// nothing is applied afterwards anyway. Only the first call has an effect.
    pub(crate) fn mark_corrupt(&self, what: &str) {
        if self.is_corrupt.swap(true, Ordering::AcqRel) {
            return;
        }
        self.world.probe.mark("state_suspect");
        let remedy = match self.state_dir.mark_corrupt(what) {
            Ok(()) => "start the node again: it rebuilds its state from its log or from another node".into(),
            Err(error) => format!(
                "the mark could not be written to disk ({error}): repair the disk, or give the node an empty data \
                 directory and a new node id"
            ),
        };
        self.stop_node(format!("the state store of this node is corrupt ({what}); {remedy}"));
    }

    /// Whether the state store is corrupt. Then no checkpoint is written, and no other node gets a copy.
    pub(crate) fn is_corrupt(&self) -> bool {
        self.is_corrupt.load(Ordering::Acquire)
    }

    /// Stops this node because its state store could not be read or written.
    pub(crate) fn store_failed(&self, error: &StoreError) {
        match error {
            StoreError::Corrupt { .. } => self.mark_corrupt(&error.to_string()),
            StoreError::Io(_) | StoreError::OtherEngine { .. } => {
                self.stop_node(format!("{error}; repair the disk and start the node again"));
            }
        }
    }

    /// A log entry could not be applied. If a block was missing or did not verify, the store is corrupt.
    pub(crate) fn apply_failed(&self, error: &ApplyError) {
        match error {
            ApplyError::Block(error) => self.mark_corrupt(&error.to_string()),
            ApplyError::Undecodable(_) => {}
        }
    }
}
