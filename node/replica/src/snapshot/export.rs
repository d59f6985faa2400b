//! Reads the rows of the newest checkpoint in parts, for a base of the archive.
//!
//! Checkpoints wait while the rows besides the block bodies are read, and must not wait for the object store. So those rows go to
//! a file first. The bodies, which are most of the data, are read straight from the state store.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use millstream_node_archive::{Point, push_item};
use millstream_node_storage::{SnapshotFile, StateStore, StoreError};
use millstream_streams::rows::{META_PREFIX, NamedBody};
use millstream_streams::{RowKey, State};

use super::send::{self, Spool};
use crate::checkpoint::pins::HeldBodies;
use crate::checkpoint::{blocks, rows};
use crate::disk::data_size::data_bytes;
use crate::shared::Shared;
use crate::subsystems::Subsystems;

/// The index takes about this fraction of the size of the entries.
const INDEX_SHARE: u64 = 64;

/// The rows of a checkpoint that are still to be read. Deletions free no disk space while this lives.
pub struct Export {
    /// The point of the checkpoint.
    pub point: Point,
    shared: Arc<Shared>,
    store: Arc<dyn StateStore>,
    index: SnapshotFile,
    bodies: std::vec::IntoIter<NamedBody>,
    _spool: Spool,
    _held: HeldBodies,
}

impl Export {
    pub(crate) async fn open(shared: &Subsystems) -> io::Result<Self> {
        let (value_bytes, _) = shared.machine().state.value_memory();
        let pin = shared.checkpoints.pins.pin().await;
        let held = shared.checkpoints.pins.hold_bodies();
        let data = shared.data.clone();
        let open = move || {
            let (world, store) = (&data.world, data.blocks.store());
            let bytes = value_bytes + data_bytes(&data, &*store)? / INDEX_SHARE;
            send::check_free_space(world, &data.data_dir.spool_path(), bytes, data.config.log.reserve_bytes)?;
            let spool = Spool::new(world, &data.data_dir, "base");
            let point = point_of(&*store)?;
            let (writer, bodies) =
                send::copy_index(world, &*store, data.config.engine, &spool.path, &AtomicU64::new(0))?;
            drop(pin);
            writer.finish()?;
            let index = SnapshotFile::open(world, &spool.path)?;
            Ok(Self {
                point,
                shared: data.clone(),
                store,
                index,
                bodies: bodies.into_iter(),
                _spool: spool,
                _held: held,
            })
        };
        shared.world.blocking(move || Ok(open())).await?.map_err(|error| send::not_copied(shared, error))
    }

    /// The content of the next part, which ends after the row that reaches `bytes_max`, and whether it is the last. Blocks.
    pub fn next_part(&mut self, bytes_max: usize) -> io::Result<(Vec<u8>, bool)> {
        let part = self.read(bytes_max).map_err(|error| send::not_copied(&self.shared, error))?;
        send::check_sound(&self.shared).map(|()| part)
    }

    fn read(&mut self, bytes_max: usize) -> Result<(Vec<u8>, bool), StoreError> {
        let mut content = Vec::new();
        while content.len() < bytes_max {
            let mut push = |key: &[u8], value: &[u8]| {
                push_item(&mut content, key);
                push_item(&mut content, value);
                Ok(())
            };
            if let Some((key, value)) = self.index.next().transpose()? {
                push(&key, &value)?;
            } else if let Some(body) = self.bodies.next() {
                blocks::copy_body(&*self.store, body, |key, value| push(key, value))?;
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
