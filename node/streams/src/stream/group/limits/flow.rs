//! What a group stores about its circuit breaker, its rate limit, its turns and its deferred entries.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use crate::encoding::codec;
use crate::stream::group::policy::rate::Bucket;
use crate::types::entry_id::EntryId;

/// The state that is stored in the row of the policy.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub(super) struct Flow {
    #[n(0)]
    pub(super) circuit: Circuit,
    /// For a rate limit of the whole group.
    #[n(1)]
    pub(super) bucket: Bucket,
    /// The value that had the last turn.
    #[n(2)]
    pub(super) last_value: u64,
    /// By partition. Only the rules of 0.4.0 use it.
    #[n(3)]
    pub(super) deferred: BTreeMap<u64, Deferred>,
    /// Values that have recently got their first entry, the oldest first. They share every second turn until each has had one.
    #[n(4)]
    pub(super) new_values: Option<Vec<u64>>,
    /// One of those had the last turn.
    #[n(5)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(super) had_extra_turn: bool,
    /// The numbers of deleted consumers whose deliveries a timer still has to fail, each with the first token after its deletion.
    #[n(6)]
    pub(super) deleted_consumers: Option<BTreeMap<u64, u64>>,
    /// The waiting entries after this id have their tenants and priorities from an earlier policy.
    #[n(7)]
    pub(super) reclassify_after: Option<EntryId>,
    /// No lease ends before this time, in milliseconds of the state's clock. Consumers need time to learn of a shorter lease.
    #[n(8)]
    pub(super) leases_last_until_ms: Option<u64>,
}

/// The state of a circuit breaker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct Circuit {
    /// Failed deliveries since the last acknowledgement.
    #[n(0)]
    pub(super) failures: u64,
    /// When the next probe may be delivered, in milliseconds of the state's clock. `None`: now.
    #[n(1)]
    pub(super) paused_until_ms: Option<u64>,
    /// A hash of the consumer and the time of the last batch that was lost. Only the rules of 0.5.0 use it.
    #[n(2)]
    pub(super) lost_batch: Option<u64>,
}

/// All entries of a partition between an id and the group's position are deferred.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct Deferred {
    /// That id, exclusive.
    #[n(0)]
    pub(crate) after: EntryId,
    /// Their number. It includes those that were deleted since.
    #[n(1)]
    pub(crate) entries: u64,
}
