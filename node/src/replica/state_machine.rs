//! The state machine as openraft sees it: applies the log, and uses checkpoints as snapshots.

use std::io;
use std::sync::Arc;

use futures::{Stream, StreamExt};
use millstream_streams::{Applied, ApplyError, Change, Decoded, Reply};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};

use super::checkpoint::blocks::Cached;
use super::integrity::digests;
use super::shared::Machine;
use super::snapshot::install::{self, CheckpointSnapshot, SnapshotData};
use super::snapshot::send;
use super::subsystems::Subsystems;
use crate::types::{LogEntry, LogId, LogPayload, SnapshotMeta, StoredMembership, TypeConfig};

/// Entries applied under one hold of the state's lock: queries wait for at most this many.
const APPLY_CHUNK: usize = 128;

/// This cluster's Raft.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

pub(crate) struct StateMachine(pub(crate) Arc<Subsystems>);

impl StateMachine {
    /// Loads the blocks that group reads and claims need on another thread, because connections and heartbeats need this one.
    async fn read_ahead(&self, proposals: &[Option<Result<Decoded, ApplyError>>]) {
        let proposals = || proposals.iter().flatten().flatten().map(Decoded::proposal);
        let now_ms = proposals().map(|proposal| proposal.at_ms).max().unwrap_or_default();
        let ahead = self.0.machine().state.read_ahead(proposals().map(|proposal| &proposal.command), now_ms);
        let bytes_max = self.0.config.limits.response_bytes_max;
        if ahead.run(&Cached(&self.0.blocks), bytes_max).is_ok() {
            return;
        }
        self.0.world.probe.mark("blocks_read_ahead");
        let blocks = self.0.blocks.clone();
        // A command that needs a block reports it if it cannot be read.
        let _ = Box::pin(self.0.world.blocking(move || Ok(ahead.run(&*blocks, bytes_max)))).await;
    }

    /// Applies one entry; `decoded` is its proposal. With `serve`, a client of this node waits for the result.
    fn apply_entry(
        &self,
        machine: &mut Machine,
        entry: LogEntry,
        decoded: Option<Result<Decoded, ApplyError>>,
        serve: bool,
    ) -> Result<Option<Applied>, ApplyError> {
        let index = entry.log_id.index;
        let term = entry.log_id.leader_id.term;
        debug_assert!(
            machine.last_applied.is_none_or(|last| last.index + 1 == index),
            "entry {index} is applied after entry {}",
            machine.applied_index()
        );
        let probe = &*self.0.world.probe;
        let applied = match entry.payload {
            LogPayload::Blank => {
                probe.applied(index, term, &[], None, false);
                None
            }
            LogPayload::Normal(proposal) => {
                let decoded = decoded.unwrap_or_else(|| Decoded::new(&proposal.0))?;
                let applied = machine.state.apply_decoded(index, decoded, &*self.0.blocks, serve)?;
                probe.applied(index, term, &proposal.0, Some(&applied.outcome), applied.repeated);
                Some(applied)
            }
            LogPayload::Membership(membership) => {
                probe.applied(index, term, &[], None, false);
                machine.membership = StoredMembership::new(Some(entry.log_id), membership);
                None
            }
        };
        machine.last_applied = Some(entry.log_id);
        if index.is_multiple_of(digests::STEP) {
            self.0.digests.record_state(&self.0.data, machine);
        }
        Ok(applied)
    }
}

/// The proposal of an entry, if it has one.
fn decode(entry: &LogEntry) -> Option<Result<Decoded, ApplyError>> {
    match &entry.payload {
        LogPayload::Normal(proposal) => Some(Decoded::new(&proposal.0)),
        LogPayload::Blank | LogPayload::Membership(_) => None,
    }
}

/// Whether a command changed the cluster's id or the records of its nodes.
fn changes_identities(applied: &Applied) -> bool {
    matches!(
        applied.outcome,
        Ok(Reply::ClusterCreated(_) | Reply::NodeRegistered(_) | Reply::RedisAddressRegistered(_))
    )
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = CheckpointBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let machine = self.0.machine();
        Ok((machine.last_applied, machine.membership.clone()))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut chunks = entries.ready_chunks(APPLY_CHUNK);
        let mut is_first = true;
        while let Some(chunk) = chunks.next().await {
            if !std::mem::take(&mut is_first) {
                // Heartbeats and answers must not wait for a long backlog.
                tokio::task::yield_now().await;
            }
            let mut answers = Vec::with_capacity(chunk.len());
            let mut changes: Vec<Change> = Vec::new();
            let mut identities_changed = false;
            // The proposals of this node have passed the throttle, and their clients wait.
            let has_proposals = chunk.iter().flatten().any(|(_, responder)| responder.is_some());
            if !has_proposals && self.0.checkpoints.backpressure.is_full() {
                self.0.world.probe.mark("back_pressure");
                self.0.checkpoints.backpressure.wait().await;
            }
            let decoded: Vec<_> = chunk.iter().map(|item| decode(&item.as_ref().ok()?.0)).collect();
            self.read_ahead(&decoded).await;
            let applied_index = {
                let mut machine = self.0.machine_mut();
                for (item, decoded) in chunk.into_iter().zip(decoded) {
                    let (entry, responder) = item?;
                    let mut applied = self
                        .apply_entry(&mut machine, entry, decoded, responder.is_some())
                        .inspect_err(|error| self.0.failure.apply_failed(error))
                        .map_err(|error| io::Error::other(format!("an entry could not be applied: {error}")))?;
                    if let Some(applied) = &mut applied {
                        changes.append(&mut applied.changes);
                        identities_changed |= changes_identities(applied);
                    }
                    if let Some(responder) = responder {
                        answers.push((responder, applied));
                    }
                }
                self.0.refresh_users(&machine.state);
                self.0.checkpoints.set_dirty(&machine.state);
                let first_ms = machine.state.timers().next().map(|(deadline_ms, _)| deadline_ms);
                self.0.first_deadline_ms.send_if_modified(|known| std::mem::replace(known, first_ms) != first_ms);
                machine.applied_index()
            };
            if identities_changed {
                self.0.refresh_identities();
            }
            // Waiting readers are woken before producers get their answers: once a producer knows that its entry is
            // appended, the readers are being served.
            self.0.watch.notify(&changes);
            self.0.applied.send_replace(applied_index);
            if let [first, .., last] = &mut answers[..]
                && millstream_streams::mutant!(AnswersExchanged)
            {
                std::mem::swap(&mut first.1, &mut last.1);
            }
            for (responder, applied) in answers {
                responder.send(applied);
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, _force: bool) -> Option<Self::SnapshotBuilder> {
        Some(CheckpointBuilder(self.0.clone()))
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        CheckpointBuilder(self.0.clone())
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        install::install(&self.0, &self.0.digests, meta, snapshot).await?;
        self.0.checkpoints.set_dirty(&self.0.machine().state);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<CheckpointSnapshot>> {
        Ok(send::newest(&self.0.data, &self.0.outgoing))
    }
}

/// Builds nothing: the newest synced checkpoint *is* the snapshot.
pub(crate) struct CheckpointBuilder(Arc<Subsystems>);

impl RaftSnapshotBuilder<TypeConfig> for CheckpointBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<CheckpointSnapshot> {
        send::built(&self.0.data, &self.0.outgoing)
            .ok_or_else(|| io::Error::other("no checkpoint has been written yet"))
    }
}
