//! The nodes that have registered in the cluster.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};

use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::Piece;
use crate::encoding::row::{RowKind, row_kind};

/// The addresses of a node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct NodeRecord {
    /// Never reused.
    #[n(0)]
    pub node_id: u64,
    /// The random number of the node's data directory.
    #[n(1)]
    pub incarnation: u64,
    /// The address for other nodes: `host:port`.
    #[n(2)]
    pub peer_address: String,
    /// The address for clients: `host:port`.
    #[n(3)]
    pub client_address: String,
    /// The address for Redis clients: `host:port`. `None` if the node serves none, or has not registered it yet.
    #[n(4)]
    pub redis_address: Option<String>,
    /// The same for its port that is only a Sentinel.
    #[n(5)]
    pub sentinel_address: Option<String>,
}

row_kind! {
    2 "Node" NodeKey { node_id: u64 } => NodeRecord,
    ["node_id", "incarnation", "peer_address", "client_address", "redis_address", "sentinel_address"]
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Nodes {
    by_id: BTreeMap<u64, NodeRecord>,
    /// Nodes that registered since the last freeze.
    dirty: BTreeSet<u64>,
}

impl Nodes {
    pub(crate) fn all(&self) -> impl Iterator<Item = &NodeRecord> {
        self.by_id.values()
    }

    pub(crate) fn get(&self, node_id: u64) -> Option<&NodeRecord> {
        self.by_id.get(&node_id)
    }

    /// Adds a node or updates its addresses.
    pub(crate) fn set(&mut self, node: NodeRecord) {
        self.dirty.insert(node.node_id);
        self.by_id.insert(node.node_id, node);
    }

    /// Takes the changes since the last freeze.
    pub(crate) fn freeze(&mut self, frozen: &mut Piece) {
        for node_id in std::mem::take(&mut self.dirty) {
            frozen.set(NodeKey { node_id }, self.get(node_id).cloned());
        }
    }

    pub(crate) fn all_rows(&self, frozen: &mut Piece) {
        self.all().for_each(|node| frozen.put(NodeKey { node_id: node.node_id }, node.clone()));
    }

    pub(crate) fn restore(&mut self, NodeKey { node_id }: NodeKey, row: &[u8]) -> Result<(), DecodeError> {
        let node = NodeKey::decode_value(row)?;
        if node.node_id != node_id {
            return Err(DecodeError::malformed("the key belongs to another node"));
        }
        self.by_id.insert(node_id, node);
        Ok(())
    }
}
