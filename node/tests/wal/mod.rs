//! The log on disk.

mod flush;
mod format;
mod log_store;
mod power;
mod recovery;
mod reuse;
pub(crate) mod support;
mod tools;
