//! The names of objects. They consist of decimal numbers, and sort by the first, so a listing can begin at a log index.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::point::Point;

/// The kinds of objects of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Folder {
    Log,
    Base,
    Audit,
    Segments,
    Tombstones,
    Nodes,
    Status,
}

impl Folder {
    pub(super) fn name(self) -> &'static str {
        match self {
            Folder::Log => "log",
            Folder::Base => "base",
            Folder::Audit => "audit",
            Folder::Segments => "segments",
            Folder::Tombstones => "tombstones",
            Folder::Nodes => "nodes",
            Folder::Status => "status",
        }
    }
}

/// A name that can be listed.
pub trait Name: fmt::Display + Sized {
    /// Returns `None` if these are not the numbers of such a name.
    fn from_numbers(numbers: &[u64]) -> Option<Self>;

    /// Returns `None` for the name of a foreign object.
    fn parse(text: &str) -> Option<Self> {
        let numbers: Option<Vec<u64>> = text.split('-').map(|number| number.parse().ok()).collect();
        Self::from_numbers(&numbers?).filter(|name| name.to_string() == text)
    }
}

/// An object with the log entries from `first` to `last`, or with audit records about them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogName {
    pub last: u64,
    pub first: u64,
    /// The time of its last command, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
    /// Of the content, so that an object never replaces a different one.
    pub checksum: u32,
}

impl LogName {
    pub(crate) fn end(&self) -> Point {
        Point { log_index: self.last, unix_ms: self.unix_ms }
    }

    pub fn contains(&self, index: u64) -> bool {
        (self.first..=self.last).contains(&index)
    }
}

impl fmt::Display for LogName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}-{}-{}-{}", self.last, self.first, self.unix_ms, self.checksum)
    }
}

impl Name for LogName {
    fn from_numbers(numbers: &[u64]) -> Option<Self> {
        let &[last, first, unix_ms, checksum] = numbers else { return None };
        (first <= last && last < u64::MAX).then_some(Self { last, first, unix_ms, checksum: checksum.try_into().ok()? })
    }
}

/// One upload of a base.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BaseId {
    /// The state that it contains.
    pub point: Point,
    /// When the upload began, by the state's clock. Unlike Unix time, that does not jump when the wall clocks are set.
    pub clock_ms: u64,
    /// The term of the leader that uploads it.
    pub term: u64,
}

/// An object with some rows of a base.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartName {
    pub base: BaseId,
    /// Counts from 0.
    pub number: u64,
    /// The last part is uploaded when all others are stored.
    pub is_last: bool,
}

impl fmt::Display for PartName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BaseId { point: Point { log_index, unix_ms }, clock_ms, term } = self.base;
        write!(f, "{log_index:020}-{unix_ms}-{clock_ms}-{term}-{:08}-{}", self.number, u8::from(self.is_last))
    }
}

impl Name for PartName {
    fn from_numbers(numbers: &[u64]) -> Option<Self> {
        let &[log_index, unix_ms, clock_ms, term, number, last] = numbers else { return None };
        let base = BaseId { point: Point { log_index, unix_ms }, clock_ms, term };
        (log_index < u64::MAX).then_some(Self { base, number, is_last: last == 1 })
    }
}
