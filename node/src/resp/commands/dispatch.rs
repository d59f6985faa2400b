//! Finds the command of a request in the table and parses its arguments.

use bytes::Bytes;

use super::arguments::{Arguments, ErrorReply, Parsed};
use super::call::Call;
use super::syntax;
use super::table::{self, CommandSpec};
use crate::resp::protocol::reply::Reply;

/// Bytes of a command's name, and of its arguments, that the error for an unknown command repeats.
const SHOWN_BYTES: usize = 128;

/// A command and its subcommand.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Found {
    pub(crate) command: &'static CommandSpec,
    pub(crate) subcommand: Option<&'static CommandSpec>,
}

impl Found {
    /// The row of the subcommand, or of the command if it has none.
    pub(crate) fn row(&self) -> &'static CommandSpec {
        self.subcommand.unwrap_or(self.command)
    }

    /// As COMMAND names it: `xgroup|create`.
    pub(crate) fn name(&self) -> String {
        match self.subcommand {
            Some(subcommand) => format!("{}|{}", self.command.name, subcommand.name),
            None => self.command.name.to_owned(),
        }
    }
}

/// Finds the command of a request. Checks its name, its subcommand and the number of its arguments, in this order as Redis
/// does.
pub(crate) fn find(request: &[Bytes]) -> Parsed<Found> {
    let name = request.first().map(|name| &**name).unwrap_or_default();
    let command = table::find(name).ok_or_else(|| unknown(request))?;
    let subcommand = match (command.subcommands, request.get(1)) {
        ([], _) | (_, None) => None,
        (_, Some(subcommand)) => Some(command.subcommand(subcommand).ok_or_else(|| {
            let container = command.name.to_uppercase();
            ErrorReply::err(format!(
                "unknown subcommand '{}'. Try {container} HELP.",
                shortened(subcommand, SHOWN_BYTES)
            ))
        })?),
    };
    let found = Found { command, subcommand };
    match found.row().takes(request.len()) {
        true => Ok(found),
        false => Err(ErrorReply::arity(&found.name())),
    }
}

fn unknown(request: &[Bytes]) -> ErrorReply {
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

/// At most so many bytes, without line ends, which would end the reply.
fn shortened(text: &[u8], bytes: usize) -> String {
    String::from_utf8_lossy(text.get(..bytes).unwrap_or(text)).replace(['\r', '\n'], " ")
}

/// Parses the arguments of a command.
pub(crate) fn parse(found: Found, request: &[Bytes]) -> Parsed<Call> {
    let Found { command, subcommand } = found;
    if subcommand.is_some_and(|subcommand| subcommand.name == "help") {
        return Ok(Call::Reply(help(command)));
    }
    let Some(parse) = found.row().parse else { return Ok(Call::Local) };
    let mut arguments = match (subcommand, request) {
        (Some(_), [_, subcommand, rest @ ..]) => Arguments::of_subcommand(subcommand, rest),
        (_, request) => Arguments::new(request.get(1..).unwrap_or_default()),
    };
    parse(&mut arguments, found.row().encode)
}

/// The reply to HELP.
fn help(command: &CommandSpec) -> Reply {
    let mut lines =
        vec![format!("{} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", command.name.to_uppercase())];
    if command.takes(1) {
        lines.extend(["(no subcommand)".to_owned(), format!("    {}", command.summary)]);
    }
    let (help, others): (Vec<&CommandSpec>, Vec<&CommandSpec>) =
        command.subcommands.iter().partition(|row| row.name == "help");
    for row in others.into_iter().chain(help) {
        let arguments = syntax::arguments(row.arguments).into_iter().map(|argument| format!(" {argument}"));
        lines.push(row.name.to_uppercase() + &arguments.collect::<String>());
        lines.push(format!("    {}", row.summary));
    }
    Reply::Array(lines.into_iter().map(Reply::Line).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(words: &[&'static str]) -> Parsed<String> {
        let request: Vec<Bytes> = words.iter().map(|word| Bytes::from_static(word.as_bytes())).collect();
        find(&request).map(|found| found.name())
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
        assert_eq!(
            found(&["GETX", "a", "b\r\nc"]),
            err("unknown command 'GETX', with args beginning with: 'a' 'b  c' ")
        );
        assert_eq!(found(&["nope"]), err("unknown command 'nope'"));
    }
}
