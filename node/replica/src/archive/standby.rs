//! A standby follows the archive of another cluster until it is released.
//!
//! To openraft it is a learner without members. This module takes the place of its leader: it passes a base as a snapshot, and
//! the archived entries as committed ones. So checkpoints, restarts and blocking reads work as on any node.
//!
//! Its log has the indexes of the other cluster, and a new cluster must not repeat those. So a [release](super::sites) ends with a
//! restart, which converts the data directory as a restore would.

use std::sync::Arc;
use std::time::Duration;

use millstream_node_archive::{Archive, ArchiveError, Base, Folder, LogName, LogObject, LogReader};
use millstream_node_types::{LogEntry, LogId, LogPayload, Proposal, SnapshotMeta, StoredMembership, Vote};
use openraft::raft::AppendEntriesRequest;
use tokio::time::Instant;

use super::progress::Subject;
use super::replay::{Replayer, no_base};
use super::segments::copies;
use super::source::{Next, Source};
use crate::checkpoint::rows;
use crate::handle::Replica;
use crate::snapshot::incoming;

/// Names in one listing.
const LISTED_MAX: usize = 10_000;

/// The vote of the imagined leader. No node has the id 0.
fn vote() -> Vote {
    Vote::new_committed(1, 0)
}

pub(super) fn log_id(index: u64) -> LogId {
    LogId::new(vote().leader_id, index)
}

pub(crate) fn follow_archive(replica: &Replica) {
    copies::keep_copies(replica);
    // Until this node has looked, the cluster may be alive.
    *replica.inner.shared.hold.source_seen.lock() = Some((Instant::now(), Duration::ZERO));
    replica.spawn_until_stopping(|replica| async move {
        let shared = &replica.inner.shared;
        shared.archive.restart_lag(Instant::now());
        let mut source = Source::new(shared);
        while let result @ Err(_) = change_source(&replica).await {
            shared.archive.report_result(Subject::Standby, "the standby cannot follow the archive", &result);
            tokio::time::sleep(2 * shared.config.archive.interval).await;
        }
        loop {
            let began = Instant::now();
            let result = catch_up(&replica, &mut source).await;
            shared.archive.report_result(Subject::Standby, "the standby cannot follow the archive", &result);
            if result.is_ok() {
                shared.archive.restart_lag(began);
            }
            if let Some(archive) = replica.archive() {
                source.report(&archive, &replica.site()).await;
            }
            let is_asked = tokio::time::timeout(source.pause(), shared.archive.list_now.notified()).await.is_ok();
            if is_asked || result.is_err() {
                source.require_listing();
            }
        }
    });
}

/// Loads a base of the cluster that the operator or a switch has named, if the node has the state of another one. The node serves that
/// state meanwhile.
async fn change_source(replica: &Replica) -> Result<(), ArchiveError> {
    let shared = &replica.inner.shared;
    let (Some(store), Some(present)) = (&shared.config.archive.source, replica.archive()) else { return Ok(()) };
    let successor = replica.awaited_successor();
    let named = successor.or_else(|| shared.config.archive.source_cluster.clone());
    let Some(id) = named.filter(|id| id != present.cluster_id()) else { return Ok(()) };
    let archive = Archive::new(store.clone(), &id);
    let applied = *shared.applied.borrow();
    match archive.bases().await?.complete.pop() {
        // The log of a successor begins above those of all earlier clusters.
        Some(base) if applied < base.id.point.log_index => {
            tracing::warn!(from = present.cluster_id(), to = id, "the standby follows another cluster");
            install(replica, &archive, &base).await
        }
        // After a switch and the way back, the flag may still name an earlier cluster.
        Some(_) if shared.hold.record().follows.is_some() => Ok(()),
        _ => Err(ArchiveError::Invalid(format!(
            "{} has no base of the cluster {id} that is newer than the data of this standby; correct or remove --source-cluster, or \
             start with an empty data directory",
            store.location()
        ))),
    }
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
    let _turn = turn(replica, base.id.point.log_index).await;
    incoming::install_built(shared, &replica.inner.raft, vote(), meta, built).await.map_err(ArchiveError::Local)?;
    copies::check_again(replica);
    Ok(())
}

/// Waits for the right to apply the log up to `index`, which a release limits.
async fn turn(replica: &Replica, index: u64) -> tokio::sync::MutexGuard<'_, ()> {
    let hold = &replica.inner.shared.hold;
    let mut record = hold.record.subscribe();
    loop {
        let turn = hold.turn.lock().await;
        if index <= record.borrow_and_update().index_max() && !*hold.restarts.borrow() {
            return turn;
        }
        drop(turn);
        // The sender lives as long as the replica.
        let _ = record.changed().await;
    }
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
        copies::copy_before_applying(replica, &object).await?;
        let _turn = turn(replica, applied + 1).await;
        let last = name.last.min(shared.hold.record.borrow().index_max());
        let entries = object.entries_from(applied + 1).take_while(|(index, _)| *index <= last).map(|(index, bytes)| {
            let payload =
                if bytes.is_empty() { LogPayload::Blank } else { LogPayload::Normal(Proposal(bytes.clone())) };
            LogEntry { log_id: log_id(index), payload }
        });
        let request = AppendEntriesRequest {
            vote: vote(),
            prev_log_id: Some(log_id(applied)),
            entries: entries.collect(),
            leader_commit: Some(log_id(last)),
        };
        let response = replica.inner.raft.append_entries(request).await.map_err(ArchiveError::local)?;
        if response.is_err() {
            return Err(ArchiveError::Local(format!("the log has refused the entries after {applied}")));
        }
        applied = *shared.applied.subscribe().wait_for(|it| last <= *it).await.map_err(ArchiveError::local)?;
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
