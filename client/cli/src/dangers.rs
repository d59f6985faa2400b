//! Collects the facts of the nodes, from which [`millstream_health`] derives the problems of their cluster.

use millstream_client::StatusReport;
use millstream_proto::admin::v1::HealthFacts;

use crate::view::View;

/// A line for each problem, without a final period. A healthy member may lag by `lag_max` log entries.
pub(crate) fn dangers(view: &View, lag_max: u64) -> Vec<String> {
    if view.has_no_status() {
        return Vec::new();
    }
    if let Some(warning) = view.role_change().or_else(|| view.split_warning()) {
        return vec![warning];
    }
    millstream_health::problems(&facts(view), lag_max).into_iter().map(|problem| problem.text).collect()
}

/// The facts of all members that have answered this program or another member.
pub(crate) fn facts(view: &View) -> Vec<HealthFacts> {
    let own = view.reports().map(|report| report.health_facts.first().cloned().unwrap_or_else(|| facts_of(report)));
    // For the members that this program does not reach. Without a leader, these facts may still name the one that has failed.
    let passed_on = view.reports().filter(|_| view.leader_id().is_some()).flat_map(|it| it.health_facts.iter().skip(1));
    own.chain(passed_on.cloned()).collect()
}

/// The facts that follow from a status which comes without them.
fn facts_of(report: &StatusReport) -> HealthFacts {
    let report = report.clone();
    let status = report.status;
    let mut facts = HealthFacts::default();
    facts.node_id = status.node_id;
    facts.leader_id = status.leader_id;
    facts.term = status.term;
    facts.last_log_index = status.last_log_index;
    facts.applied_index = status.applied_index;
    facts.state_digest = status.state_digest;
    facts.members = status.members;
    facts.nodes_without_room = status.nodes_without_room;
    facts.states_disputed = status.states_disputed;
    facts.removed = status.removed;
    facts.members_of_other_clusters = report.members_of_other_clusters;
    facts.clock_offset_ms = report.clock_offset_ms.unwrap_or(0);
    facts.cluster_time_offset_ms = report.cluster_time_offset_ms.unwrap_or(0);
    facts.archive_problems = report.archive_problems;
    facts.held = report.hold.as_deref() == Some("held");
    facts
}

#[cfg(test)]
mod tests {
    use millstream_client::Error;

    use super::*;
    use crate::view::tests::{report, view};

    #[test]
    fn facts_that_a_node_passes_on_count_only_for_members_that_do_not_answer() {
        let mut cluster = view(3, &[]);
        let mut facts: Vec<_> = cluster.reports().map(facts_of).collect();
        facts[2].archive_problems = vec!["a segment is missing".to_owned()];
        report(&mut cluster, 1).health_facts = facts;
        assert_eq!(dangers(&cluster, 5), [""; 0]);
        cluster.asked[2].1 = Err(Error::Deadline);
        assert_eq!(dangers(&cluster, 5), ["a segment is missing (reported by node 3)"]);
    }
}
