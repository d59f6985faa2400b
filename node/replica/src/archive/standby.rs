//! A standby follows the archive of another cluster until it is released.
//!
//! To openraft it is a learner without members. This module takes the place of its leader: it passes a base as a snapshot, and
//! the archived entries as committed ones. So checkpoints, restarts and blocking reads work as on any node.
//!
//! Its log has the indexes of the other cluster, and a new cluster must not repeat those. So a release ends with a restart, at which
//! [`promote`] converts the data directory as a restore would.

use std::sync::Arc;
use std::time::Duration;

use millstream_node_archive::{Archive, ArchiveError, Base, Folder, LogName, LogObject, LogReader, Point};
use millstream_node_config::Config;
use millstream_node_storage::{DataDir, StateDir, StoreError};
use millstream_node_types::{LogEntry, LogId, LogPayload, Proposal, SnapshotMeta, StoredMembership, Vote};
use millstream_node_world::World;
use openraft::raft::AppendEntriesRequest;
use tokio::time::Instant;

use super::progress::Subject;
use super::replay::{Replayer, no_base};
use super::source::{Next, Source};
use crate::checkpoint::rows;
use crate::handle::Replica;
use crate::hold::{self, HoldKind};
use crate::locations::Locations;
use crate::snapshot::backup::{Restore, RestoreError, begin_cluster};
use crate::snapshot::incoming;

/// A release waits this long for the next part of the archive, which may have been lost with the cluster.
const CATCH_UP_TIME: Duration = Duration::from_secs(10);
/// Names in one listing.
const LISTED_MAX: usize = 10_000;

/// The result of [`Replica::release`].
#[derive(Debug)]
pub struct Released {
    /// What the node was before.
    pub kind: Option<HoldKind>,
    pub at: Point,
    /// Why a standby may lack the end of the archive.
    pub problem: Option<String>,
}

/// The vote of the imagined leader. No node has the id 0.
fn vote() -> Vote {
    Vote::new_committed(1, 0)
}

fn log_id(index: u64) -> LogId {
    LogId::new(vote().leader_id, index)
}

pub(crate) fn follow_archive(replica: &Replica) {
    replica.spawn_until_stopping(|replica| async move {
        let shared = &replica.inner.shared;
        shared.archive.restart_lag(Instant::now());
        let mut source = Source::new(shared);
        loop {
            let began = Instant::now();
            let result = catch_up(&replica, &mut source).await;
            shared.archive.report_result(Subject::Standby, "the standby cannot follow the archive", &result);
            if result.is_ok() {
                shared.archive.restart_lag(began);
            }
            if let Some(archive) = replica.archive() {
                source.report(&archive).await;
            }
            let is_asked = tokio::time::timeout(source.pause(), shared.archive.list_now.notified()).await.is_ok();
            if is_asked || result.is_err() {
                source.require_listing();
            }
        }
    });
}

/// Applies all that the archive has.
async fn catch_up(replica: &Replica, source: &mut Source<'_>) -> Result<(), ArchiveError> {
    let shared = &replica.inner.shared;
    let options = &shared.config.archive;
    let store = options.source.as_ref().ok_or_else(|| ArchiveError::Invalid("--standby-of is not set".to_owned()))?;
    let archive = match replica.archive() {
        Some(archive) => archive,
        None => Archive::select(store, options.source_cluster.as_deref()).await?,
    };
    loop {
        let has_state = shared.checkpoint().is_some();
        let problem = match if has_state { apply_new(replica, &archive, source).await } else { Err(no_base()) } {
            Err(problem) if !has_state || matches!(problem, ArchiveError::Damaged(_)) => problem,
            result => return result,
        };
        let newest = archive.bases().await?.complete.pop();
        let Some(base) = newest.filter(|base| *shared.applied.borrow() < base.id.point.log_index) else {
            return Err(problem);
        };
        if has_state {
            tracing::error!(%problem, base = %base.id.point, "THE ARCHIVE HAS A GAP: the standby continues from a newer base");
            replica.mark("archive_gap");
        }
        install(replica, &archive, &base).await?;
    }
}

