//! Derives what the user's program does from samples of the nodes' metrics.

use std::collections::BTreeMap;

use millstream_timeline::{GroupActivity, Period, StreamActivity};
use millstream_workload::history::GroupName;

use super::metrics::Sample;

/// The names of the lab's own streams begin with this.
pub(super) const PREFIX: &str = "millstream-chaos:";
const PAUSE_MIN_MS: u64 = 1_000;
/// A node has metrics for this number of groups.
const GROUPS_MAX: usize = 1_000;

#[derive(Default)]
pub(super) struct Activity {
    /// The sample with the greatest applied index.
    newest: Sample,
    streams: BTreeMap<String, Progress>,
    groups: BTreeMap<GroupName, Progress>,
    /// By group, and by the process id of the node.
    redeliveries: BTreeMap<GroupName, BTreeMap<u32, Counter>>,
    has_deletions: bool,
    had_own_groups: bool,
}

/// The sum of a counter that starts again when its stream is deleted.
#[derive(Default)]
struct Counter {
    last: u64,
    sum: u64,
}

impl Counter {
    /// Returns whether the counter has grown.
    fn update(&mut self, value: u64) -> bool {
        let growth = value.checked_sub(self.last).unwrap_or(value);
        *self = Self { last: value, sum: self.sum.saturating_add(growth) };
        0 < growth
    }
}

#[derive(Default)]
struct Progress {
    counter: Counter,
    /// Since when progress is expected.
    since_ms: Option<u64>,
    pauses: Vec<Period>,
}

impl Progress {
    fn end_pause(&mut self, end_ms: u64) {
        let start = self.since_ms.take().filter(|start_ms| start_ms + PAUSE_MIN_MS <= end_ms);
        self.pauses.extend(start.map(|start_ms| Period { start_ms, end_ms }));
    }

    fn pauses_until(mut self, end_ms: u64) -> Vec<Period> {
        self.end_pause(end_ms);
        self.pauses
    }
}

impl Activity {
    pub(super) fn add(&mut self, now_ms: u64, pid: u32, sample: Sample) {
        self.has_deletions |= sample.has_deletions;
        for (name, group) in &sample.groups {
            self.redeliveries.entry(name.clone()).or_default().entry(pid).or_default().update(group.redeliveries);
        }
        if sample.applied_index < self.newest.applied_index {
            return;
        }
        for (name, appended) in &sample.appended {
            let stream = self.streams.entry(name.clone()).or_default();
            // A node applies entries while it writes the page, so the next sample can be slightly older.
            let is_new_stream = *appended < stream.counter.last / 2 || !self.newest.appended.contains_key(name);
            if is_new_stream {
                stream.counter.last = 0;
                self.groups.iter_mut().filter(|(it, _)| it.0 == *name).for_each(|(_, group)| group.counter.last = 0);
            }
            if stream.counter.update(stream.counter.last.max(*appended)) {
                stream.end_pause(now_ms);
                stream.since_ms = Some(now_ms);
            }
        }
        for (name, figures) in &sample.groups {
            let (group, work) =
                (self.groups.entry(name.clone()).or_default(), figures.lag.saturating_add(figures.pending));
            let finished = sample.appended.get(&name.0).map_or(0, |appended| appended.saturating_sub(work));
            if group.counter.update(group.counter.last.max(finished)) || work == 0 {
                group.end_pause(now_ms);
            }
            group.since_ms = group.since_ms.or((0 < work).then_some(now_ms));
        }
        let deleted_streams =
            self.streams.iter_mut().filter(|(name, _)| !sample.appended.contains_key(*name)).map(|(_, it)| it);
        let deleted_groups =
            self.groups.iter_mut().filter(|(name, _)| !sample.groups.contains_key(*name)).map(|(_, it)| it);
        deleted_streams.chain(deleted_groups).for_each(|progress| progress.since_ms = None);
        self.newest = sample;
        self.had_own_groups |= self.has_own_groups();
    }

    fn has_own_groups(&self) -> bool {
        self.newest.groups.keys().any(|(stream, _)| stream.starts_with(PREFIX))
    }

    /// Whether a client has deleted the lab's streams, which the checks would take for a loss.
    pub(super) fn is_workload_deleted(&self) -> bool {
        let is_complete =
            self.newest.streams == self.newest.appended.len() as u64 && self.newest.groups.len() < GROUPS_MAX;
        self.has_deletions && self.had_own_groups && is_complete && !self.has_own_groups()
    }

    /// What the summary lacks.
    pub(super) fn gap(&self) -> Option<String> {
        let left_out = self.newest.streams.saturating_sub(self.newest.appended.len() as u64);
        match self.newest.applied_index {
            0 => Some("the figures of the program: no node has sent its metrics".to_owned()),
            _ => (0 < left_out)
                .then(|| format!("the figures of {left_out} streams: only the first 1,000 by name have metrics")),
        }
    }

    /// The streams and groups of a program that has ended at `end_ms`.
    pub(super) fn summary(self, end_ms: u64) -> (Vec<StreamActivity>, Vec<GroupActivity>) {
        let streams = self.streams.into_iter().filter(|(name, _)| !name.starts_with(PREFIX));
        let streams = streams.map(|(stream, it)| StreamActivity {
            stream,
            appended: it.counter.sum,
            pauses: it.pauses_until(end_ms),
        });
        let groups = self.groups.into_iter().filter(|(name, _)| !name.0.starts_with(PREFIX)).map(|(name, progress)| {
            let figures = self.newest.groups.get(&name).copied().unwrap_or_default();
            GroupActivity {
                repeated_deliveries: self
                    .redeliveries
                    .get(&name)
                    .map_or(0, |nodes| nodes.values().map(|it| it.sum).sum()),
                stream: name.0,
                group: name.1,
                lag: figures.lag,
                pending: figures.pending,
                dead_letters: figures.dead_letters,
                pauses: progress.pauses_until(end_ms),
            }
        });
        (streams.collect(), groups.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chaos::metrics::GroupSample;

    #[test]
    fn an_idle_group_has_no_pause_and_a_node_that_is_behind_only_adds_its_redeliveries() {
        let mut activity = Activity::default();
        for (now_ms, pid, applied_index, appended, pending, redeliveries) in
            [(0, 1, 10, 5, 0, 0), (3_000, 1, 20, 9, 4, 2), (3_100, 2, 5, 1, 1, 3), (4_500, 1, 30, 9, 1, 4)]
        {
            let groups =
                [(("s".into(), "g".into()), GroupSample { pending, redeliveries, ..GroupSample::default() })].into();
            activity.add(
                now_ms,
                pid,
                Sample { applied_index, appended: [("s".into(), appended)].into(), groups, ..Sample::default() },
            );
        }
        let (streams, groups) = activity.summary(5_000);
        let period = |start_ms, end_ms| Period { start_ms, end_ms };
        assert_eq!((streams[0].appended, &streams[0].pauses[..]), (9, &[period(0, 3_000), period(3_000, 5_000)][..]));
        assert_eq!(
            (groups[0].pending, groups[0].repeated_deliveries, &groups[0].pauses[..]),
            (1, 7, &[period(3_000, 4_500)][..])
        );
    }
}
