//! What endangers a cluster that still serves. A node needs only its own status for that, so every page of the console can
//! show it.

use millstream_streams::redis::table;

use super::words::duration;
use crate::access::Caller;
use crate::replica::Status;
use crate::service::Service;

const CLOCKS: &str = "See docs/operations/clocks.md.";

impl Service {
    /// Sentences about each problem of the cluster; empty if there is none. The lack of a leader is not among them. A caller
    /// without the permission `cluster|status` learns only that there are problems.
    pub(crate) fn warnings_for(&self, caller: &Caller) -> Vec<String> {
        let warnings = warnings(&self.replica.status());
        if warnings.is_empty() || caller.check(const { table::named("cluster|status") }, [].into_iter()).is_ok() {
            return warnings;
        }
        vec!["The details need the permission cluster|status.".to_owned()]
    }
}

fn warnings(status: &Status) -> Vec<String> {
    let mut warnings = Vec::new();
    for member in &status.members {
        let id = member.node_id;
        // The node of another cluster does not answer either, but an operator must not replace it like a failed one.
        if status.members_of_other_clusters.contains(&id) {
            warnings.push(format!("Node {id} belongs to another cluster. Delete no data directory."));
        } else if status.leader_id.is_some() && !member.is_connected {
            warnings.push(format!("Node {id} does not answer the leader."));
        } else if status.nodes_without_room.contains(&id) {
            warnings.push(format!("Node {id} has a nearly full disk."));
        }
    }
    warnings.extend(lack_of_tolerance(status));
    let problems = status.archive.iter().flat_map(|archive| &archive.problems);
    warnings.extend(problems.map(|problem| format!("The archive needs attention: {problem}.")));
    if let Some(hold) = status.hold {
        warnings.push(format!("This node ({}) accepts no writes until \"millstream cluster release\".", hold.name()));
    }
    if status.comparison.disputed.is_some() {
        warnings.push("The states of the nodes differ, and no majority agrees.".to_owned());
    }
    if let Some(offset) = excessive(status.clock_offset_ms) {
        warnings.push(format!("The clock of node {} is {offset} the cluster's time. {CLOCKS}", status.node_id));
    }
    if let Some(offset) = excessive(status.cluster_time_offset_ms) {
        warnings.push(format!("The cluster's time is {offset} the clocks of the majority. {CLOCKS}"));
    }
    warnings
}

/// A cluster of one or two members cannot survive a failure by design, so it gets no warning.
fn lack_of_tolerance(status: &Status) -> Option<String> {
    let members = status.members.len();
    if members < 3 || status.failures_tolerated() != Some(0) {
        return None;
    }
    let working = status.members.iter().filter(|member| member.voter && member.is_connected).count();
    let verbs = if working == 1 { "votes and answers" } else { "vote and answer" };
    let mut warning =
        format!("The cluster would not survive the loss of a voter: {working} of {members} members {verbs}.");
    for learner in status.members.iter().filter(|member| !member.voter) {
        warning += &format!(" Node {0} has no vote until \"millstream cluster promote {0}\".", learner.node_id);
    }
    Some(warning)
}

/// `3 s ahead of` or `2 min behind`; `None` if the offset is no problem.
fn excessive(offset_ms: i64) -> Option<String> {
    let direction = if 0 < offset_ms { "ahead of" } else { "behind" };
    let ms = offset_ms.unsigned_abs();
    (Status::OFFSET_MS_MAX < ms).then(|| format!("{} {direction}", duration(ms)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Engine;
    use crate::replica::{MemberStatus, Role};

    /// The status of node 1, which leads. The members up to `voters` vote.
    fn status(members: u64, voters: u64, down: &[u64]) -> Status {
        let member = |node_id| MemberStatus {
            node_id,
            peer_address: String::new(),
            client_address: String::new(),
            redis_address: None,
            sentinel_address: None,
            voter: node_id <= voters,
            matched_index: None,
            answers: None,
            is_connected: !down.contains(&node_id),
        };
        Status {
            cluster_id: "cluster".into(),
            node_id: 1,
            role: Role::Leader,
            leader_id: Some(1),
            term: 1,
            last_log_index: 0,
            committed_index: 0,
            applied_index: 0,
            checkpoint_index: 0,
            durable_index: 0,
            first_log_index: 0,
            log_counts: Default::default(),
            nodes_without_room: Vec::new(),
            state_digest: 0,
            members: (1..=members).map(member).collect(),
            comparison: Default::default(),
            scrub: Default::default(),
            removed: false,
            members_of_other_clusters: Vec::new(),
            feature_level: None,
            store_format: 2,
            redis_address: None,
            engine: Engine::Sled,
            clock_offset_ms: 0,
            cluster_time_offset_ms: 0,
            archive: None,
            hold: None,
        }
    }

    #[test]
    fn three_or_more_members_must_survive_a_failure() {
        for (members, voters, down, tolerated, warns) in [
            (1, 1, &[][..], 0, false),
            (2, 2, &[], 0, false),
            (3, 1, &[], 0, true),
            (3, 2, &[], 0, true),
            (3, 3, &[], 1, false),
            (3, 3, &[3], 0, true),
            (4, 3, &[4], 1, false),
            (4, 4, &[4], 0, true),
            (5, 5, &[], 2, false),
            (5, 5, &[5], 1, false),
        ] {
            let status = status(members, voters, down);
            let found = (status.failures_tolerated(), lack_of_tolerance(&status).is_some());
            assert_eq!(found, (Some(tolerated), warns), "{voters} of {members} vote, {down:?} down");
        }
        let without_leader = Status { leader_id: None, ..status(3, 3, &[1, 2, 3]) };
        assert_eq!((without_leader.failures_tolerated(), warnings(&without_leader)), (None, Vec::new()));
    }

    #[test]
    fn each_member_with_a_problem_is_named() {
        let status =
            Status { members_of_other_clusters: vec![2], nodes_without_room: vec![4], ..status(7, 7, &[2, 3]) };
        let expected = [
            "Node 2 belongs to another cluster. Delete no data directory.",
            "Node 3 does not answer the leader.",
            "Node 4 has a nearly full disk.",
        ];
        assert_eq!(warnings(&status), expected);
    }

    #[test]
    fn an_offset_beyond_two_seconds_is_a_problem_in_both_directions() {
        let of = |clock_offset_ms, cluster_time_offset_ms| {
            warnings(&Status { clock_offset_ms, cluster_time_offset_ms, ..status(3, 3, &[]) })
                .join(" ")
                .replace(CLOCKS, "")
        };
        assert_eq!([of(2_000, -2_000), of(-2_000, 2_000)], ["", ""]);
        assert_eq!(of(2_001, 0), "The clock of node 1 is 2 s ahead of the cluster's time. ");
        assert_eq!(of(-60_000, 0), "The clock of node 1 is 1 min behind the cluster's time. ");
        assert_eq!(of(0, -2_001), "The cluster's time is 2 s behind the clocks of the majority. ");
        assert!(of(0, 3_600_000).contains("is 1 h ahead of the clocks of the majority."));
        assert!(of(i64::MIN, 0).contains("behind"));
    }
}
