//! All limits of the state machine, with their units and reasons.
//!
//! They are constants because all replicas must agree on them: with a configurable limit, one replica could refuse what
//! another applies. Limits that an operator can change are either [replicated](crate::ClusterLimits), or, like that of
//! 1 MiB for an entry, enforced by the node before it proposes a command.

/// Bytes of a stream, group or consumer name. Names are part of keys and of every command, so they must be small.
pub const NAME_BYTES_MAX: usize = 1024;
/// Bytes of the text form of a name, in which each byte can be escaped, and a prefix names the database.
const NAME_TEXT_BYTES_MAX: usize = 3 * NAME_BYTES_MAX + 16;
/// Bytes of a node's advertised address: a host name (253), a port and some reserve.
pub const ADDRESS_BYTES_MAX: usize = 512;
/// Bytes of a cluster id, which is part of every response header.
pub const CLUSTER_ID_BYTES_MAX: usize = 128;
/// Fields of an entry: limits the work of one append.
pub const FIELDS_MAX: usize = 16_384;
/// Bytes of names and values of an entry: 32 MiB. The node enforces its own, smaller limit.
pub const ENTRY_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Fields of a stored entry. A dead letter adds six about its origin, and must keep all fields of the largest entry.
pub const STORED_FIELDS_MAX: usize = FIELDS_MAX + 6;
/// Bytes of names and values of a stored entry. A dead letter adds three names, a reason, and less than 1 KiB of other text.
pub const STORED_ENTRY_BYTES_MAX: usize = ENTRY_BYTES_MAX + 3 * NAME_TEXT_BYTES_MAX + REASON_BYTES_MAX + 1024;
/// Bytes of an encoded command of any kind: 33 MiB, sufficient for the largest entry with its headers and names. A node
/// refuses a larger command before it is proposed, since a log entry must fit into one message between nodes.
pub const COMMAND_BYTES_MAX: usize = ENTRY_BYTES_MAX + 1024 * 1024;
/// Ids in one command: limits the time for which it blocks the log.
pub const IDS_MAX: usize = 10_000;
/// Entries per stream that one command delivers or claims, for the same reason.
pub const COUNT_MAX: u32 = 10_000;
/// Streams in one read.
pub const READ_STREAMS_MAX: usize = 1024;
/// Streams in one group read.
pub const GROUP_READ_STREAMS_MAX: usize = 64;
/// The maximum delivery count. Redis uses a signed 64-bit number and stops there.
pub const DELIVERY_COUNT_MAX: u64 = i64::MAX as u64;
/// The maximum number of entries ever appended, as in Redis.
pub const ENTRIES_ADDED_MAX: u64 = i64::MAX as u64;

