//! `--unique`: entries that a producer has stored twice.

use millstream_timeline::{Case, Fault, Finding, ProgramCheck};

use super::cases::{CASES_MAX, between, case, cause, count, unless_missed, without_entries};
use super::ledger::{Column, Seen, by_value};
use crate::chaos::expectations::Values;
use crate::chaos::killer::KILL;
use crate::fault::LOST_REPLIES;

const IDS_MAX: usize = 4;

pub(super) fn name(Values { stream, field }: &Values) -> String {
    field.as_ref().map_or_else(|| format!("--unique {stream}"), |field| format!("--unique-field {stream} {field}"))
}

/// The number of values that several entries have, and the first cases.
pub(super) fn repetitions<'a>(values: impl Iterator<Item = &'a Vec<&'a Seen>>, faults: &[Fault]) -> (usize, Vec<Case>) {
    let mut repeated: Vec<_> = values.filter(|entries| 1 < entries.len()).collect();
    repeated.sort_by_key(|entries| entries[0].at_ms);
    let cases = repeated.iter().take(CASES_MAX).map(|entries| {
        let period = between(entries[0].at_ms, entries[1].at_ms);
        // A reply can be lost only while the first entry is stored. A restart can repeat it at any later time.
        let at_first = cause(faults, between(period.start_ms, period.start_ms), LOST_REPLIES);
        let restart = cause(faults, period, KILL).filter(|fault| fault.starts_with(KILL));
        let ids = entries.iter().take(IDS_MAX).map(|entry| entry.id);
        Case { fault: at_first.or(restart), ..case(entries[0].shown.clone(), ids, period) }
    });
    (repeated.len(), cases.collect())
}

pub(super) fn check(values: &Values, column: &Column, faults: &[Fault]) -> ProgramCheck {
    if column.entries.is_empty() {
        return without_entries(name(values), values);
    }
    let (repeated, cases) = repetitions(by_value(&column.entries).values(), faults);
    let follows_restart = |case: &Case| case.fault.as_ref().is_some_and(|fault| fault.starts_with(KILL));
    let advice = if cases.iter().all(follows_restart) {
        "After a restart, the producer must continue after its last stored entry, or repeat entries with their idempotency keys."
    } else {
        "An append whose reply is lost may have been stored. Repeat it with the same idempotency key: XADD with IDMP, or a key of \
         our libraries. By default, a stream remembers only the last 100 keys of IDMP; XCFGSET raises that."
    };
    let finding = (0 < repeated).then(|| Finding {
        problem: format!(
            "{} appended to {} more than once.",
            count(repeated, "entry was", "entries were"),
            values.stream
        ),
        advice: advice.to_owned(),
        cases,
    });
    let check = ProgramCheck::judged(name(values), count(column.entries.len(), "entry", "entries"), finding);
    unless_missed(check, &values.stream, column)
}

#[cfg(test)]
mod tests {
    use millstream_timeline::Judgement;

    use super::super::testing::{column, fault, values};
    use super::*;

    #[test]
    fn a_duplicate_names_its_entries_and_the_fault() {
        let faults = [fault(0, "earlier"), fault(1_900, "slow node 1"), fault(2_000, LOST_REPLIES)];
        let judge = |field| check(&values(field), &column(&[1, 2, 2, 3], field), &faults);
        assert_eq!((judge(None).result, judge(Some("absent")).result), (Judgement::Passed, Judgement::NotJudged));
        let incomplete = Column { missed: 1, ..column(&[1], None) };
        assert_eq!(check(&values(None), &incomplete, &faults).result, Judgement::NotJudged);
        let Finding { problem, cases, advice } = judge(Some("order")).finding.expect("a duplicate");
        assert_eq!(problem, "1 entry was appended to orders more than once.");
        assert_eq!((&*cases[0].subject, &cases[0].entries[..]), ("order=2", &["2-0".to_owned(), "3-0".to_owned()][..]));
        assert_eq!(cases[0].fault.as_deref(), Some(LOST_REPLIES));
        assert!(advice.starts_with("An append whose reply is lost"));
    }

    #[test]
    fn a_producer_that_begins_again_is_told_about_restarts() {
        let (field, faults) = (Some("order"), [fault(2_000, LOST_REPLIES), fault(3_200, KILL)]);
        let finding = check(&values(field), &column(&[1, 2, 3, 1], field), &faults).finding.expect("a duplicate");
        assert_eq!(finding.cases[0].fault.as_deref(), Some(KILL));
        assert!(finding.advice.starts_with("After a restart"));
    }
}
