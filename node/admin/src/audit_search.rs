//! Reads audit records from the archive. The work of a call is limited, however many objects there are.

use std::cmp::Reverse;
use std::ops::Range;

use futures::{StreamExt, TryStreamExt};
use millstream_node_archive::{Archive, ArchiveError, Folder, LogName};
use millstream_node_archiver::HistoryEvent;
use millstream_streams::Key;
use millstream_streams::redis::table;

use crate::{Admin, Caller};
use millstream_node_service::audit::{OBJECT_SPAN_MS, Record, text};

/// The names in one listing, and the most objects that a call reads.
const LISTED_MAX: usize = 1_000;
/// The search for the newest objects ends when it has this many.
const LISTED_MIN: usize = 400;
/// The names in a listing if the log index cannot narrow the search further.
const LONG_LISTING_MAX: usize = 100_000;
const READ_BYTES_MAX: u64 = 32 << 20;
const CONCURRENT_READS: usize = 8;

type Result<T> = std::result::Result<T, ArchiveError>;

/// The newest audit records of a period.
#[derive(Debug)]
pub struct AuditRecords {
    /// The oldest first.
    pub records: Vec<Record>,
    /// The period may have further records before this time.
    pub more_before_ms: Option<u64>,
}

impl Admin {
    /// At most `count` of the archived records that the caller may see. `period` is in milliseconds since the Unix epoch.
    pub async fn audit_records(
        &self,
        caller: &Caller,
        period: Range<u64>,
        count: usize,
    ) -> crate::Result<AuditRecords> {
        let applied = self.replica.position().applied_index;
        Ok(newest_records(&self.archive()?, applied, period, count, |record| visible_to(caller, record)).await?)
    }
}

/// Hides the records of keys that a caller may not read, and the names of such keys and of users in the details of others.
fn visible_to(caller: &Caller, mut record: Record) -> Option<Record> {
    let may_read = |name: &str| caller.check(const { table::named("xrange") }, [name.as_bytes()].into_iter()).is_ok();
    let detail = &record.detail;
    let shows_detail = match &*record.command {
        "rename" => detail.strip_prefix("to ").or(detail.strip_prefix("replaced by ")).is_some_and(may_read),
        "cluster|recover" => detail.rsplit_once(" at log index ").is_none_or(|(source, _)| may_read(source)),
        "acl|setuser" | "acl|deluser" => caller.check(const { table::named("acl|users") }, std::iter::empty()).is_ok(),
        _ => true,
    };
    if !shows_detail {
        record.detail.clear();
    }
    record.key.as_deref().is_none_or(may_read).then_some(record)
}

async fn read(archive: &Archive, name: LogName) -> Result<Vec<Record>> {
    let lines = match archive.get(Folder::Audit, name).await {
        // It has left the window of the archive since the listing.
        Err(ArchiveError::Damaged(_)) => return Ok(Vec::new()),
        object => object?.bytes,
    };
    Ok(lines.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect())
}

/// The last objects before a time with their sizes, and whether there may be earlier ones.
///
/// A store lists only forwards, from a log index. Times grow with the index, so a binary search finds where to begin.
async fn objects_before(archive: &Archive, applied: u64, before_ms: u64) -> Result<(Vec<(LogName, u64)>, bool)> {
    let list = |from, limit| async move {
        let mut listed = archive.list::<LogName>(Folder::Audit, from, limit).await?;
        let is_full = listed.len() == limit;
        listed.retain(|(name, _)| name.unix_ms < before_ms);
        // The objects of different nodes are only roughly in order, so a few later ones do not prove the end.
        Result::Ok((is_full && limit - limit / 10 < listed.len(), listed))
    };
    let (continues, listed) = list(0, LISTED_MAX).await?;
    let Some((first, _)) = listed.first().filter(|_| continues) else { return Ok((listed, false)) };
    let (mut low, mut high) = (first.last, applied.saturating_add(1));
    while low + 1 < high {
        let middle = low.midpoint(high);
        match list(middle, LISTED_MAX).await? {
            (true, _) => low = middle,
            (false, listed) if listed.len() < LISTED_MIN => high = middle,
            (false, listed) => return Ok((listed, true)),
        }
    }
    // Many objects have the same index, or this node is far behind.
    Ok((list(low, LONG_LISTING_MAX).await?.1, first.last < low))
}

