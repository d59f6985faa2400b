//! What a checker reports about a violation.

use crate::history::Call;

/// The start of a content identifies the entry. The clients pad it with "x".
const CONTENT_BYTES_SHOWN: usize = 48;

/// A [`Violation`](super::Violation) without the name of its check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Finding {
    pub problem: String,
    pub at_ms: Option<u64>,
    pub calls: Vec<u64>,
}

impl Finding {
    /// A violation by the response to `call`.
    pub(super) fn at(call: &Call, problem: String) -> Self {
        let at_ms = call.response.as_ref().map_or(call.made_ms, |response| response.ms);
        Self { problem, at_ms: Some(at_ms), calls: vec![call.made] }
    }

    /// A violation by the response to `call`, or by the final state if there is no call.
    pub(super) fn at_or_final(call: Option<&Call>, problem: String) -> Self {
        match call {
            Some(call) => Self::at(call, problem),
            None => problem.into(),
        }
    }

    /// Adds other calls that are involved.
    pub(super) fn with<'a>(mut self, calls: impl IntoIterator<Item = &'a Call>) -> Self {
        self.calls.extend(calls.into_iter().map(|call| call.made));
        self.calls.sort_unstable();
        self.calls.dedup();
        self
    }
}

impl From<String> for Finding {
    fn from(problem: String) -> Self {
        Self { problem, at_ms: None, calls: Vec::new() }
    }
}

/// The first violation in time, for checkers that go through the history in another order.
pub(super) fn earliest(results: impl Iterator<Item = Result<(), Finding>>) -> Result<(), Finding> {
    results.filter_map(Result::err).min_by_key(|finding| finding.at_ms.unwrap_or(u64::MAX)).map_or(Ok(()), Err)
}

/// The content of an entry for a message: quoted, escaped and shortened.
pub fn short_content(content: &[u8]) -> String {
    let padding = content.iter().rev().take_while(|byte| **byte == b'x').count();
    let shown = &content[..(content.len() - padding).min(CONTENT_BYTES_SHOWN)];
    format!("\"{}{}\"", shown.escape_ascii(), if shown == content { "" } else { "…" })
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::super::{Check, Evidence, check};
    use super::*;
    use crate::history::Fresh;

    fn found(property: Check, evidence: &Evidence) -> (Option<u64>, Vec<u64>) {
        let violation = check(evidence).into_iter().find(|it| it.property == property).expect("a violation");
        (violation.at_ms, violation.calls)
    }

    #[test]
    fn violations_have_their_time_and_calls() {
        let sent = || append("p", 1, "a", 2, appended(1));
        let got = |made| read("c", made, made + 1, &[(1, "a")]);
        let stored = |calls| evidence(calls, stream(&["a"]));
        assert_eq!(found(Check::AcknowledgedAppendsStay, &only(vec![sent()])), (Some(2), vec![1]));
        assert_eq!(found(Check::NothingIsInvented, &only(vec![got(3)])), (Some(4), vec![3]));
        assert_eq!(found(Check::DeliveriesAreComplete, &stored(vec![sent(), got(3)])), (None, vec![1, 3]));
        let refused = stored(vec![append("p", 1, "a", 2, nothing("NO_LEADER")), got(3)]);
        assert_eq!(found(Check::ErrorsTellTheTruth, &refused), (Some(4), vec![1, 3]));
        let stale = stored(vec![sent(), range("r", 3, 4, Fresh::Linearizable, &[])]);
        assert_eq!(found(Check::ReadsFollowTheOrder, &stale), (Some(4), vec![1, 3]));
        let twice = stored(vec![sent(), got(3), ack("c", 5, 6, &[1], 1), got(7)]);
        assert_eq!(found(Check::NewEntriesAreDeliveredOnce, &twice), (Some(8), vec![3, 7]));
        assert_eq!(found(Check::AcknowledgedEntriesRest, &twice), (Some(8), vec![5, 7]));
    }

    #[test]
    fn the_earlier_violation_is_reported_even_if_its_entry_is_newer() {
        let calls = vec![ack("c", 1, 2, &[1, 2], 2), claim("c", 3, 4, &[(2, "b")]), claim("c", 5, 6, &[(1, "a")])];
        assert_eq!(found(Check::AcknowledgedEntriesRest, &only(calls)), (Some(4), vec![1, 3]));
    }

    #[test]
    fn contents_are_escaped_and_lose_their_padding() {
        assert_eq!(short_content(b"a\n"), r#""a\n""#);
        assert_eq!(short_content(format!("{:x<900}", "p1/7").as_bytes()), "\"p1/7…\"");
    }
}
