//! Deletes the scattered entries that a group has taken out of a backlog, without reading their blocks.
//!
//! The [outline](crate::encoding::outline) of a block suffices to mark entries as deleted. Only rewriting the block needs its body. The
//! other entries of a backlog are going to be deleted too, so an old block that is half deleted waits, unless the stream as a whole is
//! mostly deleted. It is rewritten at the latest when a quarter is left, which bounds the disk space of entries that stay for long.

use super::index::{IndexedBlock, View, is_dead, size};
use super::{Deletion, Entries};
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::outline::{FieldNames, Outline, OutlinedEntry};
use crate::limits::RECENT_BODIES;
use crate::stream::trim::{Bound, Verdict};
use crate::types::entry_id::EntryId;

impl Entries {
    /// As [`Entries::trim_where`] for the block with the key `first`. `judge` needs only the fields with these names.
    pub(crate) fn trim_scattered(
        &mut self,
        (first, after): (EntryId, EntryId),
        (bound, limit): (Bound, Option<u64>),
        names: &FieldNames,
        blocks: &dyn Blocks,
        mut judge: impl FnMut(OutlinedEntry<'_>) -> Verdict,
    ) -> Result<u64, BlockError> {
        debug_assert!(self.key_index.is_none(), "a key index needs the keys of the deleted entries");
        let Some(block) = self.blocks.get(first) else { return Ok(0) };
        let outline = match self.stored_from(EntryId::MIN, first, block) {
            Some((key, entries)) => blocks.outline(key, entries, names)?,
            None => None,
        };
        let rest = if outline.is_some() { View::new(block, None) } else { self.view(first, block, blocks)? };
        let live = || {
            let outlined = outline.iter().flat_map(Outline::iter).take(block.stored() as usize).enumerate();
            let all = outlined.chain(rest.iter().map(|(position, entry)| (position, entry.into())));
            all.filter(|(position, _)| !is_dead(block.meta.dead, *position))
        };
        let (marks, last_marked, _) =
            self.select(live().filter(|(_, entry)| after < entry.id()), bound, limit, &mut judge);
        if marks == 0 {
            return Ok(0);
        }
        let mut deletion = Deletion { marks, bytes: 0, ends: None };
        for (position, entry) in live() {
            if is_dead(marks, position) {
                deletion.bytes += size(entry.packed_len());
            } else {
                deletion.ends.get_or_insert((entry.id(), entry.id())).1 = entry.id();
            }
        }
        let is_sparse = 4 * u64::from(block.meta.live_bytes).saturating_sub(deletion.bytes) <= block.meta.bytes.into();
        let is_rewritten = deletion.ends.is_some()
            && block.meta.is_mostly_dead_with(marks)
            && (self.is_recent(block) || is_sparse || self.is_mostly_deleted_after(deletion.bytes));
        let body = if is_rewritten { Some(self.view(first, block, blocks)?) } else { None };
        self.trimmed_id = self.trimmed_id.max(last_marked);
        self.apply_deletion(first, deletion);
        if let Some(body) = body {
            self.rewrite(first, &body);
        }
        Ok(marks.count_ones().into())
    }

    /// Returns true if the body is so new that each node probably has it in memory. Equal on all replicas.
    pub(super) fn is_recent(&self, block: &IndexedBlock) -> bool {
        self.counters.bodies.saturating_sub(block.meta.version) < RECENT_BODIES
    }

    /// Returns true if deleted entries take more than half of all bodies once this many further bytes are deleted.
    pub(crate) fn is_mostly_deleted_after(&self, bytes: u64) -> bool {
        self.local_bytes().saturating_sub(bytes) < self.deleted_bytes + bytes
    }
}
