//! The plain settings and results, and their conversions.

// The rest of this file is generated from the .proto files by proto/generate.sh. Do not edit it.

use std::time::Duration;

use bytes::Bytes;
use millstream_proto::v1 as pb;

use crate::types::{Response, from_seconds, ms, seconds};
use crate::{ConfigureStream, Entry, EntryId, FieldCondition, References, Removal, ReportCursor, ScheduledEntry};

/// A stream that has reached one of these limits refuses new entries with STREAM_FULL. Each is at least 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Capacity {
    /// Number of entries. It must be greater than that of the retention. `None`: no limit.
    pub max_length: Option<u64>,
    /// Size of all entries in bytes; the last entry can exceed it. It must be greater than that of the retention.
    /// `None`: no limit.
    pub max_bytes: Option<u64>,
    /// The lag and the pending entries of the group that has the most. A stream without groups has none. `None`: no
    /// limit.
    pub max_unfinished: Option<u64>,
}

impl Capacity {
    /// Creates the settings. Those that have no parameter here are unset.
    pub fn new() -> Self {
        Self { max_length: None, max_bytes: None, max_unfinished: None }
    }

    /// Sets [`max_length`](field@Self::max_length).
    pub fn max_length(mut self, max_length: u64) -> Self {
        self.max_length = Some(max_length);
        self
    }

    /// Sets [`max_bytes`](field@Self::max_bytes).
    pub fn max_bytes(mut self, max_bytes: u64) -> Self {
        self.max_bytes = Some(max_bytes);
        self
    }

    /// Sets [`max_unfinished`](field@Self::max_unfinished).
    pub fn max_unfinished(mut self, max_unfinished: u64) -> Self {
        self.max_unfinished = Some(max_unfinished);
        self
    }

    pub(crate) fn into_message(self) -> pb::Capacity {
        pb::Capacity { max_length: self.max_length, max_bytes: self.max_bytes, max_unfinished: self.max_unfinished }
    }

    pub(crate) fn from_message(message: pb::Capacity) -> Self {
        Self { max_length: message.max_length, max_bytes: message.max_bytes, max_unfinished: message.max_unfinished }
    }
}

/// Automatic trimming. The server deletes the oldest entries within about a second until every limit that is set holds.
/// It retries for entries that are kept because a group refers to them: after one second at first, later every 30
/// seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Retention {
    /// Maximum number of entries. `None`: no limit.
    pub max_length: Option<u64>,
    /// Delete entries with ids smaller than this. `None`: no such limit.
    pub min_id: Option<EntryId>,
    /// Maximum age, at least 1 ms, by the millisecond part of the entry's id. `None`: no limit.
    pub max_age: Option<Duration>,
    /// Maximum size in bytes, as in StreamInfo.bytes. `None`: no limit.
    pub max_bytes: Option<u64>,
    /// What happens to the groups' references. By default, entries that a group still needs are spared, and a stream
    /// without groups is trimmed to its limits. ACKED also keeps all entries until the stream has a group. KEEP and
    /// DELETE delete unfinished entries too.
    pub references: References,
}

impl Retention {
    pub(crate) fn into_message(self) -> pb::Retention {
        pb::Retention {
            max_length: self.max_length,
            min_id: self.min_id.map(EntryId::into_message),
            max_age_ms: self.max_age.map(ms),
            max_bytes: self.max_bytes,
            references: References::into_number(self.references),
        }
    }

    pub(crate) fn from_message(message: pb::Retention) -> Self {
        Self {
            max_length: message.max_length,
            min_id: message.min_id.map(EntryId::from_message),
            max_age: message.max_age_ms.map(Duration::from_millis),
            max_bytes: message.max_bytes,
            references: References::from_number(message.references),
        }
    }
}

/// How much of a stream stays on the nodes. An entry moves to the object store when it is beyond one of the limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct OffloadLimits {
    /// By the time in an entry's id. `None`: no limit.
    pub max_age: Option<Duration>,
    /// The size of the newest entries in bytes. `None`: no limit.
    pub max_bytes: Option<u64>,
}

impl OffloadLimits {
    /// Creates the settings. Those that have no parameter here are unset.
    pub fn new() -> Self {
        Self { max_age: None, max_bytes: None }
    }

    /// Sets [`max_age`](field@Self::max_age).
    pub fn max_age(mut self, max_age: Duration) -> Self {
        self.max_age = Some(max_age);
        self
    }

    /// Sets [`max_bytes`](field@Self::max_bytes).
    pub fn max_bytes(mut self, max_bytes: u64) -> Self {
        self.max_bytes = Some(max_bytes);
        self
    }

    pub(crate) fn into_message(self) -> pb::OffloadLimits {
        pb::OffloadLimits { max_age_ms: self.max_age.map(ms), max_bytes: self.max_bytes }
    }

    pub(crate) fn from_message(message: pb::OffloadLimits) -> Self {
        Self { max_age: message.max_age_ms.map(Duration::from_millis), max_bytes: message.max_bytes }
    }
}

/// Which entries a compacted stream keeps for each value of its key field. Entries without that field stay.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Compaction {
    /// How many of its last entries each key keeps, at most 10,000. `None`: 1.
    pub keep: Option<u64>,
    /// Which entries mark their keys as deleted. This needs a `keep` of 1. `None`: every key stays.
    pub tombstone: Option<Tombstone>,
}

impl Compaction {
    /// Creates the settings. Those that have no parameter here are unset.
    pub fn new() -> Self {
        Self { keep: None, tombstone: None }
    }

    /// Sets [`keep`](field@Self::keep).
    pub fn keep(mut self, keep: u64) -> Self {
        self.keep = Some(keep);
        self
    }

    /// Sets [`tombstone`](field@Self::tombstone).
    pub fn tombstone(mut self, tombstone: Tombstone) -> Self {
        self.tombstone = Some(tombstone);
        self
    }

    pub(crate) fn into_message(self) -> pb::Compaction {
        pb::Compaction { keep: self.keep, tombstone: self.tombstone.map(Tombstone::into_message) }
    }

    pub(crate) fn from_message(message: pb::Compaction) -> Self {
        Self { keep: message.keep, tombstone: message.tombstone.map(Tombstone::from_message) }
    }
}

/// Describes the entries that mark their keys as deleted. Such an entry disappears after its lifetime, and with it the
/// key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tombstone {
    /// The name of a field other than the key field, 1 to 1,024 bytes.
    pub field: Bytes,
    /// The value that this field has in a tombstone, at most 1,024 bytes.
    pub value: Bytes,
    /// How long a tombstone stays after the earlier entries of its key were deleted. A reader without a group must
    /// reach the end of the stream within this time. `None`: one day.
    pub lifetime: Option<Duration>,
}

impl Tombstone {
    /// Creates the settings. Those that have no parameter here are unset.
    pub fn new(field: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { field: field.into(), value: value.into(), lifetime: None }
    }

    /// Sets [`lifetime`](field@Self::lifetime).
    pub fn lifetime(mut self, lifetime: Duration) -> Self {
        self.lifetime = Some(lifetime);
        self
    }

    pub(crate) fn into_message(self) -> pb::Tombstone {
        pb::Tombstone { field: self.field, value: self.value, lifetime_ms: self.lifetime.map(ms) }
    }

    pub(crate) fn from_message(message: pb::Tombstone) -> Self {
        Self { field: message.field, value: message.value, lifetime: message.lifetime_ms.map(Duration::from_millis) }
    }
}

/// The settings for one pattern. A stream gets each setting from the longest matching pattern that has it. A setting
/// without any limit or option therefore makes an exception from a shorter pattern, and an absent one does not.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Defaults {
    /// Which entries the server deletes by itself.
    pub retention: Option<Retention>,
    /// When the stream refuses new entries.
    pub capacity: Option<Capacity>,
    /// Which entries move to the object store. A node without an archive refuses limits with INVALID_ARGUMENT.
    pub offload: Option<OffloadLimits>,
    /// For new groups. The first `*` in `dead_letter_stream` stands for the name of the group's stream.
    pub policy: Option<Policy>,
    /// The field by which the stream indexes its entries, at most 1,024 bytes. Empty: none.
    pub key_field: Option<Bytes>,
}

impl Defaults {
    /// Creates the settings. Those that have no parameter here are unset.
    pub fn new() -> Self {
        Self { retention: None, capacity: None, offload: None, policy: None, key_field: None }
    }

    /// Sets [`retention`](field@Self::retention).
    pub fn retention(mut self, retention: Retention) -> Self {
        self.retention = Some(retention);
        self
    }

    /// Sets [`capacity`](field@Self::capacity).
    pub fn capacity(mut self, capacity: Capacity) -> Self {
        self.capacity = Some(capacity);
        self
    }

    /// Sets [`offload`](field@Self::offload).
    pub fn offload(mut self, offload: OffloadLimits) -> Self {
        self.offload = Some(offload);
        self
    }

