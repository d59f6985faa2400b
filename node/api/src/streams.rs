//! `millstream.v1.StreamService`.

use bytes::Bytes;
use millstream_node_access::Caller;
use millstream_node_config::Limits;
use millstream_proto::v1 as pb;
use millstream_streams::limits::{NAME_BYTES_MAX, READ_STREAMS_MAX};
use millstream_streams::{
    Answer, Append, Command, ConfigureStream, ConsumerDetails, DeleteAll, DeleteEntries, DeleteStream, Found,
    GroupDetails, PendingDetails, Query, RangeQuery, ReadFrom, ReadStreams, RecordIdempotency, References, Removal,
    Reply, Retention, SetLastId, StreamConfig, StreamInfo, StreamName, StreamRead, Trim,
};
use prost::Message;
use tokio::time::Instant;
use tonic::Response;

use super::call::{Api, Call, Encoded, Envelope, RpcResult, Rpcs, call, query_call, respond, write_call};
use super::codec::decode;
use super::credentials;
use super::errors::{ApiError, Result};
use super::parse::{
    self, INSPECT_DEFAULT, PAGE_DEFAULT, check_streams, count, counts, fields, id, idempotency, ids, key, must_be_true,
    new_id, page_token, producer, range_end, range_start, references, required, stream, stream_in, trim_policy, unset,
};
use super::response::{self, Payloads, removals};

/// What a stream counts for in a list, in bytes, beside its name.
const ROW_BYTES: usize = 64;

pub(super) const RPCS: Rpcs = &[
    ("Append", call::<pb::AppendRequest>),
    ("Range", call::<pb::RangeRequest>),
    ("History", call::<pb::HistoryRequest>),
    ("Read", |api, caller, request| Box::pin(api.read_streams(caller, request))),
    ("DeleteEntries", call::<pb::DeleteEntriesRequest>),
    ("EraseKey", call::<pb::EraseKeyRequest>),
    ("Trim", call::<pb::TrimRequest>),
    ("GetStream", call::<pb::GetStreamRequest>),
    ("InspectStream", call::<pb::InspectStreamRequest>),
    ("SetLastId", call::<pb::SetLastIdRequest>),
    ("ConfigureStream", call::<pb::ConfigureStreamRequest>),
    ("SetCapacity", call::<pb::SetCapacityRequest>),
    ("GetCapacity", call::<pb::GetCapacityRequest>),
    ("SetCompaction", call::<pb::SetCompactionRequest>),
    ("GetCompaction", call::<pb::GetCompactionRequest>),
    ("SetKeyField", call::<pb::SetKeyFieldRequest>),
    ("GetKeyField", call::<pb::GetKeyFieldRequest>),
    ("RecordIdempotency", call::<pb::RecordIdempotencyRequest>),
    ("ListStreams", |api, caller, request| Box::pin(api.list_all_streams(caller, request))),
    ("DeleteStream", call::<pb::DeleteStreamRequest>),
    ("DeleteAll", call::<pb::DeleteAllRequest>),
];

impl Call for pb::AppendRequest {
    write_call!("append", pb::AppendResponse);

    fn command(self, limits: &Limits) -> Result<Command> {
        if self.idempotency.is_some() && self.id.is_some() {
            return Err(ApiError::invalid("idempotency", "only possible without `id`"));
        }
        let append = Append {
            stream: stream(&self.stream)?,
            id: new_id(self.id)?,
            fields: fields(&self.fields, limits.entry_bytes_max)?,
            no_create: self.no_create,
            trim: self.trim.map(|policy| trim_policy("trim", policy)).transpose()?,
            idempotency: self.idempotency.map(idempotency).transpose()?,
            defaults: None,
            if_key_last_id: self.if_key_last_id.map(id),
        };
        Ok(append.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::AppendResponse> {
        let Reply::Appended(appended) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::AppendResponse {
            id: Some(response::id(appended.id)),
            trimmed: appended.trimmed,
            duplicate: appended.duplicate,
            ..Default::default()
        })
    }
}

impl Call for pb::RangeRequest {
    query_call!("range", pb::RangeResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let query = RangeQuery {
            stream: stream(&self.stream)?,
            start: range_start(self.start)?,
            end: range_end(self.end)?,
            reverse: self.reverse,
            count: count("count", self.count, PAGE_DEFAULT)?,
            key: None,
        };
        Ok(Query::Range(query).into())
    }

    fn response(_: &Command, reply: Reply, payloads: &mut Payloads) -> Result<pb::RangeResponse> {
        let Reply::Answer(Answer::Entries { ids, more }) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::RangeResponse { entries: payloads.entries(&ids)?, more, ..Default::default() })
    }
}

