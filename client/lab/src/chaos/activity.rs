//! Derives what the user's program does from samples of the nodes' metrics.

use std::collections::BTreeMap;

use millstream_timeline::{Fault, GroupActivity, Period, StreamActivity};
use millstream_workload::history::GroupName;

use super::metrics::Sample;

/// The names of the lab's own streams begin with this.
pub(super) const PREFIX: &str = "millstream-chaos:";
const PAUSE_MIN_MS: u64 = 1_000;
/// The cluster serves while the lab's own clients append at least this often.
const SERVING_GAP_MS: u64 = 1_500;
/// A stream that has grown in fewer samples has no usual rate.
const GROWTHS_MIN: u32 = 5;
/// A pause up to this long after a fault still belongs to that fault.
const RECOVERY_MS: u64 = 1_000;
/// A worker has stopped if it leaves new entries unread for this long outside of faults.
const ABANDONED_MS: u64 = 5_000;
/// A node has metrics for at least this number of groups, and for their streams.
const GROUPS_MAX: usize = 1_000;

#[derive(Clone, Default)]
pub(super) struct Activity {
    /// The sample with the greatest applied index.
    newest: Sample,
    streams: BTreeMap<String, Progress>,
    groups: BTreeMap<GroupName, Progress>,
    /// By group, and by the process id of the node.
    redeliveries: BTreeMap<GroupName, BTreeMap<u32, Counter>>,
    /// The deliveries of each group, which are expected while it has a lag.
    deliveries: BTreeMap<GroupName, Progress>,
    /// The progress of any stream or group of the program.
    program: Progress,
    serving: Vec<Period>,
    has_deletions: bool,
    had_own_groups: bool,
    /// The streams without metrics whose entries were counted at the end.
    counted_streams: u64,
}

/// A time in which the cluster served, and the program did not work.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Standstill {
    /// The group that did not read its new entries. `None` if the program did nothing.
    pub(super) group: Option<GroupName>,
    /// When the work stopped. The cluster may not have served at that time.
    pub(super) began_ms: u64,
    pub(super) period: Period,
}

/// The sum of a counter that starts again when its stream is deleted.
#[derive(Clone, Default)]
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

#[derive(Clone, Default)]
struct Progress {
    counter: Counter,
    /// The time of the first progress.
    first_ms: Option<u64>,
    /// The samples in which a stream has grown.
    growths: u32,
    /// Since when progress is expected.
    since_ms: Option<u64>,
    pauses: Vec<Period>,
}

impl Progress {
    fn end_pause(&mut self, end_ms: u64) {
        let start = self.since_ms.take().filter(|start_ms| start_ms + PAUSE_MIN_MS <= end_ms);
        self.pauses.extend(start.map(|start_ms| Period { start_ms, end_ms }));
    }

    fn advance(&mut self, now_ms: u64) {
        self.end_pause(now_ms);
        self.since_ms = Some(now_ms);
        self.first_ms.get_or_insert(now_ms);
    }

    /// Notes a count that must grow while there is work. Returns whether it has grown.
    fn work(&mut self, now_ms: u64, count: u64, has_work: bool) -> bool {
        let has_grown = self.counter.update(self.counter.last.max(count));
        if has_grown || !has_work {
            self.end_pause(now_ms);
        }
        self.since_ms = self.since_ms.or(has_work.then_some(now_ms));
        has_grown
    }

    /// Whether a stream is quiet by nature, like one of dead letters: between its first and its last append, it paused for most of the
    /// time without faults.
    fn is_quiet(&self, faults: &[Fault]) -> bool {
        let used =
            Period { start_ms: self.first_ms.unwrap_or(0), end_ms: self.since_ms.or(self.first_ms).unwrap_or(0) };
        let paused_ms: u64 = self.pauses.iter().map(|pause| calm_ms(*pause, faults)).sum();
        self.growths < GROWTHS_MIN || calm_ms(used, faults) * 3 / 4 < paused_ms
    }

    /// The pauses of a stream that a fault can have caused. The cluster cannot know whether the producer had work in the others.
    fn interruptions(&self, end_ms: u64, has_finished: bool, faults: &[Fault]) -> Vec<Period> {
        if self.is_quiet(faults) {
            return Vec::new();
        }
        let mut pauses = if has_finished { self.pauses.clone() } else { self.pauses_until(end_ms) };
        pauses.retain(|pause| {
            let beginning = Period { end_ms: pause.start_ms + PAUSE_MIN_MS, ..*pause };
            calm_ms(beginning, faults) < PAUSE_MIN_MS
        });
        pauses
    }