    /// Sets [`policy`](field@Self::policy).
    pub fn policy(mut self, policy: Policy) -> Self {
        self.policy = Some(policy);
        self
    }

    /// Sets [`key_field`](field@Self::key_field).
    pub fn key_field(mut self, key_field: impl Into<Bytes>) -> Self {
        self.key_field = Some(key_field.into());
        self
    }

    pub(crate) fn into_message(self) -> pb::Defaults {
        pb::Defaults {
            retention: self.retention.map(Retention::into_message),
            capacity: self.capacity.map(Capacity::into_message),
            offload: self.offload.map(OffloadLimits::into_message),
            policy: self.policy.map(Policy::into_message),
            key_field: self.key_field,
        }
    }

    pub(crate) fn from_message(message: pb::Defaults) -> Self {
        Self {
            retention: message.retention.map(Retention::from_message),
            capacity: message.capacity.map(Capacity::from_message),
            offload: message.offload.map(OffloadLimits::from_message),
            policy: message.policy.map(Policy::from_message),
            key_field: message.key_field,
        }
    }
}

/// How the server retries, limits and orders the deliveries of a group. Each setting is optional; a number that is set
/// must be at least 1. Durations have the precision of a millisecond.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Policy {
    /// A delivery fails if it is not acknowledged or extended within this time: at most 30 days. The consumers of the
    /// libraries require it.
    pub lease: Option<Duration>,
    /// The pause between a failed delivery and the next one. `None`: one second at first, and at most one minute.
    pub backoff: Option<PolicyBackoff>,
    /// An entry becomes a dead letter when this many deliveries have failed. Requires `dead_letter_stream`.
    pub max_deliveries: Option<u64>,
    /// The stream that receives the dead letters. It is created when it is needed, and must not be the group's stream.
    pub dead_letter_stream: Option<String>,
    /// The name of a field, 1 to 1,024 bytes. Entries with the same value in it are delivered in order, one at a time.
    /// It can only be changed while no entries are pending, waiting or deferred.
    pub ordering_key: Option<Bytes>,
    /// Maximum number of entries that the consumers of the group have together.
    pub max_in_flight: Option<u64>,
    /// Maximum number of entries that one consumer has.
    pub max_in_flight_per_consumer: Option<u64>,
    /// Shortens each backoff by up to this many percent, 1 to 100, so that entries that failed together are not retried
    /// together.
    pub jitter_percent: Option<u64>,
    /// Stops the deliveries while they all fail. `None`: they continue.
    pub circuit_breaker: Option<CircuitBreaker>,
    /// The group receives only entries that meet all of these conditions, at most 16. The others count as acknowledged.
    pub filter: Vec<FieldCondition>,
    /// Limits the deliveries per period. `None`: no limit.
    pub rate_limit: Option<RateLimit>,
    /// The name of a field, 1 to 1,024 bytes. Entries with a greater number in it are delivered first. An entry without
    /// a number has the priority 0.
    pub priority_field: Option<Bytes>,
    /// The name of a field, 1 to 1,024 bytes. Its values take turns, so that the backlog of one does not delay the
    /// others.
    pub fairness_field: Option<Bytes>,
    /// How many entries of one ordering key, or with one value and priority, may wait for their delivery: 1 to 1,000.
    /// Further ones are deferred: they stay in the stream until there is room. `None`: 1,000.
    pub lookahead: Option<u64>,
    /// Maximum number of entries of one tenant that the consumers have together. A tenant is a value of
    /// `fairness_field` or of the field of `rate_limit`, one of which is required.
    pub max_in_flight_per_tenant: Option<u64>,
    /// An entry that has had no delivery this long after the time in its id becomes a dead letter with the reason
    /// "expired": at most 30 days. Requires `dead_letter_stream`.
    pub max_wait: Option<Duration>,
    /// The name of a field, 1 to 1,024 bytes, with such a deadline in milliseconds since the Unix epoch. An entry
    /// without a value, or with 0, has none. Requires `dead_letter_stream`.
    pub deadline_field: Option<Bytes>,
}

impl Policy {
    /// Creates the settings. Those that have no parameter here are unset.
    pub fn new() -> Self {
        Self {
            lease: None,
            backoff: None,
            max_deliveries: None,
            dead_letter_stream: None,
            ordering_key: None,
            max_in_flight: None,
            max_in_flight_per_consumer: None,
            jitter_percent: None,
            circuit_breaker: None,
            filter: Vec::new(),
            rate_limit: None,
            priority_field: None,
            fairness_field: None,
            lookahead: None,
            max_in_flight_per_tenant: None,
            max_wait: None,
            deadline_field: None,
        }
    }

    /// Sets [`lease`](field@Self::lease).
    pub fn lease(mut self, lease: Duration) -> Self {
        self.lease = Some(lease);
        self
    }

    /// Sets [`max_deliveries`](field@Self::max_deliveries).
    pub fn max_deliveries(mut self, max_deliveries: u64) -> Self {
        self.max_deliveries = Some(max_deliveries);
        self
    }

    /// Sets [`dead_letter_stream`](field@Self::dead_letter_stream).
    pub fn dead_letter_stream(mut self, dead_letter_stream: impl Into<String>) -> Self {
        self.dead_letter_stream = Some(dead_letter_stream.into());
        self
    }

    /// Sets [`ordering_key`](field@Self::ordering_key).
    pub fn ordering_key(mut self, ordering_key: impl Into<Bytes>) -> Self {
        self.ordering_key = Some(ordering_key.into());
        self
    }

    /// Sets [`max_in_flight`](field@Self::max_in_flight).
    pub fn max_in_flight(mut self, max_in_flight: u64) -> Self {
        self.max_in_flight = Some(max_in_flight);
        self
    }

    /// Sets [`max_in_flight_per_consumer`](field@Self::max_in_flight_per_consumer).
    pub fn max_in_flight_per_consumer(mut self, max_in_flight_per_consumer: u64) -> Self {
        self.max_in_flight_per_consumer = Some(max_in_flight_per_consumer);
        self
    }

    /// Sets [`jitter_percent`](field@Self::jitter_percent).
    pub fn jitter_percent(mut self, jitter_percent: u64) -> Self {
        self.jitter_percent = Some(jitter_percent);
        self
    }

    /// Adds to [`filter`](field@Self::filter).
    pub fn filter(mut self, filter: FieldCondition) -> Self {
        self.filter.push(filter);
        self
    }

    /// Sets [`rate_limit`](field@Self::rate_limit).
    pub fn rate_limit(mut self, rate_limit: RateLimit) -> Self {
        self.rate_limit = Some(rate_limit);
        self
    }

    /// Sets [`priority_field`](field@Self::priority_field).
    pub fn priority_field(mut self, priority_field: impl Into<Bytes>) -> Self {
        self.priority_field = Some(priority_field.into());
        self
    }

    /// Sets [`fairness_field`](field@Self::fairness_field).
    pub fn fairness_field(mut self, fairness_field: impl Into<Bytes>) -> Self {
        self.fairness_field = Some(fairness_field.into());
        self
    }

    /// Sets [`lookahead`](field@Self::lookahead).
    pub fn lookahead(mut self, lookahead: u64) -> Self {
        self.lookahead = Some(lookahead);
        self
    }

    /// Sets [`max_in_flight_per_tenant`](field@Self::max_in_flight_per_tenant).
    pub fn max_in_flight_per_tenant(mut self, max_in_flight_per_tenant: u64) -> Self {
        self.max_in_flight_per_tenant = Some(max_in_flight_per_tenant);
        self
    }

    /// Sets [`max_wait`](field@Self::max_wait).
    pub fn max_wait(mut self, max_wait: Duration) -> Self {
        self.max_wait = Some(max_wait);
        self
    }

    /// Sets [`deadline_field`](field@Self::deadline_field).
    pub fn deadline_field(mut self, deadline_field: impl Into<Bytes>) -> Self {
        self.deadline_field = Some(deadline_field.into());
        self
    }

    pub(crate) fn into_message(self) -> pb::Policy {
        pb::Policy {
            lease_ms: self.lease.map(ms),
            backoff: self.backoff.map(PolicyBackoff::into_message),
            max_deliveries: self.max_deliveries,
            dead_letter_stream: self.dead_letter_stream,
            ordering_key: self.ordering_key,
            max_in_flight: self.max_in_flight,
            max_in_flight_per_consumer: self.max_in_flight_per_consumer,
            jitter_percent: self.jitter_percent,
            circuit_breaker: self.circuit_breaker.map(CircuitBreaker::into_message),
            filter: self.filter.into_iter().map(FieldCondition::into_message).collect(),
            rate_limit: self.rate_limit.map(RateLimit::into_message),
            priority_field: self.priority_field,
            fairness_field: self.fairness_field,
            lookahead: self.lookahead,
            max_in_flight_per_tenant: self.max_in_flight_per_tenant,
            max_wait_ms: self.max_wait.map(ms),
            deadline_field: self.deadline_field,
        }
    }

