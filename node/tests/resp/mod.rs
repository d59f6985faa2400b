//! The RESP server.

mod cluster;
mod commands;
mod connection;
mod fuzz;
mod multi;
mod pipelines;
mod pubsub;
pub(crate) mod support;
mod waits;
