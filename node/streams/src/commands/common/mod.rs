//! What all commands have in common: their encoding, and how the state applies them.
//!
//! - [`apply`]: the trait that a command implements. [`command`]: the enums of all commands and replies.
//! - [`proposal`], [`parts`] and [`nesting`]: the encoding of commands in the log.
//! - [`applied`]: the results of a log entry. [`read_ahead`] finds the blocks that an entry will need.
//! - [`requests`] applies each request once. [`rule_set`] lists the steps and limits that earlier releases replace.
//! - [`effects`]: the writes of scripts.
//! - [`full_streams`], [`quota_check`] and [`quota_rules`] refuse requests for which there is no room. [`declarers`] lets the write
//!   rate of a user bound its recurring schedules.
//! - [`expiry`] deletes what has expired. [`notify`] and [`stream_events`] publish keyspace notifications.
//! - [`transaction_limits`] and [`transaction_memory`]: the limits that the commands of a transaction share. [`conditions`] refuses
//!   a transaction that was stored before.
//! - [`dead_letters`] finds those of cancelled and erased entries.
//! - [`unfinished_upgrade`] writes a retention as the previous version needs it.

pub(super) mod applied;
pub(crate) mod apply;
pub(super) mod command;
pub(super) mod conditions;
pub(super) mod dead_letters;
mod declarers;
pub(super) mod effects;
mod expiry;
pub(super) mod full_streams;
pub(crate) mod guard;
mod hold;
pub(super) mod nesting;
mod notify;
pub(super) mod parts;
mod pause;
pub(super) mod proposal;
pub(crate) mod quota_check;
pub(super) mod quota_rules;
pub(super) mod read_ahead;
pub(super) mod removal;
pub(crate) mod requests;
pub(crate) mod rule_set;
mod stream_events;
mod transaction_limits;
pub(super) mod transaction_memory;
mod unfinished_upgrade;
