//! Finds the command of a request in the table and parses its arguments.

use bytes::Bytes;

use super::arguments::{Arguments, ErrorReply, Parsed};
use super::call::Call;
use super::resp::Resp;
use super::spec::{CommandSpec, Execution, Flag};
use super::{syntax, table};

/// Bytes of a command's name, and of its arguments, that the error for an unknown command repeats.
const SHOWN_BYTES: usize = 128;

/// Finds the command of a request. Checks its name, its subcommand and the number of its arguments, in this order as Redis
/// does.
pub fn find(request: &[Bytes]) -> Parsed<&'static CommandSpec> {
    let spec = lookup(request)?;
    if spec.takes(request.len()) { Ok(spec) } else { Err(ErrorReply::arity(spec.name)) }
}

/// Finds the command of a request without checking the arity.
#[inline]
pub fn lookup(request: &[Bytes]) -> Parsed<&'static CommandSpec> {
    let name = request.first().map(|name| &**name).unwrap_or_default();
    let mut spec = table::find(name, None).ok_or_else(|| unknown(request))?;
    if spec.has_subcommands()
        && let Some(subcommand) = request.get(1)
    {
        let found = table::find(name, Some(subcommand)).filter(|row| !matches!(row.execution, Execution::GrpcOnly));
        spec = found.ok_or_else(|| {
            let subcommand = shortened(subcommand, SHOWN_BYTES);
            let container = spec.name.to_uppercase();
            ErrorReply::err(format!("unknown subcommand '{subcommand}'. Try {container} HELP."))
        })?;
    }
    Ok(spec)
}

/// The error for a command that does not exist.
pub fn unknown(request: &[Bytes]) -> ErrorReply {
    let (name, arguments) = request.split_first().map_or((&b""[..], &[][..]), |(name, rest)| (&**name, rest));
    let mut shown = String::new();
    for argument in arguments {
        // As in Redis, the quotes count.
        let Some(left) = SHOWN_BYTES.checked_sub(shown.len()).filter(|left| 0 < *left) else { break };
        shown.push_str(&format!("'{}' ", shortened(argument, left)));
    }
    let with = if arguments.is_empty() { "" } else { ", with args beginning with: " };
    ErrorReply::err(format!("unknown command '{}'{with}{shown}", shortened(name, SHOWN_BYTES)))
}

/// Truncates the text to `bytes` bytes, and replaces line ends, which would end the reply.
fn shortened(text: &[u8], bytes: usize) -> String {
    // Redis formats it as a C string, which ends at a zero byte.
    let text = text.split(|byte| *byte == 0).next().unwrap_or_default();
    String::from_utf8_lossy(text.get(..bytes).unwrap_or(text)).replace(['\r', '\n'], " ")
}

/// The arguments after the name of the command and of its subcommand.
pub fn arguments<'r>(spec: &CommandSpec, request: &'r [Bytes], db: u8) -> Arguments<'r> {
    Arguments::of_request(request, spec.name, spec.subcommand.is_some(), spec.has(Flag::DenyOom), db)
}

/// Parses the arguments of a request for which [`find`] has returned `spec`. Its keys are in the database `db`.
pub fn parse(spec: &CommandSpec, request: &[Bytes], db: u8) -> Parsed<Call> {
    match spec.execution {
        Execution::Parse(parse, encode) => parse(&mut arguments(spec, request, db), encode),
        Execution::Node(local) => Ok(Call::Local(local)),
        Execution::Help => {
            table::find(spec.command.as_bytes(), None).map(help).map(Call::Reply).ok_or_else(|| unknown(request))
        }
        Execution::Container | Execution::GrpcOnly => Err(unknown(request)),
    }
}

/// Converts a call to the form that it has within MULTI or a shared log entry, where nothing waits.
pub fn without_waiting(spec: &CommandSpec, call: Call) -> Call {
    match spec.execution {
        Execution::Parse(_, encode) => call.without_waiting(encode),
        Execution::Node(_) | Execution::Help | Execution::Container | Execution::GrpcOnly => call,
    }
}

/// The reply to HELP.
fn help(command: &CommandSpec) -> Resp {
    let mut lines =
        vec![format!("{} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", command.name.to_uppercase())];
    if command.takes(1) {
        lines.extend(["(no subcommand)".to_owned(), format!("    {}", command.summary)]);
    }
    let mut subcommands = table::subcommands(command);
    subcommands.sort_by_key(|row| matches!(row.execution, Execution::Help));
    for row in subcommands {
        let arguments = syntax::arguments(row.arguments).into_iter().map(|argument| format!(" {argument}"));
        lines.push(row.subcommand.unwrap_or_default().to_uppercase() + &arguments.collect::<String>());
        lines.push(format!("    {}", row.summary));
    }
    Resp::Array(lines.into_iter().map(Resp::Line).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(words: &[&'static str]) -> Parsed<String> {
        let request: Vec<Bytes> = words.iter().map(|word| Bytes::from_static(word.as_bytes())).collect();
        find(&request).map(|found| found.name.to_owned())
    }

    #[test]
    fn commands_are_found_in_the_order_of_redis() {
        let err = |text: &str| Err(ErrorReply::err(text));
        assert_eq!(found(&["XAdd", "s", "*", "a", "b"]), Ok("xadd".into()));
        assert_eq!(found(&["XGROUP", "CREATE", "s", "g", "$"]), Ok("xgroup|create".into()));
        assert_eq!(found(&["command"]), Ok("command".into()));
        assert_eq!(found(&["xadd", "s"]), err("wrong number of arguments for 'xadd' command"));
        assert_eq!(found(&["xgroup"]), err("wrong number of arguments for 'xgroup' command"));
        assert_eq!(found(&["xgroup", "create", "s"]), err("wrong number of arguments for 'xgroup|create' command"));
        assert_eq!(found(&["xgroup", "what"]), err("unknown subcommand 'what'. Try XGROUP HELP."));
        assert_eq!(found(&["cluster", "backup"]), err("unknown subcommand 'backup'. Try CLUSTER HELP."));
        assert_eq!(
            found(&["GETX", "a", "b\r\nc"]),
            err("unknown command 'GETX', with args beginning with: 'a' 'b  c' ")
        );
        assert_eq!(found(&["nope"]), err("unknown command 'nope'"));
    }
}
