//! Keeps a copy of the cluster that runs at other addresses out of the archive, even while the original is down.
//!
//! The [object of each node](super::sharing) has its addresses. A cluster that starts may use the archive if one of its voters is still
//! where its object says. Nodes that move one at a time need not prove that, because the others tell them how far the archive has come.
//! A cluster that has moved as a whole looks like a copy, so an operator must confirm it. Its writes go on meanwhile.

use std::time::Duration;

use millstream_node_archive::{Archive, ArchiveError, Heartbeat, NodeName, NodeObject};

use crate::handle::Archiver;
use crate::ownership::SEE;
use crate::progress::Subject;
use crate::sharing::own_object;

/// The time between two looks while the addresses differ, in intervals of the archive.
const LOOK_INTERVALS: u32 = 5;

/// Returns when this node may write to the archive.
pub(crate) async fn wait_until_known(archiver: &Archiver, archive: &Archive) {
    let (progress, interval) = (&archiver.progress, archiver.config().archive.interval);
    loop {
        let asked = progress.checks_asked();
        let result = earlier_address(archiver, archive).await;
        if archiver.replica.leader().leads_for().is_some() {
            progress.report_result(Subject::Log, "the log cannot be archived", &result);
        }
        let pause = match result {
            Ok(None) => return progress.report(Subject::Copy, None),
            Ok(Some(address)) => {
                let problem = format!(
                    "this cluster archives nothing, because it may be a copy: the archive at {} was written from {address}; if the \
                     cluster has moved, run `millstream cluster accept new-address`, and otherwise {SEE}",
                    archive.location()
                );
                progress.report(Subject::Copy, Some(problem));
                LOOK_INTERVALS * interval
            }
            Err(_) => interval,
        };
        let _ = tokio::time::timeout(pause, asked).await;
    }
}

/// The addresses that a voter has had, if the archive knows no voter at its present ones.
async fn earlier_address(archiver: &Archiver, archive: &Archive) -> Result<Option<String>, ArchiveError> {
    if archiver.progress.index() != 0 {
        return Ok(None);
    }
    let config = archiver.config();
    let status = archiver.replica.status();
    let mut voters = status.members;
    voters.retain(|member| member.voter);
    let mut earlier = None;
    for voter in &voters {
        let Some(stored) = archive.node(voter.node_id).await?.and_then(|node| node.addresses) else { continue };
        let is_same = if voter.node_id == config.node_id {
            // Nobody connects to the peer address of a single node, so it is often the default on each machine.
            stored.peer == config.peer_advertise && (1 < voters.len() || stored.client == config.advertise)
        } else {
            // A copy has the original's addresses among its members too, but finds no leader there.
            status.leader_id.is_some() && stored.peer == voter.peer_address
        };
        if is_same {
            return Ok(None);
        }
        earlier = Some(format!("{} with the peer address {}", stored.client, stored.peer));
    }
    Ok(earlier)
}

impl Archiver {
    /// Gives the archive to this cluster at its present addresses. Returns false if it has not moved.
    pub async fn accept_new_address(&self) -> Result<bool, ArchiveError> {
        let Some(archive) = self.archive() else { return Ok(false) };
        if earlier_address(self, &archive).await?.is_none() {
            return Ok(false);
        }
        let (id, own) = (self.config().node_id, own_object(self));
        if !self.replica.members().voters().contains(&id) {
            return Err(ArchiveError::Invalid(format!("node {id} has no vote; name only a voter in --endpoints")));
        }
        self.check_original_has_stopped(&archive).await?;
        // A shorter window has its own delay.
        let window_ms = archive.node(id).await?.map_or(own.window_ms, |stored| stored.window_ms);
        archive.put_node(NodeName::Node(id), &NodeObject { window_ms, ..own }).await?;
        self.progress.check_all();
        Ok(true)
    }

    /// A copy that took the archive from a running original would leave that cluster's further writes without an archive.
    async fn check_original_has_stopped(&self, archive: &Archive) -> Result<(), ArchiveError> {
        let Some(Heartbeat { writer, .. }) = archive.heartbeat().await? else { return Ok(()) };
        let silence = Duration::from_millis(self.world().clock.wall_ms().saturating_sub(writer.unix_ms));
        let Some(left) = self.config().archive.silence_max().checked_sub(silence) else { return Ok(()) };
        Err(ArchiveError::Invalid(format!(
            "the cluster at {} wrote to the archive {} s ago, and may still run; if this is a copy, give it its own --archive, and if \
             the cluster has moved, repeat this command in {} s",
            writer.address,
            silence.as_secs(),
            left.as_secs() + 1
        )))
    }
}
