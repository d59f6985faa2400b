//! The errors of the lab.

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

/// Why a cluster, a fault or a run was not possible. A failed check is a result, and not an error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Error {
    /// Wrong options, files or targets.
    #[error("{0}")]
    Usage(String),
    /// The state of the cluster or of the machine does not allow the request. Nothing has changed.
    #[error("{0}")]
    Refused(String),
    /// A cluster or a node does not start, stop or answer.
    #[error("{0}")]
    Unavailable(String),
    /// A signal has ended a run before its checks.
    #[error("interrupted")]
    Interrupted,
}

impl Error {
    pub(crate) fn file(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| Self::Usage(format!("{}: {error}", path.display()))
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<millstream_client::Error> for Error {
    fn from(error: millstream_client::Error) -> Self {
        Self::Unavailable(error.to_string())
    }
}
