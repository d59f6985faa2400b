use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop, check_ids};
use crate::encoding::codec;
use crate::encoding::digest::Summary;
use crate::limits::DELIVERY_COUNT_MAX;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;
use crate::types::time_offset::TimeOffset;

/// Transfers pending entries to a consumer (XCLAIM).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Claim {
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
    /// 0 to [`IDS_MAX`](crate::limits::IDS_MAX) ids.
    #[n(4)]
    pub ids: Vec<EntryId>,
    #[n(5)]
    pub delivery_time: DeliveryTime,
    /// The new delivery count, at most [`DELIVERY_COUNT_MAX`]. `None`: increased by one, or unchanged with `ids_only`.
    #[n(6)]
    pub delivery_count: Option<u64>,
    /// Also claim entries that are not pending, if they are in the stream (FORCE).
    #[n(7)]
    pub force: bool,
    /// Return no payloads, and leave the delivery count unchanged (JUSTID). With a policy, that holds only for the consumer's own entries.
    #[n(8)]
    pub ids_only: bool,
    /// Move the group's position forward to this id if it is smaller (LASTID).
    #[n(9)]
    pub last_id: Option<EntryId>,
    /// See [`ReadGroup::is_continuation`](crate::ReadGroup::is_continuation).
    #[n(10)]
    #[cbor(with = "codec::flag", has_nil)]
    pub is_continuation: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Claimed {
    /// The claimed entries, in the requested order.
    #[n(0)]
    pub ids: Vec<EntryId>,
    /// An entry did not fit: it and the ids after it are unchanged.
    #[n(1)]
    pub more: bool,
    /// See [`Delivery::is_suspect`](crate::Delivery::is_suspect).
    #[n(2)]
    #[cbor(with = "codec::flag", has_nil)]
    pub is_suspect: bool,
}

/// The new delivery time of a claimed entry. A time in the future is replaced by now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum DeliveryTime {
    #[n(0)]
    Now,
    /// This many milliseconds ago (IDLE).
    #[n(1)]
    IdleMs(#[n(0)] u64),
    /// This time, in milliseconds since the Unix epoch (TIME).
    #[n(2)]
    UnixMs(#[n(0)] u64),
}

impl Apply for Claim {
    type Reply = Claimed;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        size_of_val(self.ids.as_slice())
    }

    fn check(&self) -> Result<(), Refusal> {
        check_ids(&self.ids, 0)?;
        Refusal::check_limit("delivery_count", self.delivery_count.unwrap_or(0), DELIVERY_COUNT_MAX)
    }

    fn ids(&self) -> u64 {
        self.ids.len() as u64
    }

    fn ids_mut(&mut self) -> Option<&mut Vec<EntryId>> {
        Some(&mut self.ids)
    }

    fn summarize(&self, reply: &Claimed, summary: &mut Summary) {
        summary.ids(&reply.ids);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Claimed, Stop> {
        let now_ms = context.now_ms;
        let (offset, rules) = (context.state.time_offset(), context.state.rule_set());
        let (entries, group) = context.state.keyspace.find_group_mut(&self.stream, &self.group)?;
        self.check_pause(group, now_ms)?;
        if let Some(last_id) = self.last_id
            && group.position().last_id() < last_id
        {
            group.note_finished(group.position().last_id(), last_id);
            group.position_mut().keep_rewinds();
            // The next deferred entry extends its range over the skipped ones.
            if let Some(ids) = group.deferred_ids_mut() {
                ids.clear();
            }
            let after = group.position().last_id();
            group.queue_mut().skip_replays(after, last_id);
            group.set_position(last_id, group.position().entries_read());
        }
        // Even if nothing is claimed.
        let consumer = group.consumers_mut().seen(&self.consumer, now_ms);
        let delivered_ms = self.delivery_time.resolve(now_ms, offset);

        let mut cursor = entries.cursor(context.blocks);
        let mut budget = context.budget.narrowed(0, 0);
        let mut ids = Vec::new();
        let mut has_suspect = false;
        for &id in &self.ids {
            let Some(packed_len) = group.packed_len(id, &mut cursor)? else {
                // The entry was deleted, so no consumer can process it. It is no longer pending, whatever its consumer
                // and idle time.
                group.discard_deleted(id, now_ms);
                continue;
            };
            let pending = group.pending().get(id).copied();
            let count_before = match pending {
                Some(pending) if !pending.is_claimable(self.min_idle_ms, now_ms) => continue,
                Some(pending) => pending.delivery_count,
                None if self.force && group.unread().waiting(id).is_none() => 1,
                None => continue,
            };
            // Workers also claim their own entries only to reset the idle time. They have lost no delivery then.
            let is_renewal = self.min_idle_ms == 0 && pending.is_some_and(|it| it.consumer == Some(consumer));
            let same_delivery =
                pending.filter(|it| is_renewal && !self.ids_only && (rules.has_just_claimed)(group, it, now_ms));
            let counts = if self.ids_only {
                (rules.is_delivery_without_fields)(group, id, consumer)
            } else {
                same_delivery.is_none()
            };
            // With a new time, a worker could repeat that delivery forever.
            let delivered_ms = same_delivery.map_or(delivered_ms, |it| it.delivered_ms);
            let is_suspect = if !counts {
                false
            } else if !is_renewal {
                group.is_suspect_if_claimed(id)
            } else if self.delivery_count.is_some() {
                group.is_suspect(id)
            } else {
                group.is_suspect_if_repeated(id)
            };
            let is_alone = ids.is_empty() && !self.is_continuation;
            if has_suspect || is_suspect && !is_alone {
                if is_renewal {
                    // The consumer may still work on it.
                    group.give_claimed(id, consumer, delivered_ms, count_before, false);
                }
                continue;
            }
            if !group.admit_claim(id, consumer, counts, now_ms) {
                continue;
            }
            if !self.ids_only && !budget.admit(packed_len) {
                break;
            }
            let counted = count_before.saturating_add(u64::from(counts)).min(DELIVERY_COUNT_MAX);
            let delivery_count = self.delivery_count.unwrap_or(counted);
            if counts
                && !is_renewal
                && let Some(pending) = &pending
            {
                group.note_claim(pending, consumer);
            }
            group.give_claimed(id, consumer, delivered_ms, delivery_count, counts);
            ids.push(id);
            has_suspect |= is_suspect;
        }
        if !ids.is_empty() {
            group.consumers_mut().active(consumer, now_ms);
        }
        context.budget.settle(&budget);
        context.state.keyspace.touch(&self.stream, context.index);
        Ok(Claimed { ids, more: budget.is_cut(), is_suspect: has_suspect })
    }

    fn delivered<'a>(&'a self, reply: &'a Claimed) -> Vec<(&'a StreamName, &'a [EntryId])> {
        if self.ids_only { Vec::new() } else { vec![(&self.stream, &reply.ids)] }
    }
}

impl DeliveryTime {
    /// A time before the epoch or in the future becomes now, as in Redis.
    pub(crate) fn resolve(self, now_ms: u64, offset: TimeOffset) -> u64 {
        match self {
            DeliveryTime::Now => now_ms,
            DeliveryTime::IdleMs(idle_ms) => now_ms.checked_sub(idle_ms).unwrap_or(now_ms),
            DeliveryTime::UnixMs(unix_ms) => offset.to_clock(unix_ms).min(now_ms),
        }
    }
}
