//! The state machine as openraft sees it: applies the log, and uses checkpoints as snapshots.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use millstream_node_access::Users;
use millstream_node_storage::LogStore;
use millstream_node_types::{LogEntry, LogId, LogPayload, SnapshotMeta, StoredMembership, TypeConfig};
use millstream_node_world::spawn;
use millstream_streams::{Applied, ApplyError, Change, Parts, Reply};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use tokio::time::Instant;

use super::checkpoint::blocks::Cached;
use super::integrity::digests;
use super::prepare::Prepared;
use super::shared::Machine;
use super::snapshot::install::{self, CheckpointSnapshot, SnapshotData};
use super::snapshot::send;
use super::subsystems::Subsystems;

/// Entries applied under one hold of the state's lock: queries wait for at most this many.
const APPLY_CHUNK: usize = 128;
/// A chunk has at most this many bytes, or one entry. Decoded commands and their results take many times as much memory, and
/// backpressure acts only between chunks.
const APPLY_BYTES: usize = 1 << 20;
/// The lock is released sooner if the entries have taken this long, and other tasks get their turn.
const APPLY_TIME: Duration = Duration::from_millis(5);

/// Entries that are ready to be applied, in their order.
type Entries = std::vec::IntoIter<(EntryResponder<TypeConfig>, Prepared)>;

/// This cluster's Raft.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

pub(crate) struct StateMachine {
    shared: Arc<Subsystems>,
    /// A handle of its own, which remembers its place in the files.
    log: LogStore,
    /// The parts of the large command at the end of the applied log.
    parts: Parts,
}

impl StateMachine {
    pub(crate) fn new(shared: Arc<Subsystems>) -> Self {
        Self { log: shared.log.clone(), shared, parts: Parts::default() }
    }

    /// Reads the first entries of `unread` from the log, and removes them from it. openraft passes them without their proposals, because
    /// it would keep too many in memory. It purges no entry before that entry is applied.
    async fn read_chunk(
        &mut self,
        unread: &mut VecDeque<EntryResponder<TypeConfig>>,
    ) -> io::Result<Vec<EntryResponder<TypeConfig>>> {
        let first = unread.front().map_or(0, |(entry, _)| entry.log_id.index);
        let entries = self.log.portion(first..first + unread.len() as u64, APPLY_BYTES).await?;
        let announced = unread.drain(..entries.len());
        let complete = |(entry, (expected, responder)): (LogEntry, EntryResponder<TypeConfig>)| {
            if entry.log_id != expected.log_id {
                return Err(io::Error::other(format!("the log has lost the committed entry {}", expected.log_id)));
            }
            Ok((entry, responder))
        };
        entries.into_iter().zip(announced).map(complete).collect()
    }

    /// Loads the blocks that the commands need on another thread, because connections and heartbeats need this one.
    async fn read_ahead(&self, entries: &[Prepared]) {
        let proposals = || {
            entries.iter().filter_map(|entry| match entry {
                Prepared::Command(_, decoded) => Some(decoded.proposal()),
                _ => None,
            })
        };
        let now_ms = proposals().map(|proposal| proposal.at_ms).max().unwrap_or_default();
        let ahead = self.shared.machine().state.read_ahead(proposals().map(|proposal| &proposal.command), now_ms);
        let bytes_max = self.shared.config.limits.response_bytes_max;
        if ahead.run(&Cached(&self.shared.blocks), bytes_max).is_ok() {
            return;
        }
        self.shared.world.probe.mark("blocks_read_ahead");
        let blocks = self.shared.blocks.clone();
        // A command that needs a block reports it if it cannot be read.
        let _ = Box::pin(self.shared.world.blocking(move || Ok(ahead.run(&*blocks, bytes_max)))).await;
    }

