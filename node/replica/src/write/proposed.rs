//! Keeps the commands that this node has proposed, so that it need not decode them from its log.

use std::collections::VecDeque;

use bytes::Bytes;
use millstream_streams::Decoded;
use parking_lot::Mutex;

/// They limit the memory for proposals that are never applied.
const PROPOSALS_MAX: usize = 512;
const PROPOSAL_BYTES_MAX: usize = 64 << 10;

/// In the order of the log.
#[derive(Default)]
pub(crate) struct Proposed(Mutex<VecDeque<Decoded>>);

impl Proposed {
    /// Returns the bytes for the log.
    pub(super) fn keep(&self, proposal: Decoded) -> Bytes {
        let bytes = proposal.bytes().clone();
        let mut kept = self.0.lock();
        if kept.len() < PROPOSALS_MAX && bytes.len() <= PROPOSAL_BYTES_MAX {
            kept.push_back(proposal);
        }
        bytes
    }

    /// The proposal with exactly these bytes. Earlier ones have failed, and are dropped.
    pub(crate) fn take(&self, bytes: &Bytes) -> Option<Decoded> {
        let mut kept = self.0.lock();
        let position = kept.iter().position(|proposal| proposal.bytes() == bytes)?;
        kept.drain(..=position).next_back()
    }

    /// Forgets the proposals of an earlier term.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}
