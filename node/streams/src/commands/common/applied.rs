//! The input and the results of [`State::apply`](crate::State::apply).

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::proposal::{Proposal, decode_proposal};
use crate::commands::Outcome;
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::codec::DecodeError;
use crate::stream::entries::StoredEntry;
use crate::types::change::Change;
use crate::types::entry::Entry;

/// A proposal with its bytes, for a caller that examines the command before it is applied.
#[derive(Debug, Clone)]
pub struct Decoded {
    pub(crate) bytes: Bytes,
    pub(crate) proposal: Proposal,
    /// A hash of the command.
    pub(crate) fingerprint: u64,
}

impl Decoded {
    /// Fails if the bytes are damaged, or of a later version.
    pub fn new(bytes: &Bytes) -> Result<Decoded, ApplyError> {
        let (proposal, fingerprint) = decode_proposal(bytes)?;
        Ok(Decoded { bytes: bytes.clone(), proposal, fingerprint })
    }

    /// Encodes a proposal. `command_bytes` is the [`byte_len`](crate::Command::byte_len) of its command.
    pub fn encode(proposal: Proposal, command_bytes: usize) -> Decoded {
        let bytes = proposal.encode_sized(command_bytes);
        let fingerprint = proposal.fingerprint_in(&bytes);
        debug_assert_eq!(
            decode_proposal(&bytes),
            Ok((proposal.clone(), fingerprint)),
            "followers would apply another command"
        );
        Decoded { bytes, proposal, fingerprint }
    }

    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    pub fn proposal(&self) -> &Proposal {
        &self.proposal
    }
}

/// The result of applying a proposal.
#[derive(Debug, Clone)]
pub struct Applied {
    /// The log index of the proposal.
    pub index: u64,
    /// Equal on every replica, except that very large results are [omitted](crate::Datum::Omitted) where no client waits.
    pub outcome: Outcome,
    /// The outcome is the recorded one of an earlier attempt; nothing was applied now.
    pub repeated: bool,
    /// The payloads of the ids in the reply, in the same order; `None` for an entry that was deleted. Only if
    /// requested, and only for group reads, queries, claims and auto-claims without `ids_only`, and batches of these.
    pub entries: Vec<Option<Entry>>,
    /// Set while some of those payloads are `None` only because they are not read yet. See [`Applied::read_stored`].
    pub stored: Option<Box<StoredEntries>>,
    /// Events for waiting readers and subscribers. A repeated command has none, and a refused one only those of expired keys.
    pub changes: Vec<Change>,
    /// How long it took to apply the proposal. The caller sets it, because the state machine has no clock.
    pub work_time: Duration,
}

/// The entries that [`Applied::entries`] still lacks. They are read after the command, so that other commands do not wait for the disk.
#[derive(Debug, Clone, Default)]
pub struct StoredEntries {
    /// Each with its position in the reply.
    pub(crate) entries: Vec<(usize, StoredEntry)>,
    /// The node's means to keep their bodies in the store. It is dropped when all are read.
    pub hold: Option<Arc<dyn Debug + Send + Sync>>,
}

impl Applied {
    /// Completes [`Applied::entries`] with the fields that the entries had when the command was applied. `blocks` must still have the
    /// bodies of that time. Fails at the first block that is missing or damaged; another call continues there.
    pub fn read_stored(&mut self, blocks: &dyn Blocks) -> Result<(), BlockError> {
        let Some(stored) = &mut self.stored else { return Ok(()) };
        while let Some((position, entry)) = stored.entries.last() {
            if let Some(payload) = self.entries.get_mut(*position) {
                *payload = entry.read(blocks)?;
            }
            stored.entries.pop();
        }
        self.stored = None;
        Ok(())
    }
}

/// Why this replica cannot continue. Never a refusal, since other replicas may have applied the command. The state may
/// be partly changed and must not be used again.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// The log contains a command that this version cannot decode.
    #[error("cannot decode the command: {0}")]
    Undecodable(#[from] DecodeError),
    /// A block that the command needs cannot be read.
    #[error(transparent)]
    Block(#[from] BlockError),
}
