//! The latest answers of the cluster, for the screen and for plain output.

use millstream_client::{Error, ReportPage};
use millstream_text::escape;
use serde_json::{Value, json};

use super::groups::Groups;
use super::nodes::Nodes;
use super::users::Users;
use crate::verbs::report;

pub(super) struct Overview {
    prefix: String,
    pub(super) nodes: Nodes,
    pub(super) users: Users,
    /// The last report that has arrived.
    pub(super) groups: Option<Groups>,
    /// Why the last call for a report has failed.
    pub(super) error: Option<Error>,
}

impl Overview {
    pub(super) fn new(prefix: String) -> Self {
        Self { prefix, nodes: Nodes::default(), users: Users::default(), groups: None, error: None }
    }

    /// Records a report, or why there is none.
    ///
    /// # Errors
    ///
    /// A final refusal before the first report, as for a wrong password. A later one may come from a single node that is not
    /// upgraded yet, and is only shown.
    pub(super) fn record(&mut self, answer: Result<ReportPage, Error>) -> Result<(), Error> {
        match answer {
            Ok(page) => (self.groups, self.error) = (Some(Groups::after(self.groups.take(), page)), None),
            Err(error) if self.groups.is_none() && !error.is_retryable() => return Err(error),
            Err(error) => self.error = Some(error),
        }
        Ok(())
    }

    /// The leader and the totals, as lines.
    pub(super) fn summary(&self) -> Vec<String> {
        let leader = self.nodes.leader_id.map(|leader_id| format!("node {leader_id} leads"));
        let first: Vec<String> = leader.into_iter().chain(self.groups.as_ref().map(Groups::counts)).collect();
        let first = (!first.is_empty()).then(|| first.join("; "));
        first.into_iter().chain(self.groups.as_ref().map(Groups::sums)).collect()
    }

    /// An escaped line for each problem.
    pub(super) fn problems(&self) -> Vec<String> {
        let effect = if self.groups.is_some() { "the groups are out of date" } else { "no groups yet" };
        let of_groups = self.error.as_ref().map(|error| format!("{effect}, retrying: {error}"));
        self.nodes.problems.iter().chain(&of_groups).map(|problem| escape::line(problem).into_owned()).collect()
    }

    /// The titles and a line for each node, or the reason why there are none.
    pub(super) fn node_lines(&self) -> Vec<String> {
        match &self.nodes {
            Nodes { is_denied: true, .. } => {
                vec!["the nodes are hidden without the permission cluster|status".to_owned()]
            }
            Nodes { rows, .. } if rows.is_empty() => Vec::new(),
            nodes => nodes.table().lines().collect(),
        }
    }

    /// The line that replaces the table of groups, if the report is empty.
    pub(super) fn no_groups(&self) -> Option<String> {
        self.groups.as_ref().filter(|groups| groups.rows.is_empty()).map(|_| report::no_groups(&self.prefix))
    }

    /// After a failed call, the members about groups are null: a program must not take old numbers for new ones.
    pub(super) fn as_json(&self) -> Value {
        let groups = self.groups.as_ref().filter(|_| self.error.is_none());
        json!({
            "time_ms": groups.map(|groups| groups.time_ms),
            "leader_id": self.nodes.leader_id,
            "problems": self.problems(),
            "nodes": self.nodes.as_json(),
            "users": self.users.as_json(),
            "totals": groups.map(Groups::totals_as_json),
            "groups": groups.map(Groups::rows_as_json),
        })
    }
}
