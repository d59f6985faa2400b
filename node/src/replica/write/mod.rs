//! The way of a command into the log: admission, and batches of proposals. [`sandbox`] tries
//! commands before they are proposed.

pub(super) mod admission;
pub(super) mod proposer;
pub(super) mod sandbox;
pub(super) mod timers;
