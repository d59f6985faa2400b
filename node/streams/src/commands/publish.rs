use std::sync::Arc;

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use super::subscribers;
use crate::encoding::digest::Summary;
use crate::limits::NAME_BYTES_MAX;
use crate::types::blob::Blob;
use crate::types::change::Change;
use crate::types::channel::{Message, SubscriptionKind};
use crate::types::cluster_limits::ClusterLimit;
use crate::types::names::Key;
use crate::types::refusal::Refusal;

/// Publishes a message (PUBLISH, SPUBLISH). The state does not keep it: each node passes the [`Change::Published`] to its own
/// subscribers.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Publish {
    /// At most [`NAME_BYTES_MAX`] bytes.
    #[n(0)]
    pub channel: Blob,
    #[n(1)]
    pub is_sharded: bool,
    /// It has the limit of a string.
    #[n(2)]
    pub payload: Blob,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Published {
    /// The number of matching subscriptions on all nodes.
    #[n(0)]
    pub receivers: u64,
}

impl Apply for Publish {
    type Reply = Published;

    fn keys(&self) -> Vec<&Key> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        self.channel.len() + self.payload.len()
    }

    fn check(&self) -> Result<(), Refusal> {
        Refusal::check_limit("channel", self.channel.len() as u64, NAME_BYTES_MAX as u64)
    }

    fn summarize(&self, reply: &Published, summary: &mut Summary) {
        summary.number(reply.receivers);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Published, Stop> {
        context.state.limits().check(ClusterLimit::String, self.payload.len() as u64)?;
        Ok(self.publish(context))
    }
}

impl Publish {
    /// Publishes the message, whatever its size.
    pub(crate) fn publish(&self, context: &mut Context<'_>) -> Published {
        let Publish { channel, is_sharded, payload } = self.clone();
        let of_kind = |kind| subscribers::counts(context.state, kind);
        let mut receivers = of_kind(SubscriptionKind::of_channel(is_sharded)).of_name(&channel);
        if !is_sharded {
            receivers += of_kind(SubscriptionKind::Pattern).of_patterns_matching(&channel);
        }
        // Also without receivers: a node may have subscribers that it has not reported yet.
        let message = Message { index: context.index, channel, is_sharded, payload, key: None };
        context.changes.push(Change::Published(Arc::new(message)));
        Published { receivers }
    }
}
