// The arguments and results of calls. Durations are whole milliseconds, or seconds if the name ends in `S`.

import type { Capacity, Defaults, Policy } from './generated.js';

export type * from './generated.js';

/** The id of an entry as `ms-seq`, such as '1767225600000-0'. Each part has 64 bits. '0-0' precedes all entries. */
export type EntryId = string;
/** A string is stored as UTF-8, and a finite number as its text. */
export type Value = string | number | bigint | Uint8Array;
/** At least one field: an object, or pairs of name and value, as in a Map. Pairs can repeat a name. */
export type Fields = Readonly<Record<string, Value>> | Iterable<readonly [string | Uint8Array, Value]>;

export interface CallOptions {
  /** Ends the call with an AbortError. */
  signal?: AbortSignal;
}

export interface WriteOptions extends CallOptions {
  /**
   * A request key of 1 to 1,024 bytes. For at least 5 minutes, the same request of this user with this key returns the first result.
   * Another request with the key fails with an AlreadyExistsError. `appendOnce` tells whether a request was a repetition.
   */
  key?: string;
}

export interface AppendOptions extends WriteOptions {
  /** Trims the stream to this number of entries after the append, also if a group has not read the others. */
  maxLength?: number;
  /** Fails with a ConflictError unless this is the last id of the stream. '0-0': the stream has never had an entry. */
  ifLastId?: EntryId;
  /** The same condition on the entries with this entry's value in the stream's key field; see `setKeyField`. */
  ifKeyLastId?: EntryId;
  /** Appends only if the stream does not remember this key of this producer. Otherwise the result is the id of the first entry. */
  idempotency?: IdempotencyKey;
}

/** Unlike a request key, it belongs to one stream, lasts for its `IdempotencyWindow`, and does not compare the fields. */
export interface IdempotencyKey {
  /** A name that stays the same after a restart. */
  producer: string;
  key: string;
}

/** How long a stream remembers idempotency keys. A key is forgotten at the first of the two limits. */
export interface IdempotencyWindow {
  /** From 1 s to 24 hours, rounded up to seconds. A new stream has 100 s. */
  durationMs: number;
  /** For each producer: 1 to 10,000. A new stream has 10,000. */
  maxKeys: number;
}

export interface AppendResult {
  id: EntryId;
  /** The key was used before, so nothing was appended. The entry with `id` may have been deleted since. */
  duplicate: boolean;
}

export interface ListOptions extends CallOptions {
  /** The smallest id, inclusive. Default: from the first. */
  start?: EntryId;
  /** The maximum number of results, at least 1. Default: all. */
  count?: number;
}

export interface RangeOptions extends ListOptions {
  /** The greatest id, inclusive. Default: to the last. */
  end?: EntryId;
  /** An exclusive start. */
  after?: EntryId;
  /** Begins with the greatest id. */
  reverse?: boolean;
}

/** Keep the newest `maxLength` entries, or those from `minId` on. */
export type Threshold = { maxLength: number; minId?: never } | { minId: EntryId; maxLength?: never };
/** When a scheduled entry is appended: at most ten years from now. */
export type Due = { delayMs: number; at?: never } | { at: Date; delayMs?: never };

export interface ScheduleOptions {
  /** The entry replaces the one that waits with this name. */
  name?: string;
  /** With `name`: the entry is due when the replaced one was, so that constant updates cannot postpone it forever. */
  keepDue?: boolean;
  /** Schedules the entry only once. The key is remembered for the stream's window after the entry is due. */
  idempotency?: IdempotencyKey;
}

/** When a recurring schedule has its ticks. Exactly one of `everyMs` and `cron` is needed. */
export interface Recurrence {
  /** At the multiples of this time since the Unix epoch: one second to ten years. */
  everyMs?: number;
  /** Five fields, or six that begin with the second. */
  cron?: string;
  /** With `cron`: a name such as 'Europe/Berlin'. Default: UTC. */
  timeZone?: string;
  /** A tick is skipped while this group has not finished the schedule's last entry. The group must exist. */
  noOverlapGroup?: string;
}

/** A recurring schedule, or a scheduled entry with a name. Each tick is in exactly one of the last four counters. */
export interface NamedSchedule {
  name: string;
  fields: Readonly<Record<string, string>>;
  /** Undefined for a scheduled entry. */
  recurrence?: Recurrence;
  /** When up to three next entries are due. Empty during a pause. */
  nextTimes: Date[];
  paused: boolean;
  /** The last entry that it has appended. */
  lastId?: EntryId;
  appended: number;
  /** Ticks without an entry of their own, because a later tick had passed too. */
  missed: number;
  skippedFull: number;
  skippedOverlap: number;
}

export type TailOptions = CallOptions & {
  /** '0-0' starts with the oldest entry that exists. Default: the end that the stream has when the iteration begins. */
  after?: EntryId;
  /** false skips entries that were trimmed before they were read. Default: true, so the tail fails with TrimmedError. */
  reportTrims?: boolean;
};

export interface StreamInfo {
  /** The number of entries. */
  length: number;
  /** The size of all entries. */
  bytes: number;
  /** The id of the last append, also if that entry was deleted. */
  lastId: EntryId;
  /** The number of entries ever appended. */
  entriesAdded: number;
  /** The number of groups. */
  groups: number;
}

/** The capacity of a stream, and the numbers that it limits. */
export interface CapacityInfo {
  capacity: Capacity;
  length: number;
  bytes: number;
  unfinished: number;
  full: boolean;
}

export interface GroupInfo {
  name: string;
  /** The number of consumers. */
  consumers: number;
  /** The number of entries that were read but not acknowledged. */
  pending: number;
  lastDeliveredId: EntryId;
  /** The number of entries not yet delivered. Deletions can make it unknown. */
  lag?: number;
}

export interface ConsumerInfo {
  name: string;
  /** The number of its pending entries. */
  pending: number;
  /** The time since it last tried to read. */
  idleMs: number;
}

export interface PendingEntry {
  id: EntryId;
  /** Undefined while the entry waits for its next delivery. */
  consumer?: string;
  /** The time since the last delivery, if a consumer has the entry. */
  idleMs?: number;
  deliveryCount: number;
}

/** One test of the first field with the name `field`. In results, values are strings, or buffers if not UTF-8. */
export type Condition = { field: string } & ({ equals: Value } | { oneOf: readonly Value[] } | { prefix: Value } | { exists: true });

/** The options of `declareQueue`. */
export interface QueueOptions extends Policy, WriteOptions {
  /** Replaces the stream's retention with one that deletes an entry when all groups have finished it. Default: the retention stays. */
  deleteFinished?: boolean;
}

/** Options to set. null removes an option. */
export type PolicyChanges = { [Name in keyof Policy]?: Policy[Name] | null };

/** A pattern with its defaults. */
export interface PatternDefaults {
  /** A string if the pattern is UTF-8. */
  pattern: string | Uint8Array;
  defaults: Defaults;
}
