//! The subcommands of FUNCTION.

use std::collections::HashSet;

use bytes::Bytes;
use millstream_streams::Blob;
use millstream_streams::redis::arguments::check_pattern;
use millstream_streams::redis::{Resp, glob};

use super::syntax::{help, is_flush_mode, not_busy, unknown_subcommand, wrong_arity};
use crate::cache::Cache;
use crate::digest::sha1;
use crate::dump;
use crate::failure::{Failure, Outcome, excerpt};
use crate::host::Host;
use crate::limits::CODE_OVERHEAD_BYTES;
use crate::lua::Registration;
use crate::shebang;
use crate::store::Store;

const HELP: &str = "\
FUNCTION <subcommand> [<arg> [value] [opt] ...]. Subcommands are:
LOAD [REPLACE] <code>
    Store a library, and return its name.
DELETE <library>
    Delete a library.
LIST [LIBRARYNAME <pattern>] [WITHCODE]
    Describe the libraries and their functions.
STATS
    Return the numbers of libraries and functions.
KILL
    Reply NOTBUSY. A function ends by itself at its time limit.
FLUSH [ASYNC|SYNC]
    Delete all libraries.
DUMP
    Return all libraries as a payload for RESTORE.
RESTORE <payload> [FLUSH|APPEND|REPLACE]
    Store the libraries of a payload. The default is APPEND, which fails if one of them exists.
HELP
    Print this help.";

/// What happens to the stored libraries when others are added.
#[derive(Clone, Copy, PartialEq)]
enum Policy {
    Append,
    Replace,
    Flush,
}

pub(super) fn execute(cache: &mut Cache, subcommand: &[u8], arguments: &[Blob], host: &mut dyn Host) -> Outcome<Resp> {
    match (&subcommand.to_ascii_lowercase()[..], arguments) {
        (b"load", [options @ .., code]) => load(cache, options, code, host),
        (b"list", _) => list(cache, arguments, host),
        (b"delete", [name]) => {
            Store(host).remove_library(name)?.then_some(Resp::OK).ok_or_else(|| Failure::err("Library not found"))
        }
        (b"flush", [] | [_]) if is_flush_mode(arguments) => {
            Store(host).remove_libraries()?;
            Ok(Resp::OK)
        }
        (b"flush", [_]) => Err(Failure::err("FUNCTION FLUSH only supports SYNC|ASYNC option")),
        (b"dump", []) => {
            let codes = Store(host).libraries()?.into_iter().map(|(_, code)| code);
            dump::encode(codes, host).map(Resp::Bulk)
        }
        (b"restore", [payload]) => restore(cache, payload, b"append", host),
        (b"restore", [payload, policy]) => restore(cache, payload, policy, host),
        (b"stats", []) => {
            let (libraries, functions) = Store(host).counts()?;
            let counts = map([("libraries_count", libraries), ("functions_count", functions)]);
            Ok(map([("running_script", Resp::Null), ("engines", map([("LUA", counts)]))]))
        }
        (b"kill", []) => Err(not_busy()),
        (b"help", []) => Ok(help(HELP)),
        (b"flush" | b"restore", [_, ..]) => Err(Failure::err(format!(
            "unknown subcommand or wrong number of arguments for '{}'. Try FUNCTION HELP.",
            excerpt(subcommand)
        ))),
        (name @ (b"load" | b"delete" | b"dump" | b"restore" | b"stats" | b"kill" | b"help"), _) => {
            Err(wrong_arity(&format!("function|{}", excerpt(name))))
        }
        _ => Err(unknown_subcommand("FUNCTION", subcommand)),
    }
}

fn load(cache: &mut Cache, options: &[Blob], code: &Blob, host: &mut dyn Host) -> Outcome<Resp> {
    if let Some(option) = options.iter().find(|option| !option.eq_ignore_ascii_case(b"replace")) {
        return Err(Failure::err(format!("Unknown option given: {}", excerpt(option))));
    }
    let (name, _) = shebang::parse_library(code)?;
    if options.is_empty() && Store(host).library(name.as_bytes())?.is_some() {
        return Err(Failure::err(format!("Library '{name}' already exists")));
    }
    add(cache, &[code.into()], Policy::Replace, host)?;
    Ok(Resp::text(name))
}

fn restore(cache: &mut Cache, payload: &Blob, policy: &[u8], host: &mut dyn Host) -> Outcome<Resp> {
    let policy = match &policy.to_ascii_lowercase()[..] {
        b"append" => Policy::Append,
        b"replace" => Policy::Replace,
        b"flush" => Policy::Flush,
        _ => return Err(Failure::err("Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")),
    };
    add(cache, &dump::decode(&payload.into(), host)?, policy, host)?;
    Ok(Resp::OK)
}

