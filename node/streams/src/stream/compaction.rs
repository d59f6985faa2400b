//! The cleaner of a compacted stream, which deletes all but the last entries of each key.
//!
//! A *pass* covers the entries that all groups have passed. Timers run it in steps of two kinds:
//!
//! 1. It reads the key index once, and [lists](super::entries::key_index::obsolete) the obsolete entries.
//! 2. It visits their blocks in the order of the ids, deletes them, and [joins](super::entries::cleaning) sparse blocks.
//!
//! A lookup for each entry would need no list, but would read a random page of the index, which costs as much as several appends.
//!
//! The list can become outdated. So the second kind of step asks the groups again, and also looks a key up if a client may have deleted
//! one of its entries meanwhile.
//!
//! Another timer deletes expired tombstones. Their time begins with the end of the pass that has covered them, and not with their ids.
//! Otherwise a reader could see the earlier entry of a key just before the cleaner deletes both.

use std::ops::ControlFlow;

use super::Stream;
use super::config::Retention;
use super::entries::key_index::cleaner::{Cleaned, Cleaner, Pass};
use super::entries::key_index::obsolete::Search;
use super::entries::{BlockSpan, Entries};
use super::trim::Verdict;
use crate::encoding::block::{BlockError, BlockKey, Blocks, EntryRef};
use crate::limits::{
    CLEANED_BLOCK_WORK, CLEANED_BLOCKS_MAX, CLEANED_BYTES_PER_WORK, CLEANED_ENTRY_WORK, CLEANER_LOOKUP_WORK,
    CLEANER_STEP_WORK,
};
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;
use crate::types::names::GroupName;
use crate::types::refusal::Refusal;

fn block_work(block: &BlockSpan) -> u64 {
    CLEANED_BLOCK_WORK + block.bytes / CLEANED_BYTES_PER_WORK
}

impl Stream {
    /// Refuses what would move entries of a compacted stream to the object store, where the cleaner cannot read them.
    pub(crate) fn check_offloadable(&self) -> Result<(), Refusal> {
        if self.entries.cleaner().is_some() {
            return Err(Refusal::invalid(
                "offload",
                "a compacted stream cannot be offloaded; turn compaction off first",
            ));
        }
        Ok(())
    }

    /// Refuses a retention for a compacted stream.
    pub(crate) fn check_retention(&self, retention: &Retention) -> Result<(), Refusal> {
        if retention.has_limit() { self.check_trimmable("retention") } else { Ok(()) }
    }

    /// Refuses a setting or an argument that would trim a compacted stream again and again.
    pub(crate) fn check_trimmable(&self, field: &'static str) -> Result<(), Refusal> {
        if self.entries.cleaner().is_some() {
            let problem = "the stream is compacted, and would lose the last entries of keys; turn compaction off first";
            return Err(Refusal::invalid(field, problem));
        }
        Ok(())
    }

    /// When the next step of a pass is due, by the state's clock.
    pub(super) fn cleaning_deadline_ms(&self) -> Option<u64> {
        let index = self.entries.key_index().filter(|index| index.indexing.is_none())?;
        if index.obsolete.first().is_some() {
            return Some(0);
        }
        let (last_id, capacity) = (self.entries.last_live().unwrap_or_default(), self.extensions().capacity);
        index.cleaner.as_ref()?.pass_deadline_ms(last_id, self.entries.counters(), capacity)
    }

    /// Takes the next step of a pass, or begins one. Returns the work units.
    pub(crate) fn clean(&mut self, now_ms: u64, blocks: &dyn Blocks) -> Result<u64, BlockError> {
        let Some(index) = self.entries.key_index_mut().filter(|index| index.indexing.is_none()) else { return Ok(0) };
        // A change of the settings has ended the last pass.
        if index.cleaner.as_ref().is_none_or(|cleaner| cleaner.pass.is_none()) && index.obsolete.first().is_some() {
            index.obsolete.discard(CLEANER_STEP_WORK / CLEANED_ENTRY_WORK);
            return Ok(CLEANER_STEP_WORK);
        }
        // The timer of the index waits while disks are nearly full, but the deletions must not fill the memory then.
        if self.entries.is_sweep_overdue() {
            return self.entries.index_step(blocks);
        }
        self.with_cleaner(|stream, cleaner| {
            let mut pass = match cleaner.pass.take() {
                Some(pass) => pass,
                None => cleaner.new_pass(stream.passed_by_all(), stream.entries.counters()),
            };
            let mut work = stream.groups.len() as u64;
            if let Some(search) = pass.search {
                let ids = (stream.entries.counters().first_id, pass.last_id);
                let Some(index) = stream.entries.key_index_mut() else { return Ok(work) };
                let (next, searched) = index.search_obsolete(search, ids, cleaner.settings.keep, blocks)?;
                pass.search = next;
                work += searched;
            }
            if pass.search.is_none() {
                work += stream.delete_obsolete(&mut pass, cleaner.settings.keep, blocks)?;
            }
            if pass.search.is_none() && stream.entries.first_obsolete().is_none() {
                cleaner.end_pass(&pass, now_ms);
            } else {
                cleaner.pass = Some(pass);
            }
            Ok(work)
        })
    }