async fn newest_records(
    archive: &Archive,
    applied: u64,
    period: Range<u64>,
    count: usize,
    select: impl Fn(Record) -> Option<Record>,
) -> Result<AuditRecords> {
    let (mut objects, has_earlier) =
        objects_before(archive, applied, period.end.saturating_add(OBJECT_SPAN_MS)).await?;
    objects.sort_by_key(|(name, _)| Reverse((name.unix_ms, name.last)));
    // The time of the newest record that may be left out. Objects before the listing can be newer than its oldest ones.
    let mut left_out_ms = objects.get(objects.len() * 9 / 10).filter(|_| has_earlier).map(|(name, _)| name.unix_ms);
    objects.retain(|(name, _)| period.start <= name.unix_ms);
    let mut reads =
        futures::stream::iter(objects.clone()).map(|(name, _)| read(archive, name)).buffered(CONCURRENT_READS);
    let (mut records, mut read_bytes) = (Vec::new(), 0);
    for (n, (name, bytes)) in objects.into_iter().enumerate() {
        if Some(name.unix_ms) < left_out_ms || n == LISTED_MAX || READ_BYTES_MAX < read_bytes {
            left_out_ms = left_out_ms.max(Some(name.unix_ms));
            break;
        }
        read_bytes += bytes;
        let newest_first = reads.try_next().await?.into_iter().flatten().rev();
        records.extend(newest_first.filter(|record| period.contains(&record.unix_ms)).filter_map(&select));
        records.sort_by_key(|record| Reverse(record.unix_ms));
        left_out_ms = left_out_ms.max(records.get(count).map(|record| record.unix_ms));
        records.truncate(count);
    }
    // The next page begins at a time, so this one does not end within a millisecond, unless that is its only one.
    let more_before_ms = left_out_ms.filter(|ms| period.start <= *ms).map(|ms| match records.first() {
        Some(newest) if newest.unix_ms == ms => ms,
        _ => ms.saturating_add(1).min(period.end.saturating_sub(1)),
    });
    records.retain(|record| more_before_ms <= Some(record.unix_ms));
    records.reverse();
    Ok(AuditRecords { records, more_before_ms })
}

/// The archived record of the command that has caused an event.
pub(crate) async fn find_record(archive: &Archive, key: &Key, event: &HistoryEvent) -> Result<Option<Record>> {
    let index = event.at.log_index;
    let mut records = Vec::new();
    for (name, _) in archive.list::<LogName>(Folder::Audit, index, LISTED_MAX).await? {
        if name.contains(index) {
            records.extend(read(archive, name).await?.into_iter().filter(|record| record.log_index == Some(index)));
        }
    }
    let is_on_key = |record: &&Record| match &record.key {
        Some(name) => *name == text(key.as_bytes()) && record.db == Some(key.db()),
        None => matches!(&*record.command, "flushall" | "flushdb"),
    };
    let named = records.iter().filter(is_on_key).max_by_key(|record| record.removed.unwrap_or(u64::MAX));
    // A record of many keys names only the first. If several clients have one in this log entry, none of them is blamed.
    let mut joined = records.iter().filter(|record| record.keys.is_some() && record.db == Some(key.db()));
    let only = joined.next().filter(|first| joined.all(|it| it.user == first.user && it.address == first.address));
    Ok(named.or(only).cloned())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use millstream_objects::MemoryStore;

    use super::*;
    use millstream_node_service::audit::objects;

    const RECORDS: u64 = 12_000;
    /// Names sort as text, so all times need the same number of digits, as real ones have.
    const START_MS: u64 = 1_798_000_000_000;

    /// Three nodes have a record in each second, and upload two at a time. `omitted` numbers the records.
    async fn archive(index_of: fn(u64) -> u64) -> Archive {
        let archive = Archive::new(Arc::new(MemoryStore::default()), "c");
        let record =
            |n: u64| (index_of(n), Record { unix_ms: START_MS + n / 3 * 1_000, omitted: n, ..Record::default() });
        for n in (0..RECORDS).filter(|n| n % 6 < 3) {
            for (name, lines) in objects(&[record(n), record(n + 3)]) {
                archive.put(Folder::Audit, name, lines).await.expect("stored");
            }
        }
        archive
    }

    #[tokio::test]
    async fn pages_return_each_record_of_a_period_once() {
        let indexes: [fn(u64) -> u64; 3] = [|n| n + 1, |n| 1_798_000_000_000_000 + n * n, |_| 7];
        for index_of in indexes {
            let archive = archive(index_of).await;
            let (mut before, mut found) = (Some(u64::MAX), Vec::new());
            while let Some(end) = before {
                let page = newest_records(&archive, index_of(RECORDS), START_MS + 5_000..end, 1_000, Some)
                    .await
                    .expect("read");
                assert!(page.records.len() <= 1_000 && page.records.is_sorted_by_key(|record| record.unix_ms));
                found.extend(page.records.iter().map(|record| record.omitted));
                before = page.more_before_ms;
            }
            found.sort_unstable();
            assert!(found.into_iter().eq(15..RECORDS));
        }
    }

    #[tokio::test]
    async fn a_search_that_finds_nothing_ends_early_and_says_where() {
        let page = newest_records(&archive(|n| n).await, RECORDS, 0..u64::MAX, 10, |_| None).await.expect("read");
        assert!(page.more_before_ms.is_some_and(|ms| (3_300_000..3_900_000).contains(&(ms - START_MS))), "{page:?}");
    }
}
