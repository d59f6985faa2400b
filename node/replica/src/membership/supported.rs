//! Decides which commands the members of the cluster support, from their [feature levels](super::feature_levels).

use std::collections::BTreeSet;

use millstream_node_types::NodeId;
use millstream_streams::levels::{FEATURE_LEVEL, Version};
use millstream_streams::{Command, FinishUpgrade, Refusal};
use openraft::async_runtime::WatchReceiver;

use crate::handle::Members;

impl Members<'_> {
    /// The feature level with which commands are proposed, as known to this node.
    pub fn feature_level(self) -> u32 {
        self.replica.inner.shared.version().unwrap_or(Version::PREVIOUS).feature_level()
    }

    /// Refuses a command that a member could not decode. Only the leader knows that.
    pub fn check_supported(self, command: &Command) -> Result<(), Refusal> {
        let checked = match command {
            // All initial members have answered the node that formed the cluster, so none is waited for again.
            Command::CreateCluster(_) => self.check_none_is_earlier(),
            Command::FinishUpgrade(FinishUpgrade { version: Version::NEWEST }) => self.check_upgraded(),
            _ if !self.is_upgrade_finished() && command.needs_newest_level() => {
                return Err(Refusal::unsupported(FEATURE_LEVEL));
            }
            _ => Ok(()),
        };
        checked.map_err(|problem| Refusal::invalid("upgrade", problem))
    }

    /// Refuses to send a command to a leader that could not decode it.
    pub fn check_leader_can_read(self, leader: NodeId, command: &Command) -> Result<(), Refusal> {
        if self.replica.inner.shared.feature_levels.is_earlier(leader) && command.needs_newest_level() {
            return Err(Refusal::unsupported(FEATURE_LEVEL));
        }
        Ok(())
    }

    /// Succeeds if all members run this version now. A member that has stopped may be on its way back to the previous one.
    pub(super) fn check_upgraded(self) -> Result<(), String> {
        let shared = &self.replica.inner.shared;
        let mut silent = self.others();
        silent.retain(|id| !shared.contact.hears(*id, shared.config.raft.lease()));
        if !silent.is_empty() {
            let nodes = millstream_health::nodes(&silent);
            return Err(format!("all members must run, but there is no answer from {nodes}"));
        }
        self.check_none_is_earlier()
    }

    pub(super) fn check_none_is_earlier(self) -> Result<(), String> {
        let mut earlier = self.others();
        earlier.retain(|id| self.replica.inner.shared.feature_levels.is_earlier(*id));
        if !earlier.is_empty() {
            return Err(format!("an earlier version still runs on {}", millstream_health::nodes(&earlier)));
        }
        Ok(())
    }

    /// The other voters and learners.
    fn others(self) -> BTreeSet<NodeId> {
        let receiver = self.replica.inner.raft.metrics();
        let metrics = receiver.borrow_watched();
        metrics.membership_config.nodes().map(|(id, _)| *id).filter(|id| *id != metrics.id).collect()
    }
}
