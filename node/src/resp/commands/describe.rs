//! COMMAND: the descriptions in the table.

use bytes::Bytes;

use super::arguments::{ErrorReply, Parsed, is_word};
use super::dispatch::Found;
use super::syntax;
use super::table::{self, CommandSpec, TABLE};
use crate::access::{self, ACTIONS};
use crate::resp::protocol::reply::Reply;

/// The maximum number of names in one request.
const NAMES_MAX: usize = 1_000;

pub(crate) fn answer(subcommand: Option<&str>, arguments: &[Bytes]) -> Parsed<Reply> {
    if matches!(subcommand, Some("info" | "docs")) && NAMES_MAX < arguments.len() {
        return Err(ErrorReply::err(format!("at most {NAMES_MAX} names at once in Millstream")));
    }
    Ok(match subcommand {
        None => Reply::Array(TABLE.iter().map(|row| info(row, None)).collect()),
        Some("count") => Reply::Integer(TABLE.len() as i64),
        Some("info") if arguments.is_empty() => Reply::Array(TABLE.iter().map(|row| info(row, None)).collect()),
        Some("info") => {
            let one = |name: &Bytes| find(name).map_or(Reply::Null, |(row, parent)| info(row, parent));
            Reply::Array(arguments.iter().map(one).collect())
        }
        Some("docs") if arguments.is_empty() => Reply::Map(TABLE.iter().map(|row| docs(row, None)).collect()),
        Some("docs") => {
            let found = arguments.iter().filter_map(|name| find(name));
            Reply::Map(found.map(|(row, parent)| docs(row, parent)).collect())
        }
        Some("list") => list(arguments)?,
        Some("getkeys") => keys(arguments)?,
        Some(other) => return Err(ErrorReply::err(format!("unknown subcommand '{other}'. Try COMMAND HELP."))),
    })
}

/// Finds a command, or a subcommand by `parent|name`.
fn find(name: &[u8]) -> Option<(&'static CommandSpec, Option<&'static CommandSpec>)> {
    match name.iter().position(|byte| *byte == b'|') {
        None => table::find(name).map(|row| (row, None)),
        Some(at) => {
            let parent = table::find(name.get(..at)?)?;
            Some((parent.subcommand(name.get(at + 1..)?)?, Some(parent)))
        }
    }
}

fn full_name(row: &CommandSpec, parent: Option<&CommandSpec>) -> Reply {
    Reply::text(parent.map_or_else(|| row.name.to_owned(), |parent| format!("{}|{}", parent.name, row.name)))
}

/// Name, arity, flags, first key, last key, step, categories, tips, key specifications, subcommands.
fn info(row: &'static CommandSpec, parent: Option<&'static CommandSpec>) -> Reply {
    let flags = row.flags.split(' ').filter(|flag| !flag.is_empty());
    let (first, last, step) = row.keys;
    let categories = categories(row, parent).into_iter().map(|category| Reply::Line(format!("@{category}")));
    let subcommands = row.subcommands.iter().map(|subcommand| info(subcommand, Some(row)));
    Reply::Array(vec![
        full_name(row, parent),
        Reply::Integer(row.arity),
        Reply::Set(flags.map(|flag| Reply::Line(flag.to_owned())).collect()),
        Reply::Integer(first),
        Reply::Integer(last),
        Reply::Integer(step),
        Reply::Set(categories.collect()),
        Reply::Array(Vec::new()),
        Reply::Array(key_specifications(row)),
        Reply::Array(subcommands.collect()),
    ])
}

/// The ACL categories of a command. A container has only `slow`; its subcommands have their own.
fn categories(row: &CommandSpec, parent: Option<&CommandSpec>) -> Vec<&'static str> {
    let action = match parent {
        Some(parent) => access::find(parent.name, Some(row.name)),
        None => access::find(row.name, None),
    };
    let action = action.and_then(|action| ACTIONS.get(action));
    action.map_or_else(|| vec!["slow"], |action| action.categories().collect())
}

