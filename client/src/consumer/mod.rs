//! A consumer of a group, on the streaming call Consume.
//!
//! `options` is the public type. `driver` is its loop, which connects the calls of the handler (`handler`), the deliveries and their
//! settlements (`leases`), their limit (`window`), and the call to a node (`link`). A handler gets a `delivery` or several, and may
//! return a `failure`. `results` stores the batches of handlers.

pub(crate) mod delivery;
mod driver;
pub(crate) mod events;
pub(crate) mod failure;
mod handler;
mod leases;
mod link;
pub(crate) mod options;
pub(crate) mod results;
mod window;
