//! Reads: access to the state, the read barrier, and the confirmation of leadership that the barrier needs.

pub(super) mod barrier;
pub(super) mod confirmation;
mod state;
