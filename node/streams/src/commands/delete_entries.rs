use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop, check_ids};
use super::common::dead_letters::{self, DeadLetters, Wanted};
use crate::encoding::block::BlockError;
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
    /// What happens to the groups' references. [`References::Delete`] cancels the entries, so it deletes their dead letters too.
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
        let letters = self.find_dead_letters(context)?;
        let mut deleted = self.delete_from_stream(context)?;
        letters.delete(context)?;
        // A retention may have deleted the entry when it became a dead letter.
        let mut origins = letters.origins;
        for (id, result) in self.ids.iter().zip(&mut deleted.results) {
            if origins.remove(id) {
                *result = Removal::Deleted;
            }
        }
        Ok(deleted)
    }
}

impl DeleteEntries {
    /// Refuses to cancel an entry that may have a dead letter which the search has not reached.
    fn find_dead_letters(&self, context: &mut Context<'_>) -> Result<DeadLetters, Stop> {
        if self.references != References::Delete {
            return Ok(DeadLetters::default());
        }
        let letters = DeadLetters::find(&self.stream, Wanted::Ids(&self.ids.iter().copied().collect()), context)?;
        let (Some(name), Some(stream)) = (&letters.too_large, context.state.keyspace.stream(&self.stream)) else {
            return Ok(letters);
        };
        let may_be_dead = |id: EntryId| {
            let mut groups =
                stream.groups.values().filter(|it| it.policy().is_some_and(|it| it.dead_letter_stream.is_some()));
            !letters.origins.contains(&id)
                && groups.any(|it| {
                    it.position().has_passed(id) && it.pending().get(id).is_none() && it.unread().waiting(id).is_none()
                })
        };
        if let Some(id) = self.ids.iter().find(|id| may_be_dead(**id)) {
            let problem = format!(
                "{id} may be a dead letter, and {name:?} has too many to search in this request; cancel with one command for all ids, \
                 redrive or trim that stream first, or delete the entry and its dead letter with XDEL"
            );
            return Err(Refusal::invalid(dead_letters::FIELD, problem).into());
        }
        Ok(letters)
    }

    /// Deletes the entries, but not their dead letters.
    pub(crate) fn delete_from_stream(&self, context: &mut Context<'_>) -> Result<EntriesDeleted, BlockError> {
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
