//! The commands that a held cluster applies.

use crate::cluster::hold::ClusterHold;
use crate::commands::{Command, Offload};
use crate::state::State;
use crate::types::refusal::Refusal;

impl Command {
    /// Returns true if a cluster with this hold applies the command.
    pub fn passes(&self, hold: &ClusterHold) -> bool {
        self.operations().all(|operation| match operation {
            Command::Query(_)
            | Command::OpenSession(_)
            | Command::CloseSession(_)
            | Command::RegisterNode(_)
            | Command::RegisterRedisAddress(_)
            | Command::ReportSubscribers(_)
            | Command::SetTimeOffset(_)
            | Command::SetHold(_)
            | Command::Offload(Offload::Load(..)) => true,
            Command::ApplyDefaults(apply) => apply.is_preview,
            Command::CommitScripts(commit) => commit.only_deletes_expired(),
            // The standby may not get what follows the start of a switch.
            Command::ChangeUsers(_)
            | Command::ConfigureStream(_)
            | Command::SetCapacity(_)
            | Command::SetExpectations(_)
            | Command::SetDefaults(_) => !matches!(hold, ClusterHold::Switch(_)),
            _ => false,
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
