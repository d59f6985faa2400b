//! Repeats a start that has found the disk full.
//!
//! The process replaces itself for that, so each attempt recovers as after a crash, and no thread of an engine is left over.

use std::io;
use std::path::Path;
use std::time::Duration;

use millstream_node::replica::{self, RestoreError};
use millstream_node::server::StartError;
use millstream_node::storage::{DataDirError, StoreError, WalError};
use millstream_node::world::{Fs, RealFs, is_disk_full};

/// Time between two checks of the free space.
const INTERVAL: Duration = Duration::from_secs(1);
/// The start is repeated after this many checks in any case, because the free space does not show a quota or the inodes.
const CHECKS_MAX: u32 = 30;

/// Whether the start has failed for lack of space. A restore does not count: each attempt would download the archive again.
pub(crate) fn is_cause_of(error: &StartError) -> bool {
    let source: &io::Error = match error {
        StartError::DataDir(DataDirError::Io { source, .. })
        | StartError::Wal(WalError::Io { source, .. })
        | StartError::Replica(
            replica::StartError::Store(StoreError::Io(source))
            | replica::StartError::Log(source)
            | replica::StartError::Spool(source),
        )
        | StartError::Promotion(
            RestoreError::DataDir(DataDirError::Io { source, .. })
            | RestoreError::Wal(WalError::Io { source, .. })
            | RestoreError::Store(StoreError::Io(source)),
        ) => source,
        _ => return false,
    };
    is_disk_full(source)
}

/// Resolves when another attempt is worth it.
pub(crate) async fn wait_for_space(data_dir: &Path) {
    // The directory may not exist yet.
    let free_bytes = || data_dir.ancestors().find_map(|path| RealFs.free_bytes(path).ok());
    let before = free_bytes();
    for _ in 0..CHECKS_MAX {
        tokio::time::sleep(INTERVAL).await;
        if before < free_bytes() {
            return;
        }
    }
}
