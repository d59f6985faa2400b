//! Asks the nodes for their roles. These calls bypass the proxies.

use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use millstream_client::{Client, NodeRole, NodeStatus};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::active::Effect;
use super::{Cluster, POLL_INTERVAL, STATUS_TIMEOUT, exit_with_log};
use crate::error::Error;
use crate::network::ports::{Port, Ports};
use crate::node::Node;

const START_TIMEOUT: Duration = Duration::from_secs(60);
/// After this time, the user is told why the start takes so long.
const START_USUAL: Duration = Duration::from_secs(5);

/// The addresses, roles and faults of a cluster.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Status {
    pub data_dir: String,
    /// The gRPC addresses, separated by commas.
    pub endpoints: String,
    /// A description of each active fault.
    pub faults: Vec<String>,
    pub nodes: Vec<NodeSummary>,
}

/// A node in a [`Status`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeSummary {
    /// The number by which faults name the node.
    pub node: usize,
    /// Its id in the cluster, which changes when it is wiped. `None` if it does not answer, like `term`.
    pub id: Option<u64>,
    /// `None` while it is down.
    pub pid: Option<u32>,
    /// A role as in `millstream cluster status`, or `down`, `frozen` or `unreachable`.
    pub role: String,
    pub term: Option<u64>,
    pub grpc: SocketAddr,
    pub redis: SocketAddr,
    pub sentinel: Option<SocketAddr>,
    pub console: Option<SocketAddr>,
    pub metrics: SocketAddr,
}

