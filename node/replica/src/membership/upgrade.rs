//! Finishes an upgrade: the leader proposes [`FinishUpgrade`] once all members run this version.
//!
//! Before that log entry, nothing is stored that the previous version cannot read. If any member has `--manual-upgrade`, the entry
//! waits for an operator.

use std::time::Duration;

use millstream_streams::FinishUpgrade;
use millstream_streams::levels::{FEATURE_LEVEL, Version};

use crate::handle::{Members, Replica};

/// Time between two attempts.
const INTERVAL: Duration = Duration::from_millis(100);

/// Runs until the upgrade is finished. The next attempt repeats what fails.
pub(crate) fn finish_upgrade_when_possible(replica: &Replica) {
    replica.spawn_until_stopping(|replica| async move {
        while !replica.members().is_upgrade_finished() {
            tokio::time::sleep(INTERVAL).await;
            if replica.leader().leads_for().is_some()
                && replica.writes().set_first_version().await.is_ok()
                && replica.members().is_upgrade_due()
            {
                let _ = replica.writes().propose(None, FinishUpgrade { version: Version::NEWEST }.into()).await;
            }
        }
        tracing::info!(feature_level = FEATURE_LEVEL, "the cluster uses the formats of this version");
    });
}

impl Members<'_> {
    /// Whether the state of this node has the formats of this version.
    pub fn is_upgrade_finished(self) -> bool {
        self.replica.inner.shared.version() == Some(Version::NEWEST)
    }

    /// Whether the upgrade is about to finish by itself.
    pub(crate) fn is_upgrade_due(self) -> bool {
        // The flags are checked last, because they arrive together with the versions.
        self.has_upgrade_to_finish() && self.check_upgraded().is_ok() && !self.is_upgrade_manual()
    }

    /// Why the log of this leader has no first command yet. `None` if it has one, and on a standby.
    pub(crate) fn unfinished_creation(self) -> Option<String> {
        if self.has_cluster() || self.replica.hold().is_some() {
            return None;
        }
        Some(match self.check_none_is_earlier() {
            Ok(()) => "it is still creating the cluster".to_owned(),
            Err(problem) => {
                format!("it cannot create the cluster, because {problem}; start this version on all members")
            }
        })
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

    fn has_cluster(self) -> bool {
        !self.replica.inner.shared.identities().cluster_id.is_empty()
    }

    /// A held cluster finishes after its release, and a standby with the cluster that it follows.
    fn has_upgrade_to_finish(self) -> bool {
        self.has_cluster() && self.replica.hold().is_none() && !self.is_upgrade_finished()
    }

    fn is_upgrade_manual(self) -> bool {
        let shared = &self.replica.inner.shared;
        shared.config.manual_upgrade || self.ids().iter().any(|id| shared.feature_levels.is_manual(*id))
    }
}
