//! A consumer of a group.

use std::sync::atomic::{AtomicU64, Ordering};

use minicbor::{Decode, Encode};

use crate::encoding::row::row_kind;
use crate::types::cow_map::CowSet;
use crate::types::entry_id::EntryId;
use crate::types::names::ConsumerName;

row_kind! {
    6 "Consumer" ConsumerKey { group: u64, consumer: u64 } => ConsumerRow, ["name", "seen_ms", "active_ms", "lost_before"]
}

#[derive(Debug)]
pub(crate) struct Consumer {
    pub(super) row: ConsumerRow,
    /// The ids of its pending entries.
    pub(super) pending: CowSet<EntryId>,
    /// When it last tried to read and found nothing, in milliseconds of the state's clock; 0: unknown. Only the leader
    /// records it, without a command: it is not stored, and nothing replicated may depend on it.
    pub(super) attempted_ms: AtomicU64,
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ConsumerRow {
    #[n(0)]
    pub(super) name: ConsumerName,
    /// When it last tried to read or claim, in milliseconds of the state's clock.
    #[n(1)]
    pub(super) seen_ms: u64,
    /// When an entry was last delivered to it or claimed by it, in milliseconds of the state's clock; `None`: never.
    #[n(2)]
    pub(super) active_ms: Option<u64>,
    /// The loss of a delivery with a smaller token has been counted for the circuit breaker.
    #[n(3)]
    pub(super) lost_before: Option<u64>,
}

impl Clone for Consumer {
    fn clone(&self) -> Self {
        Consumer { row: self.row.clone(), pending: self.pending.clone(), attempted_ms: self.attempted_ms().into() }
    }
}

impl Consumer {
    pub(super) fn new(row: ConsumerRow) -> Consumer {
        Consumer { row, pending: CowSet::default(), attempted_ms: AtomicU64::new(0) }
    }

    /// When it last tried to read and found nothing, in milliseconds of the state's clock; 0 if this replica does not
    /// know.
    pub(crate) fn attempted_ms(&self) -> u64 {
        self.attempted_ms.load(Ordering::Relaxed)
    }

    /// Records an attempt to read that found nothing.
    pub(crate) fn note_attempt(&self, at_ms: u64) {
        self.attempted_ms.fetch_max(at_ms, Ordering::Relaxed);
    }

    pub(crate) fn name(&self) -> &ConsumerName {
        &self.row.name
    }

    /// When it last tried to read or claim, in milliseconds of the state's clock.
    pub(crate) fn seen_ms(&self) -> u64 {
        self.row.seen_ms
    }

    /// When an entry was last delivered to it or claimed by it, in milliseconds of the state's clock; `None`: never.
    pub(crate) fn active_ms(&self) -> Option<u64> {
        self.row.active_ms
    }

    /// The ids of its pending entries.
    pub(crate) fn pending(&self) -> &CowSet<EntryId> {
        &self.pending
    }
}
