//! The calls that change and list streams.

use bytes::Bytes;
use millstream_proto::v1 as pb;

use super::messages;
use crate::types::{Response, receipt, to_id, to_ids};
use crate::{
    AllDeleted, Appended, Client, EntriesDeleted, EntryId, Error, Receipt, References, StreamSummary, Trim, Trimmed,
};

/// An entry to append (XADD).
#[derive(Debug, Clone, PartialEq)]
pub struct Append(pub(crate) pb::AppendRequest);

impl Append {
    /// An entry for `stream`. At least one field must be added.
    pub fn to(stream: impl Into<String>) -> Self {
        Self(pb::AppendRequest { stream: stream.into(), ..Default::default() })
    }

    /// Adds a field. Name and value are arbitrary bytes; order and duplicates are preserved.
    pub fn field(mut self, name: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        self.0.fields.push(pb::Field { name: name.into(), value: value.into() });
        self
    }

    /// Sets the id, which must be greater than the stream's last id. Default: chosen by the store.
    pub fn id(mut self, id: EntryId) -> Self {
        self.0.id = Some(pb::NewEntryId { choice: Some(pb::new_entry_id::Choice::Explicit(to_id(id))) });
        self
    }

    /// Sets the millisecond part of the id. The store chooses the sequence part (`ms-*`).
    pub fn ms(mut self, ms: u64) -> Self {
        self.0.id = Some(pb::NewEntryId { choice: Some(pb::new_entry_id::Choice::Ms(ms)) });
        self
    }

    /// Fails with STREAM_NOT_FOUND if the stream does not exist, instead of creating it (NOMKSTREAM).
    pub fn no_create(mut self) -> Self {
        self.0.no_create = true;
        self
    }

    /// Appends the entry only if this producer has not appended one with the same key before, as far as the stream
    /// remembers its keys ([`StreamSettings`](crate::StreamSettings)). Producer and key have 1 to 1,024 bytes. Cannot be
    /// combined with an id or its millisecond part (IDMP).
    pub fn idempotency(self, producer: impl Into<Bytes>, key: impl Into<Bytes>) -> Self {
        self.idempotent(producer, pb::idempotency::KeyChoice::Key(key.into()))
    }

    /// Like [`idempotency`](Self::idempotency), with a key derived from the fields, whatever their order (IDMPAUTO).
    pub fn idempotent_by_content(self, producer: impl Into<Bytes>) -> Self {
        self.idempotent(producer, pb::idempotency::KeyChoice::FromFields(true))
    }

    /// Appends the entry only if `id` is that of the last entry with the same value in the stream's key field; with 0-0, only if there
    /// is no such entry. Otherwise the call fails with GUARD_FAILED, whose metadata `key_last_id` has the present id (IFKEYLAST).
    pub fn if_key_last_id(mut self, id: EntryId) -> Self {
        self.0.if_key_last_id = Some(to_id(id));
        self
    }

    /// Also trims the stream, after the append.
    pub fn trim(mut self, trim: Trim) -> Self {
        self.0.trim = Some(trim.into());
        self
    }

    fn idempotent(mut self, producer: impl Into<Bytes>, key: pb::idempotency::KeyChoice) -> Self {
        self.0.idempotency = Some(pb::Idempotency { producer_id: producer.into(), key_choice: Some(key) });
        self
    }
}

/// Entries to delete (XDEL, XDELEX).
#[derive(Debug, Clone, PartialEq)]
pub struct DeleteEntries(pub(crate) pb::DeleteEntriesRequest);

impl DeleteEntries {
    /// 1 to 10,000 entries of `stream`. A repeated id is not found the second time.
    pub fn of(stream: impl Into<String>, ids: impl IntoIterator<Item = EntryId>) -> Self {
        Self(pb::DeleteEntriesRequest { stream: stream.into(), ids: to_ids(ids), ..Default::default() })
    }

    /// What to do with consumer groups' references to the entries. Default: [`References::Keep`].
    pub fn references(mut self, references: References) -> Self {
        self.0.references = pb::References::from(references).into();
        self
    }
}

/// The last id and the counters of a stream, to be set (XSETID).
#[derive(Debug, Clone, PartialEq)]
pub struct SetLastId(pub(crate) pb::SetLastIdRequest);

impl SetLastId {
    /// Sets the last id of `stream`. It must not be smaller than the id of the last entry, the greatest deleted id or
    /// [`max_deleted_id`](Self::max_deleted_id).
    pub fn new(stream: impl Into<String>, last_id: EntryId) -> Self {
        let last_id = Some(to_id(last_id));
        Self(pb::SetLastIdRequest { stream: stream.into(), last_id, ..Default::default() })
    }

