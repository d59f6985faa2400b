//! Switches the state to the newest [`Rules`] that all members support.
//!
//! A finished upgrade includes that switch. Until then, the leader switches before the first command that may depend on the rules.

use millstream_streams::{ClusterLimits, Command, RequestId, Rules, WriteValues};

use crate::handle::{Reads, Writes};
use crate::outcome::{Leadership, Unavailable};

impl Reads<'_> {
    /// The limits of the cluster, as of the last applied command.
    pub fn cluster_limits(self) -> ClusterLimits {
        self.replica.inner.shared.limits().unwrap_or(ClusterLimits::DEFAULT)
    }

    /// The log index at which deletions were last finalized; 0 if never. It does not wait for the state.
    pub fn finalization_index(self) -> u64 {
        *self.replica.inner.shared.finalization_index.borrow()
    }
}

impl Writes<'_> {
    /// Returns true if this node must call [`upgrade`](Self::upgrade) before it executes a command.
    pub fn needs_upgrade(self, request: Option<RequestId>, command: &Command) -> bool {
        let shared = &self.replica.inner.shared;
        let rules = shared.rules();
        let may_depend = match rules {
            Rules::NEWEST => false,
            _ if request.is_some_and(|request| request.is_key()) || command.depends_on_rules_of_0_5() => true,
            Rules::V0_3 => {
                command.depends_on_rules_of_0_4() || shared.streams_depend_on_rules() && command.needs_permission()
            }
            _ => command.needs_permission() && !matches!(command, Command::Query(_)),
        };
        may_depend
            && matches!(self.replica.leader().current(), Leadership::Leader { .. })
            && rules < Rules::supported_at(self.replica.members().feature_level())
    }

    /// After an error, the command that needs the upgrade must not be proposed.
    pub async fn upgrade(self) -> Result<(), Unavailable> {
        let turn = self.take_turn().await?;
        let supported = Rules::supported_at(self.replica.members().feature_level());
        if supported <= self.replica.inner.shared.rules() {
            return Ok(());
        }
        let upgrade = WriteValues::switch_to(supported).into();
        match turn.propose(upgrade, self.replica.reads().users_changed_at()).await {
            // After a refusal, the command follows the earlier rules, and the next one tries again.
            Ok(_) | Err(Unavailable::DiskFull { .. }) => Ok(()),
            Err(Unavailable::CommitUnknown(_) | Unavailable::Stopped) => Err(Unavailable::NoLeader),
            Err(unavailable) => Err(unavailable),
        }
    }
}