async fn install(replica: &Replica, archive: &Archive, base: &Base) -> Result<(), ArchiveError> {
    let shared = &replica.inner.shared;
    let directory = shared.state_dir.clone();
    let replayer =
        Replayer::new(&shared.world, archive.clone(), directory.clone(), shared.data_dir.state_path(), Arc::new(drop));
    replayer.blocking(move |_| directory.allow_packs().map_err(ArchiveError::local)).await?;
    let replay = replayer.load(base).await?;
    let last_log_id = Some(log_id(base.id.point.log_index));
    let meta = SnapshotMeta { last_log_id, last_membership: StoredMembership::default() };
    let coverage = rows::encode_coverage(last_log_id.as_ref(), &meta.last_membership);
    let directory = shared.state_dir.clone();
    let prepare = move |_: &Replayer| {
        let stored = replay.generation.store.commit(vec![(rows::COVERAGE.to_vec(), Some(coverage))]);
        stored.and_then(|()| directory.prepare(&replay.generation)).map_err(ArchiveError::local)?;
        Ok((replay.generation, replay.state))
    };
    let built = replayer.blocking(prepare).await?;
    let _turn = turn(replica).await;
    incoming::install_built(shared, &replica.inner.raft, vote(), meta, built)
        .await
        .map(drop)
        .map_err(ArchiveError::Local)
}

/// The right to change the state. It is never given after a release.
async fn turn(replica: &Replica) -> tokio::sync::MutexGuard<'_, ()> {
    let hold = &replica.inner.shared.hold;
    let turn = hold.turn.lock().await;
    if *hold.promoted.borrow() {
        drop(turn);
        return std::future::pending().await;
    }
    turn
}

/// Applies the log objects that the heartbeat or a listing names.
async fn apply_new(replica: &Replica, archive: &Archive, source: &mut Source<'_>) -> Result<(), ArchiveError> {
    let shared = &replica.inner.shared;
    loop {
        let applied = *shared.applied.borrow();
        shared.archive.advance(applied);
        if let Next::Read(objects) = source.look(archive, applied).await? {
            return apply_log(replica, LogReader::of(archive.clone(), applied, objects), source).await;
        }
        let mut objects = archive.list::<LogName>(Folder::Log, applied, LISTED_MAX).await?;
        // An archive that was emptied, or a directory that is not mounted, must not look like that of an idle cluster.
        if objects.is_empty() && archive.end().await?.is_none_or(|end| end.log_index != applied) {
            return Err(ArchiveError::Damaged(format!("{} has no log at index {applied}", archive.location())));
        }
        let is_all = objects.len() < LISTED_MAX;
        objects.retain(|(name, _)| applied < name.last);
        apply_log(replica, LogReader::of(archive.clone(), applied, objects), source).await?;
        if is_all {
            return source.note_listed(archive, *shared.applied.borrow());
        }
    }
}

async fn apply_log(replica: &Replica, mut log: LogReader, source: &mut Source<'_>) -> Result<(), ArchiveError> {
    let shared = &replica.inner.shared;
    let mut applied = *shared.applied.borrow();
    while let Some((name, object)) = log.next().await? {
        let object = shared.world.blocking(move || Ok(LogObject::decode(name, &object))).await??;
        let entries = object.entries_from(applied + 1).map(|(index, bytes)| {
            let payload =
                if bytes.is_empty() { LogPayload::Blank } else { LogPayload::Normal(Proposal(bytes.clone())) };
            LogEntry { log_id: log_id(index), payload }
        });
        let request = AppendEntriesRequest {
            vote: vote(),
            prev_log_id: Some(log_id(applied)),
            entries: entries.collect(),
            leader_commit: Some(log_id(name.last)),
        };
        let _turn = turn(replica).await;
        let response = replica.inner.raft.append_entries(request).await.map_err(ArchiveError::local)?;
        if !response.is_success() {
            return Err(ArchiveError::Local(format!("the log has refused the entries after {applied}")));
        }
        applied = *shared.applied.subscribe().wait_for(|it| name.last <= *it).await.map_err(ArchiveError::local)?;
        if applied == name.last && object.digest.is_some_and(|digest| digest != shared.machine().state.digest()) {
            let problem = format!(
                "at log index {applied}, this standby has another digest than the cluster had; start it with an empty data directory"
            );
            shared.failure.stop_node(problem.clone());
            return Err(ArchiveError::Local(problem));
        }
        shared.archive.advance(applied);
        source.note_entries();
    }
    Ok(())
}

