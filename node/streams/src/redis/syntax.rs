//! The notation for arguments in the table of commands, for COMMAND DOCS and HELP.
//!
//! ```text
//! name              a value: a string, or what follows a colon (`count:integer`); `key` is a key
//! TOKEN             a word as it is; with a value or a group behind it they belong together (`COUNT count:integer`)
//! name(a b)         a group: all of them, in this order
//! name(a|b)         a group: one of them
//! a ...             more than once
//! [a]               may be left out
//! ```

use std::fmt::{self, Display, Formatter};

use super::resp::Resp;

/// One argument.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Argument {
    /// The word before the value, or without one.
    token: Option<&'static str>,
    name: &'static str,
    /// The type, as COMMAND DOCS names it.
    kind: &'static str,
    /// The arguments of a group.
    parts: Vec<Argument>,
    is_multiple: bool,
    is_optional: bool,
}

const TOKEN: &str = "pure-token";
const ONE_OF: &str = "oneof";
const BLOCK: &str = "block";

/// Reads a line from the front.
struct Scanner(&'static str);

impl Scanner {
    fn take(&mut self, sign: &str) -> bool {
        let rest = self.0.trim_start().strip_prefix(sign);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    /// The next word; empty before a sign and at the end.
    fn word(&mut self) -> &'static str {
        let text = self.0.trim_start();
        let end = text.find([' ', '(', ')', '[', ']', '|']).unwrap_or(text.len());
        let (word, rest) = text.split_at(end);
        self.0 = rest;
        word
    }

    fn is_value_next(&self) -> bool {
        self.0.trim_start().starts_with(|first: char| first.is_ascii_lowercase())
    }

    /// The arguments up to the end of the group or line, and whether they are alternatives.
    fn arguments(&mut self) -> (Vec<Argument>, bool) {
        let mut found = Vec::new();
        let mut are_alternatives = false;
        while !self.0.trim_start().is_empty() && !self.0.trim_start().starts_with([')', ']']) {
            are_alternatives |= self.take("|");
            found.push(self.argument());
        }
        (found, are_alternatives)
    }

    fn argument(&mut self) -> Argument {
        let is_optional = self.take("[");
        let token = if self.is_value_next() { None } else { Some(self.word()) };
        let mut name = token.unwrap_or_default();
        let mut kind = TOKEN;
        let mut parts = Vec::new();
        if self.is_value_next() {
            let word = self.word();
            (name, kind) = word.split_once(':').unwrap_or((word, if word == "key" { "key" } else { "string" }));
            if self.take("(") {
                let are_alternatives;
                (parts, are_alternatives) = self.arguments();
                kind = if are_alternatives { ONE_OF } else { BLOCK };
                self.take(")");
            }
        }
        let is_multiple = self.take("...");
        if is_optional {
            self.take("]");
        }
        Argument { token, name, kind, parts, is_multiple, is_optional }
    }
}

pub(crate) fn arguments(line: &'static str) -> Vec<Argument> {
    Scanner(line).arguments().0
}

/// The arguments as COMMAND DOCS returns them.
pub(crate) fn docs(arguments: &[Argument]) -> Resp {
    Resp::Array(arguments.iter().map(Argument::docs).collect())
}

impl Argument {
    fn docs(&self) -> Resp {
        let text = |text: &str| Resp::text(text);
        let name = self.name.to_lowercase();
        let mut fields = vec![(text("name"), text(&name)), (text("type"), text(self.kind))];
        if self.parts.is_empty() {
            fields.push((text("display_text"), text(&name)));
        }
        if self.kind == "key" {
            fields.push((text("key_spec_index"), Resp::Integer(0)));
        }
        if let Some(token) = self.token {
            fields.push((text("token"), text(token)));
        }
        let flags = [(self.is_optional, "optional"), (self.is_multiple, "multiple")];
        let flags: Vec<Resp> =
            flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| Resp::Line(flag.to_owned())).collect();
        if !flags.is_empty() {
            fields.push((text("flags"), Resp::Set(flags)));
        }
        if !self.parts.is_empty() {
            fields.push((text("arguments"), docs(&self.parts)));
        }
        Resp::Map(fields)
    }

    /// The form in HELP, without the token.
    fn value(&self) -> String {
        let parts = |between: &str| self.parts.iter().map(Self::to_string).collect::<Vec<_>>().join(between);
        match self.kind {
            TOKEN => String::new(),
            ONE_OF if self.is_optional && self.token.is_none() => parts("|"),
            ONE_OF => format!("({})", parts("|")),
            BLOCK => parts(" "),
            _ => format!("<{}>", self.name),
        }
    }
}

