//! Copies groups with their consumers and pending entries.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use futures::future::try_join;
use millstream_streams::EntryId;

use super::info::{Group, StreamInfo, consumers};
use super::pending::{Comparison, Pending, SUBSTITUTE_CONSUMER};
use crate::error::Result;
use crate::key::{Key, Writes};
use crate::net::commands::words;

type Names = BTreeSet<Vec<u8>>;

/// The consumers of a group in the source and in the target, without the one that stands in for released entries.
pub(super) async fn consumers_of_both(key: &Key<'_, '_>, group: &[u8]) -> Result<(Names, Names)> {
    let (source, mut target) =
        try_join(consumers(&key.source, key.name, group), consumers(key.target, key.name, group)).await?;
    if !key.context.limits.has_xnack && !source.contains(SUBSTITUTE_CONSUMER.as_bytes()) {
        target.remove(SUBSTITUTE_CONSUMER.as_bytes());
    }
    Ok((source, target))
}

/// Creates and deletes groups and consumers, and copies the pending entries. Positions are left to [`copy_positions`].
///
/// Returns false if a pending entry cannot be copied, because the target no longer has the entry.
pub(super) async fn copy(
    key: &Key<'_, '_>,
    source: &StreamInfo,
    target: &StreamInfo,
    writes: &mut Writes<'_>,
) -> Result<bool> {
    for name in target.groups.keys().filter(|name| !source.groups.contains_key(*name)) {
        writes.commands.add(words!["XGROUP", "DESTROY", key.name, name]);
        writes.flush().await?;
    }
    for (name, group) in source.groups.iter().filter(|(name, _)| !target.groups.contains_key(*name)) {
        key.context.limits.check_name("group", name)?;
        writes.commands.add(words!["XGROUP", "CREATE", key.name, name, group.last_id]);
        writes.flush_if_full().await?;
    }
    writes.flush().await?;
    for (name, group) in &source.groups {
        let copied = target.groups.get(name).copied().unwrap_or_default();
        // Before the pending entries: deleting a consumer discards those that it has.
        if 0 < group.consumers + copied.consumers {
            copy_consumers(key, name, writes).await?;
        }
        if 0 < group.pending + copied.pending && !copy_pending(key, name, EntryId::MIN..=source.last_id, writes).await?
        {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn copy_consumers(key: &Key<'_, '_>, group: &[u8], writes: &mut Writes<'_>) -> Result<()> {
    let (source, target) = consumers_of_both(key, group).await?;
    for consumer in target.difference(&source) {
        writes.commands.add(words!["XGROUP", "DELCONSUMER", key.name, group, consumer]);
        writes.flush_if_full().await?;
    }
    for consumer in source.difference(&target) {
        key.context.limits.check_name("consumer", consumer)?;
        writes.commands.add(words!["XGROUP", "CREATECONSUMER", key.name, group, consumer]);
        writes.flush_if_full().await?;
    }
    writes.flush().await.map(drop)
}

/// Copies the pending entries within a range of ids. Returns false if the target no longer has one of the entries.
pub(super) async fn copy_pending(
    key: &Key<'_, '_>,
    group: &[u8],
    ids: RangeInclusive<EntryId>,
    writes: &mut Writes<'_>,
) -> Result<bool> {
    // The replies below must be those to the claims.
    writes.flush().await?;
    let mut comparison = Comparison::new(group, ids);
    while let Some(differences) = comparison.next(key).await? {
        if !differences.only_in_target.is_empty() {
            writes.commands.add_list(words!["XACK", key.name, group], &differences.only_in_target, &[]);
        }
        let mut claimed = 0;
        let mut to_skip = writes.commands.count();
        let is_alike = |one: &Pending, other: &Pending| {
            (&one.consumer, one.deliveries, one.delivered_ms) == (&other.consumer, other.deliveries, other.delivered_ms)
        };
        let mut runs = differences.wrong.chunk_by(is_alike).peekable();
        loop {
            while !writes.is_full()
                && let Some(run) = runs.next()
            {
                add_claim(key, group, run, writes);
            }
            for reply in writes.flush().await?.iter().skip(std::mem::take(&mut to_skip)) {
                // XCLAIM returns the ids, and XNACK their number.
                claimed += reply.element().items().map(|ids| ids.len()).or_else(|_| reply.element().parse())?;
            }
            if runs.peek().is_none() {
                break;
            }
        }
        if claimed < differences.wrong.len() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Adds one command for pending entries that differ only in their ids.
fn add_claim(key: &Key<'_, '_>, group: &[u8], run: &[Pending], writes: &mut Writes<'_>) {
    let ids: Vec<EntryId> = run.iter().map(|pending| pending.id).collect();
    let Pending { consumer, deliveries, delivered_ms, .. } = &run[0];
    let Some(consumer) = consumer else {
        let options = words!["RETRYCOUNT", deliveries, "FORCE"];
        return writes.commands.add_list(words!["XNACK", key.name, group, "FAIL", "IDS", ids.len()], &ids, options);
    };
    // Unlike an idle time, a point in time stays correct while the command waits. A released entry gets the earliest one,
    // so that any claim takes it.
    let time = delivered_ms.map_or(0, |(from, to)| key.database.writer.target_time(from.midpoint(to))).max(1);
    let options = words!["TIME", time, "RETRYCOUNT", deliveries, "FORCE", "JUSTID"];
    writes.commands.add_list(words!["XCLAIM", key.name, group, consumer, "0"], &ids, options);
}

/// Without `entries_read`, the server estimates it.
pub(super) fn set_position(
    key: &Key<'_, '_>,
    group: &[u8],
    id: EntryId,
    entries_read: Option<u64>,
    writes: &mut Writes<'_>,
) {
    match entries_read {
        Some(read) => writes.commands.add(words!["XGROUP", "SETID", key.name, group, id, "ENTRIESREAD", read]),
        None => writes.commands.add(words!["XGROUP", "SETID", key.name, group, id]),
    }
}

/// Sets the positions that differ. It must follow XSETID, because servers limit `entries_read` to the entries added.
pub(super) async fn copy_positions(
    key: &Key<'_, '_>,
    source: &StreamInfo,
    target: &StreamInfo,
    writes: &mut Writes<'_>,
) -> Result<()> {
    for (name, group) in &source.groups {
        let (id, entries_read) = source.position(group);
        if target.groups.get(name).map(|Group { last_id, entries_read, .. }| (*last_id, *entries_read))
            != Some((id, entries_read))
        {
            set_position(key, name, id, entries_read, writes);
            writes.flush_if_full().await?;
        }
    }
    Ok(())
}
