// The rest of this file is generated from the .proto files by proto/generate.sh. Do not edit it.

import type { Condition, EntryId } from './types.js';

/**
 * What happens to the references of consumer groups when an entry is deleted from its stream. A group refers to an
 * entry that it has not delivered yet, and to one that is pending.
 */
export type References =
  /** References are kept: a pending entry stays pending although it is deleted (KEEPREF). */
  | 'keep'
  /** References are deleted: the entry is no longer pending in any group (DELREF). */
  | 'delete'
  /** Entries that a group refers to are not deleted (ACKED). */
  | 'acked';

/** A stream that has reached one of these limits refuses new entries with STREAM_FULL. Each is at least 1. */
export interface Capacity {
  /** Number of entries. It must be greater than that of the retention. Absent: no limit. */
  maxLength?: number;
  /**
   * Size of all entries in bytes; the last entry can exceed it. It must be greater than that of the retention. Absent:
   * no limit.
   */
  maxBytes?: number;
  /**
   * The lag and the pending entries of the group that has the most. A stream without groups has none. Absent: no limit.
   */
  maxUnfinished?: number;
}

/**
 * How the server retries, limits and orders the deliveries of a group. Each setting is optional; a number that is set
 * must be at least 1. Durations have the precision of a millisecond.
 */
export interface Policy {
  /**
   * A delivery fails if it is not acknowledged or extended within this time: at most 30 days. The consumers of the
   * libraries require it.
   */
  leaseMs?: number;
  /** The pause between a failed delivery and the next one. Absent: one second at first, and at most one minute. */
  backoff?: {
    /** The pause after the first delivery. It doubles after each further one. */
    minMs: number;
    /** The longest pause: at least the first one, and at most 30 days. */
    maxMs: number;
  };
  /** An entry becomes a dead letter when this many deliveries have failed. Requires `deadLetterStream`. */
  maxDeliveries?: number;
  /** The stream that receives the dead letters. It is created when it is needed, and must not be the group's stream. */
  deadLetterStream?: string;
  /**
   * The name of a field, 1 to 1,024 bytes. Entries with the same value in it are delivered in order, one at a time. It
   * can only be changed while no entries are pending, waiting or deferred.
   */
  orderingKey?: string;
  /** Maximum number of entries that the consumers of the group have together. */
  maxInFlight?: number;
  /** Maximum number of entries that one consumer has. */
  maxInFlightPerConsumer?: number;
  /**
   * Shortens each backoff by up to this many percent, 1 to 100, so that entries that failed together are not retried
   * together.
   */
  jitterPercent?: number;
  /** Stops the deliveries while they all fail. Absent: they continue. */
  circuitBreaker?: {
    /** It opens after this many failed deliveries without an acknowledgement between them: at least 1. */
    failures: number;
    /** The time between deliveries while it is open: 1 ms to 30 days. */
    pauseMs: number;
  };
  /**
   * The group receives only entries that meet all of these conditions, at most 16. The others count as acknowledged.
   */
  filter?: readonly Condition[];
  /** Limits the deliveries per period. Absent: no limit. */
  rateLimit?: {
    /** Deliveries per period: 1 to 1,000,000,000. */
    entries: number;
    /** The period: 1 ms to 30 days. */
    periodMs: number;
    /**
     * The limit applies to each value of this field, and the values take turns. It must not differ from
     * `fairnessField`. Absent: the limit applies to the group.
     */
    field?: string;
    /**
     * After a time without deliveries, this many entries may be delivered at once: 1 to `entries`. Absent: those of 4 %
     * of the period or of 40 ms, whichever is longer, and one more.
     */
    burst?: number;
  };
  /**
   * The name of a field, 1 to 1,024 bytes. Entries with a greater number in it are delivered first. An entry without a
   * number has the priority 0.
   */
  priorityField?: string;
  /**
   * The name of a field, 1 to 1,024 bytes. Its values take turns, so that the backlog of one does not delay the others.
   */
  fairnessField?: string;
  /**
   * How many entries of one ordering key, or with one value and priority, may wait for their delivery: 1 to 1,000.
   * Further ones are deferred: they stay in the stream until there is room. Absent: 1,000.
   */
  lookahead?: number;
  /**
   * Maximum number of entries of one tenant that the consumers have together. A tenant is a value of `fairnessField` or
   * of the field of `rateLimit`, one of which is required.
   */
  maxInFlightPerTenant?: number;
  /**
   * An entry that has had no delivery this long after the time in its id becomes a dead letter with the reason
   * "expired": at most 30 days. Requires `deadLetterStream`.
   */
  maxWaitMs?: number;
  /**
   * The name of a field, 1 to 1,024 bytes, with such a deadline in milliseconds since the Unix epoch. An entry without
   * a value, or with 0, has none. Requires `deadLetterStream`.
   */
  deadlineField?: string;
}

/**
 * The result of `getPolicy`. With a policy, each pending or waiting entry counts in exactly one of `inFlight`, `ready`,
 * `inBackoff`, `held` and `dead`.
 */
