//! SCAN, KEYS, RANDOMKEY and PUBSUB CHANNELS name only what their user may access.
//!
//! The state machine does not interpret the rules of users, so the node removes the other names from its answer. A cursor reveals no
//! name. If RANDOMKEY has hit a hidden key, it [continues](super::complete) with steps of a scan, each of which is short.

use crate::commands::values::{ChannelRead, KeyRead, Scan, ValueRead};
use crate::commands::{Answer, Command, Outcome, Query, ReadValues, Reply};
use crate::limits::{CURSOR_BITS, DATABASES};
use crate::queries::FIRST_VALUE_CURSOR;
use crate::types::datum::Datum;

/// The keys that one step of RANDOMKEY examines.
const STEP_KEYS: u32 = 1_000;

/// The names that a user may learn.
pub trait Visible {
    fn may_read(&self, key: &[u8]) -> bool;
    fn may_use_channel(&self, channel: &[u8]) -> bool;
}

fn read_of(command: &Command) -> Option<&ReadValues> {
    if let Command::Query(Query::Values(read)) = command { Some(read) } else { None }
}

/// Returns true if the answer to a command has names that the request has not.
#[inline]
pub fn lists_names(command: &Command) -> bool {
    match read_of(command).map(|read| &read.operation) {
        // The other databases have the scripts.
        Some(ValueRead::Key(KeyRead::Scan { db, .. } | KeyRead::Random(db))) => *db < DATABASES,
        Some(ValueRead::Channel(ChannelRead::Names(..))) => true,
        _ => false,
    }
}

#[inline]
pub fn is_random_key(command: &Command) -> bool {
    read_of(command).is_some_and(|read| matches!(read.operation, ValueRead::Key(KeyRead::Random(_))))
}

/// Removes the names that a user may not learn from the outcome of a command.
#[inline]
pub fn hide_names(command: &Command, outcome: &mut Outcome, user: &dyn Visible) {
    let (true, Some(read), Ok(Reply::Answer(Answer::Values(result)))) =
        (lists_names(command), read_of(command), outcome)
    else {
        return;
    };
    let keep = |names: &mut Vec<Datum>, is_visible: &dyn Fn(&[u8]) -> bool| {
        names.retain(|name| matches!(name, Datum::Bytes(name) if is_visible(name)));
    };
    match (&read.operation, &mut *result) {
        (ValueRead::Channel(_), Datum::Array(names)) => keep(names, &|name| user.may_use_channel(name)),
        (_, Datum::Array(step)) => {
            if let [_, Datum::Array(names)] = &mut step[..] {
                keep(names, &|name| user.may_read(name));
            }
        }
        (_, Datum::Bytes(name)) if !user.may_read(name) => *result = Datum::Null,
        _ => {}
    }
}

/// How RANDOMKEY continues.
#[allow(clippy::large_enum_variant, reason = "it is returned, and never stored")]
pub(super) enum Search {
    Step(Command),
    Done(Datum),
}

/// Continues the command `random` after `last`, which is that command or a step of its search, has had this result. The search begins
/// with the streams or at a random value, and passes once over all keys.
pub(super) fn search(random: &Command, last: &Command, result: &Datum) -> Option<Search> {
    let (random, last) = (read_of(random)?, read_of(last)?);
    let ValueRead::Key(KeyRead::Random(db)) = random.operation else { return None };
    let seed = random.seed.unwrap_or_default();
    let start = if seed.is_multiple_of(2) { 0 } else { FIRST_VALUE_CURSOR + (seed >> (64 - CURSOR_BITS)) };
    let cursor = match (&last.operation, result) {
        (ValueRead::Key(KeyRead::Random(_)), Datum::Null) => start,
        (ValueRead::Key(KeyRead::Scan { scan, .. }), Datum::Array(step)) => {
            let [Datum::Bytes(next), Datum::Array(names)] = &step[..] else { return None };
            if let Some(position) = (seed / 2).checked_rem(names.len() as u64) {
                return names.get(position as usize).cloned().map(Search::Done);
            }
            let next: u64 = str::from_utf8(next).ok()?.parse().ok()?;
            let has_wrapped = scan.cursor < start;
            if next == 0 && (has_wrapped || start == 0) || has_wrapped && start <= next {
                return None;
            }
            next
        }
        _ => return None,
    };
    let operation = KeyRead::Scan { db, scan: Scan { cursor, count: STEP_KEYS, pattern: None }, kinds: None }.into();
    Some(Search::Step(Query::Values(ReadValues { operation, seed: None, ..random.clone() }).into()))
}
