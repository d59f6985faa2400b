//! The interface of a store: read rows, write them in batches, verify them.

use bytes::Bytes;

use super::error::StoreError;

/// Rows to write (`Some`) and to delete (`None`).
pub type Batch = Vec<(Vec<u8>, Option<Bytes>)>;

/// The rows of a scan, ordered by key.
pub type Rows<'s> = Box<dyn Iterator<Item = Result<(Vec<u8>, Bytes), StoreError>> + Send + 's>;

/// Stores rows. All calls block on files.
pub trait StateStore: Send + Sync + 'static {
    /// The value of a row, verified. `None` if there is no such row.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// The rows of `start..end`, verified, ordered by key. A scan may or may not see the rows of a concurrent commit,
    /// each row for itself.
    fn scan(&self, start: &[u8], end: &[u8]) -> Rows<'_>;

    /// Writes the whole batch or nothing. It is on stable storage when this returns. If a key occurs twice, the later value
    /// counts. Keys have at most 8 KiB, and do not begin with `01 ef` or with nine bytes `ff`. After an error of the disk, all
    /// further commits fail.
    fn commit(&self, batch: Batch) -> Result<(), StoreError>;

    /// Whether some rows are stored in format 1. See [`StateDir::migrate`](super::StateDir::migrate).
    fn needs_migration(&self) -> bool;

    /// Bytes that the files of the store take on disk.
    fn disk_bytes(&self) -> Result<u64, StoreError>;

    /// The part of those bytes that new rows can use. Reads no rows, and does not wait for a commit.
    fn reusable(&self) -> Result<Reusable, StoreError>;

    /// One step that makes the space of deleted rows reusable, or returns it to the file system. The rows do not change. A step
    /// may write some megabytes to free a twentieth of that, so it is for a disk that is nearly full. Returns false if nothing is
    /// left to do before the next commit. Errors are those of a commit.
    ///
    /// `spare_bytes` is the space that the step can use up for a later gain. With little, it prefers work that frees space at once.
    fn reclaim(&self, spare_bytes: u64) -> Result<bool, StoreError>;

    /// Whether a write [waits for disk space](super::StateDir::wait_when_full) at the moment. Does not block.
    fn waits_for_space(&self) -> bool {
        false
    }

    /// The uncompressed length in bytes of the packs that begin before the key `end`, including the rows that no merge has removed
    /// yet. Visits the description of each pack.
    fn packed_bytes(&self, end: &[u8]) -> Result<u64, StoreError>;

    /// The lengths of all packs, with and without compression. Visits each run of packs.
    fn pack_sizes(&self) -> Result<PackSizes, StoreError>;

    /// One step of a scan that verifies all rows. Reads
    /// about `bytes_max` bytes from `start` on; [`Verified::next`] is the start of the next step. Fails only if the
    /// engine cannot read: damaged rows are listed in the result. May run during commits.
    fn verify(&self, start: &[u8], bytes_max: u64) -> Result<Verified, StoreError>;
}

/// The length of packs in bytes, including the rows that no merge has removed yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PackSizes {
    pub uncompressed: u64,
    /// What the engine holds. It depends on the compressor, so it may differ between replicas.
    pub stored: u64,
}

/// Unused bytes in the files of a store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Reusable {
    /// The engine uses these before its files grow.
    pub now: u64,
    /// An estimate of further bytes. The files may grow before the engine uses them.
    pub later: u64,
}

/// The result of one step of [`StateStore::verify`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verified {
    pub rows: u64,
    /// Bytes of their keys and values.
    pub bytes: u64,
    /// One message for each damaged row or pack, at most [`DAMAGED_MAX`].
    pub damaged: Vec<String>,
    /// Where the next step starts. `None` at the end.
    pub next: Option<Vec<u8>>,
}

impl Verified {
    pub(super) fn add_damage(&mut self, what: String) {
        if self.damaged.len() < DAMAGED_MAX {
            self.damaged.push(what);
        }
    }
}

/// Limit of [`Verified::damaged`].
pub const DAMAGED_MAX: usize = 100;

/// Bytes of one step of [`verify_all`]: 8 MiB.
const STEP_BYTES: u64 = 8 << 20;

/// Verifies the whole store. Calls `progress` with the sum so far after each step.
pub fn verify_all(store: &dyn StateStore, mut progress: impl FnMut(&Verified)) -> Result<Verified, StoreError> {
    let mut all = Verified { next: Some(Vec::new()), ..Verified::default() };
    while let Some(start) = all.next.take() {
        let step = store.verify(&start, STEP_BYTES)?;
        all.rows += step.rows;
        all.bytes += step.bytes;
        all.damaged.extend(step.damaged);
        all.damaged.truncate(DAMAGED_MAX);
        all.next = step.next;
        progress(&all);
    }
    Ok(all)
}
