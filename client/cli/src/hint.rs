//! Next steps for errors whose text comes from a node or from clap.

use clap::ArgMatches;
use clap::error::{ContextKind, ErrorKind};
use millstream_client::{Error, ErrorReason};

use crate::error::CliError;

/// The hint for arguments that clap has refused.
pub(crate) fn for_usage(error: &clap::Error) -> Option<&'static str> {
    let is_about_undo = match error.kind() {
        ErrorKind::InvalidSubcommand => error.get(ContextKind::InvalidSubcommand)?.to_string().contains("undo"),
        ErrorKind::MissingRequiredArgument => {
            error.get(ContextKind::InvalidArg)?.to_string().contains("--before-index")
        }
        _ => false,
    };
    is_about_undo.then_some("`millstream history` lists deletions, each with the `recover` command that undoes it")
}

/// The hint for a call that a node has refused.
pub(crate) fn for_refusal(failure: &CliError, matches: &ArgMatches) -> Option<&'static str> {
    let (CliError::Client(error) | CliError::Stopped(error)) = failure else { return None };
    let Error::Refused { reason, message, .. } = error else { return None };
    let creates_group = matches.subcommand_matches("group").and_then(ArgMatches::subcommand_name) == Some("create");
    match reason {
        ErrorReason::StreamNotFound if creates_group => Some("add --create-stream to create the stream with the group"),
        ErrorReason::Unauthenticated => Some(
            "set --user, and --password-file or MILLSTREAM_PASSWORD. Give only the password, not USER:PASSWORD as in \
             a node's --admin-file",
        ),
        // The library keeps the status code only in the message.
        ErrorReason::Unspecified if message.starts_with("Unimplemented:") => {
            Some("the node is probably older than this program; upgrade the nodes to use this command")
        }
        _ if message.contains("runs a version without") => {
            Some("all members must run, with a version that has this feature; see docs/reference/versions.md")
        }
        _ => None,
    }
}
