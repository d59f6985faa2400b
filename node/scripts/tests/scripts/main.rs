//! Tests of the interpreter with a host in memory.

mod conversions;
mod isolation;
mod large_inputs;
mod limits;
mod replies;
mod server;
mod storage;
