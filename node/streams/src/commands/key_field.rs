//! The commands on the key field of a stream.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use super::common::dead_letters::{self, DeadLetters, Wanted};
use super::delete_entries::DeleteEntries;
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::digest::Summary;
use crate::limits::{
    ERASED_BYTES_MAX, ERASED_ENTRIES_MAX, HISTORY_WORK, NAME_BYTES_MAX, PIPELINE_LARGE_WORK, SKIPS_PER_WORK,
};
use crate::stream::entries::Entries;
use crate::stream::references::References;
use crate::types::blob::Blob;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Sets, changes or removes the field by which a stream indexes its entries (XKEYFIELD). Timers then index the entries that the stream
/// has. Setting the same field again changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetKeyField {
    #[n(0)]
    pub stream: StreamName,
    /// At most [`NAME_BYTES_MAX`] bytes. Empty: none.
    #[n(1)]
    pub field: Blob,
    /// Create a missing stream.
    #[n(2)]
    pub create_stream: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct KeyFieldSet {}

pub(super) fn check_key_field(field: &Blob) -> Result<(), Refusal> {
    Refusal::check_limit("key_field", field.len() as u64, NAME_BYTES_MAX as u64)
}

impl Apply for SetKeyField {
    type Reply = KeyFieldSet;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        self.field.len()
    }

    fn check(&self) -> Result<(), Refusal> {
        check_key_field(&self.field)
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<KeyFieldSet, Stop> {
        let keyspace = &mut context.state.keyspace;
        let is_created = self.create_stream && keyspace.stream(&self.stream).is_none();
        if is_created {
            keyspace.stream_or_create_with_defaults(&self.stream, None, None);
        }
        let (stream, field) = (keyspace.find_stream(&self.stream)?, Some(&self.field).filter(|it| !it.is_empty()));
        if field.is_some() && field != stream.entries.key_field() {
            stream.check_indexable()?;
        }
        if keyspace.set_key_field(&self.stream, field) || is_created {
            keyspace.touch(&self.stream, context.index);
        }
        Ok(KeyFieldSet {})
    }
}

/// Deletes the oldest entries of a key, and the groups' references to them (XERASE). It must be repeated while there are more. The last step
/// also deletes the server's own copies: retries of trimmed entries, dead letters and scheduled entries.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct EraseKey {
    /// A missing stream is treated as empty.
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub key: KeyHash,
    /// Later entries stay. Scheduled entries have no ids yet, so they stay unless this is [`EntryId::MAX`].
    #[n(2)]
    pub last_id: EntryId,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct KeyErased {
    /// The number of deleted entries, which is at most [`ERASED_ENTRIES_MAX`], and of deleted copies.
    #[n(0)]
    pub erased: u64,
    /// The key has more entries.
    #[n(1)]
    pub more: bool,
}

impl EraseKey {
    /// The first ids of the key, at most `count`, and whether there are more.
    pub(super) fn next_ids(
        &self,
        entries: &Entries,
        count: u64,
        blocks: &dyn Blocks,
    ) -> Result<(Vec<EntryId>, bool), BlockError> {
        let (mut ids, mut more) = (Vec::new(), false);
        let (mut bytes, mut last_block) = (0, None);
        entries.visit_key(self.key, (EntryId::MIN, self.last_id), false, blocks, |id| {
            let block = entries.spans_from(id).next().filter(|block| last_block != Some(block.key));
            // Each further segment would be loaded through the log before any entry is deleted.
            let is_far = block.is_some_and(|block| ERASED_BYTES_MAX < bytes + block.bytes || block.segment.is_some());
            more = count <= ids.len() as u64 || is_far && !ids.is_empty();
            if more {
                return ControlFlow::Break(());
            }
            if let Some(block) = block {
                (bytes, last_block) = (bytes + block.bytes, Some(block.key));
            }
            ids.push(id);
            ControlFlow::Continue(())
        })?;
        Ok((ids, more))
    }
}

