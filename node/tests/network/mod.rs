//! The network between nodes.

#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

mod calls;
pub(crate) mod fakes;
mod faults;