    fn pauses_until(&self, end_ms: u64) -> Vec<Period> {
        let last = self.since_ms.filter(|start_ms| start_ms + PAUSE_MIN_MS <= end_ms);
        self.pauses.iter().copied().chain(last.map(|start_ms| Period { start_ms, end_ms })).collect()
    }
}

fn overlap(a: Period, b: Period) -> Option<Period> {
    let (start_ms, end_ms) = (a.start_ms.max(b.start_ms), a.end_ms.min(b.end_ms));
    (start_ms < end_ms).then_some(Period { start_ms, end_ms })
}

/// The length of the parts of a period without faults. `faults` are sorted by their starts.
fn calm_ms(period: Period, faults: &[Fault]) -> u64 {
    let (mut calm_ms, mut from_ms) = (0, period.start_ms);
    for fault in faults.iter().take_while(|fault| fault.start_ms < period.end_ms) {
        calm_ms += fault.start_ms.saturating_sub(from_ms);
        from_ms = from_ms.max(fault.end_ms.saturating_add(RECOVERY_MS));
    }
    calm_ms + period.end_ms.saturating_sub(from_ms)
}

impl Activity {
    /// Notes the start of the program.
    pub(super) fn begin(&mut self, now_ms: u64) {
        self.program.since_ms = Some(now_ms);
    }

    /// The time of the program's first append or acknowledgement.
    pub(super) fn first_progress_ms(&self) -> Option<u64> {
        self.program.first_ms
    }

    /// The periods in which the run's own clients could append.
    pub(super) fn serving(&self) -> &[Period] {
        &self.serving
    }

    /// The groups of the program that exist.
    pub(super) fn groups(&self) -> impl Iterator<Item = &GroupName> {
        self.newest.groups.keys().filter(|(stream, _)| !stream.starts_with(PREFIX))
    }

    /// The standstills up to `end_ms`. The time that the program needs after one of its `starts` does not count.
    pub(super) fn standstills(&self, starts: &[u64], end_ms: u64) -> Vec<Standstill> {
        let groups = self.deliveries.iter().filter(|(name, _)| !name.0.starts_with(PREFIX));
        let all = [(None, &self.program)].into_iter().chain(groups.map(|(name, it)| (Some(name), it)));
        let mut standstills = Vec::new();
        for (name, progress) in all {
            let is_start =
                |it: &Period| it.end_ms < end_ms && starts.iter().any(|ms| (it.start_ms..it.end_ms).contains(ms));
            for pause in progress.pauses_until(end_ms).into_iter().filter(|pause| !is_start(pause)) {
                let served = self.serving.iter().filter_map(|serving| overlap(*serving, pause));
                standstills.extend(served.map(|period| Standstill {
                    group: name.cloned(),
                    began_ms: pause.start_ms,
                    period,
                }));
            }
        }
        standstills
    }

    /// A group that has read entries and has unread ones at `end_ms`, although the program has exited by itself, or the group has
    /// long stopped reading and acknowledging. `faults` are sorted by their starts.
    pub(super) fn abandoned_group(&self, end_ms: u64, has_exited: bool, faults: &[Fault]) -> Option<GroupName> {
        let stands_still = |progress: &Progress| {
            progress.since_ms.is_some_and(|start_ms| ABANDONED_MS <= calm_ms(Period { start_ms, end_ms }, faults))
        };
        let is_abandoned = |name: &&GroupName| {
            let (Some(read), Some(finished)) = (self.deliveries.get(*name), self.groups.get(*name)) else {
                return false;
            };
            0 < read.counter.sum
                && read.since_ms.is_some()
                && (has_exited || stands_still(read) && stands_still(finished))
        };
        self.groups().find(is_abandoned).cloned()
    }

