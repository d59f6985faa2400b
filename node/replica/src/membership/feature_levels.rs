//! The feature levels that the programs of the other nodes support. Each node sends its own in every envelope.

use std::collections::BTreeMap;

use millstream_node_types::NodeId;
use millstream_streams::levels::{FEATURE_LEVEL, Version};
use parking_lot::Mutex;

/// Follows the name of a node whose messages are refused.
pub(crate) const TOO_OLD: &str =
    "runs a version before 0.7.0, which allows no rolling upgrade: stop all nodes, and start them with the new program";

/// What a node says about upgrades in each message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Support {
    pub(crate) level: u32,
    /// It has `--manual-upgrade`.
    pub(crate) is_manual: bool,
}

impl Support {
    pub(crate) fn is_too_old(self) -> bool {
        self.level < Version::PREVIOUS.feature_level()
    }
}

/// What each node has said in its last message.
#[derive(Debug, Default)]
pub(crate) struct FeatureLevels(Mutex<BTreeMap<NodeId, Support>>);

impl FeatureLevels {
    pub(crate) fn note(&self, node_id: NodeId, support: Support) {
        self.0.lock().insert(node_id, support);
    }

    /// Whether that node is known to run the previous version.
    pub(crate) fn is_earlier(&self, node_id: NodeId) -> bool {
        self.0.lock().get(&node_id).is_some_and(|support| support.level < FEATURE_LEVEL)
    }

    /// Whether that node is known to run a version before the previous one.
    pub(crate) fn is_too_old(&self, node_id: NodeId) -> bool {
        self.0.lock().get(&node_id).is_some_and(|support| support.is_too_old())
    }

    /// Whether that node is known to have `--manual-upgrade`.
    pub(crate) fn is_manual(&self, node_id: NodeId) -> bool {
        self.0.lock().get(&node_id).is_some_and(|support| support.is_manual)
    }
}