/// Bytes of a producer id or idempotency key that a producer can send: 64 KiB.
pub const PRODUCER_BYTES_MAX: usize = 64 * 1024;
/// Bytes of a producer id or idempotency key in commands and in the state. There can be thousands, so longer ones are
/// shortened to this length.
pub const PRODUCER_STORED_BYTES_MAX: usize = 1024;
/// The maximum time for which idempotency keys are remembered, in seconds: one day, as in Redis.
pub const IDEMPOTENCY_DURATION_S_MAX: u32 = 86_400;
/// The default time for which idempotency keys are remembered, in seconds.
pub const IDEMPOTENCY_DURATION_S_DEFAULT: u32 = 100;
/// The maximum number of idempotency keys remembered per producer.
pub const IDEMPOTENCY_KEYS_MAX: u32 = 10_000;
/// The default number of idempotency keys remembered per producer. Redis has 100, with which a retry after 100 other appends is stored
/// twice.
pub const IDEMPOTENCY_KEYS_DEFAULT: u32 = IDEMPOTENCY_KEYS_MAX;
/// The time for which a stream remembers the keys of webhooks, in seconds: three days, for which some senders repeat a delivery.
pub const WEBHOOK_KEY_DURATION_S: u32 = 3 * 86_400;
/// The maximum number of those keys in one stream.
pub const WEBHOOK_KEYS_MAX: u32 = 1_000_000;
/// Idempotency keys in one row.
pub const IDEMPOTENCY_PAGE_KEYS: u64 = 128;
/// Operations in one batch, unless it is a [transaction](crate::BatchMode::Transaction), which only its size limits.
pub const BATCH_OPERATIONS_MAX: usize = 10_000;
/// Guards in one batch.
pub const BATCH_GUARDS_MAX: usize = 1_000;
/// Ids of all operations of a batch, for the same reason as [`IDS_MAX`].
pub const BATCH_IDS_MAX: u64 = 100_000;
/// The work of one command, or of one whole batch. Examining an entry, group, consumer or pending entry costs one work
/// unit. This limits the time for which a command blocks the log, whatever its arguments are.
pub const WORK_MAX: u64 = 100_000;
/// A request of a pipeline is large from this number of examined entries, groups and consumers on. Less than
/// [`COUNT_MAX`] and [`PLAN_BLOCKS_MAX`], so that every request that reaches one of those is large.
pub const PIPELINE_LARGE_WORK: u64 = 1_000;
/// A pipeline ends when it has flushed this many bytes of values or copied as many of streams: 16 MiB. A checkpoint can then free them.
pub const PIPELINE_UNCOUNTED_BYTES_MAX: u64 = 16 << 20;
/// From the rules of 0.4.0 on, a pipeline ends when its commands have examined this many elements of values. That takes some milliseconds.
pub const PIPELINE_ELEMENTS_MAX: u64 = 20_000;
/// Redis scans a collection in one step while none of its few items is longer than this.
pub const SHORT_ITEM_BYTES_MAX: usize = 64;
/// Group reads of different clients in one log entry. Each has its own limit on the size of its reply.
pub const SHARED_READS_MAX: usize = 32;
/// Streams in one enforcement of retention.
pub const RETENTION_STREAMS_MAX: usize = 1_000;
/// Entries that one enforcement of retention deletes from all its streams together: limits the time for which it blocks
/// the log. If it reaches this number, another one follows.
pub const RETENTION_ENTRIES_MAX: u64 = 100_000;
/// Timers that one command fires.
pub const TIMERS_MAX: usize = RETENTION_STREAMS_MAX;
/// Retention and idempotency keys are enforced at multiples of this time, in milliseconds. So a stream that is always beyond
/// its retention causes one log entry per interval, and shares it with the other streams.
pub const RETENTION_INTERVAL_MS: u64 = 1_000;
/// How often that interval is doubled for a stream from which retention cannot remove anything.
pub const RETENTION_DOUBLINGS_MAX: u8 = 5;
/// Entries that a trim skips because a group refers to them, before it stops until the next trim.
pub const TRIM_SCAN_MAX: u64 = 10_000;
/// From the rules of 0.5.0 on, a trim or a retention skips this many entries for each work unit of [`TRIM_SCAN_MAX`].
pub const SKIPS_PER_WORK: u64 = 10;
/// From the rules of 0.6.0 on, a retention with ACKED counts this many bytes that it reads as a skipped entry. So one run reads 6.4 MB.
pub const RETENTION_BYTES_PER_SKIP: u64 = 64;
/// Such a run costs this many times its work units, so that one command reads that much for at most two streams.
pub const RETENTION_WORK_FACTOR: u64 = 5;
/// Replaces [`RETENTION_INTERVAL_MS`] while a stream is nearly full, or its retention is behind.
pub const URGENT_RETENTION_INTERVAL_MS: u64 = 10;
/// A retention is behind with this many ranges of finished entries. The blocks of their deliveries are then still in the cache.
pub const URGENT_FINISHED_RANGES: usize = 256;
/// It is also behind with about this many bytes of finished entries. They then leave before a checkpoint has to store them.
pub const URGENT_FINISHED_BYTES: u64 = 2 << 20;
/// Bytes of deleted entries that a trim reads to count those that its groups have lost: 8 MiB. It estimates the others.
pub const COUNTED_LOSS_BYTES_MAX: u64 = 8 << 20;
/// The groups that an append may visit without an index.
pub const FEW_GROUPS: usize = 16;
/// Entries that the trim of an append skips. The limit is smaller, because such a trim runs with every entry.
pub const APPEND_SCAN_MAX: u64 = 1_000;
/// Expired idempotency keys that one append removes. More than one, so that removal keeps up with new keys.
pub const APPEND_EXPIRES_MAX: u64 = 1_000;

