//! Checks the sender and the receiver of messages between nodes, so that a node of another cluster, a second node with
//! the same id, a node that has lost its data, or one of a version before the previous one cannot vote.

use std::sync::Arc;

use millstream_node_network::{IdentityError, PeerContext};
use millstream_node_types::{LeaderId, NodeId};
use millstream_proto::internal::v1 as pb;
use millstream_streams::levels::{FEATURE_LEVEL, Version};

use super::feature_levels::{Support, TOO_OLD};
use crate::leader::contact::LOST_ENTRIES;
use crate::subsystems::Subsystems;

/// The id of the only Raft group.
pub const GROUP: u32 = 0;

/// The identity of this node, for [`millstream_node_network`].
pub(crate) struct Identity(pub(crate) Arc<Subsystems>);

impl PeerContext for Identity {
    fn envelope(&self, to: NodeId) -> pb::Envelope {
        pb::Envelope {
            cluster_id: self.0.identities().cluster_id.to_string(),
            group_id: GROUP,
            from: self.0.node_id(),
            to,
            from_incarnation: self.0.data_dir.identity().incarnation,
            no_room: self.0.free_space.is_short(),
            lost_quorum: self.0.contact.has_lost_quorum(),
            feature_level: FEATURE_LEVEL,
            manual_upgrade: self.0.config.manual_upgrade,
            no_readers: !self.0.has_readers(),
            cluster_feature_level: self.0.version().map_or(0, Version::feature_level),
            silent_members: self.0.contact.silent_members(),
            clocks: Some(self.0.clock.clocks_for(to)),
            busy: self.0.busy.is_busy(),
            archived_index: self.0.archive.index.get(),
        }
    }

    fn is_committed(&self, index: u64) -> bool {
        self.0.log.committed().is_some_and(|committed| index <= committed.index)
    }

    fn vote(&self) -> Option<LeaderId> {
        self.0.log.vote().map(|vote| vote.leader_id)
    }

    fn handing_over(&self, term: u64) {
        self.0.contact.hand_over(term);
    }

    fn heartbeat_answered(&self, from: NodeId, has_lost_entries: bool) {
        if self.0.contact.set_lost_entries(from, has_lost_entries) && has_lost_entries {
            tracing::error!(member = from, "a member {LOST_ENTRIES}");
        }
    }

    fn refused(&self) {
        self.0.other_clusters.note_refused_message();
    }

    fn check(&self, envelope: Option<&pb::Envelope>, from: Option<NodeId>) -> Result<(), IdentityError> {
        let Some(envelope) = envelope else {
            return Err(IdentityError::new("the message does not say who sends it"));
        };
        let me = self.0.node_id();
        let identities = self.0.identities();
        let ours = &*identities.cluster_id;
        let theirs = envelope.cluster_id.as_str();
        // Also a message for the node that had this address before.
        if ours.is_empty() && !theirs.is_empty() {
            self.0.other_clusters.note_call();
        }
        if envelope.to != me {
            return Err(IdentityError::misdirected(format!(
                "the message is for node {}, but this is node {me}: check --node-id and the peer addresses",
                envelope.to
            )));
        }
        // The nodes of a site change their role one after another.
        if self.0.hold.is_standby() {
            return Err(IdentityError::misdirected(format!("node {me} is a standby")));
        }
        if envelope.group_id != GROUP {
            return Err(IdentityError::misdirected(format!("group {} is not served here", envelope.group_id)));
        }
        if let Some(expected) = from
            && envelope.from != expected
        {
            return Err(IdentityError::new(format!(
                "node {} answers where node {expected} was expected: check the peer addresses",
                envelope.from
            )));
        }
        // A new node does not know its cluster's id until it gets that from the log.
        if !ours.is_empty() && !theirs.is_empty() && ours != theirs {
            self.0.other_clusters.note_refused_message();
            return Err(IdentityError::new(format!(
                "node {} belongs to cluster {theirs}, but node {me} to cluster {ours}: check the peer addresses, and \
                 find out which cluster has your data before you delete a data directory",
                envelope.from
            )));
        }
        match identities.nodes.get(&envelope.from) {
            Some(known)
                if known.incarnation != envelope.from_incarnation
                    && !millstream_streams::mutant!(WipedNodeAccepted) =>
            {
                Err(IdentityError::new(format!(
                    "node {} has lost or replaced the data it was known by: start it with its old data directory. If that is lost \
                     and the cluster has a leader, start it with an empty one under a new node id. Without a leader, no node can join: \
                     keep all other data directories, and see \"Recovery from a lost majority\" in docs/operations/backup.md",
                    envelope.from
                )))
            }
            _ => {
                // This precedes the contact, so that no member counts as running while its version is unknown.
                let support = Support { level: envelope.feature_level, is_manual: envelope.manual_upgrade };
                self.0.feature_levels.note(envelope.from, support);
                if support.is_too_old() {
                    // An unwelcome node may stop, but the older ones may be the majority that still serves.
                    return Err(IdentityError::misdirected(format!("node {} {TOO_OLD}", envelope.from)));
                }
                self.0.free_space.note(envelope.from, envelope.no_room);
                self.0.contact.note(envelope.from, envelope.lost_quorum);
                self.0.contact.note_silent_members(envelope.from, &envelope.silent_members);
                self.0.archive.index.advance(envelope.archived_index);
                let is_leader = self.vote().is_some_and(|leader| leader.node_id == envelope.from);
                if envelope.busy && is_leader {
                    self.0.busy.note_leader();
                }
                if let Some(clocks) = &envelope.clocks {
                    self.0.clock.note(envelope.from, clocks, is_leader);
                }
                Ok(())
            }
        }
    }
}