    pub(crate) fn from_message(message: pb::Policy) -> Self {
        Self {
            lease: message.lease_ms.map(Duration::from_millis),
            backoff: message.backoff.map(PolicyBackoff::from_message),
            max_deliveries: message.max_deliveries,
            dead_letter_stream: message.dead_letter_stream,
            ordering_key: message.ordering_key,
            max_in_flight: message.max_in_flight,
            max_in_flight_per_consumer: message.max_in_flight_per_consumer,
            jitter_percent: message.jitter_percent,
            circuit_breaker: message.circuit_breaker.map(CircuitBreaker::from_message),
            filter: message.filter.into_iter().map(FieldCondition::from_message).collect(),
            rate_limit: message.rate_limit.map(RateLimit::from_message),
            priority_field: message.priority_field,
            fairness_field: message.fairness_field,
            lookahead: message.lookahead,
            max_in_flight_per_tenant: message.max_in_flight_per_tenant,
            max_wait: message.max_wait_ms.map(Duration::from_millis),
            deadline_field: message.deadline_field,
        }
    }
}

/// An exponential backoff. If both pauses are 0, a failed entry is delivered again at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PolicyBackoff {
    /// The pause after the first delivery. It doubles after each further one.
    pub min: Duration,
    /// The longest pause: at least the first one, and at most 30 days.
    pub max: Duration,
}

impl PolicyBackoff {
    /// Creates the settings. Those that have no parameter here are unset.
    pub fn new(min: Duration, max: Duration) -> Self {
        Self { min, max }
    }

    pub(crate) fn into_message(self) -> pb::Backoff {
        pb::Backoff { min_ms: ms(self.min), max_ms: ms(self.max) }
    }

    pub(crate) fn from_message(message: pb::Backoff) -> Self {
        Self { min: Duration::from_millis(message.min_ms), max: Duration::from_millis(message.max_ms) }
    }
}

/// Stops the deliveries of a group while they all fail. While it is open, the group delivers one entry after each
/// pause, and failed deliveries do not count against `max_deliveries`. The first acknowledgement closes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct CircuitBreaker {
    /// It opens after this many failed deliveries without an acknowledgement between them: at least 1.
    pub failures: u64,
    /// The time between deliveries while it is open: 1 ms to 30 days.
    pub pause: Duration,
}

impl CircuitBreaker {
    /// Creates the settings. Those that have no parameter here are unset.
    pub fn new(failures: u64, pause: Duration) -> Self {
        Self { failures, pause }
    }

    pub(crate) fn into_message(self) -> pb::CircuitBreaker {
        pb::CircuitBreaker { failures: self.failures, pause_ms: ms(self.pause) }
    }

    pub(crate) fn from_message(message: pb::CircuitBreaker) -> Self {
        Self { failures: message.failures, pause: Duration::from_millis(message.pause_ms) }
    }
}

/// Spreads deliveries evenly over time. Retries count, too.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RateLimit {
    /// Deliveries per period: 1 to 1,000,000,000.
    pub entries: u64,
    /// The period: 1 ms to 30 days.
    pub period: Duration,
    /// The limit applies to each value of this field, and the values take turns. It must not differ from
    /// `fairness_field`. `None`: the limit applies to the group.
    pub field: Option<Bytes>,
    /// After a time without deliveries, this many entries may be delivered at once: 1 to `entries`. `None`: those of 4
    /// % of the period or of 40 ms, whichever is longer, and one more.
    pub burst: Option<u64>,
}

impl RateLimit {
    /// Creates the settings. Those that have no parameter here are unset.
    pub fn new(entries: u64, period: Duration) -> Self {
        Self { entries, period, field: None, burst: None }
    }

    /// Sets [`field`](field@Self::field).
    pub fn field(mut self, field: impl Into<Bytes>) -> Self {
        self.field = Some(field.into());
        self
    }

    /// Sets [`burst`](field@Self::burst).
    pub fn burst(mut self, burst: u64) -> Self {
        self.burst = Some(burst);
        self
    }

    pub(crate) fn into_message(self) -> pb::RateLimit {
        pb::RateLimit { entries: self.entries, period_ms: ms(self.period), field: self.field, burst: self.burst }
    }

    pub(crate) fn from_message(message: pb::RateLimit) -> Self {
        Self {
            entries: message.entries,
            period: Duration::from_millis(message.period_ms),
            field: message.field,
            burst: message.burst,
        }
    }
}

/// The settings of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamSettings {
    /// How long an idempotency key is remembered, in seconds: 1 to 86,400; 100 by default (IDMP-DURATION). Counted from
    /// the millisecond part of the entry's id.
    pub idempotency_duration: Duration,
    /// How many idempotency keys are remembered per producer: 1 to 10,000; 10,000 by default (IDMP-MAXSIZE).
    pub idempotency_keys_max: u32,
    /// Which entries the server deletes by itself. Default: none.
    pub retention: Retention,
}

impl StreamSettings {
    pub(crate) fn from_message(message: pb::StreamConfig) -> Self {
        Self {
            idempotency_duration: from_seconds(message.idempotency_duration_s),
            idempotency_keys_max: message.idempotency_keys_max,
            retention: Retention::from_message(message.retention.unwrap_or_default()),
        }
    }
}

/// The position of a command in the replicated log. To read your own write on any node, let the read wait for
/// `log_index`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Receipt {
    /// The index of the log entry that contains the command.
    pub log_index: u64,
    /// The term of that log entry.
    pub term: u64,
    /// The Raft group of the log. Always 0 in this version.
    pub group_id: u32,
    /// The request key was used before: this call has changed nothing, and returns the first result. The first attempt
    /// may have been one that a channel, a library or a node made for the same call.
    pub repeated: bool,
}

impl Receipt {
    pub(crate) fn from_message(message: pb::Receipt) -> Self {
        Self {
            log_index: message.log_index,
            term: message.term,
            group_id: message.group_id,
            repeated: message.repeated,
        }
    }
}

/// The result of [`append`](crate::Client::append).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Appended {
    /// The id of the entry; with `duplicate`, of the entry that was appended first.
    pub id: EntryId,
    /// Number of entries that the trim deleted.
    pub trimmed: u64,
    /// The idempotency key or the request key was used before: nothing was appended. The first entry may have been
    /// deleted since.
    pub duplicate: bool,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl Appended {
    pub(crate) fn from_message(message: pb::AppendResponse) -> Self {
        Self {
            id: EntryId::from_message(message.id.unwrap_or_default()),
            trimmed: message.trimmed,
            duplicate: message.duplicate,
            receipt: Receipt::from_message(message.receipt.unwrap_or_default()),
        }
    }
}

impl Response for pb::AppendResponse {
    type Value = Appended;

    fn value(self) -> Appended {
        Appended::from_message(self)
    }
}

/// The result of [`range`](crate::Client::range).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RangePage {
    /// The entries, in the requested order.
    pub entries: Vec<Entry>,
    /// There may be more entries in the range. To continue, repeat the call with the last entry's id as exclusive
    /// `start` (in descending order: `end`).
    pub more: bool,
}

impl RangePage {
    pub(crate) fn from_message(message: pb::RangeResponse) -> Self {
        Self { entries: message.entries.into_iter().map(Entry::from_message).collect(), more: message.more }
    }
}

impl Response for pb::RangeResponse {
    type Value = RangePage;

    fn value(self) -> RangePage {
        RangePage::from_message(self)
    }
}

/// The entries of one stream.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamEntries {
    /// The stream's name.
    pub stream: String,
    /// The entries in ascending order; can be empty.
    pub entries: Vec<Entry>,
    /// Use this as `after` to continue: the last returned id, or the requested position as an id.
    pub next_after: EntryId,
    /// There may be more entries after `next_after`.
    pub more: bool,
    /// Set if a trim or the retention has deleted entries after the requested id: the greatest id among them. For
    /// deletions before the node's last start, it knows only an upper bound, and so can also set this if the requested
    /// entry was the last one deleted. `None` in a batch.
    pub trimmed_id: Option<EntryId>,
}

impl StreamEntries {
    pub(crate) fn from_message(message: pb::StreamEntries) -> Self {
        Self {
            stream: message.stream,
            entries: message.entries.into_iter().map(Entry::from_message).collect(),
            next_after: EntryId::from_message(message.next_after.unwrap_or_default()),
            more: message.more,
            trimmed_id: message.trimmed_id.map(EntryId::from_message),
        }
    }
}

/// The result of [`delete_entries`](crate::Client::delete_entries).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct EntriesDeleted {
    /// Number of deleted entries.
    pub deleted: u64,
    /// The result for each id, in the same order. With References ACKED, an id that a group refers to is reported as
    /// REFERENCED even if the stream never had such an entry, as in Redis.
    pub results: Vec<Removal>,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl EntriesDeleted {
    pub(crate) fn from_message(message: pb::DeleteEntriesResponse) -> Self {
        Self {
            deleted: message.deleted,
            results: message.results.into_iter().map(Removal::from_number).collect(),
            receipt: Receipt::from_message(message.receipt.unwrap_or_default()),
        }
    }
}

