//! The documents agree with the code.

mod conformance;
mod operations;
