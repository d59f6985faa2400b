//! Changes of members, leadership transfers and backups during faults.
//!
//! An operator replaces members: a node on a spare machine joins as a learner and becomes a voter, and another voter is
//! removed, in one or two steps. Failed and unanswered orders are repeated until they succeed. The number of voters and
//! the number of damaged disks among them therefore stay the same.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::cluster::{Cluster, Failure};
use crate::plan::{Action, Plan, Target};
use crate::workload::{Order, OrderResult};

/// Delay before a failed order is repeated.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The operator's orders.
pub(super) struct Members {
    /// Number of initial nodes.
    first: usize,
    /// Machines whose disks the plan damages permanently. No node joins there, since damage could then reach a
    /// majority.
    damageable: BTreeSet<String>,
    replacement: Option<Replacement>,
    /// Orders that are not repeated.
    once: Vec<Once>,
    /// Number of nodes that have joined.
    joined: u64,
}

/// The replacement of a member.
struct Replacement {
    number: u64,
    /// Machine and id of the node that joins.
    new: (String, u64),
    /// Machine and id of the node that leaves.
    old: (String, u64),
    /// Whether the new node becomes a voter before the old one leaves.
    in_two: bool,
    /// Whether the old node was the leader when the last order was given.
    led: bool,
    stage: Stage,
    /// The order in progress.
    order: Option<u64>,
    /// Earliest time of the next attempt.
    again: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The new node becomes a learner.
    Learns,
    /// The new node becomes a voter.
    Votes,
    /// The old node is removed.
    Leaves,
}

struct Once {
    order: u64,
    done: &'static str,
    /// For a backup: the highest log index acknowledged before the order.
    acknowledged: u64,
}

impl Members {
    pub(super) fn new(plan: &Plan) -> Self {
        let first = usize::from(plan.setup.nodes);
        let damaged = plan.steps.iter().filter_map(|step| match &step.action {
            Action::Disk { target: Target::Node(number), fault } if fault.is_damage() => {
                Some(format!("n{}", usize::from(*number).saturating_sub(1) % first + 1))
            }
            _ => None,
        });
        Self { first, damageable: damaged.collect(), replacement: None, once: Vec::new(), joined: 0 }
    }

    /// The machines of the initial nodes.
    pub(super) fn first_machines(&self, cluster: &Cluster) -> Vec<String> {
        cluster.machines().into_iter().take(self.first).collect()
    }

    /// Starts an action that concerns members. Ignores a replacement if another is in progress or no machine is left.
    pub(super) fn begin(
        &mut self,
        cluster: &mut Cluster,
        number: u64,
        action: &Action,
        nodes: &[String],
    ) -> Result<(), Failure> {
        match (action, nodes.first()) {
            (Action::Transfer { .. }, Some(node)) => {
                let order = cluster.order(Order::Transfer { to: cluster.id(node) });
                self.once.push(Once { order, done: "leadership_transferred", acknowledged: 0 });
            }
            (Action::Backup, _) => {
                let acknowledged = cluster.acknowledged_index();
                let order = cluster.order(Order::Backup);
                self.once.push(Once { order, done: "backup_made", acknowledged });
            }
            (Action::Replace { in_two, .. }, Some(node)) => {
                let members = cluster.nodes();
                let spare = cluster
                    .machines()
                    .into_iter()
                    .find(|machine| !members.contains(machine) && !self.damageable.contains(machine));
                let (None, Some(spare)) = (&self.replacement, spare) else { return Ok(()) };
                self.joined += 1;
                // Larger than the ids that the machines had initially.
                let new_id = cluster.machines().len() as u64 + self.joined;
                cluster.join(&spare, new_id)?;
                self.replacement = Some(Replacement {
                    number,
                    new: (spare, new_id),
                    old: (node.clone(), cluster.id(node)),
                    in_two: *in_two,
                    led: false,
                    stage: Stage::Learns,
                    order: None,
                    again: cluster.elapsed(),
                });
            }
            _ => {}
        }
        Ok(())
    }

    /// Handles the results of orders and gives the next ones.
    pub(super) fn turn(&mut self, cluster: &mut Cluster, now: Duration) -> Result<(), Failure> {
        for once in std::mem::take(&mut self.once) {
            match cluster.order_result(once.order) {
                None => self.once.push(once),
                Some(Ok(result)) => {
                    cluster.marks().mark(once.done);
                    if let OrderResult::Backup { log_index, bytes } = &result {
                        cluster.check_backup(*log_index, bytes, once.acknowledged)?;
                    }
                }
                // Not repeated: another step of the plan may give the order again.
                Some(Err(_)) => {}
            }
        }
        let Some(replacement) = &mut self.replacement else { return Ok(()) };
        if replacement.turn(cluster, now) {
            self.replacement = None;
        }
        Ok(())
    }

    /// Whether no replacement is in progress.
    pub(super) fn are_settled(&self) -> bool {
        self.replacement.is_none()
    }
}

impl Replacement {
    /// Continues the replacement. Returns whether it is complete.
    fn turn(&mut self, cluster: &mut Cluster, now: Duration) -> bool {
        match self.order {
            None if now < self.again => return false,
            None => {
                self.led = cluster.leader().as_ref() == Some(&self.old.0);
                self.order = Some(cluster.order(self.next_order(cluster)));
                return false;
            }
            Some(order) => match cluster.order_result(order) {
                None => return false,
                Some(result) => {
                    self.order = None;
                    if result.is_err() {
                        self.again = now + AGAIN_AFTER;
                        return false;
                    }
                }
            },
        }
        match self.stage {
            Stage::Learns => {
                cluster.marks().mark("learner_added");
                self.stage = if self.in_two { Stage::Votes } else { Stage::Leaves };
                false
            }
            Stage::Votes => {
                cluster.marks().mark("learner_promoted");
                self.stage = Stage::Leaves;
                false
            }
            Stage::Leaves => {
                cluster.nemesis(format_args!("{} has come to its end: {:?} for {:?}", self.number, self.new, self.old));
                cluster.marks().mark(if self.led { "leader_removed" } else { "follower_removed" });
                cluster.leave(&self.old.0);
                true
            }
        }
    }

    fn next_order(&self, cluster: &Cluster) -> Order {
        let ((node, id), (_, old_id)) = (&self.new, &self.old);
        match self.stage {
            Stage::Learns => Order::AddLearner { id: *id, address: cluster.peer_address(node) },
            Stage::Votes => Order::ChangeVoters { add: vec![*id], remove: Vec::new() },
            Stage::Leaves if self.in_two => Order::ChangeVoters { add: Vec::new(), remove: vec![*old_id] },
            Stage::Leaves => Order::ChangeVoters { add: vec![*id], remove: vec![*old_id] },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{Area, DiskFault};
    use crate::generate;
    use crate::plan::Step;

    #[test]
    fn no_node_joins_where_a_disk_is_damaged() {
        let area = Area::Anywhere;
        let damage = |number| Action::Disk {
            target: Target::Node(number),
            fault: DiskFault::FlipBits { count: 1, seed: 1, area },
        };
        let passing = Action::Disk { target: Target::Node(3), fault: DiskFault::Stall { ms: 5, area } };
        let mut plan = generate::plan_on_simulated_disk(1);
        plan.setup.nodes = 3;
        plan.steps = [damage(2), damage(4), passing].map(|action| Step { at_ms: 0, for_ms: 1, action }).into();
        let damageable: Vec<_> = Members::new(&plan).damageable.into_iter().collect();
        assert_eq!(damageable, ["n1", "n2"], "numbers beyond the last are counted on from the first");
    }
}
