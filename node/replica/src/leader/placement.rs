//! Moves the leadership to a better voter: one under which more members would serve, or else one with `--preferred-leader`.
//!
//! A member serves clients if it and the leader can connect to each other. If only the leader's connections work, Raft notices
//! nothing, but the member cannot forward commands.
//!
//! A preferred voter takes over only if no fewer members would serve under it. So each handover is an improvement, and the handovers end
//! unless the network or a node changes again.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_health::LAG_MAX;
use millstream_node_types::NodeId;
use millstream_proto::admin::v1::HealthFacts;
use tokio::time::{Instant, sleep};

use crate::handle::Replica;
use crate::outcome::Leadership;
use crate::problems::LOCK_WAIT_MAX;
use crate::status::{MemberStatus, Status};

/// Time between two checks.
const INTERVAL: Duration = Duration::from_millis(250);
/// How long a better leader must exist before the handover.
const CONFIRMATION: Duration = Duration::from_secs(1);
/// The pause after a handover. It doubles while they follow each other, because each one interrupts writes, even if it fails.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(3_600);
/// A preferred node that has led for this time counts as reliable again.
const RELIABLE_AFTER: Duration = Duration::from_secs(600);

/// Watches the reports of the members while the replica runs.
pub(crate) fn move_leadership(replica: &Replica) {
    replica.spawn_until_stopping(|replica| async move { watch_reports(&replica).await });
    if !replica.config().preferred_leader {
        replica.spawn_until_stopping(|replica| async move { return_to_preferred(&replica).await });
    }
}

async fn watch_reports(replica: &Replica) {
    let mut pause = PAUSE_MIN;
    let mut quiet_since = Instant::now();
    loop {
        sleep(INTERVAL).await;
        if successor(replica).is_none() {
            continue;
        }
        // The probes notice the beginning or the end of a fault at different times.
        sleep(CONFIRMATION).await;
        let Some(to) = successor(replica) else { continue };
        if pause < quiet_since.elapsed() {
            pause = PAUSE_MIN;
        }
        tracing::warn!(to, "members cannot connect to this leader: it hands over to a node that more of them reach");
        // This node may not learn the result, because the new leader cannot connect to it either.
        if let Err(error) = replica.members().transfer_leader(to).await {
            tracing::info!(to, ?error, "the handover is not confirmed");
        }
        sleep(pause).await;
        pause = (2 * pause).min(PAUSE_MAX);
        quiet_since = Instant::now();
    }
}

/// Hands over to a preferred voter that has been fit for a while. Never returns.
async fn return_to_preferred(replica: &Replica) {
    let mut backoff = Backoff::new();
    let mut fit_since = BTreeMap::new();
    loop {
        sleep(INTERVAL).await;
        let preferred = replica.inner.shared.contact.reach.preferred_leaders();
        match replica.leader().current() {
            Leadership::Follower { leader } if preferred.contains(&leader.node_id) => {
                backoff.preferred_node_leads(leader.node_id)
            }
            Leadership::Follower { leader } => backoff.other_node_leads(leader.node_id),
            Leadership::Leader { .. } => backoff.other_node_leads(replica.config().node_id),
            Leadership::NoLeader => {}
        }
        if !preferred.is_empty() && replica.inner.shared.stays_locked_for(LOCK_WAIT_MAX) {
            // The status would block this thread until a long command has ended.
            continue;
        }
        // A restore or a switch of sites is not interrupted.
        if preferred.is_empty() || replica.hold().is_some() {
            fit_since.clear();
            continue;
        }
        let fit = candidates(replica).into_iter().filter(|it| it.is_preferred && 0 <= it.members_gained);
        fit_since = fit.map(|it| (it.id, fit_since.get(&it.id).copied().unwrap_or_else(Instant::now))).collect();
        let Some((&to, _)) = fit_since.iter().find(|(_, since)| backoff.wait <= since.elapsed()) else { continue };
        tracing::info!(to, "this leader hands over to a preferred node");
        match replica.members().transfer_leader(to).await {
            Ok(_) => backoff.preferred_node_leads(to),
            Err(error) => {
                tracing::info!(to, ?error, "the handover is not confirmed");
                backoff.double();
            }
        }
        fit_since.clear();
    }
}

/// Delays the return to preferred nodes that lose the leadership again and again. Followers count that too, because any of them may
/// lead next.
struct Backoff {
    /// For how long a preferred node must have been fit.
    wait: Duration,
    /// The preferred node that leads, and since when one does.
    leader: Option<(NodeId, Instant)>,
}

