//! Finds the operations of a transaction that have reached a limit which Redis does not have.
//!
//! Clients of Redis expect that a transaction is applied completely, and many ignore the errors within the reply to EXEC. So such
//! a limit refuses the whole transaction, and so does an append whose condition fails. The rules in [`Command::reached_limit`] are part of the format of the log.

use super::dead_letters;
use crate::commands::values::{HashWrite, KeyWrite, ListWrite, SetWrite, SortedSetWrite, StringWrite, ValueWrite};
use crate::commands::{Answer, Command, Outcome, Query, Reply, WriteValues};
use crate::limits::COUNT_MAX;
use crate::state::State;
use crate::stream::references::References;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::refusal::{Refusal, ValueError};

/// The longest string that Redis accepts by default: 512 MiB.
const REDIS_STRING_BYTES_MAX: u64 = 512 << 20;
/// With more fields in each command, the notifications for single fields can reach the default limit of a transaction.
const BOUNDED_FIELDS_MAX: usize = 30;

impl Refusal {
    /// The refusal of a whole batch because of the operation with this index.
    pub fn of_operation(self, operation: u32) -> Refusal {
        Refusal::OperationRefused { operation, refusal: Box::new(self) }
    }
}

impl Command {
    /// Returns the limit that this operation of a transaction has reached, if it has. `is_cut`: it has used up the bytes or the
    /// work of its budget. `wants_more`: its client has asked for more than [`COUNT_MAX`] entries or rows.
    pub fn reached_limit(&self, outcome: &Outcome, is_cut: bool, wants_more: bool) -> Option<Refusal> {
        match outcome {
            Err(stopped) if matches!(self, Command::RunScript(_)) => Some(stopped.clone()),
            Err(refusal) if matches!(self, Command::Append(append) if append.if_key_last_id.is_some()) => {
                Some(refusal.clone())
            }
            Err(Refusal::Value(ValueError::StringTooLong)) if self.exceeds_string_limit_of_redis() => None,
            Err(
                refusal @ (Refusal::LimitExceeded { .. }
                | Refusal::LimitReached { .. }
                | Refusal::OutOfMemory
                | Refusal::Value(ValueError::StringTooLong | ValueError::ReplyTooLarge)),
            ) => Some(refusal.clone()),
            Err(refusal @ Refusal::InvalidArgument { field, .. }) if field == dead_letters::FIELD => {
                Some(refusal.clone())
            }
            Err(_) => None,
            Ok(reply) => {
                (is_cut || wants_more && may_continue(reply) || self.has_ended_early(reply)).then(Refusal::incomplete)
            }
        }
    }

    /// Returns true for an erasure or a history that has stopped because of the blocks or segments that it has read.
    fn has_ended_early(&self, reply: &Reply) -> bool {
        match (self, reply) {
            (_, Reply::KeyErased(erased)) => erased.more,
            (Command::Query(Query::Range(range)), Reply::Answer(Answer::Entries { ids, more })) => {
                range.key.is_some() && *more && ids.len() < range.count as usize
            }
            _ => false,
        }
    }

    /// Replaces the refusal of a large string or reply by one that names its limit.
    #[cold]
    pub(super) fn naming_limit(&self, refusal: Refusal, state: &State) -> Refusal {
        match refusal {
            Refusal::Value(ValueError::ReplyTooLarge) => state.limits().refusal(ClusterLimit::Reply),
            Refusal::Value(ValueError::StringTooLong) if !self.exceeds_string_limit_of_redis() => {
                state.limits().refusal(ClusterLimit::String)
            }
            _ => refusal,
        }
    }

    fn exceeds_string_limit_of_redis(&self) -> bool {
        let Command::WriteValues(WriteValues { operation: ValueWrite::String(write), .. }) = self else { return false };
        let StringWrite::SetRange { offset, bytes } = write else { return false };
        REDIS_STRING_BYTES_MAX < offset.saturating_add(bytes.len() as u64)
    }

    /// Returns false for common operations that reach no limit but a capacity: they return a number or an id, examine no entries, and
    /// add little more memory than their own size. A transaction of those need not record how to undo its changes.
    pub(crate) fn may_reach_limit(&self) -> bool {
        let is_bounded = match self {
            Command::Append(append) => {
                append.if_key_last_id.is_none() && append.trim.is_none_or(|trim| trim.references != References::Acked)
            }
            Command::DeleteEntries(delete) => delete.references != References::Delete,
            Command::Ack(_) | Command::DeleteStream(_) => true,
            Command::Publish(publish) => ClusterLimit::String.always_allows(publish.payload.len()),
            Command::Query(Query::Length(_)) => true,
            Command::WriteValues(write) => match &write.operation {
                ValueWrite::String(StringWrite::Set { value, get: false, .. }) => {
                    ClusterLimit::String.always_allows(value.len())
                }
                ValueWrite::Hash(HashWrite::Set(pairs)) => pairs.len() <= BOUNDED_FIELDS_MAX,
                ValueWrite::Hash(HashWrite::Delete(fields)) => fields.len() <= BOUNDED_FIELDS_MAX,
                ValueWrite::String(StringWrite::Increment(_))
                | ValueWrite::Key(KeyWrite::Expire(..) | KeyWrite::Persist)
                | ValueWrite::Hash(HashWrite::Increment(..))
                | ValueWrite::List(ListWrite::Push { .. } | ListWrite::Remove(..) | ListWrite::Trim(..))
                | ValueWrite::Set(SetWrite::Add(_) | SetWrite::Remove(_))
                | ValueWrite::SortedSet(
                    SortedSetWrite::Add(_) | SortedSetWrite::Remove(_) | SortedSetWrite::RemoveInterval(_),
                ) => true,
                _ => false,
            },
            _ => false,
        };
        !is_bounded || self.check().is_err()
    }
}

/// Returns true if there may be more entries or rows than the reply has.
fn may_continue(reply: &Reply) -> bool {
    let is_full = |count: usize| COUNT_MAX as usize <= count;
    match reply {
        Reply::Answer(Answer::Entries { more, .. } | Answer::Groups { more, .. } | Answer::Consumers { more, .. }) => {
            *more
        }
        Reply::Answer(Answer::Read(found)) => found.iter().any(|found| found.more),
        Reply::Answer(Answer::Pending(page)) => page.next.is_some() || is_full(page.entries.len()),
        Reply::Delivered(delivered) => delivered.streams.iter().any(|delivery| is_full(delivery.ids.len())),
        _ => false,
    }
}
