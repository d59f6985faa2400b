//! What a request asks for, once its arguments are parsed. The same within MULTI and outside.

use std::time::Duration;

use millstream_streams::limits::GROUP_READ_STREAMS_MAX;
use millstream_streams::{
    Answer, Batch, BatchMode, Command, Entry, GroupName, Guard, Outcome, Query, RangeQuery, ReadGroup, ReadStreams,
    Reply as Done, StreamName,
};

use super::arguments::{Arguments, Parsed};
use super::encode::{self, Payloads};
use super::pages;
use crate::resp::protocol::reply::Reply;

/// Parses the arguments behind the name of a command, and of its subcommand. The encoder is that of the same row of the table.
pub(crate) type Parser = fn(&mut Arguments<'_>, Encoder) -> Parsed<Call>;

/// Converts the outcome of a command to its reply.
pub(crate) type Encoder = fn(&Command, &Outcome, &mut Payloads) -> Reply;

/// The outcome of a command, and the entries that it names; `None`: no longer in the stream.
pub(crate) type Executed = (Outcome, Vec<Option<Entry>>);

#[derive(Debug, Clone)]
pub(crate) enum Call {
    /// The reply needs no state.
    Reply(Reply),
    Execute(Operation),
    /// XRANGE, XREVRANGE. `count`: how many entries, if that is limited, whatever the limit of a single query.
    Range {
        query: RangeQuery,
        count: Option<u64>,
    },
    /// XREAD. `count`: how many entries of each stream, if that is limited, whatever the limit of a single query.
    Read {
        read: ReadStreams,
        count: Option<u64>,
        wait: Option<Wait>,
    },
    /// XREADGROUP, with the same.
    ReadGroup {
        read: ReadGroup,
        count: Option<u64>,
        wait: Option<Wait>,
    },
    /// A command about the connection, or about the node that holds it.
    Local,
}

/// What a request does with the streams, which determines its part in a pipeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// It needs a read barrier, or a place between the writes of a log entry.
    Read,
    /// It may share a log entry with the requests before and after it.
    Write,
    /// It begins after all earlier requests and ends before the next one: it may block, is too large for one entry, or is about
    /// the connection or the node.
    Exclusive,
}

/// How long a read may wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    For(Duration),
    Forever,
}

/// The commands and queries of one request, and how their outcomes become its reply.
#[derive(Debug, Clone)]
pub(crate) struct Operation {
    pub(crate) commands: Vec<Command>,
    encode: Encode,
    /// The commands are parts of one that names more ids than an entry of the log may.
    is_split: bool,
}

#[derive(Debug, Clone)]
enum Encode {
    /// Replies to several commands are joined.
    With(Encoder),
    /// The same for entries, of which the client wants so many of each stream; `None`: all.
    Entries(Encoder, Option<u64>),
    /// The reply for the first query that names something missing, or `present`.
    Presence { missing: Vec<Reply>, present: Reply },
    /// The number of queries that name something that exists.
    Existing,
}

/// A stream or group that must exist.
#[derive(Debug, Clone)]
pub(crate) struct Wanted {
    pub(crate) stream: StreamName,
    pub(crate) group: Option<GroupName>,
    /// The reply if it does not exist.
    pub(crate) missing: Reply,
}

impl Call {
    pub(crate) fn command(command: impl Into<Command>, encode: Encoder) -> Self {
        let commands = command.into().split();
        let is_split = 1 < commands.len();
        Self::Execute(Operation { commands, encode: Encode::With(encode), is_split })
    }

    /// Several commands in one entry of the log.
    pub(crate) fn commands(commands: Vec<Command>, encode: Encoder) -> Self {
        Self::Execute(Operation { commands, encode: Encode::With(encode), is_split: false })
    }

    /// For arguments that Redis checks only if a stream exists, or a group in it.
    pub(crate) fn presence(stream: StreamName, group: Option<GroupName>, missing: Reply, present: Reply) -> Self {
        Self::all_present(vec![Wanted { stream, group, missing }], present)
    }

