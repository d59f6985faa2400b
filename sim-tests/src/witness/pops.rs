//! Compares blocking pops with the log, where the tag of a call identifies its commands.

use std::collections::BTreeMap;

use millstream_streams::{Command, Datum, Reply, ValuesWritten};
use millstream_streams_model::Done;

use super::finding::{Finding, Place};
use super::replay::Commands;
use crate::history::values::{ValueAction, ValueCall, ValueOutcome};

/// Checks that each call has taken at most one element, and has returned it unless its outcome is unknown.
pub(super) fn check(calls: &[ValueCall], commands: &Commands) -> Result<(), Finding> {
    let mut taken = BTreeMap::new();
    for (index, replayed) in commands.iter().filter(|(_, replayed)| replayed.done == Done::Now) {
        if let (Command::WriteValues(write), Ok(Reply::ValuesWritten(ValuesWritten(Datum::Array(popped))))) =
            (&replayed.command, &replayed.outcome)
            && let (true, [_, tag], [_, Datum::Bytes(element), ..]) = (write.waits, &write.keys[..], &popped[..])
            && let Ok(element) = String::from_utf8_lossy(element).parse::<i64>()
            && let Some(other) = taken.insert(tag.as_bytes(), element)
        {
            return Err(Place::Entry(*index).finding(format!(
                "entry {index}: the call with {tag:?} takes {element}, but has taken {other} already"
            )));
        }
    }
    for call in calls.iter().filter(|call| call.outcome != ValueOutcome::Unknown) {
        let ValueAction::Pop { tag, .. } = &call.action else { continue };
        let element = taken.get(tag.as_bytes());
        if call.returned().and_then(<[i64]>::first) != element {
            return Err(Place::Time(call.made.ms).finding(format!("in the log, {element:?} was taken by {call:?}")));
        }
    }
    Ok(())
}
