//! EVAL, EVALSHA, FCALL and their read-only forms.

use std::sync::atomic::Ordering;

use millstream_streams::redis::Resp;
use millstream_streams::{Blob, parse_integer};

use crate::cache::Cache;
use crate::digest::{Sha, sha1};
use crate::failure::{Failure, Outcome};
use crate::host::{CallFlags, Host};
use crate::lua::Invocation;
use crate::shebang::Flags;
use crate::store::Store;

const NOT_AN_INTEGER: &str = "value is not an integer or out of range";

pub(super) fn eval(
    cache: &mut Cache,
    body: &Blob,
    key_count: &[u8],
    rest: &[Blob],
    read_only: bool,
    host: &mut dyn Host,
) -> Outcome<Resp> {
    let (keys, arguments) = split_keys(key_count, rest, NOT_AN_INTEGER)?;
    let sha = sha1(body, || host.poll())?;
    let script = cache.script(&sha, body, host)?;
    if Store(host).has_script(&sha)? {
        script.is_used.store(true, Ordering::Relaxed);
    } else if read_only || script.flags.is_some_and(|flags| flags.has_no_writes()) || !host.accepts_writes() {
        script.is_local.store(true, Ordering::Relaxed);
    } else {
        Store(host).add_evaluated_script(&sha, &body.into(), |other| cache.scripts.take_use(other))?;
    }
    let flags = call_flags(script.flags, read_only, host)?;
    cache.engine()?.run_script(&script.chunk, &Invocation { name: &sha, keys, arguments, flags }, host)
}

pub(super) fn evalsha(
    cache: &mut Cache,
    sha: &[u8],
    key_count: &[u8],
    rest: &[Blob],
    read_only: bool,
    host: &mut dyn Host,
) -> Outcome<Resp> {
    let missing = || Failure::Reply("NOSCRIPT No matching script. Please use EVAL.".into());
    let mut sha = Sha::try_from(sha).map_err(|_| missing())?;
    sha.make_ascii_lowercase();
    let (keys, arguments) = split_keys(key_count, rest, NOT_AN_INTEGER)?;
    let script = match cache.scripts.get(&sha) {
        Some(script) if script.is_local.load(Ordering::Relaxed) => script,
        Some(script) => Store(host).has_script(&sha)?.then_some(script).ok_or_else(missing)?,
        None => cache.script(&sha, &Store(host).script(&sha)?.ok_or_else(missing)?, host)?,
    };
    script.is_used.store(true, Ordering::Relaxed);
    let flags = call_flags(script.flags, read_only, host)?;
    cache.engine()?.run_script(&script.chunk, &Invocation { name: &sha, keys, arguments, flags }, host)
}

pub(super) fn fcall(
    cache: &mut Cache,
    name: &[u8],
    key_count: &[u8],
    rest: &[Blob],
    read_only: bool,
    host: &mut dyn Host,
) -> Outcome<Resp> {
    let missing = || Failure::err("Function not found");
    let owner = Store(host).owner(name)?.ok_or_else(missing)?;
    let (keys, arguments) = split_keys(key_count, rest, "Bad number of keys provided")?;
    let library = match cache.libraries.get(&owner.sha) {
        Some(library) => library,
        None => cache.library(&owner.sha, &Store(host).library(&owner.library)?.ok_or_else(missing)?, host)?,
    };
    let function = library.functions.iter().find(|it| it.name.as_bytes().eq_ignore_ascii_case(name));
    let function = function.ok_or_else(missing)?;
    let flags = call_flags(Some(function.flags), read_only, host)?;
    let invocation = Invocation { name: function.name.as_bytes(), keys, arguments, flags };
    cache.engine()?.run_function(&library.chunk, &invocation, host)
}

fn split_keys<'r>(count: &[u8], rest: &'r [Blob], invalid: &str) -> Outcome<(&'r [Blob], &'r [Blob])> {
    let count = parse_integer(count).ok_or_else(|| Failure::err(invalid))?;
    let count = usize::try_from(count).map_err(|_| Failure::err("Number of keys can't be negative"))?;
    rest.split_at_checked(count).ok_or_else(|| Failure::err("Number of keys can't be greater than number of args"))
}

/// A script that declares flags is checked before it starts. Any other script is checked at each of its calls.
fn call_flags(declared: Option<Flags>, read_only: bool, host: &mut dyn Host) -> Outcome<CallFlags> {
    let Some(flags) = declared else { return Ok(CallFlags { read_only, allow_oom: false }) };
    if read_only && !flags.has_no_writes() {
        return Err(Failure::err("Can not execute a script with write flag using *_ro command."));
    }
    if !flags.has_no_writes() && !flags.allows_oom() && host.is_out_of_memory() {
        return Err(Failure::out_of_memory());
    }
    Ok(CallFlags { read_only: flags.has_no_writes(), allow_oom: flags.allows_oom() })
}
