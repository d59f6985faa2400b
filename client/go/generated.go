package millstream

import "time"

// The rest of this file is generated from the .proto files by proto/generate.sh. Do not edit it.

// What happens to the references of consumer groups when an entry is deleted from its stream. A group refers to an
// entry that it has not delivered yet, and to one that is pending.
type References int32

const (
	// References are kept: a pending entry stays pending although it is deleted (KEEPREF).
	ReferencesKeep References = 1

	// References are deleted: the entry is no longer pending in any group (DELREF).
	ReferencesDelete References = 2

	// Entries that a group refers to are not deleted (ACKED).
	ReferencesAcked References = 3
)

// How the server retries, limits and orders the deliveries of a group. Each setting is optional; a number that is set
// must be at least 1. Durations have the precision of a millisecond.
type Policy struct {
	// A delivery fails if it is not acknowledged or extended within this time: at most 30 days. The consumers of the
	// libraries require it.
	Lease time.Duration `pb:"lease_ms"`

	// The pause between a failed delivery and the next one. Nil: one second at first, and at most one minute.
	Backoff *Backoff `pb:"backoff"`

	// An entry becomes a dead letter when this many deliveries have failed. Requires DeadLetterStream.
	MaxDeliveries int64 `pb:"max_deliveries"`

	// The stream that receives the dead letters. It is created when it is needed, and must not be the group's stream.
	DeadLetterStream string `pb:"dead_letter_stream"`

	// The name of a field, 1 to 1,024 bytes. Entries with the same value in it are delivered in order, one at a time. It
	// can only be changed while no entries are pending, waiting or deferred.
	OrderingKey string `pb:"ordering_key"`

	// Maximum number of entries that the consumers of the group have together.
	MaxInFlight int64 `pb:"max_in_flight"`

	// Maximum number of entries that one consumer has.
	MaxInFlightPerConsumer int64 `pb:"max_in_flight_per_consumer"`

	// Shortens each backoff by up to this many percent, 1 to 100, so that entries that failed together are not retried
	// together.
	JitterPercent int64 `pb:"jitter_percent"`

	// Stops the deliveries while they all fail. Nil: they continue.
	CircuitBreaker *CircuitBreaker `pb:"circuit_breaker"`

	// The group receives only entries that meet all of these conditions, at most 16. The others count as acknowledged.
	Filter []Condition `pb:"filter"`

	// Limits the deliveries per period. Nil: no limit.
	RateLimit *RateLimit `pb:"rate_limit"`

	// The name of a field, 1 to 1,024 bytes. Entries with a greater number in it are delivered first. An entry without a
	// number has the priority 0.
	PriorityField string `pb:"priority_field"`

	// The name of a field, 1 to 1,024 bytes. Its values take turns, so that the backlog of one does not delay the others.
	FairnessField string `pb:"fairness_field"`

	// How many entries of one ordering key, or with one value and priority, may wait for their delivery: 1 to 1,000.
	// Further ones are deferred: they stay in the stream until there is room. Zero: 1,000.
	Lookahead int64 `pb:"lookahead"`

	// Maximum number of entries of one tenant that the consumers have together. A tenant is a value of FairnessField or of
	// the field of RateLimit, one of which is required.
	MaxInFlightPerTenant int64 `pb:"max_in_flight_per_tenant"`

	// An entry that has had no delivery this long after the time in its id becomes a dead letter with the reason
	// "expired": at most 30 days. Requires DeadLetterStream.
	MaxWait time.Duration `pb:"max_wait_ms"`

	// The name of a field, 1 to 1,024 bytes, with such a deadline in milliseconds since the Unix epoch. An entry without a
	// value, or with 0, has none. Requires DeadLetterStream.
	DeadlineField string `pb:"deadline_field"`
}

// An exponential backoff. If both pauses are 0, a failed entry is delivered again at once.
type Backoff struct {
	// The pause after the first delivery. It doubles after each further one.
	Min time.Duration `pb:"min_ms"`

	// The longest pause: at least the first one, and at most 30 days.
	Max time.Duration `pb:"max_ms"`
}

// Stops the deliveries of a group while they all fail. While it is open, the group delivers one entry after each pause,
// and failed deliveries do not count against MaxDeliveries. The first acknowledgement closes it.
type CircuitBreaker struct {
	// It opens after this many failed deliveries without an acknowledgement between them: at least 1.
	Failures int64 `pb:"failures"`

	// The time between deliveries while it is open: 1 ms to 30 days.
	Pause time.Duration `pb:"pause_ms"`
}

