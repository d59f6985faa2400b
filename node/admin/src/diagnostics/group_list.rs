//! Which groups a report lists, and in which order.

use std::cmp::Ordering;

use millstream_streams::{GroupHealth, GroupReport, StreamName};

use super::rows::{Compare, Rows, name_contains};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupList {
    pub streams: StreamFilter,
    /// A text that the name of a group must contain.
    pub name: String,
    /// It limits the rows, but not the totals.
    pub filter: GroupFilter,
    pub rows: Rows<GroupColumn>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamFilter {
    One(StreamName),
    Prefix(StreamName),
    /// The streams of all databases whose names contain this text.
    Containing(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupFilter {
    All,
    Unhealthy,
    Stuck,
    Paused,
    Behind,
    WithDeadLetters,
    WithLag,
    WithPending,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupColumn {
    Name,
    /// From the best to the worst.
    Condition,
    Lag,
    Pending,
    OldestPending,
    DeadLetters,
    Consumers,
}

impl GroupList {
    /// The `count` worst groups, the worst first.
    pub(super) fn worst(prefix: Option<&StreamName>, count: usize) -> Self {
        Self {
            streams: StreamFilter::with_prefix(prefix),
            name: String::new(),
            filter: GroupFilter::All,
            rows: Rows { column: GroupColumn::Condition, is_descending: true, skipped: 0, count },
        }
    }
}

impl StreamFilter {
    /// Without a prefix, it matches all streams.
    pub(super) fn with_prefix(prefix: Option<&StreamName>) -> Self {
        prefix.cloned().map_or(Self::Containing(String::new()), Self::Prefix)
    }

    /// Streams without this prefix need not be examined.
    pub(super) fn prefix(&self) -> Option<&StreamName> {
        match self {
            Self::One(prefix) | Self::Prefix(prefix) => Some(prefix),
            Self::Containing(_) => None,
        }
    }

    pub(super) fn matches(&self, stream: &StreamName) -> bool {
        match self {
            Self::One(wanted) => stream == wanted,
            Self::Prefix(prefix) => stream.starts_with(prefix),
            Self::Containing(text) => name_contains(stream.as_bytes(), stream.as_str(), text),
        }
    }
}

impl GroupFilter {
    pub(super) const VALUES: [Self; 8] = [
        Self::All,
        Self::Unhealthy,
        Self::Stuck,
        Self::Paused,
        Self::Behind,
        Self::WithDeadLetters,
        Self::WithLag,
        Self::WithPending,
    ];

    pub(super) fn matches(self, group: &GroupReport) -> bool {
        match self {
            Self::All => true,
            Self::Unhealthy => group.health != GroupHealth::Ok,
            Self::Stuck => group.health == GroupHealth::Stuck,
            Self::Paused => group.health == GroupHealth::Paused,
            Self::Behind => group.health == GroupHealth::Behind,
            Self::WithDeadLetters => 0 < group.dead_letters,
            Self::WithLag => 0 < group.lag,
            Self::WithPending => 0 < group.pending,
        }
    }
}

impl Compare<GroupReport> for GroupColumn {
    fn compare(self, left: &GroupReport, right: &GroupReport) -> Ordering {
        let oldest_ms = |group: &GroupReport| group.oldest_pending.map(|(_, age_ms)| age_ms);
        match self {
            Self::Name => left.group.cmp(&right.group),
            Self::Condition => right.rank().cmp(&left.rank()),
            Self::Lag => left.lag.cmp(&right.lag),
            Self::Pending => left.pending.cmp(&right.pending),
            Self::OldestPending => oldest_ms(left).cmp(&oldest_ms(right)),
            Self::DeadLetters => left.dead_letters.cmp(&right.dead_letters),
            Self::Consumers => left.consumers.cmp(&right.consumers),
        }
    }
}
