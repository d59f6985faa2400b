//! The offloaded entries in a backup.
//!
//! The rows of the state are followed by a row for each segment, and then by the coverage row once more:
//!
//! ```text
//! key     that of the coverage row
//! value   ffffffff u32, deadline_ms u64, random u64, the object as the archive has it
//! ```
//! All numbers are little-endian. Every version uses only the last row with that key, and stores no other. So 0.7.0 restores such a
//! backup too, with the segments from the archive, and a backup need not wait for the end of an upgrade.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use millstream_node_archive::{Archive, ArchiveError, LocatedSegments, Sealed, decode_segment};
use millstream_node_config::ArchiveOptions;
use millstream_node_storage::{SnapshotEncoder, SnapshotFile, StateStore, StoreError};
use millstream_node_types::SnapshotMeta;
use millstream_node_world::{File, OpenMode, World};
use millstream_streams::rows::{SEGMENT_PREFIX, offloaded_segment};
use millstream_streams::{Block, SegmentId};

use super::install::{restore_state, why_not_restored};
use super::replay::{DIRTY_BYTES_MAX, checkpoint};
use crate::checkpoint::rows;

/// A real coverage row begins with the length of a log id instead.
const MARK: [u8; 4] = [0xff; 4];
/// The bytes of a value before its object.
const HEADER_BYTES: usize = MARK.len() + 16;
const CONCURRENT_UPLOADS: usize = 4;
const UPLOAD_ATTEMPTS: u32 = 5;
const UPLOAD_PAUSE: Duration = Duration::from_secs(2);

/// The segment in a row; `None` for other rows.
fn segment_in(key: &[u8], value: &Bytes) -> Option<(SegmentId, Bytes)> {
    if key != rows::COVERAGE || !value.starts_with(&MARK) || value.len() < HEADER_BYTES {
        return None;
    }
    let mut rest = value.slice(MARK.len()..);
    Some((SegmentId { deadline_ms: rest.get_u64_le(), random: rest.get_u64_le() }, rest))
}

fn decode(id: SegmentId, bytes: Bytes) -> io::Result<Arc<[Block]>> {
    decode_segment(&Sealed { path: id.to_string(), bytes }).map_err(io::Error::other)
}

/// What the rows of a backup say about it.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) coverage: Bytes,
    /// The segments that the state needs, and that the file does not contain.
    pub(super) lacking: BTreeSet<SegmentId>,
    /// The state has records of segments, which may be loaded.
    pub(super) has_records: bool,
    /// The size of the segments that the file contains.
    pub(super) segment_bytes: u64,
}

impl Contents {
    /// Verifies the whole file. Blocks.
    pub(super) fn read(world: &World, path: &Path) -> io::Result<Self> {
        Self::of_rows(SnapshotFile::open(world, path)?)
    }

    /// For a snapshot of this node, which contains no segments. It does not read the entries. Blocks.
    pub(super) fn of_snapshot(file: Arc<dyn File>, path: &Path) -> io::Result<Self> {
        let (_, bodies) = rows::index_range();
        Self::of_rows(SnapshotFile::new(file, path)?.take_while(|row| !matches!(row, Ok((key, _)) if bodies <= *key)))
    }

    fn of_rows(all: impl Iterator<Item = io::Result<(Vec<u8>, Bytes)>>) -> io::Result<Self> {
        let mut contents = Self::default();
        for row in all {
            let (key, value) = row?;
            if let Some((id, object)) = segment_in(&key, &value) {
                contents.segment_bytes += object.len() as u64;
                decode(id, object)?;
                contents.lacking.remove(&id);
            } else if key == rows::COVERAGE {
                contents.coverage = value;
            } else if let Some(key) = rows::from_core_key(&key) {
                contents.has_records |= key.as_bytes().starts_with(&[SEGMENT_PREFIX]);
                contents.lacking.extend(offloaded_segment(&key, &value).map_err(io::Error::other)?);
            }
        }
        if contents.coverage.is_empty() {
            return Err(io::Error::other("it has no coverage row"));
        }
        Ok(contents)
    }
}

/// The bytes that make a snapshot a complete backup. They come from the archive as they are needed, so they take no disk space.
pub(super) struct SegmentRows {
    /// They replace the snapshot from this offset on.
    pub(super) offset: u64,
    /// The length of the whole backup.
    pub(super) end: u64,
    encoder: SnapshotEncoder,
    objects: BoxStream<'static, Result<(SegmentId, Bytes), ArchiveError>>,
    /// `None` after the last bytes.
    coverage: Option<Bytes>,
}