/// Leases, backoff, dead letters and scheduled entries fire at multiples of this time, in milliseconds, so that those with
/// close deadlines share a log entry.
pub const DELIVERY_INTERVAL_MS: u64 = 10;
/// Leases, ends of backoff, dead letters and scheduled entries that one firing of timers processes together.
pub const FIRED_ENTRIES_MAX: u64 = 5_000;
/// Bytes that one firing of timers appends, or one redrive copies, unless its first entry is larger: 4 MiB.
pub const COPIED_BYTES_MAX: u64 = 4 << 20;
/// Pause before the next append to a stream that has used its last id, in milliseconds.
pub const APPEND_RETRY_MS: u64 = 30_000;
/// The longest lease and the longest backoff, in milliseconds: 30 days.
pub const POLICY_MS_MAX: u64 = 30 * 86_400_000;
/// Entries of one group that are held back for their ordering keys, or wait for their turns. At this number the group reads no
/// new entries.
pub const HELD_ENTRIES_MAX: u64 = 100_000;
/// Such entries with one ordering key, or with one value and priority. Further ones are deferred.
pub const LOOKAHEAD_MAX: u64 = 1_000;
/// The same limit as [`HELD_ENTRIES_MAX`] for a group with tenants, each of which takes a few of these entries.
pub const WAITING_ENTRIES_MAX: u64 = 500_000;
/// The waiting entries that the partitions of a group share, and the partitions that its tenants share.
pub const SHARED_WAITING: u64 = 20_000;
/// The encoded ids in one page of deferred ids. That is room for about 400.
pub const DEFERRED_PAGE_BYTES: usize = 1_024;
/// After a group has got another field for tenants, this many entries of its backlog may wait, whatever their partitions are.
pub const RECLASSIFIED_ENTRIES_MAX: u64 = 400_000;
/// From this number of waiting entries on, each partition and each tenant gets only its least share.
pub const WAITING_ENTRIES_HIGH: u64 = 50_000;
/// The least share of a partition. With fewer entries, each read would scan the deferred entries of all partitions.
pub const PARTITION_ENTRIES_MIN: u64 = 8;
/// The least and the greatest share of a tenant, in ordering keys or priorities.
pub const TENANT_PARTITIONS: std::ops::RangeInclusive<u64> = 16..=10_000;
/// The cost of letting an entry wait, in work units.
pub const WAITING_WORK: u64 = 2;
/// When more values than this take turns, a new one need not wait for the whole round.
pub const LONG_ROUND_VALUES: usize = 100;
/// The newest values that get such an extra turn.
pub const NEW_VALUES_MAX: usize = 64;
/// Offloaded entries that one read passes over to find local ones.
pub const SKIPPED_OFFLOADED_MAX: usize = 20_000;
/// Name patterns with defaults. The creation of a stream or group compares all of them.
pub const DEFAULTS_MAX: u64 = 2_000;
/// Bytes of such a pattern.
pub const DEFAULTS_PATTERN_BYTES_MAX: u64 = 256;
/// Quotas of a cluster.
pub const QUOTAS_MAX: u64 = 1_000;
/// Bytes of the prefix of a quota.
pub const QUOTA_PREFIX_BYTES_MAX: usize = 256;
/// Existing keys that one command counts for a new quota.
pub const QUOTA_COUNTED_KEYS_MAX: usize = 2_000;
/// The approximate memory of a stream besides its entries, in bytes. Quotas count it, so logs depend on it.
pub const STREAM_MEMORY_BYTES: u64 = 960;
/// What quotas count for a group besides its name, in bytes. Logs depend on this and on the next sizes too.
pub const GROUP_MEMORY_BYTES: u64 = 640;
/// The same for a policy besides its texts, and for each value of its filter.
pub const POLICY_MEMORY_BYTES: u64 = 1_024;
pub const FILTER_VALUE_MEMORY_BYTES: u64 = 32;
/// The same for a consumer besides its name.
pub const CONSUMER_MEMORY_BYTES: u64 = 192;
/// The same for a pending or waiting entry. Both count alike, so that the delivery of a waiting entry needs no room.
pub const DELIVERY_MEMORY_BYTES: u64 = 160;
/// The same for a partition with deferred entries, and for a value that has used a rate limit.
pub const PARTITION_MEMORY_BYTES: u64 = 256;
/// The same for an idempotency key besides its bytes and those of its producer.
pub const IDEMPOTENCY_KEY_MEMORY_BYTES: u64 = 256;
/// What quotas count in the store for the id of a deferred entry, in bytes.
pub const DEFERRED_ID_BYTES: u64 = 4;
/// The same for an entry in the index of a key field.
pub const INDEXED_ENTRY_BYTES: u64 = 24;
/// The same for the record of an offloaded segment.
pub const SEGMENT_RECORD_BYTES: u64 = 128;
/// What a tick counts for the write rate of its user besides its fields and its name, in bytes.
pub const TICK_OVERHEAD_BYTES: u64 = 100;
/// Under the rules of 0.4.0: ordering keys or values of one group with deferred entries. Each check for available entries examines all of them.
pub const DEFERRED_PARTITIONS_MAX: usize = 100;
/// The cost of making an entry pending before its turn, in work units.
pub const LOOKAHEAD_WORK: u64 = 4;
/// Skipping an entry costs one work unit, and another one for each this many bytes.
pub const SCAN_BYTES_PER_WORK: u64 = 128;
/// Conditions of a filter.
pub const FILTER_CONDITIONS_MAX: u64 = 16;
/// Values of one condition.
pub const FILTER_VALUES_MAX: u64 = 1_000;
/// Bytes of all names and values of a filter: 16 KiB.
pub const FILTER_BYTES_MAX: u64 = 16 << 10;
/// Entries per period of a rate limit.
pub const RATE_ENTRIES_MAX: u64 = 1_000_000_000;
/// A delivery that a rate limit allows may be this many milliseconds late without lowering the rate.
pub const RATE_TOLERANCE_MS: u64 = 40;
/// Values whose use of a rate limit one group remembers. Beyond that it forgets the one whose next delivery is due first.
pub const RATE_VALUES_MAX: usize = 100_000;
/// Bytes of the scheduled entries that one command appends early: 16 MiB.
pub const RUN_SCHEDULED_BYTES_MAX: u64 = 16 << 20;
/// For this many milliseconds after a claim, its consumer can claim or read the entry again without using up a delivery.
pub const SAME_CLAIM_MS: u64 = 1_000;
/// The cost of holding an entry back, in work units (see [`WORK_MAX`]).
pub const HOLD_WORK: u64 = 20;
/// Bytes of the reason for a failed delivery. The APIs shorten a longer one.
pub const REASON_BYTES_MAX: usize = 1_024;
/// Bytes of that reason which are stored while a quota has no room.
pub const REASON_BYTES_AT_QUOTA: usize = 32;
/// Bytes of the redriven and of the trimmed entries of one group that are not acknowledged yet: 64 MiB. They stay in memory.
pub const REDRIVEN_BYTES_MAX: u64 = 64 << 20;
/// Bytes of the scheduled entries of one stream: 128 MiB. They stay in memory.
pub const SCHEDULED_BYTES_MAX: u64 = 128 << 20;
/// The bytes that each redriven or scheduled entry adds to those limits, in addition to its fields.
pub const KEPT_ENTRY_BYTES: u64 = 128;
/// How far in the future a scheduled entry can be due, in milliseconds: ten years.
pub const SCHEDULE_MS_MAX: u64 = 3_650 * 86_400_000;
/// The shortest interval of a recurring schedule, in milliseconds.
pub const SCHEDULE_INTERVAL_MS_MIN: u64 = 1_000;
/// Bytes of a cron expression, and of the name of its time zone.
pub const CRON_BYTES_MAX: usize = 256;
/// The times of cron expressions that the leader computes for one firing of timers.
pub const CRON_STEPS_MAX: u64 = 2_000;
/// Pause before the leader tries again to compute the times of a cron expression, in milliseconds.
pub const CRON_RETRY_MS: u64 = 1_000;
/// The shortest pause before a tick that waits for room is tried again, unless its stream changes; in milliseconds.
pub const TICK_RETRY_MS: u64 = 1_000;
/// After the clocks were set back, a recurring schedule waits at most this many milliseconds in order to repeat no tick. If they were
/// further ahead, it continues from the present.
pub const SET_BACK_WAIT_MS_MAX: u64 = 300_000;
/// Named schedules in one page. The node computes the next times of each.
pub const LISTED_SCHEDULES_MAX: u32 = 1_000;
/// A group whose entries can expire delivers nothing while this many wait for its dead-letter stream. They are in memory.
pub const WAITING_DEAD_LETTERS_MAX: u64 = 100_000;

