//! Waiting reads: they register here and are woken when a change to the state concerns them, never by a timer.
//!
//! - A [`Reader`] waits for new entries in any of its streams. A new entry wakes every reader of its stream.
//! - A [`GroupWaiter`] waits for entries that its consumer group can deliver. Each group of a stream has a queue (FIFO); as
//!   many waiters are woken as there are new entries. Released pending entries wake only waiters that claim,
//!   unless the group has a policy. Blocking pops use the same queues. On the leader, an append wakes these waiters before its
//!   commit: see `offers`.
//!
//! Both register *before* they read the state, so a change between the read and the wait is not missed.
//!
//! A woken group waiter has to read the state. If it is dropped before it has done so (its client disconnected, its
//! proposal failed), the next one in the queue is woken instead. A waiter that reads and finds nothing keeps its place.
//!
//! A call needs a permit to wait: see `permits`.
//!
//! A subscriber of pub/sub registers in `channels`, and gets its messages through a `mailbox`.
//!
//! A Redis client registers the keys of its WATCH in `guards`.
//!
//! This crate starts no task, reads no clock and does not know Raft. To cancel a wait, drop the waiter.

mod attempts;
mod channels;
mod demand;
mod group_waiter;
mod guards;
mod mailbox;
mod offers;
mod permits;
mod places;
mod queues;
mod reader;
mod registry;
#[cfg(test)]
mod tests;

pub use attempts::Attempt;
pub use channels::{Channels, Subscriber};
pub use demand::{Awaited, Demand, Offer};
pub use group_waiter::GroupWaiter;
pub use guards::{Guards, SharedGuard, WatchedKeys};
pub use mailbox::{Closed, Delivery, Mailbox, UNREAD_BYTES_MAX};
pub use offers::Unapplied;
pub use permits::{Full, Permit};
pub use reader::Reader;
pub use registry::Watch;
