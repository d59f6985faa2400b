//! The subcommands of SCRIPT.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use millstream_streams::Blob;
use millstream_streams::redis::Resp;

use super::syntax::{help, is_flush_mode, not_busy, unknown_subcommand, wrong_arity};
use crate::cache::Cache;
use crate::digest::sha1;
use crate::failure::{Failure, Outcome, excerpt};
use crate::host::Host;
use crate::store::Store;

const HELP: &str = "\
SCRIPT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:
EXISTS <sha1> [<sha1> ...]
    Return whether each script is stored.
FLUSH [ASYNC|SYNC]
    Delete all scripts.
KILL
    Reply NOTBUSY. A script ends by itself at its time limit.
LOAD <script>
    Store a script without executing it, and return its SHA-1.
HELP
    Print this help.";

pub(super) fn execute(cache: &mut Cache, subcommand: &[u8], arguments: &[Blob], host: &mut dyn Host) -> Outcome<Resp> {
    match (&subcommand.to_ascii_lowercase()[..], arguments) {
        (b"load", [body]) => {
            let sha = sha1(body, || host.poll())?;
            let script = cache.script(&sha, body, host)?;
            match host.accepts_writes() {
                true => Store(host).add_loaded_script(&sha, &body.into(), |other| cache.scripts.take_use(other))?,
                false => script.is_local.store(true, Ordering::Relaxed),
            }
            Ok(Resp::Bulk(Bytes::copy_from_slice(&sha)))
        }
        (b"exists", [_, ..]) => {
            let exists = |sha: &Blob| {
                let sha = sha.to_ascii_lowercase();
                Ok(Resp::Integer((cache.scripts.is_local(&sha) || Store(host).has_script(&sha)?).into()))
            };
            arguments.iter().map(exists).collect::<Outcome<_>>().map(Resp::Array)
        }
        (b"flush", _) if is_flush_mode(arguments) => {
            Store(host).remove_scripts()?;
            cache.scripts = Default::default();
            Ok(Resp::OK)
        }
        (b"flush", _) => Err(Failure::err("SCRIPT FLUSH only support SYNC|ASYNC option")),
        (b"kill", []) => Err(not_busy()),
        (b"help", []) => Ok(help(HELP)),
        (name @ (b"load" | b"exists" | b"kill" | b"help"), _) => Err(wrong_arity(&format!("script|{}", excerpt(name)))),
        _ => Err(unknown_subcommand("SCRIPT", subcommand)),
    }
}
