//! Loads the offloaded segments that commands need.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::BoxFuture;
use millstream_node_archive::ArchiveError;
use millstream_node_archiver::SEGMENT_WAIT;
use millstream_node_replica::Freshness;
use millstream_streams::{Command, EntryId, LocalLimits, Offload, Refusal, SegmentRef};

use crate::{Error, Result, Service, Unavailable};

/// The problem of a call that needs an archive.
pub const NO_ARCHIVE: &str = "this node has no archive; start all nodes with --archive";

/// The segments that one command may need. They must all be local at the same time.
const SEGMENTS_MAX: usize = 16;
/// After this many refusals, the client must repeat the command. A blocking read counts them anew at each segment.
const REFUSALS_MAX: u64 = 64;
/// While the disk is short of space, each load waits this long, so that evictions keep up with a replay. A refusal would stop
/// consumers earlier than producers.
const SHORT_OF_SPACE_PAUSE: Duration = Duration::from_millis(500);

/// The segments for which one command was refused.
#[derive(Default)]
pub(crate) struct Needed {
    /// By the stream's incarnation and the first entry.
    segments: BTreeSet<(u64, EntryId)>,
    refusals: u64,
}

impl Needed {
    pub(crate) fn is_empty(&self) -> bool {
        self.segments.is_empty()
    }

    /// Fails if the command should not be tried again. `waits`: it is a blocking read whose time has not ended.
    pub(crate) fn add(&mut self, segment: SegmentRef, command: &Command, waits: bool) -> Result<()> {
        let is_new = self.segments.insert((segment.stream, segment.first));
        // A group with a filter may pass any number of segments until it finds an entry.
        self.refusals = if is_new && waits { 0 } else { self.refusals + 1 };
        // Other consumers move the group on, so its segments are not needed together.
        let reads_group = command.operations().any(|operation| matches!(operation, Command::ReadGroup(_)));
        if SEGMENTS_MAX < self.segments.len() && !reads_group {
            let problem = format!("the command needs old entries from more than {SEGMENTS_MAX} segments; divide it");
            return Err(ArchiveError::Invalid(problem).into());
        }
        if REFUSALS_MAX < self.refusals { Err(Unavailable::Overloaded { limit: REFUSALS_MAX }.into()) } else { Ok(()) }
    }
}

impl Service {
    /// Refuses defaults with offloading if this node has no archive, which the state machine cannot know.
    pub(crate) fn check_offload_defaults(&self, command: &Command) -> Result<()> {
        let offloads = |operation: &Command| {
            let Command::SetDefaults(set) = operation else { return false };
            set.defaults.as_ref().and_then(|it| it.offload).is_some_and(|limits| limits != LocalLimits::default())
        };
        if command.operations().any(offloads) && self.replica.config().archive.store.is_none() {
            return Err(Refusal::InvalidArgument { field: "offload".to_owned(), problem: NO_ARCHIVE.to_owned() }.into());
        }
        Ok(())
    }

    /// Sends a segment to all nodes, for a command that was refused without it. The command should then be repeated. No error
    /// is a refusal or an unknown outcome, because the client would take that for the outcome of its command.
    pub(crate) fn load_segment(&self, segment: SegmentRef) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            // Before the lock, so that a slow download delays no other segment.
            self.archiver.segment(segment, self.replica.with_state(|state| state.next_segment(segment))).await?;
            let turn = tokio::time::timeout(SEGMENT_WAIT, self.loading.lock()).await;
            let _turn = turn.map_err(|_| Unavailable::Overloaded { limit: 1 })?;
            // All consumers of a group reach a segment at the same time.
            self.barrier(Freshness::Linearizable).await?;
            if !self.replica.with_state(|state| state.is_offloaded(segment)) {
                return Ok(());
            }
            if !self.replica.storage().has_room_for_segment().await {
                tokio::time::sleep(SHORT_OF_SPACE_PAUSE).await;
            }
            let load = Offload::load(segment, &self.archiver.segment(segment, None).await?);
            self.replica.mark("offload_loaded");
            match self.internal().execute_for_node(&load.into()).await {
                Ok(_) | Err(Error::Refused(Refusal::Outdated) | Error::Unavailable(Unavailable::CommitUnknown(_))) => {
                    Ok(())
                }
                Err(Error::Refused(refusal)) => Err(ArchiveError::Invalid(refusal.to_string()).into()),
                Err(error) => Err(error),
            }
        })
    }
}
