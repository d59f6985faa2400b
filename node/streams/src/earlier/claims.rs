//! XCLAIM and XAUTOCLAIM up to 0.6.0. A claim made no suspects. XCLAIM ignored continuations, and succeeded without entries in a
//! paused group.

use super::groups::is_suspect;
use crate::commands::common::apply::{Context, Stop};
use crate::commands::{AutoClaim, AutoClaimed, Claim, Claimed};
use crate::limits::{AUTOCLAIM_SCAN_FACTOR, DELIVERY_COUNT_MAX};
use crate::stream::group::pending::Pending;
use crate::types::entry_id::EntryId;
use crate::types::rules::Rules;

pub(super) fn claim(command: &Claim, context: &mut Context<'_>) -> Result<Claimed, Stop> {
    let now_ms = context.now_ms;
    let offset = context.state.time_offset();
    let rules = context.state.rules();
    let (entries, group) = context.state.keyspace.find_group_mut(&command.stream, &command.group)?;
    if let Some(last_id) = command.last_id
        && group.position().last_id() < last_id
    {
        group.note_finished(group.position().last_id(), last_id);
        // The next deferred entry extends its range over the skipped ones.
        if let Some(ids) = group.deferred_ids_mut() {
            ids.clear();
        }
        group.set_position(last_id, group.position().entries_read());
    }
    // Even if nothing is claimed.
    let consumer = group.consumers_mut().seen(&command.consumer, now_ms);
    let delivered_ms = command.delivery_time.resolve(now_ms, offset);

    let mut cursor = entries.cursor(context.blocks);
    let mut budget = context.budget.narrowed(0, 0);
    let mut ids = Vec::new();
    let mut has_suspect = false;
    for &id in &command.ids {
        let Some(packed_len) = group.packed_len(id, &mut cursor)? else {
            // The entry was deleted, so no consumer can process it. It is no longer pending, whatever its consumer
            // and idle time.
            group.discard_deleted(id, now_ms);
            continue;
        };
        let count_before = match group.pending().get(id) {
            Some(pending) if !pending.is_claimable(command.min_idle_ms, now_ms) => continue,
            Some(pending) => pending.delivery_count,
            None if command.force && group.unread().waiting(id).is_none() => 1,
            None => continue,
        };
        let is_suspect = !command.ids_only && is_suspect(group, id, rules);
        if !ids.is_empty() && must_stay_apart(is_suspect, has_suspect, rules)
            || !group.admit_claim(id, consumer, !command.ids_only, now_ms)
        {
            continue;
        }
        if !command.ids_only && !budget.admit(packed_len) {
            break;
        }
        let counted = count_before.saturating_add(u64::from(!command.ids_only)).min(DELIVERY_COUNT_MAX);
        let delivery_count = command.delivery_count.unwrap_or(counted);
        group.give_claimed(id, consumer, delivered_ms, delivery_count, !is_extension(command.ids_only, rules));
        ids.push(id);
        has_suspect |= is_suspect;
    }
    if !ids.is_empty() {
        group.consumers_mut().active(consumer, now_ms);
    }
    context.budget.settle(&budget);
    context.state.keyspace.touch(&command.stream, context.index);
    Ok(Claimed { ids, more: budget.is_cut(), is_suspect: false })
}

pub(super) fn auto_claim(command: &AutoClaim, context: &mut Context<'_>) -> Result<AutoClaimed, Stop> {
    let now_ms = context.now_ms;
    let rules = context.state.rules();
    let (entries, group) = context.state.keyspace.find_group_mut(&command.stream, &command.group)?;
    // Even if nothing is claimed.
    let consumer = group.consumers_mut().seen(&command.consumer, now_ms);

    let count = command.count as usize;
    let mut cursor = entries.cursor(context.blocks);
    let mut budget = context.budget.narrowed(0, 0);
    let mut next = EntryId::MIN;
    let mut claimed = Vec::new();
    let mut deleted = Vec::new();
    for (looked_at, pending) in group.pending().iter_from(command.start).enumerate() {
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
        if !pending.is_claimable(command.min_idle_ms, now_ms) {
            continue;
        }
        if !command.ids_only && !budget.admit(packed_len) {
            next = pending.id;
            break;
        }
        claimed.push(*pending);
    }

    for id in &deleted {
        group.discard_deleted(*id, now_ms);
    }
    let (mut has_any, mut has_suspect, mut has_ended) = (false, false, false);
    claimed.retain(|&Pending { id, delivery_count, .. }| {
        let is_suspect = !command.ids_only && is_suspect(group, id, rules);
        let stays_apart = has_any && must_stay_apart(is_suspect, has_suspect, rules);
        if stays_apart && !has_ended && Rules::V0_5 <= rules {
            (next, has_ended) = (id, true);
        }
        if stays_apart || has_ended || !group.admit_claim(id, consumer, !command.ids_only, now_ms) {
            return false;
        }
        has_any = true;
        has_suspect |= is_suspect;
        let delivery_count = delivery_count.saturating_add(u64::from(!command.ids_only)).min(DELIVERY_COUNT_MAX);
        group.give_claimed(id, consumer, now_ms, delivery_count, !is_extension(command.ids_only, rules));
        true
    });
    if !claimed.is_empty() {
        group.consumers_mut().active(consumer, now_ms);
    }
    context.budget.settle(&budget);
    context.state.keyspace.touch(&command.stream, context.index);
    Ok(AutoClaimed { cursor: next, ids: claimed.iter().map(|pending| pending.id).collect(), deleted })
}

/// Returns true if a claim that has taken entries must not take the next one, because one of them may crash the consumer.
fn must_stay_apart(is_suspect: bool, has_suspect: bool, rules: Rules) -> bool {
    if rules < Rules::V0_5 { is_suspect && has_suspect } else { is_suspect || has_suspect }
}

/// Before 0.6.0, each claim began a new delivery.
fn is_extension(ids_only: bool, rules: Rules) -> bool {
    ids_only && Rules::V0_6 <= rules
}
