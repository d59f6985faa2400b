//! Compares the states of the replicas.
//!
//! Each replica records, at log indexes that are multiples of [`STEP`], the digest of its history: a hash chained over
//! every command and its outcome. Replicas that have applied the same log have the same digest, so a difference means
//! that one of them has decided otherwise, because of a fault of its memory, its disk or this program. A difference
//! shows at every later index, so it is enough to keep the newest digests.
//!
//! The chain does not see a state that has changed *without* a command. So each replica also records a *sample* at the
//! same indexes: a hash of a small part of the rows, block bodies included, which the log index selects
//! ([`millstream_streams::State::sample`]). *Why not a hash of everything:* at one log index it would take either a
//! stop of apply while gigabytes are read, or a checkpoint of all nodes at the same index; and a hash that follows
//! every change would cost each command more than the command itself. A sample costs some microseconds in a thousand
//! commands, but needs time: with b blocks, a wrong one is found after about b samples.
//!
//! The leader asks the others at an interval. A replica that disagrees with a *majority of the voters*, the leader
//! included, marks its state store as corrupt and stops; its next start rebuilds the state. Without such a majority
//! (two voters, or too few answers) it is unknown which replica is right: the difference is logged as an error and
//! shown in the status, and all nodes continue.

use std::collections::{BTreeMap, BTreeSet};

use millstream_node_network::{Sample, StateDigest};
use millstream_node_types::NodeId;
use millstream_node_world::spawn;
use openraft::async_runtime::WatchReceiver;

use super::digests::STEP;
use crate::handle::Replica;
use crate::outcome::Leadership;

/// The result of comparing the answers of some replicas, this one included.
#[derive(Debug, Default, PartialEq, Eq)]
struct Verdict {
    /// Replicas that disagree with a majority of the voters, with the digest of that majority.
    wrong: BTreeMap<NodeId, StateDigest>,
    /// The newest index at which replicas disagree and no majority of the voters agrees, and those replicas.
    disputed: Option<(u64, BTreeSet<NodeId>)>,
    /// The newest index at which several replicas answered and all agree.
    equal_index: u64,
}

/// Compares the answers. Learners are compared as well, but do not count for a majority.
fn judge(voters: &BTreeSet<NodeId>, answers: &BTreeMap<NodeId, Vec<StateDigest>>) -> Verdict {
    let mut by_index: BTreeMap<u64, Vec<(NodeId, StateDigest)>> = BTreeMap::new();
    for (node, digests) in answers {
        for digest in digests {
            let index =
                if millstream_streams::mutant!(DigestsMixedUp) { digest.index / (2 * STEP) } else { digest.index };
            by_index.entry(index).or_default().push((*node, *digest));
        }
    }
    let mut verdict = Verdict::default();
    for (index, answers) in by_index {
        let history: Vec<_> = answers.iter().map(|(node, of)| (*node, of.digest)).collect();
        // Only samples of the newest version are compared.
        let version = answers.iter().filter_map(|(_, of)| of.sample).map(|sample| sample.version).max();
        let sampled = |of: &StateDigest| of.sample.filter(|sample| Some(sample.version) == version);
        let samples: Vec<_> = answers.iter().filter_map(|(node, of)| Some((*node, sampled(of)?.hash))).collect();
        let mut equal = 1 < history.len();
        for (values, of_samples) in [(history, false), (samples, true)] {
            let Some((_, first)) = values.first() else { continue };
            if values.iter().all(|(_, value)| value == first) {
                continue;
            }
            equal = false;
            let Some(right) = majority(voters, &values) else {
                verdict.disputed = Some((index, values.iter().map(|(node, _)| *node).collect()));
                continue;
            };
            for (node, of) in &answers {
                let Some((_, value)) = values.iter().find(|(other, _)| other == node) else { continue };
                if *value == right {
                    continue;
                }
                // Contains only the value in which the replica differs.
                let agreed = match version.filter(|_| of_samples) {
                    Some(version) => StateDigest { sample: Some(Sample { version, hash: right }), ..*of },
                    None => StateDigest { index, digest: right, sample: None },
                };
                verdict.wrong.entry(*node).or_insert(agreed);
            }
        }
        if equal {
            verdict.equal_index = index;
        }
    }
    verdict
}

/// The value that more than half of all voters have.
fn majority(voters: &BTreeSet<NodeId>, values: &[(NodeId, u128)]) -> Option<u128> {
    let has = |value: u128| values.iter().filter(|(node, other)| *other == value && voters.contains(node)).count();
    values.iter().map(|(_, value)| *value).find(|value| voters.len() < 2 * has(*value))
}

/// Compares the replicas at an interval, while this one runs and leads.
pub(crate) fn compare_replicas(replica: &Replica) {
    let interval = replica.inner.shared.config.checks.compare_interval;
    if interval.is_zero() {
        return;
    }
    let replica = replica.clone();
    let mut ready = replica.inner.ready.subscribe();
    spawn(async move {
        loop {
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = tokio::time::sleep(interval) => {}
            }
            if matches!(replica.leader().current(), Leadership::Leader { .. }) {
                compare(&replica).await;
            }
        }
    });
}

