//! Finds the [obsolete](super::obsolete) entries of a compacted stream in its key index.

use std::ops::ControlFlow;

use super::obsolete::Search;
use super::record::Record;
use crate::encoding::block::{BlockError, BlockKey, Blocks};
use crate::limits::{CLEANER_STEP_WORK, SEARCHED_PAGES_MAX};
use crate::stream::entries::KeyIndex;
use crate::types::entry_id::EntryId;

impl KeyIndex {
    /// Continues a search among the entries from `first` to `last`, each of whose keys keeps `keep` entries. Returns where it must
    /// continue, if anywhere, and the work units.
    pub(crate) fn search_obsolete(
        &mut self,
        start: Search,
        (first, last): (EntryId, EntryId),
        keep: u64,
        blocks: &dyn Blocks,
    ) -> Result<(Option<Search>, u64), BlockError> {
        let keep = if crate::mutant!(CleanerDeletesLastEntry) { keep - 1 } else { keep };
        let (mut search, mut work, mut ids) = (start, 0, Vec::new());
        let flow = self.visit_backwards(start.next, blocks, |record, exists| {
            let later = if record.key == search.next.key { search.later } else { 0 };
            search = Search { next: record, later };
            if CLEANER_STEP_WORK <= work {
                return ControlFlow::Break(());
            }
            work += 1;
            if exists && (first..=last).contains(&record.id) {
                if keep <= later {
                    ids.push(record.id);
                }
                search.later += 1;
            }
            ControlFlow::Continue(())
        })?;
        ids.sort_unstable();
        self.obsolete.add(&ids);
        Ok((if flow.is_break() { Some(search) } else { None }, work))
    }

    /// The stored blocks that the next step of a search probably reads.
    pub(crate) fn blocks_for_search(&self, search: Search) -> Vec<(BlockKey, u32)> {
        self.run.blocks_up_to(search.next, SEARCHED_PAGES_MAX).collect()
    }

    /// Passes the records from `last` down to `visit`, each with false if the buffer has its deletion.
    fn visit_backwards(
        &self,
        last: Record,
        blocks: &dyn Blocks,
        mut visit: impl FnMut(Record, bool) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, BlockError> {
        let (added, removed) = self.buffer.updates_up_to(last);
        let (mut added, mut removed) = (added.rev().peekable(), removed.rev().peekable());
        let in_run = self.run.visit_backwards(last, blocks, |record| {
            while let Some(later) = added.next_if(|added| record < *added) {
                visit(later, true)?;
            }
            while removed.next_if(|removed| record < *removed).is_some() {}
            visit(record, removed.peek() != Some(&record))
        })?;
        Ok(if in_run.is_break() { in_run } else { added.try_for_each(|record| visit(record, true)) })
    }
}