fn key_specifications(row: &CommandSpec) -> Vec<Reply> {
    let text = |text: &str| Reply::text(text);
    let flags = || {
        let access = if row.writes() { ["RW", "UPDATE"] } else { ["RO", "ACCESS"] };
        Reply::Set(access.iter().map(|flag| Reply::Line((*flag).to_owned())).collect())
    };
    let spec = |kind: &str, begin: Reply, find: &str, range: Reply| {
        Reply::Map(vec![
            (text("flags"), flags()),
            (text("begin_search"), Reply::Map(vec![(text("type"), text(kind)), (text("spec"), begin)])),
            (text("find_keys"), Reply::Map(vec![(text("type"), text(find)), (text("spec"), range)])),
        ])
    };
    let range = |last: i64, step: i64, limit: i64| {
        Reply::Map(vec![
            (text("lastkey"), Reply::Integer(last)),
            (text("keystep"), Reply::Integer(step)),
            (text("limit"), Reply::Integer(limit)),
        ])
    };
    if row.has("movablekeys") {
        let begin = Reply::Map(vec![
            (text("keyword"), text("STREAMS")),
            (text("startfrom"), Reply::Integer(if row.name == "xread" { 1 } else { 4 })),
        ]);
        return vec![spec("keyword", begin, "range", range(-1, 1, 2))];
    }
    let (first, last, step) = row.keys;
    if first == 0 {
        return Vec::new();
    }
    let begin = Reply::Map(vec![(text("index"), Reply::Integer(first))]);
    let last = if last < 0 { last } else { last - first };
    vec![spec("index", begin, "range", range(last, step, 0))]
}

fn docs(row: &'static CommandSpec, parent: Option<&'static CommandSpec>) -> (Reply, Reply) {
    let text = |text: &str| Reply::text(text);
    let mut facts =
        vec![(text("summary"), text(row.summary)), (text("since"), text(row.since)), (text("group"), text(row.group))];
    if !row.arguments.is_empty() {
        facts.push((text("arguments"), syntax::docs(&syntax::arguments(row.arguments))));
    }
    if !row.subcommands.is_empty() {
        let subcommands = row.subcommands.iter().map(|subcommand| docs(subcommand, Some(row)));
        facts.push((text("subcommands"), Reply::Map(subcommands.collect())));
    }
    (full_name(row, parent), Reply::Map(facts))
}

/// `LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern]`.
fn list(arguments: &[Bytes]) -> Parsed<Reply> {
    let names = |fits: &dyn Fn(&CommandSpec) -> bool| {
        Reply::Array(TABLE.iter().filter(|row| fits(row)).map(|row| Reply::text(row.name)).collect())
    };
    match arguments {
        [] => Ok(names(&|_| true)),
        [filter, kind, value] if is_word(filter, "FILTERBY") => {
            if is_word(kind, "MODULE") {
                Ok(names(&|_| false))
            } else if is_word(kind, "ACLCAT") {
                Ok(names(&|row| categories(row, None).iter().any(|category| is_word(value, category))))
            } else if is_word(kind, "PATTERN") {
                let pattern = value.to_ascii_lowercase();
                Ok(names(&|row| access::matches(&pattern, row.name.as_bytes())))
            } else {
                Err(ErrorReply::syntax())
            }
        }
        _ => Err(ErrorReply::syntax()),
    }
}

/// The position of the first key of XREAD or XREADGROUP. Values of the options before it may read STREAMS, too.
fn first_stream(request: &[Bytes]) -> Option<usize> {
    let mut at = 1;
    loop {
        let word = request.get(at)?;
        let is_one_of = |words: &[&str]| words.iter().any(|known| is_word(word, known));
        at += match () {
            () if is_word(word, "STREAMS") => return Some(at + 1),
            () if is_word(word, "GROUP") => 3,
            () if is_one_of(&["COUNT", "BLOCK", "CLAIM", "MAXCOUNT", "MAXSIZE"]) => 2,
            () if is_word(word, "NOACK") => 1,
            () => return None,
        };
    }
}

/// GETKEYS.
fn keys(request: &[Bytes]) -> Parsed<Reply> {
    let invalid = || ErrorReply::err("Invalid command specified");
    let command = request.first().and_then(|name| table::find(name)).ok_or_else(invalid)?;
    let subcommand = match request.get(1) {
        Some(name) if !command.subcommands.is_empty() => Some(command.subcommand(name).ok_or_else(invalid)?),
        _ => None,
    };
    let found = Found { command, subcommand };
    if !found.row().takes(request.len()) {
        return Err(ErrorReply::err("Invalid number of arguments specified for command"));
    }
    let keys = keys_of(found, request)?;
    if keys.is_empty() {
        return Err(ErrorReply::err("The command has no key arguments"));
    }
    Ok(Reply::Array(keys.into_iter().map(|key| Reply::Bulk(key.clone())).collect()))
}

