//! Commands: everything that changes the state. Each has a file with its arguments, its reply and its implementation.
//!
//! The table below lists them. To add a command, create its file, its `mod` line, its line in the table and its arm in
//! [`Command::growth`].

mod ack;
mod ack_and_delete;
mod append;
mod apply;
mod auto_claim;
mod batch;
mod change_users;
mod claim;
mod close_session;
mod configure_stream;
mod create_cluster;
mod create_consumer;
mod create_group;
mod delete_all;
mod delete_consumer;
mod delete_entries;
mod delete_group;
mod delete_stream;
mod enforce_retention;
mod log;
mod nack;
mod nesting;
mod open_session;
mod pipeline;
mod proposal;
mod query;
mod read_ahead;
mod read_group;
mod record_idempotency;
mod register_node;
mod set_group_position;
mod set_last_id;
mod trim;

use minicbor::{Decode, Encode};

use self::apply::{Apply, Context, Stop};
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::digest::Summary;
use crate::limits::IDS_MAX;
use crate::state::State;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

pub use append::NewId;
pub use batch::{BatchMode, Guard};
pub use claim::DeliveryTime;
pub use create_group::GroupPosition;
pub use log::{Applied, ApplyError, Decoded};
pub use nack::NackMode;
pub use proposal::{
    Proposal, decode_applied, decode_outcome, describe_proposal, encode_applied, encode_outcome, encode_proposal,
};
pub use query::{Found, QueryPlan, ReadFrom, ReadStreams, StreamRead};
pub use read_ahead::ReadAhead;
pub use read_group::{Delivery, GroupRead, GroupReadFrom, Redelivery};

/// The result of a command: a reply or a refusal. Both are recorded and equal on every replica.
pub type Outcome = Result<Reply, Refusal>;