impl Replica {
    /// Ends the hold, if there is one. A standby first applies the rest of the archive if it can, and [must restart](Self::promoted).
    pub async fn release(&self) -> Result<Released, ArchiveError> {
        let shared = &self.inner.shared;
        let problem = if shared.hold.is_standby() { self.wait_for_archive().await } else { None };
        let _turn = shared.hold.turn.lock().await;
        let kind = shared.hold.kind();
        let at = {
            let machine = shared.machine();
            Point { log_index: machine.complete_index(), unix_ms: machine.state.unix_ms() }
        };
        let data = shared.data.clone();
        let store = |kind| shared.world.blocking(move || hold::store(&data.world, &data.data_dir, kind));
        match kind {
            None => {}
            Some(HoldKind::Held) => {
                store(None).await?;
                shared.clock.set_stopped(false);
                shared.hold.release();
            }
            Some(_) if at.log_index == 0 => {
                return Err(ArchiveError::Invalid("the standby has no data yet".to_owned()));
            }
            Some(_) => {
                shared.checkpoints.write().await?;
                if shared.checkpoint_index() < at.log_index {
                    return Err(ArchiveError::local("no checkpoint can be written; check the free disk space"));
                }
                store(Some(HoldKind::Promoted)).await?;
                shared.hold.promoted.send_replace(true);
            }
        }
        Ok(Released { kind, at, problem })
    }

    /// Waits while a standby gets closer to the present end of its archive. Returns why it may lack entries.
    async fn wait_for_archive(&self) -> Option<String> {
        let Some(archive) = self.archive() else { return Some("the standby has no archive".to_owned()) };
        let mut applied = self.inner.shared.applied.subscribe();
        let index = *applied.borrow();
        let end = match tokio::time::timeout(CATCH_UP_TIME, archive.log_after(index)).await {
            Ok(Ok(log)) => log.last().map_or(index, |(name, _)| name.last),
            Ok(Err(error)) => return Some(error.to_string()),
            Err(_) => return Some("the object store does not answer".to_owned()),
        };
        self.inner.shared.archive.list_now.notify_one();
        while *applied.borrow_and_update() < end {
            if tokio::time::timeout(CATCH_UP_TIME, applied.changed()).await.is_err() {
                return Some(format!("the archive has entries up to log index {end}"));
            }
        }
        let progress = &self.inner.shared.archive;
        progress.problem_of_source().or_else(|| progress.problem(Subject::Standby))
    }

    /// Resolves when this standby was released. Its next start makes it a cluster.
    pub async fn promoted(&self) {
        // The sender lives as long as `self`.
        let _ = self.inner.shared.hold.promoted.subscribe().wait_for(|promoted| *promoted).await;
    }
}

/// Turns the data directory of a released standby into that of a new cluster. Does nothing to other directories. Blocks on files.
pub async fn promote(world: &World, config: &Config, data_dir: &DataDir) -> Result<(), RestoreError> {
    if hold::load(world, data_dir).map_err(StoreError::Io)? != Some(HoldKind::Promoted) {
        return Ok(());
    }
    let restore = Restore {
        data_dir: config.data_dir.clone(),
        node_id: config.node_id,
        peer_advertise: config.peer_advertise.clone(),
        engine: config.engine,
        segment_bytes: config.log.segment_bytes,
        with_users: true,
        is_held: false,
    };
    let (_directory, store) = StateDir::open(world, &data_dir.state_path(), config.engine)?;
    Locations::new(config).store(world, data_dir).map_err(StoreError::Io)?;
    let restored = begin_cluster(world, data_dir, &*store, &restore, 0).await?;
    tracing::info!(cluster_id = restored.cluster_id, "the standby has become the first node of a new cluster");
    Ok(())
}