    /// Applies one entry. With `has_client`, a client of this node waits for the result.
    fn apply_entry(
        &self,
        machine: &mut Machine,
        entry: LogEntry,
        prepared: Prepared,
        has_client: bool,
    ) -> Result<Option<Applied>, ApplyError> {
        let index = entry.log_id.index;
        let term = entry.log_id.leader_id.term;
        debug_assert!(
            machine.last_applied.is_none_or(|last| last.index + 1 == index),
            "entry {index} is applied after entry {}",
            machine.applied_index()
        );
        let report = |proposal: &[u8], applied: Option<&Applied>| {
            if let Some(probe) = &self.shared.probe {
                probe.applied(
                    index,
                    term,
                    proposal,
                    applied.map(|it| &it.outcome),
                    applied.is_some_and(|it| it.repeated),
                );
            }
        };
        if !matches!(prepared, Prepared::Part) || millstream_streams::mutant!(CheckpointWithinParts) {
            machine.last_complete = Some(entry.log_id);
        }
        let guards = match &prepared {
            Prepared::Command(_, decoded) => self.shared.watch.guards().affected_by(&decoded.proposal().command),
            Prepared::Applied(..) => self.shared.watch.guards().all(),
            Prepared::Failed(_) | Prepared::Nothing | Prepared::Part => Vec::new(),
        };
        // The command may revert a change that no command has named, such as a new stream of dead letters.
        for guard in &guards {
            guard.check(&machine.state);
        }
        let applied = match prepared {
            Prepared::Command(proposal, decoded) => {
                let applied = machine.state.apply_decoded(index, decoded, &*self.shared.blocks, has_client)?;
                report(&proposal, Some(&applied));
                Some(applied)
            }
            Prepared::Applied(proposal, done) => {
                let (clone, applied) = *done;
                let previous = machine.state.replace(clone);
                // Freeing what the command has replaced can take as long as the command.
                spawn(self.shared.world.spawn.blocking(Box::new(move || drop(previous))));
                report(&proposal, Some(&applied));
                Some(applied)
            }
            Prepared::Failed(error) => return Err(error),
            Prepared::Nothing | Prepared::Part => {
                report(&[], None);
                None
            }
        };
        for guard in &guards {
            guard.check(&machine.state);
        }
        let payload = if let LogPayload::Normal(proposal) = &entry.payload { &proposal.0[..] } else { &[] };
        self.shared.world.probe.applied_payload(index, term, payload);
        if let LogPayload::Membership(membership) = entry.payload {
            machine.membership = StoredMembership::new(Some(entry.log_id), membership);
        }
        machine.last_applied = Some(entry.log_id);
        if index.is_multiple_of(digests::STEP) {
            self.shared.digests.record_state(&self.shared.data, machine);
        }
        Ok(applied)
    }

    /// The positions of the entries that must be applied on another thread, as far as the state before them tells.
    fn heavy_positions(&self, entries: &[Prepared]) -> Vec<usize> {
        let state = &self.shared.machine().state;
        (0..).zip(entries).filter(|(_, entry)| entry.is_heavy(&self.shared, state)).map(|(at, _)| at).collect()
    }

