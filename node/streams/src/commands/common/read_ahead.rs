//! Finds the stored blocks that group reads, claims, trims and deletions are going to read, so that a node can load them before it
//! applies the commands. The result is an estimate: it affects the time that a command takes, and never its outcome.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use crate::commands::{
    AckAndDelete, AutoClaim, Claim, Command, DeleteEntries, GroupReadFrom, Nack, Offload, ReadGroup,
};
use crate::encoding::block::{BlockError, BlockKey, Blocks};
use crate::limits::{
    AUTOCLAIM_SCAN_FACTOR, FIRED_ENTRIES_MAX, HOLD_WORK, RETENTION_ENTRIES_MAX, SKIPS_PER_WORK, TRIM_SCAN_MAX, WORK_MAX,
};
use crate::queries::ReadQuery;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::removal::Trimming;
use crate::stream::trim::TrimPolicy;
use crate::timers::Timer;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};

/// The entries that are loaded for a read that may skip many.
const SKIPPED_ENTRIES: u32 = 10_000;

/// What commands are going to read.
#[derive(Debug, Clone, Default)]
pub struct ReadAhead {
    /// Stored blocks with their numbers of entries: one list for each reader, in the order in which it needs them.
    lists: Vec<Vec<(BlockKey, u32)>>,
    /// Clones of the streams whose retention is due, with the Unix time in milliseconds. Enforcing it reads the same blocks.
    retained: Vec<(Stream, u64)>,
}

impl ReadAhead {
    /// Gets the first blocks of each reader, until they have `bytes_max` bytes. Fails at the first block that is missing or
    /// damaged.
    pub fn run(&self, blocks: &dyn Blocks, bytes_max: usize) -> Result<(), BlockError> {
        for keys in &self.lists {
            let mut bytes = 0;
            for &(key, entries) in keys {
                bytes += blocks.get(key, entries)?.heap_bytes();
                if bytes_max <= bytes {
                    break;
                }
            }
        }
        let mut left = RETENTION_ENTRIES_MAX;
        let mut passes = TRIM_SCAN_MAX * SKIPS_PER_WORK;
        for (stream, unix_ms) in &self.retained {
            let (trimmed, expired) =
                stream.clone().enforce_retention(left, &mut passes, Trimming { unix_ms: *unix_ms, blocks })?;
            left = left.saturating_sub(trimmed + expired);
        }
        Ok(())
    }

    fn add(&mut self, keys: impl Iterator<Item = (BlockKey, u32)>) {
        let mut keys: Vec<_> = keys.collect();
        keys.dedup();
        if !keys.is_empty() {
            self.lists.push(keys);
        }
    }

    /// As [`ReadAhead::add_ids`], but faster for entries that share a few blocks, like the next ones of interleaved tenants.
    fn add_nearby_ids(&mut self, stream: &Stream, ids: Vec<EntryId>, work_left: &mut usize) {
        let Some((first, last)) = ids.iter().min().zip(ids.iter().max()) else { return };
        let blocks: Vec<_> =
            stream.entries.plan(*first, *last, false).take(ids.len() / 2 + 1).map(|part| part.stored).collect();
        if ids.len() / 2 < blocks.len() {
            return self.add_ids(stream, ids.into_iter(), work_left);
        }
        *work_left -= ids.len();
        self.add(blocks.into_iter().flatten());
    }

    /// Adds the blocks of single entries, and subtracts their number from `work_left`.
    fn add_ids(&mut self, stream: &Stream, ids: impl Iterator<Item = EntryId>, work_left: &mut usize) {
        let ids = ids.take(*work_left).inspect(|_| *work_left -= 1);
        self.add(ids.filter_map(|id| stream.entries.plan(id, id, false).next()?.stored));
    }
}

