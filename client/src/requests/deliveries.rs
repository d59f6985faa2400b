//! The calls of consumers: read, acknowledge and release entries.

use std::time::Duration;

use millstream_proto::v1 as pb;

use super::messages;
use crate::types::{Response, entry, ms, receipt, to_id, to_ids};
use crate::{Acked, AckedAndDeleted, Client, Entry, EntryId, Error, Nacked, Receipt, References};

/// Streams to read as a consumer of a group (XREADGROUP).
#[derive(Debug, Clone, PartialEq)]
pub struct ReadGroup(pub(crate) pb::ReadGroupRequest);

impl ReadGroup {
    /// Reads as `consumer`, which is created if it does not exist. 1 to 64 streams must be added.
    pub fn new(group: impl Into<String>, consumer: impl Into<String>) -> Self {
        Self(pb::ReadGroupRequest { group: group.into(), consumer: consumer.into(), ..Default::default() })
    }

    /// Adds the entries of `stream` that were never delivered to this group (`>`).
    pub fn new_entries(self, stream: impl Into<String>) -> Self {
        self.position(stream, pb::group_read_position::Position::NewEntries(true))
    }

    /// Adds the consumer's own pending entries with ids greater than `after`. Such a read does not wait.
    pub fn pending_after(self, stream: impl Into<String>, after: EntryId) -> Self {
        self.position(stream, pb::group_read_position::Position::PendingAfter(to_id(after)))
    }

    /// At most this many entries of each stream, 1 to 10,000. Default: 100.
    pub fn count(mut self, entries: u32) -> Self {
        self.0.count = entries;
        self
    }

    /// At most this many entries of all streams together, in the order of the streams: 1 to 640,000, and not fewer than
    /// [`count`](Self::count) if that is set. Default: no limit (MAXCOUNT).
    pub fn total_count(mut self, entries: u32) -> Self {
        self.0.total_count = entries;
        self
    }

    /// At most this many bytes of fields in total, but at least one entry. Entries beyond the limit are not delivered.
    /// Default: the server's limit for a response (MAXSIZE).
    pub fn max_bytes(mut self, bytes: u64) -> Self {
        self.0.max_bytes = bytes;
        self
    }

    /// Before new entries, delivers pending entries of any consumer that were released or not delivered for at least
    /// this long (in milliseconds). Applies to streams added with [`new_entries`](Self::new_entries). Default: off
    /// (CLAIM).
    pub fn claim(mut self, min_idle: Duration) -> Self {
        self.0.claim_min_idle_ms = Some(ms(min_idle));
        self
    }

    /// If there are no entries, waits up to this long for the first one, at most an hour. Default: does not wait.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.0.wait = prost_types::Duration::try_from(wait).ok();
        self
    }

    /// Acknowledges entries on delivery (NOACK).
    pub fn no_ack(mut self) -> Self {
        self.0.no_ack = true;
        self
    }

    fn position(mut self, stream: impl Into<String>, position: pb::group_read_position::Position) -> Self {
        self.0.streams.push(pb::GroupReadPosition { stream: stream.into(), position: Some(position) });
        self
    }
}

/// An entry as delivered to a consumer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeliveredEntry {
    /// The entry, without fields if `deleted`.
    pub entry: Entry,
    /// The entry is pending but no longer in the stream. It stays pending until it is acknowledged.
    pub deleted: bool,
    /// With [`ReadGroup::claim`]: the state of the entry before this delivery.
    pub redelivery: Option<Redelivery>,
}

/// The state of an entry before it was delivered again. Both fields are 0 for a new entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Redelivery {
    /// Milliseconds since the last delivery, or since the Unix epoch if the entry was released.
    pub idle_ms: u64,
    /// Number of deliveries before this one.
    pub delivery_count: u64,
}

/// The entries delivered from one stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamDelivery {
    /// The name of the stream.
    pub stream: String,
    /// In ascending order, after those delivered again because of [`ReadGroup::claim`].
    pub entries: Vec<DeliveredEntry>,
}

/// The result of a read as a consumer (XREADGROUP).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivered {
    /// One item for each stream, in the order of the request. After a wait without result, all are empty.
    pub streams: Vec<StreamDelivery>,
    /// The size limit was reached before all requested entries were delivered: read again.
    pub more: bool,
    /// The position of the delivery in the log; `None` if nothing was delivered.
    pub receipt: Option<Receipt>,
}

impl Response for pb::ReadGroupResponse {
    type Value = Delivered;

    fn value(self) -> Delivered {
        let Self { header: _, streams, receipt: place, more } = self;
        let redelivery =
            |pb::Redelivery { idle_ms, delivery_count }: pb::Redelivery| Redelivery { idle_ms, delivery_count };
        let delivered = |delivered: pb::DeliveredEntry| DeliveredEntry {
            entry: entry(delivered.entry.unwrap_or_default()),
            deleted: delivered.deleted,
            redelivery: delivered.redelivery.map(redelivery),
        };
        let streams = streams.into_iter().map(|delivery| StreamDelivery {
            stream: delivery.stream,
            entries: delivery.entries.into_iter().map(delivered).collect(),
        });
        Delivered { streams: streams.collect(), more, receipt: place.map(|place| receipt(Some(place))) }
    }
}

