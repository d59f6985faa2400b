//! What a command implements, and the environment in which it runs.

use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::digest::Summary;
use crate::limits::IDS_MAX;
use crate::state::State;
use crate::types::budget::Budget;
use crate::types::change::Change;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// The implementation of a command.
pub(crate) trait Apply {
    type Reply;

    /// Refuses what is invalid in every state: values beyond their limits, or that contradict each other.
    fn check(&self) -> Result<(), Refusal> {
        Ok(())
    }

    /// Applies the command. All checks come before the first change: a refusal must change nothing.
    fn apply(&self, context: &mut Context<'_>) -> Result<Self::Reply, Stop>;

    /// The keys for which the user needs a permission.
    fn keys(&self) -> Vec<&StreamName>;

    /// Approximate size in the log in bytes, for admission and batching: entries and ids, without names.
    fn byte_len(&self) -> usize;

    /// Number of ids in the command.
    fn ids(&self) -> u64 {
        0
    }

    /// The ids, if several commands with some of them each have the same effect.
    fn ids_mut(&mut self) -> Option<&mut Vec<EntryId>> {
        None
    }

    /// Adds the numbers and ids to the digest's summary that show whether two states are equal.
    fn summarize(&self, _reply: &Self::Reply, _summary: &mut Summary) {}

    /// The returned entries whose payloads the client needs, in the order of the reply.
    fn delivered<'a>(&'a self, _reply: &'a Self::Reply) -> Vec<(&'a StreamName, &'a [EntryId])> {
        Vec::new()
    }
}

/// The environment of a command.
pub(crate) struct Context<'a> {
    pub(crate) state: &'a mut State,
    /// The log index of the command.
    pub(crate) index: u64,
    /// The state's clock, for durations. A command must use no other time than this and [`Context::unix_ms`].
    pub(crate) now_ms: u64,
    pub(crate) blocks: &'a dyn Blocks,
    /// Events for waiting readers.
    pub(crate) changes: &'a mut Vec<Change>,
    pub(crate) budget: Budget,
    /// Receives the payloads of the reply; `None` if no client waits for them.
    pub(crate) payloads: Option<&'a mut Vec<Option<Entry>>>,
    /// Set for the effects of a script, which must not fail halfway because of that limit.
    pub(crate) ignores_memory_limit: bool,
}

impl Context<'_> {
    /// The time of the command in milliseconds since the Unix epoch, for ids and tickets.
    pub(crate) fn unix_ms(&self) -> u64 {
        self.state.time_offset().to_unix(self.now_ms)
    }
}

/// Why a command was not applied.
#[derive(Debug)]
pub(crate) enum Stop {
    /// Equal on all replicas.
    Refused(Refusal),
    /// Only this replica has failed.
    Failed(BlockError),
}

impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Self {
        Stop::Refused(refusal)
    }
}

impl From<BlockError> for Stop {
    fn from(error: BlockError) -> Self {
        Stop::Failed(error)
    }
}

/// Refuses more than [`IDS_MAX`] ids, or fewer than `min`.
pub(in crate::commands) fn check_ids(ids: &[EntryId], min: usize) -> Result<(), Refusal> {
    if ids.len() < min {
        return Err(Refusal::invalid("ids", "at least one id is needed"));
    }
    Refusal::check_limit("ids", ids.len() as u64, IDS_MAX as u64)
}
