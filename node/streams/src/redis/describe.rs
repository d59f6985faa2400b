//! COMMAND: the descriptions in the table.

use bytes::Bytes;

use super::arguments::{ErrorReply, Parsed, check_pattern, is_word, number};
use super::call::Call;
use super::local::Introspection;
use super::resp::Resp;
use super::spec::{CommandSpec, Flag, KeyPositions};
use super::{dispatch, glob, syntax, table};
use crate::commands::Command;
use crate::types::names::DEFAULT_DB;

/// The maximum number of names in one request.
const NAMES_MAX: usize = 1_000;

/// The reply to COMMAND and its subcommands.
pub fn answer(subcommand: Introspection, arguments: &[Bytes]) -> Parsed<Resp> {
    if matches!(subcommand, Introspection::Info | Introspection::Docs) && NAMES_MAX < arguments.len() {
        return Err(ErrorReply::limit(format!("at most {NAMES_MAX} names at once in Millstream")));
    }
    let wanted = || match arguments {
        [] => table::commands().into_iter().map(Some).collect::<Vec<_>>(),
        names => names.iter().map(|name| find(name)).collect(),
    };
    Ok(match subcommand {
        Introspection::All | Introspection::Info => {
            Resp::Array(wanted().into_iter().map(|row| row.map_or(Resp::Null, info)).collect())
        }
        Introspection::Count => Resp::Integer(table::commands().len() as i64),
        Introspection::Docs => Resp::Map(wanted().into_iter().flatten().map(docs).collect()),
        Introspection::List => list(arguments)?,
        Introspection::GetKeys => keys(arguments)?,
    })
}

/// Finds a command, or a subcommand by `parent|name`.
fn find(name: &[u8]) -> Option<&'static CommandSpec> {
    let mut words = name.splitn(2, |byte| *byte == b'|');
    let command = words.next()?;
    table::find(command, None).and(table::find(command, words.next()))
}

/// Name, arity, flags, first key, last key, step, categories, tips, key specifications, subcommands.
fn info(row: &CommandSpec) -> Resp {
    let (first, last, step) = match row.key_positions {
        KeyPositions::Range { first, last } => (first, last, 1),
        KeyPositions::Parsed { first } => (first, first, 1),
        KeyPositions::ShardChannels { last } => (1, last, 1),
        KeyPositions::Pairs => (1, -1, 2),
        KeyPositions::Counted { after_key: true, .. } => (1, 1, 1),
        KeyPositions::None
        | KeyPositions::Streams { .. }
        | KeyPositions::Counted { .. }
        | KeyPositions::CountedPairs => (0, 0, 0),
    };
    Resp::Array(vec![
        Resp::text(row.name),
        Resp::Integer(row.arity),
        Resp::Set(row.flags().map(|flag| Resp::Line(flag.to_owned())).collect()),
        Resp::Integer(first),
        Resp::Integer(last),
        Resp::Integer(step),
        Resp::Set(row.categories().map(|category| Resp::Line(format!("@{category}"))).collect()),
        Resp::Array(Vec::new()),
        Resp::Array(key_specifications(row)),
        Resp::Array(table::subcommands(row).into_iter().map(info).collect()),
    ])
}

