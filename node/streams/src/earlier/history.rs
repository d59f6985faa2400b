//! A read of a consumer's own pending entries up to 0.6.0. It isolated no suspect.

use std::ops::Bound::{Excluded, Unbounded};

use crate::commands::read_group::{Reader, one_more};
use crate::encoding::block::BlockError;
use crate::stream::group::limits::Limits;
use crate::stream::group::pending::Pending;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;

impl Reader<'_> {
    /// Returns the consumer's own pending entries again. Deleted entries are included, but their deliveries are not
    /// counted. `counts`: see [`Limits::counts_repetition`].
    pub(super) fn earlier_repeat_pending(
        self,
        after: EntryId,
        count: usize,
        budget: &mut Budget,
        counts: fn(&Limits, &Pending, u64) -> bool,
    ) -> Result<Vec<EntryId>, BlockError> {
        let Reader { entries, group, consumer, now_ms, blocks } = self;
        let Some(owner) = group.consumers().get(consumer) else { return Ok(Vec::new()) };
        let mut cursor = entries.cursor(blocks);
        let mut ids = Vec::new();
        let mut live = Vec::new();
        let mut exhausted = Vec::new();
        for &id in owner.pending().range((Excluded(after), Unbounded)) {
            if ids.len() == count {
                break;
            }
            let counted = group.pending().get(id).copied().filter(|pending| counts(group.limits(), pending, now_ms));
            if group.policy().zip(counted).is_some_and(|(policy, it)| policy.is_exhausted(it.delivery_count)) {
                if !budget.examine() {
                    break;
                }
                exhausted.push(id);
                continue;
            }
            let packed_len = group.packed_len(id, &mut cursor)?;
            if !budget.admit(packed_len.unwrap_or(0)) {
                break;
            }
            ids.push(id);
            if packed_len.is_some() {
                live.extend(counted);
            }
        }
        for id in exhausted {
            group.give_up_if_exhausted(id, now_ms);
        }
        for pending in live {
            group.give(pending.id, consumer, now_ms, one_more(pending.delivery_count));
        }
        Ok(ids)
    }
}
