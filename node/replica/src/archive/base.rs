//! Uploads a base: the rows of a checkpoint, in parts.
//!
//! Checkpoints wait while the rows besides the block bodies are read, and must not wait for the object store. So those rows go to
//! a file first. The bodies, which are most of the data, are uploaded straight from the state store.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use bytes::Bytes;
use millstream_node_archive::{Archive, ArchiveError, BaseId, Folder, PartName, Point, push_item, seal};
use millstream_node_storage::{SnapshotFile, StateStore, StoreError};
use millstream_streams::rows::META_PREFIX;
use millstream_streams::{BlockKey, RowKey, State};
use tokio::time::Instant;

use crate::checkpoint::pins::HeldBodies;
use crate::checkpoint::{blocks, rows};
use crate::snapshot::send::{self, Spool};
use crate::subsystems::Subsystems;

/// Attempts for each part, so that one failed request does not repeat a large upload.
const ATTEMPTS: u32 = 5;
/// No attempt begins after this time, so that a store that hangs does not keep deleted entries on the disk.
const RETRY_TIME: Duration = Duration::from_secs(15);
/// The index takes about this fraction of the size of the entries.
const INDEX_SHARE: u64 = 64;

/// The rows of a checkpoint that are still to be uploaded.
struct Source {
    store: Arc<dyn StateStore>,
    index: SnapshotFile,
    bodies: std::vec::IntoIter<(BlockKey, u32)>,
    _spool: Spool,
    _held: HeldBodies,
}

/// Writes a checkpoint, and uploads it as the leader of `term`.
pub(super) async fn upload_base(shared: &Subsystems, archive: &Archive, term: u64) -> Result<(), ArchiveError> {
    let applied = shared.machine().complete_index();
    shared.checkpoints.write().await?;
    if shared.checkpoint_index() < applied {
        return Err(ArchiveError::local("no checkpoint can be written"));
    }
    let (mut source, point) = Source::open(shared).await?;
    let base = BaseId { point, clock_ms: shared.clock.stamp_ms(shared.machine().state.clock_ms()), term };
    let bytes_max = shared.config.archive.object_bytes;
    for number in 0.. {
        let read = move || {
            let part = source.next_part(bytes_max).map(|(content, is_last)| {
                let name = PartName { base, number, is_last };
                (name, seal(&name.to_string(), &content))
            });
            Ok((source, part))
        };
        let part;
        (source, part) = shared.world.blocking(read).await?;
        let (name, bytes) = part.map_err(|error| send::not_copied(shared, error))?;
        send::check_sound(shared)?;
        tokio::select! {
            biased;
            () = disk_is_short(shared) => return Err(ArchiveError::local("the disk is nearly full")),
            uploaded = upload_part(shared, archive, name, bytes) => uploaded?,
        }
        if name.is_last {
            break;
        }
    }
    shared.world.probe.mark("archive_base_uploaded");
    tracing::info!(index = point.log_index, "uploaded a base to the archive");
    Ok(())
}

/// Deletions free no space while the bodies are held, so the upload must then end, also in the middle of a request.
async fn disk_is_short(shared: &Subsystems) {
    while !shared.free_space.is_short() {
        tokio::time::sleep(shared.config.archive.interval).await;
    }
}

async fn upload_part(shared: &Subsystems, archive: &Archive, name: PartName, bytes: Bytes) -> Result<(), ArchiveError> {
    let began = Instant::now();
    let mut attempts = 1;
    loop {
        match archive.put(Folder::Base, name, bytes.clone()).await {
            Err(_) if attempts < ATTEMPTS && began.elapsed() < RETRY_TIME => attempts += 1,
            result => return result,
        }
        tokio::time::sleep(shared.config.archive.interval).await;
    }
}

impl Source {
    async fn open(shared: &Subsystems) -> Result<(Self, Point), ArchiveError> {
        let (value_bytes, _) = shared.machine().state.value_memory();
        let pin = shared.checkpoints.pins.pin().await;
        let held = shared.checkpoints.pins.hold_bodies();
        let data = shared.data.clone();
        let open = move || {
            let (world, store) = (&data.world, data.blocks.store());
            let bytes = value_bytes + store.disk_bytes()? / INDEX_SHARE;
            send::check_free_space(world, &data.data_dir.spool_path(), bytes, data.config.log.reserve_bytes)?;
            let spool = Spool::new(world, &data.data_dir, "base");
            let point = point_of(&*store)?;
            let (writer, bodies) =
                send::copy_index(world, &*store, data.config.engine, &spool.path, &AtomicU64::new(0))?;
            drop(pin);
            writer.finish()?;
            let index = SnapshotFile::open(world, &spool.path)?;
            Ok((Self { store, index, bodies: bodies.into_iter(), _spool: spool, _held: held }, point))
        };
        Ok(shared.world.blocking(move || Ok(open())).await?.map_err(|error| send::not_copied(shared, error))?)
    }

    /// The content of the next part, and whether it is the last. Blocks.
    fn next_part(&mut self, bytes_max: usize) -> Result<(Vec<u8>, bool), StoreError> {
        let mut content = Vec::new();
        while content.len() < bytes_max {
            let mut push = |key: &[u8], value: &[u8]| {
                push_item(&mut content, key);
                push_item(&mut content, value);
                Ok(())
            };
            if let Some((key, value)) = self.index.next().transpose()? {
                push(&key, &value)?;
            } else if let Some((body, entries)) = self.bodies.next() {
                let block = blocks::walk_body(&*self.store, body, entries, |key, value| push(key, value))?;
                block.ok_or_else(|| send::missing_body(body))?;
            } else {
                return Ok((content, true));
            }
        }
        Ok((content, false))
    }
}

/// The point of the checkpoint in a store.
fn point_of(store: &dyn StateStore) -> Result<Point, StoreError> {
    let key = RowKey::from_bytes([META_PREFIX]);
    let meta = store.get(&rows::core_key(&key))?.map(|row| Ok::<_, StoreError>((key, row)));
    let state = State::restore(meta).map_err(|error| StoreError::Corrupt { what: error.to_string() })?;
    Ok(Point { log_index: send::coverage(store)?.last_log_id.map_or(0, |id| id.index), unix_ms: state.unix_ms() })
}
