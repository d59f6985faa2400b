//! Tells which commands could take an element or an entry away from a client that waits for it.

use std::collections::BTreeSet;

use crate::commands::Command;
use crate::commands::values::{Expiry, KeyWrite, ListWrite, SortedSetWrite, ValueWrite, WriteValues};
use crate::types::names::Key;

/// A waiting client is served long before a key with this lifetime expires, in milliseconds.
const LONG_LIFETIME_MS: i64 = 5_000;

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
            Command::DeleteStream(_) | Command::DeleteEntries(_) | Command::Trim(_) => true,
            _ => false,
        }
    }

    /// Returns true if an operation of the command could remove the newest elements of an awaited key.
    pub fn may_remove_from(&self, is_awaited: impl Fn(&Key) -> bool) -> bool {
        self.operations().any(|operation| match operation {
            Command::DeleteAll(_) => true,
            _ => operation.may_remove() && operation.keys().into_iter().any(&is_awaited),
        })
    }

    /// Returns true if the command lets an awaited key expire, perhaps before a client that it wakes could be served.
    pub fn may_expire_soon(&self, is_awaited: impl Fn(&Key) -> bool) -> bool {
        self.operations_and_effects().any(|operation| match operation {
            Command::WriteValues(WriteValues { keys, operation: ValueWrite::Key(KeyWrite::Expire(..)), .. }) => {
                operation.may_remove() && keys.iter().any(&is_awaited)
            }
            _ => false,
        })
    }

    /// Returns true for a pipeline in which a request adds to an awaited list or sorted set, and a later request could remove that.
    pub fn may_remove_what_it_adds(&self, is_awaited: impl Fn(&Key) -> bool) -> bool {
        let Command::Pipeline(pipeline) = self else { return false };
        let mut filled = BTreeSet::new();
        for request in &pipeline.requests {
            let removes = |operation: &Command| match operation {
                Command::RunScript(_) | Command::DeleteAll(_) => true,
                _ => operation.may_remove() && operation.keys().iter().any(|key| filled.contains(key)),
            };
            if !filled.is_empty() && request.operations().any(removes) {
                return true;
            }
            let writes = request.operations().filter(|operation| matches!(operation, Command::WriteValues(_)));
            filled.extend(writes.flat_map(Command::keys).filter(|key| is_awaited(key)));
        }
        false
    }
}
