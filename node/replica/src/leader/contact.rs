//! Whether this node is in contact with those it needs: a leader with a majority of the voters, a follower with its
//! leader.
//!
//! openraft reports a leader until another is elected, even if that leader has lost the majority or is gone. Such a
//! leader can serve no call. So this node counts as the leader only while a majority has answered it within the lease.
//! Another node counts as the leader only while it sends messages to this node and does not say in
//! them that it has lost the majority.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use millstream_node_types::{LeaderId, LogId, NodeId, TypeConfig};
use millstream_proto::admin::v1::HealthFacts;
use openraft::{Instant as _, RaftMetrics, ServerState};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::reach::Reach;

/// For the log and for the problems of the cluster.
pub(crate) const LOST_ENTRIES: &str =
    "has lost log entries that it had confirmed, as after a start from an old copy of its disk; replace it";

/// The contact of this node with others.
#[derive(Default)]
pub(crate) struct Contact {
    pub(crate) reach: Reach,
    /// This node's last answer to a probe.
    pub(crate) last_answer: Mutex<Vec<HealthFacts>>,
    /// This node has no leader, and cannot expect one from an election.
    is_cut_off: watch::Sender<bool>,
    /// The position among the voters of the one that is asked first to confirm a read.
    pub(crate) first_asked: AtomicUsize,
    /// This node was elected and has lost the majority. Every envelope says so to the others.
    lost_quorum: AtomicBool,
    /// The term in which this node has asked another to take over; 0 if it has not. openraft accepts no proposals from
    /// then on.
    handed_over: AtomicU64,
    /// A task has found that there is no leader, and may now wait for a change.
    no_leader_seen: AtomicBool,
    /// A replication stream to this node has ended.
    replication_ended: Notify,
    /// Never held across an await.
    heard: Mutex<Heard>,
}

/// What this node has heard from others.
#[derive(Default)]
struct Heard {
    /// When each node last sent a request or an answer to this node.
    nodes: BTreeMap<NodeId, Instant>,
    /// When a leader last sent a message to this node.
    leader: Option<Instant>,
    /// This node has [presumed its leader lost](super::loss) since that message.
    is_presumed_lost: bool,
    /// The leader whose lease this node has ended, because it presumed that leader lost. openraft never renews that lease.
    presumed_lost: Option<LeaderId>,
    /// A commit index that a leader has announced, and when. Replaced by a newer one once this node has applied it.
    commit: Option<(u64, Instant)>,
    /// When the last replaced `commit` was announced.
    applied_as_of: Option<Instant>,
    /// Nodes that have lost the majority, by their last message.
    without_quorum: BTreeSet<NodeId>,
    /// The members that have not answered this leader within the lease. Every envelope names them.
    silent: Vec<NodeId>,
    /// The same for other nodes, by their last message.
    silent_for: BTreeMap<NodeId, Vec<NodeId>>,
    /// The members that lacked confirmed entries at this node's last heartbeat.
    with_lost_entries: BTreeSet<NodeId>,
}

impl Heard {
    /// This node has applied all that the leader had committed at the returned time.
    fn current_at(&self, applied: u64) -> Option<Instant> {
        self.commit.filter(|(index, _)| *index <= applied).map(|(_, at)| at).or(self.applied_as_of)
    }
}

/// The members that belong to another cluster: see [`crate::membership::other_clusters`].
#[derive(Default)]
pub(crate) struct OtherClusters {
    members: watch::Sender<BTreeSet<NodeId>>,
    refused_message: Notify,
    called: AtomicBool,
}

impl OtherClusters {
    /// Notes a message from a member of a cluster while this node belongs to none.
    pub(crate) fn note_call(&self) {
        self.called.store(true, Ordering::Relaxed);
    }

    /// Whether there was [such a message](Self::note_call) since the start.
    pub(crate) fn has_called(&self) -> bool {
        self.called.load(Ordering::Relaxed)
    }

    pub(crate) fn members(&self) -> BTreeSet<NodeId> {
        self.members.borrow().clone()
    }

    pub(crate) fn set_members(&self, members: BTreeSet<NodeId>) {
        self.members.send_replace(members);
    }

    /// Notes a refused message that may mean that a member belongs to another cluster.
    pub(crate) fn note_refused_message(&self) {
        self.refused_message.notify_one();
    }