// Spreads deliveries evenly over time. Retries count, too.
type RateLimit struct {
	// Deliveries per period: 1 to 1,000,000,000.
	Entries int64 `pb:"entries"`

	// The period: 1 ms to 30 days.
	Period time.Duration `pb:"period_ms"`

	// The limit applies to each value of this field, and the values take turns. It must not differ from FairnessField.
	// Zero: the limit applies to the group.
	Field string `pb:"field"`

	// After a time without deliveries, this many entries may be delivered at once: 1 to Entries. Zero: those of 4 % of the
	// period or of 40 ms, whichever is longer, and one more.
	Burst int64 `pb:"burst"`
}

// The result of GetPolicy. With a policy, each pending or waiting entry counts in exactly one of InFlight, Ready,
// InBackoff, Held and Dead.
type PolicyInfo struct {
	// Nil: the group has no policy.
	Policy *Policy `pb:"policy"`

	// The group delivers nothing.
	Paused bool `pb:"paused"`

	// Entries that consumers have.
	InFlight int64 `pb:"in_flight"`

	// Entries that the next reader gets.
	Ready int64 `pb:"ready"`

	// Entries that wait for the end of their backoff.
	InBackoff int64 `pb:"in_backoff"`

	// Entries that wait for an earlier one with the same ordering key.
	Held int64 `pb:"held"`

	// Entries that wait for their append to the dead-letter stream.
	Dead int64 `pb:"dead"`

	// Deliveries that have failed since the group got a policy, including expired leases.
	Failed int64 `pb:"failed"`

	// Leases that have expired since then.
	LeasesExpired int64 `pb:"leases_expired"`

	// Entries that were appended to the dead-letter stream since then.
	DeadLettered int64 `pb:"dead_lettered"`

	// Dead letters that were returned to the group since then.
	Redriven int64 `pb:"redriven"`

	// Entries that the filter has skipped since then.
	Filtered int64 `pb:"filtered"`

	// Entries that the group has passed and will read later, because enough entries with their key or value wait. They are
	// not pending, and count in the lag.
	Deferred int64 `pb:"deferred"`

	// The circuit breaker is open.
	CircuitOpen bool `pb:"circuit_open"`

	// The rate limit holds entries back: those of the group, or those of at least one value.
	RateLimited bool `pb:"rate_limited"`

	// The Ready and Held entries that no consumer has received yet. They are not pending, and count in the lag.
	Waiting int64 `pb:"waiting"`

	// Entries that have become dead letters because of their deadlines since the group got a policy.
	Expired int64 `pb:"expired"`
}

// Automatic trimming. The server deletes the oldest entries within about a second until every limit that is set holds.
// It retries for entries that are kept because a group refers to them: after one second at first, later every 30
// seconds.
type Retention struct {
	// Maximum number of entries. Nil: no limit.
	MaxLength *int64 `pb:"max_length"`

	// Delete entries with ids smaller than this. Zero: no such limit.
	MinID ID `pb:"min_id"`

	// Maximum age, at least 1 ms, by the millisecond part of the entry's id. Zero: no limit.
	MaxAge time.Duration `pb:"max_age_ms"`

	// Maximum size in bytes, as in StreamInfo.Bytes. Nil: no limit.
	MaxBytes *int64 `pb:"max_bytes"`

	// What happens to the groups' references. By default, entries that a group still needs are spared, and a stream
	// without groups is trimmed to its limits. ACKED also keeps all entries until the stream has a group. KEEP and DELETE
	// delete unfinished entries too.
	References References `pb:"references"`
}

// The settings of a stream.
type StreamSettings struct {
	// How long an idempotency key is remembered, in seconds: 1 to 86,400; 100 by default (IDMP-DURATION). Counted from the
	// millisecond part of the entry's id.
	IdempotencyDuration time.Duration `pb:"idempotency_duration_s"`

	// How many idempotency keys are remembered per producer: 1 to 10,000; 10,000 by default (IDMP-MAXSIZE).
	IdempotencyKeysMax int64 `pb:"idempotency_keys_max"`

	// Which entries the server deletes by itself. Default: none.
	Retention Retention `pb:"retention"`
}

