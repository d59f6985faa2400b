//! Uploads the applied log.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use millstream_node_archive::{Archive, ArchiveError, Folder, LogName, LogObject};
use millstream_streams::{Proposal, State, mutant};
use tokio::time::Instant;

use super::ownership::{Interruption, Ownership};
use super::progress::Subject;
use crate::handle::Archiver;

/// The objects at the end of the archive that are compared with the log, unless one of them has a command.
const COMPARED_MAX: usize = 8;

pub(crate) struct Uploader<'a> {
    /// `None` for the last upload of a node that has stopped.
    ownership: Option<&'a Ownership<'a>>,
    archiver: &'a Archiver,
    archive: &'a Archive,
    /// The first index that the archive lacks. `None` until the archive was listed.
    next: Option<u64>,
    /// The last object that this node has stored.
    last: Option<LogName>,
    /// When the archive was last compared with the log of this node.
    checked: Instant,
}

/// Uploads what a node has applied and the archive lacks, when the node answers nobody any more.
///
/// The other nodes may be stopping too, so this cannot wait for a leader or a majority. It need not: applied entries are equal on all
/// nodes, and objects may overlap. A leader of this cluster must have found before that the archive is its own.
pub(crate) async fn upload_rest(archiver: &Archiver, archive: &Archive) -> Result<(), ArchiveError> {
    let Some(heartbeat) = archive.heartbeat().await? else {
        return Err(ArchiveError::Invalid(format!("no leader writes to {}", archive.location())));
    };
    let was_writer = Some(heartbeat.writer.id) == *archiver.progress.last_writer.lock();
    if !was_writer && archive.conflict().await?.is_some() {
        return Err(ArchiveError::Invalid("a copy of this cluster also uses the archive".to_owned()));
    }
    match Uploader::new(None, archiver, archive).upload_applied().await {
        Ok(()) => Ok(()),
        Err(Interruption::Failed(error)) => Err(error),
        Err(Interruption::Conflict(evidence)) => Err(ArchiveError::Invalid(evidence)),
    }
}

impl<'a> Uploader<'a> {
    fn new(ownership: Option<&'a Ownership<'a>>, archiver: &'a Archiver, archive: &'a Archive) -> Self {
        Self { ownership, archiver, archive, next: None, last: None, checked: Instant::now() }
    }

    /// Waits until the archive belongs to this leader. Fails with the evidence if it belongs to a copy of the cluster.
    pub(crate) async fn start(ownership: &'a Ownership<'a>) -> Result<Self, String> {
        let (archiver, archive) = (ownership.archiver, ownership.archive);
        let mut uploader = Self::new(Some(ownership), archiver, archive);
        loop {
            let result = uploader.next_index().await;
            if uploader.report(result.map(drop))? {
                return Ok(uploader);
            }
            tokio::time::sleep(archiver.config().archive.interval).await;
        }
    }

    /// Uploads the log. Returns the evidence when the archive belongs to a copy of the cluster.
    pub(crate) async fn run(mut self) -> String {
        loop {
            let due = Instant::now() + self.archiver.config().archive.interval;
            let result = self.upload_applied().await;
            if let Err(evidence) = self.report(result) {
                return evidence;
            }
            let _ = tokio::time::timeout_at(due, self.archiver.progress.upload_now.notified()).await;
        }
    }

    /// Returns whether an attempt has succeeded. Fails with the evidence of a conflict.
    fn report(&self, result: Result<(), Interruption>) -> Result<bool, String> {
        let result = match result {
            Ok(()) => Ok(()),
            Err(Interruption::Failed(error)) => Err(error),
            Err(Interruption::Conflict(evidence)) => return Err(evidence),
        };
        self.archiver.progress.report_result(Subject::Log, "the log cannot be archived", &result);
        Ok(result.is_ok())
    }

