//! What a group stores about its circuit breaker, its rate limit, its turns and its deferred entries.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::rate::Bucket;
use crate::types::entry_id::EntryId;

/// The state that is stored in the row of the policy.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub(crate) struct Flow {
    #[n(0)]
    pub(super) circuit: Circuit,
    /// For a rate limit of the whole group.
    #[n(1)]
    pub(super) bucket: Bucket,
    /// The value that had the last turn.
    #[n(2)]
    pub(super) last_value: u64,
    /// By partition.
    #[n(3)]
    pub(super) deferred: BTreeMap<u64, Deferred>,
}

/// The state of a circuit breaker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Circuit {
    /// Failed deliveries since the last acknowledgement.
    #[n(0)]
    pub(super) failures: u64,
    /// When the next probe may be delivered, in milliseconds of the state's clock. `None`: now.
    #[n(1)]
    pub(super) paused_until_ms: Option<u64>,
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
