//! Durations, sizes and points in time as text, for the flags of the node, the command line and the console.
//!
//! Each parser accepts everything that the printers of its module write. The caller decides what a number without a
//! unit means. The commands of the Redis protocol do not use this crate, because they keep the syntax of Redis.

pub mod duration;
mod error;
pub mod number;
pub mod size;
pub mod time;

pub use crate::error::{Error, TEXT_BYTES_MAX};
