//! Converts the compaction of a stream to the controls of its form, and back.

use millstream_streams::limits::TOMBSTONE_MS_DEFAULT;
use millstream_streams::{Compaction, Tombstone};

use super::form::{Control, input};
use crate::failure::{Failure, Result};
use crate::parameters::Parameters;
use crate::position::{self, exact_duration};

pub(super) fn controls(compaction: Option<&Compaction>) -> Vec<Control> {
    let tombstone = compaction.and_then(|compaction| compaction.tombstone.as_ref());
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    vec![
        input("keep", "Entries of each key", "Such as 1. Empty: all", compaction.map(|it| it.keep.to_string())),
        input("field", "Field of a tombstone", "Such as deleted", tombstone.map(|it| text(&it.field))),
        input("value", "Value of a tombstone", "Such as true", tombstone.map(|it| text(&it.value))),
        input(
            "lifetime",
            "Lifetime of a tombstone",
            "A duration. Empty: 1d",
            tombstone.map(|it| exact_duration(it.lifetime_ms)),
        ),
    ]
}

pub(super) fn parse(form: &Parameters) -> Result<Option<Compaction>> {
    let Some(keep) = form.number("keep", "The entries of each key")? else { return Ok(None) };
    let lifetime_ms = form.get("lifetime").map(|text| position::duration_ms(text, "The lifetime")).transpose()?;
    let tombstone = match (form.get("field"), form.get("value")) {
        (Some(field), Some(value)) => {
            let lifetime_ms = lifetime_ms.unwrap_or(TOMBSTONE_MS_DEFAULT);
            Some(Tombstone { field: field.into(), value: value.into(), lifetime_ms })
        }
        (None, None) if lifetime_ms.is_none() => None,
        _ => return Err(Failure::invalid("A tombstone needs both a field and a value.")),
    };
    Ok(Some(Compaction { keep, tombstone }))
}
