//! A standby follows the archive of another cluster until it is released.
//!
//! Its log has the indexes of the other cluster, and a new cluster must not repeat those. So a [release](super::sites) ends with a
//! restart, which converts the data directory as a restore would.

use std::sync::Arc;
use std::time::Duration;

use millstream_node_archive::{Archive, ArchiveError, Base, Folder, LogName, LogObject, LogReader};
use millstream_node_replica::stored::cover_as_standby;
use tokio::time::Instant;

use super::progress::Subject;
use super::replay::{Replayer, no_base};
use super::segments::copies;
use super::source::{Next, Source};
use crate::handle::Archiver;

/// Names in one listing.
const LISTED_MAX: usize = 10_000;

pub(crate) fn follow_archive(archiver: &Archiver) {
    copies::keep_copies(archiver);
    // Until this node has looked, the cluster may be alive.
    *archiver.source_seen.lock() = Some((Instant::now(), Duration::ZERO));
    archiver.spawn_until_stopping(|archiver| async move {
        archiver.progress.restart_lag(Instant::now());
        let mut source = Source::new(&archiver);
        while let result @ Err(_) = change_source(&archiver).await {
            archiver.progress.report_result(Subject::Standby, "the standby cannot follow the archive", &result);
            tokio::time::sleep(2 * archiver.config().archive.interval).await;
        }
        loop {
            let began = Instant::now();
            let result = catch_up(&archiver, &mut source).await;
            archiver.progress.report_result(Subject::Standby, "the standby cannot follow the archive", &result);
            if result.is_ok() {
                archiver.progress.restart_lag(began);
            }
            if let Some(archive) = archiver.archive() {
                source.report(&archive, &archiver.site()).await;
            }
            let is_asked = tokio::time::timeout(source.pause(), archiver.progress.list_now.notified()).await.is_ok();
            if is_asked || result.is_err() {
                source.require_listing();
            }
        }
    });
}

impl Archiver {
    /// Why this node, if it is a standby, may lack entries of its cluster's log. Its other problems say nothing about that.
    pub fn why_standby_is_behind(&self) -> Option<String> {
        if !self.is_standby() {
            return None;
        }
        let progress = &self.progress;
        let problem = progress.problem(Subject::Standby).or_else(|| progress.problem_of_source());
        problem.or_else(|| progress.is_behind().then(|| "the standby is behind".to_owned()))
    }
}

/// Loads a base of the cluster that the operator or a switch has named, if the node has the state of another one. The node serves that
/// state meanwhile.
async fn change_source(archiver: &Archiver) -> Result<(), ArchiveError> {
    let (Some(store), Some(present)) = (&archiver.config().archive.source, archiver.archive()) else { return Ok(()) };
    let successor = archiver.awaited_successor();
    let named = successor.or_else(|| archiver.config().archive.source_cluster.clone());
    let Some(id) = named.filter(|id| id != present.cluster_id()) else { return Ok(()) };
    let archive = Archive::new(store.clone(), &id);
    let applied = archiver.applied_index();
    match archive.bases().await?.complete.pop() {
        // The log of a successor begins above those of all earlier clusters.
        Some(base) if applied < base.id.point.log_index => {
            tracing::warn!(from = present.cluster_id(), to = id, "the standby follows another cluster");
            install(archiver, &archive, &base).await
        }
        // After a switch and the way back, the flag may still name an earlier cluster.
        Some(_) if archiver.record().follows.is_some() => Ok(()),
        _ => Err(ArchiveError::Invalid(format!(
            "{} has no base of the cluster {id} that is newer than the data of this standby; correct or remove --source-cluster, or \
             start with an empty data directory",
            store.location()
        ))),
    }
}