export interface PolicyInfo {
  /** Absent: the group has no policy. */
  policy?: Policy;
  /** The group delivers nothing. */
  paused: boolean;
  /** Entries that consumers have. */
  inFlight: number;
  /** Entries that the next reader gets. */
  ready: number;
  /** Entries that wait for the end of their backoff. */
  inBackoff: number;
  /** Entries that wait for an earlier one with the same ordering key. */
  held: number;
  /** Entries that wait for their append to the dead-letter stream. */
  dead: number;
  /** Deliveries that have failed since the group got a policy, including expired leases. */
  failed: number;
  /** Leases that have expired since then. */
  leasesExpired: number;
  /** Entries that were appended to the dead-letter stream since then. */
  deadLettered: number;
  /** Dead letters that were returned to the group since then. */
  redriven: number;
  /** Entries that the filter has skipped since then. */
  filtered: number;
  /**
   * Entries that the group has passed and will read later, because enough entries with their key or value wait. They
   * are not pending, and count in the lag.
   */
  deferred: number;
  /** The circuit breaker is open. */
  circuitOpen: boolean;
  /** The rate limit holds entries back: those of the group, or those of at least one value. */
  rateLimited: boolean;
  /** The `ready` and `held` entries that no consumer has received yet. They are not pending, and count in the lag. */
  waiting: number;
  /** Entries that have become dead letters because of their deadlines since the group got a policy. */
  expired: number;
}

/**
 * Automatic trimming. The server deletes the oldest entries within about a second until every limit that is set holds.
 * It retries for entries that are kept because a group refers to them: after one second at first, later every 30
 * seconds.
 */
export interface Retention {
  /** Maximum number of entries. Absent: no limit. */
  maxLength?: number;
  /** Delete entries with ids smaller than this. Absent: no such limit. */
  minId?: EntryId;
  /** Maximum age, at least 1 ms, by the millisecond part of the entry's id. Absent: no limit. */
  maxAgeMs?: number;
  /** Maximum size in bytes, as in StreamInfo.bytes. Absent: no limit. */
  maxBytes?: number;
  /**
   * What happens to the groups' references. By default, entries that a group still needs are spared, and a stream
   * without groups is trimmed to its limits. ACKED also keeps all entries until the stream has a group. KEEP and DELETE
   * delete unfinished entries too.
   */
  references?: References;
}

/** The settings of a stream. */
export interface StreamSettings {
  /**
   * How long an idempotency key is remembered, in seconds: 1 to 86,400; 100 by default (IDMP-DURATION). Counted from
   * the millisecond part of the entry's id.
   */
  idempotencyDurationS: number;
  /** How many idempotency keys are remembered per producer: 1 to 10,000; 10,000 by default (IDMP-MAXSIZE). */
  idempotencyKeysMax: number;
  /** Which entries the server deletes by itself. Default: none. */
  retention: Retention;
}

/** The settings for `configureStream`. At least one setting is required; absent settings are unchanged. */
export interface StreamChanges {
  /** See StreamSettings. A change of the value discards all remembered keys of the stream. */
  idempotencyDurationS?: number;
  /** See StreamSettings. A change of the value discards all remembered keys of the stream. */
  idempotencyKeysMax?: number;
  /**
   * Replaces the limits of the retention. If it names no `references`, the present ones stay. One without limits
   * removes the retention.
   */
  retention?: Retention;
}

/**
 * Describes the entries that mark their keys as deleted. Such an entry disappears after its lifetime, and with it the
 * key.
 */
export interface Tombstone {
  /** The name of a field other than the key field, 1 to 1,024 bytes. */
  field: string;
  /** The value that this field has in a tombstone, at most 1,024 bytes. */
  value: string;
  /**
   * How long a tombstone stays after the earlier entries of its key were deleted. A reader without a group must reach
   * the end of the stream within this time. Absent: one day.
   */
  lifetimeMs?: number;
}

/** Which entries a compacted stream keeps for each value of its key field. Entries without that field stay. */
export interface Compaction {
  /** How many of its last entries each key keeps, at most 10,000. Absent: 1. */
  keep?: number;
  /** Which entries mark their keys as deleted. This needs a `keep` of 1. Absent: every key stays. */
  tombstone?: Tombstone;
}

/** The result of `getCompaction`. */
export interface CompactionInfo {
  /** Absent: the stream is not compacted. */
  compaction?: Compaction;
  /** Up to this id, no key has more entries than it keeps. 0-0 at first. */
  cleanedId?: EntryId;
  /** The number of entries that compaction has deleted from the stream. */
  deleted: number;
  /** The group that must finish entries before compaction can get further. Absent: there is none. */
  waitsForGroup?: string;
}

/** How much of a stream stays on the nodes. An entry moves to the object store when it is beyond one of the limits. */
export interface OffloadLimits {
  /** By the time in an entry's id. Absent: no limit. */
  maxAgeMs?: number;
  /** The size of the newest entries in bytes. Absent: no limit. */
  maxBytes?: number;
}

/**
 * The settings for one pattern. A stream gets each setting from the longest matching pattern that has it. A setting
 * without any limit or option therefore makes an exception from a shorter pattern, and an absent one does not.
 */
export interface Defaults {
  /** Which entries the server deletes by itself. */
  retention?: Retention;
  /** When the stream refuses new entries. */
  capacity?: Capacity;
  /** Which entries move to the object store. A node without an archive refuses limits with INVALID_ARGUMENT. */
  offload?: OffloadLimits;
  /** For new groups. The first `*` in `deadLetterStream` stands for the name of the group's stream. */
  policy?: Policy;
  /** The field by which the stream indexes its entries, at most 1,024 bytes. Empty: none. */
  keyField?: string;
}
