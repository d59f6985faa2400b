//! The members of the cluster with their roles and resources.

use askama::Template;
use axum::response::Response;
use millstream_node_admin::{ClusterView, NodeView};

use crate::failure::Result;
use crate::frame::Frame;
use crate::text;
use crate::visit::{Visit, render};

/// A certificate that expires within 30 days is marked.
const EXPIRY_WARNING_MS: u64 = 30 * 86_400_000;

#[derive(Template)]
#[template(path = "cluster.html")]
struct Cluster<'a> {
    frame: &'a Frame,
    cluster: ClusterView,
    has_http_api: bool,
}

impl Cluster<'_> {
    /// The class in the style sheet and the label of a member's role.
    fn role(&self, node: &NodeView) -> (&'static str, &'static str) {
        match self.frame.leader_id {
            Some(leader) if leader == node.id => ("info", "Leader"),
            _ if !is_reachable(node) => ("bad", "Unreachable"),
            Some(_) if !node.is_connected => ("bad", "Cut off from the leader"),
            _ if !node.is_voter => ("plain", "Learner"),
            Some(_) => ("good", "Follower"),
            None => ("warn", "Without a leader"),
        }
    }

    /// The number of committed log entries that a member has not applied.
    fn lag(&self, node: &NodeView) -> String {
        let applied_index = node.description.as_ref().map(|description| description.applied_index);
        let lag = applied_index.and_then(|index| millstream_proto::status::lag(self.cluster.committed_index, index));
        lag.map_or_else(|| "unknown".to_owned(), text::number)
    }

    fn summary(&self) -> String {
        let voters: Vec<_> = self.cluster.nodes.iter().filter(|node| node.is_voter).collect();
        let working = voters.iter().filter(|node| node.is_connected).count();
        match (self.frame.leader_id, working.saturating_sub(voters.len() / 2 + 1)) {
            (None, _) => format!("No leader. Writes need {} of the {} voters.", voters.len() / 2 + 1, voters.len()),
            (Some(_), _) if self.cluster.nodes.len() == 1 => "A single node. Its data have no replica.".to_owned(),
            (Some(_), _) if voters.len() == 1 => {
                "Only one node votes. Writes are acknowledged from its disk alone.".to_owned()
            }
            (Some(_), _) if 2 * working <= voters.len() => {
                format!("{working} of {} voters work. Writes need {}.", voters.len(), voters.len() / 2 + 1)
            }
            (Some(_), 0) => format!("{working} of {} voters work. The next failure stops the cluster.", voters.len()),
            (Some(_), spare) => {
                format!("{working} of {} voters work. The cluster survives the loss of {spare}.", voters.len())
            }
        }
    }

    /// The class in the style sheet and the text for the expiry of a certificate.
    fn expiry(&self, at_s: &u64) -> (&'static str, String) {
        match at_s.saturating_mul(1_000).checked_sub(self.frame.now_ms) {
            None => ("bad", "Expired".to_owned()),
            Some(left_ms) => {
                (if left_ms < EXPIRY_WARNING_MS { "warn" } else { "" }, format!("in {}", text::duration(left_ms)))
            }
        }
    }
}

/// A member may answer the leader, although it does not describe itself to this node.
fn is_reachable(node: &NodeView) -> bool {
    node.is_connected || node.description.is_some()
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let cluster = visit.admin.cluster_for(&visit.caller).await?;
    let has_http_api = visit.admin.service.node().config().http_api;
    Ok(render(&Cluster { frame: &visit.frame, cluster, has_http_api }))
}
