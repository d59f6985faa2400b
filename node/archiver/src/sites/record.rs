//! The file `state/STANDBY`, in which a node keeps its part of the [agreement](super::agreement) on a release. It is JSON, and stays
//! after the release, for the nodes that were down.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use millstream_node_storage::DataDir;
use millstream_node_types::NodeId;
use millstream_node_world::World;
use serde::{Deserialize, Serialize};

/// The number of an attempt, and the node that makes it.
pub(crate) type Ballot = (u64, NodeId);

/// What the operator has asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Order {
    /// The id of the new cluster.
    pub(crate) cluster_id: String,
    /// It must have the log up to this index.
    pub(crate) least_index: u64,
}

/// The cluster that a standby becomes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Promotion {
    pub(crate) cluster_id: String,
    /// The cluster that the standby has followed.
    pub(crate) source_id: String,
    /// The new cluster begins with the state at this index of that cluster.
    pub(crate) log_index: u64,
    /// A node that has this state. It begins the first election.
    pub(crate) founder: NodeId,
    /// The new log begins after this index.
    pub(crate) restored_at: u64,
    /// The time of the release, in milliseconds since the Unix epoch.
    pub(crate) unix_ms: u64,
    /// The voters with their peer addresses.
    pub(crate) members: BTreeMap<NodeId, String>,
}

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The cluster to which this node's former cluster has switched, and which the node follows.
    pub(crate) follows: Option<String>,
    /// The node takes part in no earlier attempt, and applies nothing until a promotion is chosen.
    pub(crate) promised: Option<(Ballot, Order)>,
    pub(crate) accepted: Option<(Ballot, Promotion)>,
    /// A majority has accepted this one.
    pub(crate) chosen: Option<Promotion>,
}

fn path(data_dir: &DataDir) -> PathBuf {
    data_dir.state_path().join("STANDBY")
}

impl Record {
    /// Blocks.
    pub(crate) fn load(world: &World, data_dir: &DataDir) -> io::Result<Self> {
        let path = path(data_dir);
        if !world.fs.exists(&path)? {
            return Ok(Self::default());
        }
        serde_json::from_slice(&world.fs.read_durably(&path)?)
            .map_err(|error| io::Error::other(format!("{} is damaged: {error}", path.display())))
    }

    /// Replaces the file durably. Blocks.
    pub(crate) fn store(&self, world: &World, data_dir: &DataDir) -> io::Result<()> {
        world.fs.write_atomically(&path(data_dir), &serde_json::to_vec(self)?)
    }

    /// The attempt in which the node takes part.
    pub(crate) fn ballot(&self) -> Option<Ballot> {
        self.promised.as_ref().map(|(ballot, _)| *ballot)
    }

    /// The last log index that the standby may apply.
    pub(crate) fn index_max(&self) -> u64 {
        match (&self.chosen, &self.promised) {
            (Some(promotion), _) => promotion.log_index,
            (None, Some(_)) => 0,
            (None, None) => u64::MAX,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_of_version_0_5_stays_readable() {
        let promotion = r#"{"cluster_id":"b","source_id":"a","log_index":7,"founder":2,"restored_at":9,"unix_ms":5,"members":{"2":"h:1"}}"#;
        let promised = r#"[[1,2],{"cluster_id":"b","least_index":6}]"#;
        let text =
            format!(r#"{{"follows":"a","promised":{promised},"accepted":[[1,2],{promotion}],"chosen":{promotion}}}"#);
        let record: Record = serde_json::from_str(&text).expect("a record");
        assert_eq!((record.ballot(), record.index_max()), (Some((1, 2)), 7));
        assert_eq!(serde_json::to_string(&record).expect("text"), text);
    }
}