/// Stores all libraries or none: every check precedes the first write.
fn add(cache: &mut Cache, codes: &[Bytes], policy: Policy, host: &mut dyn Host) -> Outcome<()> {
    if host.is_out_of_memory() {
        return Err(Failure::out_of_memory());
    }
    let mut libraries = Vec::new();
    let mut names = HashSet::new();
    let mut function_names = HashSet::new();
    for code in codes {
        let sha = sha1(code, || host.poll())?;
        let library = cache.library(&sha, code, host)?;
        let name = Bytes::from(library.name.clone());
        if (policy == Policy::Append && Store(host).library(&name)?.is_some()) || !names.insert(name) {
            return Err(Failure::err(format!("Library {} already exists", library.name)));
        }
        libraries.push((sha, code, library));
    }
    let mut store = Store(host);
    for Registration { name, .. } in libraries.iter().flat_map(|(_, _, library)| &library.functions) {
        let owner = store.owner(name.as_bytes())?.filter(|_| policy != Policy::Flush);
        let is_taken = owner.is_some_and(|owner| !names.contains(&owner.library));
        if is_taken || !function_names.insert(name.to_ascii_lowercase()) {
            return Err(Failure::err(format!("Function {name} already exists")));
        }
    }
    if let Some(quota) = store.0.code_quota() {
        // Libraries have no owner, so all of them count.
        let stored = store.libraries()?;
        let kept = stored.iter().filter(|(name, _)| policy != Policy::Flush && !names.contains(name));
        let bytes_before = weight(stored.iter().map(|(_, code)| code));
        let bytes_after = weight(kept.map(|(_, code)| code).chain(codes));
        if quota.bytes_max.max(bytes_before) < bytes_after {
            let (bytes_max, prefix) = (quota.bytes_max, excerpt(&quota.prefix));
            return Err(Failure::Reply(format!(
                "OOM the libraries would exceed the {bytes_max} bytes that the quota of {prefix:?} allows for code"
            )));
        }
    }
    if policy == Policy::Flush {
        store.remove_libraries()?;
    }
    for (sha, code, library) in &libraries {
        // Clients load their library with REPLACE at each start, which then needs no write.
        let name = library.name.as_bytes();
        if store.library(name)?.as_ref() != Some(code) {
            store.remove_library(name)?;
            store.add_library(name, sha, code, library.functions.iter().map(|function| &*function.name))?;
        }
    }
    Ok(())
}

fn weight<'a>(codes: impl Iterator<Item = &'a Bytes>) -> usize {
    codes.map(|code| CODE_OVERHEAD_BYTES + code.len()).sum()
}

fn list(cache: &mut Cache, arguments: &[Blob], host: &mut dyn Host) -> Outcome<Resp> {
    let mut with_code = false;
    let mut pattern = None;
    let mut arguments = arguments.iter();
    while let Some(argument) = arguments.next() {
        if !with_code && argument.eq_ignore_ascii_case(b"withcode") {
            with_code = true;
        } else if pattern.is_none() && argument.eq_ignore_ascii_case(b"libraryname") {
            let value = arguments.next().ok_or_else(|| Failure::err("library name argument was not given"))?;
            check_pattern(value).map_err(|error| Failure::Reply(error.text))?;
            pattern = Some(value.to_ascii_lowercase());
        } else {
            return Err(Failure::err(format!("Unknown argument {}", excerpt(argument))));
        }
    }
    let mut replies = Vec::new();
    for (name, code) in Store(host).libraries()? {
        host.poll()?;
        if pattern.as_ref().is_some_and(|pattern| !glob::matches(pattern, &name.to_ascii_lowercase())) {
            continue;
        }
        let library = cache.library(&sha1(&code, || host.poll())?, &code, host)?;
        let functions = Resp::Array(library.functions.iter().map(describe).collect());
        let fields = [("library_name", Resp::Bulk(name)), ("engine", Resp::text("LUA")), ("functions", functions)];
        replies.push(map(fields.into_iter().chain(with_code.then_some(("library_code", Resp::Bulk(code))))));
    }
    Ok(Resp::Array(replies))
}

fn describe(function: &Registration) -> Resp {
    map([
        ("name", Resp::text(&function.name)),
        ("description", function.description.clone().map_or(Resp::Null, Resp::Bulk)),
        ("flags", Resp::Set(function.flags.names().map(Resp::Simple).collect())),
    ])
}

fn map(fields: impl IntoIterator<Item = (&'static str, Resp)>) -> Resp {
    Resp::Map(fields.into_iter().map(|(name, value)| (Resp::text(name), value)).collect())
}
