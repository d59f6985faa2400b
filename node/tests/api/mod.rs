//! The gRPC API.

mod batch;
mod consumer;
mod exactly_once;
mod forward;
mod http;
mod pending;
mod reasons;
mod requests;
mod streams;
pub(crate) mod support;
mod values;
mod waits;
