//! Batches: several operations as one command, like MULTI, EXEC and WATCH in Redis.

use bytes::Bytes;
use millstream_proto::reasons;
use millstream_proto::v1 as pb;
use millstream_proto::v1::batch_operation::Operation as Sent;
use millstream_proto::v1::batch_result::Result as Received;

use super::messages;
use crate::types::{Response, receipt, to_id};
use crate::{
    AckAndDelete, Acked, AckedAndDeleted, AllDeleted, Append, Appended, AutoClaim, AutoClaimed, Claim, Claimed, Client,
    ConfigureStream, ConsumerCreated, ConsumerDeleted, ConsumerPage, CreateGroup, DeleteEntries, Delivered,
    EntriesDeleted, EntryId, Error, ErrorReason, GroupDeleted, GroupPage, GroupPosition, IdempotencyRecorded,
    InspectStream, ListPending, Nack, Nacked, PendingPage, PendingSummary, Range, RangePage, Read, ReadGroup, Receipt,
    Schedule, Scheduled, ScheduledCancelled, SetLastId, Settle, Settled, StreamConfigured, StreamDeleted,
    StreamDetails, StreamEntries, StreamInfo, Trim, Trimmed,
};

/// Several operations that are executed as one command of the log: atomically, and stored together. Queries among them
/// see the effects of the operations before them.
///
/// A batch has 1 to 10,000 operations with at most 100,000 ids in total. They may scan 100,000 entries, groups,
/// consumers and pending entries in total. After that, operations return, deliver and trim nothing more, and report
/// this if their result has a field for it.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Batch(pub(crate) pb::BatchRequest);

impl Batch {
    /// A batch without operations, in the default mode.
    pub fn new() -> Self {
        Self::default().mode(BatchMode::default())
    }

    /// What a refused operation means for the others. Default: [`BatchMode::AllOrNothing`].
    pub fn mode(mut self, mode: BatchMode) -> Self {
        self.0.mode = pb::BatchMode::from(mode).into();
        self
    }

    /// Adds a condition: `stream` exists, and the last command that changed it or one of its groups has this log index
    /// ([`StreamInfo::last_change_index`]; WATCH). If it is not met, nothing is executed and the error is GUARD_FAILED.
    /// A batch has at most 1,000 conditions.
    pub fn unchanged(self, stream: impl Into<String>, last_change_index: u64) -> Self {
        self.guard(stream, pb::guard::Condition::LastChangeIndex(last_change_index))
    }

    /// Adds a condition: `stream` does not exist. See [`unchanged`](Self::unchanged).
    pub fn absent(self, stream: impl Into<String>) -> Self {
        self.guard(stream, pb::guard::Condition::Absent(true))
    }

    /// Adds a condition: nothing was appended to `stream` after the entry `id`. [`EntryId::MIN`]: it has never had an entry. Otherwise
    /// the error is GUARD_FAILED, with the metadata `last_id`. The work of groups does not matter.
    pub fn last_id(self, stream: impl Into<String>, id: EntryId) -> Self {
        self.guard(stream, pb::guard::Condition::LastId(to_id(id)))
    }

    /// Adds an operation: a request such as [`Append`], or the result of a function of [`Operation`].
    #[allow(clippy::should_implement_trait, reason = "not arithmetic")]
    pub fn add(mut self, operation: impl Into<Operation>) -> Self {
        self.0.operations.push(pb::BatchOperation { operation: Some(operation.into().0) });
        self
    }

    fn guard(mut self, stream: impl Into<String>, condition: pb::guard::Condition) -> Self {
        self.0.guards.push(pb::Guard { stream: stream.into(), condition: Some(condition) });
        self
    }
}

/// What a refused operation means for the others of its batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BatchMode {
    /// All operations are executed, or none.
    #[default]
    AllOrNothing,
    /// The other operations are executed, as by EXEC.
    ContinueOnError,
}

impl From<BatchMode> for pb::BatchMode {
    fn from(mode: BatchMode) -> Self {
        match mode {
            BatchMode::AllOrNothing => Self::AllOrNothing,
            BatchMode::ContinueOnError => Self::ContinueOnError,
        }
    }
}

