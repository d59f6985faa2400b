//! Proves that the archive belongs to this leader, before it uploads or deletes anything.
//!
//! A copy of the data directories has the same cluster id, and so the same folder. The store has no lock, but Raft gives a proof. A
//! leader replaces the [`Heartbeat`] of another only after a majority has confirmed it, and names the writer that it replaces. If A
//! finds that B has replaced it, and A is then confirmed in its old term, the two have led in the order A, B, A. That is impossible in
//! one cluster.
//!
//! The leader that came later then [stays out](Ownership::stay_out) for its term, and writes only an object that says so. While that
//! object is renewed, the other leader uploads, but deletes nothing.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::fmt::Display;
use std::time::Duration;

use millstream_node_archive::{Archive, ArchiveError, Folder, Heartbeat, LogName, Uptime, Writer};
use millstream_node_config::ArchiveOptions;
use millstream_streams::mutant;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::progress::Subject;
use super::sharing::longest_window_ms;
use crate::handle::Archiver;
use millstream_node_replica::{Freshness, Leadership};

/// The time between two reads of the heartbeat, in intervals of the archive.
const POLL_INTERVALS: u32 = 2;
/// How long a leader waits for the answer of the one before it, in intervals.
const WAIT_INTERVALS: u32 = 2 * POLL_INTERVALS;
/// A leader is idle after this many intervals without an upload. Failures of the heartbeat are reported after the same time.
const IDLE_INTERVALS: u32 = 10;
/// The time limit for reading and writing the heartbeat.
const ROUND_TIME: Duration = Duration::from_secs(20);
/// The log objects that a heartbeat names.
const NEWEST_MAX: usize = 16;
/// The deletions that follow one proof.
const DELETIONS_MAX: usize = 1_000;

pub(crate) const SEE: &str = "see \"A copy of the cluster\" in docs/operations/archive.md";

/// Why a leader does not continue.
pub(crate) enum Interruption {
    /// It tries again.
    Failed(ArchiveError),
    /// The archive belongs to a copy of this cluster. The text is the evidence.
    Conflict(String),
}

impl From<ArchiveError> for Interruption {
    fn from(error: ArchiveError) -> Self {
        Self::Failed(error)
    }
}

/// The claim of one leader in one term.
pub(crate) struct Ownership<'a> {
    pub(crate) archiver: &'a Archiver,
    pub(crate) archive: &'a Archive,
    pub(crate) term: u64,
    id: u64,
    /// Locked during the requests, so that the heartbeats of this leader are written in order.
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    replaces: Option<u64>,
    uptime: Option<Uptime>,
    /// The last heartbeat that was stored, and when.
    written: Option<(Heartbeat, Instant)>,
    /// When this leader has last stored a heartbeat that replaces another writer.
    claimed: Option<Instant>,
    newest: VecDeque<(LogName, u64)>,
    uploaded: Option<Instant>,
    /// The leader of a copy, and when its object was seen to change.
    conflict: Option<(Writer, Instant)>,
    /// The last leader of a copy that has replaced the heartbeat, and when that was found.
    evidence: Option<(String, Instant)>,
}

impl Known {
    fn sign_of_copy(&self) -> Option<String> {
        let conflict = self.conflict.as_ref().map(|(writer, _)| leader_text(writer));
        conflict.or_else(|| self.evidence.as_ref().map(|(text, _)| text.clone()))
    }
}

fn leader_text(writer: &Writer) -> String {
    format!("its leader has the address {}", writer.address)
}

impl<'a> Ownership<'a> {
    pub(crate) fn new(archiver: &'a Archiver, archive: &'a Archive, term: u64) -> Self {
        Self { archiver, archive, term, id: archiver.random(), known: Mutex::default() }
    }

    fn options(&self) -> &ArchiveOptions {
        &self.archiver.config().archive
    }

    /// Succeeds if a majority confirms, after the call, that this node leads in its term. It has then applied all committed entries.
    pub(crate) async fn confirm(&self) -> Result<(), ArchiveError> {
        let is_confirmed = self.archiver.replica.reads().barrier(Freshness::Linearizable).await.is_ok()
            && self.archiver.replica.time().synchronize().await.is_ok()
            && self.archiver.replica.leader().current() == Leadership::Leader { term: self.term };
        if is_confirmed { Ok(()) } else { Err(ArchiveError::local("no majority confirms the leader")) }
    }

