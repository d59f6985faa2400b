//! The groups about which the health of the cluster may have to warn.

use std::ops::Bound::Unbounded;

use super::report::GroupReport;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::counters::Counters;
use crate::stream::group::policy::Policy;
use crate::stream::references::References;
use crate::types::names::{GroupName, StreamName};

/// A group holds its stream far beyond the retention if it needs this many times a limit.
const FAR_BEYOND: u64 = 2;

/// A group holds the cleaner up if it has had at least this many unfinished entries, for at least this many milliseconds.
const HOLDING_ENTRIES_MIN: u64 = 1_000;
const HOLDING_MS_MIN: u64 = 60_000;

/// The first groups of each kind, in the order of their names.
#[derive(Debug, Clone, Default)]
pub struct DoubtfulGroups {
    /// See [`State::holds_retention`].
    pub holding: Vec<GroupReport>,
    /// See [`State::holds_cleaner`].
    pub holding_cleaner: Vec<GroupReport>,
    /// The groups with an ordering key or tenants, whose streams have entries. Only those show whether they [lack](Policy::missing_fields)
    /// these fields.
    pub with_fields: Vec<(StreamName, GroupName, Policy)>,
    /// The number of streams and groups that were examined.
    pub work: u64,
}

impl State {
    /// Returns true if the retention spares so much for this group that the stream is far beyond its limits. A limit of 0 asks for exactly
    /// the unfinished entries, so no backlog exceeds it.
    pub fn holds_retention(&self, group: &GroupReport) -> bool {
        let Some(stream) = self.keyspace.stream(&group.stream) else { return false };
        let (retention, &Counters { length, bytes, .. }) = (stream.config().retention, stream.entries.counters());
        let unfinished = group.lag.saturating_add(group.pending).min(length);
        let exceeds =
            |needed: u64, limit: Option<u64>| limit.is_some_and(|it| 0 < it && it.saturating_mul(FAR_BEYOND) < needed);
        stream.references_of_retention() == References::Acked
            && 0 < unfinished
            && (exceeds(unfinished, retention.max_length)
                || exceeds(bytes / length * unfinished, retention.max_bytes)
                || exceeds(group.waiting_ms, retention.max_age_ms))
    }

    /// Returns true if the cleaner of a compacted stream has long been unable to examine most of the stream, because this group has not
    /// finished it. A group that only reads the cleaned part does not count.
    pub fn holds_cleaner(&self, group: &GroupReport) -> bool {
        let Some(Stream { entries, .. }) = self.keyspace.stream(&group.stream) else { return false };
        let Some(cleaner) = entries.cleaner() else { return false };
        let held = group.lag.saturating_add(group.pending).min(entries.estimate_after(cleaner.cleaned_id));
        // The age of an entry is unknown if clients choose the ids.
        (HOLDING_MS_MIN <= group.waiting_ms || cleaner.is_long_idle())
            && HOLDING_ENTRIES_MIN <= held
            && entries.counters().length < held.saturating_mul(FAR_BEYOND)
    }

    /// Finds at most `count` groups of each kind at the Unix time `now_ms`. It visits all streams, so call it on a clone.
    pub fn doubtful_groups(&self, count: usize, now_ms: u64) -> DoubtfulGroups {
        let mut found = DoubtfulGroups::default();
        for (name, stream) in self.keyspace.streams_from(Unbounded) {
            found.work += 1 + stream.groups.len() as u64;
            for (group_name, group) in stream.groups.iter().filter(|_| 0 < stream.entries.counters().length) {
                if stream.config().retention.has_limit() && found.holding.len() < count {
                    let report = self.group_report(name, group_name, now_ms).ok();
                    found.holding.extend(report.filter(|report| self.holds_retention(report)));
                }
                if stream.entries.cleaner().is_some() && found.holding_cleaner.len() < count {
                    let report = self.group_report(name, group_name, now_ms).ok();
                    found.holding_cleaner.extend(report.filter(|report| self.holds_cleaner(report)));
                }
                if let Some(policy) = group.policy().filter(|it| it.ordering_key.is_some() || it.turn_field().is_some())
                    && found.with_fields.len() < count
                {
                    found.with_fields.push((name.clone(), group_name.clone(), policy.clone()));
                }
            }
        }
        found
    }
}
