use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::cluster::nodes::NodeRecord;
use crate::limits::ADDRESS_BYTES_MAX;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Records the addresses of a node, and binds its id to its data directory.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RegisterNode {
    #[n(0)]
    pub node_id: u64,
    /// A random number generated with the node's data directory: a node that has lost its data cannot return with its
    /// old id.
    #[n(1)]
    pub incarnation: u64,
    /// The address for other nodes: `host:port`, at most [`ADDRESS_BYTES_MAX`] bytes.
    #[n(2)]
    pub peer_address: String,
    /// The address for clients: `host:port`, at most [`ADDRESS_BYTES_MAX`] bytes.
    #[n(3)]
    pub client_address: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct NodeRegistered {}

impl Apply for RegisterNode {
    type Reply = NodeRegistered;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        Refusal::check_limit("peer_address", self.peer_address.len() as u64, ADDRESS_BYTES_MAX as u64)?;
        Refusal::check_limit("client_address", self.client_address.len() as u64, ADDRESS_BYTES_MAX as u64)
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<NodeRegistered, Stop> {
        let RegisterNode { node_id, incarnation, peer_address, client_address } = self.clone();
        let known = context.state.node(node_id);
        if known.is_some_and(|known| known.incarnation != incarnation) {
            return Err(Refusal::NodeIncarnationMismatch { node_id }.into());
        }
        let redis_address = known.and_then(|known| known.redis_address.clone());
        let sentinel_address = known.and_then(|known| known.sentinel_address.clone());
        context.state.nodes.set(NodeRecord {
            node_id,
            incarnation,
            peer_address,
            client_address,
            redis_address,
            sentinel_address,
        });
        Ok(NodeRegistered {})
    }
}

/// Records the addresses at which Redis clients reach a node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RegisterRedisAddress {
    #[n(0)]
    pub node_id: u64,
    /// `host:port`, at most [`ADDRESS_BYTES_MAX`] bytes. `None`: the node serves no Redis clients.
    #[n(1)]
    pub address: Option<String>,
    /// The same for its port that is only a Sentinel.
    #[n(2)]
    pub sentinel_address: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RedisAddressRegistered {
    /// False if the node has not registered itself yet. Nothing has changed then.
    #[n(0)]
    pub is_recorded: bool,
}

impl Apply for RegisterRedisAddress {
    type Reply = RedisAddressRegistered;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        let mut addresses = self.address.iter().chain(&self.sentinel_address);
        addresses
            .try_for_each(|address| Refusal::check_limit("address", address.len() as u64, ADDRESS_BYTES_MAX as u64))
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<RedisAddressRegistered, Stop> {
        let Some(known) = context.state.node(self.node_id).cloned() else {
            return Ok(RedisAddressRegistered { is_recorded: false });
        };
        let RegisterRedisAddress { address: redis_address, sentinel_address, .. } = self.clone();
        context.state.nodes.set(NodeRecord { redis_address, sentinel_address, ..known });
        Ok(RedisAddressRegistered { is_recorded: true })
    }
}
