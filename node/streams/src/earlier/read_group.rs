//! XREADGROUP up to 0.6.0, which chose between the look-aheads of three releases.

use super::look_ahead_0_5::rewind_as_0_6;
use super::selection::Selection;
use crate::commands::common::apply::{Context, Stop};
use crate::commands::read_group::scan::Scan;
use crate::commands::read_group::{Obstacles, Reader, one_more};
use crate::commands::{Delivered, Delivery, GroupRead, GroupReadFrom, ReadGroup, Redelivery};
use crate::encoding::block::BlockError;
use crate::stream::group::Group;
use crate::stream::group::limits::Limits;
use crate::stream::group::pending::Pending;
use crate::stream::group::policy::Policy;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::rules::Rules;

pub(super) fn apply(command: &ReadGroup, context: &mut Context<'_>) -> Result<Delivered, Stop> {
    // Before any delivery: one missing group refuses the whole read.
    for GroupRead { stream, .. } in &command.streams {
        context.state.keyspace.find_group(stream, &command.group)?;
    }
    let mut budget = context.budget.narrowed(command.bytes_max, command.total_max);
    let mut streams: Vec<Delivery> = Vec::with_capacity(command.streams.len());
    let rules = context.state.rules();
    let mut has_suspect = false;
    let mut obstacles = Obstacles::default();
    for GroupRead { stream, from } in &command.streams {
        let keyspace = &mut context.state.keyspace;
        let (entries, group) = if rules < Rules::V0_6 {
            keyspace.find_group_mut(stream, &command.group)?
        } else {
            keyspace.group_to_read(stream, &command.group)?
        };
        // Even if nothing is delivered.
        let consumer = group.consumers_mut().seen(&command.consumer, context.now_ms);
        let reader = Reader { entries, group, consumer, now_ms: context.now_ms, blocks: context.blocks };
        streams.push(match from {
            _ if reader.group.limits().is_paused() => Delivery::default(),
            GroupReadFrom::New if reader.group.policy().is_some() && has_suspect => Delivery::default(),
            GroupReadFrom::New if reader.group.policy().is_some() => {
                let delivery = reader.earlier_by_policy(command, rules, &mut budget, &mut obstacles)?;
                has_suspect = delivery.is_suspect;
                delivery
            }
            GroupReadFrom::New => reader.earlier_without_policy(command, &mut budget, &mut obstacles)?,
            GroupReadFrom::PendingAfter(after) => {
                let counts =
                    if rules < Rules::V0_4 { |_: &Limits, _: &Pending, _| true } else { Limits::counts_repetition };
                let ids = reader.earlier_repeat_pending(*after, command.count(), &mut budget, counts)?;
                Delivery { ids, ..Delivery::default() }
            }
        });
        let next_token = group.pending().next_token();
        if Rules::V0_6 <= rules {
            keyspace.tokens = keyspace.tokens.max(next_token);
        }
        keyspace.touch(stream, context.index);
    }
    context.budget.settle(&budget);
    obstacles.finish(streams, &budget)
}

