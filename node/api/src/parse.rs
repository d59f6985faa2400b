//! Checks the fields of requests and converts them to the types of the state machine, with the defaults and limits that
//! the .proto comments state.
//!
//! A function that takes a `field` names it in its errors, by the path that the .proto spells: `streams[3].position`. What
//! [`Command::check`](millstream_streams::Command::check) rejects is not checked here as well, unless it would name another
//! path.

use std::num::NonZeroU32;
use std::time::Duration;

use bytes::Bytes;
use millstream_node_service::Freshness;
use millstream_proto::v1 as pb;
use millstream_streams::limits::{COUNT_MAX, FIELDS_MAX, GROUP_READ_STREAMS_MAX, IDS_MAX};
use millstream_streams::{
    ConsumerName, EntryId, Fields, FieldsError, GroupName, GroupPosition, Idempotency, IdempotencyKey, NewId,
    ProducerId, References, RequestId, StreamName, TrimPolicy, TrimThreshold,
};

use super::errors::{ApiError, Result};

/// Bytes of a field's name: 64 KiB.
const FIELD_NAME_BYTES_MAX: usize = 64 << 10;
/// Entries of all streams of one call together: as many as the largest group read may ask for stream by stream.
const TOTAL_COUNT_MAX: u32 = GROUP_READ_STREAMS_MAX as u32 * COUNT_MAX;

/// Entries of a page when the call does not say how many.
pub(super) const PAGE_DEFAULT: u32 = 1_000;
const REQUEST_KEY_BYTES_MAX: usize = 1_024;
/// Entries of a delivery when the call does not say how many.
pub(super) const DELIVERY_DEFAULT: u32 = 100;
/// Entries, and pending entries of each group and consumer, of an inspection that does not say how many.
pub(super) const INSPECT_DEFAULT: u32 = 10;

/// The longest wait: one hour.
const WAIT_MAX: Duration = Duration::from_secs(3_600);

/// The version of page tokens that are bytes.
const TOKEN_VERSION: u8 = 1;

/// Absent: no wait.
pub(super) fn wait(wait: Option<prost_types::Duration>) -> Result<Duration> {
    let Some(wait) = wait else { return Ok(Duration::ZERO) };
    // prost's own conversion overflows on the smallest number of seconds.
    let (Ok(seconds), Ok(nanos @ 0..=999_999_999)) = (u64::try_from(wait.seconds), u32::try_from(wait.nanos)) else {
        return Err(ApiError::invalid("wait", "must be a duration that is not negative"));
    };
    let wait = Duration::new(seconds, nanos);
    if WAIT_MAX < wait {
        return Err(ApiError::too_large("wait", WAIT_MAX.as_secs(), "seconds"));
    }
    Ok(wait)
}

pub(super) fn freshness(options: Option<pb::ReadOptions>) -> Result<Freshness> {
    let options = options.unwrap_or_default();
    match pb::Consistency::try_from(options.consistency) {
        // A linearizable read covers every index that a receipt can name, so the minimum adds nothing.
        Ok(pb::Consistency::Unspecified | pb::Consistency::Linearizable) => Ok(Freshness::Linearizable),
        Ok(pb::Consistency::Local) => Ok(Freshness::Local { min_applied_index: options.min_applied_index }),
        Err(_) => Err(unknown_value("options.consistency")),
    }
}

