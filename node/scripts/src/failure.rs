//! The two ways in which a request fails.

use std::fmt::Display;

use crate::host::Abort;

#[derive(Debug)]
pub(crate) enum Failure {
    /// An error reply. Earlier effects of the request stay.
    Reply(String),
    Abort(Abort),
}

pub(crate) type Outcome<T> = Result<T, Failure>;

impl Failure {
    /// An error reply with the code `ERR`.
    pub(crate) fn err(text: impl Display) -> Self {
        Self::Reply(format!("ERR {text}"))
    }

    /// The reply while the memory limit for values is exceeded.
    pub(crate) fn out_of_memory() -> Self {
        Self::Reply("OOM command not allowed when used memory > 'maxmemory'.".into())
    }
}

impl From<Abort> for Failure {
    fn from(abort: Abort) -> Self {
        Self::Abort(abort)
    }
}

/// Returns the start of an argument as text for an error reply.
pub(crate) fn excerpt(argument: &[u8]) -> String {
    String::from_utf8_lossy(argument.get(..128).unwrap_or(argument)).into_owned()
}
