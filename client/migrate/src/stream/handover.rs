//! Turns the retries and the scheduled entries of a stream into entries that the groups of the target have not read.
//!
//! This makes the sides differ, so it follows the final comparison. The mark of the stream stays incomplete, so after an interruption
//! the same command restores the copy and starts again.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use millstream_streams::EntryId;

use super::entries;
use super::groups::set_position;
use super::info::StreamInfo;
use super::retries::{Retries, all_ids, skips_appended};
use super::schedule::Snapshot;
use crate::context::{Context, Database};
use crate::error::{Error, Result};
use crate::key::{Key, Writes};
use crate::net::commands::words;
use crate::options::RetryMethod;
use crate::report::Finding;
use crate::retry::retry;
use crate::writer::now_ms;

/// Each may hold a full transaction.
const CONCURRENT_STREAMS: usize = 32;
const IDS_PER_ACK: usize = 1_000;

/// Hands over what the final step has recorded for a database. A stream for which that fails is reported as not copied.
pub(crate) async fn run(context: &Context<'_>, database: &Database) -> Result<()> {
    let retries = database.retries.take();
    let snapshots = database.snapshots.take();
    let none = Retries::new();
    let hand_over = async |name: &Vec<u8>| {
        let key = Key::new(name, context, database);
        match hand_over(&key, retries.get(name).unwrap_or(&none), snapshots.get(name)).await {
            Err(Error::Changed(cause) | Error::Rejected(cause) | Error::Limit(cause)) => {
                key.report(Finding::NotCopied, &format!("some retries or scheduled entries: {cause}"))
            }
            outcome => outcome,
        }
    };
    let names: BTreeSet<&Vec<u8>> = retries.keys().chain(snapshots.keys()).collect();
    stream::iter(names).map(Ok).try_for_each_concurrent(CONCURRENT_STREAMS, hand_over).await
}

async fn hand_over(key: &Key<'_, '_>, retries: &Retries, snapshot: Option<&Snapshot>) -> Result<()> {
    let timeout = key.context.timeout;
    let stream = retry(timeout, async |_| StreamInfo::read(key, key.target).await).await?;
    let appended = if key.context.retries == Some(RetryMethod::Append) { all_ids(retries) } else { BTreeSet::new() };
    let scheduled = snapshot.map_or(&[][..], |snapshot| &snapshot.scheduled);
    // The retries directly follow the last id, which also suits an application that chooses ids. Scheduled entries get the time,
    // as they do in Millstream.
    let now = EntryId::new(key.database.writer.target_time(now_ms()).try_into().unwrap_or(0), 0);
    let last_retry = after(stream.last_id, appended.len())?;
    let before_scheduled = if scheduled.is_empty() { last_retry } else { last_retry.max(now) };
    let last_id = after(before_scheduled, scheduled.len())?;

    retry(timeout, async |has_failed| {
        // The ids are fixed, so the last one of the target shows what an earlier attempt has appended.
        let mut written = stream.last_id;
        if has_failed {
            key.database.writer.settle().await?;
            written = StreamInfo::read(key, key.target).await?.last_id;
        }
        if last_id < written {
            return Err(Error::Changed("another program has appended to the target".to_owned()));
        }
        let mut writes = Writes::new(key, last_id);
        append_retries(key, &stream, &appended, written, &mut writes).await?;
        move_groups(key, &stream, retries, appended.len(), &mut writes).await?;
        for (number, (count, fields)) in (1..).zip(scheduled) {
            let id = after(before_scheduled, number)?;
            if written < id {
                writes.flush_if_full().await?;
                writes.commands.add_encoded(words!["XADD", key.name, id], *count, fields);
            }
        }
        writes.flush().await.map(drop)
    })
    .await?;

    let retries: usize = retries.values().map(BTreeSet::len).sum();
    let (prefix, mut json) = key.subject().describe();
    json["retries"] = retries.into();
    json["scheduled"] = scheduled.len().into();
    let text = format!("handed over: {prefix}{retries} retries and {} scheduled entries", scheduled.len());
    key.context.report.event("handed_over", &text, json)
}

/// Appends copies of entries after the last id of `stream`, except those up to `written`.
async fn append_retries(
    key: &Key<'_, '_>,
    stream: &StreamInfo,
    ids: &BTreeSet<EntryId>,
    written: EntryId,
    writes: &mut Writes<'_>,
) -> Result<()> {
    let mut pages = entries::Pages::new(key.target, stream, EntryId::MIN..=stream.last_id);
    let mut found = 0;
    pages.skip_to(ids);
    while let Some(page) = pages.next(key).await? {
        for entry in entries::parse(&page)?.iter().filter(|entry| ids.contains(&entry.id)) {
            found += 1;
            let id = after(stream.last_id, found)?;
            if written < id {
                writes.flush_if_full().await?;
                writes.commands.add_encoded(words!["XADD", key.name, id], entry.fields.len(), entry.fields.encoded());
            }
        }
        pages.skip_to(ids);
    }
    if found < ids.len() {
        return Err(Error::Changed("another program has deleted entries in the target".to_owned()));
    }
    // A transaction continues after a failed command, and no entry may be acknowledged without its copy.
    writes.flush().await.map(drop)
}

/// Sets the positions of the groups, and then acknowledges the entries that they will read as new ones.
async fn move_groups(
    key: &Key<'_, '_>,
    stream: &StreamInfo,
    retries: &Retries,
    appended: usize,
    writes: &mut Writes<'_>,
) -> Result<()> {
    let last_retry = after(stream.last_id, appended)?;
    for (name, group) in &stream.groups {
        if appended == 0
            && let Some(first) = retries.get(name).and_then(BTreeSet::first)
        {
            set_position(key, name, first.prev().unwrap_or_default(), None, writes);
        } else if 0 < appended && group.last_id < last_retry && skips_appended(stream, name, group, retries) {
            let entries_read = (!key.has_redis_6()).then(|| stream.entries_added.saturating_add(appended as u64));
            set_position(key, name, last_retry, entries_read, writes);
        }
        writes.flush_if_full().await?;
    }
    writes.flush().await?;
    for (name, ids) in retries {
        for part in Vec::from_iter(ids).chunks(IDS_PER_ACK) {
            writes.commands.add_list(words!["XACK", key.name, name], part, &[]);
            writes.flush_if_full().await?;
        }
    }
    Ok(())
}

/// The id that is `count` places after another one, in the same millisecond.
fn after(id: EntryId, count: usize) -> Result<EntryId> {
    let sequence =
        id.seq.checked_add(count as u64).ok_or_else(|| Error::Limit(format!("no ids are left after {id}")))?;
    Ok(EntryId::new(id.ms, sequence))
}
