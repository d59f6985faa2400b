//! The state of the cluster, combined from the statuses of its nodes: the role, lag and health of each member.

use std::collections::{BTreeMap, BTreeSet};

use millstream_client::{Client, Error, Member, NodeRole, NodeStatus, StatusReport};
use millstream_health::{nodes, spare};

use crate::error::CliError;
use crate::reach::{CHECK_INTERVAL, Reach};

pub(crate) struct View {
    /// The nodes asked, in the order of the endpoints and then of the ids, with their answers.
    pub(crate) asked: Vec<(String, Result<StatusReport, Error>)>,
}

/// A member, or an endpoint that does not answer.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Line {
    pub(crate) node_id: Option<u64>,
    pub(crate) role: &'static str,
    pub(crate) address: String,
    pub(crate) health: &'static str,
    /// Entries of the leader's log that the node is not known to have.
    pub(crate) lag: Option<u64>,
    pub(crate) report: Option<StatusReport>,
    pub(crate) error: Option<String>,
}

impl Line {
    /// The line of a node that is not in this cluster. It must not look like a sick follower, which an operator would replace.
    fn of_cluster(self, cluster: &str) -> Self {
        let error = Some(format!("belongs to {cluster}: do not delete its data directory"));
        Self { health: "other_cluster", lag: None, error, ..self }
    }
}

impl View {
    /// Asks the endpoints, then the members that are not among them.
    pub(crate) async fn of(client: &Client, reach: &Reach) -> Self {
        let endpoints: Vec<String> = client.endpoints().map(str::to_owned).collect();
        let mut view = Self { asked: ask(client, reach, endpoints).await };
        let others = view.others();
        view.asked.extend(ask(client, reach, others).await);
        view
    }