fn key_specifications(row: &CommandSpec) -> Vec<Resp> {
    let text = |text: &str| Resp::text(text);
    let flags = || {
        let access = if row.has(Flag::Write) { ["RW", "UPDATE"] } else { ["RO", "ACCESS"] };
        Resp::Set(access.iter().map(|flag| Resp::Line((*flag).to_owned())).collect())
    };
    let spec = |kind: &str, begin: Resp, find: &str, range: Resp| {
        Resp::Map(vec![
            (text("flags"), flags()),
            (text("begin_search"), Resp::Map(vec![(text("type"), text(kind)), (text("spec"), begin)])),
            (text("find_keys"), Resp::Map(vec![(text("type"), text(find)), (text("spec"), range)])),
        ])
    };
    let index = |position: i64| Resp::Map(vec![(text("index"), Resp::Integer(position))]);
    let range = |last: i64, step: i64, limit: i64| {
        Resp::Map(vec![
            (text("lastkey"), Resp::Integer(last)),
            (text("keystep"), Resp::Integer(step)),
            (text("limit"), Resp::Integer(limit)),
        ])
    };
    let counted = |at: i64, step: i64| {
        let fields =
            [("keynumidx", 0), ("firstkey", 1), ("keystep", step)].map(|(name, n)| (text(name), Resp::Integer(n)));
        spec("index", index(at), "keynum", Resp::Map(fields.into()))
    };
    match row.key_positions {
        KeyPositions::None | KeyPositions::ShardChannels { .. } => Vec::new(),
        KeyPositions::CountedPairs => vec![counted(1, 2)],
        KeyPositions::Range { first, last } => {
            vec![spec("index", index(first), "range", range(if last < 0 { last } else { last - first }, 1, 0))]
        }
        KeyPositions::Parsed { first } => {
            vec![spec("index", index(first), "range", range(0, 1, 0))]
        }
        KeyPositions::Pairs => vec![spec("index", index(1), "range", range(-1, 2, 0))],
        KeyPositions::Counted { at, after_key } => {
            let first = after_key.then(|| spec("index", index(1), "range", range(0, 1, 0)));
            first.into_iter().chain([counted(at, 1)]).collect()
        }
        KeyPositions::Streams { from } => {
            let begin = Resp::Map(vec![(text("keyword"), text("STREAMS")), (text("startfrom"), Resp::Integer(from))]);
            vec![spec("keyword", begin, "range", range(-1, 1, 2))]
        }
    }
}

fn docs(row: &CommandSpec) -> (Resp, Resp) {
    let text = |text: &str| Resp::text(text);
    let mut fields =
        vec![(text("summary"), text(row.summary)), (text("since"), text(row.since)), (text("group"), text(row.group))];
    if !row.arguments.is_empty() {
        fields.push((text("arguments"), syntax::docs(&syntax::arguments(row.arguments))));
    }
    if row.has_subcommands() {
        fields.push((text("subcommands"), Resp::Map(table::subcommands(row).into_iter().map(docs).collect())));
    }
    (text(row.name), Resp::Map(fields))
}

