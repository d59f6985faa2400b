//! The API over HTTP, on one node. `node/interop/http` has real clients and faults, and compares every call with gRPC.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

mod calls;
mod client;
mod feeds;
mod safety;
mod webhooks;
