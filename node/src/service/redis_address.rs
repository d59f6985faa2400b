//! Registers the address of this node for Redis clients, so that every node can name it.

use std::time::Duration;

use millstream_streams::{RegisterRedisAddress, Reply};

use super::{Result, Service};
use crate::replica::Freshness;

/// The first pause between two attempts, and the longest. The leader refuses the command until all members support it.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

impl Service {
    /// Resolves when the replicated state has the configured address.
    pub(crate) async fn register_redis_address(&self) {
        if self.replica.config().resp.advertise.is_none() && self.registered_redis_address().is_none() {
            return;
        }
        let mut pause = PAUSE_MIN;
        while !self.try_to_register_redis_address().await.unwrap_or(false) {
            tokio::select! {
                biased;
                () = self.replica.leadership_changed() => pause = PAUSE_MIN,
                () = tokio::time::sleep(pause) => pause = PAUSE_MAX.min(2 * pause),
            }
        }
    }

    /// Returns false if this node has not registered itself yet.
    async fn try_to_register_redis_address(&self) -> Result<bool> {
        // After a restart, the state may not contain the last change of the address yet.
        self.barrier(Freshness::Linearizable).await?;
        let config = self.replica.config();
        if self.registered_redis_address() == config.resp.advertise {
            return Ok(true);
        }
        if self.replica.with_state(|state| state.node(config.node_id).is_none()) {
            return Ok(false);
        }
        let command = RegisterRedisAddress { node_id: config.node_id, address: config.resp.advertise.clone() };
        let committed = self.execute_for_node(&command.into()).await?;
        Ok(matches!(committed.outcome, Ok(Reply::RedisAddressRegistered(reply)) if reply.is_recorded))
    }

    fn registered_redis_address(&self) -> Option<String> {
        self.replica.with_state(|state| state.node(self.replica.config().node_id)?.redis_address.clone())
    }
}
