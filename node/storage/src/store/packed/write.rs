//! Prepares a commit: writes its rows as new runs, and merges the runs that are due.
//!
//! New packs go to the engine a few at a time. Nothing refers to them until the caller commits the new runs.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::super::error::StoreError;
use super::compression::Compressor;
use super::index::{Index, Partition, Run, Sizes};
use super::keys;
use super::pack::{PackBuilder, PackRef};
use super::read::{MergedRows, Packs, Value};

/// A value of at least 1/4 of a full pack, by default 4 KiB, gets its own pack.
const SINGLE_DIVISOR: usize = 4;
/// A merge keeps an unchanged pack of at least 1/16 of the full size, by default 1 KiB. It joins smaller packs.
const KEPT_PACK_DIVISOR: usize = 16;

/// The result of a [`Writer`].
pub(super) struct Written {
    pub(super) index: Index,
    pub(super) next_number: u64,
    /// The numbers of the packs that the new index no longer uses.
    pub(super) obsolete: BTreeSet<u64>,
}

pub(super) struct Writer<'s> {
    packs: &'s Packs,
    sizes: Sizes,
    compressor: &'s mut Compressor,
    index: Index,
    /// The next number for a pack or a run.
    next_number: u64,
    obsolete: BTreeSet<u64>,
    /// The work that merges may do in this commit, in bytes.
    merge_credit: u64,
    /// The packs of the run that is being written, and its next pack.
    run: Vec<PackRef>,
    builder: PackBuilder,
    /// Packs that the engine does not have yet.
    pending: Vec<(Vec<u8>, Bytes)>,
    pending_bytes: usize,
}

impl<'s> Writer<'s> {
    pub(super) fn new(
        packs: &'s Packs,
        sizes: Sizes,
        compressor: &'s mut Compressor,
        index: Index,
        next_number: u64,
    ) -> Self {
        Self {
            packs,
            sizes,
            compressor,
            index,
            next_number,
            obsolete: BTreeSet::new(),
            merge_credit: 0,
            run: Vec::new(),
            builder: PackBuilder::default(),
            pending: Vec::new(),
            pending_bytes: 0,
        }
    }

    /// Writes rows, which are sorted and have distinct keys, and then merges runs.
    pub(super) fn write(mut self, rows: Vec<(Vec<u8>, Option<Bytes>)>) -> Result<Written, StoreError> {
        debug_assert!(rows.is_sorted_by(|(a, _), (b, _)| a < b), "the keys of a commit are not ascending");
        let mut rows = rows.into_iter().peekable();
        while let Some((key, _)) = rows.peek() {
            let position = self.index.position(key);
            let end = self.index.end(position).unwrap_or(keys::END).to_vec();
            self.add_run(position, std::iter::from_fn(|| rows.next_if(|(key, _)| *key < end)))?;
        }
        self.flush()?;
        self.merge_due_runs()?;
        self.finish()
    }

    /// Merges all runs of the partition at this position, which removes its deleted rows.
    pub(super) fn merge_partition(mut self, position: usize) -> Result<Written, StoreError> {
        self.merge(position, 0)?;
        self.finish()
    }

    fn finish(mut self) -> Result<Written, StoreError> {
        self.flush()?;
        debug_assert!(self.index.0.is_sorted_by(|a, b| a.start < b.start), "the partitions are not in order");
        Ok(Written { index: self.index, next_number: self.next_number, obsolete: self.obsolete })
    }

    fn add_run(
        &mut self,
        position: usize,
        rows: impl Iterator<Item = (Vec<u8>, Option<Bytes>)>,
    ) -> Result<(), StoreError> {
        let mut deleted_bytes = 0;
        for (key, value) in rows {
            if let Some(value) = value {
                self.push(&key, Value::Single(value))?;
            } else if let Some(bytes) = self.index.0[position].row_bytes(&key) {
                deleted_bytes += bytes.max(key.len() as u64);
                self.push(&key, Value::Tombstone)?;
            }
        }
        let packs = self.take_run()?;
        if !packs.is_empty() {
            let start = self.index.0[position].start.clone();
            let run = self.new_run(&start, deleted_bytes, packs);
            self.merge_credit += run.merge_credit();
            self.index.0[position].runs.push(run);
        }
        Ok(())
    }

    /// Merges in the partitions with the most runs first. The work is in proportion to the size of the commit, so that
    /// partitions that become due together do not delay one commit for long.
    fn merge_due_runs(&mut self) -> Result<(), StoreError> {
        let due = |(at, partition): (usize, &Partition)| Some((at, partition.merge_from(self.sizes)?));
        let mut due: Vec<_> = self.index.0.iter().enumerate().filter_map(due).collect();
        due.sort_by_key(|(at, _)| Reverse(self.index.0[*at].runs.len()));
        let mut work = 0;
        due.retain(|(at, from)| {
            let is_paid = work <= self.merge_credit;
            work += self.index.0[*at].work_from(*from);
            is_paid
        });
        // From the end, because a merge may add or remove partitions.
        due.sort_by_key(|(at, _)| Reverse(*at));
        due.into_iter().try_for_each(|(at, from)| self.merge(at, from))
    }

