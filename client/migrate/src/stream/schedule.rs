//! Reads the scheduled entries of a stream in Millstream.
//!
//! They keep becoming due after the application has stopped, so the stream may never stand still. The final step therefore copies
//! and compares a snapshot: the stream at one moment, with the entries that were scheduled then. The server appends them in the order
//! of their tickets, which leaves the sum of added and scheduled entries unchanged. So the entries that are scheduled at any moment
//! are the last ones of an earlier list, and that sum gives their number.

use bytes::Bytes;
use millstream_streams::EntryId;

use super::entries::Entry;
use super::info::StreamInfo;
use crate::error::{Error, Result};
use crate::key::Key;
use crate::net::commands::command;
use crate::net::reply::Reply;
use crate::report::{Finding, Subject};

const PAGE_COUNT: usize = 1_000;
/// Attempts to read both counters without an append between them.
const READ_ATTEMPTS: usize = 20;

pub(crate) struct Snapshot {
    pub(super) stream: StreamInfo,
    /// In the order in which they are due: the number of names and values, and their encoding.
    pub(super) scheduled: Vec<(usize, Bytes)>,
}

/// Takes a snapshot if the stream has scheduled entries, and replaces `source` by it.
pub(crate) async fn take_snapshot(key: &Key<'_, '_>, source: &mut StreamInfo) -> Result<()> {
    key.database.snapshots.borrow_mut().remove(key.name);
    let sum = added_and_scheduled(key).await?;
    if sum == source.entries_added_in_server {
        return Ok(());
    }
    let mut scheduled = Vec::new();
    let mut next = Some(EntryId::MIN);
    while let Some(start) = next {
        let [page] =
            key.source.call(command!["XSCHEDULE", "LIST", key.name, "START", start, "COUNT", PAGE_COUNT]).await?;
        let [cursor, entries] = page.element().first()?;
        for entry in entries.items()? {
            let fields = Entry::parse(entry)?.fields;
            scheduled.push((fields.len(), Bytes::copy_from_slice(fields.encoded())));
        }
        next = Some(cursor.parse::<EntryId>()?).filter(|cursor| !cursor.is_zero());
    }
    let stream = StreamInfo { is_snapshot: true, ..StreamInfo::read(key, &key.source).await? };
    let left = sum.checked_sub(stream.entries_added_in_server).ok_or_else(changed)?;
    let appended = (scheduled.len() as u64).checked_sub(left).ok_or_else(changed)?;
    scheduled.drain(..appended as usize);
    *source = stream.clone();
    if !scheduled.is_empty() {
        key.database.snapshots.borrow_mut().insert(key.name.to_vec(), Snapshot { stream, scheduled });
    }
    Ok(())
}

/// Replaces `source` by its snapshot, if it has one. The groups remain the current ones.
///
/// # Errors
///
/// [`Error::Changed`] if a program has appended, scheduled or cancelled entries since.
pub(crate) async fn use_snapshot(key: &Key<'_, '_>, source: &mut StreamInfo) -> Result<()> {
    let copy = |snapshot: &Snapshot| (snapshot.stream.clone(), snapshot.scheduled.len() as u64);
    let Some((stream, scheduled)) = key.database.snapshots.borrow().get(key.name).map(copy) else { return Ok(()) };
    if added_and_scheduled(key).await? != stream.entries_added_in_server.saturating_add(scheduled) {
        return Err(changed());
    }
    *source = StreamInfo { groups: std::mem::take(&mut source.groups), ..stream };
    Ok(())
}

/// Reports what happens to the scheduled entries.
pub(super) async fn report(key: &Key<'_, '_>) -> Result<()> {
    if key.database.snapshots.borrow().contains_key(key.name) {
        return Ok(());
    }
    let [page] = key.source.call(command!["XSCHEDULE", "LIST", key.name, "COUNT", "1"]).await?;
    let scheduled = total(&page)?;
    if scheduled == 0 {
        return Ok(());
    }
    if key.context.appends_scheduled && !key.context.is_final.get() {
        return key
            .report(Finding::Note, &format!("{scheduled} scheduled entries will be appended before they are due"));
    }
    key.report(Finding::NotCopied, &format!("{scheduled} scheduled entries"))?;
    let advice = "--append-scheduled appends scheduled entries to the target in the final step, before they are due";
    key.context.report.finding(Finding::Note, Subject::Server, advice)
}

/// Reports recurring schedules, which no target gets. Their entries keep the stream changing until they are paused.
pub(super) async fn report_recurring(key: &Key<'_, '_>) -> Result<()> {
    let mut start = Bytes::new();
    loop {
        let [page] = match key.source.call(command!["XSCHEDULE", "NAMES", key.name, "START", &start[..]]).await {
            Err(Error::Rejected(cause)) => {
                return key.report(Finding::Note, &format!("cannot list its schedules: {cause}"));
            }
            outcome => outcome?,
        };
        let [next, schedules] = page.element().first()?;
        if schedules.items()?.any(|schedule| schedule.field("paused").is_ok()) {
            return key.report(Finding::NotCopied, "recurring schedules; pause them before the final step");
        }
        if next.is_null() {
            return Ok(());
        }
        start = Bytes::copy_from_slice(next.bytes()?);
    }
}

async fn added_and_scheduled(key: &Key<'_, '_>) -> Result<u64> {
    let info = command!["XINFO", "STREAM", key.name];
    let added = |info: &Reply| info.element().field("entries-added")?.parse::<u64>();
    for _ in 0..READ_ATTEMPTS {
        let reads = info.clone().and(&command!["XSCHEDULE", "LIST", key.name, "COUNT", "1"]).and(&info);
        let [before, page, after] = key.source.call(reads).await?;
        if added(&before)? == added(&after)? {
            return Ok(added(&after)?.saturating_add(total(&page)?));
        }
    }
    Err(changed())
}

/// The number of all scheduled entries, from a reply to XSCHEDULE LIST.
fn total(page: &Reply) -> Result<u64> {
    page.element().first::<3>()?[2].parse()
}

fn changed() -> Error {
    Error::Changed("a program still appends, schedules or cancels entries".to_owned())
}
