//! The calls of operators that read the archive, and the release of a held node.

pub(crate) mod offload;
pub(crate) mod recover;

use std::time::Duration;

use millstream_node_archive::{Archive, ArchiveError, Content};
use millstream_node_replica::{History, HoldKind, OnProgress, Released, Replayer, Verification};
use millstream_objects::Retries;
use millstream_streams::Key;
use millstream_streams::redis::table;
use tokio::sync::MutexGuard;

use crate::audit::find_record;
use crate::audit::log::{Action, Record};
use crate::{Caller, Denied, Result, Service, Unavailable};

/// How long a call waits for the archive to get the newest commands.
const FLUSH_TIME: Duration = Duration::from_secs(5);

pub(crate) const BEHIND: &str = "the archive lacks the newest commands of the cluster";

/// The right to replay the archive on this node.
pub(crate) struct Replaying<'a> {
    pub(crate) replayer: Replayer,
    /// The archive has the log up to this index, which includes all commands before the call. `None`: it is behind.
    pub(crate) end: Option<u64>,
    _alone: MutexGuard<'a, ()>,
}

/// Refuses a key that a caller may not read.
pub(crate) fn check_readable(caller: &Caller, key: &Key) -> std::result::Result<(), Denied> {
    caller.check(const { table::named("xrange") }, [key.as_bytes()].into_iter())
}

impl Service {
    pub(crate) fn archive(&self) -> Result<Archive> {
        let options = &self.replica.config().archive;
        let problem = match (self.replica.hold(), self.replica.archive()) {
            (Some(HoldKind::Held), _) => "a held node has no archive yet",
            (_, Some(archive)) => return Ok(archive),
            (None, None) if options.store.is_none() => "this node has no archive; start all nodes with --archive",
            // The id of the cluster is not known yet.
            (_, None) => return Err(Unavailable::NotReady.into()),
        };
        Err(ArchiveError::Invalid(problem.to_owned()).into())
    }

    pub(crate) async fn begin_replay(&self, on_progress: OnProgress) -> Result<Replaying<'_>> {
        let archive = self.archive()?.with_retries(Retries::reporting_to(&on_progress));
        let alone = self.replaying.try_lock().map_err(|_| Unavailable::Overloaded { limit: 1 })?;
        // The archive can also be read without a leader.
        self.catch_up(FLUSH_TIME).await;
        let end = self.replica.flush_archive(FLUSH_TIME).await;
        Ok(Replaying { replayer: self.replica.replayer(archive, on_progress).await?, end, _alone: alone })
    }

    /// What can be restored, with the problems that the members have found.
    pub async fn archive_content(&self) -> Result<Content> {
        let mut content = self.archive()?.content().await?;
        content.problems.extend(self.replica.archive_problems());
        Ok(content)
    }

    pub async fn verify_archive(&self, all: bool, on_progress: OnProgress) -> Result<Verification> {
        let replaying = self.begin_replay(on_progress).await?;
        let verification = replaying.replayer.verify(all, replaying.end).await?;
        match replaying.end {
            Some(_) => Ok(verification),
            None => Err(ArchiveError::Damaged(BEHIND.to_owned()).after(verification.window.last).into()),
        }
    }

    /// What was removed from a key since a Unix time in milliseconds, and the audit record of each event.
    pub async fn history(
        &self,
        caller: &Caller,
        key: &Key,
        since_ms: u64,
        on_progress: OnProgress,
    ) -> Result<(History, Vec<Option<Record>>)> {
        check_readable(caller, key)?;
        let replaying = self.begin_replay(on_progress.clone()).await?;
        // Each node uploads its audit records within this time.
        let uploaded = tokio::time::sleep(self.replica.config().archive.interval);
        let mut history = replaying.replayer.history(key, since_ms).await?;
        history.problems.extend(replaying.end.is_none().then(|| BEHIND.to_owned()));
        uploaded.await;
        let archive = self.archive()?.with_retries(Retries::reporting_to(&on_progress));
        let mut records = Vec::new();
        for event in &history.events {
            records.push(find_record(&archive, key, event).await?);
        }
        Ok((history, records))
    }

    pub async fn release(&self, caller: &Caller) -> Result<Released> {
        let released = self.replica.release().await?;
        if let Some(kind) = released.kind {
            self.audit(caller, Action::administrative("cluster|release", kind.name()));
        }
        Ok(released)
    }
}
