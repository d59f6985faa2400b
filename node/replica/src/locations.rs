//! The file `state/ARCHIVE`, in which a node remembers the archives that it has used. Its flags only say what the operator has typed
//! for this start.

use std::io;
use std::path::PathBuf;

use millstream_node_config::Config;
use millstream_node_storage::DataDir;
use millstream_node_world::World;
use serde::{Deserialize, Serialize};

/// The content of the file, which is JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locations {
    /// The last archive to which this node has written the object with its id.
    pub archive: Option<String>,
    /// The archive that it has followed as a standby, before it was released.
    pub standby_of: Option<String>,
    /// Its `--source-cluster` at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_cluster: Option<String>,
    /// Why its `--restore` has held the cluster without being asked to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_doubt: Option<String>,
}

fn path(data_dir: &DataDir) -> PathBuf {
    data_dir.state_path().join("ARCHIVE")
}

impl Locations {
    /// For a node whose `--standby-of`, if it has that flag, is known to be right.
    pub fn new(config: &Config) -> Self {
        Self {
            archive: None,
            standby_of: config.archive.source.as_ref().map(|source| source.location().to_owned()),
            source_cluster: config.archive.source_cluster.clone(),
            restore_doubt: None,
        }
    }

    /// `None` if there is no such file, as before version 0.5.0, or if it is damaged. Blocks.
    pub fn load(world: &World, data_dir: &DataDir) -> io::Result<Option<Self>> {
        let path = path(data_dir);
        if !world.fs.exists(&path)? {
            return Ok(None);
        }
        Ok(serde_json::from_slice(&world.fs.read(&path)?).ok())
    }

    /// Replaces the file durably. Blocks.
    pub fn store(&self, world: &World, data_dir: &DataDir) -> io::Result<()> {
        world.fs.write_atomically(&path(data_dir), &serde_json::to_vec(self)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_of_version_0_5_stays_readable() {
        let expected =
            Locations { archive: Some("/a".into()), standby_of: Some("s3://b".into()), ..Locations::default() };
        assert_eq!(serde_json::from_str(r#"{"archive":"/a","standby_of":"s3://b"}"#).ok(), Some(expected));
    }
}
