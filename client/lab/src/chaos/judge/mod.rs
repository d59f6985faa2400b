//! Judges the user's program after it has ended, by what the cluster has.

mod entries;
mod ledger;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use futures::future::join_all;
use millstream_client::{Client, EntryId, Error, ErrorReason, ListPending, PendingEntry};
use millstream_text::duration::spaced;
use millstream_text::number::grouped;
use millstream_timeline::{Case, Fault, Finding, Judgement, Period, ProgramCheck};
use millstream_workload::history::GroupName;
use tokio::time::timeout;

use self::entries::Evidence;
use self::ledger::Column;
pub(super) use self::ledger::Ledger;
use super::expectations::{Expectations, Results};
use super::killer::KILL;
use crate::cluster::Cluster;
use crate::fault::LOST_REPLIES;
use crate::program::Program;

/// The cases of one kind that a finding lists.
const CASES_MAX: usize = 10;
/// The lab notices an entry up to this long after its append.
const NOTICE_MS: u64 = 300;
/// The pending entries that are read of one group.
const PENDING_MAX: usize = 1_000_000;
/// An entry that was delivered later than this before the end is still in progress.
const IN_PROGRESS_MS: u64 = 1_000;
const VERIFY_TIMEOUT: Duration = Duration::from_secs(600);

/// What is known about the run of a program.
pub(super) struct Judge<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) client: &'a Client,
    pub(super) ledger: &'a Ledger,
    /// Sorted by their starts.
    pub(super) faults: &'a [Fault],
    pub(super) groups: Vec<GroupName>,
    pub(super) standstills: Vec<(Option<GroupName>, Period)>,
    /// A group whose worker has stopped before the end of its work.
    pub(super) abandoned: Option<GroupName>,
    /// The status, if the program has ended by itself.
    pub(super) exit: Option<ExitStatus>,
    /// The program must have finished the entries up to this time.
    pub(super) due_ms: u64,
    /// The last ids of the streams with groups at that time.
    pub(super) due_ids: BTreeMap<String, EntryId>,
    pub(super) end_ms: u64,
    /// The user has not chosen the faults, so those that the checks need must have occurred.
    pub(super) is_random: bool,
    pub(super) serving: &'a [Period],
    pub(super) first_progress_ms: Option<u64>,
    /// The start of the long outage, if there was to be one.
    pub(super) outage_ms: Option<u64>,
}

