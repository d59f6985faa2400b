//! `--no-gaps`: entries that a producer has never stored.

use std::collections::BTreeMap;

use millstream_text::number::grouped;
use millstream_timeline::{Case, Fault, Finding, ProgramCheck};

use super::cases::{CASES_MAX, between, case, cause, count, incomplete, without_entries};
use super::ledger::{Column, Counter, Seen};
use crate::chaos::expectations::Values;
use crate::chaos::killer::KILL;

pub(super) fn name(Values { stream, field }: &Values) -> String {
    format!("--no-gaps {stream} {}", field.as_deref().unwrap_or_default())
}

/// A gap after `due_ms` does not count, because a producer with concurrent appends may have been about to fill it.
pub(super) fn check(values: &Values, column: &Column, due_ms: u64, faults: &[Fault]) -> ProgramCheck {
    if column.entries.is_empty() {
        return without_entries(name(values), values);
    }
    if 0 < column.missed {
        return incomplete(name(values), &values.stream);
    }
    let mut numbered = BTreeMap::<Counter, &Seen>::new();
    for entry in &column.entries {
        let Some(counter) = entry.counter else {
            return ProgramCheck::not_judged(name(values), format!("{} does not end with a number", entry.shown));
        };
        numbered.entry(counter).or_insert(entry);
    }
    let (mut gaps, mut has_neighbours) = (Vec::new(), false);
    for ((low, before), (high, after)) in numbered.iter().zip(numbered.iter().skip(1)) {
        if low.prefix != high.prefix {
            continue;
        }
        let missing = high.number - low.number - 1;
        has_neighbours |= missing == 0;
        if 0 < missing && before.at_ms <= due_ms {
            gaps.push((missing, *before, *after));
        }
    }
    // For example, the values are times, or a few that recur.
    if !has_neighbours || 2 * numbered.len() < column.entries.len() {
        return ProgramCheck::not_judged(name(values), "the values do not come from a counter".to_owned());
    }
    gaps.sort_by_key(|(_, before, _)| before.at_ms);
    let cases = gaps.iter().take(CASES_MAX).map(|(missing, before, after)| {
        let period = between(before.at_ms, after.at_ms);
        let subject = format!("{} missing between {} and {}", grouped(*missing), before.shown, after.shown);
        Case { fault: cause(faults, period, KILL), ..case(subject, [before.id, after.id], period) }
    });
    let cases: Vec<_> = cases.collect();
    let is_restart = |case: &Case| case.fault.as_ref().is_some_and(|it| it.starts_with(KILL));
    let advice = if cases.iter().all(is_restart) {
        "After a restart, the producer must repeat the entries that were not acknowledged. Advance its counter only after the append."
    } else {
        "An append that has failed may not have been stored. Repeat it with the same number and idempotency key until it succeeds."
    };
    let missing = gaps.iter().fold(0, |sum: u64, (missing, ..)| sum.saturating_add(*missing));
    let finding = (0 < missing).then(|| Finding {
        problem: format!("{} never stored in {}.", count(missing as usize, "entry was", "entries were"), values.stream),
        advice: advice.to_owned(),
        cases,
    });
    ProgramCheck::judged(name(values), count(column.entries.len(), "entry", "entries"), finding)
}

#[cfg(test)]
mod tests {
    use millstream_timeline::Judgement;

    use super::super::testing::{column, fault, values};
    use super::*;
    use crate::fault::LOST_REQUESTS;

    fn judge(orders: &[&str], due_ms: u64) -> ProgramCheck {
        let faults = [fault(0, KILL), fault(2_200, LOST_REQUESTS)];
        check(&values(Some("order")), &column(orders, Some("order")), due_ms, &faults)
    }

    #[test]
    fn a_gap_names_its_neighbours_and_the_fault_between_them() {
        let Finding { problem, cases, advice } = judge(&["8", "9", "12", "13"], 9_000).finding.expect("a gap");
        assert_eq!(problem, "2 entries were never stored in orders.");
        assert_eq!(cases[0].subject, "2 missing between order=9 and order=12");
        assert_eq!(cases[0].fault.as_deref(), Some(LOST_REQUESTS));
        assert!(advice.starts_with("An append that has failed"));
    }

    #[test]
    fn each_prefix_has_its_own_counter_in_any_order() {
        assert_eq!(judge(&["a-02", "b-7", "a-01", "b-8", "a-02", "a-03"], 9_000).result, Judgement::Passed);
        assert_eq!(judge(&["a-1", "a-2", "b-3", "a-4"], 9_000).result, Judgement::Failed);
    }

    #[test]
    fn a_gap_at_the_end_may_still_be_filled() {
        assert_eq!(judge(&["1", "2", "4"], 1_500).result, Judgement::Passed);
    }

    #[test]
    fn values_that_are_no_counter_are_not_judged() {
        for orders in [
            &["1", "2", "three"][..],
            &["1000", "1107", "1213"],
            &["a0", "a1", "a0", "a1", "a0"],
            &["1", "2", "99999999999999999999"],
            &[],
        ] {
            assert_eq!(judge(orders, 9_000).result, Judgement::NotJudged, "{orders:?}");
        }
        let trimmed = Column { missed: 1, ..column(&[1, 2, 4], Some("order")) };
        assert_eq!(check(&values(Some("order")), &trimmed, 9_000, &[]).result, Judgement::NotJudged);
    }
}