/// The form in HELP.
impl Display for Argument {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut value = self.value();
        if self.is_multiple {
            let is_whole = self.is_optional && self.token.is_none();
            value = if is_whole { format!("{value} ...") } else { format!("{value} [{value} ...]") };
        }
        let text = format!("{} {value}", self.token.unwrap_or_default());
        let text = text.trim();
        if self.is_optional { write!(f, "[{text}]") } else { f.write_str(text) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::redis::{CommandSpec, table};

    /// An argument as the table writes it.
    fn line(argument: &Argument) -> String {
        let parts = |between: &str| argument.parts.iter().map(line).collect::<Vec<_>>().join(between);
        let value = match argument.kind {
            TOKEN => String::new(),
            ONE_OF => format!("{}({})", argument.name, parts("|")),
            BLOCK => format!("{}({})", argument.name, parts(" ")),
            "key" if argument.name == "key" => "key".into(),
            "string" => argument.name.into(),
            kind => format!("{}:{kind}", argument.name),
        };
        let mut text = format!("{} {value}", argument.token.unwrap_or_default()).trim().to_owned();
        text += if argument.is_multiple { " ..." } else { "" };
        if argument.is_optional { format!("[{text}]") } else { text }
    }

    fn check(rows: Vec<&CommandSpec>) {
        let kinds = [TOKEN, ONE_OF, BLOCK, "key", "string", "integer", "double", "pattern", "unix-time"];
        fn all(arguments: &[Argument]) -> Vec<&Argument> {
            arguments.iter().flat_map(|argument| [vec![argument], all(&argument.parts)].concat()).collect()
        }
        for row in rows {
            let found = arguments(row.arguments);
            assert_eq!(found.iter().map(line).collect::<Vec<_>>().join(" "), row.arguments, "{}", row.name);
            assert!(all(&found).iter().all(|argument| kinds.contains(&argument.kind)), "{}", row.name);
            // Redis names the version with three numbers, and redis-cli compares them.
            assert_eq!(row.since.split('.').filter_map(|part| part.parse::<u8>().ok()).count(), 3, "{}", row.name);
            let needed = |argument: &&Argument| !argument.is_optional;
            assert!(found.iter().filter(needed).count() < row.arity.unsigned_abs() as usize + 1, "{}", row.name);
            check(table::subcommands(row));
        }
    }

    #[test]
    fn every_command_has_valid_documentation() {
        check(table::commands());
    }

    #[test]
    fn arguments_are_shown_as_redis_shows_them() {
        let shown = |line| arguments(line).iter().map(Argument::to_string).collect::<Vec<_>>().join(" ");
        assert_eq!(
            shown("key group selector(id|$) [MKSTREAM] [ENTRIESREAD entries-read:integer]"),
            "<key> <group> (<id>|$) [MKSTREAM] [ENTRIESREAD <entries-read>]"
        );
        assert_eq!(shown("data(parameter value) ..."), "<parameter> <value> [<parameter> <value> ...]");
        assert_eq!(shown("[mode(ASYNC|SYNC)] [name ...]"), "[ASYNC|SYNC] [<name> ...]");
        assert_eq!(shown("[ID id:integer ...]"), "[ID <id> [<id> ...]]");

        let text = |text: &str| Resp::text(text);
        let flags = Resp::Set(vec![Resp::Line("optional".into())]);
        let count = Resp::Map(vec![
            (text("name"), text("count")),
            (text("type"), text("integer")),
            (text("display_text"), text("count")),
            (text("token"), text("COUNT")),
            (text("flags"), flags),
        ]);
        assert_eq!(docs(&arguments("[COUNT count:integer]")), Resp::Array(vec![count]));
    }
}
