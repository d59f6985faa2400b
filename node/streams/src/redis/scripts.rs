//! The commands on scripts and functions. The leader parses their arguments when it runs them; see [`RunScript`].

use bytes::Bytes;

use super::arguments::{Arguments, Parsed};
use super::call::{Call, Encoder};
use super::encode::{self, Payloads};
use super::resp::Resp;
use super::spec::Execution::{self, Container, Help};
use super::spec::KeyPositions::Counted;
use super::spec::{CommandSpec, READ, READ_WRITE, spec};
use crate::commands::{Command, Outcome, Reply, RunScript};

const RUN: Execution = Execution::Parse(run, reply);

#[rustfmt::skip]
pub(super) const ROWS: &[CommandSpec] = &[
    spec("eval", -3, "noscript stale skip_monitor no_mandatory_keys @scripting", RUN)
        .keys(Counted { at: 2, after_key: false }, READ_WRITE)
        .docs("scripting", "2.6.0", "Runs a Lua script.", "script numkeys:integer [key ...] [arg ...]"),
    spec("eval_ro", -3, "readonly noscript stale skip_monitor no_mandatory_keys @scripting", RUN)
        .keys(Counted { at: 2, after_key: false }, READ)
        .docs("scripting", "7.0.0", "Runs a Lua script that only reads.", "script numkeys:integer [key ...] [arg ...]"),
    spec("evalsha", -3, "noscript stale skip_monitor no_mandatory_keys @scripting", RUN)
        .keys(Counted { at: 2, after_key: false }, READ_WRITE)
        .docs("scripting", "2.6.0", "Runs a stored script.", "sha1 numkeys:integer [key ...] [arg ...]"),
    spec("evalsha_ro", -3, "readonly noscript stale skip_monitor no_mandatory_keys @scripting", RUN)
        .keys(Counted { at: 2, after_key: false }, READ)
        .docs("scripting", "7.0.0", "Runs a stored script that only reads.",
            "sha1 numkeys:integer [key ...] [arg ...]"),
    spec("fcall", -3, "noscript stale skip_monitor no_mandatory_keys @scripting", RUN)
        .keys(Counted { at: 2, after_key: false }, READ_WRITE)
        .docs("scripting", "7.0.0", "Calls a function.", "function numkeys:integer [key ...] [arg ...]"),
    spec("fcall_ro", -3, "readonly noscript stale skip_monitor no_mandatory_keys @scripting", RUN)
        .keys(Counted { at: 2, after_key: false }, READ)
        .docs("scripting", "7.0.0", "Calls a function that only reads.",
            "function numkeys:integer [key ...] [arg ...]"),
    spec("function", -2, "", Container)
        .docs("scripting", "7.0.0", "A container for commands on functions.", ""),
    spec("function|delete", 3, "write noscript @scripting", RUN)
        .docs("scripting", "7.0.0", "Deletes a library.", "library-name"),
    spec("function|dump", 2, "noscript @scripting", RUN)
        .docs("scripting", "7.0.0", "Returns all libraries for FUNCTION RESTORE.", ""),
    spec("function|flush", -2, "write noscript @scripting", RUN)
        .docs("scripting", "7.0.0", "Deletes all libraries.", "[flush-type(ASYNC|SYNC)]"),
    spec("function|help", 2, "loading stale @scripting", Help)
        .docs("scripting", "7.0.0", "Prints this help.", ""),
    spec("function|kill", 2, "noscript allow_busy @scripting", RUN)
        .docs("scripting", "7.0.0", "Has no effect: a function ends at its time limit.", ""),
    spec("function|list", -2, "noscript @scripting", RUN)
        .docs("scripting", "7.0.0", "Describes the libraries.", "[LIBRARYNAME library-name-pattern] [WITHCODE]"),
    spec("function|load", -3, "write denyoom noscript @scripting", RUN)
        .docs("scripting", "7.0.0", "Stores a library.", "[REPLACE] function-code"),
    spec("function|restore", -3, "write denyoom noscript @scripting", RUN)
        .docs("scripting", "7.0.0", "Stores the libraries of FUNCTION DUMP.",
            "serialized-value [policy(FLUSH|APPEND|REPLACE)]"),
    spec("function|stats", 2, "noscript allow_busy @scripting", RUN)
        .docs("scripting", "7.0.0", "Counts libraries and functions.", ""),
    spec("script", -2, "", Container)
        .docs("scripting", "2.6.0", "A container for commands on scripts.", ""),
    spec("script|exists", -3, "noscript @scripting", RUN)
        .docs("scripting", "2.6.0", "Checks whether scripts are stored.", "sha1 ..."),
    spec("script|flush", -2, "noscript @scripting", RUN)
        .docs("scripting", "2.6.0", "Deletes all scripts.", "[flush-type(ASYNC|SYNC)]"),
    spec("script|help", 2, "loading stale @scripting", Help)
        .docs("scripting", "5.0.0", "Prints this help.", ""),
    spec("script|kill", 2, "noscript allow_busy @scripting", RUN)
        .docs("scripting", "2.6.0", "Has no effect: a script ends at its time limit.", ""),
    spec("script|load", 3, "noscript stale @scripting", RUN)
        .docs("scripting", "2.6.0", "Stores a script.", "script"),
];

/// A request as the only call of a script, so that the leader executes it [completely](super::complete). The node adds
/// the user and the version of the protocol.
pub fn as_call(request: &[Bytes], db: u8) -> Call {
    let request = request.iter().map(Into::into).collect();
    Call::command(RunScript { request, db, user: String::new(), is_resp3: false, settings: None }, reply)
}

/// The node adds the user and the version of the protocol.
fn run(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let request = arguments.request().iter().map(Into::into).collect();
    Ok(Call::command(
        RunScript { request, db: arguments.db(), user: String::new(), is_resp3: false, settings: None },
        encode,
    ))
}

fn reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::ScriptRun(run)) => Resp::Encoded((&run.reply).into()),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}