/// The id of a request of this user.
pub(super) fn request_id(request: Option<pb::RequestIdentity>, user: (&str, u64)) -> Result<Option<RequestId>> {
    let Some(request) = request else { return Ok(None) };
    let pb::RequestIdentity { session_id, sequence, completed_below, key } = request;
    if !key.is_empty() {
        if (session_id, sequence, completed_below) != (0, 0, 0) {
            return Err(ApiError::invalid("request.key", "cannot be combined with the fields of a session"));
        }
        if REQUEST_KEY_BYTES_MAX < key.len() {
            return Err(ApiError::too_large("request.key", REQUEST_KEY_BYTES_MAX as u64, "bytes"));
        }
        return Ok(Some(RequestId::for_key(key_hash(user, &key)).of_user(user_hash(user))));
    }
    if sequence == 0 {
        return Err(ApiError::invalid(
            "request.sequence",
            "sequences start at 1; without a session, set `request.key`",
        ));
    }
    // Otherwise a client could name the key of another user.
    if RequestId::is_key_session(session_id) {
        return Err(ApiError::session_not_found(session_id));
    }
    Ok(Some(RequestId { session: session_id, sequence, completed_below }))
}

/// No user can find a key with the hash of another user's key. Nodes of all versions must compute the same hash.
fn key_hash((user, created_at): (&str, u64), key: &str) -> u128 {
    let mut hash = ring::digest::Context::new(&ring::digest::SHA256);
    hash.update(&created_at.to_be_bytes());
    hash.update(&(user.len() as u64).to_be_bytes());
    hash.update(user.as_bytes());
    hash.update(key.as_bytes());
    hash.finish().as_ref().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes))
}

/// Two users with the same hash only have a common share of the memory for keys.
fn user_hash((user, created_at): (&str, u64)) -> NonZeroU32 {
    // FNV-1, because a second SHA-256 would slow down each call.
    let hash = user.bytes().fold(created_at as u32, |hash, byte| hash.wrapping_mul(0x0100_0193) ^ u32::from(byte));
    NonZeroU32::new(hash).unwrap_or(NonZeroU32::MIN)
}

pub(super) fn required<T>(field: &str, value: Option<T>) -> Result<T> {
    value.ok_or_else(|| ApiError::invalid(field, "must be set"))
}

pub(super) fn unset(field: impl Into<String>) -> ApiError {
    ApiError::invalid(field, "one of its choices must be set")
}

pub(super) fn must_be_true(field: impl Into<String>) -> ApiError {
    ApiError::invalid(field, "must be true where it is set")
}

pub(super) fn unknown_value(field: impl Into<String>) -> ApiError {
    ApiError::invalid(field, "not a value that this server knows")
}

pub(super) fn id(id: pb::EntryId) -> EntryId {
    EntryId::new(id.ms, id.seq)
}

pub(super) fn stream(name: &str) -> Result<StreamName> {
    stream_in("stream", name)
}

pub(super) fn stream_in(field: &str, name: &str) -> Result<StreamName> {
    StreamName::new(name).map_err(|error| ApiError::name(field, error))
}

pub(super) fn group(name: &str) -> Result<GroupName> {
    GroupName::new(name).map_err(|error| ApiError::name("group", error))
}

pub(super) fn consumer(name: &str) -> Result<ConsumerName> {
    ConsumerName::new(name).map_err(|error| ApiError::name("consumer", error))
}

pub(super) fn producer(field: &str, bytes: Bytes) -> Result<ProducerId> {
    ProducerId::new(bytes).map_err(|error| ApiError::producer(field, error))
}

pub(super) fn key(field: &str, bytes: Bytes) -> Result<IdempotencyKey> {
    IdempotencyKey::new(bytes).map_err(|error| ApiError::producer(field, error))
}

pub(super) fn idempotency(idempotency: pb::Idempotency) -> Result<Idempotency> {
    use pb::idempotency::KeyChoice;
    let producer = producer("idempotency.producer_id", idempotency.producer_id)?;
    let key = match idempotency.key_choice {
        Some(KeyChoice::Key(bytes)) => Some(key("idempotency.key", bytes)?),
        Some(KeyChoice::FromFields(true)) => None,
        Some(KeyChoice::FromFields(false)) => return Err(must_be_true("idempotency.from_fields")),
        None => return Err(unset("idempotency.key_choice")),
    };
    Ok(Idempotency { producer, key })
}

