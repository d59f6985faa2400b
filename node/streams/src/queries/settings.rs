//! The capacity and the key field of a stream with its compaction, and the defaults.

use std::convert::Infallible;

use minicbor::{Decode, Encode};

use crate::encoding::block::Blocks;
use crate::encoding::codec;
use crate::keyspace::defaults::Defaults;
use crate::state::State;
use crate::stream::Stream;
use crate::types::blob::Blob;
use crate::types::budget::Budget;
use crate::types::capacity::{Capacity, CapacityLimit};
use crate::types::compaction::Compaction;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

/// The approximate size of the numbers in [`Defaults`].
const DEFAULTS_BYTES: usize = 256;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct CapacityInfo {
    #[n(0)]
    pub capacity: Capacity,
    #[n(1)]
    pub length: u64,
    #[n(2)]
    pub bytes: u64,
    /// See [`Capacity::max_unfinished`]. If a lag is unknown, it can include up to 99 finished entries, and after a
    /// merge some more.
    #[n(3)]
    pub unfinished: u64,
    /// The retention deletes nothing until the stream has a group. Only from the rules of 0.6.0 on.
    #[n(4)]
    #[cbor(with = "codec::flag", has_nil)]
    pub waits_for_group: bool,
}

impl CapacityInfo {
    pub(super) fn of(stream: &Stream, state: &State) -> CapacityInfo {
        let counters = stream.entries.counters();
        let unfinished = stream.groups.values().map(|group| {
            let Ok(count) =
                stream.unfinished_of(group, true, |id| Ok::<_, Infallible>(stream.entries.estimate_after(id)));
            count
        });
        let (capacity, unfinished) = (stream.extensions().capacity, unfinished.max().unwrap_or(0));
        let waits_for_group = state.rule_set().tracks_wait_for_group && stream.waits_for_group();
        CapacityInfo { capacity, length: counters.length, bytes: counters.bytes, unfinished, waits_for_group }
    }

    /// The limit that the stream has reached, with its value; `None` if it is not full.
    pub fn reached(&self) -> Option<(CapacityLimit, u64)> {
        self.capacity.reached(self.length, self.bytes, self.unfinished)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct KeyFieldInfo {
    /// `None` if the stream has no key field.
    #[n(0)]
    pub field: Option<Blob>,
    /// While the index is incomplete: about how many entries it has read.
    #[n(1)]
    pub indexed: Option<u64>,
    /// The number of entries in the stream.
    #[n(2)]
    pub length: u64,
    /// The size of the index on the disk of each node.
    #[n(3)]
    pub index_bytes: u64,
    /// `None` unless the stream is compacted.
    #[n(4)]
    pub compaction: Option<Box<CompactionInfo>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CompactionInfo {
    #[n(0)]
    pub settings: Compaction,
    /// No key has more entries up to this id than it keeps.
    #[n(1)]
    pub cleaned_id: EntryId,
    /// The entries that compaction has deleted.
    #[n(2)]
    pub deleted: u64,
    /// The group that must finish entries before the cleaner can get further.
    #[n(3)]
    pub waits_for: Option<GroupName>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct DefaultsPage {
    /// In byte order of the patterns.
    #[n(0)]
    pub defaults: Vec<(Blob, Defaults)>,
    /// The pattern with which to continue; `None` at the end.
    #[n(1)]
    pub next: Option<Blob>,
}

impl State {
    /// Visits each group. Refuses with `StreamNotFound`.
    pub fn capacity_info(&self, stream: &StreamName) -> Result<CapacityInfo, Refusal> {
        self.keyspace.find_stream(stream).map(|stream| CapacityInfo::of(stream, self))
    }

    /// The limit by which the stream would refuse an append, with its value. After a deletion, that may need a block for each group that
    /// is near the limit. If `blocks` lacks one, the estimate of [`CapacityInfo`] decides.
    pub fn reached_capacity(&self, stream: &StreamName, blocks: &dyn Blocks) -> Option<(CapacityLimit, u64)> {
        let stream = self.keyspace.stream(stream)?;
        stream.full(blocks).unwrap_or_else(|_| CapacityInfo::of(stream, self).reached())
    }

    /// `None` if the stream does not exist or has no capacity.
    pub fn capacity(&self, stream: &StreamName) -> Option<Capacity> {
        Some(self.keyspace.stream(stream)?.extensions().capacity).filter(|it| *it != Capacity::default())
    }

    /// Refuses with `StreamNotFound`.
    pub fn key_field_info(&self, stream: &StreamName) -> Result<KeyFieldInfo, Refusal> {
        let stream @ Stream { entries, .. } = self.keyspace.find_stream(stream)?;
        let compaction = entries.cleaner().map(|cleaner| CompactionInfo {
            settings: cleaner.settings.clone(),
            cleaned_id: cleaner.cleaned_id,
            deleted: entries.cleaned().entries,
            waits_for: stream.group_holding_cleaner().cloned(),
        });
        let (index, length) = (entries.key_index(), entries.counters().length);
        Ok(KeyFieldInfo {
            field: entries.key_field().cloned(),
            indexed: index.and_then(|index| index.indexing).map(|indexing| indexing.entries.min(length)),
            length,
            index_bytes: index.map_or(0, |index| index.stored_bytes()),
            compaction: compaction.map(Box::new),
        })
    }

    pub(crate) fn defaults_within(&self, start: &Blob, budget: &mut Budget) -> DefaultsPage {
        let mut page = DefaultsPage::default();
        for (pattern, defaults) in self.keyspace.defaults.iter_from(start) {
            let policy_bytes = defaults.policy.as_ref().map_or(0, |policy| policy.byte_len());
            let bytes =
                DEFAULTS_BYTES + pattern.len() + policy_bytes + defaults.key_field.as_deref().map_or(0, <[u8]>::len);
            if !budget.admit(bytes as u64) {
                page.next = Some(pattern.clone());
                break;
            }
            page.defaults.push((pattern.clone(), defaults.clone()));
        }
        page
    }
}
