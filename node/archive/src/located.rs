//! Finds and reads all segments of a backup.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use millstream_objects::{ObjectStore, Retries};
use millstream_streams::SegmentId;

use super::copies::Copies;
use super::error::ArchiveError;
use super::names::Folder;
use super::store::Archive;

/// Segments that are downloaded at the same time.
const CONCURRENT_DOWNLOADS: usize = 4;

/// Segments, each with a folder that has it, and with its size in bytes.
pub struct LocatedSegments(Vec<(SegmentId, Archive, u64)>);

impl LocatedSegments {
    /// Lists the folders of all clusters and standbys in `stores`, as far as necessary. It prefers that of the cluster `cluster_id`.
    ///
    /// # Errors
    ///
    /// [`ArchiveError::Damaged`] if all stores answer, and none has one of the segments.
    pub async fn find(
        stores: &[Arc<dyn ObjectStore>],
        cluster_id: Option<&str>,
        mut wanted: BTreeSet<SegmentId>,
    ) -> Result<Self, ArchiveError> {
        let (count, mut found) = (wanted.len(), Self(Vec::new()));
        // A location that was lost with its site must not hide the others.
        let mut searched = Ok(());
        for store in stores {
            if !wanted.is_empty() {
                searched = searched.and(found.add_from(store, cluster_id, &mut wanted).await);
            }
        }
        let Some(first) = wanted.first() else { return Ok(found) };
        searched?;
        Err(ArchiveError::Damaged(format!(
            "the archive lacks {} of the {count} segments with offloaded entries; the first is {first}",
            wanted.len()
        )))
    }

    async fn add_from(
        &mut self,
        store: &Arc<dyn ObjectStore>,
        cluster_id: Option<&str>,
        wanted: &mut BTreeSet<SegmentId>,
    ) -> Result<(), ArchiveError> {
        let mut folders = Vec::from_iter(cluster_id.map(|id| Archive::new(store.clone(), id)));
        folders.extend(Archive::all(store).await?.into_iter().filter(|it| Some(it.cluster_id()) != cluster_id));
        folders.extend(Copies::all(store).await?.into_iter().map(|copies| copies.folder));
        if folders.is_empty() {
            return Err(ArchiveError::Invalid(format!("there is no archive at {}", store.location())));
        }
        for folder in folders {
            if wanted.is_empty() {
                break;
            }
            for (id, bytes) in folder.list(Folder::Segments, 0, usize::MAX).await? {
                if wanted.remove(&id) {
                    self.0.push((id, folder.clone(), bytes));
                }
            }
        }
        Ok(())
    }

    /// The size of each object in bytes.
    pub fn sizes(&self) -> impl Iterator<Item = u64> {
        self.0.iter().map(|(_, _, bytes)| *bytes)
    }

    /// The objects, each with its listed size and a correct checksum. A request is repeated after a temporary failure, because there
    /// can be millions.
    pub fn download(self) -> BoxStream<'static, Result<(SegmentId, Bytes), ArchiveError>> {
        let download = |(id, folder, bytes): (SegmentId, Archive, u64)| async move {
            let report: Arc<dyn Fn(String) + Send + Sync> = Arc::new(drop);
            let object = folder.with_retries(Retries::reporting_to(&report)).get(Folder::Segments, id).await?;
            object.verified()?;
            if object.bytes.len() as u64 != bytes {
                return Err(ArchiveError::Unavailable(format!("the object {} was replaced meanwhile", object.path)));
            }
            Ok((id, object.bytes))
        };
        futures::stream::iter(self.0).map(download).buffered(CONCURRENT_DOWNLOADS).boxed()
    }
}
