//! The documents agree with the code.

mod conformance;
mod links;
mod operations;
