//! The commands that a held cluster applies.

use crate::cluster::hold::ClusterHold;
use crate::commands::{Command, WhileHeld};
use crate::state::State;
use crate::types::refusal::Refusal;

impl Command {
    /// Returns true if a cluster with this hold applies the command.
    pub fn passes(&self, hold: &ClusterHold) -> bool {
        self.operations().all(|operation| match operation.while_held() {
            WhileHeld::Refused => false,
            WhileHeld::Applied => true,
            WhileHeld::AppliedIf(condition) => condition,
            WhileHeld::AppliedUnlessSwitching => !matches!(hold, ClusterHold::Switch(_)),
            WhileHeld::AppliedUnlessSwitchingIf(condition) => condition && !matches!(hold, ClusterHold::Switch(_)),
        })
    }
}

impl State {
    /// The refusal of a new request because of the hold, if there is one.
    #[inline]
    pub fn refusal_by_hold(&self, command: &Command) -> Option<Refusal> {
        match command {
            _ if self.hold().is_none_or(|hold| command.passes(hold)) => None,
            // These scripts run again, because some of them may be retries that have had their effect.
            Command::CommitScripts(commit) if commit.after != self.applied_index() => Some(Refusal::Outdated),
            _ => Some(Refusal::Held),
        }
    }
}
