//! Disk faults that the driver injects while a node runs.
//!
//! Faults count operations from their injection: "the third sync from now". Their random choices come from separate
//! streams, so one fault does not affect another.
//!
//! *Temporary* faults (errors, a full disk, stalls) end with [`Disk::clear_faults`](super::Disk::clear_faults).
//! *Damage* (flipped bits, misdirected writes, lost sectors) stays until the bytes are written again or the disk is
//! replaced. A damaged disk does not keep what it has acknowledged, so checkers must not blame the node
//! ([`Disk::is_damaged`](super::Disk::is_damaged)).

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::area::Area;
use super::steps::Step;

/// A disk fault. `nth` counts from 1 at the time of the injection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "fault", rename_all = "snake_case", deny_unknown_fields)]
pub enum DiskFault {
    /// The nth read fails with an I/O error.
    FailRead { nth: u64 },
    /// The nth write or change of length fails with an I/O error and has no effect.
    FailWrite { nth: u64 },
    /// The nth sync of a file fails as on Linux: unsynced data stays readable and counts as clean. Any part of it may
    /// be durable; the rest never will be.
    FailSync { nth: u64 },
    /// The nth sync of a directory fails. The durability of its names does not change.
    FailSyncDir { nth: u64 },
    /// The nth rename fails and has no effect.
    FailRename { nth: u64 },
    /// The disk is almost full until [`clear_faults`](super::Disk::clear_faults).
    Full {
        /// Bytes by which all files together may still grow.
        bytes_left: u64,
    },
    /// Each sync takes longer, in simulated time.
    Stall {
        ms: u64,
        /// Log and state may be on different devices.
        #[serde(default)]
        area: Area,
    },
    /// Flips durable bits, in sectors with content.
    FlipBits {
        count: u32,
        seed: u64,
        #[serde(default)]
        area: Area,
    },
    /// The nth write can be read where it was written, but is stored at another offset of the file.
    MisdirectWrite { nth: u64, seed: u64 },
    /// Durable sectors cannot be read until they are written again.
    LoseSectors {
        count: u32,
        seed: u64,
        #[serde(default)]
        area: Area,
    },
}

impl DiskFault {
    /// Whether the fault changes durable content permanently.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::FlipBits { .. } | Self::MisdirectWrite { .. } | Self::LoseSectors { .. })
    }
}

/// Operations that can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Read,
    Write,
    Sync,
    SyncDir,
    Rename,
}

impl Operation {
    /// The operation of a step, if an injected fault can affect it.
    pub(super) fn of(step: Step) -> Option<Self> {
        match step {
            Step::Write | Step::SetLen => Some(Self::Write),
            Step::Sync => Some(Self::Sync),
            Step::SyncDir => Some(Self::SyncDir),
            Step::Rename => Some(Self::Rename),
            Step::Create | Step::Remove => None,
        }
    }
}

/// Active faults.
#[derive(Debug, Default)]
pub(super) struct Injected {
    /// The faults as they were injected.
    pub(super) all: Vec<DiskFault>,
    /// Operations that will fail, with the number of operations until then.
    failures: Vec<(Operation, u64)>,
    /// Writes until a misdirected one, and its seed.
    misdirections: Vec<(u64, u64)>,
    /// Maximum size of all files together, in bytes.
    pub(super) quota: Option<u64>,
    stall: Option<(Duration, Area)>,
    /// Whether there was a write since the last stall of the log.
    stall_due: bool,
    /// Sectors that cannot be read, by inode.
    pub(super) unreadable: BTreeSet<(u64, usize)>,
}

impl Injected {
    pub(super) fn fail(&mut self, operation: Operation, nth: u64) {
        self.failures.push((operation, nth.max(1)));
    }

    pub(super) fn misdirect(&mut self, nth: u64, seed: u64) {
        self.misdirections.push((nth.max(1), seed));
    }

    pub(super) fn stall(&mut self, time: Duration, area: Area) {
        self.stall = Some((time, area));
    }

    /// Ends temporary faults.
    pub(super) fn clear(&mut self) {
        *self = Self { unreadable: std::mem::take(&mut self.unreadable), ..Self::default() };
    }

    /// Counts an operation. Returns whether it fails.
    pub(super) fn strikes(&mut self, operation: Operation) -> bool {
        let mut strikes = false;
        self.failures.retain_mut(|(armed, left)| {
            if *armed == operation {
                *left -= 1;
                strikes |= *left == 0;
            }
            0 < *left
        });
        strikes
    }

    /// Counts a write. Returns the seed of the misdirection if it is misdirected.
    pub(super) fn misdirects(&mut self) -> Option<u64> {
        self.stall_due = self.stall.is_some();
        let mut seed = None;
        self.misdirections.retain_mut(|(left, with)| {
            *left -= 1;
            if *left == 0 {
                seed = Some(*with);
            }
            0 < *left
        });
        seed
    }

    /// Delay of the next sync of the log. Returned once for each write.
    pub(super) fn take_stall(&mut self) -> Option<Duration> {
        if !std::mem::take(&mut self.stall_due) {
            return None;
        }
        self.stall_of(Area::Log)
    }

    /// Delay of a file job.
    pub(super) fn job_stall(&self) -> Option<Duration> {
        self.stall_of(Area::State)
    }

    fn stall_of(&self, area: Area) -> Option<Duration> {
        let (time, stalls) = self.stall?;
        (stalls == Area::Anywhere || stalls == area).then_some(time)
    }
}

pub(super) fn unreadable() -> io::Error {
    io::Error::other("the disk cannot read this sector")
}