    async fn upload_applied(&mut self) -> Result<(), Interruption> {
        let archiver = self.archiver;
        let mut next = self.next_index().await?;
        let see = |index, state: &State| (index, state.digest(), state.clock_ms(), state.time_offset());
        let (applied, digest, clock_ms, offset) = archiver.replica.reads().with_complete_state(see);
        let (end, digest) = if mutant!(UncommittedLogArchived) {
            (*archiver.replica.storage().log_indexes().end(), None)
        } else {
            (applied, Some(digest))
        };
        while next <= end {
            let first = next.max(*archiver.replica.storage().log_indexes().start());
            let proposals = self.read(first, end).await?;
            if self.ownership.is_none() && (next < first || proposals.is_empty()) {
                // Another node may still have the entries, so only a leader gives them up.
                return Err(ArchiveError::local(format!("this node no longer has the log at index {next}")).into());
            }
            if proposals.is_empty() {
                self.skip_to(next, first);
                return Ok(());
            }
            let is_last = first + proposals.len() as u64 == end + 1;
            let object = LogObject { first, proposals, digest: digest.filter(|_| is_last) };
            let encode = move || {
                let last = object.proposals.iter().rev().find_map(|bytes| Proposal::decode(bytes).ok());
                Ok(object.encode(offset.to_unix(last.map_or(clock_ms, |proposal| proposal.at_ms))))
            };
            let (name, bytes) = archiver.world().blocking(encode).await.map_err(ArchiveError::local)?;
            let length = bytes.len() as u64;
            if mutant!(FailedUploadCounted) {
                self.next = Some(name.last + 1);
            }
            self.archive.put(Folder::Log, name, bytes).await?;
            if let Some(ownership) = self.ownership {
                ownership.announce(name, length).await;
            }
            self.skip_to(next, first);
            next = name.last + 1;
            (self.next, self.last) = (Some(next), Some(name));
            archiver.progress.advance(name.last);
            archiver.replica.mark("archive_log_uploaded");
            let left = &archiver.progress.bytes_until_base;
            let before = left.try_update(Ordering::Relaxed, Ordering::Relaxed, |it| Some(it.saturating_sub(length)));
            if before.is_ok_and(|before| (1..=length).contains(&before)) {
                archiver.progress.check_now.notify_one();
            }
        }
        Ok(())
    }

    /// Gives up the entries from `next` to before `first`, if there are any, because this node no longer has them.
    fn skip_to(&mut self, next: u64, first: u64) {
        if next < first {
            tracing::error!(
                first = next,
                last = first - 1,
                "THE ARCHIVE HAS A GAP: these log entries were purged before their upload"
            );
            self.archiver.replica.mark("archive_gap");
            self.next = Some(first);
            self.archiver.progress.advance(first - 1);
            self.archiver.progress.check_now.notify_one();
        }
    }

    /// The proposals from `first` to `last`, or as many as fill an object. Empty if the first one is purged.
    async fn read(&self, first: u64, last: u64) -> Result<Vec<Bytes>, ArchiveError> {
        Ok(self.archiver.replica.storage().proposals(first, last, self.archiver.config().archive.object_bytes).await?)
    }

    /// Where the upload continues. At the start of a term and from time to time, this lists the end of the archive.
    async fn next_index(&mut self) -> Result<u64, Interruption> {
        let archiver = self.archiver;
        if let Some(next) = self.next.filter(|_| self.checked.elapsed() < archiver.config().archive.check_interval) {
            return Ok(next);
        }
        // The first base is not older than the state at this moment. The log of a restored cluster begins after that state.
        let applied = archiver.complete_index().max(*archiver.replica.storage().log_indexes().start());
        let known = match archiver.progress.index() {
            0 => self.archive.bases().await?.complete.iter().rev().take(2).next_back().map(|it| it.id.point.log_index),
            index => Some(index),
        };
        let listed = self.archive.list::<LogName>(Folder::Log, known.unwrap_or(0), usize::MAX).await?;
        let newest_first = || listed.iter().rev().map(|(name, _)| *name);
        for name in newest_first().take(COMPARED_MAX) {
            // Two copies can have the entry of a new leader at the same index, and that entry is empty.
            if Some(name) == self.last || self.compare(name).await? {
                break;
            }
        }
        if let (None, Some(ownership)) = (self.next, self.ownership) {
            ownership.acquire().await?;
        }
        let archived = newest_first().next().map(|name| name.last).max(known).filter(|_| !mutant!(NewLeaderSkipsLog));
        let next = *self.next.get_or_insert(archived.map_or(applied, |index| index + 1));
        archiver.progress.advance(archived.unwrap_or(0));
        self.checked = Instant::now();
        Ok(next)
    }

    /// Fails if an object has other entries than the log of this leader, which has all committed ones. Returns whether it has a command.
    async fn compare(&self, name: LogName) -> Result<bool, Interruption> {
        // Damage is no sign of another cluster, and must not stop the uploads.
        let Ok(object) = LogObject::decode(name, &self.archive.get(Folder::Log, name).await?) else { return Ok(false) };
        let first = name.first.max(*self.archiver.replica.storage().log_indexes().start());
        let own = self.read(first, name.last).await?;
        let is_equal = object.entries_from(first).zip(&own).all(|((_, archived), own)| archived == own);
        // A node that has stopped may be behind its leader.
        let may_have_all =
            self.ownership.is_none() || name.last <= *self.archiver.replica.storage().log_indexes().end();
        if is_equal && may_have_all || mutant!(CopyNotNoticed) {
            return Ok(object.proposals.iter().any(|proposal| !proposal.is_empty()));
        }
        // The object may also be that of the next leader of this cluster.
        if let Some(ownership) = self.ownership {
            ownership.confirm().await?;
        }
        Err(Interruption::Conflict(format!("{} is not of this cluster's log", self.archive.path(Folder::Log, name))))
    }
}