    /// Applies entries on this thread, and lets other tasks run in between.
    async fn apply_here(&self, entries: Vec<(EntryResponder<TypeConfig>, Prepared)>) -> io::Result<()> {
        let mut entries = entries.into_iter();
        while 0 < entries.len() {
            self.apply_and_answer(&mut entries)?;
            if 0 < entries.len() {
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    /// Applies the first entries under one hold of the state's lock, wakes waiting readers, and answers the clients.
    fn apply_and_answer(&self, entries: &mut Entries) -> io::Result<()> {
        let started = Instant::now();
        let end = started + APPLY_TIME;
        let mut answers = Vec::with_capacity(entries.len());
        let mut changes: Vec<Change> = Vec::new();
        let mut identities_changed = false;
        let applied_index = {
            let mut machine = self.shared.machine_mut();
            let mut now = started;
            for ((entry, responder), prepared) in entries {
                let mut applied = self
                    .apply_entry(&mut machine, entry, prepared, responder.is_some())
                    .inspect_err(|error| self.shared.failure.apply_failed(error))
                    .map_err(|error| io::Error::other(format!("an entry could not be applied: {error}")))?;
                // After each entry, because a user that is disabled and enabled again has lost its logins.
                self.shared.refresh_users(&machine.state, |previous| Users::of(&machine.state, Some(previous)));
                let before = std::mem::replace(&mut now, Instant::now());
                if let Some(applied) = &mut applied {
                    if responder.is_some() {
                        applied.work_time += now - before;
                    }
                    changes.append(&mut applied.changes);
                    identities_changed |= changes_identities(applied);
                    // Under the lock, so before a checkpoint can take the deletion of those entries.
                    if let Some(stored) = &mut applied.stored {
                        stored.hold = Some(Arc::new(self.shared.checkpoints.pins.begin_reply()));
                    }
                }
                if let Some(responder) = responder {
                    answers.push((responder, applied));
                }
                if end <= now {
                    break;
                }
            }
            self.shared.refresh_settings(&machine.state);
            self.shared.checkpoints.set_dirty(&machine.state);
            self.shared.checkpoints.note_applying(now - started);
            let first_ms = machine.state.timers().next().map(|(deadline_ms, _)| deadline_ms);
            self.shared.first_deadline_ms.send_if_modified(|known| std::mem::replace(known, first_ms) != first_ms);
            machine.applied_index()
        };
        if identities_changed {
            self.shared.refresh_identities();
        }
        // Waiting readers are woken before producers get their answers: once a producer knows that its entry is
        // appended, the readers are being served.
        self.shared.watch.notify(&changes);
        self.shared.applied.send_replace(applied_index);
        if let [first, .., last] = &mut answers[..]
            && millstream_streams::mutant!(AnswersExchanged)
        {
            std::mem::swap(&mut first.1, &mut last.1);
        }
        for (responder, applied) in answers {
            responder.send(applied);
        }
        Ok(())
    }
}

/// Whether a command changed the cluster's id or the records of its nodes.
fn changes_identities(applied: &Applied) -> bool {
    matches!(
        applied.outcome,
        Ok(Reply::ClusterCreated(_)
            | Reply::ClusterIdSet(_)
            | Reply::NodeRegistered(_)
            | Reply::RedisAddressRegistered(_))
    )
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = CheckpointBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let machine = self.shared.machine();
        Ok((machine.last_applied, machine.membership.clone()))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut announced = entries.ready_chunks(APPLY_CHUNK);
        let mut unread = VecDeque::new();
        let mut is_first = true;
        loop {
            if unread.is_empty() {
                let Some(next) = announced.next().await else { break };
                unread = next.into_iter().collect::<io::Result<_>>()?;
            }
            let chunk = self.read_chunk(&mut unread).await?;
            if !is_first {
                // Heartbeats and answers must not wait for a long backlog.
                tokio::task::yield_now().await;
            }
            is_first = false;
            // The proposals of this node have passed the throttle, and their clients wait.
            let has_proposals = chunk.iter().any(|(_, responder)| responder.is_some());
            if !has_proposals && self.shared.checkpoints.backpressure.is_full() {
                self.shared.world.probe.mark("back_pressure");
                let waiting = self.shared.checkpoints.backpressure.wait();
                if self.shared.checkpoints.lacks_large_command() {
                    Box::pin(self.shared.busy.during(waiting)).await;
                } else {
                    waiting.await;
                }
            }
            let mut prepared = Vec::with_capacity(chunk.len());
            for (entry, _) in &chunk {
                prepared.push(Prepared::new(&self.shared, &mut self.parts, entry).await?);
            }
            let started = Instant::now();
            self.read_ahead(&prepared).await;
            self.shared.checkpoints.note_applying(started.elapsed());
            let mut light = Vec::with_capacity(chunk.len());
            let heavy = self.heavy_positions(&prepared);
            for (at, ((entry, responder), prepared)) in chunk.into_iter().zip(prepared).enumerate() {
                if !heavy.contains(&at) {
                    light.push(((entry, responder), prepared));
                    continue;
                }
                self.apply_here(std::mem::take(&mut light)).await?;
                let _changes = self.shared.state_changes.lock().await;
                let applying = prepared.applied_to_clone(&self.shared, entry.log_id.index, responder.is_some());
                let started = Instant::now();
                let applied = Box::pin(applying).await?;
                self.shared.checkpoints.note_applying(started.elapsed());
                // It may have many changes and messages for the clients of this node.
                let machine = Self::new(self.shared.clone());
                let mut entries = vec![((entry, responder), applied)].into_iter();
                Box::pin(self.shared.world.blocking(move || machine.apply_and_answer(&mut entries))).await?;
            }
            self.apply_here(light).await?;
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, _force: bool) -> Option<Self::SnapshotBuilder> {
        Some(CheckpointBuilder(self.shared.clone()))
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        CheckpointBuilder(self.shared.clone())
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        install::install(&self.shared, &self.shared.digests, &self.shared.finalization, meta, snapshot).await?;
        self.shared.checkpoints.set_dirty(&self.shared.machine().state);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<CheckpointSnapshot>> {
        Ok(send::newest(&self.shared.data, &self.shared.outgoing))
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
