//! The text that the node, the command line and the console read and print.
//!
//! Each parser of durations, sizes and points in time accepts everything that the printers of its module write. The caller decides
//! what a number without a unit means. The commands of the Redis protocol do not use these parsers, because they keep the syntax of Redis.

pub mod duration;
pub mod encoding;
mod error;
pub mod escape;
pub mod number;
pub mod secret_file;
pub mod size;
pub mod time;

pub use crate::error::{Error, TEXT_BYTES_MAX};
