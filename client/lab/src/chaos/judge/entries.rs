//! The checks of the program's entries: duplicates, and results.

use std::collections::BTreeMap;

use millstream_client::EntryId;
use millstream_text::number::grouped;
use millstream_timeline::{Case, Fault, Finding, Period, ProgramCheck};

use super::ledger::{Column, Seen};
use super::{CASES_MAX, case, count};
use crate::chaos::expectations::{Results, Values};
use crate::chaos::killer::KILL;
use crate::fault::LOST_REPLIES;

const IDS_MAX: usize = 4;

pub(super) fn unique_name(Values { stream, field }: &Values) -> String {
    field.as_ref().map_or_else(|| format!("--unique {stream}"), |field| format!("--unique-field {stream} {field}"))
}

pub(super) fn results_name(Results { input, streams }: &Results) -> String {
    format!("--exactly-once {} {} {}", input.stream, input.field.as_deref().unwrap_or_default(), streams.join(","))
}

fn nothing_in(Values { stream, field }: &Values) -> String {
    let field = field.as_ref().map(|field| format!(" with the field {field}")).unwrap_or_default();
    format!("the lab saw no entry{field} in {stream}")
}

/// A check without a finding has passed only if the lab has seen all entries, because the missed ones may show the mistake.
fn judged(name: String, examined: usize, column: &Column, finding: Option<Finding>) -> ProgramCheck {
    if finding.is_none() && 0 < column.missed {
        let missed = grouped(column.missed);
        return ProgramCheck::not_judged(
            name,
            format!("the lab missed entries ({missed}); delete none during the test"),
        );
    }
    ProgramCheck::judged(name, count(examined, "entry", "entries"), finding)
}

fn by_value<'a>(entries: impl IntoIterator<Item = &'a Seen>) -> BTreeMap<u64, Vec<&'a Seen>> {
    let mut values: BTreeMap<_, Vec<_>> = BTreeMap::new();
    entries.into_iter().for_each(|entry| values.entry(entry.value).or_default().push(entry));
    values
}

/// The number of values that several entries have, and the first cases.
fn repetitions<'a>(values: impl Iterator<Item = &'a Vec<&'a Seen>>, faults: &[Fault]) -> (usize, Vec<Case>) {
    let mut repeated: Vec<_> = values.filter(|entries| 1 < entries.len()).collect();
    repeated.sort_by_key(|entries| entries[0].at_ms);
    let cases = repeated.iter().take(CASES_MAX).map(|entries| {
        let (first, second) = (entries[0].at_ms, entries[1].at_ms);
        let period = Period { start_ms: first.min(second), end_ms: first.max(second) };
        let ids = entries.iter().take(IDS_MAX).map(|entry| entry.id);
        case(entries[0].shown.clone(), ids, period, period, LOST_REPLIES, faults)
    });
    (repeated.len(), cases.collect())
}

pub(super) fn unique(values: &Values, column: &Column, faults: &[Fault]) -> ProgramCheck {
    if column.entries.is_empty() {
        return ProgramCheck::not_judged(unique_name(values), nothing_in(values));
    }
    let (repeated, cases) = repetitions(by_value(&column.entries).values(), faults);
    let finding = (0 < repeated).then(|| Finding {
        problem: format!("{} appended to {} more than once.", count(repeated, "entry was", "entries were"), values.stream),
        advice: "An append whose reply is lost may have been stored. Repeat it with the same idempotency key: XADD with IDMP, or a \
                 key of our libraries. By default, a stream remembers only the last 100 keys of IDMP; XCFGSET raises that. After a \
                 restart, the program must not begin again with its first entry."
            .to_owned(),
        cases,
    });
    judged(unique_name(values), column.entries.len(), column, finding)
}

/// What the cluster has at the end for one [`Results`].
pub(super) struct Evidence<'a> {
    pub(super) input: Column,
    pub(super) results: Vec<Column>,
    pub(super) dead_letters: Vec<Column>,
    /// Whether all groups have acknowledged an entry of the input.
    pub(super) is_finished: &'a dyn Fn(EntryId) -> bool,
    /// The program had too little time for later entries.
    pub(super) due_ms: u64,
}

