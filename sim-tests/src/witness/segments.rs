//! While a loaded segment has its record, its local blocks have all entries of its object. Otherwise an eviction would
//! bring deleted entries back.

use std::collections::BTreeMap;

use bytes::Bytes;
use millstream_streams::{Block, Blocks, Command, Offload, Proposal, SegmentId, State};

/// The number of entries with which each segment was loaded.
#[derive(Default)]
pub(super) struct LoadedSegments(BTreeMap<SegmentId, usize>);

impl LoadedSegments {
    /// Records the segment that an applied proposal loads, if any.
    pub(super) fn note(&mut self, proposal: &Bytes) {
        if let Ok(Proposal { command: Command::Offload(Offload::Load(segment, blocks)), .. }) =
            Proposal::decode(proposal)
            // The command has no blocks if the segment is loaded already.
            && !blocks.is_empty()
        {
            let blocks = blocks.iter().filter_map(|bytes| Block::decode(bytes.into()).ok());
            self.0.insert(segment.id, blocks.map(|block| block.len()).sum());
        }
    }

    /// Errors of the store are ignored; other checks report them.
    pub(super) fn check(&self, node: &str, state: &State, blocks: &dyn Blocks) -> Result<(), String> {
        for segment in state.segments() {
            let Some(&loaded) = self.0.get(&segment.id) else { continue };
            let Some(Ok(local)) = state.loaded_segment(segment).map(|plan| plan.read(blocks)) else { continue };
            let left: usize = local.iter().map(Block::len).sum();
            if left != loaded {
                return Err(format!("{node} has the record of {}, but {left} of its {loaded} entries", segment.id));
            }
        }
        Ok(())
    }
}
