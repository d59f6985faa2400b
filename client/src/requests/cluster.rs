//! Status, membership and leadership. Each change names the desired state, so it can be retried.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use millstream_proto::admin::v1 as admin;
use prost::Message;
use tokio::time::Instant;

use crate::call::rpc;
use crate::transport::endpoints;
use crate::{Client, Error, Member, NodeStatus, Rpc};

/// All that a node reports about itself and its cluster. See [`Client::status_report`].
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct StatusReport {
    /// What [`Client::status`] returns.
    pub status: NodeStatus,
    /// The ids of members whose nodes belong to another cluster, as far as this node knows. Either cluster may have the only
    /// copy of some data, so no data directory may be deleted.
    pub members_of_other_clusters: Vec<u64>,
    /// The address at which Redis clients reach the node: `host:port`. `None` if it serves none.
    pub redis_address: Option<String>,
    /// The node's storage engine: `sled`, `redb` or `memory`.
    pub engine: Option<String>,
    /// The node's wall clock minus the cluster's time, in milliseconds. Positive: the node is ahead. More than 2,000 in either
    /// direction is a problem.
    pub clock_offset_ms: Option<i64>,
    /// The cluster's replicated time minus the time on which the clocks of a majority of the voters agree, in milliseconds.
    /// Positive: the cluster's time is ahead. More than 2,000 in either direction is a problem. It is 0 unless the node
    /// leads.
    pub cluster_time_offset_ms: Option<i64>,
    /// For how long an entry that the node has applied has been missing in the archive. On a standby, the time since it last had
    /// all of the archive. `None` without an archive.
    pub archive_lag: Option<Duration>,
    /// What needs attention in the archive, as sentences for people.
    pub archive_problems: Vec<String>,
    /// Why the node accepts no writes: `held`, `forming`, `stopped`, `switched` or `standby`. `None`: it does.
    pub hold: Option<String>,
    /// The facts from which the problems of the cluster follow: those of this node, and then those that it has recently received
    /// from other members.
    pub health_facts: Vec<admin::HealthFacts>,
    /// The node was compiled without optimisation, and is several times slower.
    pub unoptimised: bool,
}

impl Client {
    /// Returns the status of one node. The call is not retried.
    pub async fn status(&self, endpoint: &str) -> Result<NodeStatus, Error> {
        Ok(self.status_report(endpoint).await?.status)
    }

    /// Returns the status of the node at `endpoint` (`host:port`), with the parts that [`NodeStatus`] lacks. The call is not
    /// retried.
    ///
    /// Errors: PERMISSION_DENIED without the permission `cluster|status`; [`Error::Unavailable`] or [`Error::Deadline`] if the
    /// node does not answer.
    pub async fn status_report(&self, endpoint: &str) -> Result<StatusReport, Error> {
        let address = endpoints::parse(endpoint)?;
        let request = admin::GetStatusRequest {}.boxed();
        let response = self.send_once(&address, &*request, Instant::now() + self.deadline).await?;
        let extension = admin::StatusExtension::decode(&*response).map_err(|error| rpc::undecodable(false, &error))?;
        let status = admin::GetStatusRequest::response(response)?;
        Ok(StatusReport {
            status,
            members_of_other_clusters: extension.members_of_other_clusters,
            redis_address: Some(extension.redis_address).filter(|address| !address.is_empty()),
            engine: Some(extension.engine).filter(|engine| !engine.is_empty()),
            clock_offset_ms: extension.clock_offset_ms,
            cluster_time_offset_ms: extension.cluster_time_offset_ms,
            archive_lag: extension.archive_lag_ms.map(Duration::from_millis),
            archive_problems: extension.archive_problems,
            hold: Some(extension.hold).filter(|hold| !hold.is_empty()),
            health_facts: extension.health_facts,
            unoptimised: extension.unoptimised,
        })
    }