pub(super) fn results(expected: &Results, evidence: &Evidence<'_>, faults: &[Fault]) -> ProgramCheck {
    let Evidence { input, results, dead_letters, is_finished, due_ms } = evidence;
    let (name, streams) = (results_name(expected), expected.streams.join(" or "));
    let due: Vec<_> = input.entries.iter().filter(|entry| entry.at_ms <= *due_ms || is_finished(entry.id)).collect();
    if due.is_empty() {
        return ProgramCheck::not_judged(name, nothing_in(&expected.input));
    }
    let (inputs, stored) = (by_value(&input.entries), by_value(results.iter().flat_map(|it| &it.entries)));
    let dead = by_value(dead_letters.iter().flat_map(|it| &it.entries));
    let is_complete = results.iter().chain(dead_letters).all(|column| column.missed == 0);
    let lacks_result = |entry: &&Seen| !stored.contains_key(&entry.value) && !dead.contains_key(&entry.value);
    let missing: Vec<_> = due.iter().copied().filter(lacks_result).collect();
    if !is_complete {
        return ProgramCheck::not_judged(
            name,
            format!("the lab missed entries of {streams}; delete none during the test"),
        );
    }
    // Probably a wrong name, or a worker that makes a dead letter of everything.
    if stored.is_empty() {
        return ProgramCheck::not_judged(name, nothing_in(&expected.values_in(&streams)));
    }
    let (lost, unfinished): (Vec<&Seen>, Vec<_>) = missing.into_iter().partition(|entry| is_finished(entry.id));
    let (repeated, repeated_cases) =
        repetitions(stored.iter().filter(|(value, _)| inputs.contains_key(value)).map(|(_, it)| it), faults);
    let cases_of = |entries: &[&Seen]| -> Vec<Case> {
        let cases = entries.iter().take(CASES_MAX).map(|entry| {
            let (start_ms, subject) = (entry.at_ms, format!("{} has no result", entry.shown));
            let (period, later) = (Period { start_ms, end_ms: start_ms }, Period { start_ms, end_ms: u64::MAX });
            case(subject, [entry.id], period, later, KILL, faults)
        });
        cases.collect()
    };
    let stream = &expected.input.stream;
    let kinds = [
        (
            lost.len(),
            format!("of {stream} acknowledged without a result in {streams}"),
            "Store the result first and acknowledge afterwards, or do both in one transaction.",
            cases_of(&lost),
        ),
        (
            repeated,
            format!("of {stream} with several results"),
            "An entry can be delivered again. Give its result an idempotency key, or store it only together with the acknowledgement.",
            repeated_cases,
        ),
        (
            unfinished.len(),
            format!("of {stream} never finished"),
            "Read pending entries again after a restart, or give the group a lease. If the program is only slow, raise --grace.",
            cases_of(&unfinished),
        ),
    ];
    let (mut problems, mut advice, mut cases) = (Vec::new(), Vec::new(), Vec::new());
    for (number, problem, remedy, examples) in kinds.into_iter().filter(|(number, ..)| 0 < *number) {
        problems.push(format!("{} {problem}.", count(number, "entry", "entries")));
        advice.push(remedy);
        cases.extend(examples);
    }
    let finding =
        (!problems.is_empty()).then(|| Finding { problem: problems.join(" "), advice: advice.join(" "), cases });
    let mut check = judged(name, due.len(), input, finding);
    let buried =
        due.iter().filter(|entry| !stored.contains_key(&entry.value) && dead.contains_key(&entry.value)).count();
    if 0 < buried {
        check.counted += &format!(", {} of them only among the dead letters", grouped(buried as u64));
    }
    check
}

#[cfg(test)]
mod tests {
    use millstream_client::Entry;
    use millstream_timeline::{FaultKind, Judgement};

    use super::*;

    /// The entry at position n has the id n-0, is read at n seconds, and has a field that differs from all others.
    fn column(orders: &[u32], field: Option<&str>) -> Column {
        let mut column = Column::default();
        for (ms, order) in (1..).zip(orders) {
            let fields = vec![("order".into(), order.to_string().into()), ("sent".into(), ms.to_string().into())];
            let entry = Entry { id: EntryId { ms, seq: 0 }, fields };
            // Two nodes return it.
            (0..2).for_each(|_| column.add(&entry, field, ms * 1_000));
        }
        column
    }

    fn fault(start_ms: u64, description: &str) -> Fault {
        Fault {
            start_ms,
            end_ms: start_ms + 500,
            kind: FaultKind::Other,
            description: description.into(),
            nodes: vec![],
        }
    }

    fn values(field: Option<&str>) -> Values {
        Values { stream: "orders".into(), field: field.map(str::to_owned) }
    }

    #[test]
    fn a_duplicate_names_its_entries_and_the_fault() {
        let faults = [fault(0, "earlier"), fault(1_900, "slow node 1"), fault(2_000, LOST_REPLIES)];
        let check = |field| unique(&values(field), &column(&[1, 2, 2, 3], field), &faults);
        assert_eq!((check(None).result, check(Some("absent")).result), (Judgement::Passed, Judgement::NotJudged));
        let incomplete = Column { missed: 1, ..column(&[1], None) };
        assert_eq!(unique(&values(None), &incomplete, &faults).result, Judgement::NotJudged);
        let Finding { problem, cases, .. } = check(Some("order")).finding.expect("a duplicate");
        assert_eq!(problem, "1 entry was appended to orders more than once.");
        assert_eq!((&*cases[0].subject, &cases[0].entries[..]), ("order=2", &["2-0".to_owned(), "3-0".to_owned()][..]));
        assert_eq!(cases[0].fault.as_deref(), Some(LOST_REPLIES));
    }

    #[test]
    fn each_entry_that_is_due_needs_one_result_or_a_dead_letter() {
        let field = Some("order");
        let check = |invoices: &[u32], missed| {
            let evidence = Evidence {
                input: column(&[1, 2, 3, 4, 5], field),
                results: vec![Column { missed, ..column(invoices, field) }],
                dead_letters: vec![column(&[3], field)],
                is_finished: &|id| id.ms < 4,
                due_ms: 4_000,
            };
            results(
                &Results { input: values(field), streams: vec!["invoices".into()] },
                &evidence,
                &[fault(9_000, KILL)],
            )
        };
        assert_eq!((check(&[1, 2, 4], 0).result, check(&[1, 4], 1).result), (Judgement::Passed, Judgement::NotJudged));
        assert_eq!(check(&[1, 2, 4], 0).counted, "4 entries, 1 of them only among the dead letters");
        assert_eq!(check(&[], 0).result, Judgement::NotJudged);
        let Finding { problem, cases, .. } = check(&[1, 1], 0).finding.expect("three mistakes");
        assert_eq!(
            problem,
            "1 entry of orders acknowledged without a result in invoices. 1 entry of orders with several results. 1 entry of orders \
             never finished."
        );
        assert_eq!((&*cases[0].subject, cases[0].fault.as_deref()), ("order=2 has no result", Some(KILL)));
    }
}
