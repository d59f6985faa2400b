//! Tells which commands could take an element or an entry away from a client that waits for it.

use crate::commands::Command;
use crate::commands::values::{Expiry, KeyWrite, ListWrite, SortedSetWrite, ValueWrite, WriteValues};
use crate::types::names::Key;

/// A waiting client is served long before a key with this lifetime expires, in milliseconds.
const LONG_LIFETIME_MS: i64 = 5_000;

/// What a command could take from waiting clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Takes {
    Nothing,
    /// The elements that earlier commands have added.
    Elements,
    /// Also those that it adds itself, because their key may expire before a client is served.
    ByExpiry,
}

impl Command {
    /// Returns true if this operation could remove the newest elements or entries of its keys.
    pub fn may_remove(&self) -> bool {
        match self {
            Command::WriteValues(write) => !matches!(
                write.operation,
                ValueWrite::List(ListWrite::Push { .. })
                    | ValueWrite::SortedSet(SortedSetWrite::Add(_))
                    | ValueWrite::Key(KeyWrite::Persist | KeyWrite::Expire(Expiry::AfterMs(LONG_LIFETIME_MS..), _))
                    | ValueWrite::Hash(_)
                    | ValueWrite::Field(_)
            ),
            Command::DeleteStream(_) | Command::DeleteEntries(_) | Command::Trim(_) | Command::EraseKey(_) => true,
            _ => false,
        }
    }

    /// What the operations or effects of the command could take from awaited keys.
    pub fn takes(&self, is_awaited: impl Fn(&Key) -> bool) -> Takes {
        let takes = |operation: &Command| {
            let at_most = match operation {
                Command::DeleteAll(_) => return Takes::Elements,
                Command::WriteValues(WriteValues { operation: ValueWrite::Key(KeyWrite::Expire(..)), .. }) => {
                    Takes::ByExpiry
                }
                // Scripts run when all woken clients are served.
                _ if matches!(self, Command::CommitScripts(_)) => return Takes::Nothing,
                _ => Takes::Elements,
            };
            if operation.may_remove() && operation.keys().into_iter().any(&is_awaited) {
                at_most
            } else {
                Takes::Nothing
            }
        };
        self.operations_and_effects().map(takes).max().unwrap_or(Takes::Nothing)
    }
}
