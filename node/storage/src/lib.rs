//! What a node keeps on disk: its identity, the Raft log, the state.
//!
//! - [`DataDir`]: the data directory, its owner, and the lock that keeps a second process out.
//! - [`wal`]: the log of all Raft groups; [`LogStore`] adapts the log of one group to openraft.
//! - [`store`]: the state, as rows in an engine behind [`StateStore`]; [`StateDir`] replaces a whole store by another.
//! - [`SnapshotWriter`], [`SnapshotFile`]: the state as one file, for a transfer to another node.
//!
//! This crate does not interpret entries and rows. It reaches all files through [`millstream_node_world::World::fs`], except those
//! of sled, which opens files of the machine directly.

mod data_dir;
mod incremental_sync;
mod scratch;
mod snapshot_file;
pub mod store;
pub mod wal;

pub use data_dir::{DataDir, DataDirError, Identity, Inspected, Restoring, check_engine, engine_of};
pub use scratch::Scratch;
pub use snapshot_file::{SnapshotEncoder, SnapshotFile, SnapshotWriter};
pub use store::{
    Batch, NextGeneration, PackSizes, Rebuild, Reusable, Rows, StateDir, StateStore, StoreError, Verified, verify_all,
};
pub use wal::{LogCounts, LogStore, ScrubCursor, Scrubbed, Wal, WalError, WalOptions};