impl Judge<'_> {
    pub(super) async fn check(&self, expectations: &Expectations) -> Vec<ProgramCheck> {
        let Expectations { unique, exactly_once, verify, max_pause, nothing_pending, must_exit } = expectations;
        let unread =
            |name: String| move |error: Error| ProgramCheck::not_judged(name, format!("the lab cannot read: {error}"));
        let has_fault = |description| self.faults.iter().any(|fault| fault.description.starts_with(description));
        let is_at_work = |fault: &Fault| self.first_progress_ms.is_some_and(|ms| ms <= fault.start_ms);
        let is_kill = |fault: &Fault| fault.description.starts_with(KILL);
        let has_met_fault = self.faults.iter().any(|fault| is_at_work(fault) && !is_kill(fault));
        let without_fault = (!has_met_fault).then_some("the cluster had no fault while the program worked");
        let without_loss = |stream: &str, column: &Column| {
            if self.is_random { self.without_lost_reply(stream, column) } else { without_fault }
        };
        let without_kill =
            (!has_fault(KILL)).then_some("the program was never killed; it must use a stream early, or raise --for");
        // A worker that has died leaves nothing pending, and repeats no work.
        let abandoned = self.abandoned.as_ref().map(|(stream, group)| {
            format!(
                "the worker of {stream} / {group} stopped and left entries unread; it must continue after an \
                 error. If it only waits, raise --grace"
            )
        });
        let without_worker = without_kill.or(abandoned.as_deref());
        let mut checks = Vec::new();
        for values in unique {
            let column = self.ledger.complete(self.cluster, self.client, values).await;
            let check = column.map(|it| {
                unless_untested(entries::unique(values, &it, self.faults), without_loss(&values.stream, &it))
            });
            checks.push(check.unwrap_or_else(unread(entries::unique_name(values))));
        }
        for results in exactly_once {
            let check = self.results(results).await.unwrap_or_else(unread(entries::results_name(results)));
            checks.push(unless_untested(check, without_kill));
        }
        if *nothing_pending {
            let name = "--nothing-pending".to_owned();
            checks.push(unless_untested(
                self.nothing_pending(name.clone()).await.unwrap_or_else(unread(name)),
                without_worker,
            ));
        }
        if let Some(limit) = *max_pause {
            let is_early = self.outage_ms.is_some_and(|ms| self.end_ms < ms + limit.as_millis() as u64);
            let reason =
                is_early.then_some("the program ended before the long outage at the end of --for").or(without_fault);
            let reason =
                reason.or((!self.has_served_in_outage(limit)).then_some("the long outage has failed; repeat the run"));
            checks.push(unless_untested(self.max_pause(limit), reason));
        }
        checks.extend(must_exit.then(|| self.must_exit()));
        if let Some(command) = verify {
            checks.push(unless_untested(self.verify(command).await, without_worker));
        }
        checks
    }

    /// Why the run does not show what the producer of a stream does after a lost reply. `None` if it does.
    fn without_lost_reply(&self, stream: &str, column: &Column) -> Option<&'static str> {
        let losses = self.faults.iter().filter(|fault| fault.description == LOST_REPLIES);
        let mut periods = losses.map(|loss| loss.start_ms..loss.end_ms + NOTICE_MS);
        let Some(first) = periods.find(|period| column.entries.iter().any(|entry| period.contains(&entry.at_ms)))
        else {
            return Some("nothing was appended while replies were lost; append more often, or raise --for");
        };
        if !self.cluster.network.lost_appends.contains(stream) {
            return Some("no reply to an append was lost; append more often, or raise --for");
        }
        let has_stopped = column.entries.iter().all(|entry| entry.at_ms < first.end);
        has_stopped.then_some("nothing was appended after replies were lost; the program must continue after an error")
    }

    async fn results(&self, expected: &Results) -> Result<ProgramCheck, Error> {
        let Self { cluster, client, ledger, .. } = *self;
        let stream = &expected.input.stream;
        let groups = match client.list_groups_all(stream).await {
            Err(error) if error.reason() == Some(ErrorReason::StreamNotFound) => Vec::new(),
            groups => groups?,
        };
        let (mut pending, mut dead_streams) = (BTreeSet::new(), BTreeSet::new());
        for group in &groups {
            pending.extend(self.pending(stream, &group.group).await?.iter().map(|entry| entry.id));
            dead_streams
                .extend(client.get_policy(stream, &group.group).await?.policy.and_then(|it| it.dead_letter_stream));
        }
        let read_by_all = groups.iter().map(|group| group.last_delivered_id).min();
        let mut evidence = Evidence {
            input: ledger.complete(cluster, client, &expected.input).await?,
            results: Vec::new(),
            dead_letters: Vec::new(),
            is_finished: &|id| Some(id) <= read_by_all && !pending.contains(&id),
            due_ms: self.due_ms,
        };
        for name in &expected.streams {
            evidence.results.push(ledger.complete(cluster, client, &expected.values_in(name)).await?);
        }
        for name in &dead_streams {
            evidence.dead_letters.push(ledger.complete(cluster, client, &expected.values_in(name)).await?);
        }
        Ok(entries::results(expected, &evidence, self.faults))
    }

    async fn pending(&self, stream: &str, group: &str) -> Result<Vec<PendingEntry>, Error> {
        let (mut entries, mut start) = (Vec::new(), Some(Bound::Unbounded));
        while let Some(bound) = start.filter(|_| entries.len() < PENDING_MAX) {
            let page = self.client.list_pending(ListPending::of(stream, group).start(bound)).await?;
            start = page.next();
            entries.extend(page.entries);
        }
        Ok(entries)
    }

    async fn nothing_pending(&self, name: String) -> Result<ProgramCheck, Error> {
        if self.groups.is_empty() {
            return Ok(ProgramCheck::not_judged(name, "the program has no group".to_owned()));
        }
        let (now_ms, mut left, mut cases) = (self.cluster.now_ms(), 0, Vec::new());
        for (stream, group) in &self.groups {
            for entry in self.pending(stream, group).await? {
                let delivered_ms = now_ms.saturating_sub(entry.idle_ms.unwrap_or(0));
                let is_in_progress = entry.idle_ms.is_some() && self.end_ms < delivered_ms + IN_PROGRESS_MS;
                if self.exit.is_none() && (self.due_ids.get(stream) < Some(&entry.id) || is_in_progress) {
                    continue;
                }
                left += 1;
                if cases.len() < CASES_MAX {
                    let owner = entry.consumer.map(|consumer| format!(", consumer {consumer}")).unwrap_or_default();
                    let period = Period { start_ms: delivered_ms, end_ms: delivered_ms };
                    let around = Period { end_ms: delivered_ms + NOTICE_MS, ..period };
                    cases.push(case(
                        format!("{stream} / {group}{owner}"),
                        [entry.id],
                        period,
                        around,
                        KILL,
                        self.faults,
                    ));
                }
            }
        }
        let finding = (0 < left).then(|| Finding {
            problem: format!("{} still pending.", count(left, "entry is", "entries are")),
            advice: "After a restart or a lost reply, read the consumer's pending entries (XREADGROUP with the id 0), claim those of \
                     others (XAUTOCLAIM), or give the group a lease. --grace must suffice for the lease, the backoff and the backlog."
                .to_owned(),
            cases,
        });
        Ok(ProgramCheck::judged(name, count(self.groups.len(), "group", "groups"), finding))
    }

    /// Whether the other nodes have served for longer than `limit` while node 1 was frozen, if the run was to show that.
    fn has_served_in_outage(&self, limit: Duration) -> bool {
        let Some(outage_ms) = self.outage_ms else { return true };
        let mut freezes = self.faults.iter().filter(|it| outage_ms <= it.start_ms && it.description == "freeze node 1");
        freezes.any(|freeze| {
            let shared_ms = |it: &Period| it.end_ms.saturating_sub(it.start_ms.max(freeze.start_ms));
            self.serving.iter().any(|it| it.start_ms < freeze.end_ms && limit.as_millis() < shared_ms(it).into())
        })
    }

    fn max_pause(&self, limit: Duration) -> ProgramCheck {
        let (limit_ms, length) = (limit.as_millis() as u64, |period: &Period| period.end_ms - period.start_ms);
        let seconds = |ms: u64| format!("{:.1} s", ms as f64 / 1e3);
        let longest_ms = self.standstills.iter().map(|(_, period)| length(period)).max().unwrap_or(0);
        let too_long = self.standstills.iter().filter(|(_, period)| limit_ms < length(period));
        let cases = too_long.take(CASES_MAX).map(|(group, period)| {
            let what = group.as_ref().map_or_else(
                || "no append and no acknowledgement".to_owned(),
                |(stream, group)| format!("{stream} / {group} read no new entry"),
            );
            case(format!("{what} for {}", seconds(length(period))), [], *period, *period, "freeze node", self.faults)
        });
        let finding = (limit_ms < longest_ms).then(|| Finding {
            problem: format!("The program stood still for {} while the cluster served.", seconds(longest_ms)),
            advice: "Give the client all nodes or the Sentinels, set a timeout for replies, and connect again after an error.".to_owned(),
            cases: cases.collect(),
        });
        let counted =
            if longest_ms == 0 { "no pause".to_owned() } else { format!("the longest took {}", seconds(longest_ms)) };
        ProgramCheck::judged(format!("--max-pause {}", spaced(limit_ms)), counted, finding)
    }

    fn must_exit(&self) -> ProgramCheck {
        let (problem, advice) = match self.exit {
            Some(status) if status.success() => {
                return ProgramCheck::judged("--must-exit".into(), "exit code 0".into(), None);
            }
            Some(status) => {
                (format!("The program ended with {status}."), "Its output says why. It must retry after a fault.")
            }
            None => (
                "The program did not end by itself.".to_owned(),
                "Give each call that can block a timeout. If the program is only slow, raise --for or --grace.",
            ),
        };
        let period = Period { start_ms: self.end_ms, end_ms: self.end_ms };
        let cases = vec![case("the end of the program".to_owned(), [], period, period, "", self.faults)];
        ProgramCheck::judged(
            "--must-exit".into(),
            String::new(),
            Some(Finding { problem, advice: advice.into(), cases }),
        )
    }

    async fn verify(&self, command: &str) -> ProgramCheck {
        let (name, words) = (format!("--verify {command}"), ["/bin/sh", "-c", command].map(Into::into));
        let mut program = match Program::start(self.cluster, &words, Stdio::from(std::io::stderr())) {
            Ok(Some(program)) => program,
            Ok(None) => return ProgramCheck::not_judged(name, "there is no command".to_owned()),
            Err(error) => return ProgramCheck::not_judged(name, error.to_string()),
        };
        let status = match timeout(VERIFY_TIMEOUT, program.wait()).await {
            // With these codes, the shell says that it cannot run the command.
            Ok(Ok(status)) if !matches!(status.code(), Some(126 | 127)) => status,
            Ok(_) => return ProgramCheck::not_judged(name, "the command cannot be run".to_owned()),
            Err(_) => return ProgramCheck::not_judged(name, "the command took more than 10 minutes".to_owned()),
        };
        let kills = self.faults.iter().filter(|fault| fault.description.starts_with(KILL));
        let cases = kills.take(CASES_MAX).map(|&Fault { start_ms, end_ms, ref description, .. }| Case {
            subject: "a possible cause".to_owned(),
            entries: Vec::new(),
            period: Period { start_ms, end_ms },
            fault: Some(description.clone()),
        });
        let finding = (!status.success()).then(|| Finding {
            problem: format!("The command ended with {status}; its output is in the terminal."),
            advice: "If results are missing, acknowledge an entry only after its work. If they are repeated, make the work idempotent."
                .to_owned(),
            cases: cases.collect(),
        });
        ProgramCheck::judged(name, status.to_string(), finding)
    }
}

