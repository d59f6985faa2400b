//! The way of a command into the log: admission, the leader's time, and batches of proposals.

pub(super) mod admission;
pub(super) mod proposer;
pub(super) mod time;
pub(super) mod timers;
