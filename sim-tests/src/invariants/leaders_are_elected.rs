//! Election safety: a quorum of the voters has granted a leader its vote, durably. A vote that is only in memory could
//! be granted twice. Then two leaders could have the same id, or a leader could lack committed entries.
//!
//! Leader ids are ordered by term and node, and openraft allows two leaders in one term, where the later one deposes
//! the earlier. The invariant is therefore not one leader for each term. `log_matching` checks that two logs with the
//! same leader id agree.

use std::collections::BTreeSet;

use super::log::LeaderId;
use super::seen::Seen;
use crate::checks::Check;

#[derive(Default)]
pub(super) struct LeadersAreElected {
    seen: BTreeSet<LeaderId>,
}

impl super::Invariant for LeadersAreElected {
    fn name(&self) -> Check {
        Check::LeadersAreElected
    }

    fn check(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        for leader in established(seen) {
            if !self.seen.insert(leader) {
                continue;
            }
            let Some(node) = seen.node(leader.node) else { continue };
            let Some(voters) = seen.members.by_log(node.log, u64::MAX) else { continue };
            let voted = |vote: Option<super::log::Vote>| vote.is_some_and(|vote| leader <= vote.leader);
            if !seen.has_quorum(voters, |node| voted(node.log.vote)) {
                let votes = seen.nodes.iter().map(|node| match node.log.vote {
                    Some(vote) => format!("n{}: {vote}", node.id),
                    None => format!("n{}: none", node.id),
                });
                let votes = votes.collect::<Vec<_>>().join(", ");
                return Err(format!("{leader} leads without a quorum of durable votes, which are {votes}"));
            }
        }
        Ok(())
    }
}

/// The leaders whose election a durable vote has newly reported.
pub(super) fn established(seen: &Seen<'_>) -> impl Iterator<Item = LeaderId> {
    let changed = seen.nodes.iter().filter(|node| !node.changes.is_empty());
    changed.filter_map(|node| node.log.vote).filter(|vote| vote.committed).map(|vote| vote.leader)
}

#[cfg(test)]
mod tests {
    use super::super::testing::Cluster;
    use super::LeadersAreElected;

    #[test]
    fn a_majority_elects() {
        let mut cluster = Cluster::<LeadersAreElected>::new(&[1, 2, 3]);
        cluster.vote(1, 1, 1, false);
        cluster.vote(2, 1, 1, false);
        cluster.holds();
        cluster.vote(1, 1, 1, true);
        cluster.holds();
    }

    #[test]
    fn a_vote_that_is_not_durable_does_not_count() {
        let mut cluster = Cluster::<LeadersAreElected>::new(&[1, 2, 3]);
        cluster.vote(1, 1, 1, true);
        cluster.is_violated("term 1 of n1 leads without a quorum");
    }

    #[test]
    fn a_vote_for_an_earlier_leader_does_not_count() {
        let mut cluster = Cluster::<LeadersAreElected>::new(&[1, 2, 3]);
        cluster.vote(2, 1, 2, false);
        cluster.vote(3, 1, 2, false);
        cluster.vote(3, 2, 3, true);
        cluster.is_violated("term 2 of n3 leads without a quorum");
    }

    #[test]
    fn a_later_vote_of_a_voter_counts() {
        let mut cluster = Cluster::<LeadersAreElected>::new(&[1, 2, 3]);
        cluster.vote(2, 3, 3, false);
        cluster.vote(1, 1, 1, true);
        cluster.holds();
    }
}
