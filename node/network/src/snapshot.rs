//! The interface between the network and snapshots: how to read one, and where to write it.

use std::any::Any;
use std::io;

use futures::future::BoxFuture;
use millstream_node_types::{SnapshotMeta, Vote};

/// A snapshot as openraft passes it around: the state machine's `SnapshotData` is a box of this.
#[tonic::async_trait]
pub trait SnapshotSource: Send + Sync + 'static {
    /// Writes the snapshot to a file, whose bytes do not change while they are sent.
    async fn spool(&self) -> io::Result<Box<dyn SnapshotBytes>>;
    /// For the state machine, which knows the type.
    fn as_any(self: Box<Self>) -> Box<dyn Any + Send>;
}

pub trait SnapshotBytes: Send + Sync {
    /// Identifies these bytes: an attempt with the same id continues where the one before was interrupted.
    fn id(&self) -> u64;
    /// The number of bytes.
    fn len(&self) -> u64;
    fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// Fills `buf` from `offset` on. Blocks.
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<()>;
}

/// A snapshot that another node wants to send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotOffer {
    /// See [`SnapshotBytes::id`].
    pub id: u64,
    /// The number of bytes.
    pub length: u64,
    pub meta: SnapshotMeta,
    pub vote: Vote,
}

/// How to handle an offered snapshot.
pub enum Reception {
    /// The sender is to send it.
    Wanted(Box<dyn SnapshotSink>),
    /// It has been received already. Resolves with this node's vote when it is installed.
    InHand(BoxFuture<'static, Result<Vote, String>>),
}

/// Where a received snapshot is written. If it is dropped before the end, the bytes are kept for another attempt.
pub trait SnapshotSink: Send {
    /// The number of bytes that it has, from this and earlier attempts.
    fn received(&self) -> u64;
    /// Appends the next bytes. Blocks.
    fn write(&mut self, chunk: &[u8]) -> io::Result<()>;
    /// For the replica, which knows the type.
    fn into_any(self: Box<Self>) -> Box<dyn Any + Send>;
}
