//! The RESP server.

mod cluster;
mod commands;
mod connection;
mod fuzz;
mod multi;
mod pipelines;
pub(crate) mod support;
mod waits;
