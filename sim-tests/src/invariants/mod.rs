//! Raft's guarantees, checked on the *durable* content of all disks after each step of a simulation.
//!
//! [`checks`](crate::checks) verifies at the end what clients have seen. The invariants find violations that had no
//! visible effect, because no power cut occurred at the critical time. A node that acknowledges entries before they are
//! synced fails at its first commit, and a node that forgets a vote fails at the next election.
//!
//! - `log`: the durable log of a node, read incrementally by an independent parser.
//! - `checkpoint`: the log index of a node's durable state.
//! - One file for each invariant. It gets the current state (`Seen`) and keeps what it needs from earlier steps.
//!
//! A node with a damaged disk ([`Disk::is_damaged`]) is not blamed for missing data, and counts in each quorum.
//!
//! State in memory is not checked, except for the entries that nodes apply ([`Events`]).

mod applied_grows;
mod changes_are_completed;
pub mod checkpoint;
mod committed_is_durable;
mod committed_stays;
pub mod events;
mod frames;
mod indexes_in_order;
mod leader_completeness;
mod leaders_are_elected;
pub mod log;
mod log_matching;
pub mod reader;
pub mod seen;
mod terms_grow;
#[cfg(test)]
mod testing;
mod votes_grow;

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::time::Duration;

use self::checkpoint::CheckpointReader;
pub use self::events::{Event, Events, Listener};
use self::log::{Change, DurableLog};
use self::reader::Reader;
use self::seen::{Committed, Members, NodeSeen, Seen};
use crate::checks::Check;
use crate::disk::Disk;

/// A condition that must hold after every step.
trait Invariant {
    /// The check that a violation fails.
    fn name(&self) -> Check;

    /// Checks what has changed. The error describes the violation.
    fn check(&mut self, seen: &Seen<'_>) -> Result<(), String>;
}

/// A node after a step.
pub struct NodeView<'v> {
    pub id: u64,
    pub disk: &'v Disk,
    pub directory: &'v Path,
}

/// The cluster after a step.
pub struct TickView<'v> {
    /// Simulated time since the start.
    pub at: Duration,
    /// In the same order at each step; new nodes are last.
    pub nodes: &'v [NodeView<'v>],
    /// Events during the step ([`Events::take`]).
    pub events: &'v [Event],
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub invariant: Check,
    /// Simulated time since the start.
    pub at: Duration,
    pub problem: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { invariant, at, problem } = self;
        write!(f, "{invariant} does not hold at {:.3} s: {problem}", at.as_secs_f64())
    }
}

impl std::error::Error for Violation {}

/// The invariant that a log has no gaps and no contradictions, checked by [`Reader`].
const LOG_IS_WHOLE: Check = Check::LogIsWhole;

/// The readers of a node's disk.
struct Readers {
    log: Reader,
    checkpoint: CheckpointReader,
    version: Option<u64>,
}

/// All invariants with their state.
pub struct Invariants {
    invariants: Vec<Box<dyn Invariant>>,
    readers: BTreeMap<u64, Readers>,
    committed: Committed,
    members: Members,
    /// Number of steps that had something to check.
    steps: u64,
}

impl Default for Invariants {
    fn default() -> Self {
        Self::new()
    }
}

impl Invariants {
    pub fn new() -> Self {
        let invariants: Vec<Box<dyn Invariant>> = vec![
            Box::new(votes_grow::VotesGrow::default()),
            Box::new(terms_grow::TermsGrow),
            Box::new(log_matching::LogMatching::default()),
            Box::new(leaders_are_elected::LeadersAreElected::default()),
            Box::new(leader_completeness::LeaderCompleteness::default()),
            Box::new(changes_are_completed::ChangesAreCompleted),
            Box::new(committed_is_durable::CommittedIsDurable::default()),
            Box::new(committed_stays::CommittedStays::default()),
            Box::new(applied_grows::AppliedGrows::default()),
            Box::new(indexes_in_order::IndexesInOrder::default()),
        ];
        let (committed, members) = (Committed::default(), Members::default());
        Self { invariants, readers: BTreeMap::new(), committed, members, steps: 0 }
    }

    /// Each invariant, with the number of steps that it has checked.
    pub fn examined(&self) -> impl Iterator<Item = (Check, u64)> {
        let names = self.invariants.iter().map(|invariant| invariant.name());
        names.chain([LOG_IS_WHOLE]).map(|name| (name, self.steps))
    }

    /// The durable part of a node's log.
    pub fn log(&self, node: u64) -> Option<&DurableLog> {
        self.readers.get(&node).map(|readers| &readers.log.log)
    }

    /// Checks all invariants, considering only changes since the previous call.
    pub fn check(&mut self, view: &TickView<'_>) -> Result<(), Violation> {
        let violation = |invariant, problem| Violation { invariant, at: view.at, problem };
        let mut news = Vec::with_capacity(view.nodes.len());
        let mut quiet = view.events.is_empty();
        for node in view.nodes {
            let readers = self.readers.entry(node.id).or_insert_with(|| Readers::new(node.directory));
            let (changes, checkpoint_changed) = readers
                .read(node.disk)
                .map_err(|problem| violation(LOG_IS_WHOLE, format!("n{}: {problem}", node.id)))?;
            quiet &= changes.is_empty() && !checkpoint_changed;
            news.push((changes, checkpoint_changed));
        }
        if quiet {
            return Ok(());
        }
        let nodes = view.nodes.iter().zip(&news).filter_map(|(node, (changes, checkpoint_changed))| {
            let readers = self.readers.get(&node.id)?;
            Some(NodeSeen {
                id: node.id,
                log: &readers.log.log,
                changes,
                checkpoint: readers.checkpoint.index,
                checkpoint_changed: *checkpoint_changed,
                damaged: node.disk.is_damaged(),
                life: node.disk.life(),
                replacements: node.disk.replacements(),
            })
        });
        let nodes: Vec<_> = nodes.collect();
        self.steps += 1;
        self.members.learn(&nodes);
        self.committed.learn(&nodes, view.events);
        let seen = Seen { nodes: &nodes, events: view.events, committed: &self.committed, members: &self.members };
        for invariant in &mut self.invariants {
            let name = invariant.name();
            invariant.check(&seen).map_err(|problem| violation(name, problem))?;
        }
        Ok(())
    }
}

impl Readers {
    fn new(directory: &Path) -> Self {
        let log = Reader::new(&directory.join("wal"));
        let checkpoint = CheckpointReader::new(&directory.join("state"));
        Self { log, checkpoint, version: None }
    }

    /// Returns the changes of the log, and whether the checkpoint has changed.
    fn read(&mut self, disk: &Disk) -> Result<(Vec<Change>, bool), String> {
        let version = disk.durable_version();
        if self.version == Some(version) {
            return Ok((Vec::new(), false));
        }
        self.version = Some(version);
        let changes = match self.log.read(disk) {
            // A damaged log may be invalid without a fault of the node.
            Err(_) if disk.is_damaged() => Vec::new(),
            read => read?,
        };
        Ok((changes, self.checkpoint.read(disk)))
    }
}
