//! The state of a cluster as the invariants see it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::events::{Event, EventKind};
use super::log::{Change, DurableLog, Entry, LeaderId, Voters};

/// The cluster after a step.
pub struct Seen<'s> {
    pub nodes: &'s [NodeSeen<'s>],
    /// Events during the step.
    pub events: &'s [Event],
    /// Committed entries, before and after the step.
    pub committed: &'s Committed,
    /// The voters.
    pub members: &'s Members,
}

/// A node after a step.
pub struct NodeSeen<'s> {
    pub id: u64,
    /// The durable part of its log.
    pub log: &'s DurableLog,
    /// Changes of the log during the step.
    pub changes: &'s [Change],
    /// The last entry in its durable state; `None` if unknown.
    pub checkpoint: Option<u64>,
    /// Whether `checkpoint` has changed during the step.
    pub checkpoint_changed: bool,
    /// Whether the disk is damaged. The node is then not responsible for missing data.
    pub damaged: bool,
    /// Number of the node's current process.
    pub life: u64,
    /// Number of times the disk was replaced.
    pub replacements: u64,
}

impl Seen<'_> {
    /// The node with this id, unless its disk is damaged.
    pub fn node(&self, id: u64) -> Option<&NodeSeen<'_>> {
        self.nodes.iter().find(|node| node.id == id && !node.damaged)
    }

    /// The nodes without damaged disks.
    pub fn sound(&self) -> impl Iterator<Item = &NodeSeen<'_>> {
        self.nodes.iter().filter(|node| !node.damaged)
    }

    /// Whether the nodes for which `holds` is true are a quorum of these voters. A node with a damaged disk always
    /// counts. During a change of members, a majority of the new voters is sufficient, since the entry that ends the
    /// change may be in the leader's memory only.
    pub fn has_quorum(&self, voters: &Voters, holds: impl Fn(&NodeSeen<'_>) -> bool) -> bool {
        let majority = |set: &std::collections::BTreeSet<u64>| {
            let voting = self.nodes.iter().filter(|node| set.contains(&node.id));
            let count = voting.filter(|node| node.damaged || holds(node)).count();
            set.len() < 2 * count
        };
        voters.iter().all(majority) || (1 < voters.len() && voters.last().is_some_and(majority))
    }
}

impl NodeSeen<'_> {
    /// Whether this entry is durable on the node, in the log or in the state.
    pub fn holds(&self, index: u64, leader: LeaderId) -> bool {
        self.covers(index) || self.log.entry(index).is_some_and(|entry| entry.leader == leader)
    }

    /// Whether the durable state contains this entry.
    pub fn covers(&self, index: u64) -> bool {
        self.log.has_purged(index) || self.checkpoint.is_some_and(|checkpoint| index <= checkpoint)
    }

    /// The new log entries.
    pub fn new_entries(&self) -> impl Iterator<Item = (u64, &Entry)> {
        let all = self.was_reread().then(|| self.log.entries());
        let new = self.changes.iter().filter_map(|change| match change {
            Change::Appended(index) => Some((*index, self.log.entry(*index)?)),
            _ => None,
        });
        all.into_iter().flatten().chain(new)
    }

    /// Whether the log was read again from the beginning, so that anything may have changed.
    pub fn was_reread(&self) -> bool {
        self.changes.contains(&Change::Reread)
    }
}

/// The voters, from all entries that were ever durable on any node.
#[derive(Debug, Default)]
pub struct Members(BTreeMap<(u64, LeaderId), Arc<Voters>>);

impl Members {
    /// Adds what is new.
    pub fn learn(&mut self, nodes: &[NodeSeen<'_>]) {
        for (index, entry) in nodes.iter().flat_map(NodeSeen::new_entries) {
            if let Some(voters) = &entry.voters {
                self.0.insert((index, entry.leader), Arc::clone(voters));
            }
        }
    }

    /// The voters in a node's durable log up to `last`. `None` if unknown.
    pub fn by_log<'m>(&'m self, log: &'m DurableLog, last: u64) -> Option<&'m Arc<Voters>> {
        let purged = log.purged.map(|purged| (purged.index, purged.leader));
        let before = || self.0.range(..=purged?).next_back().map(|(_, voters)| voters);
        log.members_at(last).or_else(before)
    }
}

/// Entries that are known to be committed.
#[derive(Debug, Default)]
pub struct Committed {
    entries: BTreeMap<u64, Entry>,
    /// The last entry that a node has reported as committed.
    pub last: Option<u64>,
    /// The value of `last` before this step.
    pub last_before: Option<u64>,
}

impl Committed {
    /// Adds the entries that nodes have reported as committed.
    pub fn learn(&mut self, nodes: &[NodeSeen<'_>], events: &[Event]) {
        self.last_before = self.last;
        for Event { kind, .. } in events {
            let (EventKind::Committed { index, term } | EventKind::Applied { index, term, .. }) = *kind else {
                continue;
            };
            if Some(index) <= self.last {
                continue;
            }
            // Two leaders of one term may have proposed entries for this index. The committed one is on more nodes.
            let mut holders: BTreeMap<LeaderId, Vec<&NodeSeen<'_>>> = BTreeMap::new();
            for node in nodes {
                if let Some(entry) = node.log.entry(index).filter(|entry| entry.leader.term == term) {
                    holders.entry(entry.leader).or_default().push(node);
                }
            }
            // By log matching, all of these nodes have the same entries before it.
            if let Some(holder) = holders.values().max_by_key(|nodes| nodes.len()).and_then(|nodes| nodes.first()) {
                for missing in self.last.map_or(0, |last| last + 1).max(holder.log.first())..=index {
                    if let Some(entry) = holder.log.entry(missing) {
                        self.entries.insert(missing, entry.clone());
                    }
                }
            }
            self.last = Some(index);
        }
    }

    /// The committed entry at `index`, if it was durable on any node when it became known.
    pub fn entry(&self, index: u64) -> Option<&Entry> {
        self.entries.get(&index)
    }

    /// The last committed entry that an earlier leader has proposed.
    pub fn last_of_leaders_before(&self, leader: LeaderId) -> Option<(u64, &Entry)> {
        self.entries.iter().rev().find(|(_, entry)| entry.leader < leader).map(|(index, entry)| (*index, entry))
    }

    /// The committed entries from `start` on.
    pub fn from(&self, start: u64) -> impl Iterator<Item = (u64, &Entry)> {
        self.entries.range(start..).map(|(index, entry)| (*index, entry))
    }
}
