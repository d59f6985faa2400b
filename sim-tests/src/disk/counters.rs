//! Counters of a disk.

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Includes changes of length.
    pub writes: u64,
    /// Bytes written.
    pub bytes: u64,
    /// Syncs of files.
    pub syncs: u64,
    pub directory_syncs: u64,
    pub power_losses: u64,
    /// Unsynced writes that a power loss undid.
    pub writes_lost: u64,
    /// Unsynced writes that survived a power loss.
    pub writes_kept: u64,
    /// Unsynced writes of which some sectors survived a power loss.
    pub writes_torn: u64,
    /// Unsynced changes of names that a power loss undid.
    pub names_lost: u64,
    /// Unsynced changes of names that survived a power loss.
    pub names_kept: u64,
    /// Reads that failed because of an injected fault or an unreadable sector.
    pub reads_failed: u64,
    /// Includes changes of length.
    pub writes_failed: u64,
    /// Writes and changes of length that failed because the disk was full.
    pub writes_on_full_disk: u64,
    pub syncs_failed: u64,
    pub directory_syncs_failed: u64,
    pub renames_failed: u64,
    /// Syncs and file jobs that were delayed by a fault.
    pub stalls: u64,
    pub bits_flipped: u64,
    pub writes_misdirected: u64,
    /// Durable sectors that became unreadable.
    pub sectors_lost: u64,
}