impl SegmentRows {
    /// Finds the segments that a snapshot of the cluster `cluster_id` lacks.
    pub(super) async fn new(
        world: &World,
        snapshot: Arc<dyn File>,
        Contents { coverage, lacking, .. }: Contents,
        archive: &ArchiveOptions,
        cluster_id: Option<&str>,
    ) -> Result<Self, ArchiveError> {
        let locations = archive.locations();
        if locations.is_empty() {
            return Err(ArchiveError::Invalid("no --archive names their location".to_owned()));
        }
        let located = LocatedSegments::find(&locations, cluster_id, lacking).await?;
        let read = move || Ok((SnapshotEncoder::continuing(&*snapshot)?, snapshot.len()?));
        let (encoder, length) = world.blocking(read).await?;
        let values = located.sizes().map(|bytes| HEADER_BYTES as u64 + bytes).chain([coverage.len() as u64]);
        let added: u64 = values.map(|bytes| SnapshotEncoder::block_bytes(rows::COVERAGE.len() as u64 + bytes)).sum();
        Ok(Self {
            offset: length - SnapshotEncoder::TRAILER_BYTES,
            end: length + added,
            encoder,
            objects: located.download(),
            coverage: Some(coverage),
        })
    }

    /// The next bytes; `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, ArchiveError> {
        if let Some((SegmentId { deadline_ms, random }, object)) = self.objects.try_next().await? {
            let value = [&MARK[..], &deadline_ms.to_le_bytes(), &random.to_le_bytes(), &object].concat();
            return Ok(Some(self.encoder.block(rows::COVERAGE, &value)?.into()));
        }
        let Some(coverage) = self.coverage.take() else { return Ok(None) };
        Ok(Some([self.encoder.block(rows::COVERAGE, &coverage)?, self.encoder.trailer()].concat().into()))
    }
}

/// Adds the offloaded entries of the cluster `cluster_id` to the snapshot at `path`, and returns the new length of that file. Calls
/// `progress` with its length so far. Blocks on files.
pub async fn add_segments(
    world: &World,
    path: &Path,
    archive: &ArchiveOptions,
    cluster_id: Option<&str>,
    mut progress: impl FnMut(u64),
) -> Result<u64, ArchiveError> {
    let file = world.fs.open(path, OpenMode::Write)?;
    let contents = Contents::of_snapshot(file.clone(), path)?;
    let mut added = SegmentRows::new(world, file.clone(), contents, archive, cluster_id).await?;
    let mut offset = added.offset;
    while let Some(bytes) = added.next().await? {
        file.write_all_at(&bytes, offset)?;
        offset += bytes.len() as u64;
        progress(offset);
    }
    file.sync()?;
    Ok(offset)
}

/// The segments that a backup contains.
fn segments_of(world: &World, path: &Path) -> io::Result<impl Iterator<Item = io::Result<(SegmentId, Bytes)>> + use<>> {
    Ok(SnapshotFile::open(world, path)?.filter_map(|row| row.map(|(key, value)| segment_in(&key, &value)).transpose()))
}

/// Puts the segments of a backup into the folder of a new cluster. Blocks on files.
pub(super) async fn upload_segments(world: &World, path: &Path, archive: &Archive) -> Result<(), ArchiveError> {
    let upload = async |segment: io::Result<(SegmentId, Bytes)>| {
        let (id, object) = segment?;
        // One failed request must not end a restore of hours.
        for _ in 1..UPLOAD_ATTEMPTS {
            if archive.put_segment(id, object.clone()).await.is_ok() {
                return Ok(());
            }
            tokio::time::sleep(UPLOAD_PAUSE).await;
        }
        archive.put_segment(id, object).await
    };
    futures::stream::iter(segments_of(world, path)?).map(upload).buffered(CONCURRENT_UPLOADS).try_collect().await
}

/// Makes the entries in the segments of a backup local entries of its state, which is in `store`. Blocks.
pub(super) fn store_segments(
    world: &World,
    path: &Path,
    store: &dyn StateStore,
    covered: &SnapshotMeta,
) -> Result<(), StoreError> {
    let corrupt = |what| StoreError::Corrupt { what };
    let mut state = restore_state(store).map_err(|error| corrupt(why_not_restored(error)))?;
    let (offloaded, loaded): (Vec<_>, Vec<_>) = state.segments().partition(|segment| state.is_offloaded(*segment));
    let offloaded: BTreeMap<_, _> = offloaded.into_iter().map(|segment| (segment.id, segment)).collect();
    let misfit = |id| corrupt(format!("the segment {id} does not fit its stream"));
    for segment in loaded {
        state.make_local(segment, Vec::new()).ok_or_else(|| misfit(segment.id))?;
    }
    for segment in segments_of(world, path)? {
        let (id, object) = segment?;
        let blocks = decode(id, object)?.to_vec();
        offloaded.get(&id).and_then(|segment| state.make_local(*segment, blocks)).ok_or_else(|| misfit(id))?;
        if DIRTY_BYTES_MAX <= state.dirty_bytes() {
            checkpoint(&mut state, store, covered)?;
        }
    }
    checkpoint(&mut state, store, covered)
}
