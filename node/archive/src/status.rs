//! The small objects that say who uses the archive. Unlike all others, they are replaced. They are JSON, and fields may be added.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::{self, Display};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::error::ArchiveError;
use super::names::{Folder, LogName, Name};
use super::store::Archive;
use super::uptime::Uptime;

const HEARTBEAT: &str = "heartbeat";
const CONFLICT: &str = "conflict";
const RELEASED: &str = "released";
const EMPTIED: &str = "emptied";

/// A leader in one term, at the time of one write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    /// A random number, because a copy of the cluster has the same node ids and terms.
    pub id: u64,
    /// Its address for clients, for messages.
    pub address: String,
    /// The cluster's time, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
}

/// The sign of life of the leader that writes to the archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    pub writer: Writer,
    /// The id of the last other writer whose heartbeat this one has replaced.
    pub replaces: Option<u64>,
    /// The writer uploads nothing yet, because the one before it may still be running.
    pub is_waiting: bool,
    /// The writer has nothing to upload. Otherwise a log object or a heartbeat follows within seconds.
    pub is_idle: bool,
    /// The archive has lacked applied entries for too long.
    pub is_behind: bool,
    /// The last index in the archive.
    pub log_index: u64,
    /// If this is set, a heartbeat follows the next log object, so a reader needs no listing. It has the names and sizes of the writer's
    /// last log objects, in order.
    pub newest: Option<Vec<(LogName, u64)>>,
    pub uptime: Uptime,
    /// The cluster has stopped its writes, because its standby takes or has taken its place.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stopped: bool,
    /// The clusters at other sites beside which an operator has let this one accept writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overruled: Vec<String>,
}

/// Tells a cluster that its standby was released. It is in the folder of that cluster, at the locations of both.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseNotice {
    /// The cluster that it has become.
    pub cluster_id: String,
    /// The address for clients of one of its nodes.
    pub address: String,
    /// The last index that it has applied as a standby.
    pub log_index: u64,
    /// The time of the write, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
    /// The notice counts however old it is. Those of version 0.7.0 do not, because its tests of a release have left them behind.
    #[serde(default)]
    pub is_lasting: bool,
}

/// What a node says about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeObject {
    /// Its `--archive-window`, in milliseconds.
    pub window_ms: u64,
    /// Version 0.7.0 writes none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addresses: Option<Addresses>,
}

/// The advertised addresses of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addresses {
    pub peer: String,
    pub client: String,
}

/// An object in the folder of the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeName {
    /// The node with this id has written to the archive.
    Node(u64),
    /// A node has not found what it had written to this location. Only an operator deletes this object.
    Emptied,
}

impl Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(id) => write!(f, "{id:020}"),
            Self::Emptied => f.write_str(EMPTIED),
        }
    }
}

impl Name for NodeName {
    fn from_numbers(numbers: &[u64]) -> Option<Self> {
        let &[id] = numbers else { return None };
        Some(Self::Node(id))
    }

    fn parse(text: &str) -> Option<Self> {
        Some(text.parse().map_or(Self::Emptied, Self::Node)).filter(|name| name.to_string() == text)
    }
}

impl Archive {
    /// `None` if there is no readable one. Version 0.4.0 writes none.
    pub async fn heartbeat(&self) -> Result<Option<Heartbeat>, ArchiveError> {
        self.get_json(Folder::Status, HEARTBEAT).await
    }

    pub async fn put_heartbeat(&self, heartbeat: &Heartbeat) -> Result<(), ArchiveError> {
        self.put_json(Folder::Status, HEARTBEAT, heartbeat).await
    }

    /// The other clusters at this location that were restored after this one began, and whose heartbeat is later than the Unix time
    /// `since_ms`, the newest first. `log_index` is an index of this cluster: the log of a restored cluster begins above those of all
    /// earlier ones.
    pub async fn newer_clusters(&self, log_index: u64, since_ms: u64) -> Result<Vec<(Self, Heartbeat)>, ArchiveError> {
        let mut newer = Vec::new();
        for other in self.others().await? {
            let heartbeat =
                other.heartbeat().await?.filter(|it| log_index < it.log_index && since_ms < it.writer.unix_ms);
            newer.extend(heartbeat.map(|heartbeat| (other, heartbeat)));
        }
        newer.sort_by_key(|(_, heartbeat)| Reverse(heartbeat.log_index));
        Ok(newer)
    }

    /// The id of the first of [`Self::newer_clusters`].
    pub async fn newer_cluster(&self, log_index: u64, since_ms: u64) -> Result<Option<String>, ArchiveError> {
        Ok(self.newer_clusters(log_index, since_ms).await?.first().map(|(newest, _)| newest.cluster_id().to_owned()))
    }

    /// The leader of a second cluster with this id. It does not upload, but may need the objects.
    pub async fn conflict(&self) -> Result<Option<Writer>, ArchiveError> {
        self.get_json(Folder::Status, CONFLICT).await
    }

    pub async fn put_conflict(&self, writer: &Writer) -> Result<(), ArchiveError> {
        self.put_json(Folder::Status, CONFLICT, writer).await
    }

