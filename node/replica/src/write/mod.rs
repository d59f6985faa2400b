//! The way of a command into the log: it waits in one of the [`queues`] until [`order`] starts it. [`propose`] takes it
//! through [`admission`] to the [`proposer`], which passes it to openraft.
//! [`sandbox`] tries commands before they are proposed, [`timers`] proposes the timers that are due,
//! and [`first_version`] the command that precedes all others.

pub(super) mod admission;
pub(super) mod clone;
mod early_reads;
mod first_version;
mod full_streams;
pub(super) mod order;
mod propose;
pub(super) mod proposed;
pub(super) mod proposer;
pub(super) mod queues;
pub(super) mod sandbox;
mod shared_reads;
mod stored_entries;
pub(super) mod timers;
