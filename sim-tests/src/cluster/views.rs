//! What the driver observes: the status of nodes and the final evidence.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use millstream_client::{NodeRole, NodeStatus};

use super::{Cluster, FRESH, Failure, Life, Node, failure, host};
use crate::checks::{Check, Evidence, ReplicaEnd};
use crate::disk::Counters;
use crate::invariants::log::DurableLog;

/// Time after the last fault within which calls may still fail.
const RECOVERY: Duration = Duration::from_secs(8);

impl Cluster {
    /// Checks that a backup with the index `log_index` contains everything up to `acknowledged`, and that it can be
    /// restored.
    pub fn check_backup(&self, log_index: u64, backup: &[u8], acknowledged: u64) -> Result<(), Failure> {
        self.record_check(Check::BackupIsComplete);
        let wrong = |problem| failure(Check::BackupIsComplete, problem);
        let (restored, rows) = host::restore(backup, self.time.clone()).map_err(wrong)?;
        self.witness.note_backup(restored, &rows);
        if log_index < acknowledged || restored != log_index {
            return Err(wrong(format!(
                "its index is {log_index}, {restored} after a restore; {acknowledged} was acknowledged"
            )));
        }
        Ok(())
    }

    /// The highest log index that a client received for an append.
    pub fn acknowledged_index(&self) -> u64 {
        let calls = self.history().calls();
        let answered = calls.iter().filter(|call| !call.action.puts().is_empty());
        answered.filter_map(|call| call.response.as_ref()?.index).max().unwrap_or_default()
    }

    /// The durable part of this node's log.
    pub fn durable_log(&self, node: &str) -> Option<&DurableLog> {
        self.invariants.log(self.node(node).id)
    }

    pub fn disks(&self) -> BTreeMap<String, Counters> {
        self.nodes.iter().map(|node| (node.name.clone(), node.disk.counters())).collect()
    }

    /// The node that reports to be the leader; if there are several, the one in the highest term.
    pub fn leader(&self) -> Option<String> {
        let statuses = self.nodes.iter().filter_map(|node| Some((node, self.status(node)?)));
        statuses
            .filter(|(_, status)| status.role() == NodeRole::Leader)
            .max_by_key(|(_, status)| status.term)
            .map(|(node, _)| node.name.clone())
    }

    /// The latest status of each node; `None` if there is no current one.
    pub fn statuses(&self) -> Vec<(String, Option<NodeStatus>)> {
        self.nodes.iter().map(|node| (node.name.clone(), self.status(node))).collect()
    }

    pub(super) fn status(&self, node: &Node) -> Option<NodeStatus> {
        self.observer.status(&node.endpoint, self.elapsed().saturating_sub(FRESH))
    }

    /// A description of the cluster for error messages.
    pub fn describe(&self) -> String {
        let nodes = self.statuses().into_iter().map(|(name, status)| match status {
            Some(status) => format!(
                "{name}: {:?} term {} leader n{} log {} committed {} applied {} checkpoint {} digest {}",
                status.role(),
                status.term,
                status.leader_id,
                status.last_log_index,
                status.committed_index,
                status.applied_index,
                status.checkpoint_index,
                status.state_digest,
            ),
            None => format!("{name}: no status"),
        });
        let waits_for = self.workload.waits_for();
        format!("{}; {:?}; clients wait for {waits_for:?}", nodes.collect::<Vec<_>>().join(", "), self.tally())
    }

    /// Whether these nodes have applied the whole log.
    pub fn have_caught_up(&self, nodes: &[String]) -> bool {
        let positions = nodes.iter().map(|name| {
            let status = self.status(self.node(name));
            status.map(|status| (status.last_log_index, status.applied_index))
        });
        let positions: BTreeSet<_> = positions.collect();
        matches!(positions.iter().collect::<Vec<_>>()[..], [Some((last, applied))] if last == applied)
    }

    /// Whether these nodes have a current status and agree on the members and on a leader that reports to lead. The
    /// leader may be another node, since undetected disk damage does not prevent a node from leading.
    pub fn agree(&self, nodes: &[String]) -> bool {
        let statuses: Option<Vec<_>> = nodes.iter().map(|name| self.status(self.node(name))).collect();
        let Some(statuses) = statuses else { return false };
        let views: BTreeSet<_> = statuses
            .iter()
            .map(|status| {
                let members = status.members.iter().map(|member| (member.node_id, member.voter));
                (status.term, status.leader_id, members.collect::<BTreeSet<_>>())
            })
            .collect();
        let Some((term, leader_id, _)) = views.first().filter(|_| views.len() == 1) else { return false };
        let leader = self.nodes.iter().find(|node| node.id == *leader_id).and_then(|node| self.status(node));
        leader.is_some_and(|status| status.role() == NodeRole::Leader && status.term == *term)
    }

    /// Checks that each of these nodes has answered reads itself in the final phase.
    pub fn all_serve(&self, nodes: &[String]) -> Result<(), Failure> {
        self.record_check(Check::EachNodeServesReads);
        let serving = self.evidence().end.serving;
        match nodes.iter().find(|node| !serving.contains(*node)) {
            Some(node) => Err(failure(Check::EachNodeServesReads, format!("{node} does not; {}", self.describe()))),
            None => Ok(()),
        }
    }

    /// Everything that was recorded, for the checkers. Incomplete if the simulation failed early.
    pub fn evidence(&self) -> Evidence {
        // Excludes nodes with damaged disks, which only the witness checks.
        let whole = |node: &&Node| node.is_member && node.life == Life::Runs && node.excused_until != Duration::MAX;
        let running = self.nodes.iter().filter(whole);
        let replicas = running.filter_map(|node| {
            let NodeStatus { applied_index, state_digest, .. } = self.status(node)?;
            Some(ReplicaEnd { node: node.name.clone(), applied_index, state_digest })
        });
        // No faults are active before the first one, and after the last one plus the time to recover.
        let ms = |time: Duration| time.as_millis() as u64;
        let first = self.faults_at.first().map_or(ms(self.elapsed()), |first| ms(*first));
        let last = self.faults_at.last().map_or(ms(self.elapsed()), |last| ms(*last + RECOVERY));
        let calm = vec![(0, first), (last, ms(self.elapsed()))];
        let clock_skew_ms = self.clock_skew_ms;
        Evidence {
            replicas: replicas.collect(),
            calm,
            clock_skew_ms,
            unmounted: self.unmounted,
            ..self.workload.evidence()
        }
    }
}
