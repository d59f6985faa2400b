//! The arguments and replies that SCRIPT and FUNCTION have in common.

use millstream_streams::Blob;
use millstream_streams::redis::Resp;

use crate::failure::{Failure, excerpt};

pub(super) fn wrong_arity(command: &str) -> Failure {
    Failure::err(format!("wrong number of arguments for '{command}' command"))
}

pub(super) fn unknown_subcommand(command: &str, subcommand: &[u8]) -> Failure {
    Failure::err(format!("unknown subcommand '{}'. Try {command} HELP.", excerpt(subcommand)))
}

/// The reply to KILL. Requests are executed one at a time, so no script is running.
pub(super) fn not_busy() -> Failure {
    Failure::Reply("NOTBUSY No scripts in execution right now.".into())
}

/// Returns whether `arguments` are valid for FLUSH.
pub(super) fn is_flush_mode(arguments: &[Blob]) -> bool {
    match arguments {
        [] => true,
        [mode] => mode.eq_ignore_ascii_case(b"sync") || mode.eq_ignore_ascii_case(b"async"),
        _ => false,
    }
}

pub(super) fn help(text: &'static str) -> Resp {
    Resp::Array(text.lines().map(Resp::Simple).collect())
}