    pub(crate) fn all_present(wanted: Vec<Wanted>, present: Reply) -> Self {
        let query = |Wanted { stream, group, .. }: &Wanted| match group.clone() {
            Some(group) => Query::PendingSummary { stream: stream.clone(), group },
            None => Query::Length(stream.clone()),
        };
        let commands = wanted.iter().map(query).map(Command::from).collect();
        let missing = wanted.into_iter().map(|wanted| wanted.missing).collect();
        Self::Execute(Operation { commands, encode: Encode::Presence { missing, present }, is_split: false })
    }

    /// Counts the streams that exist.
    pub(crate) fn existing(streams: Vec<StreamName>) -> Self {
        if streams.is_empty() {
            return Self::Reply(Reply::Integer(0));
        }
        let commands = streams.into_iter().map(|stream| Query::Length(stream).into()).collect();
        Self::Execute(Operation { commands, encode: Encode::Existing, is_split: false })
    }

    pub(crate) fn access(&self) -> Access {
        match self {
            Self::Execute(operation) if operation.is_read_only() => Access::Read,
            Self::Execute(operation) if !operation.is_split => Access::Write,
            Self::Range { .. } | Self::Read { wait: None, .. } => Access::Read,
            Self::ReadGroup { read, wait: None, .. } if read.streams.len() <= GROUP_READ_STREAMS_MAX => Access::Write,
            _ => Access::Exclusive,
        }
    }

    /// What stands for it in a shared log entry; `None` if it does not concern the streams.
    pub(crate) fn to_command(&self) -> Option<Command> {
        match self {
            Self::Execute(operation) => Some(operation.to_command()),
            Self::Range { query, .. } => Some(Query::Range(query.clone()).into()),
            Self::Read { read, .. } => Some(Query::Read(read.clone()).into()),
            Self::ReadGroup { read, .. } => Some(read.clone().into()),
            Self::Reply(_) | Self::Local => None,
        }
    }

    /// The same within MULTI, where nothing waits and everything is in one entry of the log.
    pub(crate) fn within_multi(self, encode: Encoder) -> Self {
        let (command, encode) = match self {
            Self::Range { query, count } => (Query::Range(query).into(), Encode::Entries(encode, count)),
            // Entries that the client's own limits leave out are not missing.
            Self::Read { read, count, .. } if read.total_max == 0 && read.bytes_max == 0 => {
                (Query::Read(read).into(), Encode::Entries(encode, count))
            }
            Self::Read { read, .. } => (Query::Read(read).into(), Encode::With(encode)),
            Self::ReadGroup { read, .. } => (read.into(), Encode::With(encode)),
            call => return call,
        };
        Self::Execute(Operation { commands: vec![command], encode, is_split: false })
    }
}

impl Operation {
    /// Whether it may need several entries of the log: it names too many ids for one, or returns entries for them.
    pub(crate) fn takes_several(&self) -> bool {
        let returns = |command: &Command| matches!(command, Command::Claim(claim) if !claim.ids_only);
        self.is_split || self.commands.iter().all(returns)
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.commands.iter().all(|command| matches!(command, Command::Query(_)))
    }

    /// The only command, or all of them as a batch.
    pub(crate) fn to_command(&self) -> Command {
        match &self.commands[..] {
            [command] => first_page(command),
            commands => batch(commands.iter(), Vec::new()),
        }
    }

    /// The reply, from the outcome of [`to_command`](Self::to_command).
    pub(crate) fn reply_to_command(self, executed: Executed) -> Reply {
        let results = match executed {
            executed if self.commands.len() == 1 => vec![executed],
            (Ok(Done::Batched(batched)), entries) => split_batch(self.commands.iter(), batched.results, entries),
            (Ok(_), _) => return encode::mismatched(),
            (Err(refusal), _) => return encode::refused(&refusal),
        };
        self.reply(results)
    }

    /// Whether the reply depends only on what exists.
    pub(crate) fn is_about_presence(&self) -> bool {
        matches!(self.encode, Encode::Existing | Encode::Presence { .. })
    }

