//! Finds the command of a request.

mod call;
mod function;
mod script;
mod syntax;

use millstream_streams::Blob;
use millstream_streams::redis::Resp;

use crate::cache::Cache;
use crate::failure::{Failure, Outcome, excerpt};
use crate::host::Host;

pub(crate) fn execute(cache: &mut Cache, request: &[Blob], host: &mut dyn Host) -> Outcome<Resp> {
    let (name, arguments) = request.split_first().ok_or_else(|| Failure::err("empty request"))?;
    let name = name.to_ascii_lowercase();
    let read_only = name.ends_with(b"_ro");
    match (&name[..], arguments) {
        (b"eval" | b"eval_ro", [body, count, rest @ ..]) => call::eval(cache, body, count, rest, read_only, host),
        (b"evalsha" | b"evalsha_ro", [sha, count, rest @ ..]) => {
            call::evalsha(cache, sha, count, rest, read_only, host)
        }
        (b"fcall" | b"fcall_ro", [name, count, rest @ ..]) => call::fcall(cache, name, count, rest, read_only, host),
        (b"script", [subcommand, rest @ ..]) => script::execute(cache, subcommand, rest, host),
        (b"function", [subcommand, rest @ ..]) => function::execute(cache, subcommand, rest, host),
        (b"eval" | b"eval_ro" | b"evalsha" | b"evalsha_ro" | b"fcall" | b"fcall_ro" | b"script" | b"function", _) => {
            Err(syntax::wrong_arity(&excerpt(&name)))
        }
        _ => Err(Failure::err(format!("unknown command '{}'", excerpt(&name)))),
    }
}
