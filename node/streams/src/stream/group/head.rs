//! The head row of a group. Each part of the group has some of its fields.

use minicbor::{Decode, Encode};

use super::policy::Policy;
use super::position::rewind_state::{Rewinds, RewoundLag};
use super::unread::deferred_ids::DeferredIdsHead;
use crate::encoding::codec;
use crate::encoding::row::row_kind;
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;
use crate::types::names::GroupName;

row_kind! {
    5 "Group" GroupKey { stream: u64, name: GroupName } => GroupHead,
    [
        "incarnation", "last_id", "entries_read", "next_consumer", "next_put", "paused", "read_ranges", "deferred_by", "trimmed_unread",
        "rewinds", "deferred_ids", "deferred_ids.is_complete", "deferred_ids.counters", "deferred_ids.listed_up_to",
        "rewound_lag",
    ]
}

#[derive(Debug, Default, Encode, Decode)]
pub(crate) struct GroupHead {
    #[n(0)]
    pub(super) incarnation: u64,
    #[n(1)]
    pub(super) last_id: EntryId,
    #[n(2)]
    pub(super) entries_read: Option<u64>,
    #[n(3)]
    pub(super) next_consumer: u64,
    #[n(4)]
    pub(super) next_put: u64,
    #[n(5)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(super) paused: bool,
    #[n(6)]
    pub(super) read_ranges: Option<IdRanges>,
    #[n(7)]
    pub(super) deferred_by: Option<Box<Policy>>,
    #[n(8)]
    pub(super) trimmed_unread: Option<(u64, u64)>,
    #[n(9)]
    pub(super) rewinds: Option<Rewinds>,
    #[n(10)]
    pub(super) deferred_ids: Option<Box<DeferredIdsHead>>,
    #[n(11)]
    pub(super) rewound_lag: Option<Box<RewoundLag>>,
}

impl GroupHead {
    /// The head of a group that issues no delivery token below `first`.
    pub(crate) fn with_tokens_from(self, first: u64) -> GroupHead {
        GroupHead { next_put: self.next_put.max(first), ..self }
    }
}
