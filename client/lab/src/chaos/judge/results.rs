//! `--exactly-once`: entries without a result, or with several.

use std::collections::{BTreeMap, BTreeSet};

use millstream_client::EntryId;
use millstream_text::number::grouped;
use millstream_timeline::{Case, Fault, Finding, Period, ProgramCheck};

use super::cases::{CASES_MAX, between, case, cause, count, incomplete, unless_missed, without_entries};
use super::duplicates::repetitions;
use super::ledger::{Column, Seen, by_value};
use crate::chaos::expectations::Results;
use crate::chaos::killer::KILL;

pub(super) fn name(Results { input, streams }: &Results) -> String {
    format!("--exactly-once {} {} {}", input.stream, input.field.as_deref().unwrap_or_default(), streams.join(","))
}

/// What the cluster has at the end for one [`Results`].
#[derive(Default)]
pub(super) struct Evidence {
    pub(super) input: Column,
    pub(super) results: Vec<Column>,
    pub(super) dead_letters: Vec<Column>,
    /// The last entry that all groups of the input have received. `None` if it has no group.
    pub(super) last_delivered: Option<EntryId>,
    /// The pending entries of all its groups.
    pub(super) pending: BTreeSet<EntryId>,
    /// Whether each group with pending entries has a lease.
    pub(super) has_leases: bool,
    /// The program had too little time for later entries.
    pub(super) due_ms: u64,
}

/// What has become of an entry without a result.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Acknowledged,
    Pending,
    Undelivered,
    WithoutGroup,
}

impl Evidence {
    pub(super) fn has_all_results(&self) -> bool {
        self.results.iter().all(|column| column.missed == 0)
    }

    /// False after a redrive, which deletes its dead letters.
    pub(super) fn has_all_dead_letters(&self) -> bool {
        self.dead_letters.iter().all(|column| column.missed == 0)
    }

    pub(super) fn dead_values(&self) -> BTreeSet<u64> {
        self.dead_letters.iter().flat_map(|column| &column.entries).map(|entry| entry.value).collect()
    }

    fn fate(&self, id: EntryId) -> Fate {
        match self.last_delivered {
            None => Fate::WithoutGroup,
            Some(_) if self.pending.contains(&id) => Fate::Pending,
            Some(last) if id <= last => Fate::Acknowledged,
            Some(_) => Fate::Undelivered,
        }
    }

    /// The time in which the worker came to an entry: after the result of the previous entry, and before that of the next one.
    fn turn_of(&self, entry: &Seen, stored: &BTreeMap<u64, Vec<&Seen>>) -> Period {
        let entries = &self.input.entries;
        let (earlier, later) = entries.split_at(entries.partition_point(|other| other.id < entry.id));
        let result_ms = |other: &Seen| stored.get(&other.value).map(|results| results[0].at_ms);
        let start_ms = earlier.iter().rev().find_map(result_ms).unwrap_or(0).max(entry.at_ms);
        between(start_ms, later.iter().find_map(result_ms).unwrap_or(start_ms))
    }
}

