//! The state store of a replica: checkpoints write the state's changes to it, garbage collection deletes what is
//! obsolete.

pub(crate) mod backpressure;
pub(crate) mod blocks;
pub(crate) mod cache;
pub(crate) mod garbage;
pub(crate) mod gc;
pub(crate) mod pins;
pub(crate) mod rows;
pub(crate) mod schedule;
pub(crate) mod successor;
mod unwritten;
pub(crate) mod write;