/// The result of a batch.
#[derive(Debug, Clone, PartialEq)]
pub struct BatchDone {
    /// The result of each operation, in their order. With [`BatchMode::ContinueOnError`], that of a refused operation
    /// is [`Error::Refused`] or [`Error::StreamFull`].
    ///
    /// The results have a size limit in total. What exceeds it is left out, which `more`, `truncated` or `next`
    /// reports; deliveries and claims that exceed it deliver and claim nothing. The first and last entry of a stream
    /// may be missing for the same reason.
    pub results: Vec<Result<OperationResult, Error>>,
    /// The position of the batch in the log, which is also the receipt of each operation.
    pub receipt: Receipt,
}

/// An operation as a value, for a [`Batch`] or for [`Client::perform`]. Requests with options, such as [`Append`], are
/// converted by `into()`; the others are created here. In a batch, a read must not wait.
#[derive(Debug, Clone, PartialEq)]
pub struct Operation(pub(super) Sent);

impl Operation {
    /// See [`Client::trim`].
    pub fn trim(stream: impl Into<String>, trim: Trim) -> Self {
        Self(Sent::Trim(messages::trim(stream, trim)))
    }

    /// See [`Client::delete_stream`].
    pub fn delete_stream(stream: impl Into<String>) -> Self {
        Self(Sent::DeleteStream(messages::delete_stream(stream)))
    }

    /// See [`Client::delete_all`].
    pub fn delete_all() -> Self {
        Self(Sent::DeleteAll(pb::DeleteAllRequest::default()))
    }

    /// See [`Client::record_idempotency`].
    pub fn record_idempotency(
        stream: impl Into<String>,
        producer: impl Into<Bytes>,
        key: impl Into<Bytes>,
        id: EntryId,
    ) -> Self {
        Self(Sent::RecordIdempotency(messages::record_idempotency(stream, producer, key, id)))
    }

    /// See [`Client::set_group_position`].
    pub fn set_group_position(
        stream: impl Into<String>,
        group: impl Into<String>,
        position: GroupPosition,
        entries_read: Option<u64>,
    ) -> Self {
        Self(Sent::SetGroupPosition(messages::set_group_position(stream, group, position, entries_read)))
    }

    /// See [`Client::delete_group`].
    pub fn delete_group(stream: impl Into<String>, group: impl Into<String>) -> Self {
        Self(Sent::DeleteGroup(messages::delete_group(stream, group)))
    }

    /// See [`Client::create_consumer`].
    pub fn create_consumer(stream: impl Into<String>, group: impl Into<String>, consumer: impl Into<String>) -> Self {
        Self(Sent::CreateConsumer(messages::create_consumer(stream, group, consumer)))
    }

    /// See [`Client::delete_consumer`].
    pub fn delete_consumer(stream: impl Into<String>, group: impl Into<String>, consumer: impl Into<String>) -> Self {
        Self(Sent::DeleteConsumer(messages::delete_consumer(stream, group, consumer)))
    }

    /// See [`Client::ack`].
    pub fn ack(stream: impl Into<String>, group: impl Into<String>, ids: impl IntoIterator<Item = EntryId>) -> Self {
        Self(Sent::Ack(messages::ack(stream, group, ids)))
    }

    /// See [`Client::cancel_scheduled`].
    pub fn cancel_scheduled(stream: impl Into<String>, tickets: impl IntoIterator<Item = EntryId>) -> Self {
        Self(Sent::CancelScheduled(messages::cancel_scheduled(stream, tickets)))
    }

    /// See [`Client::get_stream`].
    pub fn get_stream(stream: impl Into<String>) -> Self {
        Self(Sent::GetStream(messages::get_stream(stream)))
    }

    /// See [`Client::get_pending`].
    pub fn get_pending(stream: impl Into<String>, group: impl Into<String>) -> Self {
        Self(Sent::GetPending(messages::get_pending(stream, group)))
    }

    /// See [`Client::list_groups`].
    pub fn list_groups(stream: impl Into<String>, page: Option<Bytes>) -> Self {
        Self(Sent::ListGroups(messages::list_groups(stream, page)))
    }