    /// Resolves if [`note_refused_message`](Self::note_refused_message) was called since this last resolved.
    pub(crate) async fn message_refused(&self) {
        self.refused_message.notified().await;
    }
}

/// Whether this node was removed from its cluster.
#[derive(Default)]
pub(crate) struct Removal {
    /// Never becomes false again: ids are not reused.
    known: watch::Sender<bool>,
    /// A leader has sent a message since the last check. The leader that openraft reports does not show that: after a
    /// start it is the one of this node's last vote.
    heard: AtomicBool,
}

impl Removal {
    pub(crate) fn is_known(&self) -> bool {
        *self.known.borrow()
    }

    /// Resolves when the removal is known.
    pub(crate) async fn learn(&self) {
        // The sender is in `self`.
        let _ = self.known.subscribe().wait_for(|known| *known).await;
    }

    pub(crate) fn set_known(&self) {
        self.known.send_replace(true);
    }

    /// Notes a message of a leader.
    pub(crate) fn hear(&self) {
        self.heard.store(true, Ordering::Relaxed);
    }

    /// Whether a leader has sent a message since the last call.
    pub(crate) fn take_heard(&self) -> bool {
        self.heard.swap(false, Ordering::Relaxed)
    }
}

impl Contact {
    /// Notes a message of a leader and the commit that it announces. `applied` is the index that this node has applied.
    pub(crate) fn hear(&self, commit: Option<LogId>, applied: u64) {
        let mut heard = self.heard();
        let now = Instant::now();
        heard.leader = Some(now);
        heard.is_presumed_lost = false;
        if let Some(commit) = commit
            && heard.commit.is_none_or(|(index, _)| index <= applied)
        {
            heard.applied_as_of = heard.current_at(applied);
            heard.commit = Some((commit.index, now));
        }
    }

    /// When a leader last sent a message to this node.
    pub(crate) fn last_heard(&self) -> Option<Instant> {
        self.heard().leader
    }

    pub(crate) fn note_replication_ended(&self) {
        self.replication_ended.notify_one();
    }

    /// Resolves if a replication stream to this node has ended since this last resolved.
    pub(crate) async fn replication_ended(&self) {
        self.replication_ended.notified().await;
    }

    /// Stops following a leader until its next message. Returns false if that was so already.
    pub(crate) fn presume_lost(&self, leader: LeaderId) -> bool {
        let mut heard = self.heard();
        heard.presumed_lost = Some(leader);
        !std::mem::replace(&mut heard.is_presumed_lost, true)
    }

    /// Notes that the leader has given up its lease, for a transfer.
    pub(crate) fn note_transfer(&self) {
        self.heard().presumed_lost = None;
    }

    /// Whether this node has ended the lease of `leader` by mistake, and follows it again.
    pub(crate) fn was_wrongly_presumed_lost(&self, leader: LeaderId, lease: Duration) -> bool {
        let was_presumed_lost = self.heard().presumed_lost == Some(leader);
        was_presumed_lost && self.follows(leader.node_id, lease)
    }

    /// Whether the index `applied` covers all that the leader had committed `lag_max` ago.
    pub(crate) fn is_current(&self, applied: u64, lag_max: Duration) -> bool {
        self.heard().current_at(applied).is_some_and(|at| at.elapsed() < lag_max)
    }

    /// Notes a message of another node, and whether it says that it has lost the majority.
    pub(crate) fn note(&self, node_id: NodeId, lost_quorum: bool) {
        let mut heard = self.heard();
        heard.nodes.insert(node_id, Instant::now());
        match lost_quorum {
            true => heard.without_quorum.insert(node_id),
            false => heard.without_quorum.remove(&node_id),
        };
    }

    /// Whether another node has sent any message within `time`.
    pub(crate) fn hears(&self, node_id: NodeId, time: Duration) -> bool {
        self.heard().nodes.get(&node_id).is_some_and(|at| at.elapsed() < time)
    }