/// Packs the fields of a new entry.
pub(super) fn fields(fields: &[pb::Field], bytes_max: usize) -> Result<Fields> {
    if FIELDS_MAX < fields.len() {
        return Err(ApiError::too_large("fields", FIELDS_MAX as u64, "fields"));
    }
    let mut bytes = 0;
    for (i, field) in fields.iter().enumerate() {
        if FIELD_NAME_BYTES_MAX < field.name.len() {
            return Err(ApiError::too_large(format!("fields[{i}].name"), FIELD_NAME_BYTES_MAX as u64, "bytes"));
        }
        bytes += field.name.len() + field.value.len();
    }
    let too_large = |bytes_max: usize| ApiError::too_large("fields", bytes_max as u64, "bytes");
    if bytes_max < bytes {
        return Err(too_large(bytes_max));
    }
    Fields::from_pairs(fields.iter().map(|field| (&field.name, &field.value))).map_err(|error| match error {
        FieldsError::Empty => ApiError::invalid("fields", error.to_string()),
        FieldsError::TooMany => ApiError::too_large("fields", FIELDS_MAX as u64, "fields"),
        FieldsError::TooLarge => too_large(millstream_streams::limits::ENTRY_BYTES_MAX),
    })
}

pub(super) fn new_id(id: Option<pb::NewEntryId>) -> Result<NewId> {
    use pb::new_entry_id::Choice;
    let Some(id) = id else { return Ok(NewId::Auto) };
    match id.choice {
        Some(Choice::Explicit(explicit)) => Ok(NewId::Explicit(self::id(explicit))),
        Some(Choice::Ms(ms)) => Ok(NewId::Ms(ms)),
        None => Err(unset("id.choice")),
    }
}

pub(super) fn references(field: &str, references: i32) -> Result<References> {
    match pb::References::try_from(references) {
        Ok(pb::References::Unspecified | pb::References::Keep) => Ok(References::Keep),
        Ok(pb::References::Delete) => Ok(References::Delete),
        Ok(pb::References::Acked) => Ok(References::Acked),
        Err(_) => Err(unknown_value(field)),
    }
}

pub(super) fn trim_policy(field: &str, policy: pb::TrimPolicy) -> Result<TrimPolicy> {
    use pb::trim_policy::Threshold;
    let threshold = match policy.threshold {
        Some(Threshold::MaxLength(length)) => TrimThreshold::MaxLength(length),
        Some(Threshold::MinId(min)) => TrimThreshold::MinId(id(min)),
        None => return Err(unset(format!("{field}.threshold"))),
    };
    let approximate = match pb::TrimPrecision::try_from(policy.precision) {
        Ok(pb::TrimPrecision::Unspecified | pb::TrimPrecision::Exact) => false,
        Ok(pb::TrimPrecision::Approximate) => true,
        Err(_) => return Err(unknown_value(format!("{field}.precision"))),
    };
    if policy.limit.is_some() && !approximate {
        return Err(ApiError::invalid(format!("{field}.limit"), "only possible with approximate precision"));
    }
    let references = references(&format!("{field}.references"), policy.references)?;
    Ok(TrimPolicy { threshold, approximate, limit: policy.limit, references, node_size: None })
}

/// The ids of a call, `min` to [`IDS_MAX`] of them.
pub(super) fn ids(ids: &[pb::EntryId], min: usize) -> Result<Vec<EntryId>> {
    if ids.len() < min {
        return Err(ApiError::invalid("ids", "at least one id is needed"));
    }
    if IDS_MAX < ids.len() {
        return Err(ApiError::too_large("ids", IDS_MAX as u64, "ids"));
    }
    Ok(ids.iter().map(|id| self::id(*id)).collect())
}

/// 0 stands for `default`.
pub(super) fn count(field: &str, count: u32, default: u32) -> Result<u32> {
    match count {
        0 => Ok(default),
        count if count <= COUNT_MAX => Ok(count),
        _ => Err(ApiError::too_large(field, u64::from(COUNT_MAX), "entries")),
    }
}

