//! Judges the user's program after it has ended, by what the cluster has.

mod cases;
mod dead_letters;
mod duplicates;
mod gaps;
mod kills;
mod ledger;
mod order;
mod results;
#[cfg(test)]
mod testing;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use futures::future::join_all;
use millstream_client::{Client, EntryId, Error, ErrorReason, ListPending, PendingEntry};
use millstream_text::duration::spaced;
use millstream_timeline::{Case, Fault, Finding, Judgement, Period, ProgramCheck};
use millstream_workload::history::GroupName;
use tokio::time::timeout;

use self::cases::{CASES_MAX, NOTICE_MS, between, case, cause, count};
use self::kills::unless_spared;
use self::ledger::Column;
pub(super) use self::ledger::Ledger;
use self::results::Evidence;
use super::activity::Standstill;
use super::expectations::{Expectations, Results, Values};
use super::killer::KILL;
use crate::cluster::Cluster;
use crate::fault::{LOST_REPLIES, LOST_REQUESTS};
use crate::program::Program;

const MUST_EXIT: &str = "--must-exit";
/// The pending entries that are read of one group.
const PENDING_MAX: usize = 1_000_000;
/// An entry that was delivered later than this before the end is still in progress.
const IN_PROGRESS_MS: u64 = 1_000;
/// The fault that stops a program begins at most this long after its last progress.
const STANDSTILL_CAUSE_MS: u64 = 1_500;
/// A producer that usually appends this often meets each longer loss of requests.
const APPEND_INTERVAL_MS_MAX: u64 = 1_500;
/// Without a fault, an append that a later one has overtaken is stored within this time.
const APPEND_MS_MAX: u64 = 5_000;
const VERIFY_TIMEOUT: Duration = Duration::from_secs(600);

