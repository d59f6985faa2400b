//! Converts the compaction of a stream to the controls of its form, and back.

use millstream_streams::limits::TOMBSTONE_MS_DEFAULT;
use millstream_streams::{Compaction, Tombstone};

use super::form::{Control, number_input, text_input};
use crate::failure::Result;
use crate::input::{Input, Kind};
use crate::parameters::Parameters;

const KEEP: Input =
    Input::new("keep", "Entries of each key", Kind::Count).called("the number of entries of each key").sets("keep");
const FIELD: Input = Input::new("field", "Field of a tombstone", Kind::Field).sets("tombstone.field");
const VALUE: Input = Input::new("value", "Value of a tombstone", Kind::Text).sets("tombstone.value");
const LIFETIME: Input = Input::new("lifetime", "Lifetime of a tombstone", Kind::Duration).sets("tombstone.lifetime_ms");

pub(super) fn controls(compaction: Option<&Compaction>) -> Vec<Control> {
    // These patterns name every field, so a new setting does not compile until the form keeps it.
    let (keep, tombstone) = compaction.map(|Compaction { keep, tombstone }| (*keep, tombstone.as_ref())).unzip();
    let (field, value, lifetime_ms) = match tombstone.flatten() {
        Some(Tombstone { field, value, lifetime_ms }) => (Some(&field[..]), Some(&value[..]), Some(*lifetime_ms)),
        None => (None, None, None),
    };
    vec![
        number_input(KEEP, "Such as 1. Empty: all", keep),
        text_input(FIELD, "Such as deleted", field),
        text_input(VALUE, "Such as true", value),
        number_input(LIFETIME, "A duration. Empty: 1d", lifetime_ms),
    ]
}

pub(super) fn parse(form: &Parameters) -> Result<Option<Compaction>> {
    match (KEEP.number(form)?, tombstone(form)?) {
        (Some(keep), tombstone) => Ok(Some(Compaction { keep, tombstone })),
        (None, None) => Ok(None),
        (None, Some(_)) => Err(KEEP.invalid("must be 1 with tombstones. To turn compaction off, empty all fields")),
    }
}

fn tombstone(form: &Parameters) -> Result<Option<Tombstone>> {
    const INCOMPLETE: &str = "a tombstone needs both a field and a value";
    match (FIELD.bytes(form)?, VALUE.bytes(form)?, LIFETIME.number(form)?) {
        (Some(field), Some(value), lifetime_ms) => Ok(Some(Tombstone {
            field: field.as_slice().into(),
            value: value.as_slice().into(),
            lifetime_ms: lifetime_ms.unwrap_or(TOMBSTONE_MS_DEFAULT),
        })),
        (None, None, None) => Ok(None),
        (None, ..) => Err(FIELD.invalid(INCOMPLETE)),
        (Some(_), None, _) => Err(VALUE.invalid(INCOMPLETE)),
    }
}
