//! Reads: access to the state, the read barrier with its confirmation of leadership, and reading ahead for replays.

pub(super) mod barrier;
pub(super) mod confirmation;
pub(super) mod readers;
mod replays;
mod state;
