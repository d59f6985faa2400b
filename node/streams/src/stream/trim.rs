//! Which of the oldest entries a trim deletes.

use minicbor::{Decode, Encode};

use super::node_size::NodeSize;
use super::references::References;
use crate::limits::TRIM_APPROX_LIMIT_DEFAULT;
use crate::types::entry_id::EntryId;
use crate::types::refusal::Refusal;

/// What must hold after trimming: the threshold of a command, or part of a stream's retention.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bound {
    /// At most this many entries.
    Length(u64),
    /// No entry with a smaller id.
    MinId(EntryId),
    /// At most this many bytes of entries.
    Bytes(u64),
}

/// What to do with an entry that a trim has reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Remove,
    /// Keep it and continue.
    PassOver,
    /// Keep it and all later ones.
    Stop,
}

/// What a trim deletes: the oldest entries, until the threshold holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct TrimPolicy {
    #[n(0)]
    pub threshold: TrimThreshold,
    /// Delete whole blocks only (`~`): faster, and can leave entries beyond the threshold.
    #[n(1)]
    pub approximate: bool,
    /// Maximum number of entries to delete; only if approximate. `None`: [`TRIM_APPROX_LIMIT_DEFAULT`] if approximate.
    /// 0: no limit.
    #[n(2)]
    pub limit: Option<u64>,
    /// What happens to the groups' references. Unless they are kept, entries are deleted one by one even if
    /// approximate.
    #[n(3)]
    pub references: References,
    /// If approximate: nodes of this size take the place of blocks, and `limit` is rounded down to whole nodes for every
    /// kind of `references`, as in Redis.
    #[n(4)]
    pub node_size: Option<NodeSize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum TrimThreshold {
    /// At most this many entries are left (MAXLEN).
    #[n(0)]
    MaxLength(#[n(0)] u64),
    /// No entry has a smaller id (MINID).
    #[n(1)]
    MinId(#[n(0)] EntryId),
}

impl From<TrimThreshold> for Bound {
    fn from(threshold: TrimThreshold) -> Bound {
        match threshold {
            TrimThreshold::MaxLength(length) => Bound::Length(length),
            TrimThreshold::MinId(id) => Bound::MinId(id),
        }
    }
}

impl Bound {
    /// Whether the bound holds for a stream of this length and size whose oldest entry that can be deleted is `oldest`.
    pub(crate) fn holds(self, length: u64, bytes: u64, oldest: EntryId) -> bool {
        match self {
            Bound::Length(keep) => length <= keep.saturating_sub(u64::from(crate::mutant!(TrimOneTooMany))),
            Bound::MinId(min_id) => min_id <= oldest,
            Bound::Bytes(keep) => bytes <= keep,
        }
    }
}

impl TrimPolicy {
    /// The same trim, which leaves no entries beyond the threshold unless it reaches its limit.
    pub fn in_single_entries(self) -> TrimPolicy {
        TrimPolicy { node_size: self.approximate.then_some(NodeSize { entries: 1, bytes: 0 }), ..self }
    }

    /// Refuses values that are invalid in every state. `field` is the path of the policy in its command.
    pub(crate) fn check(&self, field: &str) -> Result<(), Refusal> {
        if self.limit.is_some() && !self.approximate {
            return Err(Refusal::invalid(&format!("{field}.limit"), "only with approximate precision"));
        }
        Ok(())
    }

    /// Maximum number of entries to delete; `None`: no limit.
    pub(crate) fn limit(&self) -> Option<u64> {
        match (self.approximate, self.limit) {
            (false, _) | (true, Some(0)) => None,
            (true, limit) => Some(limit.unwrap_or(TRIM_APPROX_LIMIT_DEFAULT)),
        }
    }
}
