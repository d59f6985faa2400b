//! Decides which commands the members of the cluster support, from their [feature levels](super::feature_levels).

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use millstream_node_types::NodeId;
use millstream_streams::levels::{FEATURE_LEVEL, FIRST_RELEASE, VERSION_0_4, VERSION_0_6};
use millstream_streams::limits::COMMAND_BYTES_MAX;
use millstream_streams::{Command, Refusal};
use openraft::async_runtime::WatchReceiver;

use crate::handle::Members;
use crate::outcome::Leadership;

impl Members<'_> {
    /// Refuses a command that a member could not decode. Only the leader knows that.
    pub fn check_supported(self, command: &Command) -> Result<(), Refusal> {
        if let Command::FinishUpgrade(_) = command {
            return self.check_upgraded().map_err(|problem| Refusal::invalid("upgrade", problem));
        }
        check_level(command, || self.feature_level())
    }

    /// Succeeds if all members run this version now. A member that has stopped may be on its way back to the previous one.
    ///
    /// A new cluster has no previous version, so it does not wait for an absent member. Otherwise it would serve with the rules of
    /// the first release, under which a retention can delete unread entries.
    pub(super) fn check_upgraded(self) -> Result<(), String> {
        let shared = &self.replica.inner.shared;
        if shared.feature_levels.is_new_cluster.load(Ordering::Relaxed) && !self.has_earlier_member() {
            return Ok(());
        }
        let mut earlier = BTreeSet::new();
        let mut silent = BTreeSet::new();
        for id in self.others() {
            if !shared.contact.hears(id, shared.config.raft.lease()) {
                silent.insert(id);
            } else if shared.feature_levels.of(id).is_none_or(|support| support.level < FEATURE_LEVEL) {
                earlier.insert(id);
            }
        }
        if !earlier.is_empty() {
            return Err(format!("an earlier version still runs on {}", millstream_health::nodes(&earlier)));
        }
        if !silent.is_empty() {
            return Err(format!(
                "all members must run, but there is no answer from {}",
                millstream_health::nodes(&silent)
            ));
        }
        Ok(())
    }

    /// Whether the last message of any member came from an earlier version.
    pub(super) fn has_earlier_member(self) -> bool {
        let shared = &self.replica.inner.shared;
        let is_earlier = |id| shared.feature_levels.of(id).is_some_and(|support| support.level < FEATURE_LEVEL);
        shared.config.expects_earlier_members || self.others().into_iter().any(is_earlier)
    }

    /// The other voters and learners.
    fn others(self) -> Vec<NodeId> {
        let receiver = self.replica.inner.raft.metrics();
        let metrics = receiver.borrow_watched();
        metrics.membership_config.nodes().map(|(id, _)| *id).filter(|id| *id != metrics.id).collect()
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
        let recorded = shared.feature_level();
        if VERSION_0_6 <= recorded {
            return recorded;
        }
        // A member that has not answered yet supports at least what the log already contains.
        shared.feature_levels.lowest(self.others().into_iter()).clamp(recorded, VERSION_0_6)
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
