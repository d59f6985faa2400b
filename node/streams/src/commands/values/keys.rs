//! Operations on keys of any type.

use minicbor::{Decode, Encode};

use super::access::{Checked, Expiry, Found, Reader, Scan, Writer};
use super::copy_stream::StreamCopy;
use crate::commands::common::apply::Stop;
use crate::levels;
use crate::limits::{INTEGER_SET_MEMBERS_MAX, WORK_MAX};
use crate::state::State;
use crate::types::change::Change;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::datum::Datum;
use crate::types::names::Key;
use crate::types::number::parse_integer;
use crate::types::refusal::{Refusal, ValueError};
use crate::types::value_type::ValueType;
use crate::value::record::Value;

/// The approximate memory of a stream besides its entries, in bytes.
const STREAM_MEMORY_BYTES: u64 = 960;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum KeyWrite {
    /// Changes nothing. Its outcome is recorded, so it uses up a request id.
    #[n(0)]
    Nothing,
    #[n(1)]
    Expire(#[n(0)] Expiry, #[n(1)] ExpireIf),
    #[n(2)]
    Persist,
    /// Moves the value of the first key to the second, with its expiry. Returns whether it did so.
    #[n(3)]
    Rename {
        #[n(0)]
        replace: bool,
    },
    /// Copies the value of the first key to the second, with its expiry. Returns whether it did so.
    #[n(4)]
    Copy {
        #[n(0)]
        replace: bool,
    },
    /// Sets the limit on the memory of values, in bytes. 0: no limit.
    #[n(5)]
    SetMemoryLimit(#[n(0)] u64),
    /// Changes limits of the cluster. The first such command is the [upgrade](State::is_upgraded), even if it changes none.
    #[n(6)]
    SetLimits(#[n(0)] Vec<(ClusterLimit, u64)>),
}

/// The options NX, XX, GT and LT of EXPIRE. All that are set must hold.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct ExpireIf {
    #[n(0)]
    pub has_none: bool,
    #[n(1)]
    pub has_one: bool,
    #[n(2)]
    pub is_later: bool,
    #[n(3)]
    pub is_earlier: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum KeyRead {
    /// The expiry in milliseconds; -1 if there is none, and -2 if the key is missing.
    #[n(0)]
    Expiry {
        /// The time that is left, and not the Unix time.
        #[n(0)]
        is_relative: bool,
    },
    /// The encoding that Redis would use for a value of this size.
    #[n(1)]
    Encoding,
    /// The approximate size in bytes.
    #[n(2)]
    MemoryUsage,
    /// The number of keys in a database.
    #[n(3)]
    Count(#[n(0)] u8),
    /// A random key of a database.
    #[n(4)]
    Random(#[n(0)] u8),
    #[n(5)]
    Scan {
        #[n(0)]
        db: u8,
        #[n(1)]
        scan: Scan,
        /// The types to return. `None`: all.
        #[n(2)]
        kinds: Option<Vec<ValueType>>,
    },
}

impl KeyWrite {
    pub(super) fn apply(&self, writer: &mut Writer<'_, '_>) -> Result<Datum, Stop> {
        let exists = |key| writer.context.state.value_type(key).is_some();
        let is_done = match *self {
            KeyWrite::Nothing => return Ok(Datum::Ok),
            KeyWrite::SetMemoryLimit(bytes) => {
                writer.context.state.keyspace.values.configured_bytes_max = Some(bytes);
                return Ok(Datum::Ok);
            }
            KeyWrite::SetLimits(ref changes) => {
                if let Some((limit, _)) = changes.iter().find(|(limit, value)| !limit.range().contains(value)) {
                    return Err(Refusal::invalid(limit.name(), "the value is out of range").into());
                }
                writer.context.state.keyspace.values.set_limits(changes);
                writer.context.state.require_level(levels::VERSION_0_4);
                return Ok(Datum::Ok);
            }
            KeyWrite::Expire(expiry, ExpireIf { has_none, has_one, is_later, is_earlier }) => {
                let key = writer.key(0)?;
                let at_ms = expiry.resolve(writer.context)?;
                let old = writer.expiry(key);
                let old_ms = old.unwrap_or(u64::MAX);
                let fails = if old.is_some() { has_none } else { has_one };
                let applies = exists(key) && !(fails || is_later && at_ms <= old_ms || is_earlier && old_ms <= at_ms);
                let at_ms = old.filter(|_| crate::mutant!(NewExpiryIgnored)).unwrap_or(at_ms);
                if applies {
                    writer.set_expiry(key, Some(at_ms));
                }
                applies
            }
            KeyWrite::Persist => {
                let key = writer.key(0)?;
                let has_expiry = writer.expiry(key).is_some();
                if has_expiry {
                    writer.set_expiry(key, None);
                }
                has_expiry
            }
            KeyWrite::Rename { .. } if !exists(writer.key(0)?) => {
                return Err(Stop::Refused(ValueError::NoSuchKey.into()));
            }
            KeyWrite::Rename { replace } | KeyWrite::Copy { replace } => {
                let from = writer.key(0)?;
                let to = writer.key(1)?;
                let applies = exists(from) && (replace || !exists(to));
                if applies && from != to {
                    transfer(from, to, matches!(self, KeyWrite::Copy { .. }), writer)?;
                }
                applies
            }
        };
        Ok(Datum::flag(is_done))
    }
}

/// Moves or copies an existing key to another one.
fn transfer(from: &Key, to: &Key, keeps_source: bool, writer: &mut Writer<'_, '_>) -> Result<(), Stop> {
    let expires_at_ms = writer.expiry(from);
    if let Found::Value(value) = writer.find(from) {
        let keeps_rows = !keeps_source || crate::mutant!(CopySharesRows);
        writer.put(to, Some(if keeps_rows { value } else { value.copied() }), expires_at_ms);
        if !keeps_source {
            writer.put(from, None, None);
        }
        return Ok(());
    }
    let copy = keeps_source.then(|| StreamCopy::read(from, writer.context)).transpose()?;
    writer.put(to, None, None);
    let context = &mut *writer.context;
    match copy {
        Some(copy) => copy.write(to, expires_at_ms, context),
        None => {
            context.state.keyspace.rename_stream(from, to, context.index);
            context.changes.push(Change::StreamDeleted { stream: from.clone() });
        }
    }
    context.changes.push(Change::Appended { stream: to.clone(), entries: u64::MAX });
    Ok(())
}

/// Redis's names, by its default thresholds. Clients only show them.
fn encoding(value: &Value) -> &'static str {
    let Some(collection) = value.collection().filter(|it| it.kind != ValueType::String) else {
        return match value {
            Value::String(bytes) if parse_integer(bytes).is_some() => "int",
            Value::String(bytes) if bytes.len() <= 44 => "embstr",
            _ => "raw",
        };
    };
    let items = || collection.items.iter();
    let is_small =
        |len_max| collection.len() <= len_max && items().all(|(name, value)| name.len().max(value.len()) <= 64);
    match collection.kind {
        ValueType::List if value.memory_bytes() <= 8_192 => "listpack",
        ValueType::List => "quicklist",
        ValueType::Set
            if collection.len() <= INTEGER_SET_MEMBERS_MAX && items().all(|it| parse_integer(it.0).is_some()) =>
        {
            "intset"
        }
        ValueType::Hash if is_small(512) => "listpack",
        _ if is_small(128) => "listpack",
        ValueType::SortedSet => "skiplist",
        _ => "hashtable",
    }
}

impl KeyRead {
    /// `now_ms` only determines the time that is left. Whether a key has expired depends on the state's clock.
    pub(super) fn answer(
        &self,
        state: &State,
        key: Option<&Key>,
        now_ms: u64,
        reader: &mut Reader<'_>,
    ) -> Checked<Datum> {
        let record = || state.keyspace.values.get(key?);
        let stream = || state.keyspace.stream(key?);
        Ok(match *self {
            KeyRead::Expiry { is_relative } => {
                Datum::Integer(match key.and_then(|key| state.keyspace.properties(key)) {
                    None => -2,
                    Some(found) => found.expires_at_ms.map_or(-1, |at_ms| {
                        let ms = if is_relative {
                            at_ms.saturating_sub(now_ms.max(state.clock_ms()))
                        } else {
                            state.time_offset().to_unix(at_ms)
                        };
                        // A step of the time can move the latest expiry beyond the range of the reply.
                        i64::try_from(ms).unwrap_or(i64::MAX)
                    }),
                })
            }
            KeyRead::Encoding => Datum::optional(
                record().map(|it| encoding(&it.value)).or(stream().map(|_| "stream")).map(str::as_bytes),
            ),
            KeyRead::MemoryUsage => {
                let of_value = record().zip(key).map(|(record, key)| record.memory_bytes(&key.as_bytes().into()));
                let of_stream = stream().map(|stream| STREAM_MEMORY_BYTES + stream.entries.counters().bytes);
                of_value.or(of_stream).map_or(Datum::Null, |bytes| Datum::Integer(bytes.cast_signed()))
            }
            KeyRead::Count(db) => Datum::count(state.key_count(db)),
            KeyRead::Random(db) => {
                let keys =
                    state.keys_from(db, state.random_cursor(db, reader.random.next())).chain(state.keys_from(db, 0));
                let mut keys = keys.take(WORK_MAX as usize).filter_map(|(_, key)| key);
                Datum::optional(keys.find(|(_, found)| !found.has_expired(state.clock_ms())).map(|(name, _)| name))
            }
            KeyRead::Scan { db, ref scan, ref kinds } => {
                let mut names = Vec::new();
                let mut last = None;
                let mut next = 0;
                for (examined, (cursor, key)) in state.keys_from(db, scan.cursor).enumerate() {
                    // A cursor cannot point between two names with the same hash.
                    if scan.count as usize <= examined && last != Some(cursor) {
                        next = cursor;
                        break;
                    }
                    last = Some(cursor);
                    reader.elements += 1;
                    if let Some((name, found)) = key
                        && !found.has_expired(state.clock_ms())
                        && kinds.as_ref().is_none_or(|kinds| kinds.contains(&found.kind))
                        && scan.matches(name)
                    {
                        names.push(reader.limit.take(name)?);
                    }
                }
                // Redis promises no order, but earlier versions have returned this one.
                names.sort_unstable();
                Scan::result(next, names.into_iter().map(Datum::Bytes).collect())
            }
        })
    }
}