    /// This is a write, because the store may not permit deletions.
    pub async fn end_conflict(&self) -> Result<(), ArchiveError> {
        self.put_json(Folder::Status, CONFLICT, &()).await
    }

    /// `None` if no released standby has written one.
    pub async fn release_notice(&self) -> Result<Option<ReleaseNotice>, ArchiveError> {
        self.get_json(Folder::Status, RELEASED).await
    }

    /// Replaces the notice.
    pub async fn put_release_notice(&self, notice: &ReleaseNotice) -> Result<(), ArchiveError> {
        self.put_json(Folder::Status, RELEASED, notice).await
    }

    pub async fn nodes(&self) -> Result<BTreeSet<NodeName>, ArchiveError> {
        Ok(self.list(Folder::Nodes, 0, usize::MAX).await?.into_iter().map(|(name, _)| name).collect())
    }

    /// `None` also for a node of version 0.4.0, whose object has only its id.
    pub async fn node(&self, id: u64) -> Result<Option<NodeObject>, ArchiveError> {
        self.get_json(Folder::Nodes, NodeName::Node(id)).await
    }

    pub async fn put_node(&self, name: NodeName, node: &NodeObject) -> Result<(), ArchiveError> {
        self.put_json(Folder::Nodes, name, node).await
    }

    async fn get_json<T: DeserializeOwned>(
        &self,
        folder: Folder,
        name: impl Display,
    ) -> Result<Option<T>, ArchiveError> {
        Ok(self.find(folder, name).await?.and_then(|object| serde_json::from_slice(&object.bytes).ok()))
    }

    async fn put_json(&self, folder: Folder, name: impl Display, value: &impl Serialize) -> Result<(), ArchiveError> {
        let text = serde_json::to_string(value).map_err(ArchiveError::local)? + "\n";
        self.put(folder, name, text.into()).await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use millstream_objects::MemoryStore;

    use super::*;

    #[tokio::test]
    async fn the_newest_cluster_is_found_whatever_its_id() {
        let store = Arc::new(MemoryStore::default());
        for (id, log_index) in [("aa", 10), ("bb", 20), ("cc", 40), ("dd", 30)] {
            let heartbeat = Heartbeat {
                writer: Writer { id: 1, address: String::new(), unix_ms: 1 },
                replaces: None,
                is_waiting: false,
                is_idle: true,
                is_behind: false,
                log_index,
                newest: None,
                uptime: Uptime::until(0),
                is_stopped: false,
                overruled: Vec::new(),
            };
            let archive = Archive::new(store.clone(), id);
            archive.register().await.expect("it succeeds");
            archive.put_heartbeat(&heartbeat).await.expect("it succeeds");
        }
        assert_eq!(Archive::new(store, "aa").newer_cluster(10, 0).await.expect("it succeeds").as_deref(), Some("cc"));
    }

    #[test]
    fn the_objects_of_version_0_5_stay_readable() {
        let text = r#"{"writer":{"id":1,"address":"a:1","unix_ms":2},"replaces":3,"is_waiting":false,"is_idle":true,
            "is_behind":false,"log_index":5,"newest":[[{"last":5,"first":4,"unix_ms":6,"checksum":7},8]],
            "uptime":{"clock_ms":90,"pauses":[[20,80]]}}"#;
        let heartbeat: Heartbeat = serde_json::from_str(text).expect("a heartbeat");
        assert_eq!(heartbeat.uptime.window_start_ms(15), 15);
        assert_eq!(serde_json::to_string(&heartbeat).expect("text"), text.replace([' ', '\n'], ""));
        assert_eq!(serde_json::from_str(r#"{"window_ms":9}"#).ok(), Some(NodeObject { window_ms: 9, addresses: None }));
        let notice = ReleaseNotice {
            cluster_id: "b".into(),
            address: "b:1".into(),
            log_index: 5,
            unix_ms: 6,
            is_lasting: false,
        };
        let text = r#"{"cluster_id":"b","address":"b:1","log_index":5,"unix_ms":6}"#;
        assert_eq!(serde_json::from_str(text).ok(), Some(notice));
    }

    #[test]
    fn the_objects_of_version_0_8_stay_readable() {
        let text = r#"{"writer":{"id":1,"address":"a:1","unix_ms":2},"replaces":null,"is_waiting":false,"is_idle":true,
            "is_behind":false,"log_index":5,"newest":null,"uptime":{"clock_ms":90,"pauses":[]},"overruled":["b"]}"#;
        assert_eq!(serde_json::from_str::<Heartbeat>(text).expect("a heartbeat").overruled, ["b"]);
        let node = NodeObject { window_ms: 9, addresses: Some(Addresses { peer: "a:2".into(), client: "a:1".into() }) };
        let text = r#"{"window_ms":9,"addresses":{"peer":"a:2","client":"a:1"}}"#;
        assert_eq!(serde_json::from_str(text).ok(), Some(node));
        let text = r#"{"cluster_id":"b","address":"b:1","log_index":5,"unix_ms":6,"is_lasting":true}"#;
        assert!(serde_json::from_str::<ReleaseNotice>(text).expect("a notice").is_lasting);
    }
}
