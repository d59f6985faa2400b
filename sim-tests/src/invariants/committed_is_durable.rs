//! When a node reports an entry as committed, the entry is durable on a quorum of the voters.

use std::collections::BTreeMap;

use super::events::{Event, EventKind};
use super::log::Voters;
use super::seen::{NodeSeen, Seen};
use crate::checks::Check;

/// An entry is checked when the first node reports it as committed.
#[derive(Default)]
pub(super) struct CommittedIsDurable {
    /// The index of the last change of members that each node has appended, perhaps only in its memory.
    changes: BTreeMap<u64, u64>,
}

impl super::Invariant for CommittedIsDurable {
    fn name(&self) -> Check {
        Check::CommittedIsDurable
    }

    fn check(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        let mut before = seen.committed.last_before;
        for Event { node, kind } in seen.events {
            let (index, term) = match *kind {
                EventKind::Committed { index, term } | EventKind::Applied { index, term, .. } => (index, term),
                EventKind::MembersAppended { index } => {
                    self.changes.insert(*node, index);
                    continue;
                }
                EventKind::Restored { .. } => continue,
            };
            if Some(index) <= before {
                continue;
            }
            before = Some(index);
            let leader = seen.committed.entry(index).map(|entry| entry.leader).filter(|leader| leader.term == term);
            let holders = || seen.nodes.iter().filter(|node| leader.is_some_and(|leader| node.holds(index, leader)));
            // Only the leader knows the current voters, so the logs of the holders are used, up to this entry or
            // further.
            let mut known = false;
            let is_changing = self.changes.get(node).is_some_and(|change| index < *change);
            let enough = holders().any(|holder| {
                [index, u64::MAX].into_iter().filter_map(|last| seen.members.by_log(holder.log, last)).any(|voters| {
                    known = true;
                    let holds = |node: &NodeSeen<'_>| leader.is_some_and(|leader| node.holds(index, leader));
                    seen.has_quorum(voters, holds) || is_changing && is_half(seen, voters, holds)
                })
            });
            let unknown = leader.is_some() && !known;
            if enough || unknown || seen.nodes.iter().all(|node| node.damaged) {
                continue;
            }
            let holders: Vec<_> = holders().map(|node| format!("n{}", node.id)).collect();
            return Err(format!(
                "n{node} reports entry {index} of term {term} as committed, which is durable on {holders:?} only"
            ));
        }
        Ok(())
    }
}

/// Whether the holders are half of the voters, which suffices only during a change. A leader adds or removes a single voter with one entry, and counts by the new
/// voters while that entry is in its memory only: two of four voters are then a majority of the remaining three. Nothing can be
/// lost, because each majority of the four contains one of the two.
fn is_half(seen: &Seen<'_>, voters: &Voters, holds: impl Fn(&NodeSeen<'_>) -> bool) -> bool {
    let [set] = voters.as_slice() else { return false };
    let holders = seen.nodes.iter().filter(|node| set.contains(&node.id) && (node.damaged || holds(node)));
    2 * holders.count() == set.len()
}

#[cfg(test)]
mod tests {
    use super::super::testing::Cluster;
    use super::CommittedIsDurable;

    #[test]
    fn a_majority_is_sufficient() {
        let mut cluster = Cluster::<CommittedIsDurable>::new(&[1, 2, 3]);
        cluster.append(1, 1, 1, "a");
        cluster.append(2, 1, 1, "a");
        cluster.committed(1, 1, 1);
        cluster.holds();
    }

    #[test]
    fn an_entry_on_the_leader_alone_is_detected() {
        let mut cluster = Cluster::<CommittedIsDurable>::new(&[1, 2, 3]);
        cluster.append(1, 1, 1, "a");
        cluster.committed(1, 1, 1);
        cluster.is_violated("durable on [\"n1\"] only");
    }

    #[test]
    fn half_of_the_voters_suffice_only_while_the_leader_has_a_later_change() {
        let durable_on = |holders: u64, voters: &[u64], change: Option<u64>| {
            let mut cluster = Cluster::<CommittedIsDurable>::new(voters);
            (1..=holders).for_each(|node| cluster.append(node, 1, 1, "a"));
            change.into_iter().for_each(|index| cluster.members_appended(1, index));
            cluster.committed(1, 1, 1);
            cluster
        };
        durable_on(2, &[1, 2, 3, 4], Some(2)).holds();
        durable_on(2, &[1, 2, 3, 4], None).is_violated("only");
        durable_on(2, &[1, 2, 3, 4], Some(0)).is_violated("only");
        durable_on(1, &[1, 2], None).is_violated("only");
        durable_on(1, &[1, 2, 3, 4], Some(2)).is_violated("only");
        durable_on(2, &[1, 2, 3, 4, 5], Some(2)).is_violated("only");
    }

    #[test]
    fn an_entry_without_a_holder_is_detected() {
        let mut cluster = Cluster::<CommittedIsDurable>::new(&[1, 2, 3]);
        cluster.committed(2, 1, 1);
        cluster.is_violated("durable on [] only");
    }

    #[test]
    fn another_leaders_entry_does_not_count() {
        let mut cluster = Cluster::<CommittedIsDurable>::new(&[1, 2, 3]);
        cluster.append(1, 2, 1, "a");
        cluster.append(2, 1, 1, "b");
        cluster.committed(1, 1, 2);
        cluster.is_violated("durable on [\"n1\"] only");
    }

    #[test]
    fn a_learner_does_not_count() {
        let mut cluster = Cluster::<CommittedIsDurable>::new(&[1, 2, 3]);
        cluster.add_node(4);
        cluster.change_members_at(4, 0, 0, 0, &[&[1, 2, 3]]);
        for node in [1, 4] {
            cluster.append(node, 1, 1, "a");
        }
        cluster.committed(1, 1, 1);
        cluster.is_violated("durable on [\"n1\", \"n4\"] only");
    }

    #[test]
    fn a_change_of_members_needs_both_majorities_or_the_new_one() {
        let durable_on = |nodes: &[u64]| {
            let mut cluster = Cluster::<CommittedIsDurable>::new(&[1, 2, 3]);
            cluster.add_node(4);
            cluster.add_node(5);
            for node in nodes {
                // Nodes 4 and 5 have no entry 0. Their logs begin with this one, which does not matter here.
                cluster.change_members_at(*node, 1, 1, 1, &[&[1, 2, 3], &[1, 4, 5]]);
            }
            cluster.committed(1, 1, 1);
            cluster
        };
        durable_on(&[1, 2]).is_violated("only");
        durable_on(&[1, 2, 4]).holds();
        durable_on(&[1, 4]).holds();
    }

    #[test]
    fn entries_in_a_checkpoint_count() {
        let mut cluster = Cluster::<CommittedIsDurable>::new(&[1, 2, 3]);
        cluster.append(1, 1, 1, "a");
        cluster.checkpoint(2, 1);
        cluster.committed(1, 1, 1);
        cluster.holds();
    }

    #[test]
    fn a_damaged_disk_is_not_blamed() {
        let mut cluster = Cluster::<CommittedIsDurable>::new(&[1, 2, 3]);
        cluster.append(1, 1, 1, "a");
        cluster.damage(2);
        cluster.committed(1, 1, 1);
        cluster.holds();
    }
}
