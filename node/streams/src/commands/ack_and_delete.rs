use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop, check_ids};
use crate::encoding::digest::Summary;
use crate::stream::references::{References, Removal};
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Acknowledges pending entries and deletes them from the stream (XACKDEL).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AckAndDelete {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    /// 1 to [`IDS_MAX`](crate::limits::IDS_MAX) ids.
    #[n(2)]
    pub ids: Vec<EntryId>,
    /// What happens to the references of other groups.
    #[n(3)]
    pub references: References,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AckedAndDeleted {
    /// The result for each id, in the same order: `NotFound` if it was not pending and nothing changed, `Deleted` if it
    /// was acknowledged and is no longer in the stream, `Referenced` if it was acknowledged and another group refers to
    /// it.
    #[n(0)]
    pub results: Vec<Removal>,
}

impl Apply for AckAndDelete {
    type Reply = AckedAndDeleted;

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

    fn summarize(&self, reply: &AckedAndDeleted, summary: &mut Summary) {
        reply.results.iter().for_each(|result| summary.number(result.number()));
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<AckedAndDeleted, Stop> {
        let mut results = vec![Removal::NotFound; self.ids.len()];
        let rules = context.state.rule_set();
        let Some(mut stream) = context.state.keyspace.stream_mut(&self.stream) else {
            return Ok(AckedAndDeleted { results });
        };
        let mut acknowledged = false;
        for (id, result) in self.ids.iter().zip(&mut results) {
            let Some((_, group)) = stream.with_group(&self.group) else { continue };
            let is_outdated = rules.outdates_deliveries && group.queue().replays(*id);
            if !group.remove_pending(*id) {
                continue;
            }
            acknowledged = true;
            // The group was moved back, and needs the entry again.
            if is_outdated {
                continue;
            }
            if crate::mutant!(AckDeleteKeeps) {
                *result = Removal::Deleted;
                continue;
            }
            *result = match stream.remove_entry(*id, self.references, context.blocks)? {
                Removal::Referenced => Removal::Referenced,
                Removal::Deleted => {
                    (rules.end_backoffs)(&mut stream, *id);
                    Removal::Deleted
                }
                // It was pending, although the entry had already been deleted.
                Removal::NotFound => Removal::Deleted,
            };
        }
        if acknowledged {
            stream.touch(context.index);
        }
        Ok(AckedAndDeleted { results })
    }
}
