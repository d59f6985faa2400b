//! The last request of this leader that each follower has accepted, and when that request was sent.
//!
//! A follower that accepts a request had not voted in a later term when the request was sent. Reads, health checks and
//! routing depend on that time. openraft's own record is not used, because it credits an answer with the time of the
//! newest request that ends at the same log entry, and the follower may never have received that one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use millstream_node_network::Stamp;
use millstream_node_types::{LeaderId, NodeId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

/// The acknowledgements of the other members.
#[derive(Default)]
pub(crate) struct Acknowledgements {
    /// Increases with each read. Unlike the clock, it also orders events that happen at the same instant.
    round: AtomicU64,
    /// Never held across an await.
    latest: Mutex<BTreeMap<NodeId, Stamp>>,
    changed: Notify,
}

impl Acknowledgements {
    /// The round of a request that is sent now.
    pub(crate) fn round(&self) -> u64 {
        self.round.load(Ordering::SeqCst)
    }

    /// Begins a round and returns its number. Requests that were sent before this call have a lower one.
    pub(crate) fn begin_round(&self) -> u64 {
        self.round.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// Records that a member has accepted a request.
    pub(crate) fn record(&self, member: NodeId, request: Stamp) {
        // Heartbeats and entries use different connections, so their answers overtake each other.
        self.latest().entry(member).and_modify(|latest| *latest = request.max(*latest)).or_insert(request);
        self.changed.notify_waiters();
    }

    /// Waits until a majority of each voter set has accepted a request that `leader` sent in `round` or later.
    pub(crate) async fn confirmed(&self, leader: LeaderId, voter_sets: &[BTreeSet<NodeId>], round: u64) {
        loop {
            // Created before the check, so that no answer is missed in between.
            let changed = self.changed.notified();
            if self.has_majorities(leader, voter_sets, |request| round <= request.round) {
                return;
            }
            changed.await;
        }
    }

    /// Whether a majority of each voter set has accepted a request that `leader` sent within the last `lease`.
    pub(crate) fn has_quorum(&self, leader: LeaderId, voter_sets: &[BTreeSet<NodeId>], lease: Duration) -> bool {
        let now = Instant::now();
        self.has_majorities(leader, voter_sets, |request| now.duration_since(request.sent) < lease)
    }

    /// Whether `member` has accepted a request that `leader` sent within the last `lease`.
    pub(crate) fn answers(&self, leader: LeaderId, member: NodeId, lease: Duration) -> bool {
        self.has_quorum(leader, &[BTreeSet::from([member])], lease)
    }

    /// The leader counts for each set that contains it.
    fn has_majorities(
        &self,
        leader: LeaderId,
        voter_sets: &[BTreeSet<NodeId>],
        is_recent: impl Fn(&Stamp) -> bool,
    ) -> bool {
        let latest = self.latest();
        let counts = |voter: &&NodeId| {
            **voter == leader.node_id
                || latest.get(voter).is_some_and(|request| request.leader == leader && is_recent(request))
        };
        voter_sets.iter().all(|voters| voters.len() < 2 * voters.iter().filter(counts).count())
    }

    fn latest(&self) -> MutexGuard<'_, BTreeMap<NodeId, Stamp>> {
        self.latest.lock()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const LEASE: Duration = Duration::from_secs(1);
    const LEADER: LeaderId = LeaderId { term: 5, node_id: 1 };

    fn send(acknowledgements: &Acknowledgements) -> Stamp {
        Stamp { leader: LEADER, round: acknowledgements.round(), sent: Instant::now() }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_request_sent_after_the_start_of_a_read_confirms_it() {
        let (acknowledgements, voters) = (Acknowledgements::default(), [BTreeSet::from([1, 2, 3])]);
        let before = send(&acknowledgements);
        let round = acknowledgements.begin_round();
        let after = send(&acknowledgements);
        let mut read = Box::pin(acknowledgements.confirmed(LEADER, &voters, round));

        acknowledgements.record(2, before);
        acknowledgements.record(3, Stamp { leader: LeaderId { term: 4, node_id: 1 }, ..after });
        acknowledgements.record(4, after);
        assert_eq!((&mut read).now_or_never(), None, "an earlier request, an earlier term and a learner");

        acknowledgements.record(2, after);
        acknowledgements.record(2, before);
        assert_eq!(read.now_or_never(), Some(()), "a late answer does not replace a newer one");
    }

    #[tokio::test(start_paused = true)]
    async fn a_joint_configuration_needs_a_majority_of_both_sets() {
        let acknowledgements = Acknowledgements::default();
        let voters = [BTreeSet::from([1, 2, 3]), BTreeSet::from([3, 4, 5])];
        for member in [2, 4] {
            acknowledgements.record(member, send(&acknowledgements));
        }
        assert!(!acknowledgements.has_quorum(LEADER, &voters, LEASE), "the leader is not in the second set");
        acknowledgements.record(5, send(&acknowledgements));
        assert!(acknowledgements.has_quorum(LEADER, &voters, LEASE));
    }

    #[tokio::test(start_paused = true)]
    async fn the_lease_begins_when_the_request_is_sent() {
        let (acknowledgements, voters) = (Acknowledgements::default(), [BTreeSet::from([1, 2, 3])]);
        let request = send(&acknowledgements);
        tokio::time::advance(LEASE / 2).await;
        acknowledgements.record(2, request);
        assert!(acknowledgements.has_quorum(LEADER, &voters, LEASE));
        assert_eq!([1, 2, 3].map(|member| acknowledgements.answers(LEADER, member, LEASE)), [true, true, false]);
        tokio::time::advance(LEASE / 2).await;
        assert!(!acknowledgements.has_quorum(LEADER, &voters, LEASE));
        assert!(acknowledgements.has_quorum(LEADER, &[BTreeSet::from([1])], LEASE), "the only voter is a majority");
    }
}
