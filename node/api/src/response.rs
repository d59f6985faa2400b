//! Parts of responses, from the values of the state machine.

use bytes::Bytes;
use millstream_node_service::{Committed, Position};
use millstream_proto::v1 as pb;
use millstream_streams::{Entry, EntryId, Fields, Removal, Reply, RequestId};

use super::errors::{ApiError, Result};

pub(super) fn id(id: EntryId) -> pb::EntryId {
    pb::EntryId { ms: id.ms, seq: id.seq }
}

pub(super) fn entry(entry: &Entry) -> pb::Entry {
    pb::Entry { id: Some(id(entry.id)), fields: fields(&entry.fields) }
}

/// The result shares the memory of `fields`.
pub(super) fn fields(fields: &Fields) -> Vec<pb::Field> {
    fields.iter_bytes().map(|(name, value): (Bytes, Bytes)| pb::Field { name, value }).collect()
}

/// An entry without its fields: they were not asked for, or the entry is no longer in the stream.
pub(super) fn bare_entry(id: EntryId) -> pb::Entry {
    pb::Entry { id: Some(self::id(id)), fields: Vec::new() }
}

pub(super) fn header(position: &Position) -> pb::ResponseHeader {
    pb::ResponseHeader {
        cluster_id: position.cluster_id.to_string(),
        node_id: position.node_id,
        term: position.term,
        applied_index: position.applied_index,
        group_id: 0,
    }
}

/// The receipt of a command. If its request key was used before, this also marks the appends in its reply as duplicates. The repetition
/// of a request in a session is no news for the client, which has chosen the sequence.
pub(super) fn receipt(committed: &mut Committed, request: Option<RequestId>) -> pb::Receipt {
    let repeated = committed.repeated && request.is_some_and(|request| request.is_key());
    if repeated && let Ok(reply) = &mut committed.outcome {
        mark_duplicates(reply);
    }
    pb::Receipt { log_index: committed.log_index, term: committed.term, group_id: 0, repeated }
}

fn mark_duplicates(reply: &mut Reply) {
    match reply {
        Reply::Appended(appended) => appended.duplicate = true,
        Reply::EntryScheduled(scheduled) => scheduled.duplicate = true,
        Reply::Batched(batched) => batched.results.iter_mut().flatten().for_each(mark_duplicates),
        _ => {}
    }
}

pub(super) fn removals(removals: &[Removal]) -> Vec<i32> {
    let removal = |removal: &Removal| match removal {
        Removal::Deleted => pb::Removal::Deleted.into(),
        Removal::NotFound => pb::Removal::NotFound.into(),
        Removal::Referenced => pb::Removal::Referenced.into(),
    };
    removals.iter().map(removal).collect()
}

/// The entries that come with a reply, in the order in which the reply names their ids.
pub(super) struct Payloads(pub(super) std::vec::IntoIter<Option<Entry>>);

impl Payloads {
    pub(super) fn new(entries: Vec<Option<Entry>>) -> Self {
        Self(entries.into_iter())
    }

    /// The entry of the next id; `None` if it is no longer in the stream.
    pub(super) fn next(&mut self) -> Result<Option<Entry>> {
        self.0.next().ok_or_else(ApiError::mismatched)
    }

    /// The entries of the next ids, without fields if they are no longer in the stream.
    pub(super) fn entries(&mut self, ids: &[EntryId]) -> Result<Vec<pb::Entry>> {
        ids.iter().map(|id| Ok(self.next()?.as_ref().map_or_else(|| bare_entry(*id), entry))).collect()
    }
}
