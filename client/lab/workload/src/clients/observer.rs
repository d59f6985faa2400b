//! Polls the status of the nodes for the driver.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use millstream_client::{Connector, Error, NodeStatus};
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::worker::connect;
use crate::entropy::{Rng, Time};

/// The latest status of each node, with its time. Cheap to clone.
///
/// The observer has its own host, whose links are never affected by faults.
#[derive(Clone, Default)]
pub struct Observer(Arc<Mutex<BTreeMap<String, (Duration, NodeStatus)>>>);

impl Observer {
    /// Polls all nodes. Never returns.
    pub async fn run(
        self,
        net: Arc<dyn Connector>,
        endpoints: Vec<String>,
        time: Time,
        seed: u64,
    ) -> Result<(), Error> {
        let mut tasks = JoinSet::new();
        for endpoint in endpoints {
            let rng = Rng::stream(seed, &format!("observer {endpoint}"));
            let client = connect(&net, vec![endpoint.clone()], rng, true)?.with_deadline(Duration::from_millis(500));
            let (observer, time) = (self.clone(), time.clone());
            tasks.spawn(async move {
                loop {
                    if let Ok(status) = client.status(&endpoint).await {
                        let mut seen = observer.0.lock();
                        seen.insert(endpoint.clone(), (time.elapsed(), status));
                    }
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            });
        }
        tasks.join_all().await;
        Ok(())
    }

    /// The node's status, unless it is older than `since`.
    pub fn status(&self, endpoint: &str, since: Duration) -> Option<NodeStatus> {
        let seen = self.0.lock();
        seen.get(endpoint).filter(|(at, _)| since <= *at).map(|(_, status)| status.clone())
    }
}
