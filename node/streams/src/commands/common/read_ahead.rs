//! Finds the stored blocks that group reads, claims, trims and deletions are going to read, so that a node can load them before it
//! applies the commands. The result is an estimate: it affects the time that a command takes, and never its outcome.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use crate::commands::{
    AckAndDelete, AutoClaim, Claim, Command, DeleteEntries, EraseKey, GroupReadFrom, Nack, Offload, ReadGroup,
};
use crate::encoding::block::{BlockError, BlockKey, Blocks};
use crate::encoding::outline::FieldNames;
use crate::limits::{
    AUTOCLAIM_SCAN_FACTOR, CLEANER_STEP_WORK, ERASED_ENTRIES_MAX, FIRED_ENTRIES_MAX, HOLD_WORK, RETENTION_ENTRIES_MAX,
    SCAN_BYTES_PER_WORK, SKIPS_PER_WORK, TRIM_SCAN_MAX, WORK_MAX,
};
use crate::queries::ReadQuery;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::stream::removal::Trimming;
use crate::stream::trim::TrimPolicy;
use crate::timers::Timer;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};

/// The entries that are loaded for a read that may skip many.
const SKIPPED_ENTRIES: u32 = 10_000;

/// The bytes of blocks that a look-ahead or a retention reads at most, however small replies are.
const SCANNED_BYTES: usize = (WORK_MAX / 2 * SCAN_BYTES_PER_WORK) as usize;

/// What commands are going to read.
#[derive(Debug, Clone, Default)]
pub struct ReadAhead {
    /// Stored blocks with their numbers of entries: one list for each reader, in the order in which it needs them.
    lists: Vec<(Vec<(BlockKey, u32)>, Need)>,
    /// Clones of the streams whose retention is due, with the Unix time in milliseconds and [`Trimming::room_for_copies`]. Enforcing it
    /// reads the same blocks.
    retained: Vec<(Stream, u64, Option<u64>)>,
    /// Erasures with clones of their entries. Only the index tells which blocks they need.
    erased: Vec<(EraseKey, Entries)>,
    /// Clones of the entries whose cleaner is due. Only its list tells which blocks it needs.
    cleaned: Vec<Entries>,
    /// See [`Trimming::trims_scattered`].
    trims_scattered: bool,
}

/// What a reader needs of its blocks.
#[derive(Debug, Clone)]
enum Need {
    /// The bodies, up to the size of a reply.
    Bodies,
    /// The bodies, up to [`SCANNED_BYTES`].
    Scan,
    Outlines(FieldNames),
}

impl Need {
    /// For the entries that a group delivers.
    fn of(group: &Group) -> Need {
        group.outlined_fields().map_or(Need::Bodies, Need::Outlines)
    }

    /// Gets what is needed of a block, and returns the bytes that count against the reader's limit.
    fn get(&self, key: BlockKey, entries: u32, blocks: &dyn Blocks) -> Result<usize, BlockError> {
        if let Need::Outlines(names) = self
            && let Some(outline) = blocks.outline(key, entries, names)?
        {
            // The reader takes about one entry of each block.
            return Ok(outline.iter().next().map_or(0, |entry| entry.packed_len()));
        }
        Ok(blocks.get(key, entries)?.heap_bytes())
    }
}

impl ReadAhead {
    /// Gets the first blocks or outlines of each reader, until they suffice for a reply of `bytes_max` bytes. Fails at the first block
    /// that is missing or damaged.
    pub fn run(&self, blocks: &dyn Blocks, bytes_max: usize) -> Result<(), BlockError> {
        for (keys, need) in &self.lists {
            let bytes_max = if matches!(need, Need::Scan) { bytes_max.max(SCANNED_BYTES) } else { bytes_max };
            let mut bytes = 0;
            for &(key, entries) in keys {
                bytes += need.get(key, entries, blocks)?;
                if bytes_max <= bytes {
                    break;
                }
            }
        }
        for (erase, entries) in &self.erased {
            let (ids, _) = erase.next_ids(entries, ERASED_ENTRIES_MAX, blocks)?;
            for (key, count) in ids.into_iter().filter_map(|id| entries.spans_from(id).next()?.stored) {
                blocks.get(key, count)?;
            }
        }
        for entries in &self.cleaned {
            for (key, count) in entries.clone().blocks_for_cleaning() {
                blocks.get(key, count)?;
            }
        }
        let mut left = RETENTION_ENTRIES_MAX;
        let mut passes = TRIM_SCAN_MAX * SKIPS_PER_WORK;
        for &(ref stream, unix_ms, room_for_copies) in &self.retained {
            let trimming = Trimming { unix_ms, trims_scattered: self.trims_scattered, room_for_copies, blocks };
            let (trimmed, expired) = stream.clone().enforce_retention(left, &mut passes, trimming)?;
            left = left.saturating_sub(trimmed + expired);
        }
        Ok(())
    }

    fn add(&mut self, keys: impl Iterator<Item = (BlockKey, u32)>, need: Need) {
        let mut keys: Vec<_> = keys.collect();
        keys.dedup();
        if !keys.is_empty() {
            self.lists.push((keys, need));
        }
    }

