//! Snapshots: copies of a checkpoint that are sent to other nodes or saved as a backup.

pub(crate) mod backup;
pub(crate) mod export;
pub(crate) mod fetch;
pub(crate) mod incoming;
pub(crate) mod install;
mod pieces;
pub(crate) mod receive;
pub(crate) mod replay;
pub(super) mod restored_index;
pub(crate) mod room;
pub(crate) mod segment_rows;
pub(crate) mod send;
