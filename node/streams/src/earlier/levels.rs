//! The feature levels before 0.7.0, and the switches of the rules in their logs.
//!
//! Those releases had no [`FinishUpgrade`](crate::FinishUpgrade). Instead, the state has recorded the level of each new command that
//! succeeded. Replicas compare that number, so a replay must record the same one.

use crate::commands::values::{KeyWrite, StringWrite, ValueWrite};
use crate::commands::{BatchMode, Command, Reply, WriteValues};
use crate::levels::{VERSION_0_7, VERSION_0_8};
use crate::state::meta::Meta;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::rules::Rules;

/// Policies of consumer groups, and scheduled entries.
const WITH_POLICIES: u32 = 7;
/// Values of other types than streams, scripts and pub/sub.
const WITH_VALUES: u32 = 8;
/// The addresses of the nodes for Redis clients.
const WITH_REDIS_ADDRESSES: u32 = 9;
const VERSION_0_4: u32 = 10;
const VERSION_0_5: u32 = 11;
const VERSION_0_6: u32 = 12;

/// The level that the state records for a command that has succeeded. Operations and effects record their own.
pub(super) fn recorded_level(command: &Command, reply: &Reply) -> Option<u32> {
    Some(match (command, reply) {
        (_, Reply::EntryScheduled(scheduled)) if !scheduled.duplicate => WITH_POLICIES,
        (Command::SetPolicy(_) | Command::PauseGroup(_), _) => WITH_POLICIES,
        (Command::CommitScripts(_) | Command::Publish(_) | Command::ReportSubscribers(_), _) => WITH_VALUES,
        (Command::ChangeUsers(change), _) if change.set.iter().any(|user| user.channels.is_some()) => WITH_VALUES,
        (Command::WriteValues(write), _) => level_of_write(&write.operation),
        (Command::RegisterRedisAddress(register), Reply::RedisAddressRegistered(done)) if done.is_recorded => {
            if register.sentinel_address.is_some() {
                VERSION_0_4
            } else {
                WITH_REDIS_ADDRESSES
            }
        }
        (Command::Batch(batch), _) if matches!(batch.mode, BatchMode::Transaction { .. }) => VERSION_0_4,
        (Command::Import(import), _) if import.step.is_of_0_5() => VERSION_0_5,
        (Command::Import(_) | Command::Offload(_) | Command::SetTimeOffset(_), _) => VERSION_0_4,
        (Command::SetCapacity(_) | Command::SetDefaults(_), _) => VERSION_0_5,
        (_, Reply::HoldSet(hold)) if hold.is_set => VERSION_0_5,
        (_, Reply::ExpectationsSet(expectations)) if expectations.is_set => VERSION_0_6,
        _ => return None,
    })
}

fn level_of_write(operation: &ValueWrite) -> u32 {
    match operation {
        ValueWrite::Key(KeyWrite::SetRules(_)) => VERSION_0_5,
        ValueWrite::Key(KeyWrite::SetLimits(limits))
            if limits.iter().any(|(limit, _)| *limit == ClusterLimit::RequestKeys) =>
        {
            VERSION_0_6
        }
        ValueWrite::Key(KeyWrite::SetLimits(_) | KeyWrite::SetEvents(_))
        | ValueWrite::String(
            StringWrite::CompareAndSet { .. } | StringWrite::DeleteIf(_) | StringWrite::SetManyAndExpire { .. },
        )
        | ValueWrite::Bit(_)
        | ValueWrite::Field(_) => VERSION_0_4,
        _ => WITH_VALUES,
    }
}

impl Meta {
    /// The level of the row with the origin, or of the hold. At a promotion, nodes of two versions must write the same one.
    pub(crate) fn level_after_restore(&self, is_held: bool) -> Option<u32> {
        self.feature_level.max(Some(if is_held { VERSION_0_5 } else { VERSION_0_4 }))
    }

    /// Nodes of 0.7.0 drop the finalization at a promotion, so all nodes do until the upgrade is finished.
    pub(crate) fn keeps_finalization(&self) -> bool {
        Some(VERSION_0_8) <= self.feature_level
    }
}

impl Rules {
    /// The feature level that all members need for these rules.
    pub fn feature_level(self) -> u32 {
        match self {
            Rules::V0_3 => 0,
            Rules::V0_4 => VERSION_0_4,
            Rules::V0_5 => VERSION_0_5,
            Rules::V0_6 => VERSION_0_6,
            Rules::V0_7 => VERSION_0_7,
            Rules::V0_8 => VERSION_0_8,
        }
    }

    /// The newest rules that members of this feature level can follow.
    pub fn supported_at(level: u32) -> Rules {
        Rules::ALL.into_iter().rfind(|rules| rules.feature_level() <= level).unwrap_or_default()
    }
}

impl WriteValues {
    /// The command with which the release of these rules has switched to them. Tests write earlier logs with it.
    pub fn switch_to(rules: Rules) -> WriteValues {
        let operation = match rules {
            Rules::V0_3 => KeyWrite::Nothing,
            Rules::V0_4 => KeyWrite::SetLimits(Vec::new()),
            later => KeyWrite::SetRules(later),
        };
        WriteValues::internal(Vec::new(), operation)
    }
}
