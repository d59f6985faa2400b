//! Compares published and received messages with the log.

use std::collections::BTreeMap;

use millstream_streams::{Command, Outcome};
use millstream_streams_model::Done;

use super::finding::{Finding, Place};
use super::replay::Commands;
use super::replayed::parts;
use crate::history::values::{ValueAction, ValueCall, ValueOutcome};

/// Checks that the log has each acknowledged message once, and that each subscription has received a part of the log's messages,
/// in their order and without gaps.
pub(super) fn check(calls: &[ValueCall], commands: &Commands) -> Result<(), Finding> {
    let mut positions = BTreeMap::new();
    for message in messages(commands) {
        if positions.insert(message, positions.len()).is_some() {
            return Err(Place::End.finding(format!("{message} was published twice")));
        }
    }
    for call in calls.iter().filter(|call| call.outcome != ValueOutcome::Unknown) {
        let fits = match (&call.action, call.returned()) {
            (ValueAction::Publish(message) | ValueAction::Transfer(message), returned) => {
                positions.contains_key(message) == returned.is_some()
            }
            (ValueAction::Subscribe, Some(received)) => {
                let received: Option<Vec<_>> = received.iter().map(|it| positions.get(it).copied()).collect();
                received.is_some_and(|received| received.windows(2).all(|pair| pair[0] + 1 == pair[1]))
            }
            _ => true,
        };
        if !fits {
            return Err(Place::Time(call.made.ms).finding(format!("the messages in the log contradict {call:?}")));
        }
    }
    Ok(())
}

/// The published messages in their order.
fn messages(commands: &Commands) -> Vec<i64> {
    let applied = commands.values().filter(|replayed| replayed.done == Done::Now);
    let all = applied.flat_map(|it| it.effects().chain([(&it.command, &it.outcome)]));
    all.flat_map(|(command, outcome)| messages_of(command, outcome)).collect()
}

fn messages_of(command: &Command, outcome: &Outcome) -> Vec<i64> {
    match (command, outcome) {
        (Command::Publish(publish), Ok(_)) => String::from_utf8_lossy(&publish.payload).parse().into_iter().collect(),
        _ => parts(command, outcome).flat_map(|(command, outcome)| messages_of(command, outcome)).collect(),
    }
}
