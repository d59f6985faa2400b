//! Converts a retention to the controls of its form, and back.

use millstream_streams::{References, Retention};

use super::form::{Control, input};
use crate::failure::{Failure, Result};
use crate::parameters::Parameters;
use crate::position::{self, exact_duration};
use crate::retention::exact_size;

pub(super) fn controls(retention: &Retention) -> Vec<Control> {
    let &Retention { max_length, min_id, max_age_ms, max_bytes, references } = retention;
    let options = &[
        ("acked", "Keep unread and pending entries, even beyond the limits (acked)"),
        ("keep", "Delete them: unread entries are lost, and pending ones stay pending (keep)"),
        ("delete", "Delete them: unread and pending entries are lost (delete)"),
    ];
    let value = match references {
        // A first retention loses no work unless the user chooses that.
        _ if *retention == Retention::default() => "acked",
        References::Acked => "acked",
        References::Keep => "keep",
        References::Delete => "delete",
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
        _ if limits == Retention::default() => limits.references,
        "keep" => References::Keep,
        "delete" => References::Delete,
        _ => References::Acked,
    };
    Ok(Retention { references, ..limits })
}
