//! Limits the memory that one transaction or script adds.
//!
//! Only a checkpoint frees flushed values and replaced copies of streams, and there is none within a log entry. So they count as
//! used until the transaction ends. Otherwise a short transaction could exhaust the memory of every replica, and again after each
//! restart.

use crate::state::State;

/// The memory at the start of a transaction or a script.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TransactionMemory {
    used_bytes: u64,
    uncounted_bytes: u64,
}

impl TransactionMemory {
    pub(crate) fn begin(state: &State) -> Self {
        Self { used_bytes: state.value_memory().0, uncounted_bytes: state.uncounted_bytes }
    }

    fn used_now(&self, state: &State) -> u64 {
        state.value_memory().0.saturating_add(state.uncounted_bytes.wrapping_sub(self.uncounted_bytes))
    }

    /// Returns true if the transaction has added more than its limit.
    pub(crate) fn has_grown_too_much(&self, state: &State) -> bool {
        let bytes_max = (state.rule_set().transaction_bytes_max)(state);
        self.used_bytes + bytes_max < self.used_now(state)
    }

    /// Returns true if it has also exceeded the limit on memory. Its further commands that add values are refused.
    pub(crate) fn is_exhausted(&self, state: &State) -> bool {
        let (_, limit) = state.value_memory();
        self.has_grown_too_much(state) && 0 < limit && limit < self.used_now(state)
    }
}
