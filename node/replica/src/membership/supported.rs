//! Decides which commands the members of the cluster support, from their [feature levels](super::feature_levels).

use millstream_node_types::NodeId;
use millstream_streams::levels::{FEATURE_LEVEL, FIRST_RELEASE, VERSION_0_4};
use millstream_streams::limits::COMMAND_BYTES_MAX;
use millstream_streams::{Command, Refusal, State};
use openraft::async_runtime::WatchReceiver;

use crate::handle::Members;
use crate::outcome::Leadership;

impl Members<'_> {
    /// Refuses a command that a member could not decode. Only the leader knows that.
    pub fn check_supported(self, command: &Command) -> Result<(), Refusal> {
        check_level(command, || self.feature_level())
    }

    /// Refuses to send a command to a leader that could not decode or receive it.
    pub fn check_leader_can_read(self, leader: NodeId, command: &Command) -> Result<(), Refusal> {
        let level = self.replica.inner.shared.feature_levels.lowest([leader].into_iter());
        if level < VERSION_0_4 && COMMAND_BYTES_MAX < command.byte_len() {
            return Err(Refusal::unsupported(VERSION_0_4));
        }
        check_level(command, || level)
    }

    /// The feature level of the cluster, as known to this node.
    pub fn feature_level(self) -> u32 {
        let shared = &self.replica.inner.shared;
        let reported = {
            let receiver = self.replica.inner.raft.metrics();
            let metrics = receiver.borrow_watched();
            let others = metrics.membership_config.nodes().map(|(id, _)| *id).filter(|id| *id != shared.node_id());
            shared.feature_levels.lowest(others)
        };
        // A member that has not answered yet supports at least what the log already contains.
        if reported < FEATURE_LEVEL { reported.max(self.replica.with_state(State::feature_level)) } else { reported }
    }

    /// The highest feature level that the cluster is known to have reached. A leader determines it, and the others
    /// learn it from its messages.
    pub(crate) fn update_cluster_level(self) -> u32 {
        let levels = &self.replica.inner.shared.feature_levels;
        if matches!(self.replica.leader().current(), Leadership::Leader { .. }) {
            levels.note_cluster(self.feature_level());
        }
        levels.cluster()
    }
}

/// Refuses a command that needs a higher feature level than `supported` returns. Most commands need none.
fn check_level(command: &Command, supported: impl FnOnce() -> u32) -> Result<(), Refusal> {
    match command.feature_level() {
        needed if FIRST_RELEASE < needed && supported() < needed => Err(Refusal::unsupported(needed)),
        _ => Ok(()),
    }
}