    /// As [`ReadAhead::add_ids`], but faster for entries that share a few blocks, like the next ones of interleaved tenants.
    fn add_nearby_ids(&mut self, stream: &Stream, ids: Vec<EntryId>, need: Need, work_left: &mut usize) {
        let Some((first, last)) = ids.iter().min().zip(ids.iter().max()) else { return };
        let blocks: Vec<_> =
            stream.entries.plan(*first, *last, false).take(ids.len() / 2 + 1).map(|part| part.stored).collect();
        if ids.len() / 2 < blocks.len() {
            return self.add_ids(stream, ids.into_iter(), need, work_left);
        }
        *work_left -= ids.len();
        self.add(blocks.into_iter().flatten(), need);
    }

    /// Adds the blocks of single entries, and subtracts their number from `work_left`.
    fn add_ids(&mut self, stream: &Stream, ids: impl Iterator<Item = EntryId>, need: Need, work_left: &mut usize) {
        let ids = ids.take(*work_left).inspect(|_| *work_left -= 1);
        self.add(ids.filter_map(|id| stream.entries.plan(id, id, false).next()?.stored), need);
    }

    /// Adds what the retention of a stream reads at this Unix time in milliseconds.
    fn add_retention(&mut self, stream: &Stream, unix_ms: u64, room_for_copies: Option<u64>) {
        let Some(blocks) = stream.blocks_for_retention(unix_ms) else {
            return self.retained.push((stream.clone(), unix_ms, room_for_copies));
        };
        let names = if self.trims_scattered { stream.outlined_fields() } else { None };
        let Some(names) = names else { return self.add(blocks.iter().filter_map(|block| block.stored), Need::Scan) };
        let (recent, old): (Vec<_>, Vec<_>) =
            blocks.into_iter().filter(|block| block.stored.is_some()).partition(|block| block.is_recent);
        // Only a run shows which of the old blocks are rewritten.
        let is_mostly_deleted = stream.entries.is_mostly_deleted_after(2 * SCANNED_BYTES as u64);
        if old.iter().any(|block| is_mostly_deleted || block.is_mostly_dead) {
            return self.retained.push((stream.clone(), unix_ms, room_for_copies));
        }
        self.add(recent.iter().filter_map(|block| block.stored), Need::Scan);
        self.add(old.iter().filter_map(|block| block.stored), Need::Outlines(names));
    }
}