impl Call for pb::ReadRequest {
    query_call!("read", pb::ReadResponse, wait);

    fn command(self, _: &Limits) -> Result<Command> {
        let (count, total_max) = counts(self.count, self.total_count, PAGE_DEFAULT)?;
        let read = ReadStreams { count, streams: stream_reads(&self.streams)?, total_max, bytes_max: self.max_bytes };
        Ok(Query::Read(read).into())
    }

    fn response(command: &Command, reply: Reply, payloads: &mut Payloads) -> Result<pb::ReadResponse> {
        let (Command::Query(Query::Read(read)), Reply::Answer(Answer::Read(found))) = (command, reply) else {
            return Err(ApiError::mismatched());
        };
        let stream = |(read, found): (&StreamRead, Found)| {
            Ok(pb::StreamEntries {
                stream: read.stream.to_string(),
                entries: payloads.entries(&found.ids)?,
                next_after: Some(response::id(found.next_after)),
                more: found.more,
                trimmed_id: found.trimmed_id.map(response::id),
            })
        };
        let streams = read.streams.iter().zip(found).map(stream).collect::<Result<_>>()?;
        Ok(pb::ReadResponse { streams, ..Default::default() })
    }
}

pub(super) fn stream_reads(streams: &[pb::ReadPosition]) -> Result<Vec<StreamRead>> {
    use pb::read_position::Position;
    check_streams(streams.len(), READ_STREAMS_MAX)?;
    let read = |(i, asked): (usize, &pb::ReadPosition)| {
        let from = match asked.position {
            Some(Position::After(after)) => ReadFrom::After(id(after)),
            Some(Position::NewEntries(true)) => ReadFrom::New,
            Some(Position::NewEntries(false)) => return Err(must_be_true(format!("streams[{i}].new_entries"))),
            Some(Position::LastEntry(true)) => ReadFrom::Last,
            Some(Position::LastEntry(false)) => return Err(must_be_true(format!("streams[{i}].last_entry"))),
            None => return Err(unset(format!("streams[{i}].position"))),
        };
        Ok(StreamRead { stream: stream_in(&format!("streams[{i}].stream"), &asked.stream)?, from })
    };
    streams.iter().enumerate().map(read).collect()
}

