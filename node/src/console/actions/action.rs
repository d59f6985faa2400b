//! The actions, by the names that they have in addresses.

use crate::console::failure::{Failure, Result};
use crate::console::parameters::Parameters;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Append,
    Trim,
    Acknowledge,
    Release,
    Redrive,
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
            "acknowledge" => Self::Acknowledge,
            "release" => Self::Release,
            "redrive" => Self::Redrive,
            "pause" => Self::Pause,
            "resume" => Self::Resume,
            "policy" => Self::Policy,
            "move" => Self::Move,
            _ => return Err(Failure::not_found("The console has no such action.")),
        })
    }
}
