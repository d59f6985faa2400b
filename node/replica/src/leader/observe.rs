//! Tells the services which node leads, and lets them wait for a change.

use std::time::Duration;

use millstream_node_types::NodeId;

use super::leadership::{View, leadership_of};
use crate::handle::Leader;
use crate::outcome::Leadership;

impl Leader<'_> {
    /// Who leads and can serve calls, as far as this node knows.
    pub fn current(self) -> Leadership {
        let leadership = leadership_of(&self.replica.inner.shared, &self.replica.inner.raft);
        if leadership == Leadership::NoLeader {
            self.replica.inner.shared.contact.note_no_leader_seen();
        }
        leadership
    }

    /// For how long this node has led; `None` if it does not.
    pub fn leads_for(self) -> Option<Duration> {
        let leadership = self.current();
        let Leadership::Leader { .. } = leadership else { return None };
        let now = self.replica.inner.shared.world.clock.monotonic();
        let view = self.replica.inner.view.borrow();
        // If the view does not show it yet, it has just begun.
        let since = if view.leadership == leadership { view.since } else { now };
        Some(now.saturating_sub(since))
    }

    /// For how long this node has known no leader; `None` if it knows one.
    pub fn time_without_leader(self) -> Option<Duration> {
        let view = self.replica.inner.view.borrow();
        let now = || self.replica.inner.shared.world.clock.monotonic();
        (view.leadership == Leadership::NoLeader).then(|| now().saturating_sub(view.since))
    }

    /// Resolves when this node has known no leader for `time` without interruption, counted from this call at the
    /// earliest.
    pub async fn without_leader_for(self, time: Duration) {
        let mut view = self.replica.inner.view.clone();
        let has_leader = |view: &View| view.leadership != Leadership::NoLeader;
        // The channel is closed only when the replica is dropped.
        while view.wait_for(|view| !has_leader(view)).await.is_ok() {
            if !tokio::time::timeout(time, view.wait_for(has_leader)).await.is_ok_and(|found| found.is_ok()) {
                return;
            }
        }
    }

    /// Whether this node has no leader, and hears no majority or cannot connect to the leader. In contrast to an election, waiting
    /// here probably does not help, while other nodes may serve.
    pub fn is_cut_off(self) -> bool {
        self.replica.inner.shared.contact.is_cut_off()
    }

    /// Resolves when this node [is cut off](Self::is_cut_off), which may be at once.
    pub async fn cut_off(self) {
        self.replica.inner.shared.contact.cut_off().await;
    }

    /// Resolves when a node other than `node_id` leads.
    pub async fn replaced(self, node_id: NodeId) {
        let is_other = |view: &View| match &view.leadership {
            Leadership::Leader { .. } => true,
            Leadership::Follower { leader } => leader.node_id != node_id,
            Leadership::NoLeader => false,
        };
        let mut view = self.replica.inner.view.clone();
        // The view can be behind the caller, and still show the predecessor of that node.
        view.mark_unchanged();
        while view.changed().await.is_ok() {
            if is_other(&view.borrow_and_update()) {
                return;
            }
        }
        std::future::pending().await
    }

    /// Resolves when the leader, its term or the readiness of this node differs from what it was at the call. Also resolves when
    /// there is a leader again after [`current`](Self::current) has found none, however short that time was.
    pub fn changed(self) -> impl Future<Output = ()> + Send + use<> {
        let mut view = self.replica.inner.view.clone();
        view.mark_unchanged();
        async move {
            // An error means that the replica is being dropped, which is a change as well.
            let _ = view.changed().await;
        }
    }
}
