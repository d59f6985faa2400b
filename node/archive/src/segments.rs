//! Segments, which have the old entries of streams, and the tombstones that precede their deletion.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use millstream_objects::ObjectStore;
use millstream_streams::{Block, SegmentId};

use super::copies::Copies;
use super::error::ArchiveError;
use super::format::{Sealed, push_item, seal};
use super::names::{Folder, Name};
use super::store::Archive;

impl Name for SegmentId {
    fn from_numbers(numbers: &[u64]) -> Option<Self> {
        let &[deadline_ms, random] = numbers else { return None };
        Some(Self { deadline_ms, random })
    }
}

/// Says that no state from `log_index` on has a record of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tombstone {
    pub segment: SegmentId,
    pub log_index: u64,
    /// When that was found, by the state's clock.
    pub clock_ms: u64,
}

impl fmt::Display for Tombstone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.segment, self.log_index, self.clock_ms)
    }
}

impl Name for Tombstone {
    fn from_numbers(numbers: &[u64]) -> Option<Self> {
        let (segment, &[log_index, clock_ms]) = numbers.split_last_chunk()?;
        Some(Self { segment: SegmentId::from_numbers(segment)?, log_index, clock_ms })
    }
}

pub fn encode_segment(id: SegmentId, blocks: &[Block]) -> Bytes {
    let mut content = Vec::with_capacity(blocks.iter().map(Block::heap_bytes).sum());
    blocks.iter().for_each(|block| push_item(&mut content, &block.encode()));
    seal(&id.to_string(), &content)
}

pub fn decode_segment(object: &Sealed) -> Result<Arc<[Block]>, ArchiveError> {
    // Copies, so that one entry in a reply does not keep the whole segment in memory.
    let blocks = object.items()?.into_iter().map(|item| Block::decode(Bytes::copy_from_slice(&item)));
    blocks.collect::<Result<_, _>>().map_err(|error| ArchiveError::damaged(&object.path, error))
}

/// Downloads a segment from the cluster's own archive, or else from any cluster or standby at the same location or in `sources`. A
/// restored cluster needs those until it has copied the segments.
pub async fn find_segment(
    own: Option<&Archive>,
    sources: &[Arc<dyn ObjectStore>],
    id: SegmentId,
) -> Result<Sealed, ArchiveError> {
    if let Some(own) = own
        && let Some(found) = own.find(Folder::Segments, id).await?
    {
        return Ok(found);
    }
    // A location that was lost with its site must not hide the replica of its bucket.
    let mut searched = Ok(());
    for store in own.map(|own| &own.store).into_iter().chain(sources) {
        match find_in(store, id).await {
            Ok(Some(found)) => return Ok(found),
            result => searched = searched.and(result.map(drop)),
        }
    }
    searched?;
    let name = own.map_or_else(|| id.to_string(), |own| own.path(Folder::Segments, id));
    Err(ArchiveError::Damaged(format!(
        "the segment {name} is missing; if another archive has it, name that with --segments-from"
    )))
}

async fn find_in(store: &Arc<dyn ObjectStore>, id: SegmentId) -> Result<Option<Sealed>, ArchiveError> {
    for archive in Archive::all(store).await? {
        if let Some(found) = archive.find(Folder::Segments, id).await? {
            return Ok(Some(found));
        }
    }
    for copies in Copies::all(store).await? {
        // A damaged copy must not hide its original at another location.
        if let Some(found) = copies.folder.find(Folder::Segments, id).await?.filter(|it| it.verified().is_ok()) {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

impl Archive {
    /// Downloads a segment, and returns true if it exists and matches its checksum.
    pub async fn has_intact_segment(&self, id: SegmentId) -> Result<bool, ArchiveError> {
        Ok(self.find(Folder::Segments, id).await?.is_some_and(|object| object.verified().is_ok()))
    }

    /// Uploads a segment, and reads it back.
    pub async fn put_segment(&self, id: SegmentId, bytes: Bytes) -> Result<(), ArchiveError> {
        self.put(Folder::Segments, id, bytes.clone()).await?;
        let stored = self.get(Folder::Segments, id).await?;
        match stored.bytes == bytes || millstream_streams::mutant!(SegmentNotReadBack) {
            true => Ok(()),
            false => Err(ArchiveError::damaged(&stored.path, "it differs from what was uploaded")),
        }
    }

    pub async fn segments(&self) -> Result<BTreeSet<SegmentId>, ArchiveError> {
        Ok(self.list(Folder::Segments, 0, usize::MAX).await?.into_iter().map(|(id, _)| id).collect())
    }
}
