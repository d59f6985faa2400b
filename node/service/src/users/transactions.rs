//! Refuses the transactions that would make other users wait for longer than the scripts of their user may.

use millstream_node_access::Caller;
use millstream_streams::{Command, Refusal, State};

use super::Accounts;

/// The work that a node does in a millisecond, in the unit of [`State::is_long_transaction`].
const ELEMENTS_PER_MS: u64 = 2_000;
/// A lower limit for scripts would refuse usual batches.
const MS_MIN: u64 = 50;

impl Accounts<'_> {
    /// Checks a command against the `max-script-ms` of its user. A log entry cannot be stopped, so an estimate must decide before.
    #[inline]
    pub(crate) fn check_transaction(self, caller: &Caller, command: &Command) -> Result<(), Refusal> {
        let (Command::Batch(batch), Some(ms)) = (command, caller.account.limits().max_script_ms) else { return Ok(()) };
        let state = self.0.replica.with_state(State::clone_keys);
        if !state.is_long_transaction(&batch.operations, ms.max(MS_MIN).saturating_mul(ELEMENTS_PER_MS)) {
            return Ok(());
        }
        let problem = format!(
            "the transaction would take longer than its user's max-script-ms={ms}, and had no effect; send fewer commands in each \
             transaction, or use a pipeline without one"
        );
        Err(Refusal::invalid("operations", problem))
    }
}
