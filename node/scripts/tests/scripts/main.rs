//! Tests of the interpreter with a host in memory.

mod isolation;
mod limits;
mod replies;
mod server;
mod storage;