impl Reader<'_> {
    /// Claims idle entries if requested, then delivers new ones.
    fn earlier_without_policy(
        mut self,
        read: &ReadGroup,
        budget: &mut Budget,
        obstacles: &mut Obstacles,
    ) -> Result<Delivery, BlockError> {
        let (mut ids, claimed) = match read.claim_min_idle_ms {
            Some(min_idle_ms) => self.claim(min_idle_ms, read.count(), budget)?,
            None => (Vec::new(), Vec::new()),
        };
        if !self.group.unread().is_empty() {
            ids.extend(self.earlier_unread(read.count() - ids.len(), read.no_ack, budget, obstacles)?);
        }
        if self.group.unread().is_empty() {
            ids.extend(self.deliver_new(read.count() - ids.len(), read.no_ack, budget)?);
        }
        let gained = !ids.is_empty() && (!read.no_ack || !claimed.is_empty());
        if gained {
            self.group.consumers_mut().active(self.consumer, self.now_ms);
        }
        Ok(Delivery { ids, claimed, ..Delivery::default() })
    }

    /// Delivers the unread entries that a removed policy has left, the smallest ids first.
    #[cold]
    fn earlier_unread(
        &mut self,
        count: usize,
        no_ack: bool,
        budget: &mut Budget,
        obstacles: &mut Obstacles,
    ) -> Result<Vec<EntryId>, BlockError> {
        let &mut Reader { entries, ref mut group, consumer, now_ms, blocks } = self;
        let (mut scan, mut cursor) = (Scan::new(entries, blocks, budget), entries.cursor(blocks));
        let mut ids = Vec::new();
        while ids.len() < count {
            scan.refill_ranges_or_lists(group)?;
            let Some(id) = group.unread().all_waiting().keys().next().copied() else { break };
            if let Some(segment) = entries.offloaded_at(id) {
                scan.missing = Some(segment);
                break;
            }
            match cursor.get(id)? {
                Some(entry) if budget.admit(entry.packed_len() as u64) => ids.push(id),
                None if budget.examine() => {}
                _ => break,
            }
            group.queue_mut().forget_waiting(id);
        }
        for &id in &ids {
            if no_ack { group.note_finished(id, id) } else { group.give(id, consumer, now_ms, 1) }
        }
        let missing = scan.missing;
        obstacles.add(scan.finish(budget) && ids.is_empty(), missing);
        Ok(ids)
    }

    /// Delivers the entries that wait for a reader, then claims idle ones if requested, then delivers new ones.
    fn earlier_by_policy(
        self,
        read: &ReadGroup,
        rules: Rules,
        budget: &mut Budget,
        obstacles: &mut Obstacles,
    ) -> Result<Delivery, BlockError> {
        let Reader { entries, group, consumer, now_ms, blocks } = self;
        let keeps_unread = Rules::V0_5 <= rules && group.convert_to_unread();
        let capacity = group.capacity_for(consumer);
        if capacity == 0 {
            return Ok(Delivery::default());
        }
        let mut count = capacity.min(group.limits().rate_allowance(now_ms)).min(read.count() as u64) as usize;
        let looks_ahead = group.policy().is_some_and(Policy::looks_ahead);
        let is_probe = group.limits().is_circuit_open();
        let mut scan = Scan::new(entries, blocks, budget);
        let read_new = |scan: &mut Scan<'_>, group: &mut Group, count, budget: &mut Budget| match count {
            0 => Ok(Vec::new()),
            _ if keeps_unread && group.policy().is_some_and(Policy::reorders) => {
                scan.read_new_by(rules, group, count, budget)
            }
            _ if looks_ahead => scan.make_pending(rules, group).map(|()| Vec::new()),
            _ => scan.take_or_hold(rules, group, count, budget),
        };
        let mut new = Vec::new();
        if 0 < count {
            if Rules::V0_6 <= rules && keeps_unread && looks_ahead {
                rewind_as_0_6(group, entries);
            }
            scan.reclassify_waiting(group, Group::update_place)?;
            if keeps_unread {
                scan.refill_ranges_or_lists(group)?
            } else {
                scan.read_deferred(group)?
            }
            // A probe is a new entry if possible, because those that have failed may be the cause.
            if looks_ahead || is_probe {
                new = read_new(&mut scan, group, count, budget)?;
            }
            // The entries that the scan has not reached may have the next turn.
            if keeps_unread && looks_ahead && scan.is_spent() {
                count = 1;
            }
        }
        let mut again = Selection {
            entries,
            cursor: entries.cursor(blocks),
            count: count - new.len(),
            taken: Vec::new(),
            now_ms,
            rules,
            has_suspect: false,
            missing: None,
            skipped: 0,
        };
        if is_probe
            && again.has_room()
            && let Some(id) = group.next_probe()
        {
            let value = group.queue().value_of(id);
            again.take_in_turn(group, id, value, budget)?;
        }
        again.take_ready(group, budget)?;
        again.take_turns(group, budget)?;
        if let Some(min_idle_ms) = read.claim_min_idle_ms {
            again.take_idle(group, min_idle_ms, budget)?;
        }
        if !looks_ahead && !is_probe {
            new = read_new(&mut scan, group, again.count - again.taken.len(), budget)?;
        }
        let missing = again.missing.or(scan.missing);
        let is_unfinished = scan.finish(budget);

        let Selection { taken: again, mut cursor, has_suspect, .. } = again;
        // Nothing else changes a pending entry from here on, so the tokens are consecutive.
        let first_token = Some(group.pending().next_token());
        again.iter().for_each(|pending| group.give(pending.id, consumer, now_ms, one_more(pending.delivery_count)));
        new.iter().for_each(|id| group.give(*id, consumer, now_ms, 1));
        let claimed =
            again.iter().map(|it| Redelivery { idle_ms: it.idle_ms(now_ms), delivery_count: it.delivery_count });
        let ids = if again.is_empty() { new } else { again.iter().map(|pending| pending.id).chain(new).collect() };
        let has_more = 0 < group.backlog(entries);
        group.limits_mut().note_deliveries(ids.len() as u64, has_more, now_ms);
        if ids.is_empty() {
            obstacles.add(is_unfinished, missing);
            return Ok(Delivery::default());
        }
        if read.no_ack {
            for &id in &ids {
                // The reply needs the copy of an entry that is no longer in the stream, so that entry stays pending.
                if group.queue().copy_of(id).is_none() || cursor.contains(id)? {
                    group.remove_pending(id);
                }
            }
        }
        group.consumers_mut().active(consumer, now_ms);
        Ok(Delivery { ids, claimed: claimed.collect(), first_token, is_suspect: has_suspect })
    }
}
