//! The hold of a single node, and the log of a standby.
//!
//! To openraft a standby is a learner without members. The archiver takes the place of its leader: it passes a base as a snapshot, and
//! the archived entries as committed ones. So checkpoints, restarts and blocking reads work as on any node.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use millstream_node_storage::{DataDir, NextGeneration, StateStore, StoreError};
use millstream_node_types::{LogEntry, LogId, LogPayload, Proposal, SnapshotMeta, StoredMembership, Vote};
use millstream_node_world::World;
use millstream_streams::{ClusterHold, Command, State};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;

use crate::checkpoint::rows;
use crate::handle::Standby;
use crate::hold::HoldKind;
use crate::snapshot::backup::{RestoreError, seed_log};
use crate::snapshot::incoming;

/// The vote of the imagined leader. No node has the id 0.
fn vote() -> Vote {
    Vote::new_committed(1, 0)
}

/// The id that an entry has in the log of a standby.
pub fn standby_log_id(index: u64) -> LogId {
    LogId::new(vote().leader_id, index)
}

/// Marks the state in `store` as that of a standby which has applied the log up to `index`. Blocks.
pub fn cover_as_standby(store: &dyn StateStore, index: u64) -> Result<(), StoreError> {
    let coverage = rows::encode_coverage(Some(&standby_log_id(index)), &StoredMembership::default());
    store.commit(vec![(rows::COVERAGE.to_vec(), Some(coverage))])
}

/// Turns the data of a member, whose `store` has the log up to `index`, into that of a standby. It can be repeated after a crash.
pub async fn convert_to_standby(
    world: &World,
    data_dir: &DataDir,
    store: &dyn StateStore,
    segment_bytes: u64,
    index: u64,
) -> Result<(), RestoreError> {
    seed_log(world, data_dir, segment_bytes, standby_log_id(index)).await?;
    Ok(cover_as_standby(store, index)?)
}

impl Standby<'_> {
    /// The hold of this node that is not replicated. With one, its cluster can get no further members.
    pub fn hold_of_node(self) -> Option<HoldKind> {
        self.replica.inner.shared.hold.of_node()
    }

    /// The replicated hold, and its changes.
    pub fn hold_of_cluster(self) -> watch::Receiver<Option<HoldKind>> {
        self.replica.inner.shared.hold.of_cluster.subscribe()
    }

    /// Returns true if the clock stands still, and nothing is archived.
    pub fn is_clock_stopped(self) -> bool {
        self.replica.inner.shared.hold.stops_clock()
    }

    /// Whether this node has yet to learn that its cluster is no empty start beside the archive of an earlier one.
    pub fn awaits_start_check(self) -> bool {
        let shared = &self.replica.inner.shared;
        shared.config.archive.store.is_some()
            && !shared.archive.is_start_checked.load(Ordering::Acquire)
            && !shared.hold.is_standby()
    }

    /// Ends [that wait](Self::awaits_start_check).
    pub fn end_start_check(self) {
        self.replica.inner.shared.archive.is_start_checked.store(true, Ordering::Release);
    }

    /// Sets whether this node knows that another site has replaced its cluster.
    pub fn set_replaced(self, is_replaced: bool) {
        self.replica.inner.shared.archive.is_replaced.store(is_replaced, Ordering::Release);
    }

    /// Returns true while the archiver may be about to hold the cluster.
    pub(crate) fn may_become_held(self) -> bool {
        let is_replaced = self.replica.inner.shared.archive.is_replaced.load(Ordering::Acquire);
        (is_replaced || self.awaits_start_check()) && self.replica.hold().is_none()
    }

    /// Returns true if a command must wait for that decision. An operator must still be able to log in.
    pub(crate) fn delays(self, command: &Command) -> bool {
        if !self.may_become_held() {
            return false;
        }
        match command {
            Command::CreateCluster(_) | Command::FinishUpgrade(_) | Command::ChangeUsers(_) => false,
            _ => command.needs_permission() || !command.passes(&ClusterHold::Restored),
        }
    }

    /// Ends the hold of a node that is no standby, until its next start.
    pub fn release_node(self) {
        let shared = &self.replica.inner.shared;
        shared.hold.release();
        shared.clock.set_stopped(shared.hold.stops_clock());
    }

    /// Whether the standby has a state, from a base or from the cluster that it was.
    pub fn has_state(self) -> bool {
        self.replica.inner.shared.checkpoint().is_some()
    }

    /// Replaces the state by that of a base at `index`, which is [covered](cover_as_standby) and prepared.
    pub async fn install(self, index: u64, built: (NextGeneration, State)) -> Result<(), String> {
        let meta =
            SnapshotMeta { last_log_id: Some(standby_log_id(index)), last_membership: StoredMembership::default() };
        incoming::install_built(&self.replica.inner.shared, &self.replica.inner.raft, vote(), meta, built)
            .await
            .map(drop)
    }

    /// Applies the proposals that follow the index `applied`, and returns the new index. If the state then has another `digest`, the
    /// node stops.
    pub async fn apply(self, applied: u64, proposals: Vec<Bytes>, digest: Option<u128>) -> Result<u64, String> {
        let shared = &self.replica.inner.shared;
        let last = applied + proposals.len() as u64;
        let entries = proposals.into_iter().zip(applied + 1..).map(|(bytes, index)| {
            let payload = if bytes.is_empty() { LogPayload::Blank } else { LogPayload::Normal(Proposal(bytes)) };
            LogEntry { log_id: standby_log_id(index), payload }
        });
        let request = AppendEntriesRequest {
            vote: vote(),
            prev_log_id: Some(standby_log_id(applied)),
            entries: entries.collect(),
            leader_commit: Some(standby_log_id(last)),
        };
        let response = self.replica.inner.raft.append_entries(request).await.map_err(|error| error.to_string())?;
        response.map_err(|_| format!("the log has refused the entries after {applied}"))?;
        let applied =
            *shared.applied.subscribe().wait_for(|it| last <= *it).await.map_err(|error| error.to_string())?;
        if digest.is_some_and(|digest| digest != shared.machine().state.digest()) {
            let problem = format!(
                "at log index {applied}, this standby has another digest than the cluster had; start it with an empty data directory"
            );
            shared.failure.stop_node(problem.clone());
            return Err(problem);
        }
        Ok(applied)
    }

    /// Asks for pre-votes at once, on a node that was a standby. After a failure, the timeout begins the election.
    pub async fn start_election(self) {
        let _ = self.replica.inner.raft.trigger().elect(true).await;
    }
}
