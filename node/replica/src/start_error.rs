//! Why a replica does not start. Each message tells the operator what to do.

use std::io;
use std::path::PathBuf;

use millstream_node_storage::StoreError;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The state store cannot be opened or read, and a rebuild would not help.
    #[error(
        "the state in the data directory cannot be opened: {0}; check that the disk works, is writable and has free \
         space, and start the node again"
    )]
    Store(#[from] StoreError),
    /// The log has lost entries that the state has applied.
    #[error(
        "the log ends at entry {last}, but the state has applied it up to entry {applied}: a node must not vote with a \
         log that has lost entries, so put the log's files back, or, if the cluster serves without this node, \
         remove this node's data directory and let it rejoin under a new node id"
    )]
    LogEndsEarly {
        /// The last entry that the state has applied.
        applied: u64,
        /// The last log entry.
        last: u64,
    },
    /// The log cannot be written.
    #[error("the log cannot be written: {0}; check that the disk works and has free space, and start the node again")]
    Log(io::Error),
    /// The directory for snapshots that are sent or received cannot be created.
    #[error(
        "the directory for snapshots cannot be created: {0}; check that the data directory is writable and its disk \
         has free space, and start the node again"
    )]
    Spool(io::Error),
    /// The rows of the state verify, but do not decode.
    #[error(
        "the state in the data directory holds what this version does not understand ({0}): start the version that \
         wrote it"
    )]
    Undecodable(String),
    /// The rows of the state verify and decode, but are inconsistent.
    #[error(
        "the rows of the state in the data directory contradict each other ({0}): this is a bug in this program, not \
         a fault of the disk; move the directory `state` out of the data directory, keep it for a report, and start the node \
         again: it rebuilds its state from its log or from another member"
    )]
    Inconsistent(String),
    /// The state store was corrupt and could not be rebuilt.
    #[error(
        "the state store of this node was corrupt ({reason}), and its log begins at entry {first_index}, so the state \
         must come from another member: {problem}. Start this node again when another member can be reached. If the \
         cluster works without it, you can instead let it join under a new node id with an empty data directory. If no \
         member has the state, restore a backup into another directory, and keep the corrupt store in {}: it may be the \
         only copy of newer data",
        path.display()
    )]
    Rebuild {
        /// Why the store was corrupt.
        reason: String,
        /// The first log entry.
        first_index: u64,
        /// Why no state was fetched.
        problem: String,
        /// The directory of the state.
        path: PathBuf,
    },
    #[error(
        "Raft cannot start with the stored log and state: {0}; start the node again, and if this is repeated, keep a \
         copy of its data directory for a report and let it join under a new node id with an empty one"
    )]
    Raft(String),
    /// The configuration is invalid.
    #[error("{0}")]
    Config(String),
}
