//! Which commands the audit log records.

use millstream_streams::commands::values::{KeyWrite, ValueWrite};
use millstream_streams::limits::DATABASES;
use millstream_streams::{Command, Datum, Key, KeySummary, Removal, Reply, RunScript, ValueType, ValuesWritten};

use crate::audit::log::{Action, text};

impl Action {
    pub fn administrative(command: &'static str, detail: impl Into<String>) -> Self {
        Self { command, detail: detail.into(), ..Self::default() }
    }

    /// The action of an operation that is about to be executed; `None` if it is neither destructive nor administrative.
    pub(crate) fn of(operation: &Command, summary: &dyn Fn(&Key) -> Option<KeySummary>) -> Option<Self> {
        let on_key = |command, key: &Key, detail: &[u8]| Self {
            key: Some(key.clone()),
            ..Self::administrative(command, text(detail))
        };
        let trim = |command, key| Self { removed: Some(0), ..on_key(command, key, b"") };
        let deletion = |command, key| {
            let found = summary(key);
            Self { removed: Some(found.map_or(0, |it| it.length)), kind: found.map(|it| it.kind), ..trim(command, key) }
        };
        let action = match operation {
            Command::Append(append) if append.trim.is_some() => trim("xadd", &append.stream),
            Command::Trim(it) => trim("xtrim", &it.stream),
            Command::DeleteEntries(it) => trim("xdel", &it.stream),
            Command::CancelScheduled(it) => trim("xschedule|cancel", &it.stream),
            Command::DeleteStream(it) => deletion("del", &it.stream),
            Command::DeleteConsumer(it) => {
                Self { removed: Some(0), ..on_key("xgroup|delconsumer", &it.stream, it.group.as_bytes()) }
            }
            Command::DeleteAll(all) => match all.db {
                Some(db) if DATABASES <= db => return None,
                Some(db) => Self::administrative("flushdb", format!("database {db}")),
                None => Self::administrative("flushall", ""),
            },
            Command::DeleteGroup(it) => on_key("xgroup|destroy", &it.stream, it.group.as_bytes()),
            Command::SetGroupPosition(it) => on_key("xgroup|setid", &it.stream, it.group.as_bytes()),
            Command::SetPolicy(it) => on_key("xgroup|policy", &it.stream, it.group.as_bytes()),
            Command::PauseGroup(it) if it.paused => on_key("xgroup|pause", &it.stream, it.group.as_bytes()),
            Command::PauseGroup(it) => on_key("xgroup|resume", &it.stream, it.group.as_bytes()),
            Command::Redrive(it) => on_key("xredrive", &it.stream, it.group.as_bytes()),
            Command::RunScheduled(it) => on_key("xschedule|run", &it.stream, b""),
            Command::SetLastId(it) => on_key("xsetid", &it.stream, b""),
            Command::ConfigureStream(it) => on_key("xcfgset", &it.stream, it.retention.map_or(b"", |_| b"retention")),
            Command::ChangeUsers(it) if it.set.is_empty() => Self::administrative("acl|deluser", it.delete.join(" ")),
            Command::ChangeUsers(it) => {
                Self::administrative("acl|setuser", it.set.iter().map(|user| &*user.name).collect::<Vec<_>>().join(" "))
            }
            Command::RunScript(run) => Self::administrative(change_of_scripts(run)?, ""),
            Command::WriteValues(write) => match (&write.operation, &write.keys[..]) {
                (ValueWrite::Key(KeyWrite::Rename { .. }), [from, to]) if summary(to).is_some() => {
                    Self { detail: format!("replaced by {}", text(from.as_bytes())), ..deletion("rename", to) }
                }
                (ValueWrite::Key(KeyWrite::Rename { .. }), [from, to]) => {
                    Self { detail: format!("to {}", text(to.as_bytes())), ..deletion("rename", from) }
                }
                (ValueWrite::Key(KeyWrite::Copy { replace: true }), [_, to]) => deletion("copy", to),
                (ValueWrite::Key(KeyWrite::Expire(..)), [key]) if summary(key)?.kind == ValueType::Stream => {
                    deletion("expire", key)
                }
                _ => return None,
            },
            _ => return None,
        };
        action.key.as_ref().is_none_or(|key| key.db() < DATABASES).then_some(action)
    }

    /// Completes the action with its reply; `None` if it has changed nothing.
    pub(crate) fn with_reply(self, reply: &Reply) -> Option<Self> {
        let removed = match reply {
            Reply::Appended(it) => it.trimmed,
            Reply::Trimmed(it) => it.trimmed,
            Reply::EntriesDeleted(it) => it.results.iter().filter(|result| **result == Removal::Deleted).count() as u64,
            Reply::ScheduledCancelled(it) => it.cancelled,
            Reply::ConsumerDeleted(it) => it.pending,
            Reply::StreamDeleted(it) => return it.existed.then_some(self),
            Reply::GroupDeleted(it) => return it.existed.then_some(self),
            Reply::ScriptRun(it) => return (!it.reply.starts_with(b"-")).then_some(self),
            Reply::ValuesWritten(ValuesWritten(Datum::Integer(0))) => return None,
            _ => return Some(self),
        };
        (0 < removed).then_some(Self { removed: Some(removed), ..self })
    }
}

fn change_of_scripts(run: &RunScript) -> Option<&'static str> {
    let [command, subcommand, ..] = &run.request[..] else { return None };
    let is_it = |(a, b): (&str, &str)| {
        command.eq_ignore_ascii_case(a.as_bytes()) && subcommand.eq_ignore_ascii_case(b.as_bytes())
    };
    let names = ["function|load", "function|delete", "function|flush", "function|restore", "script|flush"];
    names.into_iter().find(|name| name.split_once('|').is_some_and(is_it))
}
