//! Reads the entries of a lost and of a live stream together, in the order of their ids.

use std::sync::Arc;

use super::losses::{Loss, SEQUENCE_OFFSET};
use crate::encoding::block::{BlockError, Blocks};
use crate::queries::EntryPlan;
use crate::stream::Stream;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;

/// Limits on the entries of each stream in one page.
const PAGE_ENTRIES: u32 = 4_096;
const PAGE_BYTES: usize = 512 << 10;

/// Cheap to clone.
#[derive(Clone)]
pub struct EntryReader {
    pub(super) lost: Arc<Stream>,
    pub(super) live: Option<Arc<Stream>>,
    /// `None` for a plain copy.
    pub(super) loss: Option<Arc<Loss>>,
}

/// Consecutive entries.
pub struct Page {
    pub(super) rows: Vec<Row>,
    /// An id that has different fields in the two streams.
    pub(super) conflict: Option<EntryId>,
    /// Where the next page starts; `None` after the last one.
    pub next: Option<EntryId>,
}

pub(super) struct Row {
    pub(super) entry: Entry,
    /// Its id in the lost stream, if that had it.
    pub(super) lost_id: Option<EntryId>,
    pub(super) is_live: bool,
}

impl Page {
    pub fn into_entries(self) -> Vec<Entry> {
        self.rows.into_iter().map(|row| row.entry).collect()
    }
}

impl EntryReader {
    fn is_renumbered(&self, id: EntryId) -> bool {
        id.ms == self.lost.entries.counters().last_id.ms && self.loss.as_ref().is_some_and(|loss| loss.since.reuses_ids)
    }

    /// The id with which a lost entry returns.
    pub(super) fn new_id(&self, id: EntryId) -> EntryId {
        if self.is_renumbered(id) { EntryId::new(id.ms, id.seq.saturating_add(SEQUENCE_OFFSET)) } else { id }
    }

    /// The entries of the merged stream from the id `start` on. A page can be empty although more follow.
    pub fn page(&self, start: EntryId, blocks: &dyn Blocks) -> Result<Page, BlockError> {
        let read = |stream: Option<&Stream>, start, end| {
            EntryPlan::of(stream.map(|stream| &stream.entries), start, end, false, PAGE_ENTRIES).run(blocks, PAGE_BYTES)
        };
        let offset = if self.is_renumbered(start) { SEQUENCE_OFFSET } else { 0 };
        let lost = read(Some(&*self.lost), EntryId::new(start.ms, start.seq.saturating_sub(offset)), EntryId::MAX)?;
        let end = lost.entries.last().filter(|_| lost.more).map_or(EntryId::MAX, |last| self.new_id(last.id));
        let live = read(self.live.as_deref(), start, end)?;
        let mut end = live.entries.last().filter(|_| live.more).map_or(end, |last| last.id);

        let lost = lost.entries.into_iter().map(|it| Row {
            lost_id: Some(it.id),
            entry: Entry { id: self.new_id(it.id), ..it },
            is_live: false,
        });
        let live = live.entries.into_iter().map(|entry| Row { entry, lost_id: None, is_live: true });
        let mut rows: Vec<_> = lost.take_while(|row| row.entry.id <= end).chain(live).collect();
        rows.sort_by_key(|row| row.entry.id);
        let mut conflict = None;
        rows.dedup_by(|live, lost| {
            let is_same = live.entry.id == lost.entry.id;
            lost.is_live |= is_same;
            conflict = conflict.or((is_same && live.entry != lost.entry).then_some(live.entry.id));
            is_same
        });
        if let Some(loss) = &self.loss {
            rows.retain(|row| row.is_live || loss.has_entries() && !loss.since.has_removed(&row.entry));
        }
        // Two entries of the greatest size do not fit into one command.
        let mut bytes = 0;
        let too_many = rows.iter().position(|row| {
            bytes += row.entry.fields.packed_len();
            2 * PAGE_BYTES < bytes
        });
        if let Some(position) = too_many {
            rows.truncate(position.max(1));
            end = rows.last().map_or(end, |row| row.entry.id);
        }
        Ok(Page { rows, conflict, next: end.next() })
    }
}
