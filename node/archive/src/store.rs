//! Requests for the objects of one cluster. Each cluster has its own folder, so none can replace or delete those of another.

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use millstream_objects::ObjectStore;

use super::error::ArchiveError;
use super::format::Sealed;
use super::names::{Folder, Name};

/// The folder with an object for each cluster, named by its id.
const CLUSTERS: &str = "clusters";
/// Deletions that are in progress at the same time.
const CONCURRENT_DELETIONS: usize = 16;

/// The archive of one cluster. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Archive {
    pub(super) store: Arc<dyn ObjectStore>,
    cluster_id: Arc<str>,
}

impl PartialEq for Archive {
    fn eq(&self, other: &Self) -> bool {
        self.cluster_id == other.cluster_id && self.location() == other.location()
    }
}

impl Archive {
    pub fn new(store: Arc<dyn ObjectStore>, cluster_id: &str) -> Self {
        Self { store, cluster_id: cluster_id.into() }
    }

    /// The same archive, whose reads are repeated after temporary failures.
    pub fn with_retries(self, retries: millstream_objects::Retries) -> Self {
        Self { store: retries.around(self.store), ..self }
    }

    /// The archives of all clusters that have written to a store.
    pub async fn all(store: &Arc<dyn ObjectStore>) -> Result<Vec<Self>, ArchiveError> {
        let listed = store.list(CLUSTERS, "", usize::MAX).await?;
        let ids = listed.iter().map(|object| &object.name).filter(|id| id.bytes().all(|it| it.is_ascii_hexdigit()));
        Ok(ids.map(|id| Self::new(store.clone(), id)).collect())
    }

    /// The archives of the other clusters at the same location.
    pub async fn others(&self) -> Result<Vec<Self>, ArchiveError> {
        let mut all = Self::all(&self.store).await?;
        all.retain(|other| other.cluster_id != self.cluster_id);
        Ok(all)
    }

    /// Makes this archive one of [`Archive::all`], unless it is.
    pub async fn register(&self) -> Result<(), ArchiveError> {
        if Self::all(&self.store).await?.iter().all(|known| known.cluster_id != self.cluster_id) {
            let content = format!("{}\n", self.cluster_id);
            self.store.put(&format!("{CLUSTERS}/{}", self.cluster_id), content.into()).await?;
        }
        Ok(())
    }

    /// Returns true if a listing costs as much as its folder has objects.
    pub fn reads_whole_folder(&self) -> bool {
        self.store.reads_whole_folder()
    }

    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// The URL or the directory.
    pub fn location(&self) -> &str {
        self.store.location()
    }

    pub fn path(&self, folder: Folder, name: impl Display) -> String {
        format!("{}/{}/{name}", self.cluster_id, folder.name())
    }

    pub async fn put(&self, folder: Folder, name: impl Display, bytes: Bytes) -> Result<(), ArchiveError> {
        Ok(self.store.put(&self.path(folder, name), bytes).await?)
    }

    pub async fn get(&self, folder: Folder, name: impl Display) -> Result<Sealed, ArchiveError> {
        let path = self.path(folder, name);
        Ok(Sealed { bytes: self.store.get(&path, None).await?, path })
    }

    /// Like [`Archive::get`], but a missing object is no error.
    pub(crate) async fn find(&self, folder: Folder, name: impl Display) -> Result<Option<Sealed>, ArchiveError> {
        match self.get(folder, name).await {
            Err(ArchiveError::Damaged(_)) => Ok(None),
            found => found.map(Some),
        }
    }

    /// The names and sizes of the objects whose first number is at least `from`, in order. There are no further ones if these are
    /// fewer than `limit`.
    pub async fn list<N: Name>(&self, folder: Folder, from: u64, limit: usize) -> Result<Vec<(N, u64)>, ArchiveError> {
        let folder = format!("{}/{}", self.cluster_id, folder.name());
        let mut after = format!("{from:020}");
        let mut found = Vec::new();
        loop {
            let wanted = limit - found.len();
            let listed = self.store.list(&folder, &after, wanted).await?;
            found.extend(listed.iter().filter_map(|object| Some((N::parse(&object.name)?, object.bytes))));
            match listed.last() {
                // Some names were those of foreign objects.
                Some(last) if listed.len() == wanted && found.len() < limit => after.clone_from(&last.name),
                _ => return Ok(found),
            }
        }
    }

    /// Deletes objects in any order.
    pub async fn delete(&self, folder: Folder, names: &[impl Display]) -> Result<(), ArchiveError> {
        let paths: Vec<_> = names.iter().map(|name| self.path(folder, name)).collect();
        let deletions = futures::stream::iter(paths).map(|path| async move { self.store.delete(&path).await });
        Ok(deletions.buffered(CONCURRENT_DELETIONS).try_collect().await?)
    }
}