    pub(super) fn add(&mut self, now_ms: u64, pid: u32, sample: Sample) {
        self.has_deletions |= sample.has_deletions;
        for (name, group) in &sample.groups {
            self.redeliveries.entry(name.clone()).or_default().entry(pid).or_default().update(group.redeliveries);
        }
        if sample.applied_index < self.newest.applied_index {
            return;
        }
        // Otherwise a stream can leave the metrics and return.
        let had_all_streams = self.streams_without_metrics() == 0;
        for (name, appended) in &sample.appended {
            let stream = self.streams.entry(name.clone()).or_default();
            // A node applies entries while it writes the page, so the next sample can be slightly older.
            let was_deleted = had_all_streams && !self.newest.appended.contains_key(name);
            let is_new_stream = *appended < stream.counter.last / 2 || was_deleted;
            if is_new_stream {
                stream.counter.last = 0;
                let groups = self.groups.iter_mut().chain(&mut self.deliveries);
                groups.filter(|(it, _)| it.0 == *name).for_each(|(_, group)| group.counter.last = 0);
            }
            if stream.counter.update(stream.counter.last.max(*appended)) {
                stream.advance(now_ms);
                stream.growths += 1;
                match self.serving.last_mut() {
                    _ if !name.starts_with(PREFIX) => self.program.advance(now_ms),
                    Some(last) if now_ms <= last.end_ms + SERVING_GAP_MS => last.end_ms = now_ms,
                    _ => self.serving.push(Period { start_ms: now_ms, end_ms: now_ms }),
                }
            }
        }
        for (name, figures) in &sample.groups {
            let delivered = sample.appended.get(&name.0).map_or(0, |appended| appended.saturating_sub(figures.lag));
            self.deliveries.entry(name.clone()).or_default().work(now_ms, delivered, 0 < figures.lag);
            let (finished, has_work) =
                (delivered.saturating_sub(figures.pending), 0 < figures.lag || 0 < figures.pending);
            if self.groups.entry(name.clone()).or_default().work(now_ms, finished, has_work)
                && !name.0.starts_with(PREFIX)
            {
                self.program.advance(now_ms);
            }
        }
        let deleted_streams =
            self.streams.iter_mut().filter(|(name, _)| !sample.appended.contains_key(*name)).map(|(_, it)| it);
        let groups = self.groups.iter_mut().chain(&mut self.deliveries);
        let deleted_groups = groups.filter(|(name, _)| !sample.groups.contains_key(*name)).map(|(_, it)| it);
        deleted_streams.chain(deleted_groups).for_each(|progress| progress.since_ms = None);
        self.newest = sample;
        self.had_own_groups |= self.has_own_groups();
    }

    fn has_own_groups(&self) -> bool {
        self.newest.groups.keys().any(|(stream, _)| stream.starts_with(PREFIX))
    }

    /// Whether a client has deleted the lab's streams, which the checks would take for a loss.
    pub(super) fn is_workload_deleted(&self) -> bool {
        let is_complete = self.newest.groups.len() < GROUPS_MAX;
        self.has_deletions && self.had_own_groups && is_complete && !self.has_own_groups()
    }

    pub(super) fn streams_without_metrics(&self) -> u64 {
        self.newest.streams.saturating_sub(self.newest.appended.len() as u64)
    }

    pub(super) fn has_metrics(&self, stream: &str) -> bool {
        self.newest.appended.contains_key(stream)
    }

    /// Notes the entries that were ever appended to a stream without metrics.
    pub(super) fn add_final_count(&mut self, stream: String, appended: u64) {
        self.streams.entry(stream).or_default().counter.update(appended);
        self.counted_streams += 1;
    }

    /// What the summary lacks.
    pub(super) fn gap(&self) -> Option<String> {
        if self.newest.applied_index == 0 {
            return Some("the figures of the program: no node has sent its metrics".to_owned());
        }
        let streams = self.streams_without_metrics().saturating_sub(self.counted_streams);
        let groups = self.newest.group_count.saturating_sub(self.newest.groups.len() as u64);
        let lacks_groups = 0 < groups && GROUPS_MAX <= self.newest.groups.len();
        (0 < streams || lacks_groups)
            .then(|| format!("the figures of {streams} streams and {groups} groups: there are too many"))
    }