    /// Replaces the runs of a partition from the position `from` on by one run.
    fn merge(&mut self, position: usize, from: usize) -> Result<(), StoreError> {
        let start = self.index.0[position].start.clone();
        let runs = self.index.0[position].runs.split_off(from);
        // A tombstone is needed as long as an older run may have the row.
        let packs = self.merge_rows(&runs, 0 < from)?;
        if 0 < from {
            let run = self.new_run(&start, runs.iter().map(|run| run.deleted_bytes).sum(), packs);
            self.index.0[position].runs.push(run);
            return Ok(());
        }
        let parts = packs.len().div_ceil(self.sizes.partition_packs / 2).max(1);
        let mut partitions = Vec::with_capacity(parts);
        for packs in packs.chunks(packs.len().div_ceil(parts).max(1)) {
            let start = if partitions.is_empty() { start.clone() } else { packs[0].first.clone() };
            partitions.push(Partition { runs: vec![self.new_run(&start, 0, packs.to_vec())], start });
        }
        // The keys of an empty partition go to the one before it. The first partition stays.
        if !partitions.is_empty() || 0 < position {
            self.index.0.splice(position..=position, partitions);
        }
        Ok(())
    }

    fn merge_rows(&mut self, runs: &[Arc<Run>], keeps_tombstones: bool) -> Result<Vec<PackRef>, StoreError> {
        self.obsolete.extend(runs.iter().flat_map(|run| &run.packs).map(|pack| pack.number));
        let bytes_min = self.sizes.pack_bytes / KEPT_PACK_DIVISOR;
        let can_stay = |pack: &&PackRef| bytes_min <= pack.bytes as usize && (keeps_tombstones || !pack.has_tombstones);
        let mut merged = MergedRows::new(self.packs, runs, &[])?;
        while merged.key().is_some() {
            if let Some(pack) = merged.whole_pack().filter(can_stay) {
                self.finish_pack()?;
                self.obsolete.remove(&pack.number);
                self.run.push(pack.clone());
                merged.next_pack()?;
                continue;
            }
            match merged.row()? {
                (_, Value::Tombstone) if !keeps_tombstones => {}
                (key, value) => self.push(key, value)?,
            }
            merged.next_row()?;
        }
        self.take_run()
    }

    /// Adds a row to the run that is being written.
    fn push(&mut self, key: &[u8], value: Value<'_>) -> Result<(), StoreError> {
        match value {
            Value::Single(value) if self.sizes.pack_bytes / SINGLE_DIVISOR <= value.len() => {
                self.finish_pack()?;
                return self.add_pack(PackRef::single(self.next_number, key, value.len() as u32), value);
            }
            Value::Single(value) => self.builder.push(key, Some(&value)),
            Value::Packed(value) => self.builder.push(key, Some(value)),
            Value::Tombstone => self.builder.push(key, None),
        }
        if self.sizes.pack_bytes <= self.builder.bytes() { self.finish_pack() } else { Ok(()) }
    }

    fn finish_pack(&mut self) -> Result<(), StoreError> {
        self.builder.finish(self.next_number).map_or(Ok(()), |(pack, bytes)| self.add_pack(pack, bytes))
    }

    /// Adds a pack that has the next number.
    fn add_pack(&mut self, mut pack: PackRef, mut bytes: Bytes) -> Result<(), StoreError> {
        assert_eq!(pack.number, self.next_number, "each pack gets a new number");
        self.next_number += 1;
        debug_assert_eq!(pack.bytes as usize, bytes.len(), "a pack differs from its description");
        self.pending_bytes += bytes.len();
        if *keys::FIRST_COMPRESSED <= *pack.first
            && let Some(compressed) = self.compressor.compress(&bytes)
        {
            pack.compressed_bytes = Some(compressed.len() as u32);
            bytes = compressed;
        }
        self.pending.push((keys::pack(pack.number), bytes));
        self.run.push(pack);
        let is_full = self.sizes.write_bytes <= self.pending_bytes || self.sizes.step_rows <= self.pending.len();
        if is_full { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<(), StoreError> {
        self.pending_bytes = 0;
        if self.pending.is_empty() { Ok(()) } else { self.packs.rows.add(std::mem::take(&mut self.pending)) }
    }

    /// Returns the packs of the run that is being written, and starts the next run.
    fn take_run(&mut self) -> Result<Vec<PackRef>, StoreError> {
        self.finish_pack()?;
        self.run.shrink_to_fit();
        Ok(std::mem::take(&mut self.run))
    }

    fn new_run(&mut self, partition: &[u8], deleted_bytes: u64, packs: Vec<PackRef>) -> Arc<Run> {
        debug_assert!(packs.is_sorted_by(|a, b| a.last() < &b.first[..]), "the packs of a run overlap");
        self.next_number += 1;
        Arc::new(Run::new(self.next_number - 1, partition, deleted_bytes, packs, self.sizes))
    }
}
