//! What a standby knows about the cluster that it follows: whether that is alive, and whether it has new log objects.
//!
//! Both come from its [`Heartbeat`]. Reading that costs S3's users a twelfth of a listing, and a directory need not be read.

use std::convert::Infallible;
use std::time::Duration;

use millstream_node_archive::{Archive, ArchiveError, Heartbeat, LogName};
use millstream_streams::mutant;
use millstream_text::duration;
use tokio::time::Instant;

use super::progress::Subject;
use super::sites::other::{SEE, is_running};
use super::sites::switch::Site;
use crate::handle::Archiver;

/// A source that is not idle gives a sign of life within this many intervals of the archive.
const BUSY_SILENCE_INTERVALS: u32 = 30;
/// The time between two searches for a successor, in intervals.
const SEARCH_INTERVALS: u32 = 20;

/// What a standby must do to get the new entries.
pub(crate) enum Next {
    /// Read these objects, which may be none.
    Read(Vec<(LogName, u64)>),
    List,
}

pub(crate) struct Source<'a> {
    archiver: &'a Archiver,
    heartbeat: Option<Heartbeat>,
    /// When the last sign of life was found, and how old it was then.
    alive: (Instant, Duration),
    /// The same for a newer cluster that runs at that location.
    successor_alive: Option<(Instant, Duration)>,
    /// When a listing has last shown that this node has all entries. `None`: the next look must list.
    listed: Option<Instant>,
    searched: Option<Instant>,
    /// This process has had all of the archive, so further entries are new.
    has_caught_up: bool,
}

impl<'a> Source<'a> {
    pub(crate) fn new(archiver: &'a Archiver) -> Self {
        let alive = (Instant::now(), Duration::ZERO);
        Self {
            archiver,
            heartbeat: None,
            alive,
            successor_alive: None,
            listed: None,
            searched: None,
            has_caught_up: false,
        }
    }

    /// Reads the heartbeat, for a standby that has the entries up to `applied`.
    pub(crate) async fn look(&mut self, archive: &Archive, applied: u64) -> Result<Next, ArchiveError> {
        let Some(heartbeat) = archive.heartbeat().await? else { return Ok(Next::List) };
        match &self.heartbeat {
            Some(before) if *before == heartbeat => {}
            Some(_) => self.alive = (Instant::now(), Duration::ZERO),
            // A restart must not make an abandoned archive look alive. A wrong clock misleads only until the next heartbeat.
            None => {
                let age_ms = self.archiver.world().clock.wall_ms().saturating_sub(heartbeat.writer.unix_ms);
                self.alive = (Instant::now(), Duration::from_millis(age_ms));
            }
        }
        let unread = heartbeat.newest.clone().and_then(|mut objects| {
            objects.retain(|(name, _)| applied < name.last);
            let end = objects
                .iter()
                .try_fold(applied, |end, (name, _)| name.contains(end.checked_add(1)?).then_some(name.last))?;
            (heartbeat.log_index <= end && end < u64::MAX).then_some(objects)
        });
        self.heartbeat = Some(heartbeat);
        // A leader can fail between a log object and its heartbeat.
        let options = &self.archiver.config().archive;
        let pause = if self.silence().is_some() { SEARCH_INTERVALS * options.interval } else { options.check_interval };
        Ok(unread.filter(|_| self.listed.is_some_and(|at| at.elapsed() < pause)).map_or(Next::List, Next::Read))
    }

    /// Notes that this node has applied a log object.
    pub(crate) fn note_entries(&mut self) {
        if self.has_caught_up {
            self.alive = (Instant::now(), Duration::ZERO);
        }
    }

    /// Notes that a listing had no entries after `applied`. Fails if the heartbeat before it has named some.
    pub(crate) fn note_listed(&mut self, archive: &Archive, applied: u64) -> Result<(), ArchiveError> {
        if self.heartbeat.as_ref().is_some_and(|heartbeat| applied < heartbeat.log_index) {
            return Err(ArchiveError::Damaged(format!("{} lacks the log after index {applied}", archive.location())));
        }
        (self.listed, self.has_caught_up) = (Some(Instant::now()), true);
        Ok(())
    }

    /// Lets the next look list the log, whatever the heartbeat says.
    pub(crate) fn require_listing(&mut self) {
        self.listed = None;
    }

    /// The pause before the next look. It is long if the source is silent, which can last for weeks.
    pub(crate) fn pause(&self) -> Duration {
        let interval = self.archiver.config().archive.interval;
        if self.silence().is_some() { 2 * interval } else { interval / 2 }
    }

    /// The time since the last sign of life, if that is too long.
    fn silence(&self) -> Option<Duration> {
        let options = &self.archiver.config().archive;
        let limit = match &self.heartbeat {
            // The first heartbeat that this node reads may be a minute old also if the source is busy.
            Some(heartbeat) if !heartbeat.is_idle && self.alive.1.is_zero() => {
                BUSY_SILENCE_INTERVALS * options.interval
            }
            _ => options.silence_max(),
        };
        Some(self.alive.0.elapsed() + self.alive.1).filter(|silence| limit < *silence && !mutant!(SilentSourceIgnored))
    }

