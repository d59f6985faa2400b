//! The cases that a finding lists, each with a fault that can have caused it.

use millstream_client::EntryId;
use millstream_text::number::grouped;
use millstream_timeline::{Case, Fault, Period, ProgramCheck};

use super::ledger::Column;
use crate::chaos::expectations::Values;

/// The cases of one kind that a finding lists.
pub(super) const CASES_MAX: usize = 10;
/// The lab notices an entry up to this long after its append.
pub(super) const NOTICE_MS: u64 = 300;

/// A case without a fault.
pub(super) fn case(subject: String, ids: impl IntoIterator<Item = EntryId>, period: Period) -> Case {
    Case { subject, entries: ids.into_iter().map(|id| id.to_string()).collect(), period, fault: None }
}

/// The description of the first fault in the period in which a mistake has happened. One that begins with `likely` is preferred.
pub(super) fn cause(faults: &[Fault], period: Period, likely: &str) -> Option<String> {
    let is_near =
        |fault: &&Fault| fault.start_ms <= period.end_ms && period.start_ms <= fault.end_ms.saturating_add(NOTICE_MS);
    let fault = faults.iter().filter(is_near).min_by_key(|fault| !fault.description.starts_with(likely));
    fault.map(|fault| fault.description.clone())
}

/// The period between two times, which may be in either order.
pub(super) fn between(first_ms: u64, second_ms: u64) -> Period {
    Period { start_ms: first_ms.min(second_ms), end_ms: first_ms.max(second_ms) }
}

/// For example "2 entries".
pub(super) fn count(number: usize, one: &str, many: &str) -> String {
    format!("{} {}", grouped(number as u64), if number == 1 { one } else { many })
}

/// The result of a check that had no entry to examine.
pub(super) fn without_entries(name: String, Values { stream, field }: &Values) -> ProgramCheck {
    let field = field.as_ref().map(|field| format!(" with the field {field}")).unwrap_or_default();
    ProgramCheck::not_judged(name, format!("the lab saw no entry{field} in {stream}"))
}

/// The result of a check that needs entries which the lab has missed.
pub(super) fn incomplete(name: String, streams: &str) -> ProgramCheck {
    ProgramCheck::not_judged(name, format!("the lab missed entries of {streams}; delete none during the test"))
}

/// A check cannot pass if the lab has missed entries of the stream, because they may show the mistake.
pub(super) fn unless_missed(check: ProgramCheck, stream: &str, column: &Column) -> ProgramCheck {
    if check.finding.is_none() && 0 < column.missed { incomplete(check.name, stream) } else { check }
}
