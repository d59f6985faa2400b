//! Registers the addresses of this node for Redis clients, so that every node can name them.

use std::time::Duration;

use millstream_node_replica::Freshness;
use millstream_streams::RegisterRedisAddress;

use crate::{Result, Service};

/// The first pause between two attempts, and the longest.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

impl Service {
    /// Resolves when the replicated state has the configured addresses.
    pub(crate) async fn register_redis_address(&self) {
        if self.replica.config().resp.advertise.is_none()
            && self.registered_addresses().is_none_or(|it| it.address.is_none())
        {
            return;
        }
        let mut pause = PAUSE_MIN;
        while !self.try_to_register_redis_address().await.unwrap_or(false) {
            tokio::select! {
                biased;
                () = self.replica.leader().changed() => pause = PAUSE_MIN,
                () = tokio::time::sleep(pause) => pause = PAUSE_MAX.min(2 * pause),
            }
        }
    }

    /// Returns false if this node has not registered itself yet.
    async fn try_to_register_redis_address(&self) -> Result<bool> {
        // After a restart, the state may not contain the last change of the address yet.
        self.barrier(Freshness::Linearizable).await?;
        let Some(registered) = self.registered_addresses() else { return Ok(false) };
        let options = &self.replica.config().resp;
        let command = RegisterRedisAddress {
            node_id: registered.node_id,
            address: options.advertise.clone(),
            sentinel_address: options.sentinel_advertise.clone(),
        };
        if command != registered {
            self.internal().execute_for_node(&command.into()).await?.outcome?;
        }
        Ok(true)
    }

    /// The addresses in the state, as the command that sets them; `None` if this node has not registered itself yet.
    fn registered_addresses(&self) -> Option<RegisterRedisAddress> {
        let node = self.replica.with_state(|state| state.node(self.replica.config().node_id).cloned())?;
        Some(RegisterRedisAddress {
            node_id: node.node_id,
            address: node.redis_address,
            sentinel_address: node.sentinel_address,
        })
    }
}
