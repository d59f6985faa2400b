//! The input of a start.

use std::sync::Arc;

use millstream_node_config::Config;
use millstream_node_storage::{DataDir, LogStore};
use millstream_node_watch::Watch;
use millstream_node_world::World;

use super::probe::StateProbe;

/// What a replica is started with.
pub struct ReplicaParts {
    pub world: World,
    pub config: Config,
    /// Locked by this process.
    pub data_dir: DataDir,
    /// Recovered.
    pub log: LogStore,
    /// Where readers wait for changes of the state.
    pub watch: Arc<Watch>,
    /// Observes the state, for tests.
    pub probe: Option<Arc<dyn StateProbe>>,
}