impl Backoff {
    fn new() -> Self {
        Self { wait: PAUSE_MIN, leader: None }
    }

    fn preferred_node_leads(&mut self, id: NodeId) {
        self.leader.get_or_insert_with(|| (id, Instant::now())).0 = id;
    }

    fn other_node_leads(&mut self, id: NodeId) {
        // After a lost probe, the same leader is not known as preferred for a moment.
        let Some((_, since)) = self.leader.take_if(|(leader, _)| *leader != id) else { return };
        if since.elapsed() < RELIABLE_AFTER {
            self.double();
        } else {
            self.wait = PAUSE_MIN;
        }
    }

    fn double(&mut self) {
        self.wait = (2 * self.wait).min(PAUSE_MAX);
        tracing::info!(wait_s = self.wait.as_secs(), "a preferred node has failed to lead, so its return is delayed");
    }
}

/// The voter that should lead because members cannot connect to this node.
fn successor(replica: &Replica) -> Option<NodeId> {
    replica.leader().leads_for()?;
    let me = replica.inner.shared.node_id();
    let facts = replica.inner.shared.contact.reach.facts(None);
    if !facts.values().any(|member| member.unreachable_members.contains(&me)) {
        return None;
    }
    candidates(replica).into_iter().filter(|it| 0 < it.members_gained).max().map(|it| it.id)
}

/// A voter that could lead. A better one compares as greater.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    /// How many more members would serve under it than under this node.
    members_gained: i64,
    /// See [`is_preferred`].
    is_preferred: bool,
    matched_index: u64,
    id: NodeId,
}

/// Empty unless this node leads.
fn candidates(replica: &Replica) -> Vec<Candidate> {
    if replica.leader().leads_for().is_none() {
        return Vec::new();
    }
    let status = replica.status();
    let mut facts = replica.inner.shared.contact.reach.facts(None);
    facts.insert(status.node_id, replica.health().own_facts(&status));
    let voters = status.members.iter().filter(|member| member.voter).count();
    let serving_now = serving_under(status.node_id, &status, &facts).len();
    let candidate = |member: &MemberStatus| {
        let id = member.node_id;
        let own_facts = facts.get(&id)?;
        let matched_index = member.matched_index?;
        let serving = serving_under(id, &status, &facts);
        let is_fit = !status.nodes_without_room.contains(&id)
            && status.committed_index.saturating_sub(matched_index) <= LAG_MAX
            && voters < 2 * serving.iter().filter(|member| member.voter).count();
        let members_gained = serving.len() as i64 - serving_now as i64;
        let is_preferred = is_preferred(own_facts);
        is_fit.then_some(Candidate { members_gained, is_preferred, matched_index, id })
    };
    status.members.iter().filter(|member| member.voter && member.is_connected).filter_map(candidate).collect()
}

/// Whether a node has the flag, and writes would wait neither for its disk nor for entries that it has yet to apply.
fn is_preferred(node: &HealthFacts) -> bool {
    node.preferred_leader && !node.slow_disk && node.last_log_index.saturating_sub(node.applied_index) <= LAG_MAX
}

/// The members that would serve clients if `leader` led. A member without facts is assumed to reach all.
fn serving_under<'a>(
    leader: NodeId,
    status: &'a Status,
    facts: &BTreeMap<NodeId, HealthFacts>,
) -> Vec<&'a MemberStatus> {
    let reaches = |from, to| from == to || facts.get(&from).is_none_or(|facts| facts.reached_members.contains(&to));
    status.members.iter().filter(|it| reaches(leader, it.node_id) && reaches(it.node_id, leader)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_preferred_only_when_it_has_applied_its_log() {
        let mut node = HealthFacts::default();
        node.preferred_leader = true;
        node.last_log_index = LAG_MAX + 1;
        assert!(!is_preferred(&node));
        node.applied_index = 1;
        assert!(is_preferred(&node));
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_doubles_while_a_preferred_node_soon_loses_the_leadership() {
        let mut backoff = Backoff::new();
        let mut waits = Vec::new();
        for led_seconds in [1, 599, 1, 1, 1, 1, 1, 1, 1, 1, 600] {
            backoff.preferred_node_leads(1);
            backoff.other_node_leads(1);
            sleep(Duration::from_secs(led_seconds)).await;
            backoff.other_node_leads(2);
            backoff.other_node_leads(3);
            waits.push(backoff.wait.as_secs());
        }
        assert_eq!(waits, [20, 40, 80, 160, 320, 640, 1_280, 2_560, 3_600, 3_600, 10]);
    }
}
