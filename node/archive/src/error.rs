//! Errors of the archive.

use std::io;

use super::point::Point;

/// Why the archive cannot be written or read. Each message is meant for the operator.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// Another attempt may succeed.
    #[error("a request to the object store has failed: {0}")]
    Unavailable(String),
    /// An object is damaged or missing. The text names it.
    #[error("{0}")]
    Damaged(String),
    /// The archive does not have what was asked for.
    #[error("{0}")]
    Invalid(String),
    /// The disk of this machine has failed, or is full.
    #[error("{0}")]
    Local(String),
}

impl ArchiveError {
    pub fn damaged(path: &str, problem: impl std::fmt::Display) -> Self {
        Self::Damaged(format!("the object {path} is damaged: {problem}"))
    }

    pub fn local(error: impl ToString) -> Self {
        Self::Local(error.to_string())
    }

    /// Adds to the description of damage how far a restore gets.
    pub fn after(self, latest: Point) -> Self {
        match self {
            Self::Damaged(text) => {
                Self::Damaged(format!("{text}; before that, the latest point that can be restored is {latest}"))
            }
            other => other,
        }
    }
}

impl From<millstream_objects::Error> for ArchiveError {
    fn from(error: millstream_objects::Error) -> Self {
        match error {
            millstream_objects::Error::NotFound(_) => Self::Damaged(error.to_string()),
            millstream_objects::Error::Failed(problem) | millstream_objects::Error::Refused(problem) => {
                Self::Unavailable(problem)
            }
        }
    }
}

impl From<io::Error> for ArchiveError {
    fn from(error: io::Error) -> Self {
        Self::local(error)
    }
}
