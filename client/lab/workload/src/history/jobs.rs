//! What the clients of the group with a policy were told. Their calls are not in the history, whose checks assume that a group
//! delivers an entry again only after a claim.

use std::collections::BTreeSet;

use super::Id;

/// The stream and the name of the group with a policy.
pub const JOBS: (&str, &str) = ("jobs", "workers");

#[derive(Debug, Clone, Default)]
pub struct JobReceipts {
    /// The contents of the entries whose append or scheduling was confirmed, without those that the client tried to cancel.
    pub submitted: Vec<Vec<u8>>,
    /// The id, the token and the delivery count of each entry that a call of Consume has returned.
    pub leases: Vec<(Id, u64, u64)>,
    /// The entries whose acknowledgement was confirmed.
    pub acknowledged: BTreeSet<Id>,
}
