//! A simulated disk that guarantees only what a real one does.
//!
//! Every file has its current content, which reads return, and its durable content. A write changes the former; only
//! `File::sync` makes it durable. The same applies to names in a directory and `Fs::sync_dir`: after a power loss,
//! a synced file without a durable name is gone.
//!
//! - **Killed process** ([`Disk::kill_process`]): unsynced writes stay readable, but are still not durable. A program
//!   that relies on them after a restart is wrong.
//! - **Power loss** ([`Disk::power_loss`]): each unsynced write is lost, kept or torn at sectors of 512 bytes, and each
//!   unsynced change of a name is lost or kept. The seed decides.
//! - **Fault at a numbered step** ([`Disk::plan`]): the process ends, an operation fails, or the disk is full. For
//!   programs that run repeatedly with a fault at each step in turn.
//! - **Fault at run time** ([`Disk::inject`]): errors, a full disk, slow syncs, and damage to durable content.
//!
//! The driver owns the disk, and each process of a node gets its own [`SimFs`]. Calls on the handle of an ended process
//! fail, so destructors that run late have no effect.
//!
//! The disk does not simulate syncs that report success without an effect, which no program could survive. Its
//! operations take no time; the tasks that call them sleep instead (`stall.rs`).

mod area;
mod counters;
mod damage;
mod durable;
#[cfg(test)]
mod fault_tests;
mod faults;
mod fs;
mod images;
mod names;
mod real;
mod stall;
mod steps;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::mem::discriminant;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

pub use self::area::Area;
pub use self::counters::Counters;
pub use self::durable::{Durable, DurableName};
pub use self::faults::DiskFault;
use self::faults::{Injected, Operation};
pub use self::fs::SimFs;
pub use self::images::SECTOR;
use self::images::{Images, Inode, ROOT};
pub use self::real::{RealFiles, WorkingDirectory};
pub use self::steps::{Faults, Step};
use self::steps::{PlannedCrash, Progress, Verdict, broken};
use crate::entropy::Rng;
use crate::trace::Trace;

/// The driver's handle of a node's disk. Cheap to clone.
#[derive(Clone)]
pub struct Disk(Arc<Mutex<State>>);

struct State {
    node: String,
    /// For power losses.
    rng: Rng,
    /// For failed syncs.
    sync_rng: Rng,
    trace: Option<Trace>,
    life: u64,
    inodes: BTreeMap<u64, Inode>,
    inode_next: u64,
    locks: BTreeMap<PathBuf, u64>,
    /// Number of open handles in the current process, by inode.
    open: BTreeMap<u64, usize>,
    written_last: Option<u64>,
    counters: Counters,
    faults: Progress,
    injected: Injected,
    /// Incremented when durable content changes.
    version: u64,
    damaged: bool,
    replacements: u64,
    real: Option<RealFiles>,
}

impl Disk {
    /// `rng` decides what survives a power loss.
    pub fn new(node: &str, rng: Rng, trace: Option<Trace>) -> Self {
        Self(Arc::new(Mutex::new(State {
            node: node.to_owned(),
            sync_rng: rng.fork("failed syncs"),
            rng,
            trace,
            life: 0,
            inodes: BTreeMap::from([(ROOT, Inode::Directory(Images::default()))]),
            inode_next: ROOT + 1,
            locks: BTreeMap::new(),
            open: BTreeMap::new(),
            written_last: None,
            counters: Counters::default(),
            faults: Progress::default(),
            injected: Injected::default(),
            version: 0,
            damaged: false,
            replacements: 0,
            real: None,
        })))
    }

    /// Adds real files, which survive a killed process but know no other fault.
    pub fn attach(&self, files: RealFiles) {
        self.lock().real = Some(files);
    }

    /// Sets faults at numbered steps, and restarts the count at 1.
    pub fn plan(&self, faults: Faults) {
        self.lock().faults = Progress { plan: faults, ..Progress::default() };
    }

    /// Number of steps since the last [`plan`](Self::plan).
    pub fn steps(&self) -> u64 {
        self.lock().faults.steps
    }

    /// Whether a planned crash has occurred.
    pub fn has_crashed(&self) -> bool {
        self.lock().faults.crashed
    }

    /// The step that failed as planned, if any.
    pub fn failed(&self) -> Option<Step> {
        self.lock().faults.failed
    }

    /// The new name of a rename that failed as planned.
    pub fn failed_name(&self) -> Option<String> {
        self.lock().faults.failed_name.clone()
    }

