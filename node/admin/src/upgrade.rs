//! An operator finishes an upgrade.

use millstream_node_replica::Freshness;
use millstream_streams::levels::{FEATURE_LEVEL, Version};
use millstream_streams::{FinishUpgrade, Refusal};

use crate::{Admin, Caller, Error, Result, Unavailable};
use millstream_node_service::audit::{Action, Effect};

impl Admin {
    /// Lets the cluster use the formats of this version. Returns false if it does so already. The leader refuses this unless all
    /// members run that version.
    pub async fn finish_upgrade(&self, caller: &Caller) -> Result<bool> {
        if self.is_standby() {
            let problem = "this node is a standby; finish the upgrade of the cluster that it follows";
            return Err(Refusal::invalid("upgrade", problem).into());
        }
        self.replica.reads().barrier(Freshness::Linearizable).await?;
        if self.replica.members().is_upgrade_finished() {
            return Ok(false);
        }
        let action = Action::administrative("cluster|finish-upgrade", format!("feature level {FEATURE_LEVEL}"));
        let command = FinishUpgrade { version: Version::NEWEST }.into();
        // The leader checks that too, but one of an earlier version would not name the node.
        self.replica.members().check_supported(&command)?;
        let committed = self.service.internal().execute_for_node(&command).await;
        if let Err(Error::Unavailable(Unavailable::CommitUnknown(_))) = committed {
            self.service.records().audit(caller, action.clone(), Effect::Unknown);
        }
        committed?.outcome?;
        self.service.records().audit(caller, action, Effect::Done(None));
        Ok(true)
    }
}
