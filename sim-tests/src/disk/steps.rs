//! Faults at numbered steps: a crash, an error, a full disk.
//!
//! Each change of the disk is a *step*: creating, writing, changing a length, syncing, renaming, removing, and syncing
//! a directory. Steps are counted from 1 since [`Disk::plan`](super::Disk::plan), so a deterministic program can be run
//! with a fault at each step in turn.

use std::io;

use super::area::Area;

/// The planned faults. None by default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Faults {
    /// The process ends just before this step.
    pub crash_at: Option<u64>,
    /// This step fails with an I/O error. As on Linux, a failed sync leaves the file readable and clean, so a later
    /// sync succeeds without making its content durable.
    pub fail_at: Option<u64>,
    /// Maximum size of all files together, in bytes. Writes above it fail with `StorageFull` and have no effect.
    pub quota: Option<u64>,
}

/// A crash before a step that matches.
#[derive(Debug, Clone, Copy)]
pub(super) struct PlannedCrash {
    pub(super) area: Area,
    pub(super) after: Option<Step>,
    /// Number of matching steps until the crash, including the last one.
    pub(super) left: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// Creates a file or directory.
    Create,
    Write,
    /// Changes the length of a file.
    SetLen,
    /// Syncs a file.
    Sync,
    Rename,
    /// Removes a file or directory.
    Remove,
    /// Syncs a directory.
    SyncDir,
}

/// Progress of the planned faults.
#[derive(Debug, Clone, Default)]
pub(super) struct Progress {
    pub(super) plan: Faults,
    /// Number of steps so far.
    pub(super) steps: u64,
    /// The step that failed because of `fail_at`.
    pub(super) failed: Option<Step>,
    /// The new name, if that step was a rename.
    pub(super) failed_name: Option<String>,
    pub(super) crashed: bool,
    pub(super) planned_crash: Option<PlannedCrash>,
    /// Whether the next step is in the area of the planned crash.
    pub(super) in_area: bool,
    /// The previous step.
    pub(super) last: Option<Step>,
    /// Number of directory syncs until a crash is planned, and steps between the last of them and the crash.
    pub(super) crash_behind: Option<(u64, u64)>,
}

pub(super) enum Verdict {
    Happens,
    Crash,
    Fails,
}

impl Progress {
    pub(super) fn next(&mut self, step: Step) -> Verdict {
        self.steps += 1;
        let last = self.last.replace(step);
        let in_area = std::mem::take(&mut self.in_area);
        if let Some(planned_crash) = &mut self.planned_crash
            && in_area
            && planned_crash.after.is_none_or(|after| last == Some(after))
        {
            planned_crash.left = planned_crash.left.saturating_sub(1);
            if planned_crash.left == 0 {
                self.planned_crash = None;
                self.crashed = true;
                return Verdict::Crash;
            }
        }
        if let (Step::SyncDir, Some((names, steps))) = (step, self.crash_behind) {
            self.crash_behind = (1 < names).then(|| (names - 1, steps));
            if names <= 1 {
                self.plan.crash_at = Some(self.steps + steps);
            }
        }
        if self.plan.crash_at == Some(self.steps) {
            self.crashed = true;
            return Verdict::Crash;
        }
        if self.plan.fail_at == Some(self.steps) {
            self.failed = Some(step);
            return Verdict::Fails;
        }
        Verdict::Happens
    }
}

pub(super) fn disk_full() -> io::Error {
    io::Error::new(io::ErrorKind::StorageFull, "the disk is full")
}

pub(super) fn broken() -> io::Error {
    io::Error::other("the disk answers with an I/O error")
}
