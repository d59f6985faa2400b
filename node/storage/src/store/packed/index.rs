//! The index of the packs: partitions of the key space, each with its runs. Also decides which runs are merged.

use std::sync::Arc;

use minicbor::{Decode, Encode};

use super::super::state_store::PackSizes;
use super::pack::PackRef;

/// A partition with more runs than this merges the newest of them. A read looks into each run.
const RUNS_MAX: usize = 8;
/// A partition is merged completely if the merge reads at most this number of bytes for each byte that it frees.
const WORK_PER_FREED_BYTE: u64 = 4;
/// The same limit while the disk is nearly full.
const WORK_PER_RECLAIMED_BYTE: u64 = 64;

/// The sizes of packs, partitions and steps. They are not part of the format.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sizes {
    /// A pack is full from this length on. A value of a quarter of this length or more gets a pack of its own.
    pub(super) pack_bytes: usize,
    /// A partition with more packs than this is merged completely, and split into partitions of half this size.
    pub(super) partition_packs: usize,
    /// Bytes that a scan reads at a time, at most.
    pub(super) scan_bytes: usize,
    /// Bytes that are passed to the engine at a time.
    pub(super) write_bytes: usize,
    /// Rows that are passed to the engine, or read by a scan, at a time.
    pub(super) step_rows: usize,
}

impl Sizes {
    /// sled reads a leaf of four packs as a whole, so larger packs would slow down random reads. A partition has up to 16 MiB
    /// of small rows, which take some 100 ms to merge.
    pub(super) const DEFAULT: Self = Self {
        pack_bytes: 16 << 10,
        partition_packs: 1_024,
        scan_bytes: 256 << 10,
        write_bytes: 4 << 20,
        step_rows: 4_096,
    };

    /// The work that a pack means for a merge, in bytes. A merge moves a large value without reading it.
    fn work(self, pack: &PackRef) -> u64 {
        u64::from(pack.bytes).min(self.pack_bytes as u64)
    }
}

/// Packs with ascending keys, written together. A run never changes.
#[derive(Debug, Encode, Decode)]
pub(super) struct Run {
    /// Part of the key of its row. Newer runs have greater numbers.
    #[n(0)]
    pub(super) number: u64,
    /// The start of its partition.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub(super) partition: Vec<u8>,
    /// The approximate size of the rows in older runs that its tombstones delete.
    #[n(2)]
    pub(super) deleted_bytes: u64,
    /// Bytes that a merge of this run reads at most.
    #[n(3)]
    pub(super) work: u64,
    #[n(4)]
    pub(super) packs: Vec<PackRef>,
    /// The sum of those packs.
    #[cbor(skip)]
    pack_sizes: PackSizes,
}

fn sizes_of(packs: &[PackRef]) -> PackSizes {
    PackSizes {
        uncompressed: packs.iter().map(|pack| u64::from(pack.bytes)).sum(),
        stored: packs.iter().map(|pack| u64::from(pack.stored_bytes())).sum(),
    }
}

impl Run {
    pub(super) fn new(number: u64, partition: &[u8], deleted_bytes: u64, packs: Vec<PackRef>, sizes: Sizes) -> Self {
        let work = packs.iter().map(|pack| sizes.work(pack)).sum();
        Self { number, partition: partition.to_vec(), deleted_bytes, work, pack_sizes: sizes_of(&packs), packs }
    }

    /// The packs that may have `key` or greater keys.
    pub(super) fn packs_from(&self, key: &[u8]) -> &[PackRef] {
        &self.packs[self.packs.partition_point(|pack| pack.last() < key)..]
    }

    /// The pack whose range of keys includes `key`.
    pub(super) fn pack_of(&self, key: &[u8]) -> Option<&PackRef> {
        self.packs_from(key).first().filter(|pack| *pack.first <= *key)
    }

    /// The work of merges that writing this run pays for, in bytes.
    pub(super) fn merge_credit(&self) -> u64 {
        WORK_PER_FREED_BYTE * (self.work + self.deleted_bytes)
    }
}

