//! The reason of a failure, which may be a traceback of many lines.

use millstream_node_admin::Explanation;

use super::{reason_ids, text};

const SUMMARY_BYTES: usize = 200;
/// Any client can append an entry that looks like a dead letter, so a reason can be longer than the server's limit.
const LINES_BYTES: usize = 4 << 10;

/// A reason as a page shows it.
pub(super) struct Reason {
    pub(super) summary: String,
    /// The whole text, if the summary is only a part of it.
    pub(super) lines: Option<String>,
}

impl Reason {
    pub(super) fn of(reason: &[u8]) -> Self {
        let line = main_line(reason);
        let is_complete = line == reason.trim_ascii() && line.len() <= SUMMARY_BYTES;
        let lines = (!is_complete).then(|| text::lines(reason, LINES_BYTES));
        Self { summary: text::line(line, SUMMARY_BYTES), lines }
    }
}

/// The line that names the error. Python prints it last, and other languages first.
fn main_line(reason: &[u8]) -> &[u8] {
    let reason = reason.trim_ascii();
    let mut lines = reason.split(|byte| *byte == b'\n');
    let line = if reason.starts_with(b"Traceback") { lines.next_back() } else { lines.next() };
    line.unwrap_or_default().trim_ascii()
}

/// The text by which dead letters are grouped: the summary with `#` in the place of ids. It is never empty.
pub(super) fn kind(reason: &[u8]) -> String {
    let kind = reason_ids::replace(main_line(reason));
    if kind.is_empty() { "(no reason)".to_owned() } else { text::line(&kind, SUMMARY_BYTES) }
}

/// Shortens a reason of several lines where an explanation quotes it, and returns those lines.
pub(super) fn take_lines(explanation: &mut Explanation) -> Option<String> {
    let reason = explanation.reason.take().filter(|reason| reason.trim_ascii().contains('\n'))?;
    let quoted = format!("{reason:?}");
    let summary = format!("{:?}", String::from_utf8_lossy(main_line(reason.as_bytes())));
    for sentence in &mut explanation.sentences {
        *sentence = sentence.replace(&quoted, &summary);
    }
    Some(text::lines(reason.as_bytes(), LINES_BYTES))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PYTHON: &str = "Traceback (most recent call last):\n  File \"pay.py\", line 7\nKeyError: 'customer'\n";

    #[test]
    fn a_traceback_is_summarized_by_its_error_and_keeps_its_lines() {
        let python = Reason::of(PYTHON.as_bytes());
        assert_eq!((python.summary.as_str(), python.lines.as_deref()), ("KeyError: 'customer'", Some(PYTHON)));
        assert_eq!(Reason::of(b"Error: boom\r\n    at pay (pay.js:7)").summary, "Error: boom");
        assert_eq!(Reason::of(b"declined\n").lines, None);
    }

    #[test]
    fn reasons_that_differ_only_in_long_numbers_are_of_one_kind() {
        assert_eq!(kind(b"order 41007 got HTTP 503"), "order # got HTTP 503");
        assert_eq!(kind(PYTHON.as_bytes()), "KeyError: 'customer'");
        assert_eq!([kind(b" \n"), kind(b"a\x1b\xff")], ["(no reason)", "a\\u{1b}\\xff"]);
    }
}
