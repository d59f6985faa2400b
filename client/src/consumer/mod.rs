//! A consumer of a group, on the streaming call Consume.
//!
//! `options` is the public type. `driver` is its loop, which connects the handlers (`handler`), the deliveries and their
//! settlements (`leases`), their limit (`window`), and the call to a node (`link`). `results` stores the batches of handlers.

mod driver;
pub(crate) mod events;
pub(crate) mod handler;
mod leases;
mod link;
pub(crate) mod options;
pub(crate) mod results;
mod window;
