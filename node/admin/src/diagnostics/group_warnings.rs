//! Warns of a group that holds its stream far beyond the retention, holds its compaction up, or makes a schedule skip ticks, and of a
//! policy whose fields the entries lack.

use std::sync::Arc;
use std::time::Duration;

use millstream_node_access::Caller;
use millstream_proto::v1::Finding;
use millstream_streams::redis::table;
use millstream_streams::{DoubtfulGroups, GroupReport, Policy, State, StreamName};
use tokio::time::{Instant, timeout_at};

use super::cache::kept_for;
use super::explanation::{Explanation, quoted};
use super::filter::SAMPLE_ENTRIES_MAX;
use super::report_cache::Warnings;
use super::words::counted;
use crate::Admin;

/// The groups of each kind that health examines, and the warnings that it shows.
const EXAMINED_MAX: usize = 1_000;
const SHOWN_MAX: usize = 10;
/// The newest entries of a stream that health reads. That takes about as long as to examine ten times as many groups.
const HEALTH_ENTRIES: u64 = 100;
/// Health must answer even if the disk does not.
const READING_TIME: Duration = Duration::from_millis(300);

const FREE_RETENTION: &str = "Start its workers, or delete the group if it is abandoned. To give up such entries, set the retention with \
                              --references keep.";
const FREE_CLEANER: &str = "Start its workers, or delete the group if it is abandoned.";
const CHECK_FIELD: &str = "Correct the name in the policy, or add the field to the entries.";
const FINISH_TICK: &str = "Check the worker that has the schedule's last entry. A lease in the policy delivers that again if the worker is gone.";
/// A single skipped tick is what the option is for.
const SKIPPED_TICKS_MIN: u64 = 2;

fn holding_warning(GroupReport { stream, group, lag, pending, .. }: GroupReport, effect: &str) -> (StreamName, String) {
    let unfinished = counted(lag.saturating_add(pending), "unfinished entry", "unfinished entries");
    let group = quoted(group.as_bytes());
    (stream, format!("the group {group} {effect}, with {unfinished}; start its workers, or delete the group"))
}

impl Admin {
    /// The warnings for the health of the cluster, about the streams that the caller may read. They may be some seconds old.
    pub async fn group_warnings(&self, caller: &Caller) -> Vec<String> {
        let kept = self.group_warnings.lock().clone().filter(|(until, _)| Instant::now() < *until);
        let all = match kept {
            Some((_, warnings)) => warnings,
            None => self.find_group_warnings().await,
        };
        let mut readable = all.iter().filter(|(stream, _)| caller.may_read(stream.as_bytes()));
        let mut shown: Vec<String> = readable.by_ref().take(SHOWN_MAX).map(|(_, text)| text.clone()).collect();
        shown.extend(readable.next().map(|_| "further groups have such warnings".to_owned()));
        shown
    }

    async fn find_group_warnings(&self) -> Warnings {
        let (state, now_ms) = (self.replica.with_state(State::clone_keys), self.now_ms());
        let search = move || Ok(state.doubtful_groups(EXAMINED_MAX, now_ms));
        // That fails only while the node stops.
        let DoubtfulGroups { holding, holding_cleaner, with_fields, mut work } =
            self.replica.world().blocking(search).await.unwrap_or_default();
        let mut warnings = Vec::new();
        for report in holding {
            let name = quoted(report.stream.as_bytes());
            warnings.push(holding_warning(report, &format!("holds the stream {name} far beyond its retention")));
        }
        for report in holding_cleaner {
            let name = quoted(report.stream.as_bytes());
            warnings.push(holding_warning(report, &format!("holds up the compaction of the stream {name}")));
        }
        let deadline = Instant::now() + READING_TIME;
        for (stream, group, policy) in with_fields {
            let Ok(entries) = timeout_at(deadline, self.newest_entries(&stream, HEALTH_ENTRIES)).await else { break };
            work += entries.len() as u64 * 10;
            for (purpose, field) in policy.missing_fields(&entries) {
                let (group, name, field) = (quoted(group.as_bytes()), quoted(stream.as_bytes()), quoted(field));
                let text = format!(
                    "the group {group} of the stream {name} has the {purpose} {field}, but no recent entry has that field"
                );
                warnings.push((stream.clone(), text));
            }
            if deadline <= Instant::now() {
                break;
            }
        }
        let warnings = Arc::new(warnings);
        *self.group_warnings.lock() = Some((Instant::now() + kept_for(work), warnings.clone()));
        warnings
    }

    pub(super) fn explain_held_retention(&self, group: &GroupReport) -> Option<Explanation> {
        let sentence =
            "The stream is far beyond its retention, which spares the entries that this group has not finished.";
        let holds = self.replica.with_state(|state| state.holds_retention(group));
        holds.then(|| Explanation::new(Finding::HoldsRetention, sentence, FREE_RETENTION))
    }

    pub(super) fn explain_held_cleaner(&self, group: &GroupReport) -> Option<Explanation> {
        let sentence = "The stream cannot be compacted further until this group has finished its entries.";
        let holds = self.replica.with_state(|state| state.holds_cleaner(group));
        holds.then(|| Explanation::new(Finding::HoldsCompaction, sentence, FREE_CLEANER))
    }

    /// It names schedules only if the caller may list them.
    pub(super) fn explain_skipped_ticks(&self, caller: &Caller, group: &GroupReport) -> Option<Explanation> {
        caller.check(const { table::named("xschedule|names") }, [group.stream.as_bytes()].into_iter()).ok()?;
        let schedules = self.replica.with_state(|state| state.skipping_schedules(&group.stream));
        let own = schedules.iter().filter(|it| it.group == group.group && SKIPPED_TICKS_MIN <= it.ticks);
        let mut sentences = own.map(|schedule| {
            let (name, ticks) = (quoted(schedule.name.as_bytes()), counted(schedule.ticks, "tick", "ticks"));
            format!(
                "The schedule {name} has skipped {ticks} in a row, because the group has not finished its last entry."
            )
        });
        Some(Explanation::new(Finding::Behind, sentences.next()?, FINISH_TICK).and(sentences))
    }

    /// It reads entries only if the caller may run XRANGE, and quotes nothing from them.
    pub(super) async fn explain_missing_fields(
        &self,
        caller: &Caller,
        stream: &StreamName,
        policy: Option<&Policy>,
    ) -> Option<Explanation> {
        let policy = policy.filter(|policy| policy.ordering_key.is_some() || policy.turn_field().is_some())?;
        caller.check(const { table::named("xrange") }, [stream.as_bytes()].into_iter()).ok()?;
        let entries = self.newest_entries(stream, SAMPLE_ENTRIES_MAX).await;
        let mut sentences = policy.missing_fields(&entries).into_iter().map(|(purpose, field)| {
            format!(
                "The policy has the {purpose} {}, but no recent entry has that field, so it has no effect.",
                quoted(field)
            )
        });
        Some(Explanation::new(Finding::FieldMissing, sentences.next()?, CHECK_FIELD).and(sentences))
    }
}