impl Response for pb::DeleteEntriesResponse {
    type Value = EntriesDeleted;

    fn value(self) -> EntriesDeleted {
        EntriesDeleted::from_message(self)
    }
}

/// The result of [`trim`](crate::Client::trim).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Trimmed {
    /// Number of deleted entries.
    pub trimmed: u64,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl Trimmed {
    pub(crate) fn from_message(message: pb::TrimResponse) -> Self {
        Self { trimmed: message.trimmed, receipt: Receipt::from_message(message.receipt.unwrap_or_default()) }
    }
}

impl Response for pb::TrimResponse {
    type Value = Trimmed;

    fn value(self) -> Trimmed {
        Trimmed::from_message(self)
    }
}

/// The result of [`get_stream`](crate::Client::get_stream).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamInfo {
    /// The stream's name.
    pub stream: String,
    /// Number of entries.
    pub length: u64,
    /// The last generated or set id. Deleting entries does not lower it.
    pub last_id: EntryId,
    /// The greatest id that was deleted by id (DeleteEntries, AckAndDelete); 0-0 if none. Trimming does not change it.
    pub max_deleted_id: EntryId,
    /// Number of entries ever appended.
    pub entries_added: u64,
    /// Number of consumer groups.
    pub groups: u64,
    /// The oldest entry. `None` if the stream is empty.
    pub first_entry: Option<Entry>,
    /// The newest entry. `None` if the stream is empty.
    pub last_entry: Option<Entry>,
    /// Size of all entries in bytes: their encoded fields, and 16 for each id.
    pub bytes: u64,
    /// The log index of the last command that changed the stream or one of its groups. A guard of a batch can require
    /// that it has not changed.
    pub last_change_index: u64,
    /// The stream's settings.
    pub config: StreamSettings,
    /// Statistics of idempotent appends.
    pub producers: ProducerInfo,
}

impl StreamInfo {
    pub(crate) fn from_message(message: pb::GetStreamResponse) -> Self {
        Self {
            stream: message.stream,
            length: message.length,
            last_id: EntryId::from_message(message.last_id.unwrap_or_default()),
            max_deleted_id: EntryId::from_message(message.max_deleted_id.unwrap_or_default()),
            entries_added: message.entries_added,
            groups: message.groups,
            first_entry: message.first_entry.map(Entry::from_message),
            last_entry: message.last_entry.map(Entry::from_message),
            bytes: message.bytes,
            last_change_index: message.last_change_index,
            config: StreamSettings::from_message(message.config.unwrap_or_default()),
            producers: ProducerInfo::from_message(message.producers.unwrap_or_default()),
        }
    }
}

impl Response for pb::GetStreamResponse {
    type Value = StreamInfo;

    fn value(self) -> StreamInfo {
        StreamInfo::from_message(self)
    }
}

/// Statistics of idempotent appends to a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ProducerInfo {
    /// Number of producers with at least one remembered key (pids-tracked).
    pub producers: u64,
    /// Number of remembered keys (iids-tracked). Expired keys are removed within about a second.
    pub keys: u64,
    /// Number of appends ever made with a key (iids-added).
    pub keys_added: u64,
    /// Number of appends ever rejected as duplicates (iids-duplicates).
    pub duplicates: u64,
}

impl ProducerInfo {
    pub(crate) fn from_message(message: pb::ProducerInfo) -> Self {
        Self {
            producers: message.producers,
            keys: message.keys,
            keys_added: message.keys_added,
            duplicates: message.duplicates,
        }
    }
}

/// A group with its consumers and pending entries.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupDetails {
    /// The group's name.
    pub group: String,
    /// The id of the last entry delivered as new. If earlier entries wait for their keys or turns, it is an id before
    /// all of those.
    pub last_delivered_id: EntryId,
    /// Number of entries that the group has read. `None`: unknown.
    pub entries_read: Option<u64>,
    /// Number of entries not yet delivered to the group. `None`: unknown.
    pub lag: Option<u64>,
    /// Number of all pending entries.
    pub pending_count: u64,
    /// Number of pending entries that were returned (Nack) and have no consumer.
    pub released_count: u64,
    /// The pending entries with the smallest ids.
    pub pending: Vec<PendingDetails>,
    /// The consumers in byte order of their names.
    pub consumers: Vec<ConsumerDetails>,
}

impl GroupDetails {
    pub(crate) fn from_message(message: pb::GroupDetails) -> Self {
        Self {
            group: message.group,
            last_delivered_id: EntryId::from_message(message.last_delivered_id.unwrap_or_default()),
            entries_read: message.entries_read,
            lag: message.lag,
            pending_count: message.pending_count,
            released_count: message.released_count,
            pending: message.pending.into_iter().map(PendingDetails::from_message).collect(),
            consumers: message.consumers.into_iter().map(ConsumerDetails::from_message).collect(),
        }
    }
}

/// A consumer with its pending entries.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumerDetails {
    /// The consumer's name.
    pub consumer: String,
    /// When the consumer last tried to read or claim, in milliseconds since the Unix epoch.
    pub seen_ms: u64,
    /// When an entry was last delivered to the consumer or claimed by it, in milliseconds since the Unix epoch. `None`:
    /// never.
    pub active_ms: Option<u64>,
    /// Number of all its pending entries.
    pub pending_count: u64,
    /// Its pending entries with the smallest ids.
    pub pending: Vec<PendingDetails>,
}

impl ConsumerDetails {
    pub(crate) fn from_message(message: pb::ConsumerDetails) -> Self {
        Self {
            consumer: message.consumer,
            seen_ms: message.seen_ms,
            active_ms: message.active_ms,
            pending_count: message.pending_count,
            pending: message.pending.into_iter().map(PendingDetails::from_message).collect(),
        }
    }
}

/// A pending entry, with absolute times.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PendingDetails {
    /// The entry's id. The entry itself may have been deleted.
    pub id: EntryId,
    /// The consumer that the entry was delivered to. `None`: the entry was returned (Nack).
    pub consumer: Option<String>,
    /// Time of the last delivery, in milliseconds since the Unix epoch; 0 if the entry was returned.
    pub delivered_ms: u64,
    /// Number of deliveries.
    pub delivery_count: u64,
}

impl PendingDetails {
    pub(crate) fn from_message(message: pb::PendingDetails) -> Self {
        Self {
            id: EntryId::from_message(message.id.unwrap_or_default()),
            consumer: message.consumer,
            delivered_ms: message.delivered_ms,
            delivery_count: message.delivery_count,
        }
    }
}

/// The result of [`configure_stream`](crate::Client::configure_stream).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamConfigured {
    /// All settings after the change.
    pub config: StreamSettings,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl StreamConfigured {
    pub(crate) fn from_message(message: pb::ConfigureStreamResponse) -> Self {
        Self {
            config: StreamSettings::from_message(message.config.unwrap_or_default()),
            receipt: Receipt::from_message(message.receipt.unwrap_or_default()),
        }
    }
}

impl Response for pb::ConfigureStreamResponse {
    type Value = StreamConfigured;

    fn value(self) -> StreamConfigured {
        StreamConfigured::from_message(self)
    }
}

/// The result of [`get_capacity`](crate::Client::get_capacity).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct CapacityInfo {
    /// The limits. Empty if the stream has none.
    pub capacity: Capacity,
    /// Number of entries.
    pub length: u64,
    /// Size of all entries in bytes.
    pub bytes: u64,
    /// See Capacity.max_unfinished. If a lag is unknown, it can include up to 99 finished entries.
    pub unfinished: u64,
    /// One of these numbers has reached its limit.
    pub full: bool,
    /// The stream has no group, and its retention of acknowledged entries deletes nothing until it has one.
    pub waits_for_group: bool,
}

impl CapacityInfo {
    pub(crate) fn from_message(message: pb::GetCapacityResponse) -> Self {
        Self {
            capacity: Capacity::from_message(message.capacity.unwrap_or_default()),
            length: message.length,
            bytes: message.bytes,
            unfinished: message.unfinished,
            full: message.full,
            waits_for_group: message.waits_for_group,
        }
    }
}

impl Response for pb::GetCapacityResponse {
    type Value = CapacityInfo;

    fn value(self) -> CapacityInfo {
        CapacityInfo::from_message(self)
    }
}

/// The result of [`get_compaction`](crate::Client::get_compaction).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CompactionInfo {
    /// `None`: the stream is not compacted.
    pub compaction: Option<Compaction>,
    /// Up to this id, no key has more entries than it keeps. 0-0 at first.
    pub cleaned_id: EntryId,
    /// The number of entries that compaction has deleted from the stream.
    pub deleted: u64,
    /// The group that must finish entries before compaction can get further. `None`: there is none.
    pub waits_for_group: Option<String>,
}

