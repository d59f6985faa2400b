//! Keeps a rollout from stopping the next node while the remaining majority would depend on a slow disk.
//!
//! Kubernetes waits only for the node that it has just restarted, so that node must report the disks of the others.

use std::sync::atomic::{AtomicBool, Ordering};

use millstream_proto::admin::v1::HealthFacts;

/// A node that has been ready once never waits again, and neither does a leader. So clients always find a ready node.
#[derive(Default)]
pub(super) struct Rollout {
    has_passed: AtomicBool,
}

impl Rollout {
    /// For a node that can serve. `facts` returns those of this node, followed by those of the others. The error is for operators.
    pub(super) fn check(&self, facts: impl FnOnce() -> Vec<HealthFacts>) -> Result<(), String> {
        if self.has_passed.load(Ordering::Relaxed) {
            return Ok(());
        }
        let facts = facts();
        if let Some(own) = facts.first().filter(|own| own.leader_id != own.node_id) {
            let is_voter = |id| own.members.iter().any(|member| member.node_id == id && member.voter);
            if let Some(slow) = facts.iter().find(|node| node.slow_disk && is_voter(node.node_id)) {
                return Err(format!("the disk of node {} is slow, so no further node should stop", slow.node_id));
            }
        }
        self.has_passed.store(true, Ordering::Relaxed);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use millstream_proto::admin::v1::Member;

    use super::*;

    /// As node 1 sees three voters and the learner 4.
    fn facts(leader_id: u64, slow: u64) -> Vec<HealthFacts> {
        let member = |node_id| Member { node_id, voter: node_id < 4, ..Member::default() };
        let of_node = |node_id| {
            let mut facts = HealthFacts::default();
            facts.node_id = node_id;
            facts.leader_id = leader_id;
            facts.slow_disk = node_id == slow;
            facts.members = (1..=4).map(member).collect();
            facts
        };
        (1..=4).map(of_node).collect()
    }

    #[test]
    fn a_restarted_follower_waits_once_for_the_disks_of_the_voters() {
        let rollout = Rollout::default();
        let reason = "the disk of node 3 is slow, so no further node should stop";
        assert_eq!(rollout.check(|| facts(2, 3)), Err(reason.to_owned()));
        assert!(rollout.check(|| facts(2, 1)).is_err(), "the next majority needs its own disk too");
        assert_eq!(rollout.check(|| facts(2, 4)), Ok(()));
        assert_eq!(rollout.check(|| facts(2, 3)), Ok(()));
    }

    #[test]
    fn a_leader_does_not_wait() {
        assert_eq!(Rollout::default().check(|| facts(1, 3)), Ok(()));
    }
}
