//! Confirms a read with as few messages as possible.
//!
//! A voter confirms a read if its last vote, at some time after the read began, is for this leader. A later leader needs
//! the vote of one node in every majority, so none was elected before the read began. The leader asks only as many voters
//! as a majority needs, and they answer without openraft. A follower that asks for the read index includes its own vote,
//! so with three voters the leader need not ask another node.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use futures::future::try_join_all;
use millstream_node_network::Peers;
use millstream_node_types::{LeaderId, LogId, NodeId};
use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver;

use crate::state_machine::Raft;
use crate::subsystems::Subsystems;

/// The read index; `None` if this node does not lead, or one of the voters that it has asked does not confirm that.
/// `known` is the vote of a member as of a time after the read began.
pub(crate) async fn read_index(
    shared: &Subsystems,
    raft: &Raft,
    peers: &Peers,
    known: Option<(NodeId, LeaderId)>,
) -> Option<LogId> {
    // Only the index is taken from openraft. The read does not rely on the lease.
    let (read, _applied) = raft.get_read_log_id(ReadPolicy::LeaseRead).await.ok()?;
    // The index is at least that of the leader's first entry, so it names the term that must be confirmed.
    let index = *read.log_id();
    let leader = read.log_id().leader_id;
    if millstream_streams::mutant!(LeaseReads) {
        return Some(index);
    }
    let membership = match &*raft.server_metrics().borrow_watched() {
        now if now.vote.leader_id == leader => now.membership_config.clone(),
        _ => return None,
    };
    let membership = membership.membership();
    let is_for_leader = |vote: LeaderId| vote == leader || millstream_streams::mutant!(AnyVoteConfirms);
    let known = known.filter(|(_, vote)| is_for_leader(*vote)).map(|(member, _)| member);
    let confirmed = [leader.node_id].into_iter().chain(known).collect();
    let asked = choose(shared.contact.first_asked.load(Ordering::Relaxed), membership.get_joint_config(), confirmed)?;
    let ask = |voter: NodeId| async move {
        let address = &membership.get_node(&voter).ok_or(())?.peer_address;
        peers.vote_of(voter, address).await.ok().flatten().filter(|vote| is_for_leader(*vote)).ok_or(())
    };
    try_join_all(asked.into_iter().map(ask)).await.ok().map(|_| index)
}

/// Notes that the chosen voters were not the first to answer.
pub(crate) fn ask_others_next(shared: &Subsystems) {
    shared.contact.first_asked.fetch_add(1, Ordering::Relaxed);
}

/// The voters that complete a majority of each set, from the position `first` on; `None` if a set is empty.
fn choose(first: usize, voter_sets: &[BTreeSet<NodeId>], mut confirmed: Vec<NodeId>) -> Option<Vec<NodeId>> {
    let known = confirmed.len();
    for voters in voter_sets {
        let (counted, mut others): (Vec<NodeId>, Vec<NodeId>) = voters.iter().partition(|it| confirmed.contains(it));
        let missing = (voters.len() / 2 + 1).saturating_sub(counted.len());
        let first = first % others.len().max(1);
        others.rotate_left(first);
        confirmed.extend(others.get(..missing)?);
    }
    Some(confirmed.split_off(known))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_asks_as_many_voters_as_each_majority_needs() {
        let choose = |sets: &[&[NodeId]], confirmed: &[NodeId]| {
            let sets: Vec<BTreeSet<NodeId>> = sets.iter().map(|set| set.iter().copied().collect()).collect();
            choose(0, &sets, confirmed.to_vec())
        };
        assert_eq!(choose(&[&[1]], &[1]), Some(vec![]));
        assert_eq!(choose(&[&[1, 2, 3]], &[1]), Some(vec![2]));
        assert_eq!(choose(&[&[1, 2, 3]], &[1, 3]), Some(vec![]), "the follower that asks counts");
        assert_eq!(choose(&[&[1, 2, 3]], &[1, 4]), Some(vec![2]), "a learner does not");
        assert_eq!(choose(&[&[1, 2, 3, 4]], &[1]), Some(vec![2, 3]));
        assert_eq!(choose(&[&[1, 2, 3], &[3, 4, 5]], &[1]), Some(vec![2, 3, 4]));
        assert_eq!(super::choose(1, &[[1, 2, 3].into()], vec![1]), Some(vec![3]), "the next one");
    }
}
