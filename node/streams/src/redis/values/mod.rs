//! The Redis commands on keys, strings, hashes, lists, sets and sorted sets.
//!
//! Each file has the rows of its commands in the table, beside their parsers. A parser takes the keys and the other arguments from
//! a [`Request`](request::Request), and returns an operation. The texts of the errors are those of Redis.

pub(super) mod bits;
pub(super) mod fields;
pub(super) mod hashes;
pub(super) mod keys;
pub(super) mod lists;
mod replies;
mod request;
pub(super) mod sets;
pub(super) mod sorted_sets;
pub(super) mod strings;

pub(super) use replies::reply;
pub use replies::to_resp;
