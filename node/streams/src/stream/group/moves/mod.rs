//! The moves of entries that involve several parts of a group, and the questions that decide them.

mod capacity;
mod claims;
mod deferral;
mod policy_change;
mod reading;
mod replay;
pub(crate) mod retries;
mod turn_order;
mod waits;
