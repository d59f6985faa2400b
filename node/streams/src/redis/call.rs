//! A parsed request: its typed commands, and how their outcomes become its reply.

use std::time::Duration;

use super::arguments::{Arguments, ErrorReply, Parsed};
use super::encode::{self, Payloads};
use super::listings::is_random_key;
use super::local::Local;
use super::pages;
use super::resp::Resp;
use crate::commands::values::{KeyRead, Scan};
use crate::commands::{
    Answer, Append, Batch, BatchMode, Claim, Command, Guard, Outcome, Query, ReadGroup, ReadStreams, ReadValues, Reply,
    ScheduleEntry, SetRecurring, WriteValues,
};
use crate::limits::{COUNT_MAX, GROUP_READ_STREAMS_MAX};
use crate::queries::{PendingQuery, RangeQuery};
use crate::types::blob::Blob;
use crate::types::datum::Datum;
use crate::types::entry::Entry;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Version 0.3.0 accepted no larger transaction. A larger one may need several log entries.
const LARGE_TRANSACTION_BYTES: usize = 8 << 20;

/// Parses the arguments after the name of a command, and of its subcommand. The encoder is that of the same row of the table.
pub type Parser = fn(&mut Arguments<'_>, Encoder) -> Parsed<Call>;

/// Converts the outcome of a command to its reply.
pub type Encoder = fn(&Command, &Outcome, &mut Payloads) -> Resp;

/// The outcome of a command, and the entries that it names; `None`: no longer in the stream.
pub type Executed = (Outcome, Vec<Option<Entry>>);

#[derive(Debug, Clone)]
pub enum Call {
    /// The reply needs no state.
    Reply(Resp),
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
    /// XREADGROUP. `count` is as for [`Call::Read`].
    ReadGroup {
        read: ReadGroup,
        count: Option<u64>,
        wait: Option<Wait>,
    },
    /// A pop that may wait for an element.
    Pop {
        write: WriteValues,
        wait: Wait,
    },
    /// KEYS. It may take too long for a shared log entry.
    Keys {
        db: u8,
        pattern: Blob,
    },
    /// A command about the connection, or about the node that holds it.
    Local(Local),
}

/// What a request does with the keys, which determines its part in a pipeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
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
pub enum Wait {
    For(Duration),
    Forever,
}

/// The commands and queries of one request, and how their outcomes become its reply.
#[derive(Debug, Clone)]
pub struct Operation {
    pub commands: Vec<Command>,
    encode: Encode,
    /// The request had too many ids for one log entry, and was split into these commands.
    is_split: bool,
}

#[derive(Debug, Clone)]
enum Encode {
    /// Replies to several commands are joined.
    With(Encoder),
    /// The reply has entries. The number is how many the client wants of each stream; `None`: all.
    Entries(Encoder, Option<u64>),
    /// The reply for the first query that names something missing, or `present`.
    Presence { missing: Vec<Resp>, present: Parsed<Resp> },
    /// The query checks the type of a key. The reply is its refusal, `missing` if it finds nothing, or else `present`.
    KeyChecked { missing: Resp, present: ErrorReply },
    /// The reply is fixed, unless the only command is refused.
    Fixed(Resp),
    /// The number of queries that name something that exists.
    Existing,
}

/// A stream or group that must exist.
#[derive(Debug, Clone)]
pub struct Wanted {
    pub stream: StreamName,
    pub group: Option<GroupName>,
    /// The reply if it does not exist.
    pub missing: Resp,
}

impl Call {
    pub fn command(command: impl Into<Command>, encode: Encoder) -> Self {
        let commands = command.into().split();
        let is_split = 1 < commands.len();
        Self::Execute(Operation { commands, encode: Encode::With(encode), is_split })
    }

    /// Several commands in one log entry.
    pub fn commands(commands: Vec<Command>, encode: Encoder) -> Self {
        Self::Execute(Operation { commands, encode: Encode::With(encode), is_split: false })
    }

    /// For arguments that Redis checks only if a stream exists, or a group in it.
    pub fn presence(stream: StreamName, group: Option<GroupName>, missing: Resp, present: Parsed<Resp>) -> Self {
        Self::all_present(vec![Wanted { stream, group, missing }], present)
    }

    pub fn all_present(wanted: Vec<Wanted>, present: Parsed<Resp>) -> Self {
        let query = |Wanted { stream, group, .. }: &Wanted| match group.clone() {
            Some(group) => Query::PendingSummary { stream: stream.clone(), group },
            None => Query::Length(stream.clone()),
        };
        let commands = wanted.iter().map(query).map(Command::from).collect();
        let missing = wanted.into_iter().map(|wanted| wanted.missing).collect();
        Self::Execute(Operation { commands, encode: Encode::Presence { missing, present }, is_split: false })
    }

    /// For arguments that Redis checks only after the key of a value. `check` returns 0 or null for a missing key.
    pub(super) fn key_checked(check: ReadValues, missing: Resp, present: ErrorReply) -> Self {
        let commands = vec![Query::Values(check).into()];
        Self::Execute(Operation { commands, encode: Encode::KeyChecked { missing, present }, is_split: false })
    }

    /// Counts the keys that exist.
    pub fn existing(streams: Vec<StreamName>) -> Self {
        if streams.is_empty() {
            return Self::Reply(Resp::Integer(0));
        }
        let commands = streams.into_iter().map(|stream| Query::Length(stream).into()).collect();
        Self::Execute(Operation { commands, encode: Encode::Existing, is_split: false })
    }

    /// Refuses a new entry whose fields have more than `bytes_max` bytes. This limit belongs to the node.
    pub fn check_entry_size(&self, bytes_max: usize) -> Parsed<()> {
        if let Self::Execute(operation) = self
            && let Some(
                Command::Append(Append { fields, .. })
                | Command::ScheduleEntry(ScheduleEntry { fields, .. })
                | Command::SetRecurring(SetRecurring { fields, .. }),
            ) = operation.commands.first()
            && bytes_max < fields.byte_len()
        {
            return Err(ErrorReply::limit(format!("an entry may have {bytes_max} bytes at most")));
        }
        Ok(())
    }

    pub fn access(&self) -> Access {
        match self {
            // It may need further queries.
            Self::Execute(operation) if operation.commands.first().is_some_and(is_random_key) => Access::Exclusive,
            Self::Execute(operation) if operation.is_read_only() => Access::Read,
            Self::Execute(operation) if !operation.is_split => Access::Write,
            Self::Range { .. } | Self::Read { wait: None, .. } => Access::Read,
            Self::ReadGroup { read, wait: None, .. } if read.streams.len() <= GROUP_READ_STREAMS_MAX => Access::Write,
            _ => Access::Exclusive,
        }
    }

    /// The command that represents the call in a shared log entry; `None` if the call cannot share one.
    pub fn to_command(&self) -> Option<Command> {
        match self {
            Self::Execute(operation) => Some(operation.to_command()),
            Self::Range { query, .. } => Some(Query::Range(query.clone()).into()),
            Self::Read { read, .. } => Some(Query::Read(read.clone()).into()),
            Self::ReadGroup { read, .. } => Some(read.clone().into()),
            Self::Reply(_) | Self::Pop { .. } | Self::Keys { .. } | Self::Local(_) => None,
        }
    }

    /// Converts reads and pops to operations that do not wait.
    pub(super) fn without_waiting(self, encode: Encoder) -> Self {
        match self {
            Self::Range { query, count } => Self::Execute(Operation::for_entries(Query::Range(query), encode, count)),
            Self::Read { read, count, .. } => Self::Execute(Operation::for_entries(Query::Read(read), encode, count)),
            Self::ReadGroup { read, count, .. } => Self::Execute(Operation::for_entries(read, encode, count)),
            Self::Pop { write, .. } => Self::command(WriteValues { waits: false, ..write }, encode),
            Self::Keys { db, pattern } => Self::command(all_keys(db, pattern), encode),
            call => call,
        }
    }
}

impl Operation {
    /// A read of `count` entries of each stream; `None`: all.
    pub(super) fn for_entries(read: impl Into<Command>, encode: Encoder, count: Option<u64>) -> Self {
        Self { commands: vec![read.into()], encode: Encode::Entries(encode, count), is_split: false }
    }

    /// Returns true if it may need several log entries: it names too many ids for one, delivers entries, or erases a key.
    pub fn takes_several(&self) -> bool {
        let returns = |command: &Command| {
            matches!(
                command,
                Command::ReadGroup(_) | Command::Claim(Claim { ids_only: false, .. }) | Command::EraseKey(_)
            )
        };
        self.is_split || self.commands.iter().all(returns)
    }

    /// Replaces the reply for the case that the only command succeeds.
    pub fn set_reply(&mut self, reply: Resp) {
        self.encode = Encode::Fixed(reply);
    }

    pub fn is_read_only(&self) -> bool {
        self.commands.iter().all(|command| matches!(command, Command::Query(_)))
    }

    /// Returns true if the client wants more entries or rows than one command returns.
    pub fn wants_more(&self) -> bool {
        match (&self.encode, self.commands.first()) {
            (Encode::Entries(_, count), _) => count.is_none_or(|count| u64::from(COUNT_MAX) < count),
            (
                _,
                Some(Command::Query(
                    Query::Pending(PendingQuery { count, .. })
                    | Query::Groups { count, .. }
                    | Query::Consumers { count, .. },
                )),
            ) => COUNT_MAX < *count,
            _ => false,
        }
    }

    /// For a read that may continue: how many entries of each stream the client wants, or `Some(None)` for all.
    pub(super) fn wanted_entries(&self) -> Option<Option<u64>> {
        if let Encode::Entries(_, count) = self.encode { Some(count) } else { None }
    }

    /// Returns true if the limits that the commands of a transaction share can cut this request on streams short.
    pub fn may_be_cut(&self) -> bool {
        let is_on_values = |command: &Command| {
            matches!(command, Command::WriteValues(_) | Command::Query(Query::Values(_)) | Command::RunScript(_))
        };
        self.commands.iter().any(|command| !is_on_values(command) && command.may_reach_limit())
    }

    /// Returns the error of invalid arguments, which becomes the reply only if the keys exist.
    pub fn deferred_error(&self) -> Option<ErrorReply> {
        match &self.encode {
            Encode::Presence { present: Err(error), .. } | Encode::KeyChecked { present: error, .. } => {
                Some(error.clone())
            }
            _ => None,
        }
    }

    /// The only command, or all of them as a batch.
    pub fn to_command(&self) -> Command {
        match &self.commands[..] {
            [command] => first_page(command),
            commands => batch(commands.iter(), Vec::new()),
        }
    }

    /// The reply, from the outcome of [`to_command`](Self::to_command).
    pub fn reply_to_command(self, executed: Executed) -> Resp {
        if let ([command], Encode::With(encode), []) = (&self.commands[..], &self.encode, &executed.1[..]) {
            return encode(command, &executed.0, &mut Payloads::default());
        }
        let results = match executed {
            executed if self.commands.len() == 1 => vec![executed],
            (Ok(Reply::Batched(batched)), entries) => split_batch(self.commands.iter(), batched.results, entries),
            (Ok(_), _) => return encode::mismatched(),
            (Err(refusal), _) => return encode::refused(&refusal),
        };
        self.reply(results)
    }

    /// The reply, from the outcomes of the commands in their order.
    pub fn reply(self, executed: Vec<Executed>) -> Resp {
        let encode = match self.encode {
            Encode::With(encode) | Encode::Entries(encode, _) => encode,
            Encode::Presence { missing, present } => {
                let reply = |(missing, (outcome, _)): (Resp, Executed)| match outcome.err()? {
                    refusal @ Refusal::WrongType { .. } => Some(encode::refused(&refusal)),
                    _ => Some(missing),
                };
                return missing.into_iter().zip(executed).find_map(reply).unwrap_or(present.unwrap_or_else(Resp::from));
            }
            Encode::KeyChecked { missing, present } => {
                return match executed.first() {
                    Some((Err(refusal), _)) => encode::refused(refusal),
                    Some((Ok(Reply::Answer(Answer::Values(Datum::Null | Datum::Integer(0)))), _)) => missing,
                    _ => present.into(),
                };
            }
            Encode::Fixed(reply) => {
                return match executed.first() {
                    Some((Err(refusal), _)) => encode::refused(refusal),
                    _ => reply,
                };
            }
            Encode::Existing => {
                let exists = |(outcome, _): &&Executed| matches!(outcome, Ok(_) | Err(Refusal::WrongType { .. }));
                return encode::integer(executed.iter().filter(exists).count() as u64);
            }
        };
        let replies = self.commands.iter().zip(executed).map(|(command, (outcome, entries))| {
            // After a lost answer the query was sent again, and found only what was left.
            if matches!(command, Command::Query(_)) && entries.iter().any(Option::is_none) {
                return Resp::Error(
                    "UNKNOWN it was done, but what it read was deleted before it could be answered".into(),
                );
            }
            encode(command, &outcome, &mut entries.into_iter())
        });
        replies.reduce(joined).unwrap_or_else(encode::mismatched)
    }

    /// The reply within a transaction, where a query is answered only once and may be incomplete.
    pub fn reply_in_transaction(self, executed: Vec<Executed>) -> Resp {
        if self.commands.iter().zip(&executed).any(|(command, (outcome, _))| self.is_incomplete(command, outcome)) {
            return encode::too_large_for_transaction();
        }
        self.reply(executed)
    }

    fn is_incomplete(&self, command: &Command, outcome: &Outcome) -> bool {
        let Ok(Reply::Answer(answer)) = outcome else { return false };
        let lacks =
            |more: bool, found: usize, count: &Option<u64>| more && count.is_none_or(|count| (found as u64) < count);
        match (command, answer, &self.encode) {
            (_, Answer::Entries { ids, more }, Encode::Entries(_, count)) => lacks(*more, ids.len(), count),
            (Command::Query(Query::Read(read)), Answer::Read(found), Encode::Entries(_, count)) => {
                // Entries that the client's own limits leave out are not missing.
                let total: usize = found.iter().map(|found| found.ids.len()).sum();
                let is_limited = 0 < total && (read.bytes_max != 0 || total == read.total_max as usize);
                !is_limited && found.iter().any(|found| lacks(found.more, found.ids.len(), count))
            }
            _ => matches!(command, Command::Query(query) if pages::rest(query, answer).is_some()),
        }
    }
}

/// The query for KEYS: one step of a scan that covers all keys.
fn all_keys(db: u8, pattern: Blob) -> Query {
    let operation =
        KeyRead::Scan { db, scan: Scan { cursor: 0, count: u32::MAX, pattern: Some(pattern) }, kinds: None }.into();
    Query::Values(ReadValues { name: "keys".into(), keys: Vec::new(), operation, seed: None })
}

/// The replies to two commands as one: numbers are added, arrays are joined, and an error is the reply to both.
fn joined(before: Resp, next: Resp) -> Resp {
    match (before, next) {
        (Resp::Integer(before), Resp::Integer(next)) => Resp::Integer(before + next),
        (Resp::Array(mut before), Resp::Array(next)) => {
            before.extend(next);
            Resp::Array(before)
        }
        (error @ Resp::Error(_), _) => error,
        (_, next) => next,
    }
}

/// Returns the command with its count reduced to the limit of the state machine.
pub fn first_page(command: &Command) -> Command {
    match command {
        Command::Query(query) => pages::first(query.clone()).into(),
        command => command.clone(),
    }
}

/// The requests between MULTI and EXEC as one command.
pub fn transaction<'a>(requests: impl Iterator<Item = &'a Operation>, guards: Vec<Guard>) -> Command {
    let mut operations = Vec::new();
    let mut wants_more = Vec::new();
    for request in requests {
        if request.wants_more() {
            wants_more.push(u32::try_from(operations.len()).unwrap_or(u32::MAX));
        }
        operations.extend(request.commands.iter().map(first_page));
    }
    // Both modes have the same effect if no limit can be reached, and `ContinueOnError` is faster. An append can find its stream full.
    let may_reach_limit = |operation: &Command| matches!(operation, Command::Append(_)) || operation.may_reach_limit();
    let mode = match is_large(&operations) || operations.iter().any(may_reach_limit) {
        true => BatchMode::Transaction { wants_more },
        false => BatchMode::ContinueOnError,
    };
    Batch { operations, guards, mode }.into()
}

/// Returns true if only a batch in the mode `Transaction` can have these operations.
fn is_large(operations: &[Command]) -> bool {
    Batch::exceeds_counts(operations)
        || LARGE_TRANSACTION_BYTES < operations.iter().map(Command::byte_len_in_batch).sum()
}

/// The commands as one. A command that is refused does not affect the others.
pub fn batch<'a>(commands: impl Iterator<Item = &'a Command>, guards: Vec<Guard>) -> Command {
    Batch { operations: commands.map(first_page).collect(), guards, mode: BatchMode::ContinueOnError }.into()
}

/// The outcome of each command of a batch, with its entries.
pub fn split_batch<'a>(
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
