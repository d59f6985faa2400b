//! Errors of a store.

use std::io;

#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// An error of the file system or of the engine. The node must stop.
    #[error("the state store failed: {0}")]
    Io(#[from] io::Error),
    /// The state was written by another engine.
    #[error(
        "the state was written by the engine {found}, not {wanted}: start with engine {found}, or with an empty data \
         directory under a new node id"
    )]
    OtherEngine { found: String, wanted: &'static str },
    /// The data is not what was written. The store must be replaced.
    #[error("the state store is damaged: {what}")]
    Corrupt { what: String },
}

impl StoreError {
    pub(super) fn corrupt(what: impl Into<String>) -> Self {
        Self::Corrupt { what: what.into() }
    }
}
