//! Finishes an upgrade: the leader proposes [`FinishUpgrade`] once all members run this version.
//!
//! Before that log entry, nothing is stored that the previous version cannot read. If any member has `--manual-upgrade`, the entry
//! waits for an operator. That setting is a flag and no part of the state, because version 0.6.0 could not store it.

use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_node_types::NodeId;
use millstream_streams::levels::{FEATURE_LEVEL, VERSION_0_6, Version};
use millstream_streams::{Command, FinishUpgrade};
use tokio::time::Instant;

use super::bootstrap::is_registered;
use crate::handle::{Members, Replica};
use crate::outcome::{Freshness, Leadership, Unavailable};

/// Time between two attempts.
const INTERVAL: Duration = Duration::from_millis(100);
/// The longest time for which a command waits for an upgrade that is about to finish, and the time between two checks.
const WAIT_MAX: Duration = Duration::from_secs(5);
const WAIT_INTERVAL: Duration = Duration::from_millis(10);

/// Runs until the upgrade is finished.
pub(crate) fn finish_upgrade_when_possible(replica: &Replica) {
    replica.spawn_until_stopping(|replica| async move {
        while !replica.members().is_upgrade_finished() {
            tokio::time::sleep(INTERVAL).await;
            replica.members().finish_upgrade_if_automatic().await;
        }
        tracing::info!(feature_level = FEATURE_LEVEL, "the cluster uses the formats of this version");
    });
}

impl Members<'_> {
    /// Whether the state of this node has the formats of this version.
    pub fn is_upgrade_finished(self) -> bool {
        self.replica.inner.shared.feature_level() == FEATURE_LEVEL
    }

    /// Finishes the upgrade if this node leads, and needs no operator for that. The next call repeats what fails.
    pub(crate) async fn finish_upgrade_if_automatic(self) {
        self.continue_creation().await;
        if self.replica.leader().leads_for().is_some() && self.is_upgrade_due() {
            let _ = self.replica.writes().propose(None, FinishUpgrade { version: Version::NEWEST }.into()).await;
        }
    }

    /// Notes that the cluster is new, if the node that created it has lost the leadership or the answer before any registration.
    async fn continue_creation(self) {
        let is_new_cluster = &self.replica.inner.shared.feature_levels.is_new_cluster;
        // Without the barrier, an old cluster could look like this while it replays the start of its log.
        if !is_new_cluster.load(Ordering::Relaxed)
            && self.replica.leader().leads_for().is_some()
            && self.has_upgrade_to_finish()
            && self.is_unused()
            && self.replica.reads().barrier(Freshness::Linearizable).await.is_ok()
            && self.is_unused()
        {
            is_new_cluster.store(true, Ordering::Relaxed);
        }
    }

    /// Whether no node has registered in this cluster, which does not come from a backup either.
    fn is_unused(self) -> bool {
        // The copy can lag behind the state. It saves each command the state's lock during an unfinished upgrade.
        let may_be_unused = self.replica.inner.shared.identities().nodes.is_empty();
        may_be_unused && self.replica.with_state(|state| state.nodes().next().is_none() && !state.is_restored())
    }

    /// Whether a new cluster must still turn on the features, before it takes a registration or a command of a client. After a
    /// registration, the next leader could not tell that the cluster is new. A command would follow the rules of the first release.
    pub fn must_finish_creation(self) -> bool {
        !self.is_upgrade_finished() && self.is_unused() && self.replica.hold().is_none() && !self.has_earlier_member()
    }

    /// Waits until a new cluster has the features of this version. Returns at once in any other cluster.
    ///
    /// # Errors
    ///
    /// [`Unavailable::NotLeader`] or [`Unavailable::NoLeader`], if this node does not lead or takes too long. The caller may retry.
    pub async fn wait_for_creation(self) -> Result<(), Unavailable> {
        let deadline = Instant::now() + WAIT_MAX;
        while self.must_finish_creation() {
            match self.replica.leader().current() {
                Leadership::Leader { .. } if Instant::now() < deadline => tokio::time::sleep(WAIT_INTERVAL).await,
                Leadership::Leader { .. } | Leadership::NoLeader => return Err(Unavailable::NoLeader),
                Leadership::Follower { leader } => return Err(Unavailable::NotLeader(leader)),
            }
        }
        Ok(())
    }

    /// Whether the upgrade is about to finish by itself.
    pub(crate) fn is_upgrade_due(self) -> bool {
        // The flags are checked last, because they arrive together with the versions.
        self.has_upgrade_to_finish() && self.check_upgraded().is_ok() && !self.is_upgrade_manual()
    }

    /// Returns true if the command may need the newest features, and this leader is about to turn them on. The caller should
    /// [wait](Self::wait_for_upgrade), because the command might be refused.
    pub fn is_about_to_support(self, command: &Command) -> bool {
        // The levels up to that of 0.6.0 need no finished upgrade.
        let usable_level = self.replica.inner.shared.feature_level().max(VERSION_0_6);
        !self.is_upgrade_finished()
            && (usable_level < command.feature_level() || command.has_scripts())
            && !matches!(command, Command::FinishUpgrade(_))
            && self.is_finishing_upgrade()
    }

    /// Waits while this leader is about to finish the upgrade, but not forever: a full disk can prevent that.
    pub async fn wait_for_upgrade(self) {
        let deadline = Instant::now() + WAIT_MAX;
        while self.is_finishing_upgrade() && Instant::now() < deadline {
            tokio::time::sleep(WAIT_INTERVAL).await;
        }
    }

    fn is_finishing_upgrade(self) -> bool {
        // The first leader of a restored cluster finishes the upgrade before it registers.
        let is_starting = || !is_registered(self.replica) && self.check_upgraded().is_ok();
        !self.is_upgrade_finished()
            && self.replica.leader().leads_for().is_some()
            && self.replica.hold().is_none()
            && (self.is_upgrade_due() || self.must_finish_creation() || is_starting())
    }

    /// Whether this cluster is being created, and does not have the features of this version yet.
    pub(crate) fn is_being_created(self) -> bool {
        let shared = &self.replica.inner.shared;
        let is_new =
            shared.feature_levels.is_new_cluster.load(Ordering::Relaxed) || shared.identities().nodes.is_empty();
        is_new && self.replica.hold().is_none() && !self.is_upgrade_finished()
    }

    /// Why the upgrade is not finished, for the operator. `None` if it is, or if it is about to finish by itself.
    pub fn unfinished_upgrade(self) -> Option<String> {
        if !self.has_upgrade_to_finish() {
            return None;
        }
        match self.check_upgraded() {
            Err(problem) => Some(format!("the upgrade is not finished: {problem}")),
            Ok(()) if self.is_upgrade_manual() => Some(
                "the upgrade is not finished, so the new features are off; run `millstream cluster finish-upgrade`, after which \
                 the nodes cannot go back to the previous version"
                    .to_owned(),
            ),
            Ok(()) => None,
        }
    }

    /// A held cluster finishes after its release, and a standby with the cluster that it follows.
    fn has_upgrade_to_finish(self) -> bool {
        let has_cluster = !self.replica.inner.shared.identities().cluster_id.is_empty();
        has_cluster && self.replica.hold().is_none() && !self.is_upgrade_finished()
    }

    fn is_upgrade_manual(self) -> bool {
        let shared = &self.replica.inner.shared;
        let has_flag = |id: &NodeId| shared.feature_levels.of(*id).is_some_and(|support| support.is_manual);
        !shared.feature_levels.is_new_cluster.load(Ordering::Relaxed)
            && (shared.config.manual_upgrade || self.ids().iter().any(has_flag))
    }
}
