//! Why the log does not open.

use std::io;
use std::path::PathBuf;

/// Why the log does not open.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    #[error(
        "the log at {} cannot be used: {source}; check that the disk works, has free space and is writable, and start the \
         node again",
        path.display()
    )]
    Io { path: PathBuf, source: io::Error },
    /// Synced data is missing or changed.
    #[error(
        "corruption of synced data in the log file {} at byte {offset} ({what}): a node must not vote with a log that \
         has lost entries, so, if the cluster serves without this node, \
         remove this node's data directory and let it rejoin under a new node id",
        path.display()
    )]
    Corrupt { path: PathBuf, offset: u64, what: &'static str },
    /// The node had a log before, and there is none now.
    #[error(
        "the log in {} is missing, although this node has had one: a node must not vote with a log that has \
         lost entries, so put its files back, or, if the cluster serves without this node, \
         remove this node's data directory and let it rejoin under a new node id",
        path.display()
    )]
    Missing { path: PathBuf },
    /// A batch verifies and can be decoded, but does not follow the batches before it.
    #[error(
        "the log file {} is inconsistent at byte {offset} ({what}), which is a bug in this program and not a fault of the \
         disk: keep a copy of this node's data directory for a report, then remove it and let the node rejoin under \
         a new node id",
        path.display()
    )]
    Inconsistent { path: PathBuf, offset: u64, what: String },
    /// A batch verifies, but cannot be decoded.
    #[error(
        "the log file {} cannot be decoded at byte {offset} by this version ({source}): start the version \
         that wrote it",
        path.display()
    )]
    Undecodable { path: PathBuf, offset: u64, source: io::Error },
}