impl State {
    /// Plans the blocks for commands that are going to be applied one after the other, at `now_ms`. Examines at most
    /// [`WORK_MAX`] pending entries.
    pub fn read_ahead<'a>(&self, commands: impl Iterator<Item = &'a Command>, now_ms: u64) -> ReadAhead {
        let mut ahead = ReadAhead::default();
        let mut work_left = WORK_MAX as usize;
        // Each read of new entries continues where the one before it has ended.
        let mut new: BTreeMap<(&StreamName, &GroupName), u32> = BTreeMap::new();
        // The last trim of each stream, and the number of appends that trim it.
        let mut trims: BTreeMap<&StreamName, (&TrimPolicy, u64)> = BTreeMap::new();
        for operation in commands.flat_map(Command::operations_and_effects) {
            match operation {
                Command::Append(append) => {
                    let Some(policy) = &append.trim else { continue };
                    let trim = trims.entry(&append.stream).or_insert((policy, 0));
                    *trim = (policy, trim.1 + 1);
                }
                Command::Trim(trim) => trims.entry(&trim.stream).or_insert((&trim.policy, 0)).0 = &trim.policy,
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
                Command::Claim(Claim { stream, ids, .. })
                | Command::Nack(Nack { stream, ids, force: true, .. })
                | Command::DeleteEntries(DeleteEntries { stream, ids, .. })
                | Command::AckAndDelete(AckAndDelete { stream, ids, .. }) => {
                    let Some(stream) = self.keyspace.stream(stream) else { continue };
                    ahead.add_ids(stream, ids.iter().copied(), &mut work_left);
                }
                Command::AutoClaim(AutoClaim { stream, group, start, count, .. }) => {
                    let Ok((stream, group)) = self.keyspace.find_group(stream, group) else { continue };
                    let examined = group.pending().iter_from(*start).take(*count as usize * AUTOCLAIM_SCAN_FACTOR);
                    ahead.add_ids(stream, examined.map(|pending| pending.id), &mut work_left);
                }
                _ => {}
            }
        }
        for ((stream, group), count) in new {
            let Ok((found, group)) = self.keyspace.find_group(stream, group) else { continue };
            ahead.add_nearby_ids(found, group.first_ready(count as usize).take(work_left).collect(), &mut work_left);
            ahead.add_ids(found, group.to_reclassify().take((WORK_MAX / HOLD_WORK) as usize), &mut work_left);
            // A filter skips entries, and a group with priorities or fairness reads all that it can.
            let reads_more = group.policy().is_some_and(|policy| policy.filter.is_some() || policy.looks_ahead());
            let new = (group.last_id(), if reads_more { count.max(SKIPPED_ENTRIES) } else { count });
            let deferred = group.rebuild_after().map(|after| (after, SKIPPED_ENTRIES));
            for (after, count) in deferred.into_iter().chain([new]) {
                let plan = self.read(&ReadQuery { stream: stream.clone(), after, count });
                ahead.add(plan.parts.iter().filter_map(|part| part.stored));
            }
        }
        for (stream, (policy, appended)) in trims {
            let Some(stream) = self.keyspace.stream(stream) else { continue };
            ahead.add(stream.blocks_for_trim(policy, appended).into_iter());
        }
        ahead
    }

    /// Adds the entries that a retention deletes, or that become dead letters.
    fn add_timer(&self, ahead: &mut ReadAhead, timer: &Timer, now_ms: u64, work_left: &mut usize) {
        match timer {
            Timer::Key(key) => {
                let Some(stream) = self.keyspace.stream(key) else { return };
                let unix_ms = self.time_offset().to_unix(now_ms);
                if stream.deadline_ms().is_some_and(|deadline_ms| deadline_ms <= unix_ms) {
                    match stream.blocks_for_retention(unix_ms) {
                        Some(blocks) => ahead.add(blocks.into_iter()),
                        None => ahead.retained.push((stream.clone(), unix_ms)),
                    }
                }
            }
            Timer::DeadLetters { stream, group } => {
                let Ok((stream, group)) = self.keyspace.find_group(stream, group) else { return };
                let dead = group.queue().into_iter().flat_map(|queue| queue.index.dead.iter().copied());
                ahead.add_ids(stream, dead.take(FIRED_ENTRIES_MAX as usize), work_left);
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
                    let Some(owner) = group.number(&read.consumer).and_then(|it| group.consumer(it)) else { continue };
                    let own = owner.pending().range((Excluded(after), Unbounded));
                    ahead.add_ids(stream, own.take(count).copied(), work_left);
                }
                (GroupReadFrom::New, Some(min_idle_ms)) => {
                    let idle = group.pending().in_order().take_while(|it| it.is_claimable(min_idle_ms, now_ms));
                    ahead.add_ids(stream, idle.take(count).map(|pending| pending.id), work_left);
                }
                (GroupReadFrom::New, None) => {}
            }
        }
    }
}
