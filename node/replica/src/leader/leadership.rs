//! Who leads, as far as this node knows, and why a call that needs the leader failed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_config::Config;
use millstream_node_types::{NodeId, PeerNode, TypeConfig};
use millstream_node_world::spawn;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, ForwardToLeader, RaftError};
use openraft::metrics::RaftServerMetrics;
use tokio::sync::watch;

use crate::outcome::{LeaderHint, Leadership, Unavailable};
use crate::shared::Shared;
use crate::state_machine::Raft;
use crate::subsystems::Subsystems;

/// A node has had no leader for at least this time before it counts as cut off. After a stall, it needs that to read its sockets.
const CUT_OFF_AFTER: Duration = Duration::from_millis(250);
/// The same while this node or its leader is busy, because a large command can delay heartbeats.
const CUT_OFF_AFTER_BUSY: Duration = Duration::from_secs(3);

/// Leadership as waiting calls see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct View {
    pub(crate) leadership: Leadership,
    /// Since when, by the monotonic clock.
    pub(crate) since: Duration,
    pub(crate) ready: bool,
}

/// Who leads now, if that node can serve calls.
pub(crate) fn leadership_of(shared: &Subsystems, raft: &Raft) -> Leadership {
    let receiver = raft.metrics();
    let metrics = receiver.borrow_watched();
    let contact = &shared.contact;
    let lease = shared.config.raft.lease();
    match metrics.current_leader {
        // A standby answers all calls by itself.
        _ if shared.hold.is_standby() => Leadership::Leader { term: metrics.current_term },
        _ if metrics.state == ServerState::Leader => match contact.leads(&metrics, lease) {
            true => Leadership::Leader { term: metrics.current_term },
            false => Leadership::NoLeader,
        },
        Some(node_id) if contact.reach.is_unreachable(node_id) => Leadership::NoLeader,
        Some(node_id) if node_id != shared.node_id() && contact.follows(node_id, lease) => {
            Leadership::Follower { leader: leader_hint(shared, node_id) }
        }
        _ => Leadership::NoLeader,
    }
}

/// The vote, the role and the membership of this node.
pub(crate) type ServerMetrics = watch::Receiver<RaftServerMetrics<TypeConfig>>;

/// Follows openraft's server metrics, but not the time of the leader's last message, which would wake all their readers for each
/// log entry. The channel is closed when Raft has stopped.
pub(crate) fn watch_server(raft: &Raft) -> ServerMetrics {
    let mut all = raft.server_metrics();
    let (sender, server) = watch::channel(all.borrow_and_update().clone());
    spawn(async move {
        while all.changed().await.is_ok() {
            let now = all.borrow_and_update();
            sender.send_if_modified(|known| {
                known.last_leader_contact = now.last_leader_contact;
                let has_changed = *known != *now;
                if has_changed {
                    known.clone_from(&now);
                }
                has_changed
            });
        }
    });
    server
}

