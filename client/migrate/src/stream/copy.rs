//! Makes a stream in the target equal to that in the source, while the source may change.
//!
//! The order of the steps matters for pending entries whose entry has been deleted. Only an entry that exists can be claimed,
//! so the target gets a placeholder for it, which is deleted after the claim. Once the source has deleted an entry, the state
//! of its pending entries is final. So the target deletes an entry only after it has copied that state.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use futures::future::try_join;
use millstream_streams::EntryId;

use super::entries::{self, Comparison, Mismatch};
use super::groups;
use super::info::{End, SMALLEST_ID, StreamInfo};
use crate::error::{Error, Result};
use crate::key::{Key, Writes, fills_transaction};
use crate::mark::Mark;
use crate::net::commands::{Commands, command, words};

/// Groups whose pending entries are read together.
const GROUPS_PER_CALL: usize = 16;
/// Pending entries of each that are read at least.
const PENDING_COUNT_MIN: usize = 256;
/// The encoded field of a placeholder.
const PLACEHOLDER: &[u8] = b"$18\r\nmillstream-migrate\r\n$7\r\ndeleted\r\n";

/// A stream with its expiry in Unix milliseconds.
pub(crate) type Stream<'a> = (&'a StreamInfo, Option<i64>);

/// Returns whether it has changed the target. If so, it has also marked the key. `target` is `None` if the key is missing
/// or has another type.
///
/// # Errors
///
/// [`Error::Changed`] after it has deleted a stream that cannot be corrected, for example because the source has been
/// deleted and created again. The next attempt copies it from the start.
pub(crate) async fn copy(key: &Key<'_, '_>, source: Stream<'_>, target: Option<Stream<'_>>) -> Result<bool> {
    let (source, expiry_ms) = source;
    check_defaults(key, source, target.map(|(target, _)| target))?;
    let mut copy = StreamCopy { key, source, writes: Writes::new(key, source.last_id) };
    let empty = StreamInfo::default();
    let (target, target_expiry_ms) = match target.filter(|(target, _)| can_continue(source, target)) {
        Some(target) => target,
        None => {
            copy.create();
            (&empty, None)
        }
    };
    if !copy.copy_contents(target).await? {
        key.delete().await?;
        return Err(Error::Changed("the stream has changed in a way that needs a new copy".to_owned()));
    }
    copy.copy_counters(target);
    groups::copy_positions(key, source, target, &mut copy.writes).await?;
    if expiry_ms != target_expiry_ms {
        copy.writes.set_expiry(expiry_ms);
    }
    if !copy.writes.is_used() {
        return Ok(false);
    }
    copy.writes.flush().await?;

    let written = StreamInfo::read(key, key.target).await?;
    if source.last_id < written.last_id {
        return Err(Error::Changed("another program has appended to the target".to_owned()));
    }
    let mut commands = key.mark(Mark::Copied(written.mark_digest(key.expiry_in_mark(expiry_ms))));
    if let Some(settings @ (duration_s, keys_max)) = source.idempotency
        && written.idempotency.is_some_and(|own| own != settings)
    {
        commands.add(words!["XCFGSET", key.name, "IDMP-DURATION", duration_s, "IDMP-MAXSIZE", keys_max]);
    }
    key.database.writer.write(commands).await?;
    Ok(true)
}

/// Fails with [`Error::Limit`] if [`copy`] would create a stream or a group that gets [defaults](super::defaults).
pub(crate) fn check_defaults(key: &Key<'_, '_>, source: &StreamInfo, target: Option<&StreamInfo>) -> Result<()> {
    key.context.defaults.check(key.name, source, target.filter(|target| can_continue(source, target)))
}

/// Whether appends and deletions can turn the target into the source.
fn can_continue(source: &StreamInfo, target: &StreamInfo) -> bool {
    let has_other_fields =
        |(own, copy): (&End, &End)| own.zip(*copy).is_some_and(|(own, copy)| own.0 == copy.0 && own.1 != copy.1);
    let lacks_first = source.first_id().is_some_and(|first| first <= target.trimmed_id());
    target.last_id <= source.last_id
        && (!source.max_deleted_id.is_zero() || source.has_max_deleted_id_of(target))
        && !lacks_first
        && !source.ends.iter().zip(&target.ends).any(has_other_fields)
}

struct StreamCopy<'a, 'out> {
    key: &'a Key<'a, 'out>,
    /// The state at the start. Later entries are left to the next pass.
    source: &'a StreamInfo,
    writes: Writes<'a>,
}

