//! The calls of operators that read the archive, and the release of a held node.

mod history;
mod import;
mod offload;
pub(crate) mod recover;
mod room;
pub(crate) mod sites;
pub(crate) mod undo;

use std::time::Duration;

use millstream_node_archive::{Archive, ArchiveError, Content};
use millstream_node_archiver::{OnProgress, Replayer, Verification};
use millstream_node_replica::HoldKind;
use millstream_node_service::NO_ARCHIVE;
use millstream_objects::Retries;
use millstream_streams::Key;
use millstream_streams::redis::table;
use tokio::sync::MutexGuard;

use crate::{Admin, Caller, Denied, Result, Unavailable};

/// How long a call waits for the archive to get the newest commands.
const FLUSH_TIME: Duration = Duration::from_secs(5);

pub(crate) const BEHIND: &str = "the archive lacks the newest commands of the cluster";

/// An archive at one of the locations in the node's flags. The default is the present one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Source {
    pub location: Option<String>,
    pub cluster_id: Option<String>,
}

/// The right to replay the archive on this node.
pub(crate) struct Replaying<'a> {
    pub(crate) replayer: Replayer,
    pub(crate) archive: Archive,
    /// The archive continues with the commands of this cluster.
    pub(crate) is_present: bool,
    /// The archive has the log up to this index, which includes all commands before the call. `None`: it is behind.
    pub(crate) end: Option<u64>,
    _alone: MutexGuard<'a, ()>,
}

/// Refuses a key that a caller may not read.
pub(crate) fn check_readable(caller: &Caller, key: &Key) -> std::result::Result<(), Denied> {
    caller.check(const { table::named("xrange") }, [key.as_bytes()].into_iter())
}

impl Admin {
    pub(crate) fn archive(&self) -> Result<Archive> {
        let options = &self.replica.config().archive;
        let problem = match (self.replica.hold(), self.archiver.archive()) {
            (Some(HoldKind::Held | HoldKind::Empty | HoldKind::Forming), _) => "a held node has no archive yet",
            (_, Some(archive)) => return Ok(archive),
            (None, None) if options.store.is_none() => NO_ARCHIVE,
            // The id of the cluster is not known yet.
            (_, None) => return Err(Unavailable::NotReady.into()),
        };
        Err(ArchiveError::Invalid(problem.to_owned()).into())
    }

    pub(crate) async fn begin_replay(&self, source: &Source, on_progress: OnProgress) -> Result<Replaying<'_>> {
        let archive = match source {
            Source { location: None, cluster_id: None } => self.archive()?,
            Source { location, cluster_id } => {
                self.archiver.earlier_archive(location.as_deref(), cluster_id.as_deref()).await?
            }
        };
        let is_present = self.archive().is_ok_and(|present| present == archive);
        let archive = archive.with_retries(Retries::reporting_to(&on_progress));
        let alone = self.replaying.try_lock().map_err(|_| Unavailable::Overloaded { limit: 1 })?;
        // The archive can also be read without a leader.
        self.catch_up(FLUSH_TIME).await;
        let end = if is_present { self.archiver.flush_archive(FLUSH_TIME).await } else { Some(0) };
        Ok(Replaying {
            replayer: self.archiver.replayer(archive.clone(), on_progress).await?,
            archive,
            is_present,
            end,
            _alone: alone,
        })
    }

    /// What can be restored, with the problems that the members have found.
    pub async fn archive_content(&self) -> Result<Content> {
        let mut content = self.archive()?.content().await?;
        content.problems.extend(self.replica.health().archive_problems());
        Ok(content)
    }

    pub async fn verify_archive(&self, all: bool, on_progress: OnProgress) -> Result<Verification> {
        let replaying = self.begin_replay(&Source::default(), on_progress).await?;
        let verification = replaying.replayer.verify(all, replaying.end).await?;
        match replaying.end {
            Some(_) => Ok(verification),
            None => Err(ArchiveError::Damaged(BEHIND.to_owned()).after(verification.window.last).into()),
        }
    }
}