/// Follows changes of leadership and of readiness.
pub(crate) fn watch_leadership(
    shared: &Arc<Subsystems>,
    raft: &Raft,
    mut server: ServerMetrics,
    mut ready: watch::Receiver<bool>,
) -> watch::Receiver<View> {
    let shared = Arc::downgrade(shared);
    let raft = raft.clone();
    let (sender, view) = watch::channel(View { leadership: Leadership::NoLeader, since: Duration::ZERO, ready: true });
    spawn(async move {
        let mut metrics = raft.metrics();
        let mut led = false;
        let mut has_changed = false;
        loop {
            let Some(strong) = shared.upgrade() else { return };
            let leads = {
                let now = metrics.borrow_and_update();
                strong.contact.observe(&now, strong.config.raft.lease());
                now.state == ServerState::Leader
            };
            if led && !leads {
                strong.world.probe.mark("leader_stepped_down");
            }
            led = leads;
            let leadership = leadership_of(&strong, &raft);
            let since = strong.world.clock.monotonic();
            // All metrics change with each log entry. That matters only while this node has no contact, and after a change of
            // the server's metrics, which are sent before the others. That contact is lost by the passing of time is
            // noticed with the next heartbeat.
            let is_settled = leadership != Leadership::NoLeader && !has_changed;
            let heartbeat = Duration::from_millis(strong.config.raft.heartbeat_ms);
            // A loss of contact can begin and end between two rounds of this loop. A task that has seen it waits for its end.
            let has_returned = leadership != Leadership::NoLeader && strong.contact.take_no_leader_seen();
            let mut now = View { leadership, since, ready: *ready.borrow_and_update() };
            sender.send_if_modified(|view| {
                if view.leadership == now.leadership {
                    now.since = view.since;
                }
                let changed = *view != now;
                if changed {
                    *view = now;
                }
                changed || has_returned
            });
            let has_waited = {
                let is_busy = strong.busy.is_busy() || strong.busy.is_leader_busy();
                let wait = if is_busy { CUT_OFF_AFTER_BUSY } else { CUT_OFF_AFTER };
                let view = sender.borrow();
                view.leadership == Leadership::NoLeader && wait <= since.saturating_sub(view.since)
            };
            let lease = strong.config.raft.lease();
            strong.contact.set_cut_off(has_waited && !strong.contact.expects_leader(&metrics.borrow_watched(), lease));
            drop(strong);
            tokio::select! {
                biased;
                changed = server.changed() => if changed.is_ok() { has_changed = true } else { break },
                changed = metrics.changed(), if !is_settled => if changed.is_ok() { has_changed = false } else { break },
                () = tokio::time::sleep(heartbeat) => {}
                changed = ready.changed() => if changed.is_err() { return },
            }
        }
        // Raft has ended, and the node will. Until then the channel stays open: a task that waits for changes in a loop
        // would never wait on a closed one, and starve the others.
        sender.send_modify(|view| view.leadership = Leadership::NoLeader);
        while ready.changed().await.is_ok() {
            let ready = *ready.borrow_and_update();
            sender.send_modify(|view| view.ready = ready);
        }
    });
    view
}

/// Whether this node leads and is the only voter.
pub(crate) fn is_alone(raft: &Raft) -> bool {
    let receiver = raft.metrics();
    let metrics = receiver.borrow_watched();
    metrics.state == ServerState::Leader && metrics.membership_config.voter_ids().count() == 1
}

pub(crate) fn leader_hint(shared: &Shared, node_id: NodeId) -> LeaderHint {
    let client_address =
        shared.identities().nodes.get(&node_id).map(|node| node.client_address.clone()).unwrap_or_default();
    LeaderHint { node_id, client_address }
}

/// Where other nodes reach a member.
pub(crate) fn peer_address(raft: &Raft, node_id: NodeId) -> Option<String> {
    raft.metrics().borrow_watched().membership_config.get_node(&node_id).map(|node| node.peer_address.clone())
}

/// The configured first members.
pub(crate) fn initial_members(config: &Config) -> BTreeMap<NodeId, PeerNode> {
    config.initial_members.iter().map(|(id, address)| (*id, PeerNode { peer_address: address.clone() })).collect()
}

pub(crate) fn not_leader(shared: &Shared, forward: &ForwardToLeader<TypeConfig>) -> Unavailable {
    match forward.leader_id {
        Some(node_id) if node_id != shared.node_id() => Unavailable::NotLeader(leader_hint(shared, node_id)),
        _ => Unavailable::NoLeader,
    }
}

/// Why a command was not committed, or may not have been.
pub(crate) fn not_written(shared: &Shared, error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> Unavailable {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => not_leader(shared, &forward),
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))
            if millstream_streams::mutant!(DiscardedMeansNothing) =>
        {
            Unavailable::NoLeader
        }
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => {
            shared.world.probe.mark("log_discarded");
            shared.world.probe.mark("commit_unknown");
            Unavailable::CommitUnknown("another leader took over".into())
        }
        // Neither is an error of a plain write, so nothing is known about the command.
        RaftError::APIError(ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_)) => {
            Unavailable::CommitUnknown(error.to_string())
        }
        RaftError::Fatal(_) => Unavailable::Stopped,
    }
}
