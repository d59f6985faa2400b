//! The documents agree with the code.

mod commands;
mod conformance;
mod links;
mod operations;