impl Apply for EraseKey {
    type Reply = KeyErased;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn summarize(&self, reply: &KeyErased, summary: &mut Summary) {
        summary.number(reply.erased);
        summary.number(reply.more.into());
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<KeyErased, Stop> {
        context.undone_if_refused(|context| {
            let entries = self.erase_entries(context)?;
            let field = context.state.keyspace.stream(&self.stream).and_then(|stream| stream.entries.key_field());
            let Some(field) = field.filter(|_| !entries.more).cloned() else { return Ok(entries) };
            let letters = self.erase_dead_letters(&field, context)?;
            let others = self.erase_kept_and_scheduled(&field, context)?;
            Ok(KeyErased { erased: entries.erased + letters.erased + others, more: letters.more })
        })
    }
}

impl EraseKey {
    fn erase_dead_letters(&self, field: &Blob, context: &mut Context<'_>) -> Result<KeyErased, Stop> {
        let letters =
            DeadLetters::find(&self.stream, Wanted::Key { field, key: self.key, last_id: self.last_id }, context)?;
        if let Some(name) = letters.too_large.as_ref().filter(|_| letters.count() == 0) {
            let problem = format!(
                "{name:?} is too large to search; give that stream the key field \"{}\" too, with XKEYFIELD or \
                 `millstream key-field`, and repeat the erasure when it is indexed",
                field.escape_ascii()
            );
            return Err(Refusal::invalid(dead_letters::FIELD, problem).into());
        }
        letters.delete(context)?;
        Ok(KeyErased { erased: letters.count(), more: letters.too_large.is_some() })
    }

    /// Erases the copies that groups keep of trimmed and redriven entries, and the scheduled entries. All of them are in memory.
    fn erase_kept_and_scheduled(&self, field: &Blob, context: &mut Context<'_>) -> Result<u64, Stop> {
        let has_key = |fields: &Fields| self.key.is_in(fields.packed(), field);
        let stream = context.state.keyspace.find_stream(&self.stream)?;
        let mut kept = BTreeSet::new();
        let mut examined =
            stream.schedule.as_ref().map_or(0, |schedule| schedule.len() + schedule.named().len() as u64);
        for group in stream.groups.values().filter(|group| 0 < group.queue().index().copied_bytes) {
            examined += group.pending().len();
            let notes = group.queue().notes().take_while(|(id, _)| **id <= self.last_id);
            kept.extend(notes.filter(|(_, note)| note.copy.as_ref().is_some_and(has_key)).map(|(id, _)| *id));
        }
        let has_schedule = stream.schedule.is_some();
        // A pipeline must end after a long search.
        context.budget.spend_work(examined / SKIPS_PER_WORK);
        let mut erased = kept.len() as u64;
        if !kept.is_empty() {
            let ids = kept.into_iter().collect();
            DeleteEntries { stream: self.stream.clone(), ids, references: References::Delete }
                .delete_from_stream(context)?;
        }
        if has_schedule && self.last_id == EntryId::MAX {
            let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
            let scheduled = stream.schedule_mut().remove_where(has_key);
            if 0 < scheduled {
                stream.touch(context.index);
            }
            erased += scheduled;
        }
        Ok(erased)
    }

    /// Deletes the oldest entries of the key from the stream.
    pub(crate) fn erase_entries(&self, context: &mut Context<'_>) -> Result<KeyErased, Stop> {
        let Some(stream) = context.state.keyspace.stream(&self.stream) else {
            return Ok(KeyErased { erased: 0, more: false });
        };
        stream.entries.require_key_index(&self.stream)?;
        let count = context.budget.available_work(ERASED_ENTRIES_MAX * HISTORY_WORK) / HISTORY_WORK;
        let (ids, more) = self.next_ids(&stream.entries, count, context.blocks)?;
        let erased = ids.len() as u64;
        // A pipeline must end after a request that continues.
        context.budget.spend_work((erased * HISTORY_WORK).max(if more { PIPELINE_LARGE_WORK } else { 0 }));
        if 0 < erased {
            let delete = DeleteEntries { stream: self.stream.clone(), ids, references: References::Delete };
            delete.delete_from_stream(context)?;
            // Otherwise each step would pass over the entries of all earlier ones.
            if more {
                let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
                stream.entries.merge_deleted(self.key, &delete.ids, context.blocks)?;
            }
        }
        Ok(KeyErased { erased, more })
    }
}
