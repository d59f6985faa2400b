use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::levels::Version;
use crate::types::names::Key;
use crate::types::refusal::Refusal;

/// Raises the [feature level](crate::levels) of the cluster to that of a version, and switches to its rules.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FinishUpgrade {
    #[n(0)]
    pub version: Version,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct UpgradeFinished {}

impl Apply for FinishUpgrade {
    type Reply = UpgradeFinished;

    fn keys(&self) -> Vec<&Key> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        Ok(())
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<UpgradeFinished, Stop> {
        let (version_before, defaults_before) = (context.state.version(), context.state.keyspace.built_in);
        context.state.finish_upgrade(self.version);
        if version_before < Some(Version::V0_8) && Version::V0_8 <= self.version {
            context.state.keyspace.adopt_new_defaults(defaults_before.idempotency_keys_max, context.index);
        }
        Ok(UpgradeFinished {})
    }
}
