//! Moves blocks of a stream to the object store and back. Clients read the same entries before and after.

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use super::read_group::scan::Scan;
use crate::encoding::block::Block;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::entries::segments::BlockRange;
use crate::types::blob::Blob;
use crate::types::key_info::KeyInfo;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;
use crate::types::segment::{LocalLimits, SegmentId, SegmentRef};

/// Only nodes make this command. It is refused as [`Refusal::Outdated`] if it no longer fits the stream, so it can be repeated.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Offload {
    #[n(0)]
    Configure(#[n(0)] StreamName, #[n(1)] LocalLimits),
    /// Replaces blocks of the stream with this incarnation by a segment that was uploaded and read back.
    #[n(1)]
    Record(#[n(0)] u64, #[n(1)] BlockRange, #[n(2)] SegmentId),
    /// Puts the encoded blocks of a segment back. If the stream has no local limits, it also removes the record.
    #[n(2)]
    Load(#[n(0)] SegmentRef, #[n(1)] Vec<Blob>),
    /// Removes the blocks of a loaded segment again.
    #[n(3)]
    Evict(#[n(0)] SegmentRef),
    /// Lets a group with tenants or priorities pass entries before they are offloaded. It then needs no segment to find newer ones.
    #[n(4)]
    LookAhead(#[n(0)] StreamName, #[n(1)] GroupName),
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Offloaded {}

impl Offload {
    pub(super) fn is_load(&self) -> bool {
        matches!(self, Offload::Load(..))
    }

    /// The command that loads a segment with these blocks.
    pub fn load(segment: SegmentRef, blocks: &[Block]) -> Offload {
        Offload::Load(segment, blocks.iter().map(|block| Blob::from(&block.encode())).collect())
    }

    /// Returns `None`, and changes nothing, if the command does not fit the stream.
    ///
    /// Pending entries always stay local, because timers write them to dead-letter streams, and cannot wait for a segment.
    fn apply_to(&self, stream: &mut Stream, now_ms: u64) -> Option<()> {
        let is_on = stream.entries.segments().is_some_and(|segments| segments.limits != LocalLimits::default());
        match *self {
            Offload::Configure(_, limits) => stream.entries.set_local_limits(limits),
            Offload::Record(_, range, id) => {
                (is_on && now_ms <= id.deadline_ms && !stream.has_pending(range.first, range.last)).then_some(())?;
                stream.entries.offload(range, id)?;
            }
            Offload::Load(segment, ref blocks) => {
                let record = stream.entries.record_of(segment)?;
                if record.loaded_ms.is_none() {
                    let blocks = blocks.iter().map(|bytes| Block::decode(bytes.into()).ok()).collect::<Option<_>>()?;
                    load(stream, segment, blocks, now_ms)?;
                }
                if !is_on {
                    stream.entries.forget_segment(segment.first);
                }
            }
            Offload::Evict(segment) => {
                let record = stream.entries.record_of(segment).filter(|record| is_on && record.loaded_ms.is_some())?;
                (!stream.has_pending(segment.first, record.last)).then_some(())?;
                stream.entries.evict(segment.first, record);
            }
            Offload::LookAhead(_, ref name) => {
                stream.groups.get(name).filter(|group| group.may_look_ahead_alone())?;
            }
        }
        stream.forget_unfinished();
        Some(())
    }
}

/// Returns `None`, and changes nothing, if these are not the blocks of the segment.
fn load(stream: &mut Stream, segment: SegmentRef, blocks: Vec<Block>, now_ms: u64) -> Option<()> {
    let record = stream.entries.record_of(segment)?;
    stream.entries.load(segment.first, record, blocks, now_ms)?;
    // Trims have passed over its finished entries.
    stream.add_finished(segment.first, record.last);
    Some(())
}

impl State {
    /// Makes the entries of a segment ordinary local ones, and removes its record. `blocks` are ignored if the segment is loaded. This
    /// bypasses the log, so it is only for the state with which a new cluster begins.
    ///
    /// Returns `None` if these are not the blocks of the segment.
    pub fn make_local(&mut self, segment: SegmentRef, blocks: Vec<Block>) -> Option<()> {
        let (now_ms, is_offloaded) = (self.clock_ms(), self.is_offloaded(segment));
        let KeyInfo { key, last_change_index, .. } = self.keyspace.object(segment.stream)?.info.clone();
        let mut stream = self.keyspace.stream_mut(&key)?;
        if is_offloaded {
            load(&mut stream, segment, blocks, now_ms)?;
        }
        stream.entries.forget_segment(segment.first);
        stream.forget_unfinished();
        stream.touch(last_change_index);
        Some(())
    }
}

impl Apply for Offload {
    type Reply = Offloaded;

    fn keys(&self) -> Vec<&StreamName> {
        if let Offload::Configure(stream, _) = self { vec![stream] } else { Vec::new() }
    }

    fn byte_len(&self) -> usize {
        if let Offload::Load(_, blocks) = self { blocks.iter().map(|block| block.len()).sum() } else { 0 }
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Offloaded, Stop> {
        let keyspace = &mut context.state.keyspace;
        let object = match self {
            Offload::LookAhead(name, _) => keyspace.get(name).ok_or(Refusal::Outdated),
            Offload::Configure(name, _) => {
                keyspace.get(name).ok_or_else(|| Refusal::StreamNotFound { stream: name.clone() })
            }
            Offload::Record(stream, ..)
            | Offload::Load(SegmentRef { stream, .. }, _)
            | Offload::Evict(SegmentRef { stream, .. }) => keyspace.object(*stream).ok_or(Refusal::Outdated),
        };
        let KeyInfo { key, incarnation, last_change_index, .. } = object?.info.clone();
        let mut stream = keyspace.find_stream_mut(&key)?;
        if matches!(self, Offload::Configure(_, limits) if *limits != LocalLimits::default()) {
            stream.check_offloadable()?;
        }
        self.apply_to(&mut stream, context.now_ms).ok_or(Refusal::Outdated)?;
        if let Offload::LookAhead(_, name) = self {
            stream.prepare_acked_retention(name);
            let (entries, group) = stream.with_group(name).ok_or(Refusal::Outdated)?;
            Scan::new(entries, context.blocks, &context.budget).look_ahead(group, &mut context.budget)?;
        }
        // WATCH and guards must not take this for a change.
        stream.touch(last_change_index);
        keyspace.offloading.insert(incarnation);
        Ok(Offloaded {})
    }
}
