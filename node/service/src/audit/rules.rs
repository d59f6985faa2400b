//! What the audit log records of a command. The command table says which commands it records.

use millstream_streams::commands::values::{KeyWrite, SetIf, SetWrite, SortedSetWrite, StringWrite, ValueWrite};
use millstream_streams::limits::DATABASES;
use millstream_streams::redis::table;
use millstream_streams::{
    Audit, Command, Datum, Key, KeySummary, References, Removal, Reply, Retention, RunScript, Scope, SetQuota, State,
    ValueType, ValuesWritten,
};

use crate::audit::log::{Action, Loss, text};

/// If a request destroys more keys than this, they share one record.
const NAMED_KEYS_MAX: usize = 10;
const DELETE_DEFAULTS: &str = "xdefaults|del";
const DELETE_QUOTA: &str = "xquota|del";

/// An operation that replaces keys of any type.
pub(crate) struct Overwrite<'a> {
    command: &'a [u8],
    keys: &'a [Key],
    loss: Loss,
}

impl<'a> Overwrite<'a> {
    pub(crate) fn of(operation: &'a Command) -> Option<Self> {
        let Command::WriteValues(write) = operation else { return None };
        let (keys, loss) = match &write.operation {
            ValueWrite::String(
                StringWrite::Set { condition: None | Some(SetIf::Present), get: false, .. }
                | StringWrite::SetMany { if_all_absent: false, .. }
                | StringWrite::SetManyAndExpire { condition: None | Some(SetIf::Present), .. },
            ) => (&write.keys[..], Loss::Set),
            ValueWrite::Set(SetWrite::Store(_))
            | ValueWrite::SortedSet(SortedSetWrite::StoreSelection(_) | SortedSetWrite::StoreCombination(_)) => {
                (write.keys.get(..1)?, Loss::Stored)
            }
            _ => return None,
        };
        Some(Self { command: &write.name, keys, loss })
    }

    /// An action for each stream that it would replace. To replace a value is the purpose of these commands.
    pub(crate) fn actions(self, state: &State) -> impl Iterator<Item = Action> {
        self.keys.iter().filter(|key| state.is_stream(key)).map(move |key| Action {
            command: table::find(self.command, None).map_or("set", |found| found.name),
            key: Some(key.clone()),
            removed: state.key_summary(key).map(|stream| stream.length),
            kind: Some(ValueType::Stream),
            loss: Some(self.loss),
            ..Action::default()
        })
    }
}

/// Takes the actions of one request, and joins those in which the same command destroys many keys of a database.
pub(crate) fn join_losses(actions: Vec<Action>) -> Vec<Action> {
    if actions.len() <= NAMED_KEYS_MAX {
        return actions;
    }
    let (mut losses, mut joined): (Vec<_>, Vec<_>) = actions.into_iter().partition(|action| action.loss.is_some());
    let group = |action: &Action| (action.command, action.key.as_ref().map(Key::db));
    losses.sort_by_key(group);
    for similar in losses.chunk_by(|a, b| group(a) == group(b)) {
        match similar {
            [first, ..] if NAMED_KEYS_MAX < similar.len() => joined.push(Action {
                removed: similar.iter().map(|action| action.removed).sum(),
                keys: Some(similar.len() as u64),
                ..first.clone()
            }),
            few => joined.extend_from_slice(few),
        }
    }
    joined
}

impl Action {
    pub fn administrative(command: &'static str, detail: impl Into<String>) -> Self {
        Self { command, detail: detail.into(), ..Self::default() }
    }

    /// Names the key of the action.
    pub fn on_key(self, key: Key) -> Self {
        Self { key: Some(key), ..self }
    }