    /// Adds a node that was started with `millstream-node --join` as a learner, and returns the members. A learner
    /// receives the log and has no vote; it may still be catching up when this returns.
    ///
    /// `node_id` is at least 1 and was never used in this cluster. `peer_address` is the node's address for other
    /// nodes, as `host:port`.
    ///
    /// Errors: MEMBERSHIP_REFUSED if the id was used before or belongs to a member with another address, or if the
    /// address is not a port for other nodes; MEMBERSHIP_NOT_READY if the node does not answer.
    pub async fn add_learner(&self, node_id: u64, peer_address: impl Into<String>) -> Result<Vec<Member>, Error> {
        let request = admin::AddLearnerRequest { node_id, peer_address: peer_address.into() };
        Ok(self.call(request).await?.members)
    }

    /// Gives votes to the learners `add` and removes the members `remove` in one step, and returns the members. Waits
    /// up to `wait`, at most 30 s beyond the deadline, for new voters that are far behind. The id of a removed node can
    /// never be used again.
    ///
    /// Errors: MEMBER_NOT_FOUND if a node is not a member; MEMBERSHIP_REFUSED if no voter would remain;
    /// MEMBERSHIP_NOT_READY if a node is still too far behind to vote.
    pub async fn change_voters(
        &self,
        add: impl IntoIterator<Item = u64>,
        remove: impl IntoIterator<Item = u64>,
        wait: Duration,
    ) -> Result<Vec<Member>, Error> {
        let sorted = |ids: BTreeSet<u64>| ids.into_iter().collect();
        let request = admin::ChangeVotersRequest {
            add_node_ids: sorted(add.into_iter().collect()),
            remove_node_ids: sorted(remove.into_iter().collect()),
            wait: prost_types::Duration::try_from(wait).ok(),
        };
        Ok(self.call(request).await?.members)
    }

    /// Transfers leadership to a voter, waits until it leads, and returns its term.
    ///
    /// Errors: MEMBER_NOT_FOUND; MEMBERSHIP_REFUSED for a learner; MEMBERSHIP_NOT_READY if the node is too far behind
    /// or did not take over.
    pub async fn transfer_leader(&self, node_id: u64) -> Result<u64, Error> {
        Ok(self.call(admin::TransferLeaderRequest { node_id }).await?.term)
    }

    /// Declares that the present cause of a problem is intended, so that health no longer reports it. Returns false if the
    /// cluster does not have the problem.
    ///
    /// Errors: PERMISSION_DENIED without the permission `cluster|members`; INVALID_ARGUMENT on a standby, and for the end of the
    /// archive while a member still has one.
    pub async fn accept_problem(&self, problem: admin::AcceptableProblem) -> Result<bool, Error> {
        let mut request = admin::AcceptProblemRequest::default();
        request.set_problem(problem);
        Ok(self.call(request).await?.accepted)
    }

    /// Lets a cluster whose nodes have `--manual-upgrade` use the formats of their version. Afterwards no node can go back to the
    /// previous version. Returns false if the upgrade was finished before.
    ///
    /// Errors: PERMISSION_DENIED without the permission `cluster|members`; INVALID_ARGUMENT on a standby, and while a member has an
    /// earlier version or does not answer.
    pub async fn finish_upgrade(&self) -> Result<bool, Error> {
        Ok(self.call(admin::FinishUpgradeRequest::default()).await?.changed)
    }

    /// Returns what a bug report needs from the node at `endpoint` (`host:port`): texts for people by their titles, which can
    /// change with each version. The call is not retried.
    ///
    /// Errors: PERMISSION_DENIED without the permission `cluster|backup`; [`Error::Unavailable`] or [`Error::Deadline`] if the
    /// node does not answer.
    pub async fn bug_report(&self, endpoint: &str) -> Result<BTreeMap<String, String>, Error> {
        let address = endpoints::parse(endpoint)?;
        let request = admin::GetBugReportRequest::default().boxed();
        let response = self.send_once(&address, &*request, Instant::now() + self.deadline).await?;
        Ok(admin::GetBugReportRequest::response(response)?.sections)
    }
}
