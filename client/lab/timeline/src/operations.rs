//! The calls that are involved in a violation, in words.

use millstream_workload::checks::short_content;
use millstream_workload::history::{Action, After, Call, Entry, Outcome, Placed};

use crate::words::clip;
use crate::{Failure, Timeline};

/// A search can blame all calls on a stream.
const CALLS_MAX: usize = 20;
const CHARS_MAX: usize = 300;

impl Timeline {
    /// The first calls of a failure.
    pub(crate) fn involved(&self, failure: &Failure) -> Vec<&Call> {
        self.calls.iter().filter(|call| failure.calls.contains(&call.made)).take(CALLS_MAX).collect()
    }
}

pub(crate) fn request(call: &Call) -> String {
    let text = match &call.action {
        Action::Append(_) | Action::Batch { .. } => {
            format!(
                "append {}",
                list(call.action.puts(), |put| format!("{} to {}", short_content(&put.content), put.stream))
            )
        }
        Action::Range { stream, reverse, beyond, count, .. } => {
            let start = match (reverse, beyond) {
                (false, None) => "from the start".to_owned(),
                (true, None) => "from the end".to_owned(),
                (false, Some(id)) => format!("after {id}"),
                (true, Some(id)) => format!("before {id}"),
            };
            format!("read up to {count} of {stream} {start}")
        }
        Action::Read { stream, after: After::Id(id), count, .. } => {
            format!("read up to {count} of {stream} after {id}")
        }
        Action::Read { stream, .. } => format!("wait for new entries of {stream}"),
        Action::Delete { stream, ids } => format!("delete {} from {stream}", list(ids, ToString::to_string)),
        Action::Describe { stream } => format!("describe {stream}"),
        Action::ReadGroup { .. } => "read new entries".to_owned(),
        Action::ReadPending { after, .. } => format!("read own pending entries after {after}"),
        Action::Claim { ids, idle_min_ms, .. } => {
            format!("claim {} if idle for {idle_min_ms} ms", list(ids, ToString::to_string))
        }
        Action::AutoClaim { idle_min_ms, .. } => format!("claim entries that are idle for {idle_min_ms} ms"),
        Action::Ack { ids, .. } => format!("acknowledge {}", list(ids, ToString::to_string)),
        Action::AckAndDelete { ids, .. } => format!("acknowledge and delete {}", list(ids, ToString::to_string)),
        Action::Nack { ids, .. } => format!("release {}", list(ids, ToString::to_string)),
        Action::ListPending { .. } => "list pending entries".to_owned(),
        Action::CountPending { .. } => "count pending entries".to_owned(),
        other => format!("{other:?}"),
    };
    let group = call.action.group().map(|(stream, group)| format!(" in {stream} / {group}")).unwrap_or_default();
    clip(&(text + &group), CHARS_MAX)
}

pub(crate) fn result(call: &Call) -> String {
    let entry = |entry: &Entry| format!("{} {}", entry.id, short_content(&entry.content));
    let text = match call.outcome() {
        None => "no response".to_owned(),
        Some(Outcome::Appended(placed)) => list(placed, |placed| match placed {
            Placed::At { id, .. } => format!("appended as {id}"),
            Placed::Before(id) => format!("duplicate of {id}"),
            Placed::Refused(reason) => format!("refused: {reason}"),
        }),
        Some(Outcome::Read { entries, .. } | Outcome::Delivered { entries, .. }) => list(entries, entry),
        Some(Outcome::Acknowledged(count)) => format!("{count} acknowledged"),
        Some(Outcome::Released(count)) => format!("{count} released"),
        Some(Outcome::NothingChanged { text, .. }) => format!("refused: {text}"),
        Some(Outcome::Unknown(text)) => format!("outcome unknown: {text}"),
        Some(other) => format!("{other:?}"),
    };
    clip(&text, CHARS_MAX)
}

/// All items of a short list, or both ends of a long one.
fn list<T>(items: &[T], show: impl Fn(&T) -> String) -> String {
    match items {
        [] => "no entries".to_owned(),
        [first, between @ .., last] if 2 < between.len() => {
            format!("{}, {} more, {}", show(first), between.len(), show(last))
        }
        _ => items.iter().map(show).collect::<Vec<_>>().join(", "),
    }
}