    /// The action of an operation that is about to be executed; `None` if it is neither destructive nor administrative, or
    /// if it is an [`Overwrite`].
    pub(crate) fn of(operation: &Command, summary: &dyn Fn(&Key) -> Option<KeySummary>) -> Option<Self> {
        if operation.audit() == Audit::NotAudited {
            return None;
        }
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
            Command::Append(append) if append.trim.is_none() => return None,
            Command::Append(append) => trim("xadd", &append.stream),
            Command::Trim(it) => trim("xtrim", &it.stream),
            Command::DeleteEntries(it) => trim("xdel", &it.stream),
            Command::EraseKey(it) => trim("xerase", &it.stream),
            Command::SetKeyField(it) => on_key("xkeyfield", &it.stream, &it.field),
            Command::SetCompaction(it) => {
                let detail = it.compaction.as_ref().map_or_else(|| "off".to_owned(), |it| format!("keep {}", it.keep));
                Self::administrative("xcompact", detail).on_key(it.stream.clone())
            }
            // With ACKED, it deletes only what all groups have finished.
            Command::AckAndDelete(it) if it.references == References::Acked => return None,
            Command::AckAndDelete(it) => trim("xackdel", &it.stream),
            Command::CancelScheduled(it) => trim("xschedule|cancel", &it.stream),
            Command::SetRecurring(it) => on_key("xschedule|repeat", &it.stream, it.name.as_bytes()),
            Command::PauseSchedule(it) if it.paused => on_key("xschedule|pause", &it.stream, it.name.as_bytes()),
            Command::PauseSchedule(it) => on_key("xschedule|resume", &it.stream, it.name.as_bytes()),
            Command::TriggerSchedule(it) => on_key("xschedule|trigger", &it.stream, it.name.as_bytes()),
            Command::DeleteSchedule(it) => on_key("xschedule|del", &it.stream, it.name.as_bytes()),
            Command::DeleteStream(it) => Self { loss: Some(Loss::Deleted), ..deletion("del", &it.stream) },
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
            Command::DeclareQueue(it) => on_key("xgroup|queue", &it.stream, it.group.as_bytes()),
            Command::SetPolicy(it) => on_key("xgroup|policy", &it.stream, it.group.as_bytes()),
            Command::PauseGroup(it) if it.paused => on_key("xgroup|pause", &it.stream, it.group.as_bytes()),
            Command::PauseGroup(it) => on_key("xgroup|resume", &it.stream, it.group.as_bytes()),
            Command::Redrive(it) => on_key("xredrive", &it.stream, it.group.as_bytes()),
            Command::ConfigureStream(it) => {
                let detail = it.retention.map(describe_retention).unwrap_or_default();
                on_key("xcfgset", &it.stream, detail.as_bytes())
            }
            Command::SetDefaults(it) if it.defaults.is_none() => {
                Self::administrative(DELETE_DEFAULTS, text(&it.pattern))
            }
            Command::SetDefaults(it) => {
                let mut detail = text(&it.pattern);
                if let Some(retention) = it.defaults.as_ref().and_then(|defaults| defaults.retention) {
                    detail = format!("{detail} {}", describe_retention(retention));
                }
                Self::administrative("xdefaults|set", detail)
            }
            Command::SetQuota(SetQuota { prefix, quota: None }) => Self::administrative(DELETE_QUOTA, text(prefix)),
            Command::SetQuota(SetQuota { prefix, quota: Some(quota) }) => {
                let mut detail = text(prefix);
                detail.extend(quota.limits().map(|(limit, max)| format!(" {}={max}", limit.name())));
                Self::administrative("xquota|set", detail)
            }
            Command::ApplyDefaults(it) if it.is_preview => return None,
            Command::ApplyDefaults(it) => Self::administrative("xdefaults|apply", text(&it.pattern)),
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
                (ValueWrite::String(StringWrite::DeleteIf(None)), [key]) => {
                    Self { loss: Some(Loss::Deleted), ..deletion("delex", key) }
                }
                (ValueWrite::Key(KeyWrite::Copy { replace: true }), [_, to]) => deletion("copy", to),
                (ValueWrite::Key(KeyWrite::Expire(..)), [key]) if summary(key)?.kind == ValueType::Stream => {
                    deletion("expire", key)
                }
                _ => return None,
            },
            // The others have no details, and are recorded under the name of their Redis command.
            other => {
                let command = if let Scope::Keys(name) = other.scope() { name } else { other.name() };
                Self { key: other.keys().first().copied().cloned(), ..Self::administrative(command, "") }
            }
        };
        action.key.as_ref().is_none_or(|key| key.db() < DATABASES).then_some(action)
    }

    /// Completes the action with its reply; `None` if it has changed nothing.
    pub(crate) fn with_reply(self, reply: &Reply) -> Option<Self> {
        let deleted = |results: &[Removal]| results.iter().filter(|it| **it == Removal::Deleted).count() as u64;
        let removed = match reply {
            Reply::Appended(it) => it.trimmed,
            Reply::Trimmed(it) => it.trimmed,
            Reply::EntriesDeleted(it) => deleted(&it.results),
            Reply::AckedAndDeleted(it) => deleted(&it.results),
            Reply::KeyErased(it) => it.erased,
            Reply::ScheduledCancelled(it) => it.cancelled,
            Reply::ConsumerDeleted(it) => it.pending,
            Reply::StreamDeleted(it) => return it.existed.then_some(self),
            Reply::QueueDeclared(it) => return it.changed.then_some(self),
            Reply::RecurringSet(it) => return it.changed.then_some(self),
            Reply::ScheduleDeleted(it) => return it.existed.then_some(self),
            Reply::GroupDeleted(it) => return it.existed.then_some(self),
            Reply::DefaultsSet(it) if self.command == DELETE_DEFAULTS => return it.existed.then_some(self),
            Reply::QuotaSet(it) if self.command == DELETE_QUOTA => return it.existed.then_some(self),
            Reply::DefaultsApplied(it) => return it.changes.iter().any(|it| it.problem.is_none()).then_some(self),
            Reply::ScriptRun(it) => return (!it.reply.starts_with(b"-")).then_some(self),
            Reply::AllDeleted(it) => return Some(Self { keys: Some(it.streams), ..self }),
            Reply::ValuesWritten(_) if self.loss == Some(Loss::Stored) => return Some(self),
            Reply::ValuesWritten(ValuesWritten(Datum::Integer(0) | Datum::Null)) => return None,
            _ => return Some(self),
        };
        (0 < removed).then_some(Self { removed: Some(removed), ..self })
    }
}

/// The trims of a retention have no records, so this one must explain them.
fn describe_retention(Retention { max_length, min_id, max_age_ms, max_bytes, references }: Retention) -> String {
    let mut detail = "retention".to_owned();
    detail.extend(max_length.map(|max| format!(" max_length={max}")));
    detail.extend(min_id.map(|id| format!(" min_id={id}")));
    detail.extend(max_age_ms.map(|max| format!(" max_age_ms={max}")));
    detail.extend(max_bytes.map(|max| format!(" max_bytes={max}")));
    detail.push_str(match references {
        References::Spare => "",
        References::Keep => " references=keep",
        References::Delete => " references=delete",
        References::Acked => " references=acked",
    });
    detail
}

fn change_of_scripts(run: &RunScript) -> Option<&'static str> {
    let [command, subcommand, ..] = &run.request[..] else { return None };
    let is_it = |(a, b): (&str, &str)| {
        command.eq_ignore_ascii_case(a.as_bytes()) && subcommand.eq_ignore_ascii_case(b.as_bytes())
    };
    let names = ["function|load", "function|delete", "function|flush", "function|restore", "script|flush"];
    names.into_iter().find(|name| name.split_once('|').is_some_and(is_it))
}