    /// Takes the place of the previous writer. If that may be the leader of another cluster, it gets time to answer.
    pub(crate) async fn acquire(&self) -> Result<(), Interruption> {
        let progress = &self.archiver.progress;
        let mut known = self.known.lock().await;
        loop {
            self.round(&mut known, true).await?;
            // Nodes learn the index from each other. So it is unknown after all of them have started, as those of a copy do.
            let must_wait = known.replaces.is_some() && (progress.index() == 0 || known.conflict.is_some());
            let wait = WAIT_INTERVALS * self.options().interval;
            if !must_wait || known.claimed.is_some_and(|since| wait <= since.elapsed()) {
                break;
            }
            tokio::time::sleep(self.options().interval).await;
        }
        self.round(&mut known, false).await?;
        progress.set_writer(Some(self.id));
        Ok(())
    }

    /// Keeps the heartbeat current. Returns the evidence when the archive belongs to another leader.
    pub(crate) async fn keep(&self) -> String {
        let progress = &self.archiver.progress;
        let mut succeeded = Instant::now();
        loop {
            tokio::time::sleep(POLL_INTERVALS * self.options().interval).await;
            match self.round(&mut *self.known.lock().await, false).await {
                Ok(()) => {
                    succeeded = Instant::now();
                    progress.report(Subject::Heartbeat, None);
                }
                Err(Interruption::Conflict(evidence)) => return evidence,
                Err(_) if succeeded.elapsed() < IDLE_INTERVALS * self.options().interval => {}
                Err(Interruption::Failed(error)) => {
                    progress.report(Subject::Heartbeat, Some(format!("the archive cannot be used: {error}")));
                }
            }
        }
    }

    /// Tells standbys about a new log object, if they rely on that.
    pub(crate) async fn announce(&self, name: LogName, bytes: u64) {
        let mut known = self.known.lock().await;
        if known.newest.len() == NEWEST_MAX {
            known.newest.pop_front();
        }
        known.newest.push_back((name, bytes));
        known.uploaded = Some(Instant::now());
        if known.written.as_ref().is_none_or(|(written, _)| written.newest.is_some()) {
            // `keep` repeats the round, and handles its result.
            let _ = self.round(&mut known, false).await;
        }
    }

    /// Reads the heartbeat, and writes it if that is due.
    async fn round(&self, known: &mut Known, is_waiting: bool) -> Result<(), Interruption> {
        let round = async {
            let stored = self.archive.heartbeat().await?;
            if stored.as_ref().is_none_or(|stored| stored.writer.id != self.id) {
                self.replace(known, stored.as_ref()).await?;
            }
            if known.written.take_if(|(written, _)| Some(&*written) != stored.as_ref()).is_some() {
                // A write has arrived late, the archive was emptied, or a file system was mounted or unmounted.
                self.archiver.progress.check_all();
            }
            Ok(self.write_if_due(known, is_waiting).await?)
        };
        let late = || ArchiveError::Unavailable(format!("no answer within {} s", ROUND_TIME.as_secs()));
        tokio::time::timeout(ROUND_TIME, round).await.map_err(|_| late())?
    }

    /// Prepares to replace the heartbeat of another writer, or to write the first one.
    async fn replace(&self, known: &mut Known, other: Option<&Heartbeat>) -> Result<(), Interruption> {
        self.confirm().await?;
        if let Some(other) = other {
            if other.replaces == Some(self.id) && !mutant!(CopyNotNoticed) {
                if self.archiver.progress.writer().is_none() || !other.is_waiting {
                    return Err(Interruption::Conflict(leader_text(&other.writer)));
                }
                known.evidence = Some((leader_text(&other.writer), Instant::now()));
            }
            (known.replaces, known.claimed) = (Some(other.writer.id), None);
            known.uptime = Some(other.uptime.clone());
        }
        Ok(())
    }

    async fn write_if_due(&self, known: &mut Known, is_waiting: bool) -> Result<(), ArchiveError> {
        let (options, progress) = (self.options(), &self.archiver.progress);
        let is_idle = known.uploaded.is_none_or(|at| IDLE_INTERVALS * options.interval <= at.elapsed());
        let announces = is_idle || self.archive.reads_whole_folder();
        let counts = known.sign_of_copy().is_none();
        // Without an earlier heartbeat, nothing proves that time has passed.
        let uptime = known.uptime.get_or_insert(Uptime::until(0));
        let step_max =
            if counts { 2 * options.heartbeat_interval() + WAIT_INTERVALS * options.interval } else { Duration::ZERO };
        uptime.advance(self.archiver.replica.time().stamp_ms(), step_max.as_millis() as u64);
        let heartbeat = Heartbeat {
            writer: self.writer(),
            replaces: known.replaces,
            is_waiting,
            is_idle,
            is_behind: progress.is_behind(),
            log_index: known.newest.back().map_or(0, |(name, _)| name.last).max(progress.index()),
            newest: announces.then(|| known.newest.iter().copied().collect()),
            uptime: uptime.clone(),
            is_stopped: self.archiver.replica.hold().is_some(),
            overruled: self.archiver.replica.health().overruled_clusters(),
        };
        let content = |it: &Heartbeat| {
            let flags = (it.is_waiting, it.is_idle, it.is_behind, it.is_stopped);
            (flags, it.overruled.len(), it.newest.as_ref().map(|_| it.log_index))
        };
        let interval = options.heartbeat_interval();
        let is_current =
            |(written, at): &(Heartbeat, Instant)| content(written) == content(&heartbeat) && at.elapsed() < interval;
        if !known.written.as_ref().is_some_and(is_current) {
            self.look_for_copy(known).await?;
            self.archive.put_heartbeat(&heartbeat).await?;
            known.written = Some((heartbeat, Instant::now()));
            known.claimed.get_or_insert_with(Instant::now);
        }
        Ok(())
    }