/// The buffer of a key index has updates for up to 1/N of the stream's entries. With half as many, the sweep writes twice as much.
pub const KEY_BUFFER_SHARE: u64 = 32;
/// The updates that such a buffer may have however short its stream is.
pub const KEY_BUFFER_MIN: u64 = 256;
/// Bytes from which a page of a key index is full. Three pages fit into a block.
pub const KEY_PAGE_BYTES: usize = 4_000;
/// The pages and the updates that one step of a sweep merges.
pub const SWEPT_PAGES_MAX: usize = 256;
pub const SWEPT_UPDATES_MAX: usize = 20_000;
/// The cost of merging a page, in work units.
pub const SWEPT_PAGE_WORK: u64 = 100;
/// The entries of an existing stream that one step indexes, and their bytes: 4 MiB.
pub const INDEXED_ENTRIES_MAX: u64 = 10_000;
pub const INDEXED_BYTES_MAX: u64 = 4 << 20;
/// The cost of indexing an entry, in work units.
pub const INDEXING_WORK: u64 = 5;
/// The cost of an entry in the history of a key, in work units. Each may be in another block.
pub const HISTORY_WORK: u64 = 20;
/// Offloaded segments that one page of a history reads.
pub const HISTORY_SEGMENTS_MAX: usize = 4;
/// The entries that one step of an erasure deletes, and the bytes of their blocks: 8 MiB.
pub const ERASED_ENTRIES_MAX: u64 = 1_000;
pub const ERASED_BYTES_MAX: u64 = 8 << 20;