    /// Whether this node can expect a leader that it can use: it hears a majority, can connect to the last leader if that runs,
    /// and no leader fails to connect to it.
    pub(crate) fn expects_leader(&self, metrics: &RaftMetrics<TypeConfig>, lease: Duration) -> bool {
        let is_heard = |id: &&NodeId| **id == metrics.id || self.hears(**id, lease);
        let voter_sets = metrics.membership_config.membership().get_joint_config();
        voter_sets.iter().all(|voters| voters.len() < 2 * voters.iter().filter(is_heard).count())
            && !metrics.current_leader.is_some_and(|leader| self.reach.is_unreachable(leader))
            && !self.reach.is_unreachable_for_leader(metrics.id)
    }

    pub(crate) fn note_no_leader_seen(&self) {
        self.no_leader_seen.store(true, Ordering::Release);
    }

    /// Whether a task has found no leader since the last call.
    pub(crate) fn take_no_leader_seen(&self) -> bool {
        self.no_leader_seen.swap(false, Ordering::Acquire)
    }

    pub(crate) fn set_cut_off(&self, is_cut_off: bool) {
        self.is_cut_off.send_if_modified(|was| std::mem::replace(was, is_cut_off) != is_cut_off);
    }

    pub(crate) fn is_cut_off(&self) -> bool {
        *self.is_cut_off.borrow()
    }

    /// Resolves when this node is cut off, which may be at once.
    pub(crate) async fn cut_off(&self) {
        // The sender is in `self`.
        let _ = self.is_cut_off.subscribe().wait_for(|is_cut_off| *is_cut_off).await;
    }

    /// Notes the members that do not answer another node.
    pub(crate) fn note_silent_members(&self, node_id: NodeId, silent: &[NodeId]) {
        silent.clone_into(self.heard().silent_for.entry(node_id).or_default());
    }

    /// The members that do not answer this node, if it leads.
    pub(crate) fn silent_members(&self) -> Vec<NodeId> {
        self.heard().silent.clone()
    }

    /// The members that do not answer another node, by its last message.
    pub(crate) fn silent_members_of(&self, leader: NodeId) -> Vec<NodeId> {
        self.heard().silent_for.get(&leader).cloned().unwrap_or_default()
    }

    /// Whether this node was elected and has lost the majority since.
    pub(crate) fn has_lost_quorum(&self) -> bool {
        self.lost_quorum.load(Ordering::Relaxed)
    }

    /// Updates [`has_lost_quorum`](Self::has_lost_quorum) and [`silent_members`](Self::silent_members).
    pub(crate) fn observe(&self, metrics: &RaftMetrics<TypeConfig>, lease: Duration) {
        // Until it gets the first answers, a new leader has the majority that elected it.
        let was_acked = metrics.last_quorum_acked.is_some();
        let lost = metrics.state == ServerState::Leader && was_acked && !self.has_quorum(metrics, lease);
        self.lost_quorum.store(lost, Ordering::Relaxed);
        let others = metrics.membership_config.nodes().map(|(id, _)| *id).filter(|id| *id != metrics.id);
        let silent = others.filter(|id| self.answers(metrics, *id, lease) == Some(false)).collect();
        let mut heard = self.heard();
        heard.silent = silent;
        if metrics.state != ServerState::Leader {
            // The next leader sends the entries again.
            heard.with_lost_entries.clear();
        }
    }

    /// Notes that this node has asked another to take over in this term.
    pub(crate) fn hand_over(&self, term: u64) {
        self.handed_over.store(term, Ordering::Relaxed);
    }

    /// Whether this node, which leads by these metrics, has asked another to take over.
    pub(crate) fn is_handing_over(&self, metrics: &RaftMetrics<TypeConfig>) -> bool {
        self.handed_over.load(Ordering::Relaxed) == metrics.current_term
    }

    /// Whether this node, which leads by these metrics, can serve calls.
    pub(crate) fn leads(&self, metrics: &RaftMetrics<TypeConfig>, lease: Duration) -> bool {
        self.has_quorum(metrics, lease) && !self.is_handing_over(metrics)
    }

    /// Whether this node gets messages of a leader, and `leader` can serve calls.
    pub(crate) fn follows(&self, leader: NodeId, lease: Duration) -> bool {
        let heard = self.heard();
        let is_heard = heard.leader.is_some_and(|at| at.elapsed() < lease) && !heard.is_presumed_lost;
        is_heard && !heard.without_quorum.contains(&leader)
    }