impl CompactionInfo {
    pub(crate) fn from_message(message: pb::GetCompactionResponse) -> Self {
        Self {
            compaction: message.compaction.map(Compaction::from_message),
            cleaned_id: EntryId::from_message(message.cleaned_id.unwrap_or_default()),
            deleted: message.deleted,
            waits_for_group: message.waits_for_group,
        }
    }
}

impl Response for pb::GetCompactionResponse {
    type Value = CompactionInfo;

    fn value(self) -> CompactionInfo {
        CompactionInfo::from_message(self)
    }
}

/// The result of [`record_idempotency`](crate::Client::record_idempotency).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct IdempotencyRecorded {
    /// False if the key was already recorded for this entry.
    pub added: bool,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl IdempotencyRecorded {
    pub(crate) fn from_message(message: pb::RecordIdempotencyResponse) -> Self {
        Self { added: message.added, receipt: Receipt::from_message(message.receipt.unwrap_or_default()) }
    }
}

impl Response for pb::RecordIdempotencyResponse {
    type Value = IdempotencyRecorded;

    fn value(self) -> IdempotencyRecorded {
        IdempotencyRecorded::from_message(self)
    }
}

/// A stream in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamSummary {
    /// The stream's name.
    pub stream: String,
    /// Number of entries.
    pub length: u64,
    /// The last generated or set id.
    pub last_id: EntryId,
    /// Number of consumer groups.
    pub groups: u64,
    /// Size of the entries in bytes, including offloaded ones.
    pub bytes: Option<u64>,
}

impl StreamSummary {
    pub(crate) fn from_message(message: pb::StreamSummary) -> Self {
        Self {
            stream: message.stream,
            length: message.length,
            last_id: EntryId::from_message(message.last_id.unwrap_or_default()),
            groups: message.groups,
            bytes: message.bytes,
        }
    }
}

/// The result of [`delete_all`](crate::Client::delete_all).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct AllDeleted {
    /// Number of deleted keys, including those that are not streams.
    pub streams: u64,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl AllDeleted {
    pub(crate) fn from_message(message: pb::DeleteAllResponse) -> Self {
        Self { streams: message.streams, receipt: Receipt::from_message(message.receipt.unwrap_or_default()) }
    }
}

impl Response for pb::DeleteAllResponse {
    type Value = AllDeleted;

    fn value(self) -> AllDeleted {
        AllDeleted::from_message(self)
    }
}

/// A group in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupInfo {
    /// The group's name.
    pub group: String,
    /// Number of consumers.
    pub consumers: u64,
    /// Number of pending entries.
    pub pending: u64,
    /// The id of the last entry delivered as new. If earlier entries wait for their keys or turns, it is an id before
    /// all of those.
    pub last_delivered_id: EntryId,
    /// Number of entries that the group has read. `None`: unknown.
    pub entries_read: Option<u64>,
    /// Number of entries not yet delivered to the group. `None`: unknown.
    pub lag: Option<u64>,
    /// Number of pending entries that were returned (Nack) and have no consumer.
    pub released: u64,
}

impl GroupInfo {
    pub(crate) fn from_message(message: pb::GroupInfo) -> Self {
        Self {
            group: message.group,
            consumers: message.consumers,
            pending: message.pending,
            last_delivered_id: EntryId::from_message(message.last_delivered_id.unwrap_or_default()),
            entries_read: message.entries_read,
            lag: message.lag,
            released: message.released,
        }
    }
}

/// The result of [`create_consumer`](crate::Client::create_consumer).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumerCreated {
    /// False if the consumer existed already.
    pub created: bool,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl ConsumerCreated {
    pub(crate) fn from_message(message: pb::CreateConsumerResponse) -> Self {
        Self { created: message.created, receipt: Receipt::from_message(message.receipt.unwrap_or_default()) }
    }
}

impl Response for pb::CreateConsumerResponse {
    type Value = ConsumerCreated;

    fn value(self) -> ConsumerCreated {
        ConsumerCreated::from_message(self)
    }
}

/// The result of [`delete_consumer`](crate::Client::delete_consumer).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumerDeleted {
    /// Number of pending entries that were discarded. 0 if the consumer did not exist.
    pub pending: u64,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl ConsumerDeleted {
    pub(crate) fn from_message(message: pb::DeleteConsumerResponse) -> Self {
        Self { pending: message.pending, receipt: Receipt::from_message(message.receipt.unwrap_or_default()) }
    }
}

impl Response for pb::DeleteConsumerResponse {
    type Value = ConsumerDeleted;

    fn value(self) -> ConsumerDeleted {
        ConsumerDeleted::from_message(self)
    }
}

/// The result of [`ack`](crate::Client::ack).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Acked {
    /// Number of acknowledged entries.
    pub acknowledged: u64,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl Acked {
    pub(crate) fn from_message(message: pb::AckResponse) -> Self {
        Self { acknowledged: message.acknowledged, receipt: Receipt::from_message(message.receipt.unwrap_or_default()) }
    }
}

impl Response for pb::AckResponse {
    type Value = Acked;

    fn value(self) -> Acked {
        Acked::from_message(self)
    }
}

/// The result of [`ack_and_delete`](crate::Client::ack_and_delete).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AckedAndDeleted {
    /// The result for each id, in the same order.
    pub results: Vec<Removal>,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl AckedAndDeleted {
    pub(crate) fn from_message(message: pb::AckAndDeleteResponse) -> Self {
        Self {
            results: message.results.into_iter().map(Removal::from_number).collect(),
            receipt: Receipt::from_message(message.receipt.unwrap_or_default()),
        }
    }
}

impl Response for pb::AckAndDeleteResponse {
    type Value = AckedAndDeleted;

    fn value(self) -> AckedAndDeleted {
        AckedAndDeleted::from_message(self)
    }
}

/// The result of [`nack`](crate::Client::nack).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Nacked {
    /// Number of returned entries. An entry that was already returned, or is named twice, is counted each time.
    pub released: u64,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl Nacked {
    pub(crate) fn from_message(message: pb::NackResponse) -> Self {
        Self { released: message.released, receipt: Receipt::from_message(message.receipt.unwrap_or_default()) }
    }
}

impl Response for pb::NackResponse {
    type Value = Nacked;

    fn value(self) -> Nacked {
        Nacked::from_message(self)
    }
}

/// The result of [`claim`](crate::Client::claim).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Claimed {
    /// The claimed entries, in the requested order; without fields with ids_only.
    pub entries: Vec<Entry>,
    /// The response reached its size limit. The ids after the last returned entry were not processed: repeat the call
    /// with them.
    pub more: bool,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl Claimed {
    pub(crate) fn from_message(message: pb::ClaimResponse) -> Self {
        Self {
            entries: message.entries.into_iter().map(Entry::from_message).collect(),
            more: message.more,
            receipt: Receipt::from_message(message.receipt.unwrap_or_default()),
        }
    }
}

impl Response for pb::ClaimResponse {
    type Value = Claimed;

    fn value(self) -> Claimed {
        Claimed::from_message(self)
    }
}

/// The result of [`auto_claim`](crate::Client::auto_claim).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AutoClaimed {
    /// Where to continue: use it as `start`. 0-0: the end of the pending entries was reached.
    pub cursor: EntryId,
    /// The claimed entries in ascending order; without fields with ids_only. Their size is limited: continue at the
    /// cursor.
    pub entries: Vec<Entry>,
    /// Ids of pending entries that had been deleted from the stream. They are no longer pending.
    pub deleted_ids: Vec<EntryId>,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl AutoClaimed {
    pub(crate) fn from_message(message: pb::AutoClaimResponse) -> Self {
        Self {
            cursor: EntryId::from_message(message.cursor.unwrap_or_default()),
            entries: message.entries.into_iter().map(Entry::from_message).collect(),
            deleted_ids: message.deleted_ids.into_iter().map(EntryId::from_message).collect(),
            receipt: Receipt::from_message(message.receipt.unwrap_or_default()),
        }
    }
}

impl Response for pb::AutoClaimResponse {
    type Value = AutoClaimed;

    fn value(self) -> AutoClaimed {
        AutoClaimed::from_message(self)
    }
}

/// A pending entry.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PendingEntry {
    /// The entry's id. The entry itself may have been deleted.
    pub id: EntryId,
    /// The consumer that the entry was delivered to. `None`: the entry was returned (Nack).
    pub consumer: Option<String>,
    /// Milliseconds since the last delivery. `None`: the entry was returned.
    pub idle_ms: Option<u64>,
    /// Number of deliveries.
    pub delivery_count: u64,
}

impl PendingEntry {
    pub(crate) fn from_message(message: pb::PendingEntry) -> Self {
        Self {
            id: EntryId::from_message(message.id.unwrap_or_default()),
            consumer: message.consumer,
            idle_ms: message.idle_ms,
            delivery_count: message.delivery_count,
        }
    }
}

