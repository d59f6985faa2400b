//! The declaration of a queue.

use millstream_proto::v1 as pb;

use crate::{Client, Error, Policy};

/// A stream and a group that form a queue of jobs (XGROUP QUEUE).
#[derive(Debug, Clone, PartialEq)]
pub struct Queue(pb::DeclareQueueRequest);

impl Queue {
    /// A new queue has a lease of 30 s, a backoff of 1 s to 1 min, at most 20 deliveries, and the dead-letter stream `STREAM:dead`.
    pub fn new(stream: impl Into<String>, group: impl Into<String>) -> Self {
        Self(pb::DeclareQueueRequest { stream: stream.into(), group: group.into(), ..Default::default() })
    }

    /// Sets the options that `options` has. The others keep their values.
    pub fn policy(mut self, options: Policy) -> Self {
        self.0.policy = Some(options.into_message());
        self
    }

    /// Replaces the stream's retention with one that deletes an entry when all groups have finished it.
    pub fn delete_finished(mut self) -> Self {
        self.0.delete_finished = true;
        self
    }
}

impl Client {
    /// Creates the stream and a group that begins with its first entry, if they are missing, and completes the group's policy. Returns
    /// false if the queue was like this already, so a worker can call it at each start.
    ///
    /// Errors: those of [`set_policy`](Self::set_policy) for invalid options.
    pub async fn declare_queue(&self, queue: Queue) -> Result<bool, Error> {
        Ok(self.call(queue.0).await?.changed)
    }
}