    /// Reports why the archive may lack what clients have written.
    pub(crate) async fn report(&mut self, archive: &Archive, site: &Site) {
        let (progress, location) = (&self.archiver.progress, archive.location());
        // Before this process has had all of the archive, the rest may have newer writes, or the forced abort of a switch.
        let has_ended = self.has_caught_up && (self.silence().is_some() || site.handed_over().is_some());
        let alive = (!has_ended).then_some(self.alive);
        *self.archiver.source_seen.lock() = alive.or(self.successor_alive);
        let problem = match (self.silence(), &self.heartbeat) {
            (Some(silence), _) => Some(format!(
                "the cluster that this standby follows has given no sign of life at {location} for {}: it is down, was restored, or \
                 has another --archive",
                duration::spaced(silence.as_millis() as u64),
            )),
            (None, Some(Heartbeat { is_behind: true, .. })) => {
                Some("the cluster that this standby follows cannot archive its newest entries".to_owned())
            }
            (None, _) => None,
        };
        progress.report(Subject::Source, problem);
        if let problem @ Some(_) = site.switched_elsewhere() {
            // After a forced abort, the next search ends the report.
            (self.searched, self.successor_alive) = (None, None);
            return progress.report(Subject::Successor, problem);
        }
        // If the store fails, the standby reports that it cannot follow.
        if self.searched.is_none_or(|at| SEARCH_INTERVALS * self.archiver.config().archive.interval <= at.elapsed())
            && let Ok(problem) = self.find_successor(archive).await
        {
            self.searched = Some(Instant::now());
            *self.archiver.source_seen.lock() = alive.or(self.successor_alive);
            progress.report(Subject::Successor, problem);
        }
    }

    /// Describes a cluster at the same location that clients may be using instead of the source, and notes whether it runs.
    async fn find_successor(&mut self, archive: &Archive) -> Result<Option<String>, ArchiveError> {
        let location = archive.location();
        let (applied, state_ms) =
            (self.archiver.applied_index(), self.archiver.replica.with_state(|state| state.unix_ms()));
        let (index, unix_ms) = self.heartbeat.as_ref().map_or((0, state_ms), |it| (it.log_index, it.writer.unix_ms));
        let since_ms = unix_ms.saturating_sub(self.archiver.config().archive.silence_max().as_millis() as u64);
        let newer = archive.newer_clusters(applied.max(index), since_ms).await?;
        // The newest one may be a test that has ended.
        let running = newer.iter().find(|(_, heartbeat)| is_running(self.archiver, heartbeat));
        let now_ms = self.archiver.world().clock.wall_ms();
        self.successor_alive =
            running.map(|(_, it)| (Instant::now(), Duration::from_millis(now_ms.saturating_sub(it.writer.unix_ms))));
        if let Some((successor, _)) = running.or(newer.first()) {
            let id = successor.cluster_id();
            let writes = if running.is_some() { "is alive and writes" } else { "has written" };
            return Ok(Some(format!(
                "the newer cluster {id} {writes} to {location}, and this standby does not follow it; if it is the successor, \
                 restart the standby with --source-cluster {id}"
            )));
        }
        Ok(archive.conflict().await?.and(self.heartbeat.as_ref()).map(|Heartbeat { writer, .. }| {
            format!("two copies of the cluster use {location}, and this standby follows the one at {}", writer.address)
        }))
    }
}

/// Runs on a released standby that has kept its flag, until the future is dropped. If the first site has taken over again, the operator
/// may believe that this node follows it. But the newer cluster may also be a test, so the report must not advise deleting data.
pub(crate) async fn watch_former_source(archiver: &Archiver, cluster_id: &str) -> Infallible {
    let options = &archiver.config().archive;
    let Some(store) = &options.source else { std::future::pending().await };
    let archive = Archive::new(store.clone(), cluster_id);
    loop {
        let applied = archiver.applied_index();
        let since_ms = archiver.world().clock.wall_ms().saturating_sub(options.silence_max().as_millis() as u64);
        // That location may have been lost with its site.
        let newer = archive.newer_cluster(applied, since_ms).await.ok().flatten();
        let newer = newer.filter(|id| !archiver.replica.health().overruled_clusters().contains(id));
        let problem = newer.filter(|_| archiver.replica.hold().is_none()).map(|id| {
            format!(
                "both sites may accept writes: this cluster does not follow the newer cluster {id} at {}. If that one is a test, stop \
                 it and change nothing here; this report ends about 3 minutes later. Otherwise {SEE}",
                archive.location()
            )
        });
        archiver.progress.report(Subject::Successor, problem);
        tokio::time::sleep(options.heartbeat_interval()).await;
    }
}
