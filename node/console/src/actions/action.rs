//! The actions, by the names that they have in addresses.

use crate::failure::{Failure, Result};
use crate::parameters::Parameters;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Append,
    Trim,
    Retention,
    KeyField,
    Compaction,
    Erase,
    Run,
    Cancel,
    Repeat,
    PauseSchedule,
    ResumeSchedule,
    TriggerSchedule,
    DeleteSchedule,
    CancelJob,
    Acknowledge,
    Release,
    ReleaseAll,
    Redrive,
    Discard,
    Pause,
    Resume,
    Policy,
    Move,
}

impl Action {
    pub(super) fn of(parameters: &Parameters) -> Result<Self> {
        Ok(match parameters.text("do") {
            "append" => Self::Append,
            "trim" => Self::Trim,
            "retention" => Self::Retention,
            "key-field" => Self::KeyField,
            "compaction" => Self::Compaction,
            "erase" => Self::Erase,
            "run" => Self::Run,
            "cancel" => Self::Cancel,
            "repeat" => Self::Repeat,
            "pause-schedule" => Self::PauseSchedule,
            "resume-schedule" => Self::ResumeSchedule,
            "trigger-schedule" => Self::TriggerSchedule,
            "delete-schedule" => Self::DeleteSchedule,
            "cancel-job" => Self::CancelJob,
            "acknowledge" => Self::Acknowledge,
            "release" => Self::Release,
            "release-all" => Self::ReleaseAll,
            "redrive" => Self::Redrive,
            "discard" => Self::Discard,
            "pause" => Self::Pause,
            "resume" => Self::Resume,
            "policy" => Self::Policy,
            "move" => Self::Move,
            _ => return Err(Failure::not_found("The console has no such action.")),
        })
    }

    /// Whether the action checks this node's state for another user's change, so that this state must be up to date.
    pub(super) fn needs_current_state(self) -> bool {
        matches!(
            self,
            Self::Retention | Self::KeyField | Self::Compaction | Self::Policy | Self::Repeat | Self::CancelJob
        )
    }
}
