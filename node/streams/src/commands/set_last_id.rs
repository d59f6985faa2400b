use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::limits::ENTRIES_ADDED_MAX;
use crate::stream::counters::Counters;
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;
use crate::types::refusal::{LastIdBound, Refusal};

/// Sets a stream's last id, and optionally its counters (XSETID). Does not wake waiting readers.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetLastId {
    #[n(0)]
    pub stream: StreamName,
    /// Must not be smaller than the id of the last entry, the greatest deleted id, or `max_deleted_id`.
    #[n(1)]
    pub last_id: EntryId,
    /// Number of entries ever appended: at least the number of entries in the stream, at most
    /// [`ENTRIES_ADDED_MAX`](crate::limits::ENTRIES_ADDED_MAX). `None`: unchanged.
    #[n(2)]
    pub entries_added: Option<u64>,
    /// The greatest deleted id. `None` or 0-0: unchanged.
    #[n(3)]
    pub max_deleted_id: Option<EntryId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LastIdSet {}

impl Apply for SetLastId {
    type Reply = LastIdSet;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        Refusal::check_limit("entries_added", self.entries_added.unwrap_or(0), ENTRIES_ADDED_MAX)
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<LastIdSet, Stop> {
        let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
        let &Counters { length, max_deleted_id, entries_added, .. } = stream.entries.counters();
        let given_max_deleted_id = self.max_deleted_id.filter(|id| !id.is_zero());
        let bounds = [
            (LastIdBound::GivenMaxDeletedId, given_max_deleted_id),
            (LastIdBound::MaxDeletedId, Some(max_deleted_id)),
            (LastIdBound::LastEntry, stream.entries.last_live()),
        ];
        for (bound, id) in bounds {
            if let Some(id) = id
                && self.last_id < id
            {
                return Err(Refusal::LastIdTooSmall { bound, id }.into());
            }
        }
        if self.last_id < stream.entries.counters().last_id && stream.entries.key_index().is_some() {
            return Err(Refusal::invalid("last_id", "cannot be lowered in a stream with a key field").into());
        }
        let entries_added = self.entries_added.unwrap_or(entries_added);
        if entries_added < length {
            return Err(Refusal::EntriesAddedTooSmall { length }.into());
        }
        // A given value can be smaller than the current one, as in Redis.
        let max_deleted_id = given_max_deleted_id.unwrap_or(max_deleted_id);
        if stream.entries.set_last_id(self.last_id, entries_added, max_deleted_id) {
            stream.note_new_ids();
            stream.touch(context.index);
        }
        Ok(LastIdSet {})
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::block::NoBlocks;
    use crate::state::State;
    use crate::types::entry::Fields;

    fn id(ms: u64) -> EntryId {
        EntryId::new(ms, 0)
    }

    #[test]
    fn refuses_what_would_contradict_the_entries() {
        let too_small = |bound, ms| Err(Refusal::LastIdTooSmall { bound, id: id(ms) });
        // Of the entries 1, 2, 3 and 5, the second and the last were deleted, then the first was trimmed. The given
        // values of last id, entries added and greatest deleted id are followed by the resulting values of the last
        // two.
        let cases = [
            (5, None, None, Ok((4, 5))),
            (9, None, None, Ok((4, 5))),
            (9, Some(1), None, Ok((1, 5))),
            (9, Some(0), None, Err(Refusal::EntriesAddedTooSmall { length: 1 })),
            (9, None, Some(9), Ok((4, 9))),
            (9, None, Some(0), Ok((4, 5))),
            (9, None, Some(2), Ok((4, 2))),
            (9, None, Some(10), too_small(LastIdBound::GivenMaxDeletedId, 10)),
            (4, None, None, too_small(LastIdBound::MaxDeletedId, 5)),
            (4, None, Some(4), too_small(LastIdBound::MaxDeletedId, 5)),
            (4, None, Some(5), too_small(LastIdBound::GivenMaxDeletedId, 5)),
        ];
        for (last_id, entries_added, max_deleted_id, expected) in cases {
            let mut state = State::new();
            let stream = StreamName::new("s").unwrap();
            let entries = &mut state.keyspace.stream_or_create(&stream, None).entries;
            for ms in [1, 2, 3, 5] {
                entries.append(id(ms), &Fields::from_pairs([("f", "v")]).unwrap());
            }
            entries.delete(id(2), &NoBlocks).unwrap();
            entries.delete(id(5), &NoBlocks).unwrap();
            entries.trim(crate::stream::trim::Bound::Length(1), None, &NoBlocks).unwrap();
            let command = SetLastId {
                stream: stream.clone(),
                last_id: id(last_id),
                entries_added,
                max_deleted_id: max_deleted_id.map(id),
            };
            let mut changes = Vec::new();
            let mut context = Context::new(&mut state, 7, 0, &NoBlocks, &mut changes, 0);
            let outcome = match command.apply(&mut context) {
                Ok(LastIdSet {}) => Ok(()),
                Err(Stop::Refused(refusal)) => Err(refusal),
                Err(Stop::Failed(error)) => panic!("{error}"),
            };
            let found = state.keyspace.stream(&stream).unwrap();
            let counters = found.entries.counters();
            let is_changed = last_id != 5 && expected.is_ok();
            assert_eq!(state.last_change_index(&stream) == Some(7), is_changed, "{command:?}");
            let now = outcome.map(|()| (counters.entries_added, counters.max_deleted_id.ms));
            assert_eq!(now, expected, "{command:?}");
        }
    }
}