/// A check cannot pass if the fault that it needs has not occurred, which `reason` then says.
fn unless_untested(check: ProgramCheck, reason: Option<&str>) -> ProgramCheck {
    match reason.filter(|_| check.result == Judgement::Passed) {
        Some(reason) => ProgramCheck::not_judged(check.name, reason.to_owned()),
        None => check,
    }
}

/// The last ids of the streams of these groups. All entries are due in a stream that cannot be read.
pub(super) async fn last_ids(client: &Client, groups: Vec<GroupName>) -> BTreeMap<String, EntryId> {
    let streams: BTreeSet<_> = groups.into_iter().map(|(stream, _)| stream).collect();
    let last_id = async |stream: String| {
        let id = client.get_stream(&stream).await.map_or(EntryId::MAX, |info| info.last_id);
        (stream, id)
    };
    join_all(streams.into_iter().map(last_id)).await.into_iter().collect()
}

/// A case with the first fault in the period `searched`. One whose description begins with `likely` is preferred.
fn case(
    subject: String,
    ids: impl IntoIterator<Item = EntryId>,
    period: Period,
    searched: Period,
    likely: &str,
    faults: &[Fault],
) -> Case {
    let is_near = |fault: &&Fault| {
        fault.start_ms <= searched.end_ms && searched.start_ms <= fault.end_ms.saturating_add(NOTICE_MS)
    };
    let fault = faults.iter().filter(is_near).min_by_key(|fault| !fault.description.starts_with(likely));
    let entries = ids.into_iter().map(|id| id.to_string()).collect();
    Case { subject, entries, period, fault: fault.map(|fault| fault.description.clone()) }
}

/// For example "2 entries".
fn count(number: usize, one: &str, many: &str) -> String {
    format!("{} {}", grouped(number as u64), if number == 1 { one } else { many })
}