/// What is known about the run of a program.
pub(super) struct Judge<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) client: &'a Client,
    pub(super) ledger: &'a Ledger,
    /// Sorted by their starts.
    pub(super) faults: &'a [Fault],
    pub(super) groups: Vec<GroupName>,
    pub(super) standstills: Vec<Standstill>,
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
        let Expectations {
            unique,
            no_gaps,
            exactly_once,
            in_order,
            verify,
            max_pause,
            max_dead_letters,
            nothing_pending,
            must_exit,
        } = expectations;
        let unread =
            |name: String| move |error: Error| ProgramCheck::not_judged(name, format!("the lab cannot read: {error}"));
        let is_at_work = |fault: &Fault| self.first_progress_ms.is_some_and(|ms| ms <= fault.start_ms);
        let is_kill = |fault: &Fault| fault.description.starts_with(KILL);
        let has_met_fault = self.faults.iter().any(|fault| is_at_work(fault) && !is_kill(fault));
        let without_fault = (!has_met_fault).then_some("the cluster had no fault while the program worked");
        let without_loss = |stream: &str, column: &Column| {
            if self.is_random { self.without_lost_reply(stream, column) } else { without_fault }
        };
        let kills = self.cluster.network.writes.lock().kills();
        // A worker that has died leaves nothing pending, and repeats no work.
        let abandoned = self.abandoned.as_ref().map(|(stream, group)| {
            format!(
                "the worker of {stream} / {group} stopped and left entries unread; it must continue after an \
                 error. If it only waits, raise --grace"
            )
        });
        let unless_idle_or_spared = |check| unless_spared(unless_untested(check, abandoned.as_deref()), &kills);
        let mut checks = Vec::new();
        for values in unique {
            let column = self.ledger.complete(self.cluster, self.client, values).await;
            let check = column.map(|it| {
                unless_untested(duplicates::check(values, &it, self.faults), without_loss(&values.stream, &it))
            });
            checks.push(check.unwrap_or_else(unread(duplicates::name(values))));
        }
        let gaps_due_ms = self.due_ms.max(self.end_ms.saturating_sub(APPEND_MS_MAX));
        for values in no_gaps {
            let column = self.ledger.complete(self.cluster, self.client, values).await;
            let check = column.map(|it| {
                unless_untested(
                    gaps::check(values, &it, gaps_due_ms, self.faults),
                    self.without_lost_request(&it).or(without_fault),
                )
            });
            checks.push(check.unwrap_or_else(unread(gaps::name(values))));
        }
        for expected in exactly_once {
            let check = self.evidence(expected).await.map(|it| results::check(expected, &it, self.faults));
            checks.push(unless_spared(check.unwrap_or_else(unread(results::name(expected))), &kills));
            for keys in in_order.iter().filter(|keys| keys.stream == expected.input.stream) {
                let check = self.in_order(keys, expected).await.unwrap_or_else(unread(order::name(keys)));
                checks.push(unless_spared(check, &kills));
            }
        }
        let allowed = max_dead_letters.unwrap_or(0);
        let dead = dead_letters::check(allowed, self.client, &self.groups, self.faults, self.cluster.now_ms()).await;
        if max_dead_letters.is_some() {
            let check = dead.unwrap_or_else(unread(dead_letters::name(allowed)));
            checks.push(unless_untested(check, without_fault.or(abandoned.as_deref())));
        } else {
            checks.extend(dead_letters::unless_clean(dead.map_err(unread(dead_letters::name(allowed)))));
        }
        if *nothing_pending {
            let name = "--nothing-pending".to_owned();
            checks.push(unless_idle_or_spared(self.nothing_pending(name.clone()).await.unwrap_or_else(unread(name))));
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
            checks.push(unless_idle_or_spared(self.verify(command).await));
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
        if !self.cluster.network.writes.lock().has_lost_append(stream) {
            return Some("no reply to an append was lost; append more often, or raise --for");
        }
        let has_stopped = column.entries.iter().all(|entry| entry.at_ms < first.end);
        has_stopped.then_some("nothing was appended after replies were lost; the program must continue after an error")
    }

    /// Why the run does not show what a producer does after a failed append. `None` if it does, or if the user has chosen the faults.
    fn without_lost_request(&self, column: &Column) -> Option<&'static str> {
        let (first, last) = (column.entries.first()?, column.entries.last()?);
        let is_survived = |fault: &Fault| {
            let is_long = fault.start_ms + APPEND_INTERVAL_MS_MAX < fault.end_ms;
            fault.description == LOST_REQUESTS && is_long && first.at_ms <= fault.start_ms && fault.end_ms <= last.at_ms
        };
        if !self.is_random {
            return None;
        }
        if !self.faults.iter().any(is_survived) {
            return Some(
                "nothing was appended before and after requests were lost; continue after an error, or raise --for",
            );
        }
        let intervals = column.entries.windows(2).map(|pair| pair[1].at_ms.saturating_sub(pair[0].at_ms));
        let short = intervals.filter(|ms| *ms <= APPEND_INTERVAL_MS_MAX).count();
        if 2 * short < column.entries.len() {
            return Some("the appends may have missed the lost requests; append more often");
        }
        None
    }

    async fn evidence(&self, expected: &Results) -> Result<Evidence, Error> {
        let Self { cluster, client, ledger, .. } = *self;
        let stream = &expected.input.stream;
        let groups = match client.list_groups_all(stream).await {
            Err(error) if error.reason() == Some(ErrorReason::StreamNotFound) => Vec::new(),
            groups => groups?,
        };
        let mut evidence = Evidence {
            input: ledger.complete(cluster, client, &expected.input).await?,
            last_delivered: groups.iter().map(|group| group.last_delivered_id).min(),
            has_leases: true,
            due_ms: self.due_ms,
            ..Evidence::default()
        };
        let mut dead_streams = BTreeSet::new();
        for group in &groups {
            let pending = self.pending(stream, &group.group).await?;
            let policy = client.get_policy(stream, &group.group).await?.policy.unwrap_or_default();
            evidence.has_leases &= pending.is_empty() || policy.lease.is_some();
            evidence.pending.extend(pending.iter().map(|entry| entry.id));
            dead_streams.extend(policy.dead_letter_stream);
        }
        for name in &expected.streams {
            evidence.results.push(ledger.complete(cluster, client, &expected.values_in(name)).await?);
        }
        for name in &dead_streams {
            evidence.dead_letters.push(ledger.complete(cluster, client, &expected.values_in(name)).await?);
        }
        Ok(evidence)
    }

    async fn in_order(&self, keys: &Values, expected: &Results) -> Result<ProgramCheck, Error> {
        let column = self.ledger.complete(self.cluster, self.client, keys).await?;
        Ok(order::check(keys, &column, &self.evidence(expected).await?, self.faults))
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
        let (now_ms, mut left, mut cases, mut has_leases) = (self.cluster.now_ms(), 0, Vec::new(), true);
        for (stream, group) in &self.groups {
            let left_before = left;
            for entry in self.pending(stream, group).await? {
                let delivered_ms = now_ms.saturating_sub(entry.idle_ms.unwrap_or(0));
                let is_in_progress = entry.idle_ms.is_some() && self.end_ms < delivered_ms + IN_PROGRESS_MS;
                if self.exit.is_none() && (self.due_ids.get(stream) < Some(&entry.id) || is_in_progress) {
                    continue;
                }
                left += 1;
                if cases.len() < CASES_MAX {
                    let owner = entry.consumer.map(|consumer| format!(", consumer {consumer}")).unwrap_or_default();
                    let (subject, period) = (format!("{stream} / {group}{owner}"), between(delivered_ms, delivered_ms));
                    let fault = cause(self.faults, between(delivered_ms, delivered_ms + NOTICE_MS), KILL);
                    cases.push(Case { fault, ..case(subject, [entry.id], period) });
                }
            }
            if left_before < left {
                let policy = self.client.get_policy(stream, group).await?.policy;
                has_leases &= policy.is_some_and(|policy| policy.lease.is_some());
            }
        }
        let finding = (0 < left).then(|| Finding {
            problem: format!("{} still pending.", count(left, "entry is", "entries are")),
            advice: results::pending_advice(has_leases).to_owned(),
            cases,
        });
        Ok(ProgramCheck::judged(name, count(self.groups.len(), "group", "groups"), finding))
    }

    /// Whether the other nodes have served for longer than `limit` while one was frozen, if the run was to show that.
    fn has_served_in_outage(&self, limit: Duration) -> bool {
        let Some(outage_ms) = self.outage_ms else { return true };
        let mut freezes =
            self.faults.iter().filter(|it| outage_ms <= it.start_ms && it.description.starts_with("freeze node"));
        freezes.any(|freeze| {
            let shared_ms = |it: &Period| it.end_ms.saturating_sub(it.start_ms.max(freeze.start_ms));
            self.serving.iter().any(|it| it.start_ms < freeze.end_ms && limit.as_millis() < shared_ms(it).into())
        })
    }

    fn max_pause(&self, limit: Duration) -> ProgramCheck {
        let (limit_ms, length) = (limit.as_millis() as u64, |period: &Period| period.end_ms - period.start_ms);
        let seconds = |ms: u64| format!("{:.1} s", ms as f64 / 1e3);
        let longest_ms = self.standstills.iter().map(|it| length(&it.period)).max().unwrap_or(0);
        let too_long = self.standstills.iter().filter(|it| limit_ms < length(&it.period));
        let cases = too_long.take(CASES_MAX).map(|Standstill { group, began_ms, period }| {
            let what = group.as_ref().map_or_else(
                || "no append and no acknowledgement".to_owned(),
                |(stream, group)| format!("{stream} / {group} read no new entry"),
            );
            let fault = cause(self.faults, between(*began_ms, began_ms + STANDSTILL_CAUSE_MS), "freeze node");
            Case { fault, ..case(format!("{what} for {}", seconds(length(period))), [], *period) }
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
                return ProgramCheck::judged(MUST_EXIT.into(), "exit code 0".into(), None);
            }
            Some(status) => {
                (format!("The program ended with {status}."), "Its output says why. It must retry after a fault.")
            }
            None => (
                "The program did not end by itself.".to_owned(),
                "Give each call that can block a timeout. If the program is only slow, raise --for or --grace.",
            ),
        };
        let period = between(self.end_ms, self.end_ms);
        let fault = cause(self.faults, period, "");
        let cases = vec![Case { fault, ..case("the end of the program".to_owned(), [], period) }];
        ProgramCheck::judged(MUST_EXIT.into(), String::new(), Some(Finding { problem, advice: advice.into(), cases }))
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

/// Takes back the results of the checks after the machine has starved the run: a slow program looks broken, and it meets too few faults
/// to show that it is correct. A successful exit still counts. So do few enough dead letters in a scenario, whose faults the user has
/// chosen.
pub(super) fn withhold(checks: &mut [ProgramCheck], has_scenario: bool) {
    for check in checks {
        let may_pass = check.name == MUST_EXIT || (has_scenario && check.name.starts_with(dead_letters::OPTION));
        if !may_pass || check.result != Judgement::Passed {
            *check = ProgramCheck::not_judged(check.name.clone(), "the machine was overloaded".to_owned());
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overloaded_run_accepts_allowed_dead_letters_only_in_a_scenario() {
        let results = |has_scenario| {
            let names = [MUST_EXIT.to_owned(), dead_letters::name(20), "--nothing-pending".to_owned()];
            let mut checks = names.map(|name| ProgramCheck::judged(name, String::new(), None));
            withhold(&mut checks, has_scenario);
            checks.map(|check| check.result == Judgement::Passed)
        };
        assert_eq!(results(true), [true, true, false]);
        assert_eq!(results(false), [true, false, false]);
    }
}
