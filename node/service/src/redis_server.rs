//! What the service needs from the server for Redis clients, which is above it: INFO, and the named connections for CLIENT LIST.
//!
//! BullMQ finds its workers by those names. A node asks the others only when one of its clients wants the list, so nothing enters the log.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use millstream_node_replica::Replica;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// How long a member may take to send its list. Some clients wait only 2 s for a reply.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);
/// How long the lists are reused. A dashboard asks once for each of its queues, and a list can have megabytes.
const LIST_AGE_MAX: Duration = Duration::from_secs(1);

/// The server for the Redis clients of this node.
pub trait RedisServer: Send + Sync {
    /// These sections of INFO.
    fn info(&self, sections: &[Bytes]) -> String;
    /// The lines with which other nodes show the named connections of this node.
    fn named_clients(&self) -> String;
}

#[derive(Default)]
pub(crate) struct RedisState {
    pub(crate) server: OnceLock<Weak<dyn RedisServer>>,
    /// When the other nodes last answered, and their lines. Locked while they are asked, so concurrent callers share the answers.
    of_others: Mutex<Option<(Instant, Arc<str>)>>,
}

impl RedisState {
    /// The lines of CLIENT LIST for the named connections of the other members. A member is left out if it does not answer in time.
    pub(crate) async fn named_clients_of_others(&self, replica: &Replica) -> Arc<str> {
        let mut cached = self.of_others.lock().await;
        if let Some((at, lines)) = &*cached
            && at.elapsed() < LIST_AGE_MAX
        {
            return lines.clone();
        }
        let status = replica.status();
        // A member that the leader reports as silent would delay every list. Without a leader, no member counts as connected.
        let has_report = status.members.iter().any(|member| member.is_connected);
        let mut calls = Vec::new();
        for member in &status.members {
            if member.node_id != status.node_id && (member.is_connected || !has_report) {
                calls.push(replica.remote().named_clients(member.node_id, ANSWER_TIME_MAX));
            }
        }
        let lines: Arc<str> = join_all(calls).await.into_iter().flatten().collect::<String>().into();
        *cached = Some((Instant::now(), lines.clone()));
        lines
    }
}
