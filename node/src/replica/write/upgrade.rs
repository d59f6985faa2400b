//! Switches the state to the rules and limits of 0.4.0 for values, scripts and policies, once all members support them.
//!
//! The leader does that before the first command that depends on it. So a cluster without such commands writes nothing that 0.3.0
//! could not read.

use millstream_streams::commands::values::KeyWrite;
use millstream_streams::levels::VERSION_0_4;
use millstream_streams::{ClusterLimits, Command, WriteValues};

use crate::replica::handle::Replica;
use crate::replica::outcome::{Leadership, Unavailable};

impl Replica {
    /// The limits of the cluster, as of the last applied command.
    pub(crate) fn cluster_limits(&self) -> ClusterLimits {
        self.inner.shared.limits().unwrap_or(ClusterLimits::DEFAULT)
    }

    /// Returns true if this node must call [`upgrade`](Self::upgrade) before it executes a command.
    pub(crate) fn needs_upgrade(&self, command: &Command) -> bool {
        self.inner.shared.limits().is_none()
            && (command.depends_on_upgrade() || self.inner.shared.has_policies() && command.needs_permission())
            && matches!(self.leadership(), Leadership::Leader { .. })
            && VERSION_0_4 <= self.feature_level()
    }

    /// After an error, the command that needs the upgrade must not be proposed.
    pub(crate) async fn upgrade(&self) -> Result<(), Unavailable> {
        let _turn = self.stop_proposals(async {}).await;
        if self.inner.shared.limits().is_some() {
            return Ok(());
        }
        let upgrade = WriteValues::internal(Vec::new(), KeyWrite::SetLimits(Vec::new())).into();
        match self.propose_now(None, &upgrade, self.users_changed_at(), None, || {}).await {
            // After a refusal, the command follows the earlier rules, and the next one tries again.
            Ok(_) | Err(Unavailable::DiskFull { .. }) => Ok(()),
            Err(Unavailable::CommitUnknown(_) | Unavailable::Stopped) => Err(Unavailable::NoLeader),
            Err(unavailable) => Err(unavailable),
        }
    }
}
