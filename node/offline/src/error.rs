//! Errors of the offline tools.

use millstream_node_archive::ArchiveError;
use millstream_node_storage::DataDirError;

/// Why a tool has failed. Each message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum ToolError {
    /// The directory is in use, or is not a data directory.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error("{what}: {source}")]
    Io { what: String, source: std::io::Error },
    /// The scratch directory cannot be written.
    #[error(
        "no temporary files can be created in {path}: {source}; choose a writable directory with --scratch or TMPDIR"
    )]
    NoScratch { path: String, source: std::io::Error },
    /// The scratch directory has not enough free space for a copy.
    #[error(
        "a copy of {needed} bytes is read instead of the original, but {path} has {free} bytes free: choose \
         another directory with --scratch"
    )]
    DiskFull {
        path: String,
        /// Bytes that the copy takes.
        needed: u64,
        free: u64,
    },
    /// The node has never received the data of a cluster.
    #[error("the node of {path} has no data of a cluster: use the data directory of another node")]
    NoData { path: String },
    /// The offloaded entries cannot be added to a backup.
    #[error(
        "the offloaded entries cannot be copied: {0}; pass the node's --archive, or --without-offloaded for a backup that lacks them"
    )]
    Offloaded(ArchiveError),
    /// The data to read is damaged.
    #[error("{0}; run `millstream-node verify` for details")]
    Damaged(String),
}

impl ToolError {
    pub(super) fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        |source| Self::Io { what, source }
    }
}