    /// Notes whether a member lacks log entries that it has confirmed. Returns true if that is a change.
    pub(crate) fn set_lost_entries(&self, member: NodeId, has_lost_entries: bool) -> bool {
        let mut heard = self.heard();
        if has_lost_entries { heard.with_lost_entries.insert(member) } else { heard.with_lost_entries.remove(&member) }
    }

    pub(crate) fn has_lost_entries(&self, member: NodeId) -> bool {
        self.heard().with_lost_entries.contains(&member)
    }

    /// Whether a member has answered this leader within the lease; `None` if this node does not lead. A member that has lost entries
    /// does not count, because it gets no further ones from this leader.
    pub(crate) fn answers(&self, metrics: &RaftMetrics<TypeConfig>, member: NodeId, lease: Duration) -> Option<bool> {
        let leads = metrics.state == ServerState::Leader;
        let acknowledged = metrics.heartbeat.as_ref().and_then(|times| *times.get(&member)?);
        let is_recent = acknowledged.is_some_and(|sent| sent.into_inner().elapsed() < lease);
        leads.then(|| member == metrics.id || is_recent && !self.has_lost_entries(member))
    }

    /// Whether a majority has answered this leader within the lease. The only voter is a majority by itself.
    fn has_quorum(&self, metrics: &RaftMetrics<TypeConfig>, lease: Duration) -> bool {
        let voter_sets = metrics.membership_config.membership().get_joint_config();
        metrics.last_quorum_acked.is_some_and(|sent| sent.into_inner().elapsed() < lease)
            || voter_sets.iter().all(|voters| voters.iter().eq([&metrics.id]))
    }

    fn heard(&self) -> MutexGuard<'_, Heard> {
        self.heard.lock()
    }
}

#[cfg(test)]
mod tests {
    use millstream_node_types::LeaderId;

    use super::*;

    const LEASE: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_follower_follows_a_leader_that_sends_messages_and_has_a_majority() {
        let contact = Contact::default();
        assert!(!contact.follows(1, LEASE), "there was no message yet");
        contact.hear(None, 0);
        assert!(contact.follows(1, LEASE));
        contact.note(1, true);
        assert!(!contact.follows(1, LEASE), "it has lost the majority");
        assert!(contact.follows(2, LEASE));
        contact.note(1, false);
        assert!(contact.follows(1, LEASE));
        tokio::time::advance(LEASE).await;
        assert!(!contact.follows(1, LEASE), "it sends no messages");
        contact.hear(None, 0);
        assert!(contact.follows(1, LEASE), "it is back");
    }

    #[tokio::test(start_paused = true)]
    async fn a_message_of_the_leader_shows_that_it_is_not_lost() {
        let (contact, leader) = (Contact::default(), LeaderId { term: 1, node_id: 1 });
        contact.hear(None, 0);
        assert!(contact.presume_lost(leader) && !contact.presume_lost(leader));
        assert!(!contact.follows(1, LEASE) && !contact.was_wrongly_presumed_lost(leader, LEASE));
        contact.hear(None, 0);
        assert!(contact.follows(1, LEASE) && contact.was_wrongly_presumed_lost(leader, LEASE));
        assert!(!contact.was_wrongly_presumed_lost(LeaderId { term: 2, node_id: 1 }, LEASE));
        contact.note_transfer();
        assert!(!contact.was_wrongly_presumed_lost(leader, LEASE));
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_is_current_while_it_applies_commits_soon_after_their_announcement() {
        let contact = Contact::default();
        let commit = |index| Some(LogId { leader_id: LeaderId { term: 1, node_id: 1 }, index });
        contact.hear(None, 10);
        assert!(!contact.is_current(10, LEASE), "a new leader does not know the commit index yet");
        contact.hear(commit(1_000), 10);
        assert!(!contact.is_current(999, LEASE));

        tokio::time::advance(2 * LEASE).await;
        contact.hear(commit(2_000), 900);
        assert!(!contact.is_current(1_000, LEASE), "that index was announced long ago");
        contact.hear(commit(2_000), 1_000);
        assert!(contact.is_current(2_000, LEASE));

        contact.hear(commit(2_100), 2_000);
        assert!(contact.is_current(2_000, LEASE), "under load there is always a short lag");
        tokio::time::advance(LEASE).await;
        contact.hear(commit(2_200), 2_000);
        assert!(!contact.is_current(2_000, LEASE), "it has stopped applying");
    }
}
