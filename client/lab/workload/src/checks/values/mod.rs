//! Checks of the history of values.

pub(super) mod keys;
pub(super) mod locks;
pub(super) mod queues;
#[cfg(test)]
mod tests;
pub(super) mod transfers;

use super::Evidence;
use crate::history::values::ValueOutcome;

/// Checks that calls have failed only for a lack of availability.
pub(super) fn replies_are_valid(evidence: &Evidence) -> Result<(), String> {
    let invalid = evidence.values.iter().find(|call| matches!(call.outcome, ValueOutcome::Invalid(_)));
    invalid.map_or(Ok(()), |call| Err(format!("{call:?}")))
}
