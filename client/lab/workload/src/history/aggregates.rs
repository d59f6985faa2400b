//! The calls of the [clients of aggregates](crate::clients::aggregates).

use super::Id;

/// A call on the entries of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AggregateCall {
    pub key: u64,
    /// The number of calls that had ended when this one began. They come first in the list of calls.
    pub earlier_calls: usize,
    /// The condition of an append. `None` for a read.
    pub if_last_id: Option<Id>,
    pub result: AggregateResult,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AggregateResult {
    Appended(Id),
    /// The key's last id, from a read or a refusal.
    LastId(Id),
    /// All entries of the key, each with the id that its condition has named.
    History(Vec<(Id, Id)>),
}

impl AggregateResult {
    /// The key's last id when the call took effect; 0-0 without entries.
    pub fn last_id(&self) -> Id {
        match self {
            Self::Appended(id) | Self::LastId(id) => *id,
            Self::History(entries) => entries.last().map_or(Id::MIN, |(id, _)| *id),
        }
    }
}
