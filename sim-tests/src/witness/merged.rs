//! A request means the same beside any other: only the request itself and the state may explain its refusal.

use std::mem::discriminant;

use millstream_streams::{Batch, BatchMode, Command, NoBlocks, Outcome, Proposal, Refusal, State};

use super::replayed::parts;

/// If an entry with several requests has refused one, applies each as an entry of its own, and compares the refusals. `state` is the
/// state before the entry.
pub(super) fn check(index: u64, state: &State, proposal: &Proposal, outcome: &Outcome) -> Result<(), String> {
    let is_merged = match &proposal.command {
        Command::Pipeline(_) => true,
        // The log does not show who has formed a batch. Those of the simulated clients reach no quota, so the same holds for them.
        Command::Batch(Batch { operations, mode: BatchMode::ContinueOnError, .. }) => {
            operations.iter().all(|operation| matches!(operation, Command::Append(_)))
        }
        _ => false,
    };
    // An outdated group read was not applied, and gets an entry of its own.
    let requests = || parts(&proposal.command, outcome).filter(|(_, merged)| **merged != Err(Refusal::Outdated));
    if !is_merged || requests().all(|(_, merged)| merged.is_ok()) {
        return Ok(());
    }
    // The details of a refusal may contain a log index.
    let kind = |outcome: &Outcome| outcome.as_ref().err().map(discriminant);
    let mut state = state.clone();
    for ((request, merged), own_index) in requests().zip(index..) {
        let entry = Proposal { request: None, command: request.clone(), ..*proposal }.encode();
        let alone = state.apply(own_index, &entry, &NoBlocks, false).map_err(|error| error.to_string())?.outcome;
        if kind(&alone) != kind(merged) {
            return Err(format!("entry {index}: {request:?}\nalone: {alone:?}\nbeside other requests: {merged:?}"));
        }
    }
    Ok(())
}