pub(super) fn check(expected: &Results, evidence: &Evidence, faults: &[Fault]) -> ProgramCheck {
    let (name, stream, streams) = (name(expected), &expected.input.stream, expected.streams.join(" or "));
    let is_due = |entry: &&Seen| entry.at_ms <= evidence.due_ms || evidence.fate(entry.id) == Fate::Acknowledged;
    let due: Vec<_> = evidence.input.entries.iter().filter(is_due).collect();
    if due.is_empty() {
        return without_entries(name, &expected.input);
    }
    if !evidence.has_all_results() {
        return incomplete(name, &streams);
    }
    let stored = by_value(evidence.results.iter().flat_map(|column| &column.entries));
    // Probably a wrong name, or a worker that makes a dead letter of everything.
    if stored.is_empty() {
        return without_entries(name, &expected.values_in(&streams));
    }
    let dead = evidence.dead_values();
    let (buried, missing): (Vec<&Seen>, Vec<_>) =
        due.iter().filter(|entry| !stored.contains_key(&entry.value)).partition(|entry| dead.contains(&entry.value));
    if !evidence.has_all_dead_letters() && missing.iter().any(|entry| evidence.fate(entry.id) == Fate::Acknowledged) {
        let reason = "an entry has no result, but it may have been a dead letter that was deleted";
        return ProgramCheck::not_judged(name, reason.to_owned());
    }

    let (mut problems, mut advice, mut cases) = (Vec::new(), Vec::new(), Vec::new());
    for fate in [Fate::Acknowledged, Fate::Pending, Fate::Undelivered, Fate::WithoutGroup] {
        let entries: Vec<_> = missing.iter().filter(|entry| evidence.fate(entry.id) == fate).collect();
        if entries.is_empty() {
            continue;
        }
        let (problem, remedy) = describe(fate, evidence.has_leases, &streams);
        problems.push(format!("{} of {stream} {problem}.", count(entries.len(), "entry", "entries")));
        advice.push(remedy);
        cases.extend(entries.iter().take(CASES_MAX).map(|entry| {
            let turn = evidence.turn_of(entry, &stored);
            Case {
                fault: cause(faults, turn, KILL),
                ..case(format!("{} has no result", entry.shown), [entry.id], turn)
            }
        }));
    }
    let inputs = by_value(&evidence.input.entries);
    let known = stored.iter().filter(|(value, _)| inputs.contains_key(value));
    let (repeated, repeated_cases) = repetitions(known.map(|(_, results)| results), faults);
    if 0 < repeated {
        problems.push(format!("{} of {stream} with several results.", count(repeated, "entry", "entries")));
        let is_repeated_input = |(value, results): (&u64, &Vec<_>)| {
            results.len() == 1 || inputs.get(value).is_none_or(|copies| results.len() <= copies.len())
        };
        advice.push(if stored.iter().all(is_repeated_input) {
            "The producer has stored these entries more than once; give its appends an idempotency key."
        } else {
            "An entry can be delivered again. Give its result an idempotency key, or store it only if the acknowledgement succeeds."
        });
        cases.extend(repeated_cases);
    }

    let finding =
        (!problems.is_empty()).then(|| Finding { problem: problems.join(" "), advice: advice.join(" "), cases });
    let mut counted = count(due.len(), "entry", "entries");
    if !buried.is_empty() {
        counted += &format!(", {} of them only among the dead letters", grouped(buried.len() as u64));
    }
    unless_missed(ProgramCheck::judged(name, counted, finding), stream, &evidence.input)
}

/// The problem and the advice for entries without a result in `streams`.
fn describe(fate: Fate, has_leases: bool, streams: &str) -> (String, &'static str) {
    match fate {
        Fate::Acknowledged => (
            format!("acknowledged or skipped without a result in {streams}"),
            "Acknowledge an entry, or mark it as done, only after its result is stored. Use neither NOACK nor a group at $.",
        ),
        Fate::Pending => ("never finished".to_owned(), pending_advice(has_leases)),
        Fate::Undelivered => (
            "never delivered".to_owned(),
            "The worker must continue to read after an error. If it is only slow, raise --grace.",
        ),
        Fate::WithoutGroup => (
            format!("without a result in {streams}"),
            "The stream has no group. Read from the id of the last finished entry instead of $, and store that id with the result.",
        ),
    }
}

/// The advice for entries that stay pending.
pub(super) fn pending_advice(has_leases: bool) -> &'static str {
    if has_leases {
        "The worker must acknowledge each entry, and continue to read after an error. --grace must suffice for the lease, the \
         backoff and the backlog."
    } else {
        "After a restart or a lost reply, read the consumer's pending entries (XREADGROUP with the id 0), claim those of others \
         (XAUTOCLAIM), or give the group a lease."
    }
}

#[cfg(test)]
mod tests {
    use millstream_timeline::Judgement;

