//! Checks a group read, and applies it to each of its streams.

use super::suspects::Suspects;
use super::{Delivered, Delivery, GroupRead, GroupReadFrom, Obstacles, ReadGroup, Reader};
use crate::commands::common::apply::{Apply, Context, Stop};
use crate::encoding::digest::Summary;
use crate::limits::{COUNT_MAX, GROUP_READ_STREAMS_MAX};
use crate::stream::group::policy::expiry::DeadlineClock;
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;
use crate::types::quota::QuotaPart;
use crate::types::refusal::Refusal;

impl Apply for ReadGroup {
    type Reply = Delivered;

    fn keys(&self) -> Vec<&StreamName> {
        self.streams.iter().map(|read| &read.stream).collect()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        if self.streams.is_empty() {
            return Err(Refusal::invalid("streams", "at least one stream is needed"));
        }
        Refusal::check_limit("streams", self.streams.len() as u64, GROUP_READ_STREAMS_MAX as u64)?;
        Refusal::check_limit("count", self.count.into(), COUNT_MAX.into())?;
        if 0 < self.total_max && self.total_max < self.count {
            return Err(Refusal::invalid("total_max", "must not be smaller than count"));
        }
        Ok(())
    }

    fn summarize(&self, reply: &Delivered, summary: &mut Summary) {
        reply.streams.iter().for_each(|delivery| summary.ids(&delivery.ids));
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Delivered, Stop> {
        let rules = context.state.rule_set();
        let clock = DeadlineClock { unix_ms: context.unix_ms(), zero_is_none: rules.zero_is_no_deadline };
        let keyspace = &mut context.state.keyspace;
        // Before any delivery: one missing group refuses the whole read.
        let mut suspects = Suspects::before(self, keyspace, context.now_ms)?;
        let mut budget = context.budget.narrowed(self.bytes_max, self.total_max);
        let mut obstacles = Obstacles::default();
        let mut streams = vec![Delivery::default(); self.streams.len()];
        for position in suspects.order(self.streams.len()) {
            let (Some(GroupRead { stream, from }), Some(delivery)) =
                (self.streams.get(position), streams.get_mut(position))
            else {
                continue;
            };
            let lacks_room = keyspace.lacks_room_for(QuotaPart::Deliveries, stream);
            let (entries, group) = keyspace.group_to_read(stream, &self.group)?;
            // Even if nothing is delivered.
            let consumer = group.consumers_mut().seen(&self.consumer, context.now_ms);
            let is_paused = group.limits().is_paused() && !crate::mutant!(PauseIgnored);
            let reader = Reader { entries, group, consumer, now_ms: context.now_ms, blocks: context.blocks };
            match from {
                // Also during a pause. A worker that starts would take an empty reply for the end of its entries.
                GroupReadFrom::PendingAfter(after) => {
                    let follows_others = rules.spares_later_streams && suspects.has_own_before(position);
                    *delivery = reader.repeat_pending(*after, self, follows_others, rules, &mut budget)?;
                }
                GroupReadFrom::New if is_paused || suspects.is_delivered => {}
                GroupReadFrom::New if reader.group.policy().is_some() => {
                    let is_alone = suspects.is_allowed;
                    *delivery =
                        reader.deliver_by_policy(self, clock, is_alone, lacks_room, &mut budget, &mut obstacles)?;
                }
                GroupReadFrom::New => *delivery = reader.deliver_without_policy(self, &mut budget, &mut obstacles)?,
            }
            suspects.note(delivery);
            keyspace.tokens = group.pending().next_token().max(keyspace.tokens);
            keyspace.touch(stream, context.index);
        }
        context.budget.settle(&budget);
        obstacles.finish(streams, &budget)
    }

    fn delivered<'a>(&'a self, reply: &'a Delivered) -> Vec<(&'a StreamName, &'a [EntryId])> {
        self.streams
            .iter()
            .map(|read| &read.stream)
            .zip(reply.streams.iter().map(|delivery| delivery.ids.as_slice()))
            .collect()
    }
}

impl ReadGroup {
    /// Acknowledges the trimmed and redriven entries that a read with NOACK has delivered. That must wait until the reply has their
    /// fields, of which the group may have the only copy.
    pub(crate) fn acknowledge(&self, reply: &Delivered, context: &mut Context<'_>) {
        for (GroupRead { stream, .. }, delivery) in self.streams.iter().zip(&reply.streams) {
            if delivery.first_token.is_some()
                && !delivery.claimed.is_empty()
                && let Ok((_, group)) = context.state.keyspace.group_to_read(stream, &self.group)
            {
                for &id in &delivery.ids {
                    group.remove_pending(id);
                }
                context.state.keyspace.touch(stream, context.index);
            }
        }
    }
}
