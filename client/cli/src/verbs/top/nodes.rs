//! The nodes as `top` shows them.

use millstream_client::{Error, ErrorReason};
use millstream_proto::status::lag;
use serde_json::{Value, json};

use crate::table::Align::{Left, Right};
use crate::table::Table;
use crate::verbs::health::Health;
use crate::view::{Line, View};

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Node {
    /// `None` for an endpoint that does not answer and is not known as a member.
    id: Option<u64>,
    role: &'static str,
    address: String,
    /// As in `cluster status`.
    health: &'static str,
    /// Log entries that the leader has applied and this node has not.
    applied_lag: Option<u64>,
    /// `ok` or `nearly_full`. The nodes report it only for voters.
    disk: Option<&'static str>,
}

impl Node {
    fn of(line: Line, view: &View) -> Self {
        let status = line.report.as_ref().map(|report| &report.status).filter(|_| line.health != "other_cluster");
        let is_this = |node_id: &u64| Some(*node_id) == line.node_id;
        let is_full = view.statuses().any(|status| status.nodes_without_room.iter().any(is_this));
        let is_voter = view.members().iter().any(|member| member.voter && is_this(&member.node_id));
        let disk = if is_full { Some("nearly_full") } else { (is_voter && status.is_some()).then_some("ok") };
        let applied_lag =
            view.leader().zip(status).and_then(|(leader, status)| lag(leader.applied_index, status.applied_index));
        Self { id: line.node_id, role: line.role, address: line.address, health: line.health, applied_lag, disk }
    }

    pub(super) fn has_problem(&self) -> bool {
        self.health != "serving" || self.disk == Some("nearly_full")
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Nodes {
    /// In the order of their ids. Empty if `is_denied`.
    pub(super) rows: Vec<Node>,
    pub(super) leader_id: Option<u64>,
    /// The user lacks the permission to see the status.
    pub(super) is_denied: bool,
    /// What is wrong with the cluster.
    pub(super) problems: Vec<String>,
}

impl Nodes {
    pub(super) fn of(view: &View) -> Self {
        let is_denial = |error: &Error| error.reason() == Some(ErrorReason::PermissionDenied);
        if view.has_no_status() && view.asked.iter().any(|(_, answer)| answer.as_ref().is_err_and(is_denial)) {
            return Self { is_denied: true, ..Self::default() };
        }
        let mut rows: Vec<Node> = view.lines().into_iter().map(|line| Node::of(line, view)).collect();
        // A node can have been asked at two addresses.
        rows.sort_by_key(|node| (node.id.is_none(), node.id, node.role == "unreachable"));
        rows.dedup_by(|a, b| {
            a.id.is_some() && a.id == b.id && a.health != "other_cluster" && b.health != "other_cluster"
        });
        let leader_id = view.leader_id();
        let problems = match view.require_status() {
            Err(error) => vec![error.to_string()],
            Ok(()) if leader_id.is_none() => {
                vec![view.split_warning().unwrap_or_else(|| "there is no leader".to_owned())]
            }
            Ok(()) => Health::problems(view),
        };
        Self { rows, leader_id, is_denied: false, problems }
    }

    pub(super) fn table(&self) -> Table {
        let titles = [
            ("node", Right),
            ("role", Left),
            ("address", Left),
            ("health", Left),
            ("applied lag", Right),
            ("disk", Left),
        ];
        let number = |number: Option<u64>| number.map_or("-".to_owned(), |number| number.to_string());
        let words = |name: &str| name.replace('_', " ");
        let row = |node: &Node| {
            let address = node.address.clone();
            let disk = words(node.disk.unwrap_or("-"));
            [number(node.id), words(node.role), address, words(node.health), number(node.applied_lag), disk]
        };
        Table::new(titles, self.rows.iter().map(row))
    }

    /// An array; null if the user may not see the nodes.
    pub(super) fn as_json(&self) -> Value {
        let node = |Node { id, role, address, health, applied_lag, disk }: &Node| {
            json!({
                "node": id, "role": role, "address": address, "health": health, "applied_lag": applied_lag, "disk": disk,
            })
        };
        if self.is_denied { Value::Null } else { self.rows.iter().map(node).collect() }
    }
}

#[cfg(test)]
mod tests {
    use millstream_client::NodeRole;

    use super::*;
    use crate::view::tests::{report, restored, view};

    #[test]
    fn each_member_has_one_row_with_its_lag_and_disk() {
        let mut view = view(3, &[3]);
        let leader = &mut report(&mut view, 1).status;
        (leader.applied_index, leader.nodes_without_room) = (100, vec![2]);
        report(&mut view, 2).status.applied_index = 93;
        report(&mut view, 4).status.applied_index = 101;
        view.asked.push(("localhost:7420".to_owned(), view.asked[0].1.clone()));
        view.asked.swap(0, 3);
        let nodes = Nodes::of(&view);
        assert_eq!(nodes.leader_id, Some(1));
        let problems = [
            "WRITES THAT ADD DATA ARE REFUSED for lack of disk space on node 2; add space, or delete data",
            "node 2 has a nearly full disk",
            "node 3 does not answer the leader",
            "the cluster would not survive the loss of a voter: 2 of 4 members vote and answer",
            "node 4 has no vote until `millstream cluster promote 4`",
        ];
        assert_eq!(nodes.problems, problems);
        assert_eq!(
            nodes.table().lines().collect::<Vec<_>>(),
            [
                "node  role         address  health   applied lag  disk",
                "   1  leader       n1:7420  serving            0  ok",
                "   2  follower     n2:7420  serving            7  nearly full",
                "   3  unreachable  n3:7420  down               -  -",
                "   4  follower     n4:7420  serving            0  -",
            ]
        );
    }

    #[test]
    fn the_lag_of_a_node_that_joins_a_restored_cluster_is_unknown() {
        let lags: Vec<_> = Nodes::of(&restored()).rows.iter().map(|node| node.applied_lag).collect();
        assert_eq!(lags, [Some(0), Some(0), Some(0), None]);
    }

    #[test]
    fn a_cluster_without_a_leader_or_an_answer_has_a_problem() {
        let mut cluster = view(2, &[1, 3]);
        let survivor = &mut report(&mut cluster, 2).status;
        (survivor.role, survivor.leader_id) = (NodeRole::Candidate.into(), 0);
        assert_eq!(Nodes::of(&cluster).problems, ["there is no leader"]);
        assert!(Nodes::of(&view(1, &[1, 2])).problems[0].starts_with("no node answered"));
    }
}
