//! The calls of `millstream.v1.StreamService` for the key field of a stream, and for its compaction.

use bytes::Bytes;
use millstream_node_config::Limits;
use millstream_proto::v1 as pb;
use millstream_streams::limits::TOMBSTONE_MS_DEFAULT;
use millstream_streams::{
    Answer, Blob, Command, Compaction, EntryId, EraseKey, KeyHash, Query, RangeQuery, Reply, SetCompaction,
    SetKeyField, Tombstone,
};

use super::call::{Call, query_call, write_call};
use super::errors::{ApiError, Result};
use super::parse::{PAGE_DEFAULT, count, range_end, range_start, stream};
use super::response::{self, Payloads};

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

impl Call for pb::SetCompactionRequest {
    write_call!("set_compaction", pb::SetCompactionResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let compaction = self.compaction.map(|compaction| Compaction {
            keep: compaction.keep.unwrap_or(1),
            tombstone: compaction.tombstone.map(|tombstone| Tombstone {
                field: Blob::from(&tombstone.field),
                value: Blob::from(&tombstone.value),
                lifetime_ms: tombstone.lifetime_ms.unwrap_or(TOMBSTONE_MS_DEFAULT),
            }),
        });
        Ok(SetCompaction { stream: stream(&self.stream)?, compaction }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::SetCompactionResponse> {
        let Reply::CompactionSet(_) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::SetCompactionResponse::default())
    }
}

impl Call for pb::GetCompactionRequest {
    query_call!("get_key_field", pb::GetCompactionResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(Query::KeyField(stream(&self.stream)?).into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::GetCompactionResponse> {
        let Reply::Answer(Answer::KeyField(info)) = reply else { return Err(ApiError::mismatched()) };
        let Some(info) = info.compaction else {
            return Ok(pb::GetCompactionResponse {
                cleaned_id: Some(response::id(EntryId::MIN)),
                ..Default::default()
            });
        };
        let tombstone = info.settings.tombstone.as_ref().map(|tombstone| pb::Tombstone {
            field: Bytes::from(&tombstone.field),
            value: Bytes::from(&tombstone.value),
            lifetime_ms: Some(tombstone.lifetime_ms),
        });
        Ok(pb::GetCompactionResponse {
            header: None,
            compaction: Some(pb::Compaction { keep: Some(info.settings.keep), tombstone }),
            cleaned_id: Some(response::id(info.cleaned_id)),
            deleted: info.deleted,
            waits_for_group: info.waits_for.map(|group| group.as_str().to_owned()),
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
