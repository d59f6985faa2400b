//! Next steps for errors whose text comes from a node or from clap.

use clap::ArgMatches;
use clap::error::{ContextKind, ErrorKind};
use millstream_client::{Error, ErrorReason};

use crate::error::CliError;

pub(crate) const READ_GROUP_ORDER: &str =
    "as in XREADGROUP, the streams come last: `millstream read-group GROUP CONSUMER 'STREAM=>'`";
pub(crate) const DECLARE: &str = "`millstream queue declare STREAM GROUP` creates what a worker needs";
const UNDO: &str = "`millstream history` lists deletions, each with the `recover` command that undoes it";

/// The hint for arguments that clap has refused.
pub(crate) fn for_usage(error: &clap::Error) -> Option<&'static str> {
    // Only the usage line, such as "Usage: millstream policy [OPTIONS] <COMMAND>", names the verbs that clap has accepted.
    let usage = error.get(ContextKind::Usage)?.to_string();
    let verbs: Vec<&str> =
        usage.split_whitespace().skip(2).take_while(|word| word.starts_with(char::is_alphabetic)).collect();
    match error.kind() {
        ErrorKind::InvalidSubcommand => for_guess(&verbs, &error.get(ContextKind::InvalidSubcommand)?.to_string()),
        ErrorKind::MissingRequiredArgument if verbs == ["read-group"] => Some(READ_GROUP_ORDER),
        ErrorKind::MissingRequiredArgument => {
            error.get(ContextKind::InvalidArg)?.to_string().contains("--before-index").then_some(UNDO)
        }
        _ => None,
    }
}

/// The verb that a user probably means by `guess`, which does not exist below `verbs`.
fn for_guess(verbs: &[&str], guess: &str) -> Option<&'static str> {
    match (verbs, guess) {
        ([], "status") => {
            Some("`millstream cluster status` shows the nodes, and `millstream report` the streams and groups")
        }
        ([], "chaos") => Some("`millstream dev chaos` tests your program under faults"),
        ([], "xadd") => Some("`millstream append STREAM NAME=VALUE` adds an entry"),
        (["dev"], "start" | "up" | "down") => {
            Some("`millstream dev` starts a cluster, and `millstream dev stop` ends it")
        }
        (["policy"], "get") => Some("`millstream policy show STREAM GROUP` prints the policy of a group"),
        (["group"], "delete" | "remove") => {
            Some("`millstream group destroy STREAM GROUP` removes a group with its pending entries")
        }
        _ => guess.contains("undo").then_some(UNDO),
    }
}

/// The hint for a call that no node has executed in time.
pub(crate) fn for_outage(error: &Error) -> Option<&'static str> {
    match error {
        Error::Unavailable { reason: Some(ErrorReason::NoLeader), .. } => Some(
            "a majority of the nodes must run and reach each other, and all of them at the first start; `millstream cluster \
                 health` shows which do",
        ),
        Error::Deadline => Some("check `millstream cluster health`; for large entries on a slow link, raise --timeout"),
        _ => None,
    }
}

/// The hint for a call that has failed.
pub(crate) fn for_call(failure: &CliError, matches: &ArgMatches) -> Option<&'static str> {
    let (CliError::Client(error) | CliError::Stopped(error)) = failure else { return None };
    let Error::Refused { reason, message, .. } = error else { return for_outage(error) };
    let creates_group = matches.subcommand_matches("group").and_then(ArgMatches::subcommand_name) == Some("create");
    match reason {
        ErrorReason::StreamNotFound if creates_group => Some("add --create-stream to create the stream with the group"),
        ErrorReason::StreamNotFound | ErrorReason::GroupNotFound if matches.subcommand_name() == Some("consume") => {
            Some(DECLARE)
        }
        ErrorReason::InvalidArgument if message.contains("has no policy") => Some(DECLARE),
        ErrorReason::Unauthenticated => Some(
            "set --user, and --password-file or MILLSTREAM_PASSWORD. Give only the password, not USER:PASSWORD as in \
             a node's --admin-file",
        ),
        // The library keeps the status code only in the message.
        ErrorReason::Unspecified if message.starts_with("Unimplemented:") => {
            Some("an endpoint is not the client port of a node, or that node is older than this program")
        }
        _ if message.contains("runs a version without") => Some(
            "all members must run, with a version that has this feature, and the upgrade must be finished; see docs/reference/versions.md",
        ),
        _ => None,
    }
}
