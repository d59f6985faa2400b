use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::encoding::digest::Summary;
use crate::limits::{AUTOCLAIM_SCAN_FACTOR, COUNT_MAX, DELIVERY_COUNT_MAX};
use crate::stream::group::pending::Pending;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Transfers pending entries that have been idle for a minimum time to a consumer (XAUTOCLAIM).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AutoClaim {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    /// A missing consumer is created, even if nothing is claimed.
    #[n(2)]
    pub consumer: ConsumerName,
    /// Only entries whose last delivery is at least this many milliseconds ago, and released ones.
    #[n(3)]
    pub min_idle_ms: u64,
    /// The first pending id to examine.
    #[n(4)]
    pub start: EntryId,
    /// Maximum number of entries to claim, 1 to [`COUNT_MAX`].
    #[n(5)]
    pub count: u32,
    /// See [`Claim::ids_only`](crate::Claim::ids_only).
    #[n(6)]
    pub ids_only: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AutoClaimed {
    /// The next pending id to examine; 0-0 at the end.
    #[n(0)]
    pub cursor: EntryId,
    /// The claimed entries, in ascending order.
    #[n(1)]
    pub ids: Vec<EntryId>,
    /// Ids of pending entries that had been deleted from the stream. They are no longer pending.
    #[n(2)]
    pub deleted: Vec<EntryId>,
}

impl Apply for AutoClaim {
    type Reply = AutoClaimed;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        if self.count == 0 {
            return Err(Refusal::invalid("count", "at least one entry must be asked for"));
        }
        Refusal::check_limit("count", self.count.into(), COUNT_MAX.into())
    }

    fn summarize(&self, reply: &AutoClaimed, summary: &mut Summary) {
        summary.id(reply.cursor);
        summary.ids(&reply.ids);
        summary.ids(&reply.deleted);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<AutoClaimed, Stop> {
        let (now_ms, rules) = (context.now_ms, context.state.rule_set());
        let (entries, group) = context.state.keyspace.find_group_mut(&self.stream, &self.group)?;
        // Even if nothing is claimed.
        let consumer = group.consumers_mut().seen(&self.consumer, now_ms);

        let count = self.count as usize;
        let mut cursor = entries.cursor(context.blocks);
        let mut budget = context.budget.narrowed(0, 0);
        let mut next = EntryId::MIN;
        let mut claimed = Vec::new();
        let mut deleted = Vec::new();
        for (looked_at, pending) in group.pending().iter_from(self.start).enumerate() {
            let is_enough = looked_at == count * AUTOCLAIM_SCAN_FACTOR || claimed.len() + deleted.len() == count;
            if is_enough || !budget.examine() {
                next = pending.id;
                break;
            }
            if group.queue().is_waiting(pending.id) {
                continue;
            }
            let Some(packed_len) = group.packed_len(pending.id, &mut cursor)? else {
                deleted.push(pending.id);
                continue;
            };
            if !pending.is_claimable(self.min_idle_ms, now_ms) {
                continue;
            }
            if !self.ids_only && !budget.admit(packed_len) {
                next = pending.id;
                break;
            }
            claimed.push(*pending);
        }

        for id in &deleted {
            group.discard_deleted(*id, now_ms);
        }
        let mut ids = Vec::with_capacity(claimed.len());
        let mut has_suspect = false;
        for pending @ Pending { id, delivery_count, .. } in claimed {
            let counts = !self.ids_only || (rules.is_delivery_without_fields)(group, id, consumer);
            let is_suspect = counts && group.is_suspect_if_claimed(id);
            if has_suspect || is_suspect && !ids.is_empty() {
                next = id;
                break;
            }
            if group.admit_claim(id, consumer, counts, now_ms) {
                if counts {
                    group.note_claim(&pending, consumer);
                }
                let delivery_count = delivery_count.saturating_add(u64::from(counts)).min(DELIVERY_COUNT_MAX);
                group.give_claimed(id, consumer, now_ms, delivery_count, counts);
                ids.push(id);
                has_suspect = is_suspect;
            }
        }
        if !ids.is_empty() {
            group.consumers_mut().active(consumer, now_ms);
        }
        context.budget.settle(&budget);
        context.state.keyspace.touch(&self.stream, context.index);
        Ok(AutoClaimed { cursor: next, ids, deleted })
    }

    fn delivered<'a>(&'a self, reply: &'a AutoClaimed) -> Vec<(&'a StreamName, &'a [EntryId])> {
        if self.ids_only { Vec::new() } else { vec![(&self.stream, &reply.ids)] }
    }
}
