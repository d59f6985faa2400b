//! Finds the places in the state that can have copies of deleted entries.

use std::collections::BTreeSet;

use crate::state::State;
use crate::types::names::StreamName;

/// How a stream can have the fields of an entry that was deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CopyKind {
    /// It has entries, and a policy names it as its dead-letter stream.
    DeadLetters,
    /// It has entries that are appended later.
    Scheduled,
    /// One of its groups keeps the fields of redriven or trimmed entries until they are acknowledged.
    Pending,
}

/// Streams with their kinds of copies.
pub type Copies = BTreeSet<(CopyKind, StreamName)>;

impl State {
    /// Visits all streams and groups, so call it on a clone.
    pub fn copies(&self) -> Copies {
        let mut copies = Copies::new();
        let has_entries = |name: &&StreamName| self.last_entry_id(name).is_some();
        for object in self.keyspace.objects_from(0) {
            let name = &object.info.key;
            if object.stream.schedule.as_ref().is_some_and(|schedule| 0 < schedule.bytes()) {
                copies.insert((CopyKind::Scheduled, name.clone()));
            }
            for group in object.stream.groups.values() {
                if let Some(letters) = group.policy().and_then(|it| it.dead_letter_stream.as_ref()).filter(has_entries)
                {
                    copies.insert((CopyKind::DeadLetters, letters.clone()));
                }
                if 0 < group.queue().index().copied_bytes {
                    copies.insert((CopyKind::Pending, name.clone()));
                }
            }
        }
        copies
    }
}
