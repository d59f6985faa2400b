//! The Lua interpreter, and Redis's commands for scripts and functions.
//!
//! The crate does not know how commands are executed or replicated: it reaches the server through [`Host`]. Scripts and
//! function libraries are stored through the host too, so every leader has them, unless the request must not write. The
//! interpreter keeps only compiled code, by the hash of its source, and nothing that a script does in Lua outlasts its request.
//!
//! The language is Luau, a descendant of Lua 5.1 that is maintained for untrusted code. It has read-only tables. The
//! original Lua 5.1 has none, and no longer gets fixes for memory faults.
//!
//! - `commands`: the arguments and replies of the commands.
//! - `store`, `dump`: the stored scripts and libraries with their quotas, and the payload of FUNCTION DUMP.
//! - `cache`: the compiled code.
//! - `shebang`: the first line of a script or library.
//! - `lua`: the Lua state, its limits and its libraries.

#![deny(unsafe_code)]

mod cache;
mod commands;
mod digest;
mod dump;
mod failure;
mod host;
mod limits;
mod lua;
mod shebang;
mod store;

use millstream_streams::Blob;
use millstream_streams::redis::Resp;

use cache::Cache;
use failure::Failure;
pub use host::{Abort, CallFlags, CodeQuota, Host};
pub use limits::{CALL_VALUES_MAX, DEPTH_MAX, EVALUATED_SCRIPTS_MAX, REDIS_VERSION, SOURCE_BYTES_MAX};

/// Executes the commands for scripts and functions. The Lua state is created at its first use.
#[derive(Default)]
pub struct Interpreter {
    cache: Cache,
    term: u64,
}

impl Interpreter {
    /// Forgets the scripts that are not stored if Raft's term has changed, because another leader may have executed SCRIPT FLUSH.
    pub fn set_term(&mut self, term: u64) {
        if std::mem::replace(&mut self.term, term) != term {
            self.cache.scripts = Default::default();
        }
    }

    /// Executes `request`, which starts with EVAL, EVALSHA, FCALL, one of their read-only forms, SCRIPT or FUNCTION.
    /// The reply can be encoded in either version of the protocol.
    ///
    /// After `Err`, the host must discard all effects of the request. After `Ok(Resp::Error)` they stay, as in Redis.
    ///
    /// A script with the deepest nesting needs up to 4 MiB of the thread's stack, beside what the host needs for a command.
    pub fn execute(&mut self, request: &[Blob], host: &mut dyn Host) -> Result<Resp, Abort> {
        match commands::execute(&mut self.cache, request, host) {
            Ok(reply) => Ok(reply),
            Err(Failure::Reply(text)) => Ok(Resp::Error(text)),
            Err(Failure::Abort(abort)) => Err(abort),
        }
    }
}