macro_rules! commands {
    ($($(#[$doc:meta])* $number:literal $module:ident $name:ident => $reply_number:literal $reply:ident;)*) => {
        $(pub use $module::{$name, $reply};)*

        #[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
        pub enum Command {
            $($(#[$doc])* #[n($number)] $name(#[n(0)] $name),)*
        }

        #[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
        pub enum Reply {
            $(#[doc = concat!("Answers [`Command::", stringify!($name), "`].")] #[n($reply_number)] $reply(#[n(0)] $reply),)*
        }

        impl Command {
            /// The names of all commands, in snake case.
            pub const NAMES: &[&str] = &[$(stringify!($module),)*];

            /// The command's name in metrics and logs, in snake case.
            pub fn name(&self) -> &'static str {
                match self { $(Command::$name(_) => stringify!($module),)* }
            }

            /// Refuses what is invalid in every state: values beyond their limits, or that contradict each other.
            /// Called before a command is proposed, and again when it is applied.
            pub fn check(&self) -> Result<(), Refusal> {
                match self { $(Command::$name(command) => command.check(),)* }
            }

            pub(crate) fn ids(&self) -> u64 {
                match self { $(Command::$name(command) => command.ids(),)* }
            }

            fn ids_mut(&mut self) -> Option<&mut Vec<EntryId>> {
                match self { $(Command::$name(command) => command.ids_mut(),)* }
            }

            pub(crate) fn summarize(&self, reply: &Reply, summary: &mut Summary) {
                match (self, reply) {
                    $((Command::$name(command), Reply::$reply(reply)) => command.summarize(reply, summary),)*
                    _ => {}
                }
            }

            /// Number of payloads that come with `reply`.
            pub fn payloads(&self, reply: &Reply) -> usize {
                self.delivered(reply).iter().map(|(_, ids)| ids.len()).sum()
            }

            pub(crate) fn apply(&self, context: &mut Context<'_>) -> Result<Reply, Stop> {
                match self { $(Command::$name(command) => Ok(Reply::$reply(command.apply(context)?)),)* }
            }

            /// The returned entries whose payloads the client needs, in the order of the reply.
            pub(crate) fn delivered<'a>(&'a self, reply: &'a Reply) -> Vec<(&'a StreamName, &'a [EntryId])> {
                match (self, reply) {
                    $((Command::$name(command), Reply::$reply(reply)) => command.delivered(reply),)*
                    _ => Vec::new(),
                }
            }
        }

        $(
            impl From<$name> for Command {
                fn from(command: $name) -> Command {
                    Command::$name(command)
                }
            }

            impl From<$reply> for Reply {
                fn from(reply: $reply) -> Reply {
                    Reply::$reply(reply)
                }
            }
        )*
    };
}

// The numbers are part of logs and snapshots and must never change.
commands! {
    /// Append an entry (XADD).
    0 append Append => 0 Appended;
    /// Delete entries by id (XDEL).
    1 delete_entries DeleteEntries => 1 EntriesDeleted;
    /// Delete old entries (XTRIM).
    2 trim Trim => 2 Trimmed;
    /// Delete a stream (DEL).
    3 delete_stream DeleteStream => 3 StreamDeleted;
    /// Create a group (XGROUP CREATE).
    4 create_group CreateGroup => 4 GroupCreated;
    /// Set the position of a group (XGROUP SETID).
    5 set_group_position SetGroupPosition => 5 GroupPositionSet;
    /// Delete a group (XGROUP DESTROY).
    6 delete_group DeleteGroup => 6 GroupDeleted;
    /// Create a consumer (XGROUP CREATECONSUMER).
    7 create_consumer CreateConsumer => 7 ConsumerCreated;
    /// Delete a consumer (XGROUP DELCONSUMER).
    8 delete_consumer DeleteConsumer => 8 ConsumerDeleted;
    /// Deliver entries to a consumer (XREADGROUP).
    9 read_group ReadGroup => 9 Delivered;
    /// Acknowledge entries (XACK).
    10 ack Ack => 10 Acked;
    /// Transfer pending entries to a consumer (XCLAIM).
    11 claim Claim => 11 Claimed;
    /// Transfer idle pending entries to a consumer (XAUTOCLAIM).
    12 auto_claim AutoClaim => 12 AutoClaimed;
    /// Open a session.
    13 open_session OpenSession => 13 SessionOpened;
    /// Close a session.
    14 close_session CloseSession => 14 SessionClosed;
    /// Set the cluster's id.
    15 create_cluster CreateCluster => 15 ClusterCreated;
    /// Record the addresses of a node.
    16 register_node RegisterNode => 16 NodeRegistered;
    /// Set a stream's last id and counters (XSETID).
    17 set_last_id SetLastId => 17 LastIdSet;
    /// Change a stream's settings (XCFGSET).
    18 configure_stream ConfigureStream => 18 StreamConfigured;
    /// Record that an entry was appended with an idempotency key (XIDMPRECORD).
    19 record_idempotency RecordIdempotency => 19 IdempotencyRecorded;
    /// Acknowledge entries and delete them (XACKDEL).
    20 ack_and_delete AckAndDelete => 20 AckedAndDeleted;
    /// Release pending entries (XNACK).
    21 nack Nack => 21 Nacked;
    /// Delete all streams (FLUSHALL).
    22 delete_all DeleteAll => 22 AllDeleted;
    /// Trim streams by their retention, and remove expired idempotency keys.
    23 enforce_retention EnforceRetention => 23 RetentionEnforced;
    /// Apply several operations atomically (MULTI, EXEC, WATCH).
    24 batch Batch => 24 Batched;
    /// Answer a query at this position in the log. Only useful in a batch: see [`State::plan_query`] for others.
    25 query Query => 25 Answer;
    /// Create, replace and delete users (ACL SETUSER, ACL DELUSER).
    26 change_users ChangeUsers => 26 UsersChanged;
    /// Apply independent requests, each with its own limits.
    27 pipeline Pipeline => 27 Pipelined;
}

/// How much a command can enlarge the state, besides the record of its outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Growth {
    #[default]
    None,
    /// By some bytes of existing objects: owners of entries, consumers, settings. Consumers need these commands to
    /// process their entries, so they are refused only when a disk is full.
    Bounded,
    /// By new entries, groups or keys. Refused while disks are nearly full.
    Unbounded,
}

impl Command {
    /// Checks and applies the command, and collects the payloads of its reply.
    pub(crate) fn run(&self, context: &mut Context<'_>) -> Result<Outcome, BlockError> {
        if let Err(refusal) = self.check() {
            return Ok(Err(refusal));
        }
        let reply = match self.apply(context) {
            Ok(reply) => reply,
            Err(Stop::Refused(refusal)) => return Ok(Err(refusal)),
            Err(Stop::Failed(error)) => return Err(error),
        };
        // The payloads of a batch were collected after each operation, since the next one could delete the entries.
        if let Some(payloads) = &mut context.payloads
            && !matches!(self, Command::Batch(_) | Command::Pipeline(_))
        {
            self.collect_payloads(&reply, context.state, context.blocks, payloads)?;
        }
        Ok(Ok(reply))
    }

    /// Adds the current payloads of the ids in a reply, in the same order.
    pub(crate) fn collect_payloads(
        &self,
        reply: &Reply,
        state: &State,
        blocks: &dyn Blocks,
        payloads: &mut Vec<Option<Entry>>,
    ) -> Result<(), BlockError> {
        for (stream, ids) in self.delivered(reply) {
            // The stream may have been deleted if the reply is a recorded one.
            let mut cursor = state.keyspace.stream(stream).map(|stream| stream.entries.cursor(blocks));
            for id in ids {
                payloads.push(match &mut cursor {
                    Some(cursor) => cursor.get(*id)?.map(|entry| entry.to_entry()),
                    None => None,
                });
            }
        }
        Ok(())
    }

    /// Adds an outcome to the digest's summary. A refusal is represented by its number only, since its text can change.
    pub(crate) fn summarize_outcome(&self, outcome: &Outcome, summary: &mut Summary) {
        match outcome {
            Ok(reply) => {
                summary.number(0);
                self.summarize(reply, summary);
            }
            Err(refusal) => summary.number(1 + u64::from(refusal.number())),
        }
    }

    pub fn growth(&self) -> Growth {
        match self {
            Command::Append(_) | Command::CreateGroup(_) | Command::RecordIdempotency(_) => Growth::Unbounded,
            Command::ConfigureStream(configure) if configure.create_stream => Growth::Unbounded,
            Command::ConfigureStream(_) | Command::CreateConsumer(_) | Command::ReadGroup(_) | Command::Claim(_) => {
                Growth::Bounded
            }
            // Clients may need a session to delete or acknowledge. There are few sessions, and they expire.
            Command::OpenSession(_) => Growth::None,
            Command::DeleteEntries(_)
            | Command::Trim(_)
            | Command::DeleteStream(_)
            | Command::SetGroupPosition(_)
            | Command::DeleteGroup(_)
            | Command::DeleteConsumer(_)
            | Command::Ack(_)
            | Command::AutoClaim(_)
            | Command::CloseSession(_)
            | Command::CreateCluster(_)
            | Command::RegisterNode(_)
            | Command::SetLastId(_)
            | Command::AckAndDelete(_)
            | Command::Nack(_)
            | Command::DeleteAll(_)
            | Command::EnforceRetention(_)
            | Command::ChangeUsers(_)
            | Command::Query(_) => Growth::None,
            Command::Batch(_) | Command::Pipeline(_) => {
                self.operations().map(Command::growth).max().unwrap_or_default()
            }
        }
    }

    /// The operations of a batch or of all requests of a pipeline. For other commands, the command itself.
    pub fn operations(&self) -> impl Iterator<Item = &Command> {
        let requests = match self {
            Command::Pipeline(pipeline) => &pipeline.requests[..],
            command => std::slice::from_ref(command),
        };
        requests.iter().flat_map(|request| match request {
            Command::Batch(batch) => &batch.operations[..],
            request => std::slice::from_ref(request),
        })
    }

    /// Approximate size in the log in bytes: entries and ids, without names.
    pub fn byte_len(&self) -> usize {
        match self {
            Command::Append(append) => append.fields.byte_len(),
            Command::Batch(_) | Command::Pipeline(_) => self.operations().map(Command::byte_len_in_batch).sum(),
            _ => usize::try_from(self.ids()).unwrap_or(usize::MAX).saturating_mul(size_of::<EntryId>()),
        }
    }

    /// What the command adds to the [`byte_len`](Self::byte_len) of a batch.
    pub fn byte_len_in_batch(&self) -> usize {
        32 + self.byte_len()
    }

    /// Splits a command with more than [`IDS_MAX`] ids into several, in the order of the ids.
    pub fn split(mut self) -> Vec<Command> {
        let ids = match self.ids_mut() {
            Some(ids) if IDS_MAX < ids.len() => std::mem::take(ids),
            _ => return vec![self],
        };
        let part = |ids: &[EntryId]| {
            let mut part = self.clone();
            if let Some(part_ids) = part.ids_mut() {
                part_ids.extend_from_slice(ids);
            }
            part
        };
        ids.chunks(IDS_MAX).map(part).collect()
    }

    /// Whether a user needs a permission for it. Nodes propose the other commands themselves, and a session alone changes
    /// nothing.
    pub fn needs_permission(&self) -> bool {
        !matches!(
            self,
            Command::OpenSession(_)
                | Command::CloseSession(_)
                | Command::CreateCluster(_)
                | Command::RegisterNode(_)
                | Command::EnforceRetention(_)
        )
    }

    /// Whether only versions with pipelines can decode the command.
    pub fn needs_pipelines(&self) -> bool {
        let is_length = |operation: &Command| matches!(operation, Command::Query(Query::Length(_)));
        matches!(self, Command::Pipeline(_)) || self.operations().any(is_length)
    }

    /// Whether the command has fields that the first release ignores.
    pub fn is_newer_than_first_release(&self) -> bool {
        match self {
            Command::Nack(nack) => nack.skip_released.is_some(),
            Command::OpenSession(open) => open.owner.is_some(),
            Command::Batch(batch) => batch.operations.iter().any(Command::is_newer_than_first_release),
            command => command.has_node_settings(),
        }
    }

    /// Removes the fields that the first release ignores, so that replicas of all versions apply the command in the
    /// same way.
    pub fn for_first_release(self) -> Command {
        match self {
            Command::Nack(nack) => Nack { skip_released: None, ..nack }.into(),
            Command::OpenSession(_) => OpenSession::default().into(),
            Command::Batch(batch) => {
                let operations = batch.operations.into_iter().map(Command::for_first_release).collect();
                Batch { operations, ..batch }.into()
            }
            command => command.without_node_settings(),
        }
    }

    /// Whether the command has settings of the node that received it: defaults of a new stream, or a node size.
    pub fn has_node_settings(&self) -> bool {
        match self {
            Command::Append(append) => {
                append.defaults.is_some() || append.trim.is_some_and(|policy| policy.node_size.is_some())
            }
            Command::CreateGroup(create) => create.defaults.is_some(),
            Command::Trim(trim) => trim.policy.node_size.is_some(),
            Command::Batch(batch) => batch.operations.iter().any(Command::has_node_settings),
            _ => false,
        }
    }

    /// Removes those settings, which replicas of earlier versions would ignore.
    pub fn without_node_settings(mut self) -> Command {
        match &mut self {
            Command::Append(append) => {
                append.defaults = None;
                append.trim.iter_mut().for_each(|policy| policy.node_size = None);
            }
            Command::CreateGroup(create) => create.defaults = None,
            Command::Trim(trim) => trim.policy.node_size = None,
            Command::Batch(batch) => {
                batch.operations = batch.operations.drain(..).map(Command::without_node_settings).collect();
            }
            _ => {}
        }
        self
    }
}
