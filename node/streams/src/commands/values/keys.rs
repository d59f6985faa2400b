//! Operations on keys of any type.

use minicbor::{Decode, Encode};

use super::access::{Checked, Expiry, Found, Reader, Scan, Writer};
use super::copy_stream::StreamCopy;
use crate::commands::common::apply::Stop;
use crate::limits::{INTEGER_SET_MEMBERS_MAX, STREAM_MEMORY_BYTES, WORK_MAX};
use crate::state::State;
use crate::types::blob::Blob;
use crate::types::change::Change;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::datum::Datum;
use crate::types::events::{EventFlag, KeyspaceEvents};
use crate::types::names::Key;
use crate::types::number::parse_integer;
use crate::types::refusal::{Refusal, ValueError};
use crate::types::rules::Rules;
use crate::types::value_type::ValueType;
use crate::value::record::{Record, Value};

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
    /// Changes limits of the cluster. The first such command switches to [`Rules::V0_4`], even if it changes none.
    #[n(6)]
    SetLimits(#[n(0)] Vec<(ClusterLimit, u64)>),
    /// Selects the keyspace notifications of the cluster.
    #[n(7)]
    SetEvents(#[n(0)] KeyspaceEvents),
    /// Switches to later rules. A refused batch would not undo it, so it must be a log entry of its own.
    #[n(8)]
    SetRules(#[n(0)] Rules),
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
    /// For each of these fields of a hash, what [`KeyRead::Expiry`] returns for a key.
    #[n(6)]
    FieldExpiries {
        #[n(0)]
        fields: Vec<Blob>,
        #[n(1)]
        is_relative: bool,
    },
}

/// The results for the expiry of a key or a field that is missing, and for one that does not expire.
pub(super) const MISSING: i64 = -2;
pub(super) const NO_EXPIRY: i64 = -1;

impl ExpireIf {
    /// Returns true if the expiry `old` may be replaced by `new_ms`. No expiry counts as the latest one.
    pub(crate) fn holds(self, old: Option<u64>, new_ms: u64) -> bool {
        let old_ms = old.unwrap_or(u64::MAX);
        let fails = if old.is_some() { self.has_none } else { self.has_one };
        !(fails || self.is_later && new_ms <= old_ms || self.is_earlier && old_ms <= new_ms)
    }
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
                return Ok(Datum::Ok);
            }
            KeyWrite::SetRules(rules) => {
                writer.context.state.require_level(rules.feature_level());
                writer.context.state.raise_rules(rules);
                return Ok(Datum::Ok);
            }
            KeyWrite::SetEvents(events) => {
                writer.context.state.keyspace.values.set_events(events);
                return Ok(Datum::Ok);
            }
            KeyWrite::Expire(expiry, condition) => {
                let key = writer.key(0)?;
                let at_ms = expiry.resolve(writer.context)?;
                let old = writer.expiry(key);
                let applies = exists(key) && condition.holds(old, at_ms);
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
                    let keeps_source = matches!(self, KeyWrite::Copy { .. });
                    let old = writer.context.state.value_type(to);
                    transfer(from, to, keeps_source, writer)?;
                    notify_transfer(from, to, keeps_source, old, writer);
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
        let transferred = |value: Value| if keeps_rows { value } else { value.copied() };
        let deadlines = writer.context.state.keyspace.values.deadlines(from).cloned();
        writer.put(to, Some(transferred(value)), expires_at_ms);
        let deadlines = deadlines.map(|record| Record { value: transferred(record.value), ..record });
        writer.context.state.keyspace.values.set_deadlines(to, deadlines);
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

/// Publishes the events of [`transfer`]. `old` is the type that the target had.
fn notify_transfer(from: &Key, to: &Key, keeps_source: bool, old: Option<ValueType>, writer: &mut Writer<'_, '_>) {
    // As in Redis, the target always counts as new. A value has published that already, unless it has replaced another.
    if old.is_some() || writer.context.state.value_type(to) == Some(ValueType::Stream) {
        writer.context.notify(EventFlag::New, "new", to);
    }
    let events: &[(&str, &Key)] = match keeps_source {
        true => &[("copy_to", to)],
        false if from.db() == to.db() => &[("rename_from", from), ("rename_to", to)],
        false => &[("move_from", from), ("move_to", to)],
    };
    events.iter().for_each(|(event, key)| writer.context.notify(EventFlag::Generic, event, key));
    writer.notify_overwritten(to, old);
}

/// Redis's names, by its default thresholds. Clients only show them.
fn encoding(value: &Value, has_deadlines: bool) -> &'static str {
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
        ValueType::Hash if is_small(512) && has_deadlines => "listpackex",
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
        let deadlines = || state.keyspace.values.deadlines(key?);
        let shown = |at_ms: u64, is_relative: bool| {
            let ms = match is_relative {
                true => at_ms.saturating_sub(now_ms.max(state.clock_ms())),
                false => state.time_offset().to_unix(at_ms),
            };
            // A step of the time can move the latest expiry beyond the range of the reply.
            i64::try_from(ms).unwrap_or(i64::MAX)
        };
        Ok(match *self {
            KeyRead::Expiry { is_relative } => {
                Datum::Integer(match key.and_then(|key| state.keyspace.properties(key)) {
                    None => MISSING,
                    Some(found) => found.expires_at_ms.map_or(NO_EXPIRY, |at_ms| shown(at_ms, is_relative)),
                })
            }
            KeyRead::FieldExpiries { ref fields, is_relative } => {
                let key = key.ok_or_else(|| Refusal::invalid("keys", "the operation needs a key"))?;
                let found = Found::of(state, key);
                let hash = found.collection(&[ValueType::Hash])?;
                let of_field = |field: &Blob| match state.keyspace.values.field_expiry(key, field) {
                    Some(at_ms) => shown(at_ms, is_relative),
                    None => hash.get(field).map_or(MISSING, |_| NO_EXPIRY),
                };
                let results =
                    fields.iter().map(|field| reader.limit.count(0).map(|()| Datum::Integer(of_field(field))));
                Datum::Array(results.collect::<Checked<_>>()?)
            }
            KeyRead::Encoding => Datum::optional(
                record()
                    .map(|it| encoding(&it.value, deadlines().is_some()))
                    .or(stream().map(|_| "stream"))
                    .map(str::as_bytes),
            ),
            KeyRead::MemoryUsage => {
                let of_record = |record: Option<&Record>| Some(record?.memory_bytes(&key?.as_bytes().into()));
                let of_value = of_record(record()).map(|bytes| bytes + of_record(deadlines()).unwrap_or(0));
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