/// The entries that each key of a compacted stream can keep. The cleaner may have to count them for each entry that it deletes.
pub const KEPT_PER_KEY_MAX: u64 = 10_000;
/// How long a tombstone stays unless a client names a time, in milliseconds: one day.
pub const TOMBSTONE_MS_DEFAULT: u64 = 86_400_000;
/// The longest such time: ten years.
pub const TOMBSTONE_MS_MAX: u64 = 3_650 * 86_400_000;
/// Tombstones expire at this many moments within their time, so they stay up to an eighth longer.
pub const TOMBSTONE_EXPIRIES: u64 = 8;
/// Pause before the cleaner tries again to delete an expired tombstone that a group needs, in milliseconds.
pub const TOMBSTONE_RETRY_MS: u64 = 10_000;
/// The pause between two passes of the cleaner in milliseconds, and the entries of the stream that add another millisecond.
pub const CLEANER_PAUSE_MS: u64 = 1_000;
pub const CLEANER_ENTRIES_PER_MS: u64 = 10;
/// How often the first part of that pause is doubled while groups hold the cleaner up.
pub const CLEANER_DOUBLINGS_MAX: u8 = 5;
/// The pause ends early when the stream has grown by half, and by at least this many entries or bytes.
pub const CLEANER_GROWTH_ENTRIES_MIN: u64 = 10_000;
pub const CLEANER_GROWTH_BYTES_MIN: u64 = 4 << 20;
/// The work units of one step of the cleaner. Examining a record of the index costs one.
pub const CLEANER_STEP_WORK: u64 = 25_000;
/// The pages of the index that have about as many records, if the keys have few entries.
pub const SEARCHED_PAGES_MAX: usize = 160;
/// The cost of reading a block for the cleaner in work units, and the bytes that cost another one.
pub const CLEANED_BLOCK_WORK: u64 = 20;
pub const CLEANED_BYTES_PER_WORK: u64 = 128;
/// The cost of deleting an obsolete entry, and of looking its key up, in work units.
pub const CLEANED_ENTRY_WORK: u64 = 2;
pub const CLEANER_LOOKUP_WORK: u64 = 100;
/// The blocks whose obsolete ids the cleaner takes from its list at once.
pub const CLEANED_BLOCKS_MAX: usize = 128;
/// The cleaner sweeps the index itself when its buffer has updates for 1/N of the stream's entries, and at least this many.
pub const OVERDUE_BUFFER_SHARE: u64 = 8;
pub const OVERDUE_BUFFER_MIN: u64 = 50_000;

