//! The origin of a cluster that was restored from a backup.
//!
//! The old cluster may have issued delivery tokens and tickets after the backup, and clients may still hold them. Both are
//! counters of a group or stream, so the new cluster would issue them again. Its counters therefore start at the log index of
//! the restore, which is greater than all numbers of the old cluster.
//!
//! The index has a row of its own, so that an earlier version refuses the state instead of counting differently.

use minicbor::{Decode, Encode};

use crate::encoding::row::row_kind;

row_kind! {
    /// Only a restore writes this row.
    20 "Origin" OriginKey {} => Origin, ["restored_at"]
}

#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct Origin {
    /// The log of the cluster begins after this index.
    #[n(0)]
    pub(crate) restored_at: u64,
}
