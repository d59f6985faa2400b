//! The log, the checkpoints and the disk of this node, for the layers above.

use std::io;
use std::ops::RangeInclusive;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use millstream_node_metrics::Recorded;
use millstream_node_storage::{DataDir, StateDir};
use millstream_node_types::LogPayload;
use millstream_streams::Blocks;

use crate::checkpoint::blocks::Bypass;
use crate::handle::Storage;
use crate::snapshot::export::Export;

impl<'a> Storage<'a> {
    pub fn data_dir(self) -> &'a DataDir {
        &self.replica.inner.shared.data_dir
    }

    /// The directory with the generations of the state store.
    pub fn state_dir(self) -> Arc<StateDir> {
        self.replica.inner.shared.state_dir.clone()
    }

    /// Free disk space when last checked, in bytes.
    pub fn free_bytes(self) -> u64 {
        self.replica.inner.shared.free_space.free_bytes()
    }

    /// Returns a function for the disk space that temporary files must leave, so that this node stays well above its reserve.
    pub fn bytes_to_leave(self) -> impl Fn() -> u64 + Send + Sync + use<> {
        let free_space = self.replica.inner.shared.free_space.clone();
        move || free_space.bytes_to_leave()
    }

    /// How long the syncs of the log took.
    pub fn sync_times(self) -> Recorded {
        self.replica.inner.shared.log.sync_times()
    }

    /// Whether less than the reserve was free when last checked.
    pub fn is_short(self) -> bool {
        self.replica.inner.shared.free_space.is_short()
    }

    /// Returns true if a segment can return to the disk of this node, and leaves room for appends.
    pub async fn has_room_for_segment(self) -> bool {
        let shared = self.replica.inner.shared.clone();
        self.replica.world().blocking(move || Ok(shared.free_space.has_spare(&shared))).await.unwrap_or(false)
    }

    /// The indexes of the entries in the log. If there are none, the range begins after its end.
    pub fn log_indexes(self) -> RangeInclusive<u64> {
        let log = &self.replica.inner.shared.log;
        log.first_index()..=log.last_index()
    }

    /// The proposals from `first` to `last`, or until they have `bytes_max`. Those of other entries than commands are
    /// empty. There are none if the first entry is purged.
    pub async fn proposals(self, first: u64, last: u64, bytes_max: usize) -> io::Result<Vec<Bytes>> {
        let mut entries = pin!(self.replica.inner.shared.log.entries(first..=last));
        let mut proposals = Vec::new();
        let mut bytes = 0;
        while bytes < bytes_max
            && let Some(entry) = entries.next().await.transpose()?
            && entry.log_id.index == first + proposals.len() as u64
        {
            let proposal = if let LogPayload::Normal(proposal) = entry.payload { proposal.0 } else { Bytes::new() };
            bytes += proposal.len();
            proposals.push(proposal);
        }
        Ok(proposals)
    }

    /// The stored blocks, for a long read that must not displace those in the cache. Reading them blocks.
    pub fn blocks(self) -> impl Blocks + 'a {
        Bypass(&self.replica.inner.shared.blocks)
    }

    /// Writes a checkpoint unless the last one has all that is applied. Returns false if none can be written, as on a full disk.
    pub async fn write_checkpoint(self) -> io::Result<bool> {
        let shared = &self.replica.inner.shared;
        let index = shared.machine().complete_index();
        if shared.checkpoint_index() < index {
            shared.checkpoints.write().await?;
        }
        Ok(index <= shared.checkpoint_index())
    }

    /// Begins to read the newest checkpoint.
    pub async fn export(self) -> io::Result<Export> {
        Export::open(&self.replica.inner.shared).await
    }
}