/// How far a request's sequence can be ahead of the session's floor: limits the outcomes recorded per session.
pub const SESSION_WINDOW: u64 = 4096;
/// Open sessions. Opening another one closes the least recently active.
pub const SESSIONS_MAX: usize = 100_000;
/// Milliseconds without a command after which a session expires: one hour, longer than any reasonable retry.
pub const SESSION_IDLE_MS_MAX: u64 = 3_600_000;
/// Expired sessions are closed at multiples of this time, in milliseconds, so that they share a log entry.
pub const SESSION_EXPIRY_INTERVAL_MS: u64 = 60_000;
/// Expired sessions that one firing of timers closes. If it reaches this number, another one follows.
pub const SESSION_EXPIRIES_MAX: u64 = 1_000;
/// Recorded outcomes of a session in one row.
pub const SESSION_PAGE_REPLIES: u64 = 128;
/// Milliseconds for which the outcome of a request with a key is kept at least: five minutes.
pub const REQUEST_KEY_MS: u64 = 300_000;
/// The default for the memory of all request keys and their outcomes, from which on new keys are refused: 256 MiB.
pub const REQUEST_KEYS_BYTES_MAX: u64 = 256 << 20;

/// Entries in one block. Also limited by the bits of the mask of deleted entries.
pub const BLOCK_ENTRIES: usize = 100;
/// Bytes of entries in one block, unless it has a single larger entry: the store is efficient with values of 12 KiB.
pub const BLOCK_BYTES: usize = 12 * 1024;
/// The newest bodies of a stream that a node probably has in memory: at most 24 MiB, unless entries are larger than a block.
pub const RECENT_BODIES: u64 = 2_048;
/// Pending entries in one row.
pub const PAGE_ENTRIES: usize = 128;
/// Blocks in one query plan: limits the time for which a query locks the state.
pub const PLAN_BLOCKS_MAX: usize = 1024;

/// Users of a cluster.
pub const USERS_MAX: usize = 10_000;
/// Passwords of a user.
pub const USER_PASSWORDS_MAX: usize = 100;
/// Bytes of the rules that say which commands a user may execute.
pub const USER_COMMANDS_BYTES_MAX: usize = 16 * 1024;
/// Patterns of the streams that a user may access, and patterns of its channels. Each access may compare all of them.
pub const USER_PATTERNS_MAX: usize = 1_000;

/// Bytes of a published message under the rules of 0.3.0: 8 MiB.
pub const MESSAGE_BYTES_MAX: usize = 8 << 20;
/// Channels and patterns in one report of the subscribers of a node.
pub const SUBSCRIBER_COUNTS_MAX: usize = 1_000;
/// Milliseconds after the last report of a node for which its subscribers are counted.
pub const SUBSCRIBER_LEASE_MS: u64 = 10_000;

/// The default maximum number of entries that an approximate trim deletes.
pub const TRIM_APPROX_LIMIT_DEFAULT: u64 = 10_000;
/// Pending entries that an XAUTOCLAIM examines per entry that it can claim.
pub const AUTOCLAIM_SCAN_FACTOR: usize = 10;

/// The maximum size of an encoded append besides the names and values of its entry: 5 bytes for the length of each of
/// them, the stream, the producer, its key, and 1 KiB for numbers.
const APPEND_OVERHEAD_BYTES_MAX: usize = 2 * STORED_FIELDS_MAX * 5 + NAME_BYTES_MAX + 2 * PRODUCER_BYTES_MAX + 1024;

