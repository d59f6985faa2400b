//! The durable part of a node's log: a model with the minimum that the invariants need.
//!
//! Written from the specification of the format (`node/storage/README.md`, `millstream_node::storage`) and not from the code
//! that reads it, so that each can be checked against the other. It ignores all but the first Raft group, since nodes
//! have only one.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;

/// Identifies a leader or candidate. A later one in this order may depose an earlier one, even in the same term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeaderId {
    pub term: u64,
    pub node: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogId {
    /// The leader that proposed the entry.
    pub leader: LeaderId,
    pub index: u64,
}

/// A vote. Within a node, votes only increase in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Vote {
    /// The leader or candidate.
    pub leader: LeaderId,
    /// Whether a quorum has granted it.
    pub committed: bool,
}

impl fmt::Display for LeaderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "term {} of n{}", self.term, self.node)
    }
}

impl fmt::Display for Vote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.leader, if self.committed { ", granted" } else { "" })
    }
}

/// Sets of voters. There are several during a change of members, when a quorum needs a majority of each.
pub type Voters = Vec<BTreeSet<u64>>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The leader that proposed the entry.
    pub leader: LeaderId,
    /// Hash of kind and payload.
    pub fingerprint: u64,
    /// Hash of the proposal, as reported by [`Events`](super::Events).
    pub proposal: u64,
    /// The new voters, if the entry changes them.
    pub voters: Option<Arc<Voters>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Frame {
    Append {
        index: u64,
        entry: Entry,
    },
    Vote(Vote),
    /// Removes the entries after this index; `None`: all.
    Truncate(Option<u64>),
    /// Removes the entries up to this one.
    Purge(LogId),
    /// The last entry known to be committed.
    Committed(Option<LogId>),
    /// At the start of a file: index of the next entry.
    Next(u64),
}

/// A change of the durable log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    Vote,
    /// The entry at this index is new.
    Appended(u64),
    /// The entries from this index on were removed.
    Truncated(u64),
    Purged,
    Committed,
    /// The log was read again from the beginning, so anything may have changed.
    Reread,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DurableLog {
    pub vote: Option<Vote>,
    /// The last purged entry.
    pub purged: Option<LogId>,
    /// The last entry known to be committed.
    pub committed: Option<LogId>,
    first: u64,
    entries: VecDeque<Entry>,
    /// Indexes of the entries that change the voters.
    members: VecDeque<u64>,
    /// Index of the next entry at the start of the oldest file; `None` if the file does not contain it.
    begins: Option<u64>,
}

impl DurableLog {
    /// Index of the first entry, or of the next one if there is none.
    pub fn first(&self) -> u64 {
        self.first
    }

    /// Index of the next entry.
    pub fn next(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    pub fn entry(&self, index: u64) -> Option<&Entry> {
        self.entries.get(usize::try_from(index.checked_sub(self.first)?).ok()?)
    }

    /// The entries with their indexes.
    pub fn entries(&self) -> impl DoubleEndedIterator<Item = (u64, &Entry)> {
        self.entries.iter().enumerate().map(|(at, entry)| (self.first + at as u64, entry))
    }

    /// The leader that proposed the entry at `index`, if the entry is in the log or is the last purged one.
    pub fn leader_of(&self, index: u64) -> Option<LeaderId> {
        let purged = self.purged.filter(|purged| purged.index == index).map(|purged| purged.leader);
        self.entry(index).map(|entry| entry.leader).or(purged)
    }

    /// Whether the entry at `index` was purged.
    pub fn has_purged(&self, index: u64) -> bool {
        self.purged.is_some_and(|purged| index <= purged.index)
    }

    /// The last voters at or before the index `last`.
    pub fn members_at(&self, last: u64) -> Option<&Arc<Voters>> {
        let index = self.members.iter().rev().find(|index| **index <= last)?;
        self.entry(*index)?.voters.as_ref()
    }

    /// Applies the next frame. Fails if it contradicts the previous ones.
    pub fn take(&mut self, frame: Frame) -> Result<Option<Change>, String> {
        match frame {
            Frame::Append { index, entry } => {
                let (first, next) = (self.first, self.next());
                if index != next && !(first == next && first <= index) {
                    return Err(format!("entry {index} does not follow a log of entries {first}..{next}"));
                }
                if self.entries.is_empty() {
                    self.first = index;
                }
                if entry.voters.is_some() {
                    self.members.push_back(index);
                }
                self.entries.push_back(entry);
                Ok(Some(Change::Appended(index)))
            }
            Frame::Vote(vote) => {
                let changed = self.vote != Some(vote);
                self.vote = Some(vote);
                Ok(changed.then_some(Change::Vote))
            }
            Frame::Truncate(last) => {
                let from = last.map_or(0, |last| last + 1);
                if self.next() <= from {
                    return Ok(None);
                }
                let from = from.max(self.purged.map_or(0, |purged| purged.index + 1)).min(self.next());
                self.entries.truncate(from.saturating_sub(self.first) as usize);
                // While a log is read from the beginning, earlier entries may be in a deleted file, since they were
                // purged later.
                self.first = self.first.min(from);
                while self.members.back().is_some_and(|index| from <= *index) {
                    self.members.pop_back();
                }
                Ok(Some(Change::Truncated(from)))
            }
            Frame::Purge(last) => {
                if self.has_purged(last.index) {
                    return Ok(None);
                }
                self.purged = Some(last);
                let first = last.index + 1;
                let gone = first.saturating_sub(self.first).min(self.entries.len() as u64);
                self.entries.drain(..gone as usize);
                self.first = if self.entries.is_empty() { first } else { self.first.max(first) };
                while self.members.front().is_some_and(|index| *index < first) {
                    self.members.pop_front();
                }
                Ok(Some(Change::Purged))
            }
            Frame::Committed(committed) => {
                let changed = committed.is_some() && self.committed != committed;
                self.committed = committed;
                Ok(changed.then_some(Change::Committed))
            }
            Frame::Next(next) => {
                // Relevant for the oldest file only, where this frame comes before any entry.
                if self.entries.is_empty() && self.first == self.purged.map_or(0, |purged| purged.index + 1) {
                    self.begins.get_or_insert(next);
                }
                Ok(None)
            }
        }
    }

    /// Fails if entries are missing at the start that were not purged. To be called when the whole log was read.
    pub fn check_beginning(&self) -> Result<(), String> {
        let kept_from = self.purged.map_or(0, |purged| purged.index + 1);
        match self.begins {
            Some(begins) if kept_from < begins => {
                Err(format!("entries {kept_from}..{begins} are neither in the log nor purged"))
            }
            _ => Ok(()),
        }
    }
}
