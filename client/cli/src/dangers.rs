//! What endangers a cluster although each of its members may serve: too few voters, wrong clocks, and a failing archive.

use millstream_client::Member;
use millstream_proto::status::CLOCK_OFFSET_MS_MAX;
use millstream_units::duration;

use crate::view::{View, spare};

const CLOCKS: &str = "see docs/operations/clocks.md";

/// A line for each danger, without a final period. The nodes must belong to one cluster.
pub(crate) fn dangers(view: &View) -> Vec<String> {
    let mut dangers = lack_of_tolerance(view);
    dangers.extend(clocks(view));
    dangers.extend(cluster_time(view));
    dangers.extend(archive(view));
    dangers
}

/// A cluster of one or two members cannot survive a failure by design, so it gets no warning.
fn lack_of_tolerance(view: &View) -> Vec<String> {
    let Some(leader_id) = view.leader_id() else { return Vec::new() };
    let members = view.members();
    let (voters, learners): (Vec<&Member>, Vec<_>) = members.iter().partition(|member| member.voter);
    // This program need not reach a leader that the others reach.
    let working = voters.iter().filter(|voter| view.runs(voter) || voter.node_id == leader_id).count();
    if members.len() < 3 || 0 < spare(working, voters.len()) {
        return Vec::new();
    }
    let verbs = if working == 1 { "votes and answers" } else { "vote and answer" };
    let mut lines = vec![format!(
        "the cluster would not survive the loss of a voter: {working} of {} members {verbs}",
        members.len()
    )];
    for Member { node_id, .. } in learners {
        lines.push(format!("node {node_id} has no vote until `millstream cluster promote {node_id}`"));
    }
    lines
}

fn clocks(view: &View) -> impl Iterator<Item = String> {
    view.members().iter().filter_map(|Member { node_id, .. }| {
        let report = view.reports().find(|report| report.status.node_id == *node_id)?;
        let offset = excessive(report.clock_offset_ms?)?;
        Some(format!("the clock of node {node_id} is {offset} the cluster's time: {CLOCKS}"))
    })
}

/// Only the leader knows the clocks of the voters.
fn cluster_time(view: &View) -> Option<String> {
    let leader = view.reports().find(|report| view.leader_id() == Some(report.status.node_id))?;
    let offset = excessive(leader.cluster_time_offset_ms?)?;
    Some(format!("the cluster's time is {offset} the clocks of the majority: {CLOCKS}"))
}

/// The leader knows the causes. The others notice the lag even if the leader has no archive.
fn archive(view: &View) -> Vec<String> {
    let reports = view.reports().filter(|report| !report.archive_problems.is_empty());
    let report = reports.max_by_key(|report| view.leader_id() == Some(report.status.node_id));
    let problems = report.into_iter().flat_map(|report| &report.archive_problems);
    let mut lines: Vec<_> = problems.map(|problem| millstream_escape::line(problem).into_owned()).collect();
    // A standby is meant to stay one.
    if view.reports().any(|report| report.hold.as_deref() == Some("held")) {
        lines.push("the node is held, and accepts no writes until `millstream cluster release`".to_owned());
    }
    lines
}

/// `3s ahead of` or `2m05s behind`; `None` if the offset is no problem.
fn excessive(offset_ms: i64) -> Option<String> {
    let direction = if 0 < offset_ms { "ahead of" } else { "behind" };
    let ms = offset_ms.unsigned_abs();
    (CLOCK_OFFSET_MS_MAX < ms).then(|| format!("{} {direction}", duration::compact(ms)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::tests::{report, view};

    #[test]
    fn three_or_more_members_must_survive_a_failure() {
        // Each cluster has a learner, too.
        for (voters, down, is_endangered) in [
            (1, &[][..], false),
            (2, &[], true),
            (3, &[], false),
            (3, &[4], false),
            (3, &[3], true),
            (4, &[3], true),
            (5, &[3], false),
        ] {
            assert_eq!(!dangers(&view(voters, down)).is_empty(), is_endangered, "{voters} voters, {down:?} down");
        }
    }

    #[test]
    fn an_offset_beyond_two_seconds_is_a_danger_in_both_directions() {
        let of = |clock_offset_ms, cluster_time_offset_ms| {
            let mut cluster = view(3, &[]);
            report(&mut cluster, 2).clock_offset_ms = Some(clock_offset_ms);
            for id in 1..=3 {
                report(&mut cluster, id).cluster_time_offset_ms = Some(cluster_time_offset_ms);
            }
            dangers(&cluster).join("\n").replace(CLOCKS, "")
        };
        assert_eq!([of(2_000, -2_000), of(-2_000, 2_000)], ["", ""]);
        assert_eq!(of(2_001, 0), "the clock of node 2 is 2s ahead of the cluster's time: ");
        assert_eq!(of(-5_000, 0), "the clock of node 2 is 5s behind the cluster's time: ");
        assert_eq!(of(0, -2_001), "the cluster's time is 2s behind the clocks of the majority: ");
        assert_eq!(of(0, 9_000), "the cluster's time is 9s ahead of the clocks of the majority: ");
        assert!(of(i64::MIN, 0).contains("behind"));
    }

    #[test]
    fn only_the_leader_describes_the_time_of_the_cluster() {
        let mut cluster = view(3, &[]);
        report(&mut cluster, 1).cluster_time_offset_ms = Some(0);
        report(&mut cluster, 3).cluster_time_offset_ms = Some(60_000);
        assert_eq!(dangers(&cluster), [""; 0]);
    }
}