/// The result of [`list_pending`](crate::Client::list_pending).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PendingPage {
    /// The pending entries, in ascending order.
    pub entries: Vec<PendingEntry>,
    /// There may be more entries in the range. To continue, repeat the call with `next_start` as inclusive `start`; if
    /// that is absent, with the last entry's id as exclusive `start`.
    pub more: bool,
    /// The first pending entry that was not examined: one call examines at most 100,000. `None`: continue after the
    /// last returned entry.
    pub next_start: Option<EntryId>,
}

impl PendingPage {
    pub(crate) fn from_message(message: pb::ListPendingResponse) -> Self {
        Self {
            entries: message.entries.into_iter().map(PendingEntry::from_message).collect(),
            more: message.more,
            next_start: message.next_start.map(EntryId::from_message),
        }
    }
}

impl Response for pb::ListPendingResponse {
    type Value = PendingPage;

    fn value(self) -> PendingPage {
        PendingPage::from_message(self)
    }
}

/// The result of [`get_policy`](crate::Client::get_policy). With a policy, each pending or waiting entry counts in
/// exactly one of `in_flight`, `ready`, `in_backoff`, `held` and `dead`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PolicyInfo {
    /// `None`: the group has no policy.
    pub policy: Option<Policy>,
    /// The group delivers nothing.
    pub paused: bool,
    /// Entries that consumers have.
    pub in_flight: u64,
    /// Entries that the next reader gets.
    pub ready: u64,
    /// Entries that wait for the end of their backoff.
    pub in_backoff: u64,
    /// Entries that wait for an earlier one with the same ordering key.
    pub held: u64,
    /// Entries that wait for their append to the dead-letter stream.
    pub dead: u64,
    /// Deliveries that have failed since the group got a policy, including expired leases.
    pub failed: u64,
    /// Leases that have expired since then.
    pub leases_expired: u64,
    /// Entries that were appended to the dead-letter stream since then.
    pub dead_lettered: u64,
    /// Dead letters that were returned to the group since then.
    pub redriven: u64,
    /// Entries that the filter has skipped since then.
    pub filtered: u64,
    /// Entries that the group has passed and will read later, because enough entries with their key or value wait. They
    /// are not pending, and count in the lag.
    pub deferred: u64,
    /// The circuit breaker is open.
    pub circuit_open: bool,
    /// The rate limit holds entries back: those of the group, or those of at least one value.
    pub rate_limited: bool,
    /// The `ready` and `held` entries that no consumer has received yet. They are not pending, and count in the lag.
    pub waiting: u64,
    /// Entries that have become dead letters because of their deadlines since the group got a policy.
    pub expired: u64,
}

impl PolicyInfo {
    pub(crate) fn from_message(message: pb::GetPolicyResponse) -> Self {
        Self {
            policy: message.policy.map(Policy::from_message),
            paused: message.paused,
            in_flight: message.in_flight,
            ready: message.ready,
            in_backoff: message.in_backoff,
            held: message.held,
            dead: message.dead,
            failed: message.failed,
            leases_expired: message.leases_expired,
            dead_lettered: message.dead_lettered,
            redriven: message.redriven,
            filtered: message.filtered,
            deferred: message.deferred,
            circuit_open: message.circuit_open,
            rate_limited: message.rate_limited,
            waiting: message.waiting,
            expired: message.expired,
        }
    }
}

impl Response for pb::GetPolicyResponse {
    type Value = PolicyInfo;

    fn value(self) -> PolicyInfo {
        PolicyInfo::from_message(self)
    }
}

/// The result of [`redrive`](crate::Client::redrive).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Redriven {
    /// Number of entries that were returned. Each is pending under its original id, with a delivery count of 0.
    pub redriven: u64,
    /// Number of the group's dead letters that stay: the entry is pending, the group has not passed its id, or its
    /// fields are neither in the dead letter nor in the stream.
    pub skipped: u64,
    /// The inclusive `start` with which to continue. `None` at the end of the range.
    pub next_start: Option<EntryId>,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl Redriven {
    pub(crate) fn from_message(message: pb::RedriveResponse) -> Self {
        Self {
            redriven: message.redriven,
            skipped: message.skipped,
            next_start: message.next_start.map(EntryId::from_message),
            receipt: Receipt::from_message(message.receipt.unwrap_or_default()),
        }
    }
}

impl Response for pb::RedriveResponse {
    type Value = Redriven;

    fn value(self) -> Redriven {
        Redriven::from_message(self)
    }
}

/// The result of [`schedule`](crate::Client::schedule).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scheduled {
    /// Identifies the entry until it is appended and gets its id. `ms` is the time at which it is due.
    pub ticket: EntryId,
    /// The idempotency key or the request key was used before: nothing was scheduled, and `ticket` is that of the first
    /// call.
    pub duplicate: bool,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl Scheduled {
    pub(crate) fn from_message(message: pb::ScheduleResponse) -> Self {
        Self {
            ticket: EntryId::from_message(message.ticket.unwrap_or_default()),
            duplicate: message.duplicate,
            receipt: Receipt::from_message(message.receipt.unwrap_or_default()),
        }
    }
}

impl Response for pb::ScheduleResponse {
    type Value = Scheduled;

    fn value(self) -> Scheduled {
        Scheduled::from_message(self)
    }
}

/// The result of [`list_scheduled`](crate::Client::list_scheduled).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduledPage {
    /// In the order of their tickets.
    pub entries: Vec<ScheduledEntry>,
    /// The inclusive `start` with which to continue. `None` at the end.
    pub next_start: Option<EntryId>,
    /// The number of all scheduled entries of the stream.
    pub total: u64,
}

impl ScheduledPage {
    pub(crate) fn from_message(message: pb::ListScheduledResponse) -> Self {
        Self {
            entries: message.entries.into_iter().map(ScheduledEntry::from_message).collect(),
            next_start: message.next_start.map(EntryId::from_message),
            total: message.total,
        }
    }
}

impl Response for pb::ListScheduledResponse {
    type Value = ScheduledPage;

    fn value(self) -> ScheduledPage {
        ScheduledPage::from_message(self)
    }
}

/// The result of [`cancel_scheduled`](crate::Client::cancel_scheduled).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduledCancelled {
    /// Number of deleted entries.
    pub cancelled: u64,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl ScheduledCancelled {
    pub(crate) fn from_message(message: pb::CancelScheduledResponse) -> Self {
        Self { cancelled: message.cancelled, receipt: Receipt::from_message(message.receipt.unwrap_or_default()) }
    }
}

impl Response for pb::CancelScheduledResponse {
    type Value = ScheduledCancelled;

    fn value(self) -> ScheduledCancelled {
        ScheduledCancelled::from_message(self)
    }
}

/// The result of [`run_scheduled`](crate::Client::run_scheduled).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduledAppended {
    /// The ids of the appended entries, in the order of the request.
    pub ids: Vec<EntryId>,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl ScheduledAppended {
    pub(crate) fn from_message(message: pb::RunScheduledResponse) -> Self {
        Self {
            ids: message.ids.into_iter().map(EntryId::from_message).collect(),
            receipt: Receipt::from_message(message.receipt.unwrap_or_default()),
        }
    }
}

impl Response for pb::RunScheduledResponse {
    type Value = ScheduledAppended;

    fn value(self) -> ScheduledAppended {
        ScheduledAppended::from_message(self)
    }
}

/// A setting of a stream or group that differs from the defaults.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SettingChange {
    /// The stream's name.
    pub stream: String,
    /// The field of Defaults: "retention", "capacity", "offload", "policy" or "key_field".
    pub setting: String,
    /// For a policy: the group's name.
    pub group: Option<String>,
    /// For a retention: about this many entries are beyond its limits now.
    pub entries_beyond: Option<u64>,
    /// The stream or group has had another setting of this kind.
    pub replaces: bool,
    /// Why the setting stays as it is. `None`: it changes.
    pub problem: Option<String>,
}

impl SettingChange {
    pub(crate) fn from_message(message: pb::SettingChange) -> Self {
        Self {
            stream: message.stream,
            setting: message.setting,
            group: message.group,
            entries_beyond: message.entries_beyond,
            replaces: message.replaces,
            problem: message.problem,
        }
    }
}

/// The state of an entry or a group, in words. The wording can change; programs should use `finding`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Explanation {
    /// The main finding.
    pub finding: Finding,
    /// English sentences, the most important one first. Names and reasons in them are quoted, with control characters
    /// escaped.
    pub sentences: Vec<String>,
    /// What to do, in one or two sentences.
    pub next_step: String,
    /// The consumer that has the entry or had it last, or the one that holds the group back.
    pub consumer: Option<String>,
    /// The entry to look at next: the one that this entry waits for, the one that holds the group back, or the id of
    /// the dead letter in the dead-letter stream.
    pub related_id: Option<EntryId>,
    /// The number of deliveries of the entry, if it is pending or a dead letter.
    pub delivery_count: Option<u64>,
}

impl Explanation {
    pub(crate) fn from_message(message: pb::ExplainResponse) -> Self {
        Self {
            finding: Finding::from_number(message.finding),
            sentences: message.sentences,
            next_step: message.next_step,
            consumer: message.consumer,
            related_id: message.related_id.map(EntryId::from_message),
            delivery_count: message.delivery_count,
        }
    }
}

