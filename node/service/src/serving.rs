//! Decides for all protocols when the clients of this node should go elsewhere.
//!
//! A load balancer moves only new connections, and a client with one address has nowhere else to repeat a call. So a node with an
//! [`Obstacle`] does not only refuse calls, but also ends its connections. It still accepts new ones, for operators.

use std::time::Duration;

use millstream_node_replica::{HoldKind, Replica, Unhealthy};
use millstream_node_world::spawn;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::Service;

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
    /// The node serves reads, but accepts no writes. The hold has begun after `since`.
    Held { kind: HoldKind, since: Instant },
}

/// Follows the obstacle of a node until it stops. The node is unavailable if it cannot serve for `patience`.
pub(crate) fn follow(replica: Replica, patience: Duration) -> watch::Receiver<Option<Obstacle>> {
    let (sender, obstacle) = watch::channel(None);
    let mut checked_at = Instant::now();
    spawn(async move {
        let mut failing_since = None;
        loop {
            // Subscribed before the check, so that a later change is not missed.
            let changed = replica.leadership_changed();
            if !replica.is_ready() {
                sender.send_replace(Some(Obstacle::Unavailable));
                return;
            }
            let now = Instant::now();
            failing_since = cannot_serve(&replica).then(|| failing_since.unwrap_or(now));
            let next = match (*sender.borrow(), replica.hold()) {
                _ if failing_since.is_some_and(|since| since + patience <= now) => Some(Obstacle::Unavailable),
                (known @ Some(Obstacle::Held { kind, .. }), Some(hold)) if kind == hold => known,
                (_, hold) => hold.map(|kind| Obstacle::Held { kind, since: checked_at }),
            };
            sender.send_if_modified(|known| std::mem::replace(known, next) != next);
            checked_at = now;
            let _ = tokio::time::timeout(CHECK_INTERVAL, changed).await;
        }
    });
    obstacle
}

fn cannot_serve(replica: &Replica) -> bool {
    // All nodes must apply a heavy command, and a standby that loads its data is held.
    let may_be_behind = || replica.is_busy() || replica.hold() == Some(HoldKind::Standby);
    replica.time_without_leader().is_some() || replica.health() == Err(Unhealthy::Behind) && !may_be_behind()
}

/// What a client or an operator can do about a hold. A release is advised only where no other site has taken over.
fn advice(kind: HoldKind) -> &'static str {
    match kind {
        HoldKind::Held => {
            "this restored cluster is held, and accepts no writes; if the original cluster has stopped and no other has \
             replaced it, run `millstream cluster release`"
        }
        HoldKind::Forming => "this restored cluster accepts no writes until all its members have the data",
        HoldKind::Standby => "this site is a standby, and accepts no writes; use the site that it follows",
        HoldKind::Promoted => "this standby has been released, but accepts no writes until it has restarted",
        HoldKind::Stopped => {
            "this site accepts no writes during a switch to its standby; if `millstream cluster switch` was interrupted, \
             repeat it"
        }
        HoldKind::Switched => "this site has switched to its standby, and accepts no writes; use the other site",
    }
}

impl Service {
    /// Why the clients of this node should go elsewhere; `None` if they should stay.
    pub fn obstacle(&self) -> Option<Obstacle> {
        // The end of a hold counts at once.
        self.obstacle.borrow().filter(|obstacle| *obstacle == Obstacle::Unavailable || self.replica.hold().is_some())
    }

    /// Resolves when there is an obstacle, which may be at once.
    pub async fn obstructed(&self) -> Obstacle {
        self.obstructed_by(|_| true).await
    }

    /// Resolves when there is an obstacle that `counts`.
    pub(crate) async fn obstructed_by(&self, counts: impl Fn(Obstacle) -> bool) -> Obstacle {
        let mut changes = self.obstacle.clone();
        loop {
            changes.mark_unchanged();
            if let Some(obstacle) = self.obstacle().filter(|obstacle| counts(*obstacle)) {
                return obstacle;
            }
            if changes.changed().await.is_err() {
                // The node stops, and the obstacle is final.
                return std::future::pending().await;
            }
        }
    }

    /// The text for a refused write, if this node is held. It replaces that of `Refusal::Held`, which does not know the kind.
    pub fn hold_advice(&self) -> Option<&'static str> {
        self.replica.hold().map(advice)
    }

    /// Succeeds if this node is ready and not held. Otherwise returns the reason, for an operator.
    pub fn accepts_writes(&self) -> Result<(), String> {
        match self.hold_advice() {
            Some(advice) => Err(advice.to_owned()),
            None => self.replica.health().map_err(|reason| reason.to_string()),
        }
    }

    /// The client addresses of the members, if this node cannot serve and they may. Empty during an ordinary election.
    pub fn alternative_nodes(&self) -> Vec<String> {
        if !self.replica.is_cut_off() && self.obstacle() != Some(Obstacle::Unavailable) {
            return Vec::new();
        }
        let addresses = self.replica.status().members.into_iter().map(|member| member.client_address);
        addresses.filter(|address| !address.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_release_is_advised_while_another_site_may_accept_writes() {
        for kind in [HoldKind::Standby, HoldKind::Promoted, HoldKind::Stopped, HoldKind::Switched] {
            assert!(!advice(kind).contains("cluster release"), "{kind:?}");
        }
        assert!(advice(HoldKind::Held).contains("cluster release"));
    }
}