    /// Runs a step while the index lacks its cleaner, so that the step's deletions are not taken for those of a client.
    fn with_cleaner(
        &mut self,
        step: impl FnOnce(&mut Stream, &mut Cleaner) -> Result<u64, BlockError>,
    ) -> Result<u64, BlockError> {
        let Some(mut cleaner) = self.entries.key_index_mut().and_then(|index| index.cleaner.take()) else {
            return Ok(0);
        };
        let work = step(self, &mut cleaner);
        if let Some(index) = self.entries.key_index_mut() {
            index.cleaner = Some(cleaner);
        }
        work
    }

    /// The position of the group that is furthest behind, or else the last id.
    fn passed_by_all(&self) -> EntryId {
        self.groups.values().map(|group| group.position().last_id()).fold(self.entries.counters().last_id, EntryId::min)
    }

    /// Returns true if a group may still need an entry of this block.
    fn may_be_needed(&self, block: &BlockSpan) -> bool {
        self.has_pending(block.first, block.last) || self.smallest_position().is_some_and(|id| id < block.last)
    }

    fn is_needed(&self, entry: EntryRef<'_>) -> bool {
        let id = entry.id();
        let is_unread = self.groups.values().any(|group| !group.has_read_packed(id, entry.packed()));
        (is_unread || self.is_pending(id)) && !crate::mutant!(CleanerIgnoresGroups)
    }

    /// Deletes the next listed entries. Returns the work units.
    fn delete_obsolete(&mut self, pass: &mut Pass, keep: u64, blocks: &dyn Blocks) -> Result<u64, BlockError> {
        let mut work = 0;
        while work < CLEANER_STEP_WORK
            && let Some(ids) = self.entries.take_obsolete()
        {
            let mut rest = &ids[..];
            while work < CLEANER_STEP_WORK
                && let Some((block, listed)) = self.entries.split_off_block(&mut rest)
            {
                work += CLEANED_ENTRY_WORK * listed.len() as u64;
                if let Some(block) = block {
                    work += self.delete_listed(block, listed, pass, keep, blocks)?;
                }
            }
            if let Some(index) = self.entries.key_index_mut() {
                index.obsolete.add(rest);
            }
        }
        Ok(work)
    }

    /// Deletes those of the listed entries of a block that are still obsolete, and that no group needs. Returns the work units.
    fn delete_listed(
        &mut self,
        block: BlockSpan,
        listed: &[EntryId],
        pass: &mut Pass,
        keep: u64,
        blocks: &dyn Blocks,
    ) -> Result<u64, BlockError> {
        let (groups, may_be_needed) = (self.groups.len() as u64, self.may_be_needed(&block));
        let mut work = block_work(&block) + groups * if may_be_needed { listed.len() as u64 } else { 1 };
        let chosen = self.entries.choose(block, blocks, |entry| {
            if listed.binary_search(&entry.id()).is_err() {
                return Ok(Verdict::PassOver);
            }
            if pass.has_changed_keys()
                && let Some(key) = self.entries.key_of(entry).filter(|key| pass.may_have_changed(*key))
            {
                work += CLEANER_LOOKUP_WORK + keep;
                if !self.entries.has_later(key, (entry.id(), pass.last_id), keep, blocks)? {
                    return Ok(Verdict::PassOver);
                }
            }
            if may_be_needed && self.is_needed(entry) {
                pass.spare(entry.id());
                return Ok(Verdict::PassOver);
            }
            Ok(Verdict::Remove)
        })?;
        if let Some(chosen) = chosen {
            let before = *self.entries.counters();
            self.entries.delete_chosen(chosen, blocks)?;
            let after = self.entries.counters();
            let (entries, bytes) = (before.length - after.length, before.bytes - after.bytes);
            pass.count_deleted(entries, bytes);
            self.entries.count_cleaned(Cleaned { entries, tombstones: 0 });
        }
        Ok(work)
    }

    /// Deletes the next expired tombstones, up to the first one that a group needs. Returns the work units.
    pub(crate) fn expire_tombstones(&mut self, now_ms: u64, blocks: &dyn Blocks) -> Result<u64, BlockError> {
        if self.entries.is_sweep_overdue() {
            return self.entries.index_step(blocks);
        }
        self.with_cleaner(|stream, cleaner| {
            let Some(tombstone) = cleaner.settings.tombstone.clone() else { return Ok(0) };
            let mut work = 0;
            while work < CLEANER_STEP_WORK
                && let Some((first, last)) = cleaner.expired_range(now_ms)
            {
                let Some(block) = stream.entries.spans_from(first).next().filter(|block| block.first <= last) else {
                    cleaner.pass_tombstones(last);
                    break;
                };
                let (may_be_needed, mut needed, mut tombstones) = (stream.may_be_needed(&block), None, 0);
                work += block_work(&block) + stream.groups.len() as u64;
                let chosen = stream.entries.choose(block, blocks, |entry| {
                    let is_expired = (first..=last).contains(&entry.id()) && tombstone.matches(entry.packed());
                    if !is_expired || stream.entries.key_of(entry).is_none() {
                        return Ok(Verdict::PassOver);
                    }
                    if may_be_needed && stream.is_needed(entry) {
                        needed = Some(entry.id());
                        return Ok(Verdict::Stop);
                    }
                    tombstones += 1;
                    Ok(Verdict::Remove)
                })?;
                if let Some(chosen) = chosen {
                    stream.entries.delete_chosen(chosen, blocks)?;
                    stream.entries.count_cleaned(Cleaned { entries: tombstones, tombstones });
                    work += CLEANED_ENTRY_WORK * tombstones;
                }
                if let Some(needed) = needed {
                    cleaner.pass_tombstones(needed.prev().unwrap_or_default());
                    cleaner.retry_tombstones_later(now_ms);
                    break;
                }
                cleaner.pass_tombstones(block.last.min(last));
            }
            Ok(work)
        })
    }