    fn writer(&self) -> Writer {
        Writer {
            id: self.id,
            address: self.archiver.config().advertise.clone(),
            unix_ms: self.archiver.replica.time().unix_us() / 1_000,
        }
    }

    /// Reads the object of a copy, and reports whether there is one.
    async fn look_for_copy(&self, known: &mut Known) -> Result<(), ArchiveError> {
        let (options, progress) = (self.options(), &self.archiver.progress);
        let had_copy = known.sign_of_copy().is_some();
        match (self.archive.conflict().await?, &known.conflict) {
            (Some(writer), Some((before, since))) if writer == *before => {
                if options.silence_max() <= since.elapsed() {
                    self.archive.end_conflict().await?;
                    known.conflict = None;
                }
            }
            (writer, _) => known.conflict = writer.map(|writer| (writer, Instant::now())),
        }
        // The copy needs time to notice the conflict, and to write its object.
        let lasts = options.silence_max() + 2 * options.maintenance_interval();
        known.evidence.take_if(|(_, since)| known.conflict.is_some() || lasts <= since.elapsed());
        let sign = known.sign_of_copy();
        if had_copy && sign.is_none() {
            // The copy may have added to the log before it noticed the conflict.
            progress.request_base();
        }
        let problem = sign.map(|sign| {
            let location = self.archive.location();
            format!("a copy of this cluster also uses the archive at {location} ({sign}), so nothing is deleted there; {SEE}")
        });
        progress.report(Subject::Copy, problem);
        Ok(())
    }

    /// Returns true if the archive shows, at this moment, that this leader writes to it and that no copy needs it.
    pub(crate) async fn is_alone(&self) -> Result<bool, ArchiveError> {
        let is_own = self.archive.heartbeat().await?.is_some_and(|stored| stored.writer.id == self.id);
        let mut known = self.known.lock().await;
        self.look_for_copy(&mut known).await?;
        Ok(is_own && known.sign_of_copy().is_none())
    }

    /// The time of the state's clock up to which no member wants to restore, in milliseconds. `None`: that is unknown.
    pub(crate) async fn window_start_ms(&self) -> Result<Option<u64>, ArchiveError> {
        let Some(window_ms) = longest_window_ms(self.archiver, self.archive).await? else { return Ok(None) };
        Ok(self.known.lock().await.uptime.as_ref().map(|uptime| uptime.window_start_ms(window_ms)))
    }

    /// Deletes objects while this leader [is alone](Self::is_alone). Returns false if some remain for that reason.
    pub(crate) async fn delete(&self, folder: Folder, names: &[impl Display]) -> Result<bool, ArchiveError> {
        for names in names.chunks(DELETIONS_MAX) {
            if !self.is_alone().await? {
                return Ok(false);
            }
            self.archive.delete(folder, names).await?;
        }
        Ok(true)
    }

    /// Leaves the archive to the other cluster, and keeps that from deleting what this one needs.
    pub(crate) async fn stay_out(&self, evidence: &str) -> Infallible {
        let (options, progress) = (self.options(), &self.archiver.progress);
        progress.set_writer(None);
        progress.forget_problems();
        let problem = format!(
            "a copy of this cluster has written to the archive at {} ({evidence}), so this cluster archives nothing; {SEE}",
            self.archive.location()
        );
        progress.report(Subject::Copy, Some(problem));
        loop {
            let is_stored = self.archive.put_conflict(&self.writer()).await.is_ok();
            let pause = if is_stored { options.heartbeat_interval() } else { POLL_INTERVALS * options.interval };
            tokio::time::sleep(pause).await;
        }
    }
}

impl Drop for Ownership<'_> {
    fn drop(&mut self) {
        self.archiver.progress.set_writer(None);
    }
}