const _: () = assert!(
    STORED_ENTRY_BYTES_MAX + APPEND_OVERHEAD_BYTES_MAX <= COMMAND_BYTES_MAX,
    "the largest entry fits into a command"
);
const _: () = assert!(PIPELINE_LARGE_WORK <= PLAN_BLOCKS_MAX as u64 && PIPELINE_LARGE_WORK <= COUNT_MAX as u64);
const _: () = assert!(BLOCK_ENTRIES <= u128::BITS as usize, "deleted entries of a block are bits of a u128");
const _: () = assert!(SESSION_WINDOW.is_multiple_of(SESSION_PAGE_REPLIES), "a window is a whole number of pages");

/// Databases that clients can select.
pub const DATABASES: u8 = 16;
/// Bytes of a string under the rules of 0.3.0: 8 MiB.
pub const STRING_BYTES_MAX: usize = 8 << 20;
/// The memory of all values other than streams, until an operator sets another limit: 1 GiB.
pub const VALUE_MEMORY_BYTES_DEFAULT: u64 = 1 << 30;
/// A transaction or a script that has begun below that limit may add this many bytes in spite of it, under the rules of 0.3.0: 256 MiB.
pub const VALUE_GROWTH_BYTES_MAX: u64 = 256 << 20;
/// Bytes of the result of one command on values under the rules of 0.3.0: 16 MiB.
pub const REPLY_BYTES_MAX: u64 = 16 << 20;
/// The bytes at which a Redis client's XREAD, XREADGROUP, XCLAIM or XINFO STREAM ends: 64 MiB. No log depends on it.
pub const ENTRY_REPLY_BYTES_MAX: usize = 64 << 20;
/// Bytes of an encoded outcome that a session records from the rules of 0.4.0 on: more than any outcome had before.
pub const RECORDED_BYTES_MAX: usize = 24 << 20;
/// The same for a request with scripts, whose outcome is also written to the log.
pub const SCRIPT_RECORDED_BYTES_MAX: usize = 10 << 20;
/// What each item of a result counts besides its bytes in the digest, and in the limit of a reply before the rules of 0.5.0.
pub const REPLY_ITEM_BYTES: u64 = 8;
/// What each string or number counts in the limit of a reply besides its bytes. It takes about this much memory as a part of the result,
/// and again as a part of the reply, just as its bytes do.
pub const REPLY_ELEMENT_BYTES: u64 = 64;
/// What an entry of a stream or a pending entry counts in that limit besides its fields or names.
pub const REPLY_ENTRY_BYTES: u64 = 4 * REPLY_ELEMENT_BYTES;
/// Items of a page of a collection. A lookup examines a page item by item, and a change copies it.
pub const PAGE_ITEMS_MAX: usize = 64;
/// Bytes of such a page, unless it has only one item.
pub const PAGE_BYTES_MAX: usize = 2_048;
/// A hash, set or sorted set with more items has an index by their hashes. Smaller ones keep the order of insertion, as in Redis.
pub const LINEAR_ITEMS_MAX: usize = 128;
/// A set of at most this many integers is returned in ascending order, as in Redis.
pub const INTEGER_SET_MEMBERS_MAX: usize = 512;
/// Bits of the hash that a cursor contains. A cursor then has at most 14 digits, so Lua can convert it to a number and back.
pub const CURSOR_BITS: u32 = 44;
/// Expired values are deleted at multiples of this time, in milliseconds. Commands do not see them meanwhile.
pub const EXPIRY_INTERVAL_MS: u64 = 100;
/// Values that one firing of timers deletes.
pub const EXPIRIES_MAX: u64 = 1_000;
/// Entries and pending entries of a stream that COPY accepts: limits the time for which it blocks the log.
pub const COPIED_ENTRIES_MAX: u64 = 100_000;
/// Bytes of the entries of such a stream: 16 MiB.
pub const COPIED_STREAM_BYTES_MAX: u64 = 16 << 20;
/// The latest expiry of a field of a hash, in milliseconds since the Unix epoch. It is that of Redis.
pub const FIELD_EXPIRY_MS_MAX: u64 = (1 << 46) - 1;

/// The temporary key of an [`Import`](crate::Import) expires this many milliseconds after its last step: 10 minutes.
pub const IMPORT_EXPIRY_MS: u64 = 600_000;
/// The names of the keys of unfinished imports begin with this.
pub const TEMPORARY_PREFIX: &str = "millstream-recover:";