impl Response for pb::ExplainResponse {
    type Value = Explanation;

    fn value(self) -> Explanation {
        Explanation::from_message(self)
    }
}

/// A group in a report. An age is the time since the `ms` of an entry's id.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct GroupReport {
    /// The stream's name.
    pub stream: String,
    /// The group's name.
    pub group: String,
    /// Its condition.
    pub health: GroupHealth,
    /// Entries that were not delivered yet. After deletions in the middle of the stream it can be up to 99 too high.
    pub lag: u64,
    /// Entries that were delivered and not acknowledged, including those that wait for a retry.
    pub pending: u64,
    /// The smallest pending id. `None`: there is none.
    pub oldest_pending_id: Option<EntryId>,
    /// Its age in milliseconds, or the time since its delivery if the age is unknown.
    pub oldest_pending_ms: Option<u64>,
    /// The age of the oldest entry that is pending or not delivered is at least this many milliseconds.
    pub waiting_ms: u64,
    /// Dead letters that were not redriven, but at most the length of the dead-letter stream.
    pub dead_letters: u64,
    /// The number of consumers.
    pub consumers: u64,
    /// Entries that were ever appended to the stream. Its growth is the rate of appends, and the growth of
    /// `entries_added - lag - pending - trimmed_unread` is the rate at which the group completes entries.
    pub entries_added: u64,
    /// Entries that were ever trimmed before a consumer of the group received them.
    pub trimmed_unread: u64,
    /// Milliseconds since the last of those was trimmed. `None`: there is none.
    pub trimmed_unread_ago_ms: Option<u64>,
    /// The stream is at its capacity, and refuses appends.
    pub stream_full: bool,
}

impl GroupReport {
    pub(crate) fn from_message(message: pb::GroupReport) -> Self {
        Self {
            stream: message.stream,
            group: message.group,
            health: GroupHealth::from_number(message.health),
            lag: message.lag,
            pending: message.pending,
            oldest_pending_id: message.oldest_pending_id.map(EntryId::from_message),
            oldest_pending_ms: message.oldest_pending_ms,
            waiting_ms: message.waiting_ms,
            dead_letters: message.dead_letters,
            consumers: message.consumers,
            entries_added: message.entries_added,
            trimmed_unread: message.trimmed_unread,
            trimmed_unread_ago_ms: message.trimmed_unread_ago_ms,
            stream_full: message.stream_full,
        }
    }
}

/// Sums over all streams and groups that match a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ReportTotals {
    /// The number of streams.
    pub streams: u64,
    /// The number of groups.
    pub groups: u64,
    /// The number of groups whose condition is not OK.
    pub unhealthy_groups: u64,
    /// Entries that were ever appended to these streams. It falls when a stream is deleted.
    pub entries_added: u64,
    /// The sum of `lag`.
    pub lag: u64,
    /// The sum of `pending`.
    pub pending: u64,
    /// The sum of `dead_letters`.
    pub dead_letters: u64,
}

impl ReportTotals {
    pub(crate) fn from_message(message: pb::ReportTotals) -> Self {
        Self {
            streams: message.streams,
            groups: message.groups,
            unhealthy_groups: message.unhealthy_groups,
            entries_added: message.entries_added,
            lag: message.lag,
            pending: message.pending,
            dead_letters: message.dead_letters,
        }
    }
}

/// The result of [`report`](crate::Client::report). The streams are examined one after another, so it is not one
/// moment's state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ReportPage {
    /// In the requested order. A page by name can be empty although more follow.
    pub groups: Vec<GroupReport>,
    /// `None` for a request by name.
    pub totals: Option<ReportTotals>,
    /// For a request by name: the cursor with which to continue. `None` at the end.
    pub next: Option<ReportCursor>,
    /// When the node examined the groups, in milliseconds since the Unix epoch. Compute rates with it.
    pub time_ms: u64,
    /// The 10 longest streams whose entries wait for a group, the longest first. Empty for a request by name.
    pub waiting_for_group: Vec<WaitingStream>,
}

impl ReportPage {
    pub(crate) fn from_message(message: pb::ReportResponse) -> Self {
        Self {
            groups: message.groups.into_iter().map(GroupReport::from_message).collect(),
            totals: message.totals.map(ReportTotals::from_message),
            next: message.next.map(ReportCursor::from_message),
            time_ms: message.time_ms,
            waiting_for_group: message.waiting_for_group.into_iter().map(WaitingStream::from_message).collect(),
        }
    }
}

impl Response for pb::ReportResponse {
    type Value = ReportPage;

    fn value(self) -> ReportPage {
        ReportPage::from_message(self)
    }
}

/// A stream that has no group, and whose retention of acknowledged entries deletes nothing until it has one.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct WaitingStream {
    /// The stream's name.
    pub stream: String,
    /// The number of its entries.
    pub length: u64,
}

impl WaitingStream {
    pub(crate) fn from_message(message: pb::WaitingStream) -> Self {
        Self { stream: message.stream, length: message.length }
    }
}

impl ConfigureStream {
    /// See StreamSettings. A change of the value discards all remembered keys of the stream.
    pub fn idempotency_duration(mut self, idempotency_duration: Duration) -> Self {
        self.0.idempotency_duration_s = Some(seconds(idempotency_duration));
        self
    }

    /// See StreamSettings. A change of the value discards all remembered keys of the stream.
    pub fn idempotency_keys_max(mut self, idempotency_keys_max: u32) -> Self {
        self.0.idempotency_keys_max = Some(idempotency_keys_max);
        self
    }

    /// Replaces the limits of the retention. If it names no `references`, the present ones stay. One without limits
    /// removes the retention.
    pub fn retention(mut self, retention: Retention) -> Self {
        self.0.retention = Some(Retention::into_message(retention));
        self
    }
}

/// Names a field of [`Policy`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum PolicyOption {
    /// [`Policy::lease`](field@Policy::lease).
    Lease,
    /// [`Policy::backoff`](field@Policy::backoff).
    Backoff,
    /// [`Policy::max_deliveries`](field@Policy::max_deliveries).
    MaxDeliveries,
    /// [`Policy::dead_letter_stream`](field@Policy::dead_letter_stream).
    DeadLetterStream,
    /// [`Policy::ordering_key`](field@Policy::ordering_key).
    OrderingKey,
    /// [`Policy::max_in_flight`](field@Policy::max_in_flight).
    MaxInFlight,
    /// [`Policy::max_in_flight_per_consumer`](field@Policy::max_in_flight_per_consumer).
    MaxInFlightPerConsumer,
    /// [`Policy::jitter_percent`](field@Policy::jitter_percent).
    Jitter,
    /// [`Policy::circuit_breaker`](field@Policy::circuit_breaker).
    CircuitBreaker,
    /// [`Policy::filter`](field@Policy::filter).
    Filter,
    /// [`Policy::rate_limit`](field@Policy::rate_limit).
    RateLimit,
    /// [`Policy::priority_field`](field@Policy::priority_field).
    PriorityField,
    /// [`Policy::fairness_field`](field@Policy::fairness_field).
    FairnessField,
    /// [`Policy::lookahead`](field@Policy::lookahead).
    Lookahead,
    /// [`Policy::max_in_flight_per_tenant`](field@Policy::max_in_flight_per_tenant).
    MaxInFlightPerTenant,
    /// [`Policy::max_wait`](field@Policy::max_wait).
    MaxWait,
    /// [`Policy::deadline_field`](field@Policy::deadline_field).
    DeadlineField,
}

impl PolicyOption {
    pub(crate) fn message(self) -> pb::PolicyOption {
        match self {
            Self::Lease => pb::PolicyOption::Lease,
            Self::Backoff => pb::PolicyOption::Backoff,
            Self::MaxDeliveries => pb::PolicyOption::MaxDeliveries,
            Self::DeadLetterStream => pb::PolicyOption::DeadLetterStream,
            Self::OrderingKey => pb::PolicyOption::OrderingKey,
            Self::MaxInFlight => pb::PolicyOption::MaxInFlight,
            Self::MaxInFlightPerConsumer => pb::PolicyOption::MaxInFlightPerConsumer,
            Self::Jitter => pb::PolicyOption::Jitter,
            Self::CircuitBreaker => pb::PolicyOption::CircuitBreaker,
            Self::Filter => pb::PolicyOption::Filter,
            Self::RateLimit => pb::PolicyOption::RateLimit,
            Self::PriorityField => pb::PolicyOption::PriorityField,
            Self::FairnessField => pb::PolicyOption::FairnessField,
            Self::Lookahead => pb::PolicyOption::Lookahead,
            Self::MaxInFlightPerTenant => pb::PolicyOption::MaxInFlightPerTenant,
            Self::MaxWait => pb::PolicyOption::MaxWait,
            Self::DeadlineField => pb::PolicyOption::DeadlineField,
        }
    }
}

