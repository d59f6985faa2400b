//! `--in-order`: results that have overtaken an earlier entry of their key.

use std::collections::{BTreeMap, BTreeSet};

use millstream_timeline::{Case, Fault, Finding, ProgramCheck};

use super::cases::{CASES_MAX, between, case, cause, count, incomplete, unless_missed, without_entries};
use super::ledger::{Column, Seen, by_value};
use super::results::Evidence;
use crate::chaos::expectations::Values;
use crate::chaos::killer::KILL;

pub(super) fn name(Values { stream, field }: &Values) -> String {
    format!("--in-order {stream} {}", field.as_deref().unwrap_or_default())
}

/// An entry of the input, and its result.
#[derive(Clone, Copy)]
struct Processed<'a> {
    input: &'a Seen,
    result: &'a Seen,
}

/// `keys` has the key of each entry of the input. Each stream of results is examined alone, because only it has an order.
pub(super) fn check(values: &Values, keys: &Column, evidence: &Evidence, faults: &[Fault]) -> ProgramCheck {
    if keys.entries.is_empty() {
        return without_entries(name(values), values);
    }
    if !evidence.has_all_results() {
        return incomplete(name(values), "the results");
    }
    let key_by_id: BTreeMap<_, _> = keys.entries.iter().map(|key| (key.id, key)).collect();
    let inputs = by_value(&evidence.input.entries);
    // A dead letter frees its key, so its result comes late after a redrive.
    let dead = evidence.dead_values();
    let (mut compared, mut late, mut cases) = (0, 0, Vec::new());
    for results in &evidence.results {
        let mut newest_by_key = BTreeMap::<u64, Processed<'_>>::new();
        // `--exactly-once` reports a second result.
        let mut finished = BTreeSet::new();
        for result in &results.entries {
            if dead.contains(&result.value) || !finished.insert(result.value) {
                continue;
            }
            let Some(input) = inputs.get(&result.value).map(|copies| copies[0]) else { continue };
            let Some(key) = key_by_id.get(&input.id) else { continue };
            let Some(newest) = newest_by_key.get_mut(&key.value) else {
                newest_by_key.insert(key.value, Processed { input, result });
                continue;
            };
            compared += 1;
            if newest.input.id < input.id {
                *newest = Processed { input, result };
                continue;
            }
            late += 1;
            if cases.len() < CASES_MAX {
                let subject = format!("{}: {} came after {}", key.shown, input.shown, newest.input.shown);
                let fault = cause(faults, between(input.at_ms, newest.result.at_ms), KILL);
                let period = between(newest.result.at_ms, result.at_ms);
                cases.push(Case { fault, ..case(subject, [input.id, newest.input.id], period) });
            }
        }
    }
    if compared == 0 {
        return ProgramCheck::not_judged(name(values), "no key has several results".to_owned());
    }
    if 0 < late && !evidence.has_all_dead_letters() {
        let reason = "a result came late, but it may belong to a dead letter that was redriven";
        return ProgramCheck::not_judged(name(values), reason.to_owned());
    }
    let finding = (0 < late).then(|| Finding {
        problem: format!(
            "{} of {} processed after a later entry of the same key.",
            count(late, "entry", "entries"),
            values.stream
        ),
        advice: "Give the group an ordering key (ORDERBY), and store a result only if its acknowledgement succeeds. A single worker \
                 can instead finish its pending entries before it reads new ones."
            .to_owned(),
        cases,
    });
    let counted = count(compared, "result", "results");
    unless_missed(ProgramCheck::judged(name(values), counted, finding), &values.stream, keys)
}

#[cfg(test)]
mod tests {
    use millstream_timeline::Judgement;

    use super::super::testing::{column, fault, values};
    use super::*;

    /// The orders 1 to 5 have the keys a, b, a, b and a.
    fn judge(invoices: &[u32], dead: &[u32]) -> ProgramCheck {
        let field = Some("order");
        let evidence = Evidence {
            input: column(&[1, 2, 3, 4, 5], field),
            results: vec![column(invoices, field)],
            dead_letters: vec![column(dead, field)],
            ..Evidence::default()
        };
        let faults = [fault(3_200, "freeze node 1"), fault(9_000, KILL)];
        check(&values(field), &column(&["a", "b", "a", "b", "a"], field), &evidence, &faults)
    }

    #[test]
    fn only_entries_of_one_key_must_keep_their_order() {
        assert_eq!(judge(&[2, 4, 1, 3, 5], &[]).result, Judgement::Passed);
        let Finding { problem, cases, .. } = judge(&[1, 2, 4, 5, 3], &[]).finding.expect("a late order");
        assert_eq!(problem, "1 entry of orders processed after a later entry of the same key.");
        assert_eq!(cases[0].subject, "order=a: order=3 came after order=5");
        assert_eq!(cases[0].fault.as_deref(), Some("freeze node 1"));
    }

    #[test]
    fn a_redrive_and_a_repetition_break_no_order() {
        assert_eq!(judge(&[1, 5, 3], &[3]).result, Judgement::Passed);
        assert_eq!(judge(&[1, 3, 1], &[]).result, Judgement::Passed);
    }

    #[test]
    fn keys_with_one_result_each_show_nothing() {
        assert_eq!(judge(&[1, 2], &[]).result, Judgement::NotJudged);
    }
}
