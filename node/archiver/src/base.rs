//! Uploads a base: the rows of a checkpoint, in parts.

use std::time::Duration;

use bytes::Bytes;
use millstream_node_archive::{Archive, ArchiveError, BaseId, Folder, PartName, seal};
use tokio::time::Instant;

use crate::handle::Archiver;

/// Attempts for each part, so that one failed request does not repeat a large upload.
const ATTEMPTS: u32 = 5;
/// No attempt begins after this time, so that a store that hangs does not keep deleted entries on the disk.
const RETRY_TIME: Duration = Duration::from_secs(15);

/// Writes a checkpoint, and uploads it as the leader of `term`.
pub(crate) async fn upload_base(archiver: &Archiver, archive: &Archive, term: u64) -> Result<(), ArchiveError> {
    let storage = archiver.replica.storage();
    if !storage.write_checkpoint().await? {
        return Err(ArchiveError::local("no checkpoint can be written"));
    }
    let mut export = storage.export().await?;
    let point = export.point;
    let base = BaseId { point, clock_ms: archiver.replica.time().stamp_ms(), term };
    let bytes_max = archiver.config().archive.object_bytes;
    for number in 0.. {
        let read = move || {
            let (content, is_last) = export.next_part(bytes_max)?;
            let name = PartName { base, number, is_last };
            Ok((export, name, seal(&name.to_string(), &content)))
        };
        let (name, bytes);
        (export, name, bytes) = archiver.world().blocking(read).await?;
        tokio::select! {
            biased;
            () = disk_is_short(archiver) => return Err(ArchiveError::local("the disk is nearly full")),
            uploaded = upload_part(archiver, archive, name, bytes) => uploaded?,
        }
        if name.is_last {
            break;
        }
    }
    archiver.replica.mark("archive_base_uploaded");
    tracing::info!(index = point.log_index, "uploaded a base to the archive");
    Ok(())
}

/// Deletions free no space while the bodies are held, so the upload must then end, also in the middle of a request.
async fn disk_is_short(archiver: &Archiver) {
    while !archiver.replica.storage().is_short() {
        tokio::time::sleep(archiver.config().archive.interval).await;
    }
}

async fn upload_part(archiver: &Archiver, archive: &Archive, name: PartName, bytes: Bytes) -> Result<(), ArchiveError> {
    let began = Instant::now();
    let mut attempts = 1;
    loop {
        match archive.put(Folder::Base, name, bytes.clone()).await {
            Err(_) if attempts < ATTEMPTS && began.elapsed() < RETRY_TIME => attempts += 1,
            result => return result,
        }
        tokio::time::sleep(archiver.config().archive.interval).await;
    }
}