impl StreamCopy<'_, '_> {
    /// Replaces the key by an empty stream.
    fn create(&mut self) {
        let name = self.key.name;
        self.key.set_compared(EntryId::MIN);
        self.writes.commands.add(words!["UNLINK", name]);
        self.writes.commands.add(words!["XGROUP", "CREATE", name, "millstream-migrate", "0", "MKSTREAM"]);
        self.writes.commands.add(words!["XGROUP", "DESTROY", name, "millstream-migrate"]);
    }

    /// Returns false if the target cannot be corrected.
    async fn copy_contents(&mut self, target: &StreamInfo) -> Result<bool> {
        let key = self.key;
        let source = self.source;
        let appended = self.append(target).await?;
        if !groups::copy(key, source, target, &mut self.writes).await? {
            return Ok(false);
        }
        let mut length = target.length + appended;
        let oldest = target.first_id().or(target.last_id.next().filter(|_| 0 < appended));
        let may_have_trimmed = oldest.is_some_and(|oldest| oldest <= source.trimmed_id());
        if may_have_trimmed && (0 < target.length || source.length != length) {
            self.trim(source.trimmed_id());
            length = self.target_length().await?;
        }

        // New entries are compared by the next pass, unless some must be deleted.
        let highest = if source.length < length { source.last_id } else { target.last_id };
        let mut comparison = Comparison::new(source, highest);
        loop {
            // After an append, the target is also shorter if the source has deleted entries meanwhile.
            let has_other_length =
                source.length < length || (length < source.length && target.last_id == source.last_id);
            let lowest = if has_other_length { EntryId::MIN } else { key.compared() };
            if comparison.has_reached(lowest) {
                break;
            }
            match comparison.step(key, lowest).await? {
                None => {}
                Some(Mismatch::Wrong(_)) => return Ok(false),
                Some(Mismatch::OnlyInTarget(ids)) => {
                    if !self.delete(&ids).await? {
                        return Ok(false);
                    }
                    length = self.target_length().await?;
                }
            }
        }
        key.set_compared(highest);
        Ok(true)
    }

    /// Appends the entries after the target's last id, and returns their number, including placeholders.
    async fn append(&mut self, target: &StreamInfo) -> Result<u64> {
        let key = self.key;
        let source = self.source;
        let report = &key.context.report;
        let mut left = source.entries_added.saturating_sub(target.entries_added).min(source.length);
        report.advance(|progress| progress.entries_left += left);
        let mut next = target.last_id.next();
        let mut count = entries::first_count(source);
        let mut appended = 0;
        let outcome = async {
            while let Some(start) = next.filter(|start| *start <= source.last_id) {
                // The source reads the next page while the target stores the previous one.
                let read = read_appends(key, source, start, &mut count);
                let (_, Appends { parts, entries: added, end }) = try_join(self.writes.flush(), read).await?;
                report.advance(|progress| {
                    progress.entries += added;
                    progress.entries_left -= added.min(left);
                });
                report.tally().entries_behind += added;
                left = left.saturating_sub(added);
                next = end.next();
                for part in parts {
                    appended += part.count() as u64;
                    self.writes.flush().await?;
                    self.writes.commands = part;
                }
            }
            Ok(())
        };
        let outcome = outcome.await;
        report.advance(|progress| progress.entries_left -= left);
        outcome.map(|()| appended)
    }

    /// Removes the entries up to an id. Unlike XDEL, this leaves the greatest deleted id unchanged.
    fn trim(&mut self, last_trimmed: EntryId) {
        match last_trimmed.next() {
            Some(first_kept) => self.writes.commands.add(words!["XTRIM", self.key.name, "MINID", first_kept]),
            None => self.writes.commands.add(words!["XTRIM", self.key.name, "MAXLEN", "0"]),
        }
    }

    /// Removes entries that the source no longer has, given in descending order. Returns false if the target cannot be
    /// corrected.
    async fn delete(&mut self, ids: &[EntryId]) -> Result<bool> {
        let key = self.key;
        let (Some(&highest), Some(&lowest)) = (ids.first(), ids.last()) else { return Ok(true) };
        let trimmed_id = StreamInfo::read(key, &key.source).await?.trimmed_id();
        let (deleted, trimmed) = ids.split_at(ids.partition_point(|id| trimmed_id < *id));
        let range = if trimmed.is_empty() { lowest } else { EntryId::MIN }..=highest;
        for group in self.source.groups.keys() {
            if !groups::copy_pending(key, group, range.clone(), &mut self.writes).await? {
                return Ok(false);
            }
        }
        if let Some(&last_trimmed) = trimmed.first() {
            self.trim(last_trimmed);
        }
        if !deleted.is_empty() {
            self.writes.commands.add_list(words!["XDEL", key.name], deleted, &[]);
            // XTRIM with ACKED leaves gaps, but no greatest deleted id.
            if self.source.max_deleted_id.is_zero() && !key.has_redis_6() {
                self.writes.commands.add(words!["XSETID", key.name, self.source.last_id, "MAXDELETEDID", SMALLEST_ID]);
            }
        }
        Ok(true)
    }