/// The entries of each stream, and of all streams together; 0 for the latter: no limit.
pub(super) fn counts(count: u32, total_count: u32, default: u32) -> Result<(u32, u32)> {
    let of_each = self::count("count", count, default)?;
    if TOTAL_COUNT_MAX < total_count {
        return Err(ApiError::too_large("total_count", u64::from(TOTAL_COUNT_MAX), "entries"));
    }
    match total_count {
        0 => Ok((of_each, 0)),
        _ if total_count < count => Err(ApiError::invalid("total_count", "must not be smaller than `count`")),
        // Only the default can be larger here.
        _ => Ok((of_each.min(total_count), total_count)),
    }
}

/// The smallest id of a range.
pub(super) fn range_start(bound: Option<pb::IdBound>) -> Result<EntryId> {
    use pb::id_bound::Bound;
    match bound {
        None => Ok(EntryId::MIN),
        Some(pb::IdBound { bound: Some(Bound::Inclusive(first)) }) => Ok(id(first)),
        Some(pb::IdBound { bound: Some(Bound::Exclusive(before)) }) => {
            id(before).next().ok_or_else(|| ApiError::invalid("start.exclusive", "there is no greater id"))
        }
        Some(pb::IdBound { bound: None }) => Err(unset("start.bound")),
    }
}

/// The greatest id of a range.
pub(super) fn range_end(bound: Option<pb::IdBound>) -> Result<EntryId> {
    use pb::id_bound::Bound;
    match bound {
        None => Ok(EntryId::MAX),
        Some(pb::IdBound { bound: Some(Bound::Inclusive(last)) }) => Ok(id(last)),
        Some(pb::IdBound { bound: Some(Bound::Exclusive(behind)) }) => {
            id(behind).prev().ok_or_else(|| ApiError::invalid("end.exclusive", "there is no smaller id"))
        }
        Some(pb::IdBound { bound: None }) => Err(unset("end.bound")),
    }
}

pub(super) fn group_position(position: Option<pb::GroupPosition>) -> Result<GroupPosition> {
    use pb::group_position::Position;
    match required("position", position)?.position {
        Some(Position::After(after)) => Ok(GroupPosition::After(id(after))),
        Some(Position::End(true)) => Ok(GroupPosition::End),
        Some(Position::End(false)) => Err(must_be_true("position.end")),
        None => Err(unset("position.position")),
    }
}

/// The token of a page is the last name of the page before. Empty: from the start.
pub(super) fn page_token(token: &str, prefix: Option<&StreamName>) -> Result<Option<StreamName>> {
    if token.is_empty() {
        return Ok(None);
    }
    match StreamName::new(token) {
        Ok(name) if prefix.is_none_or(|prefix| name.starts_with(prefix)) => Ok(Some(name)),
        _ => Err(foreign_token()),
    }
}

/// The token behind the page that ends with this name, which may be empty: a version byte and the name.
pub(super) fn token_after(name: &str) -> Bytes {
    [&[TOKEN_VERSION], name.as_bytes()].concat().into()
}

/// The last name of the page before, from [`token_after`]. Empty: `None`, from the start.
pub(super) fn name_in_token(token: &[u8]) -> Result<Option<&str>> {
    match token {
        [] => Ok(None),
        [TOKEN_VERSION, name @ ..] => std::str::from_utf8(name).map(Some).map_err(|_| foreign_token()),
        _ => Err(foreign_token()),
    }
}

pub(super) fn foreign_token() -> ApiError {
    ApiError::invalid("page_token", "not from a previous answer to this call")
}

pub(super) fn check_streams(len: usize, max: usize) -> Result<()> {
    if len == 0 {
        return Err(ApiError::invalid("streams", "at least one stream is needed"));
    }
    if max < len {
        return Err(ApiError::too_large("streams", max as u64, "streams"));
    }
    Ok(())
}
