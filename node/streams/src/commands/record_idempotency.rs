use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::limits::APPEND_EXPIRES_MAX;
use crate::stream::idempotency::{IdempotencyKey, ProducerId};
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Records that an existing entry was appended with an idempotency key (XIDMPRECORD). Used to migrate data.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RecordIdempotency {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub producer: ProducerId,
    #[n(2)]
    pub key: IdempotencyKey,
    /// The id of the entry, which must be in the stream.
    #[n(3)]
    pub id: EntryId,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct IdempotencyRecorded {
    /// False if the key was already recorded for this entry.
    #[n(0)]
    pub added: bool,
}

impl Apply for RecordIdempotency {
    type Reply = IdempotencyRecorded;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<IdempotencyRecorded, Stop> {
        let RecordIdempotency { stream: name, producer, key, id } = self;
        let now_ms = context.unix_ms();
        let mut stream = context.state.keyspace.find_stream_mut(name)?;
        if !stream.entries.cursor(context.blocks).contains(*id)? {
            return Err(Refusal::EntryNotFound { stream: name.clone(), id: *id }.into());
        }
        match stream.appended_under(producer, key, now_ms) {
            Some(known) if known == *id => return Ok(IdempotencyRecorded { added: false }),
            Some(known) => return Err(Refusal::IdempotencyConflict { id: known }.into()),
            None => {}
        }
        // So that an expired record of the same key does not cause a conflict.
        stream.expire_keys(now_ms, APPEND_EXPIRES_MAX);
        let keys_max = stream.config().idempotency_keys_max;
        stream.producers_mut().record(producer, key, *id, keys_max);
        stream.touch(context.index);
        Ok(IdempotencyRecorded { added: true })
    }
}
