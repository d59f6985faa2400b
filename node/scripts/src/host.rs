//! The interface between the interpreter and the server that embeds it.

use bytes::Bytes;
use millstream_streams::redis::Resp;

/// Ends a script without effect. Lua's `pcall`, `xpcall` and coroutines cannot catch it. The text is the error reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Abort(pub String);

/// The restrictions of the script that calls a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallFlags {
    /// The script must not call commands that write.
    pub read_only: bool,
    /// The script may call any command while the memory limit for values is exceeded.
    pub allow_oom: bool,
}

/// The room for code that a quota gives to the users of its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CodeQuota {
    /// Names the quota.
    pub prefix: Bytes,
    /// It applies separately to the scripts of SCRIPT LOAD, those of EVAL, and the libraries.
    pub bytes_max: usize,
}

/// The server, as one request sees it.
pub trait Host {
    /// Serves `redis.call`: finds the command, checks its arity, whether scripts may call it, the permissions and
    /// `flags`, and executes it. An error of the command is `Ok(Resp::Error)` with the text that Redis gives inside a
    /// script. The reply is never `Written`, `Encoded` or `Push`.
    fn call(&mut self, request: &[Bytes], flags: CallFlags) -> Result<Resp, Abort>;

    /// Executes an ordinary Redis command in a replicated database that clients cannot reach, without a permission
    /// check. Its writes belong to the effects of the request.
    fn call_internal(&mut self, request: &[Bytes]) -> Result<Resp, Abort>;

    /// Serves `redis.acl_check_cmd`. The error is the reply, with its code, to an unknown command or a wrong arity.
    fn is_permitted(&mut self, request: &[Bytes]) -> Result<bool, String>;

    /// Returns false if the server would refuse a request with effects.
    fn accepts_writes(&self) -> bool {
        true
    }

    /// Returns the quota of the request's user. It is asked only when code is stored.
    fn code_quota(&self) -> Option<CodeQuota> {
        None
    }

    /// Returns whether the memory limit for values is exceeded.
    fn is_out_of_memory(&mut self) -> bool;

    /// The bytes that a script may allocate, including garbage that is not yet collected.
    fn memory_bytes_max(&self) -> usize;

    /// Aborts the script if its reply may not have this size. Each value counts as 64 bytes plus the length of its text.
    fn check_reply(&self, bytes: usize) -> Result<(), Abort>;

    /// Aborts the script if the arguments of a call may not have this many bytes. It is asked before they are copied.
    fn check_request(&self, _bytes: usize) -> Result<(), Abort> {
        Ok(())
    }

    /// Reports that the script has got this error for a limit that Redis does not have, whether it has caught the error or not.
    /// The host decides if the script ends without effect.
    fn limit_reached(&mut self, _error: &str) -> Result<(), Abort> {
        Ok(())
    }

    /// Reports that the request compiles code, which takes the CPU time of another thread.
    fn note_compiling(&mut self) {}

    /// Enforces the time limit. The interpreter calls it at short intervals while Lua works.
    fn poll(&mut self) -> Result<(), Abort>;

    /// Serves `redis.log`. The levels are those of Redis: 0 (debug) to 3 (warning).
    fn log(&mut self, level: u8, message: &str);
}
