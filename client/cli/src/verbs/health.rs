//! `cluster health`: one verdict on the cluster, with its reasons. `cluster accept` ends a problem that is intended.

use clap::{Args, ValueEnum};
use millstream_client::Client;
use millstream_client::proto::admin::AcceptableProblem;
use millstream_health::LAG_MAX;
use serde_json::json;

use crate::dangers::{dangers, facts};
use crate::error::CliError;
use crate::output::Output;
use crate::view::View;

const AFTER_HELP: &str = "\
Exit codes:
  0  healthy: the cluster has a leader, and there is no problem
  1  degraded: it serves, but a member is down, behind, short of disk space, has a slow disk or another state,
     or it has three or more members and would not survive the loss of a voter,
     or it has fewer voters than before, or a standby lacks a node,
     or it has one member while other endpoints belong to no cluster,
     or a node's clock or the cluster's time is more than 2 s off,
     or members cannot connect to each other, or differ in a flag that must agree,
     or the archive needs attention, or the node is held,
     or request keys have nearly used up their memory;
     or unknown: the nodes refuse to return their status to this user
  2  wrong usage
  3  unavailable: no node answers, or none knows a leader with a majority;
     or split: the nodes belong to different clusters";

/// Checks whether the cluster serves and all members are healthy, for scripts and monitoring
#[derive(Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Health {
    /// Maximum number of log entries by which a healthy member may lag
    #[arg(long, value_name = "N", default_value_t = LAG_MAX)]
    max_lag: u64,
}

/// Declares that the cause of a problem is intended, so that `cluster health` no longer reports it. A later problem of the same kind is
/// reported again
#[derive(Args)]
pub(crate) struct Accept {
    /// The problem, as `cluster health` names it
    problem: Acceptable,
}

#[derive(Clone, Copy, ValueEnum)]
enum Acceptable {
    /// The cluster has fewer voters than it has had
    FewerVoters,
    /// The cluster has had an archive, and runs without one
    NoArchive,
    /// The cluster began empty, although its archive has the data of an earlier cluster
    EmptyStart,
    /// The cluster has moved to other addresses, and is no copy of the one that has written its archive
    NewAddress,
    /// The cluster was split from the one whose standby it was, and both are meant to accept writes
    BothSites,
}

impl Accept {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let (problem, result) = match self.problem {
            Acceptable::FewerVoters => (AcceptableProblem::FewerVoters, "the present number of voters is accepted"),
            Acceptable::NoArchive => (AcceptableProblem::NoArchive, "it is accepted that the cluster has no archive"),
            Acceptable::EmptyStart => {
                (AcceptableProblem::EmptyStart, "the empty start is accepted; the earlier data stays in the archive")
            }
            Acceptable::NewAddress => {
                (AcceptableProblem::NewAddress, "the cluster continues its archive from the new address")
            }
            Acceptable::BothSites => {
                (AcceptableProblem::BothSites, "this cluster is now independent of the first site")
            }
        };
        let accepted = client.accept_problem(problem).await?;
        let text = if accepted { result } else { "the cluster does not have this problem, so nothing has changed" };
        Ok(out.result(text, json!({ "accepted": accepted }))?)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Healthy,
    Degraded,
    Unknown,
    Unavailable,
    Split,
}

impl Health {
    /// The problems and warnings that `cluster health` prints without options.
    pub(crate) fn problems(view: &View) -> Vec<String> {
        let facts = facts(view);
        let problems = Self { max_lag: LAG_MAX }.judge(view).1;
        [problems, millstream_health::quota_warnings(&facts), millstream_health::group_warnings(&facts)].concat()
    }

    pub(crate) fn run(self, view: &View, out: &mut Output) -> Result<(), CliError> {
        let (verdict, problems) = self.judge(view);
        let (name, exit_code) = match verdict {
            Verdict::Healthy => ("healthy", 0),
            Verdict::Degraded => ("degraded", 1),
            Verdict::Unknown => ("unknown", 1),
            Verdict::Unavailable => ("unavailable", 3),
            Verdict::Split => ("split", 3),
        };
        let leader_id = view.leader_id();
        let members = view.members().len();
        let standbys = view.standbys();
        let mut text = match leader_id {
            Some(node_id) if standbys.contains(&node_id) => format!("{name}: node {node_id} is a standby"),
            Some(leader_id) if verdict != Verdict::Split => {
                format!("{name}: node {leader_id} leads; members: {members}")
            }
            _ => name.to_owned(),
        };
        let lag_ms = view.reports().filter_map(|report| report.archive_lag).max().map(|lag| lag.as_millis() as u64);
        text.extend(lag_ms.map(|ms| format!("; archive lag: {ms} ms")));
        text.extend(problems.iter().map(|problem| format!("\n  {problem}")));
        let mut json = json!({ "health": name, "leader_id": leader_id, "members": members, "problems": problems });
        if let Some(reminder) = millstream_health::unfinished_upgrade(&facts(view)) {
            text.push_str(&format!("\n  note: {reminder}"));
            json["unfinished_upgrade"] = json!(reminder);
        }
        let of_quotas = millstream_health::quota_warnings(&facts(view));
        let of_groups = millstream_health::group_warnings(&facts(view));
        for (key, warnings) in [("quota_warnings", of_quotas), ("group_warnings", of_groups)] {
            if !warnings.is_empty() {
                text.extend(warnings.iter().map(|warning| format!("\n  warning: {warning}")));
                json[key] = json!(warnings);
            }
        }
        if lag_ms.is_some() {
            json["archive_lag_ms"] = json!(lag_ms);
            json["standby"] = json!(!standbys.is_empty());
        }
        let printed = out.result(text, json).and_then(|()| out.flush());
        // The verdict counts even if the output is not read.
        if exit_code == 0 { Ok(printed?) } else { Err(CliError::Reported { exit_code }) }
    }