/// `LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern]`.
fn list(arguments: &[Bytes]) -> Parsed<Resp> {
    let names = |fits: &dyn Fn(&CommandSpec) -> bool| {
        Resp::Array(table::commands().into_iter().filter(|row| fits(row)).map(|row| Resp::text(row.name)).collect())
    };
    match arguments {
        [] => Ok(names(&|_| true)),
        [filter, kind, value] if is_word(filter, "FILTERBY") => {
            if is_word(kind, "MODULE") {
                Ok(names(&|_| false))
            } else if is_word(kind, "ACLCAT") {
                Ok(names(&|row| row.categories().any(|category| is_word(value, category))))
            } else if is_word(kind, "PATTERN") {
                check_pattern(value)?;
                let pattern = value.to_ascii_lowercase();
                Ok(names(&|row| glob::matches(&pattern, row.name.as_bytes())))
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
fn keys(request: &[Bytes]) -> Parsed<Resp> {
    let invalid = || ErrorReply::err("Invalid command specified");
    let name = request.first().ok_or_else(invalid)?;
    let subcommand = request.get(1).filter(|_| table::find(name, None).is_some_and(CommandSpec::has_subcommands));
    let found = table::find(name, subcommand.map(|subcommand| &**subcommand)).ok_or_else(invalid)?;
    if matches!(found.key_positions, KeyPositions::None | KeyPositions::ShardChannels { .. }) {
        return Err(ErrorReply::err("The command has no key arguments"));
    }
    if !found.takes(request.len()) {
        return Err(ErrorReply::err("Invalid number of arguments specified for command"));
    }
    let keys = keys_of(found, request);
    let keys = if found.has(Flag::NoMandatoryKeys) { keys.unwrap_or_default() } else { keys? };
    Ok(Resp::Array(keys.into_iter().map(|key| Resp::Bulk(key.clone())).collect()))
}

/// The keys of a request.
pub fn keys_of<'r>(spec: &CommandSpec, request: &'r [Bytes]) -> Parsed<Vec<&'r Bytes>> {
    Ok(match spec.key_positions {
        KeyPositions::Parsed { first } => match dispatch::parse(spec, request, DEFAULT_DB) {
            Ok(Call::Execute(operation)) => {
                let keys = operation.commands.iter().flat_map(Command::keys);
                keys.filter_map(|key| request.iter().find(|argument| *argument == key.as_bytes())).collect()
            }
            _ => usize::try_from(first).ok().and_then(|first| request.get(first)).into_iter().collect(),
        },
        KeyPositions::Streams { .. } => {
            let rest = first_stream(request).and_then(|at| request.get(at..)).unwrap_or_default();
            if rest.len() < 2 {
                return Err(ErrorReply::err("Invalid arguments specified for command"));
            }
            rest.iter().take(rest.len() / 2).collect()
        }
        KeyPositions::None | KeyPositions::ShardChannels { .. } => Vec::new(),
        KeyPositions::Pairs => request.iter().skip(1).step_by(2).collect(),
        KeyPositions::CountedPairs => {
            let count = request.get(1).and_then(|count| usize::try_from(number(count)?).ok());
            let pairs =
                count.filter(|count| 0 < *count).and_then(|count| request.get(2..)?.get(..count.checked_mul(2)?));
            pairs.ok_or_else(|| ErrorReply::err("Invalid arguments specified for command"))?.iter().step_by(2).collect()
        }
        KeyPositions::Counted { at, after_key } => {
            let count = request.get(at as usize).and_then(|count| usize::try_from(number(count)?).ok());
            let counted =
                count.filter(|count| 0 < *count).and_then(|count| request.get(at as usize + 1..)?.get(..count));
            let counted = counted.ok_or_else(|| ErrorReply::err("Invalid arguments specified for command"))?;
            request.get(1).filter(|_| after_key).into_iter().chain(counted).collect()
        }
        KeyPositions::Range { first, last } => {
            let last = if last < 0 { request.len() as i64 + last } else { last };
            let first = usize::try_from(first).unwrap_or(0);
            let last = usize::try_from(last).unwrap_or(0);
            (first..=last).filter_map(|at| request.get(at)).collect()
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
        match answer(Introspection::GetKeys, &words(line)) {
            Ok(Resp::Array(keys)) => Ok(format!("{keys:?}").replace("Bulk(b", "").replace(')', "")),
            Ok(other) => Err(format!("{other:?}")),
            Err(ErrorReply { text, .. }) => Err(text),
        }
    }

    #[test]
    fn the_dead_letter_stream_is_a_key_of_a_policy() {
        assert_eq!(get_keys("XGROUP POLICY s g LEASE 5 DEADLETTER d"), Ok(r#"["s", "d"]"#.to_owned()));
        assert_eq!(get_keys("XGROUP POLICY s g ORDERBY DEADLETTER LEASE 5"), Ok(r#"["s"]"#.to_owned()));
        assert_eq!(get_keys("XREDRIVE d s g"), Ok(r#"["d", "s"]"#.to_owned()));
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
            ("xread streams a b 0", r#"["a"]"#),
            ("zunionstore d 2 a b weights 1 2", r#"["d", "a", "b"]"#),
            ("eval script 5 a", "[]"),
        ] {
            assert_eq!(get_keys(line).as_deref(), Ok(expected), "{line}");
        }
        for line in ["ping", "keys", "spublish channel message"] {
            assert_eq!(get_keys(line), Err("ERR The command has no key arguments".into()), "{line}");
        }
        for line in ["zunion 0 a", "xread count 1 streams a", "xread what streams a 0", "xread count 1 streams"] {
            assert_eq!(get_keys(line), Err("ERR Invalid arguments specified for command".into()), "{line}");
        }
        assert_eq!(get_keys("nope"), Err("ERR Invalid command specified".into()));
        assert_eq!(get_keys("xadd s"), Err("ERR Invalid number of arguments specified for command".into()));
    }

    #[test]
    fn info_describes_commands_and_subcommands() {
        let Ok(Resp::Array(rows)) = answer(Introspection::Info, &words("xadd XGROUP|CREATE nope")) else { panic!() };
        let part = |row: usize, at: usize| match &rows[row] {
            Resp::Array(parts) => parts[at].clone(),
            other => other.clone(),
        };
        assert_eq!((part(0, 0), part(0, 1), part(0, 3)), (Resp::text("xadd"), Resp::Integer(-5), Resp::Integer(1)));
        assert_eq!((part(1, 0), part(1, 3)), (Resp::text("xgroup|create"), Resp::Integer(2)));
        assert_eq!(rows[2], Resp::Null);
        assert_eq!(answer(Introspection::Count, &[]), Ok(Resp::Integer(table::commands().len() as i64)));
    }
}
