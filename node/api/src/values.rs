//! `millstream.v1.ValueService`.

use bytes::Bytes;
use millstream_node_config::Limits;
use millstream_proto::v1 as pb;
use millstream_streams::limits::SCHEDULE_MS_MAX;
use millstream_streams::values::{
    Comparison, Expiry, HashRead, HashWrite, NewExpiry, Scan, StringRead, StringWrite, ValueRead, ValueWrite,
};
use millstream_streams::{Answer, Blob, Command, Datum, Query, ReadValues, Reply, ValuesWritten, WriteValues};

use super::call::{Call, Rpcs, call, query_call, write_call};
use super::errors::{ApiError, Result};
use super::parse::stream_in;
use super::response::Payloads;

pub(super) const RPCS: Rpcs = &[
    ("SetString", call::<pb::SetStringRequest>),
    ("GetString", call::<pb::GetStringRequest>),
    ("SetHashFields", call::<pb::SetHashFieldsRequest>),
    ("DeleteHashFields", call::<pb::DeleteHashFieldsRequest>),
    ("GetHashFields", call::<pb::GetHashFieldsRequest>),
];

/// The fields that one request may name.
const FIELDS_MAX: usize = 10_000;
const PAGE_FIELDS: u32 = 1_000;

/// `permission` is the name of a Redis command.
fn write(permission: &str, key: &str, may_grow: bool, operation: impl Into<ValueWrite>) -> Result<Command> {
    let keys = vec![stream_in("key", key)?];
    Ok(WriteValues { name: permission.into(), keys, operation: operation.into(), may_grow, waits: false }.into())
}

fn read(permission: &str, key: &str, operation: impl Into<ValueRead>) -> Result<Command> {
    let keys = vec![stream_in("key", key)?];
    Ok(Query::Values(ReadValues { name: permission.into(), keys, operation: operation.into(), seed: None }).into())
}

fn check_count(field: &str, count: usize) -> Result<()> {
    match count {
        0 => Err(ApiError::invalid(field, "at least one is needed")),
        1..=FIELDS_MAX => Ok(()),
        _ => Err(ApiError::too_large(field, FIELDS_MAX as u64, "fields")),
    }
}

fn names(names: &[Bytes]) -> Result<Vec<Blob>> {
    check_count("names", names.len())?;
    Ok(names.iter().map(Blob::from).collect())
}

fn count(reply: Reply) -> Result<u64> {
    match reply {
        Reply::ValuesWritten(ValuesWritten(Datum::Integer(count))) => Ok(count.cast_unsigned()),
        _ => Err(ApiError::mismatched()),
    }
}

impl Call for pb::SetStringRequest {
    write_call!("set_string", pb::SetStringResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let expiry = match self.ttl_ms {
            0 => NewExpiry::Remove,
            ms @ 1..=SCHEDULE_MS_MAX => NewExpiry::Set(Expiry::AfterMs(ms.cast_signed())),
            _ => return Err(ApiError::too_large("ttl_ms", SCHEDULE_MS_MAX, "milliseconds")),
        };
        // No string has this digest, so the comparison only refuses other types. A plain SET would replace a stream with that name.
        let comparison = Comparison { operand: "not a hex number".into(), is_digest: true, if_equal: false };
        let value = Blob::from(&self.value);
        write(
            "set",
            &self.key,
            true,
            StringWrite::CompareAndSet { value, condition: None, expiry, get: false, comparison },
        )
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::SetStringResponse> {
        let Reply::ValuesWritten(ValuesWritten(Datum::Ok)) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::SetStringResponse::default())
    }
}

impl Call for pb::GetStringRequest {
    query_call!("get_string", pb::GetStringResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        read("get", &self.key, StringRead::Get)
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::GetStringResponse> {
        let value = match reply {
            Reply::Answer(Answer::Values(Datum::Bytes(value))) => Some(Bytes::from(&value)),
            Reply::Answer(Answer::Values(Datum::Null)) => None,
            _ => return Err(ApiError::mismatched()),
        };
        Ok(pb::GetStringResponse { header: None, value })
    }
}

impl Call for pb::SetHashFieldsRequest {
    write_call!("set_hash_fields", pb::SetHashFieldsResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        check_count("fields", self.fields.len())?;
        let pairs = self.fields.iter().map(|field| (Blob::from(&field.name), Blob::from(&field.value)));
        write("hset", &self.key, true, HashWrite::Set(pairs.collect()))
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::SetHashFieldsResponse> {
        Ok(pb::SetHashFieldsResponse { added: count(reply)?, ..Default::default() })
    }
}

impl Call for pb::DeleteHashFieldsRequest {
    write_call!("delete_hash_fields", pb::DeleteHashFieldsResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        write("hdel", &self.key, false, HashWrite::Delete(names(&self.names)?))
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::DeleteHashFieldsResponse> {
        Ok(pb::DeleteHashFieldsResponse { deleted: count(reply)?, ..Default::default() })
    }
}

impl Call for pb::GetHashFieldsRequest {
    query_call!("get_hash_fields", pb::GetHashFieldsResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let operation = match (self.names.is_empty(), self.cursor) {
            (true, cursor) => {
                HashRead::Scan { scan: Scan { cursor, count: PAGE_FIELDS, pattern: None }, with_values: true }
            }
            (false, 0) => HashRead::GetMany(names(&self.names)?),
            (false, _) => return Err(ApiError::invalid("cursor", "must be 0 with names")),
        };
        read("hgetall", &self.key, operation)
    }

    fn response(command: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::GetHashFieldsResponse> {
        let (Command::Query(Query::Values(read)), Reply::Answer(Answer::Values(Datum::Array(items)))) =
            (command, reply)
        else {
            return Err(ApiError::mismatched());
        };
        let field = |name: &Blob, value: &Datum| match value {
            Datum::Bytes(value) => Some(pb::Field { name: name.into(), value: value.into() }),
            _ => None,
        };
        let mut response = pb::GetHashFieldsResponse::default();
        match (&read.operation, &items[..]) {
            (ValueRead::Hash(HashRead::GetMany(names)), values) => {
                response.fields.extend(names.iter().zip(values).filter_map(|(name, value)| field(name, value)));
            }
            (_, [Datum::Bytes(cursor), Datum::Array(found)]) => {
                response.next_cursor = String::from_utf8_lossy(cursor).parse().map_err(|_| ApiError::mismatched())?;
                for pair in found.chunks(2) {
                    let [Datum::Bytes(name), value] = pair else { return Err(ApiError::mismatched()) };
                    response.fields.extend(field(name, value));
                }
            }
            _ => return Err(ApiError::mismatched()),
        }
        Ok(response)
    }
}
