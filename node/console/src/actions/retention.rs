//! Converts a retention to the controls of its form, and back.

use millstream_streams::{Capacity, References, Retention};

use super::form::{Control, number_input};
use crate::failure::Result;
use crate::input::{Input, Kind};
use crate::parameters::Parameters;

const LENGTH: Input = Input::new("length", "Maximum length", Kind::Count);
const AGE: Input = Input::new("age", "Maximum age", Kind::Duration).sets("retention.max_age_ms");
const SIZE: Input = Input::new("size", "Maximum size", Kind::Size);
const FIRST: Input = Input::new("first", "First id to keep", Kind::Text);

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
        number_input(LENGTH, "A number of entries", max_length),
        number_input(AGE, "A duration such as 7d, by the time in an id", max_age_ms),
        number_input(SIZE, "A size such as 1GiB", max_bytes),
        Control::Text {
            input: FIRST,
            hint: "An id, or a date in UTC",
            value: min_id.map(|id| id.to_string()).unwrap_or_default(),
        },
        Control::Choice {
            name: "references",
            label: "Entries that a group has not acknowledged",
            options,
            value: value.to_owned(),
        },
    ]
}

pub(super) fn parse(form: &Parameters, capacity: Capacity, now_ms: u64) -> Result<Retention> {
    let limits = Retention {
        max_length: below_capacity(LENGTH, form, capacity.max_length)?,
        max_age_ms: AGE.number(form)?,
        max_bytes: below_capacity(SIZE, form, capacity.max_bytes)?,
        min_id: FIRST.place(form, now_ms)?,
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

/// The command refuses this too, but blames the capacity, which this form cannot change.
fn below_capacity(input: Input, form: &Parameters, capacity: Option<u64>) -> Result<Option<u64>> {
    let limit = input.number(form)?;
    if let Some((limit, capacity)) = limit.zip(capacity)
        && capacity <= limit
    {
        let capacity = input.amount(capacity);
        return Err(input.invalid(&format!("must be below the capacity of {capacity}, or the stream stays full")));
    }
    Ok(limit)
}