    use super::super::testing::{column, fault, values};
    use super::*;

    const FIELD: Option<&str> = Some("order");

    /// The orders 1 to 6. The group has acknowledged 1 to 3, and 4 is pending. Order 3 is a dead letter, and 6 is not due.
    fn evidence(invoices: &[u32]) -> Evidence {
        Evidence {
            input: column(&[1, 2, 3, 4, 5, 6], FIELD),
            results: vec![column(invoices, FIELD)],
            dead_letters: vec![column(&[3], FIELD)],
            last_delivered: Some(EntryId { ms: 4, seq: 0 }),
            pending: [EntryId { ms: 4, seq: 0 }].into(),
            has_leases: false,
            due_ms: 5_000,
        }
    }

    fn judge(evidence: &Evidence, faults: &[Fault]) -> ProgramCheck {
        check(&Results { input: values(FIELD), streams: vec!["invoices".into()] }, evidence, faults)
    }

    #[test]
    fn each_entry_that_is_due_needs_one_result_or_a_dead_letter() {
        let complete = judge(&evidence(&[1, 2, 4, 5]), &[]);
        assert_eq!(complete.result, Judgement::Passed);
        assert_eq!(complete.counted, "5 entries, 1 of them only among the dead letters");
        assert_eq!(judge(&evidence(&[]), &[]).result, Judgement::NotJudged);
        let mut trimmed = evidence(&[1, 4]);
        trimmed.results[0].missed = 1;
        assert_eq!(judge(&trimmed, &[]).result, Judgement::NotJudged);
        let Finding { problem, cases, advice } = judge(&evidence(&[1, 1]), &[]).finding.expect("four mistakes");
        assert_eq!(
            problem,
            "1 entry of orders acknowledged or skipped without a result in invoices. 1 entry of orders never finished. 1 entry of \
             orders never delivered. 1 entry of orders with several results."
        );
        assert_eq!(cases[0].subject, "order=2 has no result");
        assert!(advice.ends_with("only if the acknowledgement succeeds."), "{advice}");
    }

    #[test]
    fn a_redrive_prevents_the_verdict_only_if_a_result_is_missing() {
        let after_redrive = |invoices| {
            let dead_letters = vec![Column { missed: 1, ..Column::default() }];
            judge(&Evidence { dead_letters, ..evidence(invoices) }, &[]).result
        };
        assert_eq!(after_redrive(&[1, 2, 4, 5, 3]), Judgement::Passed);
        assert_eq!(after_redrive(&[1, 2, 4, 5]), Judgement::NotJudged);
    }

    #[test]
    fn a_kill_after_the_turn_of_an_entry_is_not_its_cause() {
        // Order 2 was appended at 2 s. The invoice of order 4 is the next one, at 3 s.
        let evidence = Evidence { results: vec![column(&[1, 0, 4, 5], FIELD)], ..evidence(&[]) };
        let fault_at = |ms| judge(&evidence, &[fault(ms, KILL)]).finding.expect("a lost order").cases[0].fault.clone();
        assert_eq!([500, 2_500, 9_000].map(fault_at), [None, Some(KILL.to_owned()), None]);
    }

    #[test]
    fn the_advice_fits_a_reader_without_a_group_and_a_group_with_a_lease() {
        let advice = |evidence| judge(&evidence, &[]).finding.expect("a lost order").advice;
        assert!(
            advice(Evidence { last_delivered: None, ..evidence(&[1, 2, 5]) }).starts_with("The stream has no group")
        );
        assert!(advice(evidence(&[1, 2, 5])).ends_with("or give the group a lease."));
        assert!(advice(Evidence { has_leases: true, ..evidence(&[1, 2, 5]) }).contains("--grace must suffice"));
        let twice = Evidence { input: column(&[1, 1, 2], FIELD), ..evidence(&[1, 1, 2]) };
        assert!(advice(twice).starts_with("The producer has stored"));
    }
}