    /// Sets the number of entries ever appended: not less than the length, at most 2^63-1. Default: unchanged
    /// (ENTRIESADDED).
    pub fn entries_added(mut self, entries: u64) -> Self {
        self.0.entries_added = Some(entries);
        self
    }

    /// Sets the greatest deleted id. Default: unchanged, as with 0-0 (MAXDELETEDID).
    pub fn max_deleted_id(mut self, id: EntryId) -> Self {
        self.0.max_deleted_id = Some(to_id(id));
        self
    }
}

impl Response for pb::SetLastIdResponse {
    type Value = Receipt;

    fn value(self) -> Receipt {
        receipt(self.receipt)
    }
}

/// The result of deleting a stream (DEL).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamDeleted {
    /// Whether it existed.
    pub existed: bool,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl Response for pb::DeleteStreamResponse {
    type Value = StreamDeleted;

    fn value(self) -> StreamDeleted {
        StreamDeleted { existed: self.deleted, receipt: receipt(self.receipt) }
    }
}

/// A page of streams, sorted by the bytes of their names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamPage {
    /// The streams.
    pub streams: Vec<StreamSummary>,
    /// Token of the next page; `None` after the last.
    pub next: Option<String>,
}

impl Response for pb::ListStreamsResponse {
    type Value = StreamPage;

    fn value(self) -> StreamPage {
        let streams = self.streams.into_iter().map(StreamSummary::from_message);
        let next = Some(self.next_page_token).filter(|token| !token.is_empty());
        StreamPage { streams: streams.collect(), next }
    }
}

impl Client {
    /// Appends an entry. Returns when a majority of the nodes has stored it.
    ///
    /// While the stream is full, it waits until shortly before the deadline, and then fails with [`Error::StreamFull`].
    pub async fn append(&self, append: Append) -> Result<Appended, Error> {
        Ok(self.call_traced(append.0).await?.value())
    }

    /// Deletes entries. A stream that does not exist is empty.
    pub async fn delete_entries(&self, delete: DeleteEntries) -> Result<EntriesDeleted, Error> {
        self.send(delete.0).await
    }

    /// Removes old entries. A stream that does not exist is empty.
    pub async fn trim(&self, stream: impl Into<String>, trim: Trim) -> Result<Trimmed, Error> {
        self.send(messages::trim(stream, trim)).await
    }

    /// Sets a stream's last id and counters. Waiting reads are not woken.
    pub async fn set_last_id(&self, set: SetLastId) -> Result<Receipt, Error> {
        self.send(set.0).await
    }

    /// Lists up to 1,000 streams whose names start with `prefix`. `page` is the [`StreamPage::next`] of the previous
    /// page, or `None`.
    pub async fn list_streams(&self, prefix: impl Into<String>, page: Option<String>) -> Result<StreamPage, Error> {
        let page_token = page.unwrap_or_default();
        self.send(pb::ListStreamsRequest { prefix: prefix.into(), page_size: 0, page_token, options: None }).await
    }

    /// Removes a stream with its entries and groups, or a key of another type with that name.
    pub async fn delete_stream(&self, stream: impl Into<String>) -> Result<StreamDeleted, Error> {
        self.send(messages::delete_stream(stream)).await
    }

    /// Removes all keys of all databases: streams, and also the strings, hashes, lists, sets and sorted sets of Redis
    /// clients. Sessions, users and scripts are kept.
    pub async fn delete_all(&self) -> Result<AllDeleted, Error> {
        self.send(pb::DeleteAllRequest::default()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Removal;

    #[test]
    fn idempotency_is_a_key_or_the_content() {
        let sent = |append: Append| append.0.idempotency.expect("set");
        let named = sent(Append::to("s").idempotency("p", "k"));
        assert_eq!(
            (&named.producer_id[..], named.key_choice),
            (&b"p"[..], Some(pb::idempotency::KeyChoice::Key("k".into())))
        );
        let content = sent(Append::to("s").idempotent_by_content("p"));
        assert_eq!(content.key_choice, Some(pb::idempotency::KeyChoice::FromFields(true)));
        assert_eq!(Append::to("s").0.idempotency, None);
    }

    #[test]
    fn an_unknown_removal_result_keeps_its_position() {
        let results = vec![pb::Removal::Deleted.into(), 99, pb::Removal::NotFound.into()];
        let done = pb::DeleteEntriesResponse { deleted: 1, results, ..Default::default() }.value();
        assert_eq!(done.results, [Removal::Deleted, Removal::Unknown, Removal::NotFound]);
    }
}