impl Cluster {
    /// The nodes that were not removed from the cluster.
    pub(crate) fn members(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| !node.is_removed())
    }

    /// The advertised addresses of one kind.
    pub(crate) fn addresses(&self, port: fn(&Ports) -> Option<Port>) -> Vec<String> {
        self.members().filter_map(|node| port(&node.ports)).map(|port| port.advertised.to_string()).collect()
    }

    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.addresses(|ports| Some(ports.grpc))
    }

    /// Why a node cannot answer.
    fn outage(&self, node: &Node) -> Option<&'static str> {
        let is_frozen = self.faults.lock().has(&Effect::Frozen(node.number));
        if node.pid().is_none() { Some("down") } else { is_frozen.then_some("frozen") }
    }

    /// From now on, a node that refuses the login of the options is asked as this user.
    pub(crate) fn add_login(&self, user: &str, password: &str) -> Result<(), Error> {
        let client = Client::connect(self.options.client.clone().with_user(user, password))?;
        *self.later_client.lock() = Some(client.with_deadline(STATUS_TIMEOUT));
        Ok(())
    }

    /// The error is a sentence about the node.
    pub(crate) async fn ask(&self, node: &Node) -> Result<NodeStatus, String> {
        if let Some(outage) = self.outage(node) {
            return Err(format!("node {} is {outage}", node.number));
        }
        let address = node.ports.grpc.direct.to_string();
        let mut answer = self.client.status(&address).await;
        let later_client = self.later_client.lock().clone();
        if matches!(answer, Err(millstream_client::Error::Refused { .. }))
            && let Some(client) = later_client
        {
            answer = client.status(&address).await;
        }
        answer.map_err(|error| format!("node {} gives no status: {error}", node.number))
    }

    pub(super) async fn ask_all(&self) -> Vec<(&Node, Result<NodeStatus, String>)> {
        join_all(self.members().map(async |node| (node, self.ask(node).await))).await
    }

    /// Asks all nodes, for at most two seconds.
    pub async fn status(&self) -> Status {
        self.summarise(self.ask_all().await.into_iter().map(|(node, status)| (node, status.ok())))
    }

    fn summarise<'a>(&self, answers: impl Iterator<Item = (&'a Node, Option<NodeStatus>)>) -> Status {
        let nodes = answers.map(|(node, status)| {
            let Ports { grpc, redis, sentinel, console, metrics, .. } = node.ports;
            let status = status.as_ref();
            NodeSummary {
                node: node.number,
                id: status.map(|status| status.node_id),
                pid: node.pid(),
                role: status.map_or_else(|| self.outage(node).unwrap_or("unreachable").to_owned(), role),
                term: status.map(|status| status.term),
                grpc: grpc.advertised,
                redis: redis.advertised,
                sentinel: sentinel.map(|port| port.advertised),
                console: console.map(|port| port.advertised),
                metrics,
            }
        });
        let nodes = nodes.collect();
        let faults = self.faults.lock().descriptions();
        Status { data_dir: self.data_dir().display().to_string(), endpoints: self.endpoints().join(","), faults, nodes }
    }

    /// The statuses if all nodes are voters, follow the same leader and know each other's addresses; otherwise the reason.
    pub(crate) async fn agreement(&self) -> Result<Vec<NodeStatus>, String> {
        let mut agreed: Vec<NodeStatus> = Vec::new();
        for (node, status) in self.ask_all().await {
            let (number, status) = (node.number, status?);
            if status.leader_id == 0
                || !matches!(status.role(), NodeRole::Leader | NodeRole::Follower)
                || status.removed
            {
                return Err(format!(
                    "node {number} has the role {} in term {}, and no leader or no vote",
                    role(&status),
                    status.term
                ));
            }
            if agreed.first().is_some_and(|first| (first.term, first.leader_id) != (status.term, status.leader_id)) {
                return Err(format!("node {number} follows another leader than the nodes before it"));
            }
            agreed.push(status);
        }
        let knows = |status: &NodeStatus, other: &NodeStatus| {
            status.members.iter().any(|it| it.node_id == other.node_id && it.voter && !it.client_address.is_empty())
        };
        let has_leader = agreed.iter().all(|it| it.node_id != it.leader_id || it.role() == NodeRole::Leader);
        match has_leader && agreed.iter().all(|status| agreed.iter().all(|other| knows(status, other))) {
            true => Ok(agreed),
            false => Err("the nodes do not agree on the members".to_owned()),
        }
    }

    /// Waits until all nodes serve. Stops those that were removed from the cluster.
    ///
    /// Returns the status that has shown them to serve. On a busy machine, a later one may find them between two leaders.
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`] if a node ends, or after a minute.
    pub async fn until_ready(&self) -> Result<Status, Error> {
        let (start, mut has_explained) = (Instant::now(), false);
        loop {
            for node in self.members() {
                if let Some(status) = node.try_wait() {
                    return Err(Error::Unavailable(exit_with_log(node, status)));
                }
                if !self.directory.is_new && self.ask(node).await.is_ok_and(|status| status.removed) {
                    std::fs::write(node.file("removed"), "")?;
                    self.stop_node(node, libc::SIGTERM).await;
                    self.say(&format!("node {} was removed from this cluster for good; the others go on", node.number));
                }
            }
            let problem = match self.agreement().await {
                Ok(agreed) if agreed.is_empty() => {
                    return Err(Error::Refused("all nodes were removed from their cluster".into()));
                }
                Ok(_) if join_all(self.members().map(Node::listens)).await.contains(&false) => {
                    "a port is closed".to_owned()
                }
                Ok(agreed) => return Ok(self.summarise(self.members().zip(agreed.into_iter().map(Some)))),
                Err(problem) => problem,
            };
            if START_TIMEOUT < start.elapsed() {
                let logs: String =
                    self.members().map(|it| format!("\n\nthe end of {}.log:\n{}", it.number, it.log_tail())).collect();
                return Err(Error::Unavailable(format!(
                    "the cluster does not serve after {START_TIMEOUT:?}: {problem}{logs}"
                )));
            }
            if START_USUAL < start.elapsed() && !std::mem::replace(&mut has_explained, true) {
                self.say(&format!("still waiting: {problem}"));
            }
            sleep(if has_explained { 25 * POLL_INTERVAL } else { 2 * POLL_INTERVAL }).await;
        }
    }
}

fn role(status: &NodeStatus) -> String {
    let name = if status.removed { "removed" } else { status.role().as_str_name().trim_start_matches("NODE_ROLE_") };
    name.to_lowercase()
}