impl State {
    /// Plans the blocks for commands that are going to be applied one after the other, at `now_ms`. Examines at most
    /// [`WORK_MAX`] pending entries.
    pub fn read_ahead<'a>(&self, commands: impl Iterator<Item = &'a Command>, now_ms: u64) -> ReadAhead {
        let mut ahead = ReadAhead { trims_scattered: self.rule_set().trims_scattered, ..ReadAhead::default() };
        let mut work_left = WORK_MAX as usize;
        // Each read of new entries continues where the one before it has ended.
        let mut new: BTreeMap<(&StreamName, &GroupName), u32> = BTreeMap::new();
        // The last trim of each stream, and the number of appends that trim it.
        let mut trims: BTreeMap<&StreamName, (&TrimPolicy, u64)> = BTreeMap::new();
        for operation in commands.flat_map(Command::operations_and_effects) {
            match operation {
                Command::Append(append) => {
                    if append.if_key_last_id.is_some()
                        && let Some(stream) = self.keyspace.stream(&append.stream)
                        && let Some(key) = stream.entries.key_field().and_then(|field| append.key_in(field).ok())
                    {
                        ahead.add(stream.entries.block_for_last_id(key).into_iter(), Need::Bodies);
                    }
                    let Some(policy) = &append.trim else { continue };
                    let trim = trims.entry(&append.stream).or_insert((policy, 0));
                    *trim = (policy, trim.1 + 1);
                }
                Command::Trim(trim) => trims.entry(&trim.stream).or_insert((&trim.policy, 0)).0 = &trim.policy,
                Command::EraseKey(erase) => {
                    let stream = self.keyspace.stream(&erase.stream);
                    ahead.erased.extend(stream.map(|stream| (erase.clone(), stream.entries.clone())));
                }
                Command::FireTimers(fire) => {
                    fire.timers.iter().for_each(|timer| self.add_timer(&mut ahead, timer, now_ms, &mut work_left));
                }
                Command::ReadGroup(read) => {
                    for of_new in read.streams.iter().filter(|it| it.from == GroupReadFrom::New) {
                        let count = new.entry((&of_new.stream, &read.group)).or_default();
                        *count = count.saturating_add(read.count);
                    }
                    self.add_pending(&mut ahead, read, now_ms, &mut work_left);
                }
                Command::Offload(Offload::LookAhead(stream, group)) => _ = new.entry((stream, group)).or_default(),
                Command::Claim(Claim { stream, group, ids, .. }) => {
                    let Ok((stream, group)) = self.keyspace.find_group(stream, group) else { continue };
                    ahead.add_ids(stream, ids.iter().copied(), Need::of(group), &mut work_left);
                }
                Command::Nack(Nack { stream, ids, force: true, .. })
                | Command::DeleteEntries(DeleteEntries { stream, ids, .. })
                | Command::AckAndDelete(AckAndDelete { stream, ids, .. }) => {
                    let Some(stream) = self.keyspace.stream(stream) else { continue };
                    ahead.add_ids(stream, ids.iter().copied(), Need::Bodies, &mut work_left);
                }
                Command::AutoClaim(AutoClaim { stream, group, start, count, .. }) => {
                    let Ok((stream, group)) = self.keyspace.find_group(stream, group) else { continue };
                    let examined = group.pending().iter_from(*start).take(*count as usize * AUTOCLAIM_SCAN_FACTOR);
                    ahead.add_ids(stream, examined.map(|pending| pending.id), Need::of(group), &mut work_left);
                }
                _ => {}
            }
        }
        for ((stream, group), count) in new {
            let Ok((found, group)) = self.keyspace.find_group(stream, group) else { continue };
            let ready = group.first_ready(count as usize).take(work_left).collect();
            ahead.add_nearby_ids(found, ready, Need::of(group), &mut work_left);
            let reclassified = group.to_reclassify().take((WORK_MAX / HOLD_WORK) as usize);
            ahead.add_ids(found, reclassified, Need::Bodies, &mut work_left);
            // A filter skips entries, and a group with priorities or fairness reads all that it can.
            let reads_more = group.policy().is_some_and(|policy| policy.filter.is_some() || policy.looks_ahead());
            let new = (group.position().last_id(), if reads_more { count.max(SKIPPED_ENTRIES) } else { count });
            let deferred = group.unread().rebuild_after().map(|after| (after, SKIPPED_ENTRIES));
            let need = if group.must_look_ahead() { Need::Scan } else { Need::Bodies };
            for (after, count) in deferred.into_iter().chain([new]) {
                let plan = self.read(&ReadQuery { stream: stream.clone(), after, count });
                ahead.add(plan.parts.iter().filter_map(|part| part.stored), need.clone());
            }
        }
        for (stream, (policy, appended)) in trims {
            let Some(stream) = self.keyspace.stream(stream) else { continue };
            ahead.add(stream.blocks_for_trim(policy, appended).into_iter(), Need::Bodies);
        }
        ahead
    }

    /// Adds the entries that a retention deletes or that become dead letters, and what a key index or its cleaner reads.
    fn add_timer(&self, ahead: &mut ReadAhead, timer: &Timer, now_ms: u64, work_left: &mut usize) {
        match timer {
            Timer::Key(key) => {
                let Some(stream) = self.keyspace.stream(key) else { return };
                let unix_ms = self.time_offset().to_unix(now_ms);
                if stream.deadline_ms().is_some_and(|deadline_ms| deadline_ms <= unix_ms) {
                    ahead.add_retention(stream, unix_ms, self.keyspace.room_in_quota(key));
                }
            }
            Timer::KeyIndex(stream) => {
                let Some(stream) = self.keyspace.stream(stream) else { return };
                ahead.add(stream.entries.blocks_for_index_step().into_iter(), Need::Scan);
            }
            Timer::Cleaning(stream) if 0 < *work_left => {
                let Some(stream) = self.keyspace.stream(stream) else { return };
                *work_left = work_left.saturating_sub(stream.entries.counters().length.min(CLEANER_STEP_WORK) as usize);
                ahead.cleaned.push(stream.entries.clone());
            }
            Timer::Tombstones(stream) => {
                let Some(stream) = self.keyspace.stream(stream) else { return };
                ahead.add(stream.entries.blocks_for_tombstones(now_ms).into_iter(), Need::Scan);
            }
            Timer::DeadLetters { stream, group } => {
                let Ok((stream, group)) = self.keyspace.find_group(stream, group) else { return };
                let dead = group.queue().index().dead.iter().copied();
                ahead.add_ids(stream, dead.take(FIRED_ENTRIES_MAX as usize), Need::Bodies, work_left);
            }
            _ => {}
        }
    }

    /// Adds the pending entries that a group read repeats or claims.
    fn add_pending(&self, ahead: &mut ReadAhead, read: &ReadGroup, now_ms: u64, work_left: &mut usize) {
        let count = read.count as usize;
        for of_stream in &read.streams {
            let Ok((stream, group)) = self.keyspace.find_group(&of_stream.stream, &read.group) else { continue };
            match (of_stream.from, read.claim_min_idle_ms) {
                (GroupReadFrom::PendingAfter(after), _) => {
                    let Some(owner) = group.consumers().named(&read.consumer) else { continue };
                    let own = owner.pending().range((Excluded(after), Unbounded));
                    ahead.add_ids(stream, own.take(count).copied(), Need::of(group), work_left);
                }
                (GroupReadFrom::New, Some(min_idle_ms)) => {
                    let idle = group.pending().in_order().take_while(|it| it.is_claimable(min_idle_ms, now_ms));
                    ahead.add_ids(stream, idle.take(count).map(|pending| pending.id), Need::of(group), work_left);
                }
                (GroupReadFrom::New, None) => {}
            }
        }
    }
}