/// Applies all that the archive has.
async fn catch_up(archiver: &Archiver, source: &mut Source<'_>) -> Result<(), ArchiveError> {
    let options = &archiver.config().archive;
    let store = options.source.as_ref().ok_or_else(|| ArchiveError::Invalid("--standby-of is not set".to_owned()))?;
    let archive = match archiver.archive() {
        Some(archive) => archive,
        None => Archive::select(store, options.source_cluster.as_deref()).await?,
    };
    loop {
        let has_state = archiver.replica.standby().has_state();
        let problem = match if has_state { apply_new(archiver, &archive, source).await } else { Err(no_base()) } {
            Err(problem) if !has_state || matches!(problem, ArchiveError::Damaged(_)) => problem,
            result => return result,
        };
        let newest = archive.bases().await?.complete.pop();
        let Some(base) = newest.filter(|base| archiver.applied_index() < base.id.point.log_index) else {
            return Err(problem);
        };
        if has_state {
            tracing::error!(%problem, base = %base.id.point, "THE ARCHIVE HAS A GAP: the standby continues from a newer base");
            archiver.replica.mark("archive_gap");
        }
        install(archiver, &archive, &base).await?;
    }
}

async fn install(archiver: &Archiver, archive: &Archive, base: &Base) -> Result<(), ArchiveError> {
    let directory = archiver.replica.storage().state_dir();
    let replayer = Replayer::new(
        archiver.world(),
        archive.clone(),
        directory,
        archiver.replica.storage().data_dir().state_path(),
        Arc::new(drop),
    );
    let replay = replayer.load(base).await?;
    let (index, directory) = (base.id.point.log_index, archiver.replica.storage().state_dir());
    let prepare = move |_: &Replayer| {
        let stored = cover_as_standby(&*replay.generation.store, index);
        stored.and_then(|()| directory.prepare(&replay.generation)).map_err(ArchiveError::local)?;
        Ok((replay.generation, replay.state))
    };
    let built = replayer.blocking(prepare).await?;
    let _turn = turn(archiver, index).await;
    archiver.replica.standby().install(index, built).await.map_err(ArchiveError::Local)?;
    copies::check_again(archiver);
    Ok(())
}

/// Waits for the right to apply the log up to `index`, which a release limits.
async fn turn(archiver: &Archiver, index: u64) -> tokio::sync::MutexGuard<'_, ()> {
    let mut record = archiver.record.subscribe();
    loop {
        let turn = archiver.turn.lock().await;
        if index <= record.borrow_and_update().index_max() && !*archiver.restarts.borrow() {
            return turn;
        }
        drop(turn);
        // The sender lives as long as the replica.
        let _ = record.changed().await;
    }
}

/// Applies the log objects that the heartbeat or a listing names.
async fn apply_new(archiver: &Archiver, archive: &Archive, source: &mut Source<'_>) -> Result<(), ArchiveError> {
    loop {
        let applied = archiver.applied_index();
        archiver.progress.advance(applied);
        if let Next::Read(objects) = source.look(archive, applied).await? {
            return apply_log(archiver, LogReader::of(archive.clone(), applied, objects), source).await;
        }
        let mut objects = archive.list::<LogName>(Folder::Log, applied, LISTED_MAX).await?;
        // An archive that was emptied, or a directory that is not mounted, must not look like that of an idle cluster.
        if objects.is_empty() && archive.end().await?.is_none_or(|end| end.log_index != applied) {
            return Err(ArchiveError::Damaged(format!("{} has no log at index {applied}", archive.location())));
        }
        let is_all = objects.len() < LISTED_MAX;
        objects.retain(|(name, _)| applied < name.last);
        apply_log(archiver, LogReader::of(archive.clone(), applied, objects), source).await?;
        if is_all {
            return source.note_listed(archive, archiver.applied_index());
        }
    }
}

async fn apply_log(archiver: &Archiver, mut log: LogReader, source: &mut Source<'_>) -> Result<(), ArchiveError> {
    let mut applied = archiver.applied_index();
    while let Some((name, object)) = log.next().await? {
        let object = archiver.world().blocking(move || Ok(LogObject::decode(name, &object))).await??;
        copies::copy_before_applying(archiver, &object).await?;
        let _turn = turn(archiver, applied + 1).await;
        let last = name.last.min(archiver.record.borrow().index_max());
        let proposals =
            object.entries_from(applied + 1).take_while(|(index, _)| *index <= last).map(|(_, it)| it.clone());
        let digest = object.digest.filter(|_| last == name.last);
        applied = archiver
            .replica
            .standby()
            .apply(applied, proposals.collect(), digest)
            .await
            .map_err(ArchiveError::Local)?;
        archiver.progress.advance(applied);
        source.note_entries();
    }
    Ok(())
}
