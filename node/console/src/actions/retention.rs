//! Converts a retention to the controls of its form, and back.

use millstream_streams::{References, Retention};

use super::form::{Control, input};
use crate::failure::{Failure, Result};
use crate::parameters::Parameters;
use crate::position::{self, exact_duration};
use crate::retention::exact_size;

pub(super) fn controls(retention: &Retention) -> Vec<Control> {
    let &Retention { max_length, min_id, max_age_ms, max_bytes, references: _ } = retention;
    const OPTIONS: &[(&str, &str)] = &[
        ("default", "Keep unread and pending entries, even beyond the limits (default)"),
        ("acked", "Keep unread and pending entries, and all entries until there is a group (acked)"),
        ("keep", "Delete them: unread entries are lost, and pending ones stay pending (keep)"),
        ("delete", "Delete them: unread and pending entries are lost (delete)"),
    ];
    // A change that names no references keeps the present ones, so the default is a choice only while it applies.
    let (value, options) = match retention.named_references() {
        None | Some(References::Spare) => ("default", OPTIONS),
        Some(References::Acked) => ("acked", &OPTIONS[1..]),
        Some(References::Keep) => ("keep", &OPTIONS[1..]),
        Some(References::Delete) => ("delete", &OPTIONS[1..]),
    };
    vec![
        input("length", "Maximum length", "A number of entries", max_length.map(|length| length.to_string())),
        input("age", "Maximum age", "A duration such as 7d, by the time in an id", max_age_ms.map(exact_duration)),
        input("size", "Maximum size", "A size such as 1GiB", max_bytes.map(exact_size)),
        input("first", "First id to keep", "An id, or a date in UTC", min_id.map(|id| id.to_string())),
        Control::Choice {
            name: "references",
            label: "Entries that a group has not acknowledged",
            options,
            value: value.to_owned(),
        },
    ]
}

pub(super) fn parse(form: &Parameters, now_ms: u64) -> Result<Retention> {
    let size = |text| {
        millstream_text::size::parse(text)
            .map_err(|_| Failure::invalid("The maximum size must be a size such as 1GiB."))
    };
    let limits = Retention {
        max_length: form.number("length", "The maximum length")?,
        min_id: form.get("first").map(|text| position::first_id(text, now_ms)).transpose()?,
        max_age_ms: form.get("age").map(|text| position::duration_ms(text, "The maximum age")).transpose()?,
        max_bytes: form.get("size").map(size).transpose()?,
        references: References::default(),
    };
    let references = match form.text("references") {
        _ if !limits.has_limit() => None,
        "keep" => Some(References::Keep),
        "delete" => Some(References::Delete),
        "acked" => Some(References::Acked),
        _ => None,
    };
    Ok(limits.naming(references))
}
