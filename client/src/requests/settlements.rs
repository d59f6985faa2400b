//! The results of deliveries, and extensions of their leases.

use std::time::Duration;

use millstream_proto::v1 as pb;

use crate::types::{Response, ms, receipt, to_id};
use crate::{Client, EntryId, Error, Receipt};

/// What a consumer reports about a delivery. A reason is shortened to [`SettleAction::REASON_BYTES_MAX`] bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum SettleAction {
    /// The entry is processed, and no longer pending.
    Ack,
    /// The lease starts again (XEXTEND).
    Extend,
    /// The consumer has not tried the entry: the delivery does not count, and there is no backoff.
    Release,
    /// The delivery has failed for this reason. The entry is delivered again after its backoff, or becomes a dead
    /// letter (XFAIL).
    Fail(String),
    /// The delivery has failed for this reason, and the entry must not be delivered again. It becomes a dead letter;
    /// without a dead-letter stream it stays pending.
    Reject(String),
    /// Like `Fail`, but the entry waits for this time instead of its backoff: at most [`SettleAction::DELAY_MAX`]. The
    /// group must have a policy.
    FailWithDelay(String, Duration),
    /// The entry cannot be processed yet. The delivery does not count, also not for a circuit breaker. The entry keeps its place in its
    /// ordering key, and can still expire. The group must have a policy.
    Wait {
        /// The entry is delivered again after this time: at most [`SettleAction::DELAY_MAX`].
        delay: Duration,
        /// What the entry waits for. It may be empty.
        reason: String,
        /// The group delivers no other entry of the same tenant for that time either. Its policy must have a field for tenants.
        hold_tenant: bool,
    },
}

impl SettleAction {
    /// The server's limit for a reason.
    pub const REASON_BYTES_MAX: usize = 1_024;
    /// The server's limit for the delay of a failure or a wait: 30 days.
    pub const DELAY_MAX: Duration = Duration::from_secs(30 * 86_400);

    pub(crate) fn settlement(self, id: EntryId, token: u64) -> pb::Settlement {
        let (delay_ms, hold_tenant) = match &self {
            Self::FailWithDelay(_, delay) => (Some(ms(*delay)), false),
            Self::Wait { delay, hold_tenant, .. } => (Some(ms(*delay)), *hold_tenant),
            _ => (None, false),
        };
        let (action, reason) = match self {
            Self::Ack => (pb::SettleAction::Ack, String::new()),
            Self::Extend => (pb::SettleAction::Extend, String::new()),
            Self::Release => (pb::SettleAction::Release, String::new()),
            Self::Fail(reason) | Self::FailWithDelay(reason, _) => (pb::SettleAction::Fail, reason),
            Self::Reject(reason) => (pb::SettleAction::Reject, reason),
            Self::Wait { reason, .. } => (pb::SettleAction::Wait, reason),
        };
        pb::Settlement { id: Some(to_id(id)), token, action: action.into(), reason, delay_ms, hold_tenant }
    }
}

/// Settlements of deliveries to one consumer. They have no effect on entries that the consumer no longer has.
#[derive(Debug, Clone, PartialEq)]
pub struct Settle(pub(crate) pb::SettleRequest);

impl Settle {
    /// 1 to 10,000 settlements must be added. They are applied in that order.
    pub fn new(stream: impl Into<String>, group: impl Into<String>, consumer: impl Into<String>) -> Self {
        let (stream, group, consumer) = (stream.into(), group.into(), consumer.into());
        Self(pb::SettleRequest { stream, group, consumer, ..Default::default() })
    }

    /// Settles the delivery of this entry that the consumer has now.
    pub fn entry(self, id: EntryId, action: SettleAction) -> Self {
        self.delivery(id, 0, action)
    }

    /// Settles only the delivery with this [token](crate::Delivery::token), and no later one of the same entry.
    pub fn delivery(mut self, id: EntryId, token: u64, action: SettleAction) -> Self {
        self.0.settlements.push(action.settlement(id, token));
        self
    }
}

/// The result of settlements.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Settled {
    /// For each settlement, in the order of the request: false if the consumer did not have the delivery, so that
    /// nothing changed.
    pub accepted: Vec<bool>,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl Response for pb::SettleResponse {
    type Value = Settled;

    fn value(self) -> Settled {
        Settled {
            accepted: self.results.iter().map(|result| result.accepted).collect(),
            receipt: receipt(self.receipt),
        }
    }
}

impl Client {
    /// Reports the results of deliveries, or extends their leases. A [`Consumer`](crate::Consumer) does this itself.
    pub async fn settle(&self, settle: Settle) -> Result<Settled, Error> {
        self.send(settle.0).await
    }
}