    /// Injects a fault in addition to the active ones. A stall or a full disk replaces the previous one.
    pub fn inject(&self, fault: DiskFault) {
        let mut state = self.lock();
        state.trace(format_args!("inject {fault:?}"));
        if let DiskFault::Stall { .. } | DiskFault::Full { .. } = fault {
            state.injected.all.retain(|previous| discriminant(previous) != discriminant(&fault));
        }
        state.injected.all.push(fault);
        match fault {
            DiskFault::FailRead { nth } => state.injected.fail(Operation::Read, nth),
            DiskFault::FailWrite { nth } => state.injected.fail(Operation::Write, nth),
            DiskFault::FailSync { nth } => state.injected.fail(Operation::Sync, nth),
            DiskFault::FailSyncDir { nth } => state.injected.fail(Operation::SyncDir, nth),
            DiskFault::FailRename { nth } => state.injected.fail(Operation::Rename, nth),
            DiskFault::Full { bytes_left } => state.injected.quota = Some(state.used().saturating_add(bytes_left)),
            DiskFault::Stall { ms, area } => state.injected.stall(Duration::from_millis(ms), area),
            DiskFault::FlipBits { count, seed, area } => state.flip_bits(count, seed, area),
            DiskFault::MisdirectWrite { nth, seed } => state.injected.misdirect(nth, seed),
            DiskFault::LoseSectors { count, seed, area } => state.lose_sectors(count, seed, area),
        }
    }

    pub(crate) fn active_faults(&self) -> Vec<DiskFault> {
        self.lock().injected.all.clone()
    }

    /// Ends all injected faults. Damage remains.
    pub fn clear_faults(&self) {
        let mut state = self.lock();
        state.trace(format_args!("clear faults"));
        state.injected.clear();
    }

    /// Ends the process just before the n-th step from now, counted from 1.
    pub fn crash_at(&self, nth: u64) {
        let Progress { plan, steps, crashed, .. } = &mut self.lock().faults;
        plan.crash_at = Some(*steps + nth);
        *crashed = false;
    }

    /// Ends the process just before the n-th matching step from now, counted from 1. A step matches if it concerns a
    /// file of `area` and, if `after` is given, directly follows such a step.
    pub fn crash_in(&self, area: Area, after: Option<Step>, nth: u64) {
        let Progress { planned_crash, crashed, .. } = &mut self.lock().faults;
        *planned_crash = Some(PlannedCrash { area, after, left: nth.max(1) });
        *crashed = false;
    }

    /// Ends the process just before the n-th step after the `names`-th sync of a directory from now, both counted from
    /// 1; with `nth` 0, before that sync itself. New names are rare, and at that point no later sync has made up for a
    /// missing one.
    pub fn crash_behind_names(&self, names: u64, nth: u64) {
        let Progress { plan, crash_behind, crashed, .. } = &mut self.lock().faults;
        plan.crash_at = None;
        *crash_behind = Some((names, nth));
        *crashed = false;
    }

    /// Cancels planned crashes.
    pub fn cancel_crash(&self) {
        let Progress { plan, crashed, planned_crash, crash_behind, .. } = &mut self.lock().faults;
        plan.crash_at = None;
        (*planned_crash, *crash_behind) = (None, None);
        *crashed = false;
    }

    /// Whether durable content was damaged by flipped bits, misdirected writes or lost sectors.
    pub fn is_damaged(&self) -> bool {
        self.lock().damaged
    }

    /// Ends the process and replaces the disk by an empty one.
    pub fn replace(&self) {
        self.kill_process();
        let mut state = self.lock();
        state.trace(format_args!("replace"));
        state.on_real_files(RealFiles::remove_all).expect("temporary files can be removed");
        // Continues the numbering of inodes, so that a new file is never mistaken for an old one.
        state.inodes = BTreeMap::from([(ROOT, Inode::Directory(Images::default()))]);
        state.injected = Injected::default();
        state.written_last = None;
        state.damaged = false;
        state.version += 1;
        state.replacements += 1;
    }

    /// Ends the process: its locks are released and its handles fail. Unsynced data stays readable and unsynced.
    pub fn kill_process(&self) {
        self.lock().end_life();
    }

    /// Ends the process and cuts the power. The seed decides which unsynced changes survive.
    pub fn power_loss(&self) {
        self.kill_process();
        self.lock().lose_unsynced();
    }

    /// Whether the last written file has unsynced writes.
    pub fn is_writing(&self) -> bool {
        let state = self.lock();
        let file = state.written_last.and_then(|inode| state.inodes.get(&inode));
        matches!(file, Some(Inode::File(file)) if !file.unsynced.is_empty())
    }

    pub fn counters(&self) -> Counters {
        self.lock().counters
    }

    /// Paths and content of all durable files, in order.
    pub fn durable_files(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let state = self.lock();
        let mut files = Vec::new();
        state.collect_durable(ROOT, Path::new("/"), &mut files);
        files
    }

    /// Delay of the next sync of the log. Returned once for each write.
    fn take_stall(&self) -> Option<Duration> {
        let mut state = self.lock();
        let stall = state.injected.take_stall();
        state.count_stall(stall)
    }

