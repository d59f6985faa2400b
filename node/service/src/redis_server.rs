//! The named Redis connections of the other nodes, for CLIENT LIST. BullMQ finds its workers by those names.
//!
//! A node asks the others only when one of its clients wants the list, so nothing enters the log.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::join_all;
use millstream_node_replica::Replica;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// How long a member may take to send its list. Some clients wait only 2 s for a reply.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);
/// How long the lists are reused. A dashboard asks once for each of its queues, and a list can have megabytes.
const LIST_AGE_MAX: Duration = Duration::from_secs(1);

/// Returns the lines with which other nodes show the named connections of this node.
pub(crate) type ListOwn = Box<dyn Fn() -> String + Send + Sync>;

#[derive(Default)]
pub(crate) struct NamedClients {
    list_own: OnceLock<ListOwn>,
    /// When the other nodes last answered, and their lines. Locked while they are asked, so concurrent callers share the answers.
    of_others: Mutex<Option<(Instant, Arc<str>)>>,
}

impl NamedClients {
    /// Empty if this node serves no Redis clients.
    pub(crate) fn own(&self) -> String {
        self.list_own.get().map(|list| list()).unwrap_or_default()
    }

    /// Only the first call has an effect.
    pub(crate) fn offer(&self, list_own: ListOwn) {
        self.list_own.get_or_init(|| list_own);
    }

    /// The lines of CLIENT LIST for the named connections of the other members. A member is left out if it does not answer in time,
    /// or has a version before 0.7.0.
    pub(crate) async fn of_others(&self, replica: &Replica) -> Arc<str> {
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
