//! The folder in which a standby keeps copies of the segments, at the location of its future archive.
//!
//! The folder is not that of any cluster. So the standby cannot harm an archive at the same location, and no restore can select it.

use std::sync::Arc;

use bytes::Bytes;
use millstream_objects::{Error, ObjectStore};
use serde::{Deserialize, Serialize};

use super::error::ArchiveError;
use super::names::Folder;
use super::store::Archive;

/// The folder with a [`CopiesStatus`] for each followed cluster, named by its id.
const STANDBYS: &str = "standbys";

/// Says who uses the copies. A standby replaces it at each check, which removes `unused`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiesStatus {
    /// The location that the standby follows.
    pub source: String,
    pub unused: Option<Unused>,
}

/// Says that no state of a cluster from `log_index` on needs the copies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unused {
    pub cluster_id: String,
    pub log_index: u64,
    /// When that was found, by the state's clock.
    pub clock_ms: u64,
}

/// The copies of the segments of one cluster.
#[derive(Debug, Clone)]
pub struct Copies {
    store: Arc<dyn ObjectStore>,
    status_path: String,
    /// Has segments, but no log and no base.
    pub folder: Archive,
}

impl Copies {
    /// Those for the standbys of the cluster with this id.
    pub fn new(store: &Arc<dyn ObjectStore>, cluster_id: &str) -> Self {
        let folder = Archive::new(store.clone(), &format!("standby-{cluster_id}"));
        Self { store: store.clone(), status_path: format!("{STANDBYS}/{cluster_id}"), folder }
    }

    /// All in the store that have a status.
    pub async fn all(store: &Arc<dyn ObjectStore>) -> Result<Vec<Self>, ArchiveError> {
        let listed = store.list(STANDBYS, "", usize::MAX).await?;
        let ids = listed.iter().map(|object| &object.name).filter(|id| id.bytes().all(|it| it.is_ascii_hexdigit()));
        Ok(ids.map(|id| Self::new(store, id)).collect())
    }

    /// `None` if there is no readable one.
    pub async fn status(&self) -> Result<Option<CopiesStatus>, ArchiveError> {
        match self.store.get(&self.status_path, None).await {
            Err(Error::NotFound(_)) => Ok(None),
            bytes => Ok(serde_json::from_slice(&bytes?).ok()),
        }
    }

    /// Also makes the folder one of [`Copies::all`].
    pub async fn put_status(&self, status: &CopiesStatus) -> Result<(), ArchiveError> {
        let text = serde_json::to_string(status).map_err(ArchiveError::local)? + "\n";
        Ok(self.store.put(&self.status_path, text.into()).await?)
    }

    /// Sends each kind of request that an archive needs.
    pub async fn check_access(&self, node_id: u64) -> Result<(), ArchiveError> {
        let name = format!("check-{node_id}");
        self.folder.put(Folder::Status, &name, Bytes::from_static(b"null\n")).await?;
        // Another standby with the same node id may have deleted it.
        self.folder.find(Folder::Status, &name).await?;
        self.folder.delete(Folder::Status, &[name]).await?;
        Self::all(&self.store).await.map(drop)
    }

    /// Deletes the segments, and then the status, so an interrupted call can be repeated.
    pub async fn delete(&self) -> Result<(), ArchiveError> {
        self.folder.delete(Folder::Segments, &Vec::from_iter(self.folder.segments().await?)).await?;
        Ok(self.store.delete(&self.status_path).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_of_version_0_5_stays_readable() {
        let text = r#"{"source":"s3://a","unused":{"cluster_id":"b","log_index":1,"clock_ms":2}}"#;
        let unused = Some(Unused { cluster_id: "b".into(), log_index: 1, clock_ms: 2 });
        assert_eq!(serde_json::from_str(text).ok(), Some(CopiesStatus { source: "s3://a".into(), unused }));
    }
}
