//! Finds and deletes the dead letters of entries that are cancelled or erased, so that no redrive returns them.
//!
//! No index leads from an entry to its dead letter. So the search reads the dead-letter streams, within the work of one command.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use super::apply::Context;
use crate::encoding::block::{BlockError, Blocks, EntryRef};
use crate::limits::{HISTORY_WORK, SCAN_BYTES_PER_WORK, WORK_MAX};
use crate::stream::dead_letter;
use crate::stream::entries::Entries;
use crate::stream::references::References;
use crate::types::blob::Blob;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;
use crate::types::names::StreamName;

/// The field in the refusal of a command that has too many dead letters to search. It refuses a whole transaction.
pub(in crate::commands) const FIELD: &str = "dead letters";

/// A client that chooses its ids may have a clock that is ahead of the cluster's by this many milliseconds.
const CLOCK_MARGIN_MS: u64 = 60_000;

/// The entries whose dead letters are searched.
#[derive(Clone, Copy)]
pub(in crate::commands) enum Wanted<'a> {
    Ids(&'a BTreeSet<EntryId>),
    /// Those up to `last_id` with this value in the field.
    Key {
        field: &'a Blob,
        key: KeyHash,
        last_id: EntryId,
    },
}

/// The result of a search.
#[derive(Default)]
pub(in crate::commands) struct DeadLetters {
    /// The dead-letter streams with the ids of the letters.
    letters: Vec<(StreamName, EntryId)>,
    /// The ids that their entries have had.
    pub(in crate::commands) origins: BTreeSet<EntryId>,
    /// A dead-letter stream that was too large to search to its end.
    pub(in crate::commands) too_large: Option<StreamName>,
    work: u64,
}

impl DeadLetters {
    /// Searches the dead-letter streams of the groups of `source`. It changes nothing but the budget.
    pub(in crate::commands) fn find(
        source: &StreamName,
        wanted: Wanted<'_>,
        context: &mut Context<'_>,
    ) -> Result<Self, BlockError> {
        let mut found = DeadLetters::default();
        let (keyspace, work_max) = (&context.state.keyspace, context.budget.available_work(WORK_MAX));
        for name in keyspace.stream(source).into_iter().flat_map(|stream| stream.dead_letter_streams()) {
            let Some(letters) = keyspace.stream(name).filter(|_| name != source) else { continue };
            let mut visit = |letter: EntryRef<'_>, work: u64| {
                if work_max <= found.work {
                    found.too_large.get_or_insert_with(|| name.clone());
                    return false;
                }
                found.work += work + letter.packed_len() as u64 / SCAN_BYTES_PER_WORK;
                if let Some(id) =
                    dead_letter::origin(letter.packed(), source).filter(|id| wanted.has(*id, letter.packed()))
                {
                    found.letters.push((name.clone(), letter.id()));
                    found.origins.insert(id);
                }
                true
            };
            match wanted {
                Wanted::Key { field, key, .. }
                    if letters.entries.require_key_index(name).is_ok_and(|index| index.field == *field) =>
                {
                    visit_by_index(&letters.entries, key, context.blocks, |letter| visit(letter, HISTORY_WORK))?;
                }
                _ => letters.entries.scan(wanted.start(context), context.blocks, |letter| visit(letter, 1))?,
            }
        }
        context.budget.spend_work(found.work.min(work_max));
        Ok(found)
    }

    pub(in crate::commands) fn count(&self) -> u64 {
        self.letters.len() as u64
    }

    pub(in crate::commands) fn delete(&self, context: &mut Context<'_>) -> Result<(), BlockError> {
        for (name, id) in &self.letters {
            if let Some(mut stream) = context.state.keyspace.stream_mut(name) {
                stream.remove_entry(*id, References::Delete, context.blocks)?;
                stream.touch(context.index);
            }
        }
        Ok(())
    }
}

impl Wanted<'_> {
    fn has(self, origin: EntryId, packed: &[u8]) -> bool {
        match self {
            Wanted::Ids(ids) => ids.contains(&origin),
            Wanted::Key { field, key, last_id } => origin <= last_id && key.is_in(packed, field),
        }
    }

    /// All wanted letters are after this id. A letter is appended after the time in the id of its entry, if that id is a time.
    fn start(self, context: &Context<'_>) -> EntryId {
        let Wanted::Ids(ids) = self else { return EntryId::MIN };
        match ids.first().zip(ids.last()) {
            Some((first, last)) if last.ms <= context.unix_ms() => {
                EntryId::new(first.ms.saturating_sub(CLOCK_MARGIN_MS.saturating_add(context.state.set_back_ms())), 0)
            }
            _ => EntryId::MIN,
        }
    }
}

/// Passes the entries of a key to `visit`, until it returns false. It looks up one more than a command can read.
fn visit_by_index(
    entries: &Entries,
    key: KeyHash,
    blocks: &dyn Blocks,
    mut visit: impl FnMut(EntryRef<'_>) -> bool,
) -> Result<(), BlockError> {
    let mut ids = Vec::new();
    entries.visit_key(key, (EntryId::MIN, EntryId::MAX), false, blocks, |id| {
        ids.push(id);
        if ids.len() as u64 <= WORK_MAX / HISTORY_WORK { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    let mut cursor = entries.cursor(blocks);
    for id in ids {
        if cursor.get(id)?.is_some_and(|entry| !visit(entry)) {
            break;
        }
    }
    Ok(())
}