    /// Like [`View::of`], but waits for a node that is just starting. Fails if no node answers.
    pub(crate) async fn when_reachable(client: &Client, reach: &Reach) -> Result<Self, CliError> {
        loop {
            let view = Self::of(client, reach).await;
            if !view.is_silent() {
                return Ok(view);
            }
            if !reach.may_wait() {
                view.require_status()?;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Addresses of the members whose status is unknown.
    fn others(&self) -> Vec<String> {
        let answered: BTreeSet<u64> = self.statuses().map(|status| status.node_id).collect();
        let missing = self.members().iter().filter(|member| !answered.contains(&member.node_id));
        let addresses = missing.map(|member| member.client_address.clone()).filter(|address| !address.is_empty());
        addresses.filter(|address| self.asked.iter().all(|(asked, _)| asked != address)).collect()
    }

    pub(crate) fn reports(&self) -> impl Iterator<Item = &StatusReport> {
        self.asked.iter().filter_map(|(_, answer)| answer.as_ref().ok())
    }

    pub(crate) fn statuses(&self) -> impl Iterator<Item = &NodeStatus> {
        self.reports().map(|report| &report.status)
    }

    /// The leader's status; `None` if it has not answered.
    pub(crate) fn leader(&self) -> Option<&NodeStatus> {
        self.statuses().filter(|status| status.role() == NodeRole::Leader).max_by_key(|status| status.term)
    }

    /// The status that describes the cluster: the leader's, else that of the node with the greatest applied index.
    fn reference(&self) -> Option<&NodeStatus> {
        let newest = self.statuses().filter(|status| !status.removed).max_by_key(|status| status.applied_index);
        self.leader().or(newest)
    }

    pub(crate) fn members(&self) -> &[Member] {
        self.reference().map_or(&[], |status| status.members.as_slice())
    }

    /// Whether a node reports another cluster than the reference. A new node does not know its cluster yet.
    fn has_other_cluster(&self, status: &NodeStatus) -> bool {
        let ours = self.reference().map_or("", |reference| &reference.cluster_id);
        !ours.is_empty() && !status.cluster_id.is_empty() && status.cluster_id != ours
    }

    /// Whether a node of this cluster has found a member in another one.
    fn is_reported(&self, node_id: u64) -> bool {
        let mut ours = self.reports().filter(|report| !self.has_other_cluster(&report.status));
        ours.any(|report| report.members_of_other_clusters.contains(&node_id))
    }

    /// The ids of the nodes that answer as a standby.
    pub(crate) fn standbys(&self) -> BTreeSet<u64> {
        self.reports().filter(|it| it.hold.as_deref() == Some("standby")).map(|it| it.status.node_id).collect()
    }

    /// The ids of the nodes by the cluster whose data they have.
    fn clusters(&self) -> BTreeMap<&str, BTreeSet<u64>> {
        let mut clusters = BTreeMap::<&str, BTreeSet<u64>>::new();
        for status in self.statuses().filter(|status| !status.cluster_id.is_empty()) {
            clusters.entry(&status.cluster_id).or_default().insert(status.node_id);
        }
        clusters
    }

    /// A warning, without a final period, if the nodes differ in their cluster only because a switch or a release changes one after the
    /// other. At most one of these clusters accepts writes.
    pub(crate) fn role_change(&self) -> Option<String> {
        let has_hold = |report: &StatusReport, holds: &[&str]| holds.contains(&report.hold.as_deref().unwrap_or(""));
        let (read_only, others): (Vec<_>, Vec<_>) =
            self.reports().partition(|it| has_hold(it, &["standby", "switched"]));
        let is_released = |report: &&StatusReport| {
            let former_id = report.health_facts.first().map(|facts| &facts.former_cluster_id);
            let is_late = |it: &&StatusReport| has_hold(it, &["standby"]) && Some(&it.status.cluster_id) == former_id;
            others.iter().all(|it| it.status.cluster_id == report.status.cluster_id) && read_only.iter().all(is_late)
        };
        let clusters = self.clusters();
        (1 < clusters.len() && !self.standbys().is_empty() && others.iter().all(is_released)).then(|| {
            let groups: Vec<_> = clusters.iter().map(|(id, ids)| format!("{} with cluster {id}", nodes(ids))).collect();
            format!(
                "the nodes are changing their role after a switch or a release: {}. If this lasts, compare their --standby-of and \
                 --source-cluster",
                groups.join("; ")
            )
        })
    }

    /// A warning, without a final period, if the nodes belong to more than one cluster.
    pub(crate) fn split_warning(&self) -> Option<String> {
        let clusters = self.clusters();
        let answered: BTreeSet<u64> = clusters.values().flatten().copied().collect();
        let mut reported: BTreeSet<u64> =
            self.reports().flat_map(|report| report.members_of_other_clusters.clone()).collect();
        if 1 < clusters.len() {
            reported.retain(|node_id| !answered.contains(node_id));
        } else if reported.is_empty() {
            return None;
        }
        let mut groups: Vec<_> =
            clusters.iter().map(|(id, members)| format!("{} in cluster {id}", nodes(members))).collect();
        if !reported.is_empty() {
            groups.push(format!("{} in another cluster", nodes(&reported)));
        }
        let standbys = self.standbys();
        let real_clusters = clusters.values().filter(|members| !members.is_subset(&standbys)).count();
        if !standbys.is_empty() && real_clusters == 1 && reported.is_subset(&standbys) {
            return Some(format!(
                "THE NODES BELONG TO DIFFERENT CLUSTERS: {}. The flag --standby-of has made a standby of {}. If that is a mistake, \
                 restart only the standby without the flag, and with a new data directory",
                groups.join("; "),
                nodes(&standbys)
            ));
        }
        Some(format!(
            "THE NODES BELONG TO DIFFERENT CLUSTERS: {}. Do not delete any data directory: it may have the only copy of its \
             cluster's data",
            groups.join("; ")
        ))
    }

    /// A warning, without a final period, if one node serves alone while other endpoints belong to no cluster.
    ///
    /// In a larger cluster, such an endpoint is a new node that waits for `cluster add`.
    pub(crate) fn lone_member_warning(&self) -> Option<String> {
        let [member] = self.members() else { return None };
        let is_outside = |status: &&NodeStatus| status.cluster_id.is_empty() && status.node_id != member.node_id;
        let outside: BTreeSet<u64> = self.statuses().filter(is_outside).map(|status| status.node_id).collect();
        if outside.is_empty() {
            return None;
        }
        Some(format!(
            "node {} serves alone, without {}. Unless `cluster add` is to follow, its first start lacked initial-members: see \
             docs/operations/install.md",
            member.node_id,
            nodes(&outside)
        ))
    }

    /// The leader's id, as far as known.
    pub(crate) fn leader_id(&self) -> Option<u64> {
        let newest = self.statuses().filter(|status| status.leader_id != 0).max_by_key(|status| status.term);
        self.leader().map(|status| status.node_id).or(newest.map(|status| status.leader_id))
    }

    /// Whether a member runs, as far as known.
    pub(crate) fn runs(&self, member: &Member) -> bool {
        member.answers.unwrap_or_else(|| self.statuses().any(|status| status.node_id == member.node_id))
    }

    pub(crate) fn has_no_status(&self) -> bool {
        self.statuses().next().is_none()
    }

    /// Whether no node has answered, not even with a refusal.
    pub(crate) fn is_silent(&self) -> bool {
        self.asked.iter().all(|(_, answer)| answer.as_ref().is_err_and(|error| !is_refusal(error)))
    }

    /// Each address without a status, with the reason.
    pub(crate) fn errors(&self) -> impl Iterator<Item = String> {
        self.asked.iter().filter_map(|(address, answer)| {
            Some(match answer.as_ref().err()? {
                Error::Unavailable { message, .. } if message.contains(address.as_str()) => message.clone(),
                error => format!("{address}: {error}"),
            })
        })
    }

    /// Fails with the reasons if no node has returned its status.
    pub(crate) fn require_status(&self) -> Result<(), CliError> {
        if !self.has_no_status() {
            return Ok(());
        }
        let refusal = self.asked.iter().find_map(|(_, answer)| answer.as_ref().err().filter(|error| is_refusal(error)));
        Err(CliError::NoStatus(match refusal {
            Some(refusal) => refusal.to_string(),
            None => format!("no node answered: {}", self.errors().collect::<Vec<_>>().join("; ")),
        }))
    }

    /// A line for each node asked, and for each other member.
    pub(crate) fn lines(&self) -> Vec<Line> {
        let members = self.members();
        let mut lines: Vec<Line> = self.asked.iter().map(|(address, answer)| self.line(address, answer)).collect();
        for member in members {
            if lines.iter().all(|line| line.node_id != Some(member.node_id)) {
                let error = "its client address is not known yet".to_owned();
                lines.push(self.unanswered(Some(member), "", error));
            }
        }
        lines
    }

    fn line(&self, address: &str, answer: &Result<StatusReport, Error>) -> Line {
        let report = match answer {
            Ok(report) => report,
            Err(error) => {
                let member = self.members().iter().find(|member| member.client_address == address);
                let line = self.unanswered(member, address, error.to_string());
                return match line.health {
                    // The node runs, but does not say how it is.
                    "down" if is_refusal(error) => Line { role: "unknown", health: "unknown", ..line },
                    _ if is_refusal(error) => Line { role: "unknown", ..line },
                    _ => line,
                };
            }
        };
        let status = &report.status;
        let (role, health) = match status.removed {
            true => ("removed", "not_serving"),
            false => (role(status.role()), if status.leader_id == 0 { "not_serving" } else { "serving" }),
        };
        let line = Line {
            node_id: Some(status.node_id),
            role,
            address: address.to_owned(),
            health,
            lag: self.lag(status.node_id),
            report: Some(report.clone()),
            error: None,
        };
        match self.has_other_cluster(status) {
            true => line.of_cluster(&format!("cluster {}", status.cluster_id)),
            false => line,
        }
    }

    /// The line of a node that does not answer. The leader may know that it runs.
    fn unanswered(&self, member: Option<&Member>, address: &str, error: String) -> Line {
        let line = Line {
            node_id: member.map(|member| member.node_id),
            role: "unreachable",
            address: address.to_owned(),
            health: if member.and_then(|member| member.answers) == Some(true) { "running" } else { "down" },
            lag: member.and_then(|member| self.lag(member.node_id)),
            report: None,
            error: Some(error),
        };
        match line.node_id {
            Some(node_id) if self.is_reported(node_id) => line.of_cluster("another cluster"),
            _ => line,
        }
    }

    /// Entries of the leader's log that a node is not known to have. `None` if the leader has not answered, or if the
    /// node has no entry of a restored cluster yet.
    pub(crate) fn lag(&self, node_id: u64) -> Option<u64> {
        let leader = self.leader()?;
        if leader.node_id == node_id {
            return Some(0);
        }
        let member = leader.members.iter().find(|member| member.node_id == node_id)?;
        millstream_proto::status::lag(leader.last_log_index, member.matched_index?)
    }

    /// How many of these members run and have a vote, and how many have a vote.
    pub(crate) fn voters_among(&self, members: &[&Member]) -> (usize, usize) {
        let voters = || members.iter().filter(|member| member.voter);
        (voters().filter(|member| self.runs(member)).count(), voters().count())
    }

    /// The voters that are down, if the cluster has a majority now but would have none without `node_id`.
    pub(crate) fn voters_needed_to_remove(&self, node_id: u64) -> Option<BTreeSet<u64>> {
        // A new leader has not heard from all nodes yet, so a node that has given its status is not down.
        let has_status = |member: &Member| self.statuses().any(|status| status.node_id == member.node_id);
        let is_down = |member: &&Member| member.answers == Some(false) && !has_status(member);
        let voters = || self.members().iter().filter(|member| member.voter);
        let down: BTreeSet<u64> = voters().filter(is_down).map(|member| member.node_id).collect();
        let (all, running) = (voters().count(), voters().count() - down.len());
        let is_running = voters().any(|member| member.node_id == node_id) && !down.contains(&node_id);
        let ends_majority = is_running && 0 <= spare(running, all) && spare(running - 1, all - 1) < 0;
        (ends_majority && !down.is_empty()).then_some(down)
    }

    /// Why the removal of a node needs confirmation; `None` if it does not.
    pub(crate) fn risk_of_removing(&self, node_id: u64) -> Option<String> {
        if let Some(warning) = self.split_warning() {
            return Some(format!("{warning}. This removes node {node_id}"));
        }
        let voters: Vec<&Member> = self.members().iter().filter(|member| member.voter).collect();
        let node = voters.iter().find(|member| member.node_id == node_id)?;
        let running = voters.iter().filter(|member| self.runs(member)).count();
        let left = running - usize::from(self.runs(node));
        let before = spare(running, voters.len());
        let after = spare(left, voters.len() - 1);
        match after {
            _ if before <= after => None,
            ..0 => Some(format!("without node {node_id}, too few voters run for a majority")),
            _ => Some(format!(
                "without node {node_id}, the cluster survives the loss of {after} more nodes instead of {before}"
            )),
        }
    }
}

fn is_refusal(error: &Error) -> bool {
    // A node that is not ready may be later.
    matches!(error, Error::Refused { .. }) && !error.is_retryable()
}

async fn ask(client: &Client, reach: &Reach, addresses: Vec<String>) -> Vec<(String, Result<StatusReport, Error>)> {
    let asked = addresses.into_iter().map(|address| async move {
        let mut answer = client.status_report(&address).await;
        if let Err(Error::Unavailable { message, .. }) = &mut answer
            && let Some(cause) = reach.cause(&address).await
        {
            *message = format!("cannot connect to {address}: {cause}");
        }
        (address, answer)
    });
    futures::future::join_all(asked).await
}

fn role(role: NodeRole) -> &'static str {
    match role {
        NodeRole::Unspecified => "unknown",
        NodeRole::Leader => "leader",
        NodeRole::Follower => "follower",
        NodeRole::Candidate => "candidate",
        NodeRole::Learner => "learner",
        NodeRole::LeaderWithoutQuorum => "leader_without_quorum",
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn address(node_id: u64) -> String {
        format!("n{node_id}:7420")
    }

    /// A cluster of `voters` voters led by node 1 and a learner that lags by 5 entries. The nodes in `down` do not run.
    pub(crate) fn view(voters: u64, down: &[u64]) -> View {
        let members = (1..=voters + 1).map(|node_id| Member {
            node_id,
            client_address: address(node_id),
            voter: node_id <= voters,
            matched_index: Some(if node_id <= voters { 100 } else { 95 }),
            answers: Some(!down.contains(&node_id)),
            ..Member::default()
        });
        let members: Vec<Member> = members.collect();
        let asked = members.iter().map(|Member { node_id, .. }| {
            let role = if *node_id == 1 { NodeRole::Leader } else { NodeRole::Follower };
            let mut report = StatusReport::default();
            report.status = NodeStatus {
                cluster_id: "new".to_owned(),
                node_id: *node_id,
                role: role.into(),
                leader_id: 1,
                term: 3,
                last_log_index: 100,
                members: members.iter().cloned().map(|member| as_seen_by(*node_id, member)).collect(),
                ..NodeStatus::default()
            };
            (address(*node_id), if down.contains(node_id) { Err(Error::Deadline) } else { Ok(report) })
        });
        View { asked: asked.collect() }
    }

    /// The answer of a node of [`view`].
    pub(crate) fn report(view: &mut View, node_id: usize) -> &mut StatusReport {
        view.asked[node_id - 1].1.as_mut().expect("it has answered")
    }

    /// Only the leader knows the progress of the others.
    fn as_seen_by(node_id: u64, member: Member) -> Member {
        if node_id == 1 { member } else { Member { matched_index: None, answers: None, ..member } }
    }

    #[test]
    fn all_members_are_shown_with_their_lag_and_health() {
        let mut view = view(3, &[3]);
        // Node 2 is the only endpoint, and one of the other members is unreachable.
        view.asked.swap(0, 1);
        view.asked[3].1 = Err(Error::Deadline);
        let lines: Vec<_> =
            view.lines().into_iter().map(|line| (line.node_id, line.role, line.health, line.lag)).collect();
        assert_eq!(
            lines,
            [
                (Some(2), "follower", "serving", Some(0)),
                (Some(1), "leader", "serving", Some(0)),
                (Some(3), "unreachable", "down", Some(0)),
                (Some(4), "unreachable", "running", Some(5)),
            ]
        );
    }

    /// Like [`view`] with three voters, after a restore. The learner has no entry yet.
    pub(crate) fn restored() -> View {
        const INDEX: u64 = 1_798_243_200_000_000;
        let mut view = view(3, &[]);
        for node_id in 1..=3 {
            report(&mut view, node_id).status.applied_index = INDEX;
        }
        let leader = &mut report(&mut view, 1).status;
        leader.last_log_index = INDEX + 2;
        for member in &mut leader.members {
            member.matched_index = Some(if member.voter { INDEX } else { 0 });
        }
        view
    }

    #[test]
    fn the_lag_of_a_node_that_joins_a_restored_cluster_is_unknown() {
        let lags: Vec<_> = restored().lines().into_iter().map(|line| line.lag).collect();
        assert_eq!(lags, [Some(0), Some(2), Some(2), None]);
    }

    #[test]
    fn a_node_of_another_cluster_is_not_shown_as_a_sick_follower() {
        let health = |view: &View| view.lines().into_iter().map(|line| line.health).collect::<Vec<_>>();
        let mut both = view(3, &[]);
        report(&mut both, 4).status.cluster_id.clear();
        assert_eq!(both.split_warning(), None, "a new node does not know its cluster");
        let survivor = report(&mut both, 3);
        (survivor.status.cluster_id, survivor.status.leader_id) = ("old".to_owned(), 0);
        survivor.members_of_other_clusters = vec![1, 2];
        assert_eq!(health(&both), ["serving", "serving", "other_cluster", "serving"]);
        let line = &both.lines()[2];
        assert_eq!(
            (line.lag, line.error.as_deref()),
            (None, Some("belongs to cluster old: do not delete its data directory"))
        );
        let warning = both.split_warning().expect("a warning");
        assert!(warning.contains(": nodes 1, 2 in cluster new; node 3 in cluster old. Do not delete"), "{warning}");

        // The survivor is not among the endpoints, and the new cluster does not know its address for clients.
        let mut reported = view(3, &[3]);
        reported.asked.retain(|(asked, _)| *asked != address(3));
        report(&mut reported, 2).members_of_other_clusters = vec![3];
        assert_eq!(health(&reported), ["serving", "serving", "serving", "other_cluster"]);
        let risk = reported.risk_of_removing(3).expect("a risk");
        assert!(risk.contains(": nodes 1, 2, 4 in cluster new; node 3 in another cluster. Do not delete"), "{risk}");
    }

    #[test]
    fn members_that_were_not_named_are_asked_at_their_addresses() {
        let mut view = view(3, &[]);
        view.asked.truncate(1);
        assert_eq!(view.others(), [address(2), address(3), address(4)]);
        view.asked.push((address(2), Err(Error::Deadline)));
        assert_eq!(view.others(), [address(3), address(4)], "once is enough");
    }

    #[test]
    fn the_voters_that_would_remain_are_counted() {
        let view = view(5, &[2, 3]);
        let first: Vec<_> = view.members().iter().filter(|member| member.node_id <= 3).collect();
        assert_eq!((view.voters_among(&first), view.voters_among(&[])), ((1, 3), (0, 0)));
    }

    #[test]
    fn only_a_removal_that_endangers_the_cluster_needs_consent() {
        for (voters, down, node_id, risk) in [
            (3, &[][..], 1, Some("loss of 0 more nodes instead of 1")),
            (3, &[], 2, Some("loss of 0 more nodes instead of 1")),
            (3, &[3], 3, None),
            (3, &[3], 2, Some("too few")),
            (3, &[], 4, None),
            (3, &[], 9, None),
            (4, &[], 2, None),
            (5, &[], 2, Some("loss of 1 more nodes instead of 2")),
            (2, &[], 2, None),
        ] {
            let found = view(voters, down).risk_of_removing(node_id);
            let fits = match (&found, risk) {
                (Some(found), Some(risk)) => found.contains(risk),
                (found, risk) => found.is_none() && risk.is_none(),
            };
            assert!(fits, "{voters} voters, {down:?} down, without {node_id}: {found:?}");
        }
    }
}