    /// See [`Client::list_consumers`].
    pub fn list_consumers(stream: impl Into<String>, group: impl Into<String>, page: Option<Bytes>) -> Self {
        Self(Sent::ListConsumers(messages::list_consumers(stream, group, page)))
    }
}

/// `from`: a request with options, which has the operation's name; the others have a function of [`Operation`].
/// `mutation`: the response has a receipt, which in a batch is that of the batch.
macro_rules! operations {
    ($($(#[$doc:meta])* $name:ident => $response:ty: $($kind:ident)+;)+) => {
        /// The result of an operation: for each call a variant with the value that the call returns.
        #[derive(Debug, Clone, PartialEq)]
        #[non_exhaustive]
        pub enum OperationResult {
            $($(#[$doc])* $name($response),)+
        }

        impl Client {
            /// Executes one operation, like the call of the same name.
            pub async fn perform(&self, operation: Operation) -> Result<OperationResult, Error> {
                match operation.0 {
                    $(Sent::$name(request) => self.send(request).await.map(OperationResult::$name),)+
                }
            }
        }

        fn result(received: pb::BatchResult, place: Option<pb::Receipt>) -> Result<OperationResult, Error> {
            match received.result {
                $(Some(Received::$name(response)) => {
                    operations!(@place response place $($kind)+);
                    Ok(OperationResult::$name(response.value()))
                })+
                Some(Received::Error(error)) => Err(refusal(error)),
                None => Err(Error::OutcomeUnknown { message: "a result that this version does not know".to_owned() }),
            }
        }

        $(operations!(@from $name $($kind)+);)+
    };
    (@place $response:ident $place:ident mutation $($rest:ident)*) => {
        let mut $response = $response;
        $response.receipt = $place;
    };
    (@place $response:ident $place:ident query $($rest:ident)*) => {};
    (@from $name:ident $kind:ident from) => {
        impl From<$name> for Operation {
            fn from(request: $name) -> Self {
                Self(Sent::$name(request.0))
            }
        }
    };
    (@from $name:ident $kind:ident) => {};
}

operations! {
    /// See [`Client::append`].
    Append => Appended: mutation from;
    /// See [`Client::delete_entries`].
    DeleteEntries => EntriesDeleted: mutation from;
    /// See [`Client::trim`].
    Trim => Trimmed: mutation;
    /// See [`Client::delete_stream`].
    DeleteStream => StreamDeleted: mutation;
    /// See [`Client::delete_all`].
    DeleteAll => AllDeleted: mutation;
    /// See [`Client::set_last_id`].
    SetLastId => Receipt: mutation from;
    /// See [`Client::configure_stream`].
    ConfigureStream => StreamConfigured: mutation from;
    /// See [`Client::record_idempotency`].
    RecordIdempotency => IdempotencyRecorded: mutation;
    /// See [`Client::create_group`].
    CreateGroup => Receipt: mutation from;
    /// See [`Client::set_group_position`].
    SetGroupPosition => Receipt: mutation;
    /// See [`Client::delete_group`].
    DeleteGroup => GroupDeleted: mutation;
    /// See [`Client::create_consumer`].
    CreateConsumer => ConsumerCreated: mutation;
    /// See [`Client::delete_consumer`].
    DeleteConsumer => ConsumerDeleted: mutation;
    /// See [`Client::read_group`].
    ReadGroup => Delivered: mutation from;
    /// See [`Client::ack`].
    Ack => Acked: mutation;
    /// See [`Client::ack_and_delete`].
    AckAndDelete => AckedAndDeleted: mutation from;
    /// See [`Client::nack`].
    Nack => Nacked: mutation from;
    /// See [`Client::claim`].
    Claim => Claimed: mutation from;
    /// See [`Client::auto_claim`].
    AutoClaim => AutoClaimed: mutation from;
    /// See [`Client::range`].
    Range => RangePage: query from;
    /// See [`Client::read`].
    Read => Vec<StreamEntries>: query from;
    /// See [`Client::get_stream`].
    GetStream => StreamInfo: query;
    /// See [`Client::inspect_stream`].
    InspectStream => StreamDetails: query from;
    /// See [`Client::get_pending`].
    GetPending => PendingSummary: query;
    /// See [`Client::list_pending`].
    ListPending => PendingPage: query from;
    /// See [`Client::list_groups`].
    ListGroups => GroupPage: query;
    /// See [`Client::list_consumers`].
    ListConsumers => ConsumerPage: query;
    /// See [`Client::settle`]. A batch fails with GUARD_FAILED if the consumer no longer has one of the deliveries.
    Settle => Settled: mutation from;
    /// See [`Client::schedule`].
    Schedule => Scheduled: mutation from;
    /// See [`Client::cancel_scheduled`].
    CancelScheduled => ScheduledCancelled: mutation;
    /// See [`Operation::set_string`].
    SetString => Receipt: mutation;
    /// The number of new fields. See [`Operation::set_hash_fields`].
    SetHashFields => u64: mutation;
    /// The number of deleted fields. See [`Operation::delete_hash_fields`].
    DeleteHashFields => u64: mutation;
}

fn refusal(error: pb::OperationError) -> Error {
    if error.reason == reasons::STREAM_FULL.number {
        return Error::stream_full(error.message, error.metadata);
    }
    let reason = ErrorReason::try_from(error.reason).unwrap_or_default();
    Error::Refused {
        reason,
        message: crate::error::with_option_name(&error.message, &error.metadata),
        metadata: error.metadata,
    }
}

impl Response for pb::BatchResponse {
    type Value = BatchDone;

    fn value(self) -> BatchDone {
        let results = self.results.into_iter().map(|received| result(received, self.receipt));
        BatchDone { results: results.collect(), receipt: receipt(self.receipt) }
    }
}

impl Client {
    /// Executes several operations as one command. With [`BatchMode::AllOrNothing`], a refused operation refuses the
    /// batch; the error's metadata `operation` is its position, counted from 0.
    /// In that mode, it waits for room in a full stream like [`Client::append`].
    pub async fn batch(&self, batch: Batch) -> Result<BatchDone, Error> {
        Ok(self.call_traced(batch.0).await?.value())
    }

    /// [`Client::batch`] with a [request key](Client::with_request_key). Also returns true if the key was used before, so that this
    /// call has changed nothing, and has the first results.
    pub async fn batch_with_key(&self, key: impl Into<String>, batch: Batch) -> Result<(BatchDone, bool), Error> {
        let response = self.with_request_key(key).call_traced(batch.0).await?;
        let is_repeated = response.receipt.is_some_and(|receipt| receipt.repeated);
        Ok((response.value(), is_repeated))
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::References;

    /// Every operation, in the order of the protocol.
    fn every_operation() -> Vec<Operation> {
        let id = EntryId::new(1, 1);
        vec![
            Append::to("s").field("f", "v").into(),
            DeleteEntries::of("s", [id]).references(References::Acked).into(),
            Operation::trim("s", Trim::max_length(1)),
            Operation::delete_stream("s"),
            Operation::delete_all(),
            SetLastId::new("s", id).into(),
            ConfigureStream::of("s").idempotency_keys_max(1).into(),
            Operation::record_idempotency("s", "p", "k", id),
            CreateGroup::new("s", "g", GroupPosition::End).into(),
            Operation::set_group_position("s", "g", GroupPosition::After(id), None),
            Operation::delete_group("s", "g"),
            Operation::create_consumer("s", "g", "c"),
            Operation::delete_consumer("s", "g", "c"),
            ReadGroup::new("g", "c").new_entries("s").into(),
            Operation::ack("s", "g", [id]),
            AckAndDelete::new("s", "g", [id]).into(),
            Nack::new("s", "g", [id]).into(),
            Claim::new("s", "g", "c").ids([id]).into(),
            AutoClaim::new("s", "g", "c", std::time::Duration::ZERO).into(),
            Range::of("s").into(),
            Read::new().after("s", id).into(),
            Operation::get_stream("s"),
            InspectStream::of("s").into(),
            Operation::get_pending("s", "g"),
            ListPending::of("s", "g").into(),
            Operation::list_groups("s", None),
            Operation::list_consumers("s", "g", None),
            Settle::new("s", "g", "c").into(),
            Schedule::at("s", 1).into(),
            Operation::cancel_scheduled("s", [id]),
            Operation::set_string("k", "v", None),
            Operation::set_hash_fields("k", [("f", "v")]),
            Operation::delete_hash_fields("k", ["f"]),
        ]
    }

    /// The fields of a message, by name and number.
    fn fields(message: &str) -> Vec<(String, u32)> {
        let files = prost_types::FileDescriptorSet::decode(millstream_proto::DESCRIPTORS).expect("descriptors");
        let mut messages = files.file.iter().flat_map(|file| &file.message_type);
        let found = messages.find(|candidate| candidate.name() == message).expect("a message of the protocol");
        found.field.iter().map(|field| (field.name().to_owned(), field.number() as u32)).collect()
    }

    /// An empty submessage in this field.
    fn empty(field: u32) -> Vec<u8> {
        let mut bytes = Vec::new();
        prost::encoding::encode_key(field, prost::encoding::WireType::LengthDelimited, &mut bytes);
        bytes.push(0);
        bytes
    }

    #[test]
    fn every_operation_can_be_added() {
        let batch = every_operation().into_iter().fold(Batch::new(), Batch::add);
        let key = |operation: &pb::BatchOperation| {
            let bytes = operation.encode_to_vec();
            prost::encoding::decode_key(&mut &bytes[..]).expect("a field").0
        };
        let added: Vec<u32> = batch.0.operations.iter().map(key).collect();
        let expected: Vec<u32> = fields("BatchOperation").into_iter().map(|(_, number)| number).collect();
        assert_eq!(added, expected);
    }

    #[test]
    fn every_result_is_understood_and_has_the_receipt_of_the_batch() {
        let place = Some(pb::Receipt { log_index: 7, term: 2, ..Default::default() });
        let results = fields("BatchResult").into_iter().map(|(name, number)| {
            let received = pb::BatchResult::decode(&empty(number)[..]).expect("an empty result");
            (name, received)
        });
        let (names, results): (Vec<String>, Vec<pb::BatchResult>) = results.unzip();
        let done = pb::BatchResponse { header: None, results, receipt: place }.value();
        assert_eq!(done.receipt.log_index, 7);
        for (name, result) in names.iter().zip(&done.results) {
            match result {
                Ok(result) => {
                    let variant = format!("{result:?}").to_lowercase();
                    assert!(variant.starts_with(&name.replace('_', "")), "{name}: {variant}");
                    assert_eq!(variant.contains("receipt"), variant.contains("log_index: 7"), "{name}: {variant}");
                }
                Err(error) => assert_eq!((name.as_str(), error.reason()), ("error", Some(ErrorReason::Unspecified))),
            }
        }
        assert_eq!(names.len(), every_operation().len() + 1);
        let unknown = result(pb::BatchResult::default(), place);
        assert!(matches!(unknown, Err(Error::OutcomeUnknown { .. })));
    }

    #[test]
    fn refusals_keep_their_metadata() {
        let metadata = [("stream".to_owned(), "s".to_owned())].into();
        let reason = ErrorReason::StreamNotFound.into();
        let error = refusal(pb::OperationError { reason, message: "no".to_owned(), metadata });
        assert_eq!((error.reason(), error.metadata("stream")), (Some(ErrorReason::StreamNotFound), Some("s")));
        assert_eq!((error.metadata("group"), error.has_no_side_effects()), (None, true));
    }

    #[test]
    fn guards_and_modes() {
        let batch = Batch::new().unchanged("s", 5).absent("t").mode(BatchMode::ContinueOnError);
        let guard = |stream: &str, condition| pb::Guard { stream: stream.to_owned(), condition: Some(condition) };
        let expected =
            [guard("s", pb::guard::Condition::LastChangeIndex(5)), guard("t", pb::guard::Condition::Absent(true))];
        assert_eq!(batch.0.guards, expected);
        assert_eq!(batch.0.mode(), pb::BatchMode::ContinueOnError);
        assert_eq!(Batch::new().0.mode(), pb::BatchMode::AllOrNothing);
    }
}