async fn compare(replica: &Replica) {
    let inner = &*replica.inner;
    let me = inner.shared.node_id();
    let (voters, others) = {
        let receiver = inner.raft.metrics();
        let metrics = receiver.borrow_watched();
        let voters: BTreeSet<NodeId> = metrics.membership_config.voter_ids().collect();
        let nodes = metrics.membership_config.nodes().filter(|(id, _)| **id != me);
        (voters, nodes.map(|(id, node)| (*id, node.peer_address.clone())).collect::<BTreeMap<_, _>>())
    };
    let asked = others.iter().map(|(id, address)| async {
        // A node that does not answer is not compared.
        Some((*id, inner.peers.compare_digest(*id, address, &[]).await.ok()?))
    });
    let mut answers: BTreeMap<_, _> = futures::future::join_all(asked).await.into_iter().flatten().collect();
    answers.insert(me, inner.shared.digests.all());

    let verdict = judge(&voters, &answers);
    note(replica, &verdict);
    for (node, agreed) in verdict.wrong {
        tracing::error!(node, index = agreed.index, "the state of a node differs from that of the majority");
        match others.get(&node) {
            Some(address) => {
                // Repeated after the next comparison if the call fails.
                let _ = inner.peers.compare_digest(node, address, &[agreed]).await;
            }
            None => inner.shared.check_digests(&[agreed]),
        }
    }
}

/// Keeps a verdict for the status.
fn note(replica: &Replica, verdict: &Verdict) {
    let disputed = verdict.disputed.as_ref().map(|(index, nodes)| {
        format!(
            "the states of nodes {nodes:?} differ at log index {index}, and no majority of the voters says which is \
             right: stop the cluster, compare the nodes with `millstream-node verify` and `millstream-node dump`, and \
             replace the wrong one"
        )
    });
    replica.inner.shared.digests.set_comparison(verdict.equal_index, disputed);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(index: u64, digest: u128) -> StateDigest {
        StateDigest { index, digest, sample: None }
    }

    fn sampled(index: u64, version: u32, hash: u128) -> StateDigest {
        StateDigest { index, digest: 7, sample: Some(Sample { version, hash }) }
    }

    fn judged<const N: usize>(voters: u64, answers: [(u64, Vec<StateDigest>); N]) -> Verdict {
        judge(&(1..=voters).collect(), &BTreeMap::from(answers))
    }

    #[test]
    fn a_replica_that_disagrees_with_a_majority_is_wrong() {
        let right = at(2048, 5);
        let verdict = judged(3, [(1, vec![at(1024, 4), right]), (2, vec![right]), (3, vec![at(1024, 4), at(2048, 6)])]);
        assert_eq!(verdict, Verdict { wrong: BTreeMap::from([(3, right)]), disputed: None, equal_index: 1024 });
        // So is the leader, or a learner.
        let verdict = judged(3, [(1, vec![at(1024, 6)]), (2, vec![at(1024, 5)]), (3, vec![at(1024, 5)])]);
        assert_eq!(verdict.wrong, BTreeMap::from([(1, at(1024, 5))]));
        let verdict = judged(3, [(1, vec![at(1024, 5)]), (2, vec![at(1024, 5)]), (3, vec![]), (4, vec![at(1024, 6)])]);
        assert_eq!(verdict.wrong, BTreeMap::from([(4, at(1024, 5))]));
    }

    #[test]
    fn without_a_majority_no_replica_is_blamed() {
        let both = BTreeSet::from([1, 2]);
        for voters in [2, 3, 4] {
            let verdict = judged(voters, [(1, vec![at(1024, 5)]), (2, vec![at(1024, 6)])]);
            assert_eq!(
                verdict,
                Verdict { wrong: BTreeMap::new(), disputed: Some((1024, both.clone())), equal_index: 0 }
            );
        }
        // Learners do not count for a majority.
        let verdict = judged(2, [(1, vec![at(1024, 5)]), (2, vec![at(1024, 6)]), (3, vec![at(1024, 6)])]);
        assert!(verdict.wrong.is_empty() && verdict.disputed.is_some());
        // Answers for different indexes are not compared.
        assert_eq!(judged(3, [(1, vec![at(1024, 5)]), (2, vec![at(2048, 6)])]), Verdict::default());
    }

    #[test]
    fn only_samples_of_the_newest_version_are_compared() {
        let (right, wrong) = (sampled(1024, 1, 5), sampled(1024, 1, 6));
        let verdict = judged(3, [(1, vec![right]), (2, vec![wrong]), (3, vec![right])]);
        assert_eq!(verdict.wrong, BTreeMap::from([(2, right)]));
        let verdict = judged(3, [(1, vec![right]), (2, vec![sampled(1024, 2, 6)]), (3, vec![at(1024, 7)])]);
        assert_eq!(verdict, Verdict { equal_index: 1024, ..Verdict::default() });
    }
}