    fn judge(&self, view: &View) -> (Verdict, Vec<String>) {
        if view.has_no_status() {
            let verdict = if view.is_silent() { Verdict::Unavailable } else { Verdict::Unknown };
            return (verdict, view.errors().collect());
        }
        let mut problems = dangers(view, self.max_lag);
        problems.extend(view.lone_member_warning());
        // Without the leader's status, the facts of a follower say who answers the leader.
        let mut facts = view.reports().filter_map(|report| report.health_facts.first());
        let follower = facts.find(|it| view.leader().is_none() && Some(it.leader_id) == view.leader_id());
        let members = follower.map_or(view.members(), |it| it.members.as_slice());
        let voters = members.iter().filter(|member| member.voter).count();
        let working = members.iter().filter(|member| member.voter && member.answers != Some(false)).count();
        let verdict = match view.leader_id() {
            _ if view.role_change().is_some() => Verdict::Degraded,
            _ if view.split_warning().is_some() => Verdict::Split,
            None => Verdict::Unavailable,
            Some(_) if problems.is_empty() => Verdict::Healthy,
            // A follower that has lost log entries keeps the leader in office, but stores no writes.
            Some(_) if working < voters && millstream_health::spare(working, voters) < 0 => Verdict::Unavailable,
            Some(_) => Verdict::Degraded,
        };
        (verdict, problems)
    }
}

#[cfg(test)]
mod tests {
    use millstream_client::{Error, NodeRole, NodeStatus};
    use millstream_proto::admin::v1::HealthFacts;

    use super::*;
    use crate::view::tests::{report, restored, view};

    #[track_caller]
    fn check(view: &View, verdict: Verdict, problems: &[&str]) {
        let (found, texts) = Health { max_lag: 5 }.judge(view);
        assert_eq!((found, texts.iter().map(String::as_str).collect::<Vec<_>>()), (verdict, problems.to_vec()));
    }

    #[test]
    fn a_member_with_a_problem_degrades_the_cluster() {
        check(&view(3, &[]), Verdict::Healthy, &[]);
        check(&view(5, &[3]), Verdict::Degraded, &["node 3 does not answer the leader"]);

        let mut cluster = view(3, &[]);
        report(&mut cluster, 1).status.members[1].matched_index = Some(94);
        report(&mut cluster, 2).status.nodes_without_room = vec![3];
        report(&mut cluster, 4).status.leader_id = 0;
        let problems = ["node 2 is 6 log entries behind", "node 3 has a nearly full disk", "node 4 knows no leader"];
        check(&cluster, Verdict::Degraded, &problems);

        let mut cluster = view(3, &[]);
        report(&mut cluster, 1).status.members[3].matched_index = Some(0);
        check(&cluster, Verdict::Degraded, &["node 4 has confirmed no log entry yet"]);
        check(&restored(), Verdict::Degraded, &["node 4 has confirmed no log entry yet"]);

        let mut cluster = view(1, &[]);
        report(&mut cluster, 1).status.states_disputed = "at index 1024".to_owned();
        report(&mut cluster, 2).status.state_digest = "other".to_owned();
        let problems = ["the states differ: at index 1024", "nodes 1 and 2 have different digests at log index 0"];
        check(&cluster, Verdict::Degraded, &problems);
    }

    #[test]
    fn a_leader_without_a_majority_is_unavailable() {
        let verdict = |voters, down: &[u64]| Health { max_lag: 5 }.judge(&view(voters, down)).0;
        assert_eq!([verdict(3, &[2, 3]), verdict(4, &[2, 3])], [Verdict::Unavailable; 2]);
        assert_eq!([verdict(3, &[2, 4]), verdict(5, &[2, 3])], [Verdict::Degraded; 2]);
    }

    #[test]
    fn a_follower_alone_shows_that_its_leader_has_no_majority() {
        let verdict = |down: &[u64]| {
            let mut cluster = view(3, down);
            let mut facts = HealthFacts::default();
            (facts.node_id, facts.leader_id) = (2, 1);
            facts.members.clone_from(&report(&mut cluster, 1).status.members);
            facts.members[1].answers = Some(false);
            report(&mut cluster, 2).health_facts = vec![facts];
            cluster.asked.retain(|(_, answer)| answer.as_ref().is_ok_and(|report| report.status.node_id == 2));
            Health { max_lag: 5 }.judge(&cluster).0
        };
        assert_eq!([verdict(&[]), verdict(&[3])], [Verdict::Degraded, Verdict::Unavailable]);
    }