    /// The streams and groups of a program that has ended at `end_ms`. `has_finished`: it has exited by itself with success.
    /// `faults` are sorted by their starts.
    pub(super) fn summary(
        self,
        end_ms: u64,
        has_finished: bool,
        faults: &[Fault],
    ) -> (Vec<StreamActivity>, Vec<GroupActivity>) {
        let streams = self.streams.into_iter().filter(|(name, _)| !name.starts_with(PREFIX));
        let streams = streams.map(|(stream, it)| StreamActivity {
            stream,
            appended: it.counter.sum,
            pauses: it.interruptions(end_ms, has_finished, faults),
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

    fn fault(start_ms: u64, end_ms: u64) -> Fault {
        let kind = millstream_timeline::FaultKind::Process;
        Fault { start_ms, end_ms, kind, description: String::new(), nodes: Vec::new() }
    }

    type Appends = (&'static str, fn(u64) -> bool);

    /// A run of 20 s, in which each stream gets an entry every 500 ms at which its function is true.
    fn run(streams: &[Appends]) -> Activity {
        let (mut activity, mut sample) = (Activity::default(), Sample::default());
        activity.begin(0);
        for now_ms in (0..=20_000).step_by(500) {
            for (name, _) in streams.iter().filter(|(_, appends)| appends(now_ms)) {
                *sample.appended.entry((*name).to_owned()).or_default() += 1;
            }
            activity.add(now_ms, 1, sample.clone());
        }
        activity
    }

    #[test]
    fn a_stream_that_is_quiet_without_faults_has_no_pauses() {
        let activity = run(&[("dead", |ms| ms % 3_000 == 0), ("orders", |ms| !(5_001..9_000).contains(&ms))]);
        let (streams, _) = activity.summary(20_000, false, &[fault(5_000, 8_500)]);
        assert_eq!(
            (&streams[0].pauses[..], &streams[1].pauses[..]),
            (&[][..], &[Period { start_ms: 5_000, end_ms: 9_000 }][..])
        );
    }

    #[test]
    fn streams_that_leave_the_metrics_are_counted_once() {
        let mut activity = Activity::default();
        for (name, appended) in [("a", 5), ("b", 7), ("a", 8)] {
            let appended = [(name.to_owned(), appended)].into();
            activity.add(0, 1, Sample { applied_index: 1, streams: 2, appended, ..Sample::default() });
        }
        assert!(activity.gap().is_some());
        activity.add_final_count("b".to_owned(), 9);
        assert_eq!(activity.gap(), None);
        let (streams, _) = activity.summary(0, false, &[]);
        assert_eq!((streams[0].appended, streams[1].appended), (8, 9));
    }

    #[test]
    fn a_producer_that_stops_for_good_has_paused() {
        let (streams, _) = run(&[("orders", |ms| ms <= 2_000)]).summary(20_000, false, &[fault(2_000, 3_000)]);
        assert_eq!(streams[0].pauses, [Period { start_ms: 2_000, end_ms: 20_000 }]);
    }

    #[test]
    fn a_producer_that_has_finished_or_rests_without_a_fault_has_not_paused() {
        let (streams, _) = run(&[("orders", |ms| ms <= 2_000)]).summary(20_000, true, &[fault(2_000, 3_000)]);
        assert_eq!(streams[0].pauses, []);
        let rests = run(&[("orders", |ms| !(8_001..12_000).contains(&ms))]);
        assert_eq!(rests.summary(20_000, false, &[fault(10_000, 11_000)]).0[0].pauses, []);
    }

    #[test]
    fn a_program_stands_still_only_while_the_cluster_serves() {
        let activity = run(&[
            ("millstream-chaos:0", |ms| !(5_001..9_000).contains(&ms)),
            ("orders", |ms| !(5_001..15_000).contains(&ms)),
        ]);
        assert_eq!(
            activity.standstills(&[0], 20_000),
            [Standstill { group: None, began_ms: 5_000, period: Period { start_ms: 9_000, end_ms: 15_000 } }]
        );
        assert_eq!(activity.standstills(&[0, 5_100], 20_000), []);
    }

    #[test]
    fn a_group_is_abandoned_if_its_worker_stops_before_the_last_entry() {
        // 20 entries, of which the worker finishes one in each second until it has `finished` of them.
        let is_abandoned = |finished: u64, has_exited: bool, faults: &[Fault]| {
            let mut activity = Activity::default();
            for second in 0..=20 {
                let group = GroupSample { lag: 20 - finished.min(second), ..GroupSample::default() };
                let (appended, groups) =
                    ([("s".to_owned(), 20)].into(), [(("s".to_owned(), "g".to_owned()), group)].into());
                activity.add(1_000 * second, 1, Sample { appended, groups, ..Sample::default() });
            }
            activity.abandoned_group(20_000, has_exited, faults).is_some()
        };
        assert!(is_abandoned(3, false, &[fault(3_000, 5_000)]));
        assert!(is_abandoned(19, true, &[]));
        assert!(!is_abandoned(3, false, &[fault(3_000, 18_000)]), "it had no time after the fault");
        assert!(!is_abandoned(19, false, &[]), "it is at work");
        assert!(!is_abandoned(20, true, &[]), "it is done");
        assert!(!is_abandoned(0, true, &[]), "the group has no worker");
    }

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
        let (streams, groups) = activity.summary(5_000, false, &[]);
        let period = |start_ms, end_ms| Period { start_ms, end_ms };
        assert_eq!((streams[0].appended, &streams[0].pauses[..]), (9, &[][..]));
        assert_eq!(
            (groups[0].pending, groups[0].repeated_deliveries, &groups[0].pauses[..]),
            (1, 7, &[period(3_000, 4_500)][..])
        );
    }
}