    async fn target_length(&mut self) -> Result<u64> {
        self.writes.flush().await?;
        self.key.target.number(command!["XLEN", self.key.name]).await
    }

    fn copy_counters(&mut self, target: &StreamInfo) {
        let StreamInfo { last_id, entries_added, max_deleted_id, .. } = self.source;
        let is_equal = (*last_id, *entries_added) == (target.last_id, target.entries_added)
            && self.source.has_max_deleted_id_of(target)
            && self.source.idempotency.zip(target.idempotency).is_none_or(|(own, copy)| own == copy);
        if is_equal && !self.writes.is_used() {
            return;
        }
        let name = self.key.name;
        if self.key.has_redis_6() {
            self.writes.commands.add(words!["XSETID", name, last_id]);
        } else {
            let words = words!["XSETID", name, last_id, "ENTRIESADDED", entries_added, "MAXDELETEDID", max_deleted_id];
            self.writes.commands.add(words);
        }
    }
}

/// The commands that append one page.
struct Appends {
    /// Each fits into a transaction.
    parts: Vec<Commands>,
    /// The number of entries, without placeholders.
    entries: u64,
    /// The greatest id that the page covers.
    end: EntryId,
}

/// Reads a page from `start` on.
async fn read_appends(key: &Key<'_, '_>, source: &StreamInfo, start: EntryId, count: &mut usize) -> Result<Appends> {
    let page = entries::read(key, &key.source, start..=source.last_id, count).await?;
    let entries = entries::parse(&page)?;
    let end = entries.get(*count - 1).map_or(source.last_id, |entry| entry.id);
    // After the entries: an entry that they lack was delivered before it was deleted.
    let (mut pending, end) = pending_ids(key, source, start..=end, PENDING_COUNT_MIN.max(*count + 1)).await?;

    let mut parts = vec![Commands::default()];
    let mut add = |id: EntryId, count: usize, fields: &[u8]| {
        if parts.last().is_some_and(fills_transaction) {
            parts.push(Commands::default());
        }
        if let Some(part) = parts.last_mut() {
            part.add_encoded(words!["XADD", key.name, id], count, fields);
        }
    };
    for entry in entries.iter().take_while(|entry| entry.id <= end) {
        while let Some(id) = pending.first().copied().filter(|id| *id <= entry.id) {
            pending.pop_first();
            if id < entry.id {
                add(id, 2, PLACEHOLDER);
            }
        }
        key.context.limits.check_entry(entry.id, &entry.fields)?;
        add(entry.id, entry.fields.len(), entry.fields.encoded());
    }
    pending.into_iter().for_each(|id| add(id, 2, PLACEHOLDER));
    if end < source.last_id && !entries.is_empty() {
        *count = key.next_count(entries.len(), page.0.len()).await;
    }
    Ok(Appends { parts, entries: entries.partition_point(|entry| entry.id <= end) as u64, end })
}

/// The ids that are pending in any group, from the start of a range up to the returned id.
async fn pending_ids(
    key: &Key<'_, '_>,
    source: &StreamInfo,
    ids: RangeInclusive<EntryId>,
    count: usize,
) -> Result<(BTreeSet<EntryId>, EntryId)> {
    let mut pending = BTreeSet::new();
    let mut end = *ids.end();
    for groups in source.groups.keys().collect::<Vec<_>>().chunks(GROUPS_PER_CALL) {
        let mut reads = Commands::default();
        groups.iter().for_each(|group| reads.add(words!["XPENDING", key.name, group, ids.start(), end, count]));
        for page in key.source.connection().call(reads).await? {
            for (index, row) in page.element().items()?.enumerate() {
                let id = row.first::<1>()?[0].parse()?;
                pending.insert(id);
                if index + 1 == count {
                    end = end.min(id);
                }
            }
        }
        pending.retain(|id| *id <= end);
    }
    Ok((pending, end))
}