impl Call for pb::DeleteEntriesRequest {
    write_call!("delete_entries", pb::DeleteEntriesResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let delete = DeleteEntries {
            stream: stream(&self.stream)?,
            ids: ids(&self.ids, 1)?,
            references: references("references", self.references)?,
        };
        Ok(delete.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::DeleteEntriesResponse> {
        let Reply::EntriesDeleted(deleted) = reply else { return Err(ApiError::mismatched()) };
        let count = deleted.results.iter().filter(|result| **result == Removal::Deleted).count();
        let results = removals(&deleted.results);
        Ok(pb::DeleteEntriesResponse { deleted: count as u64, results, ..Default::default() })
    }
}

impl Call for pb::TrimRequest {
    write_call!("trim", pb::TrimResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let policy = required("policy", self.policy)?;
        Ok(Trim { stream: stream(&self.stream)?, policy: trim_policy("policy", policy)? }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::TrimResponse> {
        let Reply::Trimmed(trimmed) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::TrimResponse { trimmed: trimmed.trimmed, ..Default::default() })
    }
}

impl Call for pb::GetStreamRequest {
    query_call!("get_stream", pb::GetStreamResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(Query::Stream(stream(&self.stream)?).into())
    }

    fn response(command: &Command, reply: Reply, payloads: &mut Payloads) -> Result<pb::GetStreamResponse> {
        let (Command::Query(Query::Stream(stream)), Reply::Answer(Answer::Stream { info, ids })) = (command, reply)
        else {
            return Err(ApiError::mismatched());
        };
        let mut response = described(stream, &info);
        // Within a batch either may be missing, as its answer has a limit.
        for (id, entry) in ids.iter().zip(payloads.entries(&ids)?) {
            let is_first = response.first_entry.is_none() && info.first == Some(*id);
            let end = if is_first { &mut response.first_entry } else { &mut response.last_entry };
            *end = Some(entry);
        }
        Ok(response)
    }
}

fn described(name: &StreamName, info: &StreamInfo) -> pb::GetStreamResponse {
    pb::GetStreamResponse {
        header: None,
        stream: name.to_string(),
        length: info.length,
        last_id: Some(response::id(info.last_id)),
        max_deleted_id: Some(response::id(info.max_deleted_id)),
        entries_added: info.entries_added,
        groups: info.groups,
        first_entry: None,
        last_entry: None,
        bytes: info.bytes,
        last_change_index: info.last_change_index,
        config: Some(config(&info.config)),
        producers: Some(pb::ProducerInfo {
            producers: info.producers,
            keys: info.idempotency_keys,
            keys_added: info.idempotency_keys_added,
            duplicates: info.idempotency_duplicates,
        }),
    }
}

fn config(config: &StreamConfig) -> pb::StreamConfig {
    let StreamConfig { idempotency_duration_s, idempotency_keys_max, retention } = *config;
    pb::StreamConfig { idempotency_duration_s, idempotency_keys_max, retention: Some(retention_message(retention)) }
}

pub(super) fn retention_message(retention: Retention) -> pb::Retention {
    let Retention { max_length, min_id, max_age_ms, max_bytes, references: _ } = retention;
    let references = match retention.named_references() {
        None | Some(References::Spare) => pb::References::Unspecified,
        Some(References::Keep) => pb::References::Keep,
        Some(References::Delete) => pb::References::Delete,
        Some(References::Acked) => pb::References::Acked,
    };
    let min_id = min_id.map(response::id);
    pb::Retention { max_length, min_id, max_age_ms, max_bytes, references: references.into() }
}

impl Call for pb::InspectStreamRequest {
    type Response = pb::InspectStreamResponse;
    const NAME: &'static str = "inspect_stream";

    fn take_envelope(&mut self) -> Envelope {
        Envelope { options: self.options.take(), ..Default::default() }
    }

    fn complete(response: &mut Self::Response, header: pb::ResponseHeader, _: Option<pb::Receipt>) {
        if let Some(stream) = &mut response.stream {
            stream.header = Some(header);
        }
    }

    fn command(self, _: &Limits) -> Result<Command> {
        let count = count("count", self.count, INSPECT_DEFAULT)?;
        Ok(Query::Details { stream: stream(&self.stream)?, count }.into())
    }

    fn response(command: &Command, reply: Reply, payloads: &mut Payloads) -> Result<pb::InspectStreamResponse> {
        let (Command::Query(Query::Details { stream, .. }), Reply::Answer(Answer::Details { details, ids })) =
            (command, reply)
        else {
            return Err(ApiError::mismatched());
        };
        let groups = details.groups.iter().map(group_details).collect();
        let stream = Some(described(stream, &details.info));
        let entries = payloads.entries(&ids)?;
        Ok(pb::InspectStreamResponse { stream, entries, groups, truncated: details.truncated })
    }
}

fn group_details(group: &GroupDetails) -> pb::GroupDetails {
    let consumer = |consumer: &ConsumerDetails| pb::ConsumerDetails {
        consumer: consumer.consumer.to_string(),
        seen_ms: consumer.seen_ms,
        active_ms: consumer.active_ms,
        pending_count: consumer.pending_count,
        pending: consumer.pending.iter().map(pending_details).collect(),
    };
    pb::GroupDetails {
        group: group.info.group.to_string(),
        last_delivered_id: Some(response::id(group.info.last_delivered_id)),
        entries_read: group.info.entries_read,
        lag: group.info.lag,
        pending_count: group.info.pending,
        released_count: group.info.released,
        pending: group.pending.iter().map(pending_details).collect(),
        consumers: group.consumers.iter().map(consumer).collect(),
    }
}

fn pending_details(row: &PendingDetails) -> pb::PendingDetails {
    pb::PendingDetails {
        id: Some(response::id(row.id)),
        consumer: row.consumer.as_ref().map(ToString::to_string),
        delivered_ms: row.delivered_ms,
        delivery_count: row.delivery_count,
    }
}

impl Call for pb::SetLastIdRequest {
    write_call!("set_last_id", pb::SetLastIdResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let set = SetLastId {
            stream: stream(&self.stream)?,
            last_id: id(required("last_id", self.last_id)?),
            entries_added: self.entries_added,
            max_deleted_id: self.max_deleted_id.map(id),
        };
        Ok(set.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::SetLastIdResponse> {
        let Reply::LastIdSet(_) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::SetLastIdResponse::default())
    }
}

impl Call for pb::ConfigureStreamRequest {
    write_call!("configure_stream", pb::ConfigureStreamResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let configure = ConfigureStream {
            stream: stream(&self.stream)?,
            create_stream: self.create_stream,
            idempotency_duration_s: self.idempotency_duration_s,
            idempotency_keys_max: self.idempotency_keys_max,
            retention: self.retention.map(retention).transpose()?,
        };
        Ok(configure.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::ConfigureStreamResponse> {
        let Reply::StreamConfigured(configured) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::ConfigureStreamResponse { config: Some(config(&configured.config)), ..Default::default() })
    }
}

pub(super) fn retention(retention: pb::Retention) -> Result<Retention> {
    let is_named = retention.references != i32::from(pb::References::Unspecified);
    let given = Retention {
        max_length: retention.max_length,
        min_id: retention.min_id.map(id),
        max_age_ms: retention.max_age_ms,
        max_bytes: retention.max_bytes,
        references: references("retention.references", retention.references)?,
    };
    Ok(given.naming(is_named.then_some(given.references)))
}

impl Call for pb::RecordIdempotencyRequest {
    write_call!("record_idempotency", pb::RecordIdempotencyResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let record = RecordIdempotency {
            stream: stream(&self.stream)?,
            producer: producer("producer_id", self.producer_id)?,
            key: key("key", self.key)?,
            id: id(required("id", self.id)?),
        };
        Ok(record.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::RecordIdempotencyResponse> {
        let Reply::IdempotencyRecorded(recorded) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::RecordIdempotencyResponse { added: recorded.added, ..Default::default() })
    }
}

impl Call for pb::DeleteStreamRequest {
    write_call!("delete_stream", pb::DeleteStreamResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(DeleteStream { stream: stream(&self.stream)? }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::DeleteStreamResponse> {
        let Reply::StreamDeleted(deleted) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::DeleteStreamResponse { deleted: deleted.existed, ..Default::default() })
    }
}

impl Call for pb::DeleteAllRequest {
    write_call!("delete_all", pb::DeleteAllResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(DeleteAll { db: None }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::DeleteAllResponse> {
        let Reply::AllDeleted(deleted) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::DeleteAllResponse { streams: deleted.streams, ..Default::default() })
    }
}

impl Api {
    /// Read, which may wait for the first entry.
    async fn read_streams(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let arrived = Instant::now();
        let mut request = decode::<pb::ReadRequest>(request)?;
        let Envelope { options, wait, .. } = request.take_envelope();
        let wait = parse::wait(wait)?;
        let freshness = parse::freshness(options)?;
        let limits = &self.service.limits;
        let command = request.command(limits)?;
        let caller = &*self.permit(caller, &command).await?;
        let Command::Query(Query::Read(read)) = &command else { return Err(ApiError::mismatched().into()) };
        let deadline = if wait.is_zero() { None } else { Some(arrived + wait) };
        let answered = tokio::select! {
            biased;
            answered = self.service.read(freshness, read.clone(), limits.response_bytes_max, deadline, || {}) => answered,
            denied = credentials::revoked(&self.service, caller) => Err(denied.into()),
        };
        self.still_permits(caller, &command)?;
        self.answered(&command, answered.map_err(ApiError::from)?, respond::<pb::ReadRequest>)
    }

    async fn list_all_streams(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let pb::ListStreamsRequest { prefix, page_size, page_token: token, options } = decode(request)?;
        let freshness = parse::freshness(options)?;
        if NAME_BYTES_MAX < prefix.len() {
            return Err(ApiError::too_large("prefix", NAME_BYTES_MAX as u64, "bytes").into());
        }
        let count = count("page_size", page_size, PAGE_DEFAULT)? as usize;
        let prefix = (!prefix.is_empty()).then(|| stream_in("prefix", &prefix)).transpose()?;
        let after = page_token(&token, prefix.as_ref())?;
        self.service.barrier(freshness).await.map_err(ApiError::from)?;
        // The state may be newer than the permission.
        let caller = caller.current(&self.service.node().users()).map_err(ApiError::from)?;
        // One more than asked for shows whether there is a next page.
        let mut found =
            self.admin.streams_for(&caller, prefix.as_ref(), after, count + 1).await.map_err(ApiError::from)?;
        let more = count < found.len();
        found.truncate(count);
        // At least one, or the next page would be this one again.
        let mut bytes_left = self.service.limits.response_bytes_max;
        let fits = |(stream, _): &&(StreamName, StreamInfo)| {
            let bytes = stream.as_str().len() + ROW_BYTES;
            let fits = bytes <= bytes_left;
            bytes_left = bytes_left.saturating_sub(bytes);
            fits
        };
        let fitting = found.iter().take_while(fits).count().max(1);
        let more = more || fitting < found.len();
        found.truncate(fitting);
        let next_page_token = if more && let Some((last, _)) = found.last() { last.to_string() } else { String::new() };
        let streams = found.into_iter().map(|(stream, info)| pb::StreamSummary {
            stream: stream.to_string(),
            length: info.length,
            last_id: Some(response::id(info.last_id)),
            groups: info.groups,
            bytes: Some(info.bytes),
        });
        let header = Some(self.header());
        let streams = streams.collect();
        Ok(Response::new(pb::ListStreamsResponse { header, streams, next_page_token }.encode_to_vec()))
    }
}