// The settings for ConfigureStream. At least one setting is required; absent settings are unchanged.
type StreamChanges struct {
	// See StreamSettings. A change of the value discards all remembered keys of the stream.
	IdempotencyDuration time.Duration `pb:"idempotency_duration_s"`

	// See StreamSettings. A change of the value discards all remembered keys of the stream.
	IdempotencyKeysMax int64 `pb:"idempotency_keys_max"`

	// Replaces the limits of the retention. If it names no References, the present ones stay. One without limits removes
	// the retention.
	Retention *Retention `pb:"retention"`
}

// A stream that has reached one of these limits refuses new entries with STREAM_FULL. Each is at least 1.
type Capacity struct {
	// Number of entries. It must be greater than that of the retention. Zero: no limit.
	MaxLength int64 `pb:"max_length"`

	// Size of all entries in bytes; the last entry can exceed it. It must be greater than that of the retention. Zero: no
	// limit.
	MaxBytes int64 `pb:"max_bytes"`

	// The lag and the pending entries of the group that has the most. A stream without groups has none. Zero: no limit.
	MaxUnfinished int64 `pb:"max_unfinished"`
}

// The result of GetCapacity.
type CapacityInfo struct {
	// The limits. Empty if the stream has none.
	Capacity *Capacity `pb:"capacity"`

	// Number of entries.
	Length int64 `pb:"length"`

	// Size of all entries in bytes.
	Bytes int64 `pb:"bytes"`

	// See Capacity.max_unfinished. If a lag is unknown, it can include up to 99 finished entries.
	Unfinished int64 `pb:"unfinished"`

	// One of these numbers has reached its limit.
	Full bool `pb:"full"`

	// The stream has no group, and its retention of acknowledged entries deletes nothing until it has one.
	WaitsForGroup bool `pb:"waits_for_group"`
}

// Describes the entries that mark their keys as deleted. Such an entry disappears after its lifetime, and with it the
// key.
type Tombstone struct {
	// The name of a field other than the key field, 1 to 1,024 bytes.
	Field string `pb:"field"`

	// The value that this field has in a tombstone, at most 1,024 bytes.
	Value string `pb:"value"`

	// How long a tombstone stays after the earlier entries of its key were deleted. A reader without a group must reach
	// the end of the stream within this time. Zero: one day.
	Lifetime time.Duration `pb:"lifetime_ms"`
}

// Which entries a compacted stream keeps for each value of its key field. Entries without that field stay.
type Compaction struct {
	// How many of its last entries each key keeps, at most 10,000. Zero: 1.
	Keep int64 `pb:"keep"`

	// Which entries mark their keys as deleted. This needs a Keep of 1. Nil: every key stays.
	Tombstone *Tombstone `pb:"tombstone"`
}

// The result of GetCompaction.
type CompactionInfo struct {
	// Nil: the stream is not compacted.
	Compaction *Compaction `pb:"compaction"`

	// Up to this id, no key has more entries than it keeps. 0-0 at first.
	CleanedID ID `pb:"cleaned_id"`

	// The number of entries that compaction has deleted from the stream.
	Deleted int64 `pb:"deleted"`

	// The group that must finish entries before compaction can get further. Zero: there is none.
	WaitsForGroup string `pb:"waits_for_group"`
}

// How much of a stream stays on the nodes. An entry moves to the object store when it is beyond one of the limits.
type OffloadLimits struct {
	// By the time in an entry's id. Nil: no limit.
	MaxAge *time.Duration `pb:"max_age_ms"`

	// The size of the newest entries in bytes. Nil: no limit.
	MaxBytes *int64 `pb:"max_bytes"`
}

// The settings for one pattern. A stream gets each setting from the longest matching pattern that has it. A setting
// without any limit or option therefore makes an exception from a shorter pattern, and an absent one does not.
type Defaults struct {
	// Which entries the server deletes by itself.
	Retention *Retention `pb:"retention"`

	// When the stream refuses new entries.
	Capacity *Capacity `pb:"capacity"`

	// Which entries move to the object store. A node without an archive refuses limits with INVALID_ARGUMENT.
	Offload *OffloadLimits `pb:"offload"`

	// For new groups. The first * in DeadLetterStream stands for the name of the group's stream.
	Policy *Policy `pb:"policy"`

	// The field by which the stream indexes its entries, at most 1,024 bytes. Empty: none.
	KeyField string `pb:"key_field"`
}
