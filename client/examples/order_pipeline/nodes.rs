//! The nodes of the demo: finds the leader, and kills and starts nodes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use millstream_client::{Client, ClientOptions, NodeRole};

use crate::Outcome;

/// Time limit for an election.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// Interval between two requests for the status.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The nodes 1, 2, 3, and the folder for requests to kill and start them.
pub(crate) struct Nodes {
    endpoints: Vec<String>,
    dir: PathBuf,
    client: Client,
}

impl Nodes {
    /// `endpoints` are in the order of the node ids.
    pub(crate) fn new(endpoints: &[String], dir: PathBuf) -> Outcome<Self> {
        let options = ClientOptions { deadline: Duration::from_secs(2), ..ClientOptions::new(endpoints) };
        Ok(Self { endpoints: endpoints.to_vec(), dir, client: Client::connect(options)? })
    }

    /// The id of the leader.
    pub(crate) async fn leader(&self) -> Outcome<u64> {
        wait_for("a leader", async || {
            for endpoint in &self.endpoints {
                if let Ok(status) = self.client.status(endpoint).await
                    && status.role() == NodeRole::Leader
                {
                    return Ok(Some(status.node_id));
                }
            }
            Ok(None)
        })
        .await
    }

    /// Requests that a node is killed, and returns when it has ended.
    pub(crate) async fn kill(&self, node: u64) -> Outcome<()> {
        std::fs::write(self.dir.join(format!("{node}.kill")), "")?;
        let pid_file = self.dir.join(format!("{node}.pid"));
        wait_for("the end of a node", async || Ok((!Path::exists(&pid_file)).then_some(()))).await
    }

    /// Requests that a node is started.
    pub(crate) fn start(&self, node: u64) -> Outcome<()> {
        Ok(std::fs::write(self.dir.join(format!("{node}.start")), "")?)
    }
}

async fn wait_for<T>(what: &str, poll: impl AsyncFn() -> Outcome<Option<T>>) -> Outcome<T> {
    let looking = async {
        loop {
            if let Some(found) = poll().await? {
                return Ok(found);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(WAIT_MAX, looking).await.map_err(|_| format!("{what} did not come within {WAIT_MAX:?}"))?
}
