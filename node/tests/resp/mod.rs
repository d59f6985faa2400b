//! The RESP server.

mod cluster;
mod commands;
mod connection;
mod debezium;
mod discovery;
mod fuzz;
mod key_field;
mod monitoring;
mod multi;
mod pipelines;
mod pubsub;
pub(crate) mod support;
mod waits;
