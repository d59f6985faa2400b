//! Replaces a leader to which members cannot connect, although its own connections to them work.
//!
//! Raft notices nothing then, but those members cannot forward commands. A member serves clients if it and the leader can connect
//! to each other. The leader hands over only to a voter under which more members would serve, so the handovers end unless the
//! network changes again.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_health::LAG_MAX;
use millstream_node_types::NodeId;
use millstream_proto::admin::v1::HealthFacts;
use tokio::time::{Instant, sleep};

use crate::handle::Replica;
use crate::status::{MemberStatus, Status};

/// Time between two checks.
const INTERVAL: Duration = Duration::from_millis(250);
/// How long a better leader must exist before the handover.
const CONFIRMATION: Duration = Duration::from_secs(1);
/// The pause after a handover. It doubles while they follow each other, because each one interrupts writes, even if it fails.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(3_600);

/// Watches the reports of the members while the replica runs.
pub(crate) fn hand_over_when_unreachable(replica: &Replica) {
    replica.spawn_until_stopping(|replica| async move { watch_reports(&replica).await });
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

/// The voter that should lead in place of this node.
fn successor(replica: &Replica) -> Option<NodeId> {
    replica.leader().leads_for()?;
    let me = replica.inner.shared.node_id();
    let mut facts = replica.inner.shared.contact.reach.facts(None);
    if !facts.values().any(|member| member.unreachable_members.contains(&me)) {
        return None;
    }
    let status = replica.status();
    facts.insert(me, replica.health().own_facts(&status));
    let voters = status.members.iter().filter(|member| member.voter).count();
    let serving_now = serving_under(me, &status, &facts).len();
    let rank = |candidate: &MemberStatus| {
        let id = candidate.node_id;
        let serving = serving_under(id, &status, &facts);
        let is_fit = candidate.voter
            && facts.contains_key(&id)
            && !status.nodes_without_room.contains(&id)
            && status.committed_index.saturating_sub(candidate.matched_index?) <= LAG_MAX
            && voters < 2 * serving.iter().filter(|member| member.voter).count();
        (is_fit && serving_now < serving.len()).then_some((serving.len(), candidate.matched_index, id))
    };
    status.members.iter().filter(|member| member.is_connected).filter_map(rank).max().map(|(.., id)| id)
}

/// The members that would serve clients if `leader` led. A member of an earlier version has no facts, and is assumed to reach all.
fn serving_under<'a>(
    leader: NodeId,
    status: &'a Status,
    facts: &BTreeMap<NodeId, HealthFacts>,
) -> Vec<&'a MemberStatus> {
    let reaches = |from, to| from == to || facts.get(&from).is_none_or(|facts| facts.reached_members.contains(&to));
    status.members.iter().filter(|it| reaches(leader, it.node_id) && reaches(it.node_id, leader)).collect()
}