/// The keys of a request.
pub(crate) fn keys_of(found: Found, request: &[Bytes]) -> Parsed<Vec<&Bytes>> {
    let row = found.row();
    Ok(match row.keys {
        _ if row.has("movablekeys") => {
            let rest = first_stream(request).and_then(|at| request.get(at..)).unwrap_or_default();
            if rest.is_empty() || !rest.len().is_multiple_of(2) {
                return Err(ErrorReply::err("Invalid arguments specified for command"));
            }
            rest.iter().take(rest.len() / 2).collect()
        }
        (0, _, _) => Vec::new(),
        (first, last, step) => {
            let last = if last < 0 { request.len() as i64 + last } else { last };
            let step = usize::try_from(step).unwrap_or(1).max(1);
            let (first, last) = (usize::try_from(first).unwrap_or(0), usize::try_from(last).unwrap_or(0));
            (first..=last).step_by(step).filter_map(|at| request.get(at)).collect()
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &'static str) -> Vec<Bytes> {
        line.split(' ').map(|word| Bytes::from_static(word.as_bytes())).collect()
    }

    fn get_keys(line: &'static str) -> Result<String, String> {
        match answer(Some("getkeys"), &words(line)) {
            Ok(Reply::Array(keys)) => Ok(format!("{keys:?}").replace("Bulk(b", "").replace(')', "")),
            Ok(other) => Err(format!("{other:?}")),
            Err(ErrorReply(text)) => Err(text),
        }
    }

    #[test]
    fn keys_of_requests() {
        for (line, expected) in [
            ("xadd s * a b", r#"["s"]"#),
            ("del a b c", r#"["a", "b", "c"]"#),
            ("xgroup create s g $", r#"["s"]"#),
            ("xread count 1 streams a b 0 0", r#"["a", "b"]"#),
            ("xreadgroup group g c streams a >", r#"["a"]"#),
            ("xreadgroup group STREAMS streams count 1 noack STREAMS a b > >", r#"["a", "b"]"#),
            ("xreadgroup group g c block 5 claim 9 maxcount 1 maxsize 1 streams a >", r#"["a"]"#),
            ("xread streams streams 0", r#"["streams"]"#),
        ] {
            assert_eq!(get_keys(line).as_deref(), Ok(expected), "{line}");
        }
        assert_eq!(get_keys("ping"), Err("ERR The command has no key arguments".into()));
        for line in ["xread streams a b 0", "xread what streams a 0", "xread count 1 streams"] {
            assert_eq!(get_keys(line), Err("ERR Invalid arguments specified for command".into()), "{line}");
        }
        assert_eq!(get_keys("nope"), Err("ERR Invalid command specified".into()));
        assert_eq!(get_keys("xadd s"), Err("ERR Invalid number of arguments specified for command".into()));
    }

    /// The table of actions says who may execute a command, so it has each of them.
    #[test]
    fn every_command_has_its_permission() {
        for command in TABLE {
            let rows: Vec<_> = match command.subcommands {
                [] => vec![(command, None)],
                // COMMAND can be called without a subcommand.
                subcommands if command.takes(1) => {
                    subcommands.iter().map(|row| (row, Some(command))).chain([(command, None)]).collect()
                }
                subcommands => subcommands.iter().map(|row| (row, Some(command))).collect(),
            };
            for (row, parent) in rows {
                let action = match parent {
                    Some(parent) => access::find(parent.name, Some(row.name)),
                    None => access::find(row.name, None),
                };
                assert!(action.is_some(), "{:?} {}", parent.map(|parent| parent.name), row.name);
                let categories = categories(row, parent);
                for (flag, category) in [("write", "write"), ("readonly", "read"), ("admin", "admin"), ("fast", "fast")]
                {
                    assert_eq!(row.has(flag), categories.contains(&category), "{}: {category}", row.name);
                }
            }
        }
    }

    #[test]
    fn commands_are_told_with_their_subcommands() {
        let Ok(Reply::Array(rows)) = answer(Some("info"), &words("xadd XGROUP|CREATE nope")) else { panic!() };
        let part = |row: usize, at: usize| match &rows[row] {
            Reply::Array(parts) => parts[at].clone(),
            other => other.clone(),
        };
        assert_eq!((part(0, 0), part(0, 1), part(0, 3)), (Reply::text("xadd"), Reply::Integer(-5), Reply::Integer(1)));
        assert_eq!((part(1, 0), part(1, 3)), (Reply::text("xgroup|create"), Reply::Integer(2)));
        assert_eq!(rows[2], Reply::Null);
        assert_eq!(answer(Some("count"), &[]), Ok(Reply::Integer(TABLE.len() as i64)));
    }
}