    /// Delay of a file job.
    fn stall_of_job(&self) -> Option<Duration> {
        let mut state = self.lock();
        let stall = state.injected.job_stall();
        state.count_stall(stall)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // A panic elsewhere fails the simulation anyway.
        self.0.lock()
    }

    /// Fails if `life` is not the current process.
    fn enter(&self, life: u64) -> io::Result<MutexGuard<'_, State>> {
        let state = self.lock();
        if state.life != life {
            return Err(io::Error::other("the process that opened this has ended"));
        }
        Ok(state)
    }
}

impl State {
    fn end_life(&mut self) {
        self.life += 1;
        self.locks.clear();
        self.open.clear();
        self.on_real_files(RealFiles::kill_process).expect("temporary files can be copied");
    }

    fn on_real_files(&self, change: impl FnOnce(&RealFiles) -> io::Result<()>) -> io::Result<()> {
        self.real.as_ref().map_or(Ok(()), change)
    }

    fn lose_unsynced(&mut self) {
        self.version += 1;
        let Self { node, rng, trace, inodes, counters, version, .. } = self;
        counters.power_losses += 1;
        let before = *counters;
        for inode in inodes.values_mut() {
            match inode {
                Inode::File(file) => file.lose_power(*version, rng, counters),
                Inode::Directory(directory) => directory.lose_power(*version, rng, counters),
            }
        }
        if let Some(trace) = trace {
            trace.line(
                "disk",
                format_args!(
                    "{node} power loss: writes lost {} kept {} torn {}, names lost {} kept {}",
                    counters.writes_lost - before.writes_lost,
                    counters.writes_kept - before.writes_kept,
                    counters.writes_torn - before.writes_torn,
                    counters.names_lost - before.names_lost,
                    counters.names_kept - before.names_kept,
                ),
            );
        }
        self.drop_unreachable();
    }

    /// Starts a step. Fails if a fault applies.
    fn step(&mut self, step: Step) -> io::Result<()> {
        match self.faults.next(step) {
            Verdict::Happens => {}
            Verdict::Fails => return Err(broken()),
            Verdict::Crash => {
                self.end_life();
                return Err(io::Error::other("the process that opened this has ended"));
            }
        }
        match Operation::of(step) {
            Some(operation) if self.injected.strikes(operation) => {
                self.trace(format_args!("{step:?} fails"));
                Err(broken())
            }
            _ => Ok(()),
        }
    }

    /// Sets whether the next step is in the area of a planned crash.
    fn note_area(&mut self, inode: u64) {
        if let Some(PlannedCrash { area, .. }) = self.faults.planned_crash {
            self.faults.in_area = self.path_of(inode, ROOT, PathBuf::from("/")).is_some_and(|path| area.holds(&path));
        }
    }

    fn path_of(&self, wanted: u64, at: u64, path: PathBuf) -> Option<PathBuf> {
        if at == wanted {
            return Some(path);
        }
        let Some(Inode::Directory(directory)) = self.inodes.get(&at) else { return None };
        directory.volatile.iter().find_map(|(name, inode)| self.path_of(wanted, *inode, path.join(name)))
    }

    /// Total size of all files, in bytes.
    fn used(&self) -> u64 {
        let files = self.inodes.values().map(|inode| match inode {
            Inode::File(file) => file.volatile.len() as u64,
            Inode::Directory(_) => 0,
        });
        files.sum()
    }

    /// Bytes that can still be written.
    fn available_bytes(&self) -> u64 {
        let quotas = [self.faults.plan.quota, self.injected.quota];
        let Some(quota) = quotas.into_iter().flatten().min() else { return u64::MAX };
        quota.saturating_sub(self.used())
    }

    /// Simulates a failed sync: any part of the file may be durable, and all of it counts as clean.
    fn fail_sync(&mut self, inode: u64) -> io::Result<()> {
        self.version += 1;
        let mut rng = self.sync_rng.clone();
        let version = self.version;
        let file = self.file(inode)?;
        for write in std::mem::take(&mut file.unsynced) {
            // These counters are for power losses only.
            write.survive(&mut file.durable, &mut rng, &mut Counters::default());
            file.durable_since = version;
        }
        self.sync_rng = rng;
        Ok(())
    }

    fn count_stall(&mut self, stall: Option<Duration>) -> Option<Duration> {
        if let Some(time) = stall {
            self.counters.stalls += 1;
            self.trace(format_args!("stall {} ms", time.as_millis()));
        }
        stall
    }

    fn trace(&self, event: fmt::Arguments<'_>) {
        if let Some(trace) = &self.trace {
            trace.line("disk", format_args!("{} {event}", self.node));
        }
    }
}