/// The rows from one key up to the start of the next partition.
#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    pub(super) start: Vec<u8>,
    /// The oldest first. The newest run that has a key decides about that row.
    pub(super) runs: Vec<Arc<Run>>,
}

impl Partition {
    /// The approximate size of a row, without reading it. `None`: the row does not exist.
    pub(super) fn row_bytes(&self, key: &[u8]) -> Option<u64> {
        let packs = self.runs.iter().filter_map(|run| run.pack_of(key));
        packs.map(|pack| u64::from(pack.bytes) / u64::from(pack.rows.max(1))).max()
    }

    /// The sum of [`Run::work`] from the run at `position` on.
    pub(super) fn work_from(&self, position: usize) -> u64 {
        self.runs.iter().skip(position).map(|run| run.work).sum()
    }

    /// The approximate bytes that a merge of all runs frees.
    fn deleted_bytes(&self) -> u64 {
        self.runs.iter().map(|run| run.deleted_bytes).sum()
    }

    /// The position of the oldest run that should be merged with all newer ones. `None`: no merge is due.
    pub(super) fn merge_from(&self, sizes: Sizes) -> Option<usize> {
        let oldest = self.runs.first()?;
        let deleted_bytes = self.deleted_bytes();
        let packs: usize = self.runs.iter().map(|run| run.packs.len()).sum();
        let has_garbage = 0 < deleted_bytes && self.work_from(0) <= WORK_PER_FREED_BYTE * deleted_bytes;
        // The newer runs may consist of new versions of the same rows.
        let has_tripled = 2 * oldest.work < self.work_from(1);
        if has_garbage || has_tripled || sizes.partition_packs < packs {
            return Some(0);
        }
        if self.runs.len() <= RUNS_MAX {
            return None;
        }
        // A run takes part if it is not larger than the newer ones together, so each merge of a row doubles the size of its run.
        let last_two = self.runs.len() - 2;
        Some((0..last_two).find(|at| self.runs[*at].work <= self.work_from(at + 1)).unwrap_or(last_two))
    }
}

/// All partitions in the order of their starts. The first starts with the empty key.
#[derive(Debug, Clone)]
pub(super) struct Index(pub(super) Vec<Partition>);

impl Index {
    /// Builds the index from all runs, the oldest first.
    pub(super) fn new(mut runs: Vec<Run>) -> Self {
        runs.sort_by(|a, b| a.partition.cmp(&b.partition));
        let mut partitions = vec![Partition::default()];
        for mut run in runs {
            run.pack_sizes = sizes_of(&run.packs);
            match partitions.last_mut() {
                Some(last) if last.start == run.partition => last.runs.push(Arc::new(run)),
                _ => partitions.push(Partition { start: run.partition.clone(), runs: vec![Arc::new(run)] }),
            }
        }
        Self(partitions)
    }

    /// The position of the partition of a key.
    pub(super) fn position(&self, key: &[u8]) -> usize {
        self.0.partition_point(|partition| *partition.start <= *key).saturating_sub(1)
    }

    /// The end of the partition at `position`, exclusive. `None` for the last one.
    pub(super) fn end(&self, position: usize) -> Option<&[u8]> {
        self.0.get(position + 1).map(|next| &next.start[..])
    }

    /// The position of the partition whose merge frees the most, if that is worth it on a disk that is nearly full.
    pub(super) fn most_deleted(&self, sizes: Sizes) -> Option<usize> {
        let is_worth_it = |partition: &Partition| {
            (partition.work_from(0) / WORK_PER_RECLAIMED_BYTE).max(sizes.pack_bytes as u64) <= partition.deleted_bytes()
        };
        (0..self.0.len()).filter(|at| is_worth_it(&self.0[*at])).max_by_key(|at| self.0[*at].deleted_bytes())
    }

    pub(super) fn pack_sizes(&self) -> PackSizes {
        PackSizes {
            uncompressed: self.runs().map(|run| run.pack_sizes.uncompressed).sum(),
            stored: self.runs().map(|run| run.pack_sizes.stored).sum(),
        }
    }

    pub(super) fn runs(&self) -> impl Iterator<Item = &Arc<Run>> {
        self.0.iter().flat_map(|partition| &partition.runs)
    }
}
