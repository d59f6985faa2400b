//! The commands on streams: for each a parser, which knows the order of Redis's checks and its errors, and an encoder of its
//! reply. The command table names both in the row of the command.

pub(super) mod append;
pub(super) mod capacity;
pub(super) mod defaults;
pub(super) mod groups;
pub(super) mod info;
pub(super) mod key_field;
pub(super) mod named_schedules;
pub(super) mod pending;
pub(super) mod policy;
pub(super) mod policy_options;
pub(super) mod quotas;
pub mod reads;
pub(super) mod removal;
pub(super) mod schedule;
#[cfg(test)]
mod tests;
