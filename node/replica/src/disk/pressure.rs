//! What a cluster does when disks are nearly full.
//!
//! Each node checks its free space and reports it in the envelope of every message. Once fewer than a majority of
//! the voters have free space, the leader refuses commands that add data. Commands that shrink the state, that
//! consumers need to work off what is there, votes and membership changes use the reserve. A node that is *full*
//! rejects log entries that add data before it writes any of them, so the leader backs off and no write of the node
//! fails. A full leader hands over. All this ends as soon as there is free space again.
//!
//! A short command such as COPY can make a checkpoint write a large value. The leader refuses it if its own disk has no space
//! for that.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_types::NodeId;
use millstream_node_world::spawn;
use millstream_streams::{Command, Growth};
use openraft::async_runtime::WatchReceiver;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::space::Reservation;
use crate::leader::leadership::leadership_of;
use crate::outcome::{Leadership, Unavailable};
use crate::state_machine::Raft;
use crate::subsystems::Subsystems;

/// Time between two checks of the disks.
const INTERVAL: Duration = Duration::from_secs(1);
/// The interval while the free space is near a threshold.
const INTERVAL_NEAR: Duration = Duration::from_millis(100);
/// A command needs no reservation if it makes a checkpoint write less than 1/N of the reserve. The marks cover it.
const UNRESERVED_SHARE: u64 = 1_024;

/// The voters without free space, as far as this node knows.
pub(crate) fn voters_without(shared: &Subsystems, raft: &Raft) -> BTreeSet<NodeId> {
    let mut without = shared.free_space.others_without();
    if shared.free_space.is_short() {
        without.insert(shared.node_id());
    }
    if !without.is_empty() {
        let voters: BTreeSet<NodeId> = raft.metrics().borrow_watched().membership_config.voter_ids().collect();
        without.retain(|id| voters.contains(id) || millstream_streams::mutant!(LearnersCountForRoom));
    }
    without
}

/// Refuses a command that enlarges the state, if this node leads and too few voters have free space. One that enlarges
/// it only by a little is refused only when this node is full.
pub(crate) fn check_growth(shared: &Subsystems, raft: &Raft, growth: Growth) -> Result<(), Unavailable> {
    match growth {
        Growth::None => return Ok(()),
        Growth::Bounded if !shared.free_space.is_full() => return Ok(()),
        Growth::Bounded | Growth::Unbounded => {}
    }
    let without = voters_without(shared, raft);
    if without.is_empty() {
        return Ok(());
    }
    let voters: Vec<NodeId> = raft.metrics().borrow_watched().membership_config.voter_ids().collect();
    // If a voter is down, commits depend on the others. Once those are full, no deletion could be committed.
    let silent = shared.contact.silent_members();
    let down = voters.iter().filter(|id| silent.contains(id) && !without.contains(id)).count();
    let with_space = voters.len().saturating_sub(without.len() + down);
    let enough = voters.len() / 2 < with_space && !shared.free_space.is_full();
    let leads = matches!(leadership_of(shared, raft), Leadership::Leader { .. });
    if enough || !leads { Ok(()) } else { Err(Unavailable::DiskFull { nodes: without.into_iter().collect() }) }
}

/// Reserves disk space for the values that a checkpoint must write again because of a command. Refuses the command if this node
/// leads and has too little.
pub(crate) fn reserve<'a>(
    shared: &'a Subsystems,
    raft: &Raft,
    command: &Command,
) -> Result<Option<Reservation<'a>>, Unavailable> {
    let reserve_bytes = shared.config.log.reserve_bytes;
    if reserve_bytes == 0 {
        return Ok(None);
    }
    let bytes = shared.machine().state.rewritten_bytes(command);
    if bytes <= reserve_bytes / UNRESERVED_SHARE {
        return Ok(None);
    }
    match shared.free_space.reserve(bytes) {
        None if matches!(leadership_of(shared, raft), Leadership::Leader { .. }) => {
            Err(Unavailable::DiskFull { nodes: vec![shared.node_id()] })
        }
        reservation => Ok(reservation),
    }
}

/// Checks the disks while the replica runs, and hands over leadership while this node is full.
pub(crate) fn watch_space(shared: &Arc<Subsystems>, raft: &Raft, mut ready: watch::Receiver<bool>) {
    let shared = shared.clone();
    let raft = raft.clone();
    spawn(async move {
        let mut last_hand_over = Instant::now();
        loop {
            let interval = if shared.free_space.is_near_a_mark() { INTERVAL_NEAR } else { INTERVAL };
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = tokio::time::sleep(interval) => {}
                () = shared.free_space.check_due.notified() => {}
            }
            let (checked, done) = oneshot::channel();
            let checking = shared.clone();
            let job = move || {
                checking.free_space.check(&checking);
                // The receiver is gone if the node has stopped.
                let _ = checked.send(());
            };
            shared.world.spawn.blocking(Box::new(job)).await;
            let _ = done.await;
            if shared.free_space.is_full() && INTERVAL <= last_hand_over.elapsed() {
                last_hand_over = Instant::now();
                hand_over(&shared, &raft).await;
            }
        }
    });
}

/// Hands leadership to the most advanced voter with free space, if this node leads and there is one.
async fn hand_over(shared: &Subsystems, raft: &Raft) {
    let without = voters_without(shared, raft);
    let target = {
        let receiver = raft.metrics();
        let metrics = receiver.borrow_watched();
        let voters: BTreeSet<NodeId> = metrics.membership_config.voter_ids().collect();
        let others = metrics.replication.iter().flatten();
        others
            .filter(|(id, _)| **id != shared.node_id() && voters.contains(id) && !without.contains(id))
            // A node that is down has not reported a lack of space. A transfer to it would also stop deletions.
            .filter(|(id, _)| shared.contact.answers(&metrics, **id, shared.config.raft.lease()) == Some(true))
            .max_by_key(|(_, matched)| matched.as_ref().map_or(0, |id| id.index))
            .map(|(id, _)| *id)
    };
    if let Some(target) = target {
        tracing::warn!(to = target, "the disk is full: handing leadership to a node with free space");
        // Repeated after the next check if it fails.
        let _ = raft.trigger().transfer_leader(target).await;
    }
}