impl Policy {
    /// The options that are set.
    pub fn options(&self) -> Vec<PolicyOption> {
        let mut options = Vec::new();
        if self.lease.is_some() {
            options.push(PolicyOption::Lease);
        }
        if self.backoff.is_some() {
            options.push(PolicyOption::Backoff);
        }
        if self.max_deliveries.is_some() {
            options.push(PolicyOption::MaxDeliveries);
        }
        if self.dead_letter_stream.is_some() {
            options.push(PolicyOption::DeadLetterStream);
        }
        if self.ordering_key.is_some() {
            options.push(PolicyOption::OrderingKey);
        }
        if self.max_in_flight.is_some() {
            options.push(PolicyOption::MaxInFlight);
        }
        if self.max_in_flight_per_consumer.is_some() {
            options.push(PolicyOption::MaxInFlightPerConsumer);
        }
        if self.jitter_percent.is_some() {
            options.push(PolicyOption::Jitter);
        }
        if self.circuit_breaker.is_some() {
            options.push(PolicyOption::CircuitBreaker);
        }
        if !self.filter.is_empty() {
            options.push(PolicyOption::Filter);
        }
        if self.rate_limit.is_some() {
            options.push(PolicyOption::RateLimit);
        }
        if self.priority_field.is_some() {
            options.push(PolicyOption::PriorityField);
        }
        if self.fairness_field.is_some() {
            options.push(PolicyOption::FairnessField);
        }
        if self.lookahead.is_some() {
            options.push(PolicyOption::Lookahead);
        }
        if self.max_in_flight_per_tenant.is_some() {
            options.push(PolicyOption::MaxInFlightPerTenant);
        }
        if self.max_wait.is_some() {
            options.push(PolicyOption::MaxWait);
        }
        if self.deadline_field.is_some() {
            options.push(PolicyOption::DeadlineField);
        }
        options
    }
}

/// The main finding of an explanation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum Finding {
    /// A value of a newer server that this version does not know.
    #[default]
    Unknown,
    /// The stream has no such entry, and the id is greater than its last one.
    NotAppended,
    /// The group has not reached the entry.
    NotDelivered,
    /// A consumer has the entry.
    InFlight,
    /// The entry has no consumer, and waits for a reader or a claim.
    Ready,
    /// The entry waits for the end of its backoff.
    InBackoff,
    /// The entry waits for another one with the same ordering key.
    Held,
    /// The entry has failed for good, but is not in a dead-letter stream yet.
    Dead,
    /// The entry is in the dead-letter stream.
    DeadLettered,
    /// The group has passed the entry, and it is not pending.
    Acknowledged,
    /// The entry was trimmed or deleted before the group reached it, or never existed.
    RemovedBeforeDelivery,
    /// The group has passed this id, and the stream has no such entry.
    Removed,
    /// The group is paused. For an entry: it would be delivered otherwise.
    Paused,
    /// The group has no lag, and no entry is stuck.
    UpToDate,
    /// The lag of the group shrinks.
    CatchingUp,
    /// The group reads, but its lag stays the same or grows.
    Behind,
    /// The group has a lag and does not read, or a consumer has kept an entry for long.
    Stuck,
    /// The group has passed the entry, because it does not match the filter.
    Filtered,
    /// The group has passed the entry and will read it later, because enough entries with its key or value wait.
    Deferred,
    /// The entry or the group waits for the rate limit.
    RateLimited,
    /// The entry or the group waits because the circuit breaker is open.
    CircuitOpen,
    /// The position of the group is after the end of the stream, so it skips new entries.
    Skipping,
    /// In the last hour, entries were trimmed before the group read them.
    TrimmedUnread,
    /// The entry or the group waits because tenants have as many entries in flight as the policy allows.
    TenantAtLimit,
    /// The stream is at its capacity, and refuses appends.
    StreamFull,
    /// The filter of the group matches none of the newest entries.
    FilterMatchesNothing,
    /// None of the newest entries has a field that the policy names, such as its ordering key.
    FieldMissing,
    /// The stream is far beyond its retention, because the group has not finished the oldest entries.
    HoldsRetention,
    /// Most of a compacted stream cannot be cleaned, because the group has not finished it.
    HoldsCompaction,
}

impl Finding {
    /// The name of the variant in snake case. It does not change between versions.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::NotAppended => "not_appended",
            Self::NotDelivered => "not_delivered",
            Self::InFlight => "in_flight",
            Self::Ready => "ready",
            Self::InBackoff => "in_backoff",
            Self::Held => "held",
            Self::Dead => "dead",
            Self::DeadLettered => "dead_lettered",
            Self::Acknowledged => "acknowledged",
            Self::RemovedBeforeDelivery => "removed_before_delivery",
            Self::Removed => "removed",
            Self::Paused => "paused",
            Self::UpToDate => "up_to_date",
            Self::CatchingUp => "catching_up",
            Self::Behind => "behind",
            Self::Stuck => "stuck",
            Self::Filtered => "filtered",
            Self::Deferred => "deferred",
            Self::RateLimited => "rate_limited",
            Self::CircuitOpen => "circuit_open",
            Self::Skipping => "skipping",
            Self::TrimmedUnread => "trimmed_unread",
            Self::TenantAtLimit => "tenant_at_limit",
            Self::StreamFull => "stream_full",
            Self::FilterMatchesNothing => "filter_matches_nothing",
            Self::FieldMissing => "field_missing",
            Self::HoldsRetention => "holds_retention",
            Self::HoldsCompaction => "holds_compaction",
        }
    }

    fn from_number(number: i32) -> Self {
        pb::Finding::try_from(number).unwrap_or_default().into()
    }
}

impl From<pb::Finding> for Finding {
    fn from(value: pb::Finding) -> Self {
        match value {
            pb::Finding::Unspecified => Self::Unknown,
            pb::Finding::NotAppended => Self::NotAppended,
            pb::Finding::NotDelivered => Self::NotDelivered,
            pb::Finding::InFlight => Self::InFlight,
            pb::Finding::Ready => Self::Ready,
            pb::Finding::InBackoff => Self::InBackoff,
            pb::Finding::Held => Self::Held,
            pb::Finding::Dead => Self::Dead,
            pb::Finding::DeadLettered => Self::DeadLettered,
            pb::Finding::Acknowledged => Self::Acknowledged,
            pb::Finding::RemovedBeforeDelivery => Self::RemovedBeforeDelivery,
            pb::Finding::Removed => Self::Removed,
            pb::Finding::Paused => Self::Paused,
            pb::Finding::UpToDate => Self::UpToDate,
            pb::Finding::CatchingUp => Self::CatchingUp,
            pb::Finding::Behind => Self::Behind,
            pb::Finding::Stuck => Self::Stuck,
            pb::Finding::Filtered => Self::Filtered,
            pb::Finding::Deferred => Self::Deferred,
            pb::Finding::RateLimited => Self::RateLimited,
            pb::Finding::CircuitOpen => Self::CircuitOpen,
            pb::Finding::Skipping => Self::Skipping,
            pb::Finding::TrimmedUnread => Self::TrimmedUnread,
            pb::Finding::TenantAtLimit => Self::TenantAtLimit,
            pb::Finding::StreamFull => Self::StreamFull,
            pb::Finding::FilterMatchesNothing => Self::FilterMatchesNothing,
            pb::Finding::FieldMissing => Self::FieldMissing,
            pb::Finding::HoldsRetention => Self::HoldsRetention,
            pb::Finding::HoldsCompaction => Self::HoldsCompaction,
        }
    }
}

/// The condition of a group. A later value is worse; a group has the worst one that applies, but a paused one is never
/// stuck.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum GroupHealth {
    /// A value of a newer server that this version does not know.
    #[default]
    Unknown,
    /// None of the others applies.
    Ok,
    /// The group has dead letters.
    DeadLetters,
    /// An entry that is not processed is older than 30 s, or unread entries were trimmed in the last hour.
    Behind,
    /// The group is paused.
    Paused,
    /// A consumer has kept an entry for 30 s, or entries have waited that long while no consumer received any.
    Stuck,
}

impl GroupHealth {
    /// The name of the variant in snake case. It does not change between versions.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Ok => "ok",
            Self::DeadLetters => "dead_letters",
            Self::Behind => "behind",
            Self::Paused => "paused",
            Self::Stuck => "stuck",
        }
    }

    fn from_number(number: i32) -> Self {
        pb::GroupHealth::try_from(number).unwrap_or_default().into()
    }
}

impl From<pb::GroupHealth> for GroupHealth {
    fn from(value: pb::GroupHealth) -> Self {
        match value {
            pb::GroupHealth::Unspecified => Self::Unknown,
            pb::GroupHealth::Ok => Self::Ok,
            pb::GroupHealth::DeadLetters => Self::DeadLetters,
            pb::GroupHealth::Behind => Self::Behind,
            pb::GroupHealth::Paused => Self::Paused,
            pb::GroupHealth::Stuck => Self::Stuck,
        }
    }
}
