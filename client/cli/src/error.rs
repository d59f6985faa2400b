//! Errors of a command, and their exit codes.

use std::io;

use millstream_client::{ConsumerError, EntryId, Error};
use millstream_text::escape;

use crate::hint::DECLARE;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    /// The message of a node can contain names.
    #[error("{}", escape::line(&.0.to_string()))]
    Client(#[from] Error),
    /// An operation was refused, and with it the batch.
    #[error("line {line}: {error}")]
    Line { line: u64, error: Error },
    #[error("{0}")]
    Usage(String),
    #[error("cannot write: {0}")]
    Io(#[from] io::Error),
    /// Some operations of a batch were refused. Each has been reported.
    #[error("{0} refused")]
    SomeRefused(u64),
    /// Some lines of a file were refused. The message says how to append them again.
    #[error("{0}")]
    LinesRefused(String),
    /// An import ended early. The lines concerned have been reported.
    #[error("stopped: {0}")]
    Stopped(Error),
    /// What the nodes that were asked for their status have answered, or why they have not.
    #[error("{0}")]
    NoStatus(String),
    /// A negative result that has been printed, such as that of `cluster health`.
    #[error("a check has failed")]
    Reported { exit_code: u8 },
    #[error(transparent)]
    Lab(#[from] millstream_lab::Error),
    /// Each endpoint with the reason why the connection failed.
    #[error("cannot connect to {0}: check --endpoints, and that a node is running there")]
    Unreachable(String),
    /// Each endpoint with a reason that waiting does not remove, such as a wrong port or certificate.
    #[error("cannot connect to {0}")]
    WrongEndpoints(String),
    /// The reader of stdout closed it before the end, so its copy is incomplete.
    #[error("the backup was not read to its end")]
    BackupNotRead,
    #[error("the group needs a policy with a lease; {DECLARE}")]
    NoLease,
    /// `tail` has missed the entries up to this id.
    #[error("entries up to {0} were trimmed before they were read; continue with --after {0}, or add --skip-trims")]
    Trimmed(EntryId),
    /// `consume` got a second signal.
    #[error("killed the running commands; their entries are delivered again")]
    Interrupted,
    /// Why `migrate` has ended without the verdict "equal".
    #[error("{message}")]
    Migration { message: String, exit_code: u8 },
}

impl From<ConsumerError> for CliError {
    fn from(error: ConsumerError) -> Self {
        match error {
            ConsumerError::NoLease => CliError::NoLease,
            ConsumerError::Refused(error) => CliError::Client(error),
            ConsumerError::InvalidConcurrency => CliError::Usage(error.to_string()),
            _ => CliError::Client(Error::OutcomeUnknown { message: error.to_string() }),
        }
    }
}

impl From<millstream_migrate::Error> for CliError {
    fn from(error: millstream_migrate::Error) -> Self {
        use millstream_migrate::Error::{Changed, Limit, Refused, Rejected, TimedOut, Unavailable, Usage};

        let exit_code = match error {
            Changed(_) | Rejected(_) | Limit(_) | Refused(_) => 1,
            Usage(_) => 2,
            Unavailable(_) | TimedOut(_) => 3,
        };
        CliError::Migration { message: error.to_string(), exit_code }
    }
}

impl CliError {
    /// 1: refused by the store; 2: usage or local I/O; 3: unavailable or outcome unknown; 130: interrupted, as in a shell.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            CliError::Client(error) | CliError::Stopped(error) | CliError::Line { error, .. } => match error {
                Error::Refused { .. } | Error::StreamFull { .. } => 1,
                Error::InvalidEndpoint { .. } => 2,
                _ => 3,
            },
            CliError::SomeRefused(_) | CliError::LinesRefused(_) | CliError::NoLease | CliError::Trimmed(_) => 1,
            CliError::Lab(millstream_lab::Error::Refused(_)) => 1,
            CliError::Lab(millstream_lab::Error::Usage(_)) => 2,
            CliError::Lab(millstream_lab::Error::Unavailable(_)) => 3,
            CliError::Interrupted | CliError::Lab(millstream_lab::Error::Interrupted) => 130,
            CliError::Usage(_) => 2,
            // The reader of stdout, such as `head`, needs no more.
            CliError::Io(error) if error.kind() == io::ErrorKind::BrokenPipe => 0,
            CliError::Io(_) | CliError::BackupNotRead => 2,
            CliError::NoStatus(_) | CliError::Unreachable(_) | CliError::WrongEndpoints(_) => 3,
            CliError::Reported { exit_code } | CliError::Migration { exit_code, .. } => *exit_code,
        }
    }
}