    /// The reply, from whether the things exist that the queries name.
    pub(crate) fn reply_to_presence(self, exists: Vec<bool>) -> Reply {
        match self.encode {
            Encode::Presence { missing, present } => {
                missing.into_iter().zip(exists).find(|(_, exists)| !exists).map_or(present, |(missing, _)| missing)
            }
            _ => encode::integer(exists.into_iter().filter(|exists| *exists).count() as u64),
        }
    }

    /// The reply, from the outcomes of the commands in their order.
    pub(crate) fn reply(self, executed: Vec<Executed>) -> Reply {
        let encode = match self.encode {
            Encode::With(encode) | Encode::Entries(encode, _) => encode,
            Encode::Presence { .. } | Encode::Existing => {
                return self.reply_to_presence(executed.iter().map(|(outcome, _)| outcome.is_ok()).collect());
            }
        };
        let replies = self.commands.iter().zip(executed).map(|(command, (outcome, entries))| {
            // After a lost answer the query was sent again, and found only what was left.
            if matches!(command, Command::Query(_)) && entries.iter().any(Option::is_none) {
                return Reply::Error(
                    "UNKNOWN it was done, but what it read was deleted before it could be answered".into(),
                );
            }
            encode(command, &outcome, &mut entries.into_iter())
        });
        replies.reduce(joined).unwrap_or_else(encode::mismatched)
    }

    /// The reply within a transaction, where a query is answered only once and may be incomplete.
    pub(crate) fn reply_in_transaction(self, executed: Vec<Executed>) -> Reply {
        if self.commands.iter().zip(&executed).any(|(command, (outcome, _))| self.is_incomplete(command, outcome)) {
            return encode::too_large_for_transaction();
        }
        self.reply(executed)
    }

    fn is_incomplete(&self, command: &Command, outcome: &Outcome) -> bool {
        let Ok(Done::Answer(answer)) = outcome else { return false };
        let lacks =
            |more: bool, found: usize, count: &Option<u64>| more && count.is_none_or(|count| (found as u64) < count);
        match (answer, &self.encode) {
            (Answer::Entries { ids, more }, Encode::Entries(_, count)) => lacks(*more, ids.len(), count),
            (Answer::Read(found), Encode::Entries(_, count)) => {
                found.iter().any(|found| lacks(found.more, found.ids.len(), count))
            }
            (Answer::Read(found), _) => found.iter().any(|found| found.ids.is_empty() && found.more),
            _ => matches!(command, Command::Query(query) if pages::rest(query, answer).is_some()),
        }
    }
}

/// The replies to two commands as one: numbers are added, arrays are joined, and an error is the reply to both.
fn joined(before: Reply, next: Reply) -> Reply {
    match (before, next) {
        (Reply::Integer(before), Reply::Integer(next)) => Reply::Integer(before + next),
        (Reply::Array(mut before), Reply::Array(next)) => {
            before.extend(next);
            Reply::Array(before)
        }
        (error @ Reply::Error(_), _) => error,
        (_, next) => next,
    }
}

/// The command within the limits of the state machine.
fn first_page(command: &Command) -> Command {
    match command {
        Command::Query(query) => pages::first(query.clone()).into(),
        command => command.clone(),
    }
}

/// The commands as one. As in EXEC, a command that is refused does not affect the others.
pub(crate) fn batch<'a>(commands: impl Iterator<Item = &'a Command>, guards: Vec<Guard>) -> Command {
    Batch { operations: commands.map(first_page).collect(), guards, mode: BatchMode::ContinueOnError }.into()
}

/// The outcome of each command of a batch, with its entries.
pub(crate) fn split_batch<'a>(
    commands: impl Iterator<Item = &'a Command>,
    outcomes: Vec<Outcome>,
    entries: Vec<Option<Entry>>,
) -> Vec<Executed> {
    let mut entries = entries.into_iter();
    let executed = |(command, outcome): (&Command, Outcome)| {
        let count = outcome.as_ref().map_or(0, |reply| command.payloads(reply));
        (outcome, entries.by_ref().take(count).collect())
    };
    commands.zip(outcomes).map(executed).collect()
}
