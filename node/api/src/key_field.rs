//! The calls of `millstream.v1.StreamService` for the key field of a stream.

use bytes::Bytes;
use millstream_node_config::Limits;
use millstream_proto::v1 as pb;
use millstream_streams::{Answer, Blob, Command, EntryId, EraseKey, KeyHash, Query, RangeQuery, Reply, SetKeyField};

use super::call::{Call, query_call, write_call};
use super::errors::{ApiError, Result};
use super::parse::{PAGE_DEFAULT, count, range_end, range_start, stream};
use super::response::Payloads;

impl Call for pb::SetKeyFieldRequest {
    write_call!("set_key_field", pb::SetKeyFieldResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let (stream, field) = (stream(&self.stream)?, Blob::from(&self.key_field));
        Ok(SetKeyField { stream, field, create_stream: self.create_stream }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::SetKeyFieldResponse> {
        let Reply::KeyFieldSet(_) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::SetKeyFieldResponse::default())
    }
}

impl Call for pb::GetKeyFieldRequest {
    query_call!("get_key_field", pb::GetKeyFieldResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(Query::KeyField(stream(&self.stream)?).into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::GetKeyFieldResponse> {
        let Reply::Answer(Answer::KeyField(info)) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::GetKeyFieldResponse {
            header: None,
            key_field: info.field.as_ref().map(Bytes::from).unwrap_or_default(),
            indexed: info.indexed,
            length: info.length,
            index_bytes: info.index_bytes,
        })
    }
}

impl Call for pb::HistoryRequest {
    query_call!("range", pb::HistoryResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let query = RangeQuery {
            stream: stream(&self.stream)?,
            start: range_start(self.start)?,
            end: range_end(self.end)?,
            reverse: self.reverse,
            count: count("count", self.count, PAGE_DEFAULT)?,
            key: Some(KeyHash::of(&self.key)),
        };
        Ok(Query::Range(query).into())
    }

    fn response(_: &Command, reply: Reply, payloads: &mut Payloads) -> Result<pb::HistoryResponse> {
        let Reply::Answer(Answer::Entries { ids, more }) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::HistoryResponse { header: None, entries: payloads.entries(&ids)?, more })
    }
}

impl Call for pb::EraseKeyRequest {
    write_call!("erase_key", pb::EraseKeyResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(EraseKey { stream: stream(&self.stream)?, key: KeyHash::of(&self.key), last_id: EntryId::MAX }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::EraseKeyResponse> {
        let Reply::KeyErased(done) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::EraseKeyResponse { erased: done.erased, more: done.more, ..Default::default() })
    }
}
