//! The segments that a state needs.

use std::collections::BTreeMap;

use millstream_node_archive::ArchiveError;
use millstream_streams::{SegmentId, SegmentRef};

use crate::handle::Archiver;

/// After this many segments that are nowhere, a round looks for no further ones.
pub(super) const LOST_MAX: usize = 100;

/// The records of an applied state.
pub(super) struct Records {
    pub(super) segments: BTreeMap<SegmentId, SegmentRef>,
    pub(super) log_index: u64,
    pub(super) clock_ms: u64,
}

impl Records {
    pub(super) async fn read(archiver: &Archiver) -> Result<Self, ArchiveError> {
        let (copy, log_index, clock_ms) =
            archiver.replica.with_state(|state| (state.trial(0, 0), state.applied_index(), state.clock_ms()));
        let collect = move || Ok(copy.state().segments().map(|segment| (segment.id, segment)).collect());
        Ok(Self { segments: archiver.world().blocking(collect).await?, log_index, clock_ms })
    }
}
