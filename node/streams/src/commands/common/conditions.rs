//! What the conditions of appends mean for the transaction or the all-or-nothing batch that contains them.

use crate::commands::{Append, Command, Outcome, Reply};
use crate::state::State;
use crate::types::entry_id::EntryId;
use crate::types::refusal::Refusal;

/// Refuses a transaction that was stored before. A duplicate skips its condition, which would otherwise keep the other writes from being
/// stored again. The check precedes all conditions and guards, because a conflict tells a client to try again with a new key.
pub(in crate::commands) fn check_repetition(
    operations: &[Command],
    state: &State,
    unix_ms: u64,
) -> Result<(), Refusal> {
    let repeated = operations.iter().zip(0..).find_map(|(operation, number)| match operation {
        Command::Append(append) if append.if_key_last_id.is_some() => Some((first_id(append, state, unix_ms)?, number)),
        _ => None,
    });
    let Some((first, number)) = repeated else { return Ok(()) };
    let stores_nothing = |operation: &Command| match operation {
        Command::Append(append) => first_id(append, state, unix_ms).is_some(),
        Command::Query(_) | Command::Ack(_) | Command::Settle(_) => true,
        _ => false,
    };
    if operations.iter().all(stores_nothing) {
        return Ok(());
    }
    Err(Refusal::StoredBefore { first_id: first }.of_operation(number))
}

/// The id that an append has got before, if it is a duplicate.
fn first_id(append: &Append, state: &State, unix_ms: u64) -> Option<EntryId> {
    let idempotency = append.idempotency.as_ref()?;
    let stream = state.keyspace.stream(&append.stream)?;
    stream.appended_under(&idempotency.producer, &idempotency.key_for(&append.fields), unix_ms)
}

/// Replaces a conflict with an entry of the same transaction. That entry is undone, and no retry could succeed. `results` are those of
/// the operations before the refused one.
pub(in crate::commands) fn without_own_conflict(
    refusal: Refusal,
    operations: &[Command],
    results: &[Outcome],
) -> Refusal {
    let (Refusal::KeyLastIdDiffers { last_id }, Some(Command::Append(refused))) =
        (&refusal, operations.get(results.len()))
    else {
        return refusal;
    };
    let is_cause = |(operation, result): (&Command, &Outcome)| match (operation, result) {
        (Command::Append(append), Ok(Reply::Appended(appended))) => {
            append.stream == refused.stream && appended.id == *last_id && !appended.duplicate
        }
        _ => false,
    };
    if !operations.iter().zip(results).any(is_cause) {
        return refusal;
    }
    let problem = "an earlier append of this transaction has the same key; put the condition only on the first append of each key";
    Refusal::invalid("if_key_last_id", problem)
}
