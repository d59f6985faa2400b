use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop, check_ids};
use crate::encoding::digest::Summary;
use crate::stream::references::{References, Removal};
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Deletes entries by id (XDEL, XDELEX).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeleteEntries {
    #[n(0)]
    pub stream: StreamName,
    /// 1 to [`IDS_MAX`](crate::limits::IDS_MAX) ids. A repeated id is `NotFound` the second time.
    #[n(1)]
    pub ids: Vec<EntryId>,
    /// What happens to the groups' references.
    #[n(2)]
    pub references: References,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct EntriesDeleted {
    /// The result for each id, in the same order. All are `NotFound` if the stream does not exist.
    #[n(0)]
    pub results: Vec<Removal>,
}

impl Apply for DeleteEntries {
    type Reply = EntriesDeleted;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        size_of_val(self.ids.as_slice())
    }

    fn check(&self) -> Result<(), Refusal> {
        check_ids(&self.ids, 1)
    }

    fn ids(&self) -> u64 {
        self.ids.len() as u64
    }

    fn ids_mut(&mut self) -> Option<&mut Vec<EntryId>> {
        Some(&mut self.ids)
    }

    fn summarize(&self, reply: &EntriesDeleted, summary: &mut Summary) {
        reply.results.iter().for_each(|result| summary.number(result.number()));
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<EntriesDeleted, Stop> {
        let Context { index, blocks, .. } = *context;
        let rules = context.state.rule_set();
        let Some(mut stream) = context.state.keyspace.stream_mut(&self.stream) else {
            return Ok(EntriesDeleted { results: vec![Removal::NotFound; self.ids.len()] });
        };
        let mut results = Vec::with_capacity(self.ids.len());
        let mut changed = false;
        for &id in &self.ids {
            // This changes the stream even if the entry had already been deleted.
            let is_forgotten = self.references == References::Delete && stream.is_pending(id);
            let is_kept = is_forgotten && (rules.is_kept)(&stream, id);
            let mut removal = stream.remove_entry(id, self.references, blocks)?;
            // The job is cancelled, and its handler learns that from the greatest deleted id.
            if is_kept && removal == Removal::NotFound {
                stream.entries.note_deleted(id);
                removal = Removal::Deleted;
            }
            if removal == Removal::Deleted {
                (rules.end_backoffs)(&mut stream, id);
            }
            changed |= is_forgotten || removal == Removal::Deleted;
            results.push(removal);
        }
        if changed {
            stream.touch(index);
        }
        Ok(EntriesDeleted { results })
    }
}
