//! A read of a consumer's own pending entries.

use std::ops::Bound::{Excluded, Unbounded};

use super::{Delivery, ReadGroup, Reader, one_more};
use crate::commands::common::rule_set::RuleSet;
use crate::encoding::block::BlockError;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;

impl Reader<'_> {
    /// Returns the consumer's own pending entries again. Deleted entries are included, but their deliveries are not counted.
    ///
    /// A suspect is the only entry of its stream. The other streams of the read still return the consumer's entries, because a worker
    /// takes an empty list for their end. `follows_others`: an earlier stream of the reply has entries. The worker may crash on those
    /// before it gets to this stream, so a last delivery does not count.
    pub(super) fn repeat_pending(
        self,
        after: EntryId,
        read: &ReadGroup,
        follows_others: bool,
        rules: &RuleSet,
        budget: &mut Budget,
    ) -> Result<Delivery, BlockError> {
        let Reader { entries, group, consumer, now_ms, blocks } = self;
        let mut delivery = Delivery::default();
        let Some(owner) = group.consumers().get(consumer) else { return Ok(delivery) };
        let mut cursor = entries.cursor(blocks);
        let mut has_others = read.is_continuation && !read.wants_new_entries();
        let mut counted = Vec::new();
        let mut deleted = Vec::new();
        let mut exhausted = Vec::new();
        for pending in owner.pending().range((Excluded(after), Unbounded)).filter_map(|id| group.pending().get(*id)) {
            if delivery.ids.len() == read.count() || delivery.is_suspect {
                break;
            }
            let counts = group.limits().counts_repetition(pending, now_ms)
                && !(rules.has_just_claimed)(group, pending, now_ms)
                || crate::mutant!(RepetitionCounts);
            if counts && group.policy().is_some_and(|policy| policy.is_exhausted(pending.delivery_count)) {
                if !budget.examine() {
                    break;
                }
                exhausted.push(pending.id);
                continue;
            }
            let packed_len = group.packed_len(pending.id, &mut cursor)?;
            let is_delivery = counts && packed_len.is_some();
            let is_suspect = is_delivery && group.is_suspect_if_repeated(pending.id);
            if is_suspect && has_others || !budget.admit(packed_len.unwrap_or(0)) {
                break;
            }
            delivery.ids.push(pending.id);
            has_others = true;
            if is_delivery {
                if !(follows_others && group.is_last_delivery_next(pending.id)) {
                    counted.push(*pending);
                }
            } else if counts && group.policy().is_some() {
                deleted.push(pending.id);
            }
            if is_suspect {
                delivery.is_suspect = true;
            }
        }
        // No lease ends these, and each further reply would begin with them.
        for id in deleted {
            group.discard_deleted(id, now_ms);
        }
        for id in exhausted {
            group.give_up_if_exhausted(id, now_ms);
        }
        for pending in counted {
            group.give(pending.id, consumer, now_ms, one_more(pending.delivery_count));
        }
        Ok(delivery)
    }
}
