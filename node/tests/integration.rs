//! The integration tests of the node. They are one program, because linking the node takes most of their build.

mod api;
mod archive;
mod cluster;
mod console;
mod delivery;
mod diagnostics;
mod docs;
mod floors;
// `cargo test` does not run the tests of examples.
#[path = "../examples/instructions/compare.rs"]
mod instructions;
mod network;
mod program;
mod resp;
mod security;
mod state_store;
mod storage;
mod support;
mod values;
mod wal;