/// An entry of [`Client::read_group_with_tokens`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct EntryWithToken {
    /// The name of its stream.
    pub stream: String,
    /// The entry. It has no fields if it is pending but no longer in the stream.
    pub entry: Entry,
    /// Identifies this delivery in a [`Settle`](crate::Settle). 0 stands for any delivery that the consumer has.
    pub token: u64,
    /// Number of deliveries of the entry, including this one.
    pub delivery_count: u64,
}

/// Entries to acknowledge and delete (XACKDEL).
#[derive(Debug, Clone, PartialEq)]
pub struct AckAndDelete(pub(crate) pb::AckAndDeleteRequest);

impl AckAndDelete {
    /// 1 to 10,000 pending entries of `group`.
    pub fn new(stream: impl Into<String>, group: impl Into<String>, ids: impl IntoIterator<Item = EntryId>) -> Self {
        let (stream, group, ids) = (stream.into(), group.into(), to_ids(ids));
        Self(pb::AckAndDeleteRequest { stream, group, ids, ..Default::default() })
    }

    /// What to do with other groups' references to the entries. Default: [`References::Keep`].
    pub fn references(mut self, references: References) -> Self {
        self.0.references = pb::References::from(references).into();
        self
    }
}

/// The effect of a release on an entry's delivery count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum NackMode {
    /// The delivery does not count: the count decreases by one, but not below 0.
    Silent,
    /// The delivery counts: the count is unchanged.
    #[default]
    Fail,
    /// The entry should not be retried: the count becomes the maximum, 2^63-1.
    Fatal,
}

impl From<NackMode> for pb::NackMode {
    fn from(mode: NackMode) -> Self {
        match mode {
            NackMode::Silent => Self::Silent,
            NackMode::Fail => Self::Fail,
            NackMode::Fatal => Self::Fatal,
        }
    }
}

/// Pending entries to release (XNACK).
#[derive(Debug, Clone, PartialEq)]
pub struct Nack(pub(crate) pb::NackRequest);

impl Nack {
    /// 1 to 10,000 entries of `group`, whichever consumer owns them. Entries that are not pending are ignored.
    pub fn new(stream: impl Into<String>, group: impl Into<String>, ids: impl IntoIterator<Item = EntryId>) -> Self {
        let (stream, group, ids) = (stream.into(), group.into(), to_ids(ids));
        Self(pb::NackRequest { stream, group, ids, ..Default::default() }).mode(NackMode::default())
    }

    /// The effect on the delivery count. Default: [`NackMode::Fail`].
    pub fn mode(mut self, mode: NackMode) -> Self {
        self.0.mode = pb::NackMode::from(mode).into();
        self
    }

    /// Sets the delivery count instead; at most 2^63-1 (RETRYCOUNT).
    pub fn delivery_count(mut self, deliveries: u64) -> Self {
        self.0.delivery_count = Some(deliveries);
        self
    }

    /// Also makes entries of the stream pending that are not. Their delivery count starts at 0 (FORCE).
    pub fn force(mut self) -> Self {
        self.0.force = true;
        self
    }

    /// Names the consumer that releases the entries. In a group with a policy, an entry that another consumer has got
    /// after an expired lease is then released only with [`force`](Self::force).
    pub fn consumer(mut self, consumer: impl Into<String>) -> Self {
        self.0.consumer = Some(consumer.into());
        self
    }
}

impl Client {
    /// Delivers new entries to a consumer, or its own pending entries again.
    ///
    /// If the returned future is dropped, entries may still be delivered. They are then pending, and
    /// [`ReadGroup::pending_after`] returns them.
    pub async fn read_group(&self, read: ReadGroup) -> Result<Delivered, Error> {
        self.send(read.0).await
    }

    /// Like [`read_group`](Self::read_group), but returns the token and the delivery count of each entry.
    pub async fn read_group_with_tokens(&self, read: ReadGroup) -> Result<Vec<EntryWithToken>, Error> {
        let of_stream = |pb::StreamDelivery { stream, entries }| {
            entries.into_iter().map(move |delivered: pb::DeliveredEntry| EntryWithToken {
                stream: stream.clone(),
                entry: entry(delivered.entry.unwrap_or_default()),
                token: delivered.token,
                delivery_count: delivered.delivery_count,
            })
        };
        Ok(self.call(read.0).await?.streams.into_iter().flat_map(of_stream).collect())
    }

    /// Acknowledges 1 to 10,000 entries. Entries that are not pending are ignored, and so is a stream or group that
    /// does not exist.
    pub async fn ack(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
        ids: impl IntoIterator<Item = EntryId>,
    ) -> Result<Acked, Error> {
        self.send(messages::ack(stream, group, ids)).await
    }

    /// Acknowledges entries and deletes them from the stream. In a stream or group that does not exist, none is found.
    pub async fn ack_and_delete(&self, ack: AckAndDelete) -> Result<AckedAndDeleted, Error> {
        self.send(ack.0).await
    }

    /// Releases pending entries: they have no owner, and the next claim takes them whatever its minimum idle time.
    pub async fn nack(&self, nack: Nack) -> Result<Nacked, Error> {
        self.send(nack.0).await
    }
}
