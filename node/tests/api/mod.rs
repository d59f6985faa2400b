//! The gRPC API.

mod batch;
mod consumer;
mod forward;
mod pending;
mod reasons;
mod requests;
mod streams;
pub(crate) mod support;
mod waits;
