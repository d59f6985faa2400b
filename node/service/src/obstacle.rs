//! Decides for all protocols when the clients of this node should go elsewhere.
//!
//! A load balancer moves only new connections, and a client with one address has nowhere else to repeat a call. So a node with an
//! [`Obstacle`] does not only refuse calls, but also ends its connections. It still accepts new ones, for operators.

use std::time::Duration;

use millstream_node_replica::{HoldKind, Replica, Unhealthy};
use millstream_node_world::spawn;
use tokio::sync::watch;
use tokio::time::Instant;

/// An obstacle ends no connection that is younger. This leaves time for a question about the status, and limits the rate of
/// connections from clients that return to the same node.
pub const CONNECTION_AGE_MIN: Duration = Duration::from_secs(2);
/// Time between two checks of the conditions that change without an event.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Why the clients of a node should go elsewhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// The node stops, or has been without a leader or far behind for longer than an election takes.
    Unavailable,
    /// The node serves reads, but accepts no writes.
    Held { kind: HoldKind },
}

/// Follows the obstacle of a node until it stops. The node is unavailable if it cannot serve for `patience`.
pub(crate) fn follow(replica: Replica, patience: Duration) -> watch::Receiver<Option<Obstacle>> {
    let (sender, obstacle) = watch::channel(None);
    spawn(async move {
        let mut failing_since = None;
        loop {
            // Subscribed before the check, so that a later change is not missed.
            let changed = replica.leader().changed();
            if !replica.is_ready() {
                sender.send_replace(Some(Obstacle::Unavailable));
                return;
            }
            let now = Instant::now();
            failing_since = cannot_serve(&replica).then(|| failing_since.unwrap_or(now));
            let next = match failing_since.is_some_and(|since| since + patience <= now) {
                true => Some(Obstacle::Unavailable),
                false => replica.hold().map(|kind| Obstacle::Held { kind }),
            };
            sender.send_if_modified(|known| std::mem::replace(known, next) != next);
            let _ = tokio::time::timeout(CHECK_INTERVAL, changed).await;
        }
    });
    obstacle
}

fn cannot_serve(replica: &Replica) -> bool {
    // All nodes must apply a heavy command, and a standby that loads its data is held.
    let may_be_behind = || replica.writes().is_busy() || replica.hold() == Some(HoldKind::Standby);
    replica.leader().time_without_leader().is_some()
        || replica.health().check() == Err(Unhealthy::Behind) && !may_be_behind()
}
