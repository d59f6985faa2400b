use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::encoding::block::BlockError;
use crate::encoding::digest::Summary;
use crate::limits::{COPIED_BYTES_MAX, COUNT_MAX, KEPT_ENTRY_BYTES, REDRIVEN_BYTES_MAX};
use crate::stream::dead_letter;
use crate::stream::references::References;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Returns dead letters to the group in which they failed, and deletes them from the dead-letter stream (XREDRIVE). Each
/// becomes pending under its original id with a delivery count of 0, so other groups do not get it again.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Redrive {
    #[n(0)]
    pub stream: StreamName,
    /// It must have a policy.
    #[n(1)]
    pub group: GroupName,
    /// Its other entries are left alone. A missing stream is treated as empty.
    #[n(2)]
    pub dead_letter_stream: StreamName,
    /// The first id in the dead-letter stream to examine.
    #[n(3)]
    pub start: EntryId,
    /// The last one.
    #[n(4)]
    pub end: EntryId,
    /// Maximum number of dead letters to return, 1 to [`COUNT_MAX`].
    #[n(5)]
    pub count: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Redriven {
    /// Number of entries that were returned.
    #[n(0)]
    pub redriven: u64,
    /// Number of the group's dead letters that stay: the entry is pending, the group will read it as a new entry, or its fields are
    /// neither in the dead letter nor in the stream.
    #[n(1)]
    pub skipped: u64,
    /// The `start` with which to continue; `None` at the end of the range.
    #[n(2)]
    pub next: Option<EntryId>,
}

/// A dead letter to return: its id, and the id and the fields of the entry in it.
type Letter = (EntryId, EntryId, Fields);

impl Apply for Redrive {
    type Reply = Redriven;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream, &self.dead_letter_stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        if self.dead_letter_stream == self.stream {
            return Err(Refusal::invalid("dead_letter_stream", "must not be the stream of the group"));
        }
        if self.count == 0 {
            return Err(Refusal::invalid("count", "must be at least 1"));
        }
        Refusal::check_limit("count", self.count.into(), COUNT_MAX.into())
    }

    fn summarize(&self, reply: &Redriven, summary: &mut Summary) {
        summary.number(reply.redriven);
        summary.number(reply.skipped);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Redriven, Stop> {
        let (letters, mut reply) = self.find_letters(context)?;
        if letters.is_empty() {
            return Ok(reply);
        }
        let rules = context.state.rule_set();
        let (_, group) = context.state.keyspace.find_group_mut(&self.stream, &self.group)?;
        let mut returned = Vec::with_capacity(letters.len());
        for (letter, id, fields) in letters {
            if group.pending().get(id).is_some() || group.unread().waiting(id).is_some() {
                reply.skipped += 1;
                continue;
            }
            let class = group.policy().map(|policy| policy.classify(fields.packed())).unwrap_or_default();
            (rules.redrive)(group, id, class, fields);
            returned.push(letter);
        }
        reply.redriven = returned.len() as u64;
        if !returned.is_empty() {
            context.state.keyspace.touch(&self.stream, context.index);
            let mut letters = context.state.keyspace.find_stream_mut(&self.dead_letter_stream)?;
            if crate::mutant!(RedriveKeepsLetter) {
                returned.clear();
            }
            for id in returned {
                letters.remove_entry(id, References::Delete, context.blocks)?;
            }
            letters.touch(context.index);
        }
        Ok(reply)
    }
}

impl Redrive {
    /// Reads the group's dead letters within the limits of one command.
    fn find_letters(&self, context: &mut Context<'_>) -> Result<(Vec<Letter>, Redriven), Stop> {
        let (stream, group) = context.state.keyspace.find_group(&self.stream, &self.group)?;
        group
            .policy()
            .ok_or_else(|| Refusal::invalid("group", "has no policy, so it would not deliver the entries"))?;
        let free_bytes = group.queue().room_for_copies();
        let mut letters = Vec::new();
        let mut reply = Redriven { redriven: 0, skipped: 0, next: None };
        let Some(source) = context.state.keyspace.stream(&self.dead_letter_stream) else { return Ok((letters, reply)) };
        let may_redrive = context.state.rule_set().may_redrive;
        let names = (context.state.rule_set().names_in_origin)(&self.stream, &self.group);
        let mut read_bytes = 0;
        let mut kept_bytes = 0;
        let mut is_full = false;
        let mut cursor = stream.entries.cursor(context.blocks);
        let mut failure: Option<BlockError> = None;
        source.entries.scan(self.start.prev().unwrap_or(EntryId::MIN), context.blocks, |letter| {
            if self.end < letter.id() {
                return false;
            }
            reply.next = Some(letter.id());
            if letters.len() == self.count as usize || COPIED_BYTES_MAX <= read_bytes || !context.budget.examine() {
                return false;
            }
            read_bytes += letter.packed_len() as u64;
            if let Some((id, fields)) = dead_letter::decode(letter.packed(), names) {
                let in_stream =
                    || cursor.get(id).map_err(|error| failure = Some(error)).ok()?.map(|it| it.to_entry().fields);
                match fields.or_else(in_stream) {
                    Some(fields) if may_redrive(group, id, &stream.entries) => {
                        kept_bytes += KEPT_ENTRY_BYTES + fields.packed_len() as u64;
                        is_full = free_bytes < kept_bytes;
                        if is_full {
                            return false;
                        }
                        letters.push((letter.id(), id, fields));
                    }
                    _ => reply.skipped += 1,
                }
            }
            reply.next = None;
            true
        })?;
        failure.map_or(Ok(()), Err)?;
        if is_full && letters.is_empty() {
            return Err(Refusal::LimitExceeded { field: "redriven bytes".to_owned(), limit: REDRIVEN_BYTES_MAX }.into());
        }
        Ok((letters, reply))
    }
}