    #[test]
    fn a_cluster_that_would_not_survive_a_failure_is_degraded() {
        let mut cluster = view(2, &[]);
        report(&mut cluster, 1).status.members[1].voter = false;
        let problems = [
            "the cluster would not survive the loss of a voter: 1 of 3 members votes and answers",
            "node 2 has no vote until `millstream cluster promote 2`",
            "node 3 has no vote until `millstream cluster promote 3`",
        ];
        check(&cluster, Verdict::Degraded, &problems);
    }

    #[test]
    fn a_node_that_serves_without_the_other_endpoints_is_degraded() {
        let mut cluster = view(2, &[]);
        report(&mut cluster, 1).status.members.truncate(1);
        for node_id in [2, 3] {
            report(&mut cluster, node_id as usize).status = NodeStatus { node_id, ..NodeStatus::default() };
        }
        let problem = "node 1 serves alone, without nodes 2, 3. Unless `cluster add` is to follow, its first start lacked \
                       initial-members: see docs/operations/install.md";
        check(&cluster, Verdict::Degraded, &[problem]);
        cluster.asked.truncate(1);
        check(&cluster, Verdict::Healthy, &[]);
    }

    #[test]
    fn a_wrong_clock_degrades_the_cluster() {
        let mut cluster = view(3, &[]);
        report(&mut cluster, 3).clock_offset_ms = Some(-3_000);
        let problem = "the clock of node 3 is 3s behind the cluster's time: see docs/operations/clocks.md";
        check(&cluster, Verdict::Degraded, &[problem]);
    }

    #[test]
    fn a_member_that_only_other_nodes_reach_is_healthy() {
        for unreachable in [0, 2] {
            let mut cluster = view(3, &[]);
            cluster.asked[unreachable].1 = Err(Error::Deadline);
            check(&cluster, Verdict::Healthy, &[]);
        }
    }

    #[test]
    fn a_cluster_without_a_leader_is_unavailable() {
        let mut cluster = view(2, &[1, 3]);
        let survivor = &mut report(&mut cluster, 2).status;
        (survivor.role, survivor.leader_id) = (NodeRole::Candidate.into(), 0);
        let problems = [
            "no node that answers knows a leader",
            "node 1 does not answer",
            "node 2 knows no leader",
            "node 3 does not answer",
        ];
        check(&cluster, Verdict::Unavailable, &problems);
        check(&view(1, &[1, 2]), Verdict::Unavailable, &["n1:7420: deadline exceeded", "n2:7420: deadline exceeded"]);
    }

    #[test]
    fn a_member_that_runs_as_a_standby_is_named() {
        let mut cluster = view(3, &[]);
        for node_id in 1..=4 {
            report(&mut cluster, node_id).status.cluster_id = if node_id == 3 { "b" } else { "a" }.to_owned();
        }
        report(&mut cluster, 3).hold = Some("standby".to_owned());
        let warning = cluster.split_warning().expect("a warning");
        assert!(warning.contains("a standby of node 3.") && !warning.contains("Do not delete"), "{warning}");

        report(&mut cluster, 2).status.cluster_id = "c".to_owned();
        assert!(cluster.split_warning().expect("a warning").contains("Do not delete"));
    }

    #[test]
    fn a_site_whose_nodes_change_their_role_is_not_split() {
        let site = |nodes: [(&str, Option<&str>, &str); 3]| {
            let mut site = view(2, &[]);
            for (node_id, (cluster_id, hold, former_id)) in (1..).zip(nodes) {
                let report = report(&mut site, node_id);
                (report.status.cluster_id, report.hold) = (cluster_id.to_owned(), hold.map(str::to_owned));
                report.health_facts = vec![Default::default()];
                report.health_facts[0].former_cluster_id = former_id.to_owned();
            }
            Health { max_lag: 5 }.judge(&site).0
        };
        let (standby, switched) = (Some("standby"), Some("switched"));
        assert_eq!(site([("a", switched, ""), ("a", standby, ""), ("b", standby, "")]), Verdict::Degraded);
        assert_eq!(site([("b", None, "a"), ("b", None, "a"), ("a", standby, "")]), Verdict::Degraded);
        assert_eq!(site([("b", None, "a"), ("b", None, "a"), ("c", standby, "")]), Verdict::Split);
        assert_eq!(site([("b", None, "a"), ("c", None, "a"), ("a", standby, "")]), Verdict::Split);
        assert_eq!(site([("a", switched, ""), ("b", None, "a"), ("b", None, "a")]), Verdict::Split);
    }

    #[test]
    fn a_member_of_another_cluster_splits_it() {
        let mut cluster = view(3, &[3]);
        report(&mut cluster, 2).members_of_other_clusters = vec![3];
        check(&cluster, Verdict::Split, &[&cluster.split_warning().expect("a warning")]);
    }
}