    /// A group that has not read beyond the cleaned entries, or else one that refers to the first spared entry. It visits each group.
    pub(crate) fn group_holding_cleaner(&self) -> Option<&GroupName> {
        let last_id = self.entries.last_live()?;
        let cleaner = self.entries.cleaner().filter(|cleaner| cleaner.cleaned_id < last_id)?;
        let (name, slowest) = self.groups.iter().min_by_key(|(_, group)| group.position().last_id())?;
        if slowest.position().last_id() <= cleaner.cleaned_id {
            return Some(name);
        }
        let spared = cleaner.first_spared()?;
        let mut groups = self.groups.iter();
        groups
            .find(|(_, group)| group.pending().get(spared).is_some() || group.unread_after() < spared)
            .map(|(name, _)| name)
    }
}

impl Entries {
    fn key_of(&self, entry: EntryRef<'_>) -> Option<KeyHash> {
        Fields::find_packed(entry.packed(), self.key_field()?).map(KeyHash::of)
    }

    /// Returns true if a key has at least `count` entries after `after` and up to `last`.
    fn has_later(
        &self,
        key: KeyHash,
        (after, last): (EntryId, EntryId),
        count: u64,
        blocks: &dyn Blocks,
    ) -> Result<bool, BlockError> {
        let (Some(first), mut found) = (after.next(), 0) else { return Ok(false) };
        self.visit_key(key, (first, last), true, blocks, |_| {
            found += 1;
            if found < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(count <= found)
    }

    fn first_obsolete(&self) -> Option<EntryId> {
        self.key_index()?.obsolete.first()
    }

    /// Removes the next ids from the list. Taking them for many blocks at once spares copies of the lists.
    fn take_obsolete(&mut self) -> Option<Vec<EntryId>> {
        let last_block = self.spans_from(self.first_obsolete()?).take(CLEANED_BLOCKS_MAX).last();
        let last = last_block.map_or(EntryId::MAX, |block| block.last);
        Some(self.key_index_mut()?.obsolete.take_up_to(last))
    }

    /// Removes the first of these ids, up to the end of their block. Returns them with that block, unless it was deleted.
    fn split_off_block<'a>(&self, ids: &mut &'a [EntryId]) -> Option<(Option<BlockSpan>, &'a [EntryId])> {
        let block = self.spans_from(*ids.first()?).next();
        let count = ids.partition_point(|id| block.is_none_or(|block| *id <= block.last));
        let listed = ids.split_off(..count)?;
        Some((block.filter(|block| Some(&block.first) <= listed.last()), listed))
    }

    /// The stored blocks that the next step of a pass probably reads. It changes this clone.
    pub(crate) fn blocks_for_cleaning(mut self) -> Vec<(BlockKey, u32)> {
        if self.is_sweep_overdue() {
            return self.blocks_for_index_step();
        }
        let Some((index, cleaner)) = self.key_index().zip(self.cleaner()) else { return Vec::new() };
        if let Some(search) = cleaner.pass.as_ref().map_or(Some(Search::new()), |pass| pass.search) {
            return index.blocks_for_search(search);
        }
        let (mut stored, mut work) = (Vec::new(), 0);
        while work < CLEANER_STEP_WORK
            && let Some(ids) = self.take_obsolete()
        {
            let mut rest = &ids[..];
            while work < CLEANER_STEP_WORK
                && let Some((block, listed)) = self.split_off_block(&mut rest)
            {
                work += CLEANED_ENTRY_WORK * listed.len() as u64 + block.as_ref().map_or(0, block_work);
                stored.extend(block.and_then(|block| block.stored));
            }
        }
        stored
    }

    /// The same for the next step that deletes tombstones.
    pub(crate) fn blocks_for_tombstones(&self, now_ms: u64) -> Vec<(BlockKey, u32)> {
        let Some((first, last)) = self.cleaner().and_then(|cleaner| cleaner.expired_range(now_ms)) else {
            return Vec::new();
        };
        let mut work = 0;
        let examined = self.spans_from(first).take_while(|block| {
            let has_work_left = work < CLEANER_STEP_WORK;
            work += block_work(block);
            has_work_left && block.first <= last
        });
        examined.filter_map(|block| block.stored).collect()
    }
}
