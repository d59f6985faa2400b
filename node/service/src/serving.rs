//! What a node tells its protocols and its clients about an [`Obstacle`].

use millstream_node_replica::HoldKind;

use crate::LocalNode;
use crate::obstacle::Obstacle;

/// What a client or an operator can do about a hold. A release is advised only where no other site has taken over.
fn advice(kind: HoldKind) -> &'static str {
    match kind {
        HoldKind::Held => {
            "this restored cluster is held, and accepts no writes; if the original cluster has stopped and no other has \
             replaced it, run `millstream cluster release`"
        }
        HoldKind::Empty => {
            "this cluster began empty beside the archive of an earlier one, and accepts no writes; restore that archive, or, if \
             the new start is intended, run `millstream cluster accept empty-start`"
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

impl LocalNode<'_> {
    /// Why the clients of this node should go elsewhere; `None` if they should stay.
    pub fn obstacle(self) -> Option<Obstacle> {
        // The end of a hold counts at once.
        self.0
            .obstacle
            .borrow()
            .filter(|obstacle| *obstacle == Obstacle::Unavailable || self.0.replica.hold().is_some())
    }

    /// Resolves when there is an obstacle, which may be at once.
    pub async fn obstructed(self) -> Obstacle {
        self.obstructed_by(|_| true).await
    }

    /// Resolves when there is an obstacle that `counts`.
    pub(crate) async fn obstructed_by(self, counts: impl Fn(Obstacle) -> bool) -> Obstacle {
        let mut changes = self.0.obstacle.clone();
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
    pub fn hold_advice(self) -> Option<&'static str> {
        self.0.replica.hold().map(advice)
    }

    /// Succeeds if this node is ready and not held. Otherwise returns the reason, for an operator.
    pub fn accepts_writes(self) -> Result<(), String> {
        match self.hold_advice() {
            Some(advice) => Err(advice.to_owned()),
            None => self.0.replica.health().check().map_err(|reason| reason.to_string()),
        }
    }

    /// The client addresses of the members, if this node cannot serve and they may. Empty during an ordinary election.
    pub fn alternative_nodes(self) -> Vec<String> {
        if !self.0.replica.leader().is_cut_off() && self.obstacle() != Some(Obstacle::Unavailable) {
            return Vec::new();
        }
        let addresses = self.0.replica.status().members.into_iter().map(|member| member.client_address);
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
