import { call } from './any-call.js';
import { Batch, fromResult } from './batch.js';
import { Calls } from './calls.js';
import * as check from './check.js';
import {
  fromBytes, fromId, optional, toAppend, toFields, toGroup, toIds, toKey, toPosition, toSchedule, toStream, toTrim,
} from './convert.js';
import type { DeadLetter, Entry } from './entry.js';
import { invalid, RefusedError } from './errors.js';
import { BatchService } from './gen/millstream/v1/batch_service_pb.js';
import { References } from './gen/millstream/v1/common_pb.js';
import { ConsumerGroupService } from './gen/millstream/v1/consumer_group_service_pb.js';
import { DefaultsService } from './gen/millstream/v1/defaults_service_pb.js';
import { DeliveryService } from './gen/millstream/v1/delivery_service_pb.js';
import { StreamService } from './gen/millstream/v1/stream_service_pb.js';
import { ValueService } from './gen/millstream/v1/value_service_pb.js';
import type { BulkHandler, ConsumeOptions, Handler } from './handler.js';
import { optionsFromEnv, toSettings, type ClientOptions } from './options.js';
import * as pages from './pages.js';
import {
  fromCapacityInfo, fromCompactionInfo, fromPolicyInfo, fromStreamSettings, POLICY_OPTIONS, toCapacity, toChanges, toCompaction, toDefaults,
  toPattern, toPolicy, toUpdate,
} from './settings.js';
import { Producer, type ProducerOptions, type Producers } from './producer.js';
import { toNamed, toRecurrence } from './schedules.js';
import { Tracing } from './tracing.js';
import { Transport } from './transport.js';
import type {
  AppendOptions, AppendResult, CallOptions, Capacity, CapacityInfo, Compaction, CompactionInfo, ConsumerInfo, Defaults, Due, EntryId,
  Fields, GroupInfo,
  IdempotencyWindow, ListOptions, NamedSchedule, PatternDefaults, PendingEntry, Policy, PolicyChanges, PolicyInfo, QueueOptions, RangeOptions,
  Recurrence, ScheduleOptions, StreamChanges, StreamInfo, StreamSettings, TailOptions, Threshold, Value, WriteOptions,
} from './types.js';
import { Worker } from './worker.js';

/**
 * A client of one cluster, which a whole program can share. It connects with the first call.
 *
 * A call is retried at the other nodes until `timeoutMs`, and a write is applied at most once. Each call can fail with RefusedError,
 * UnavailableError, AbortError or ClosedError, and a write also with OutcomeUnknownError. A write that adds to a full stream waits for
 * room, and fails with StreamFullError near the end of `timeoutMs`.
 */
export class Client {
  readonly #calls: Calls;
  readonly #producers: Producers = { busy: new Set(), areClosed: false };
  readonly #closing = new AbortController();

  /** Without an argument, it uses `optionsFromEnv`. Throws InvalidArgumentError. */
  constructor(options: ClientOptions = optionsFromEnv()) {
    const settings = toSettings(options);
    this.#calls = new Calls(new Transport(settings), settings.timeoutMs, optional(options.tracing, (api) => new Tracing(api)));
  }

  /**
   * Stops the workers, stores the entries that producers have queued, and then ends all calls and closes the connections. Fails with the
   * error of such an entry, or with OutcomeUnknownError after the `timeoutMs` of its producer. The client is closed in either case.
   */
  async close(): Promise<void> {
    this.#producers.areClosed = true;
    this.#closing.abort();
    const errors = await Promise.all([...this.#producers.busy].map((producer) => producer.finish()));
    await this.#calls.close();
    this.#calls.transport.close();
    const error = errors.find(Boolean);
    if (error) throw error;
  }

  /** Appends an entry, and creates a missing stream. Concurrent calls have no order; a producer keeps it, and is faster. */
  async append(stream: string, fields: Fields, options: AppendOptions = {}): Promise<EntryId> {
    return (await this.#append(stream, fields, options)).id;
  }

  /** Appends an entry with a request key (`key`) or an idempotency key (`idempotency`), and tells whether that was used before. */
  async appendOnce(stream: string, fields: Fields, options: AppendOptions): Promise<AppendResult> {
    if (options?.key === undefined && options?.idempotency === undefined) throw invalid('options', 'needs key or idempotency');
    return this.#append(stream, fields, options);
  }

  async #append(stream: string, fields: Fields, options: AppendOptions): Promise<AppendResult> {
    const { maxLength, ifLastId, ifKeyLastId, idempotency, ...write } =
      check.options(options, 'maxLength', 'ifLastId', 'ifKeyLastId', 'idempotency', 'key');
    const append = { maxLength, idempotency, ifKeyLastId };
    if (ifLastId === undefined) {
      const request = toAppend(stream, fields, append);
      const { id, duplicate } = await this.#calls.write(StreamService.method.append, request, write);
      return { id: fromId(id), duplicate };
    }
    const { operations, guards } = new Batch().ifLastId(stream, ifLastId).append(stream, fields, append);
    const result = (await this.#calls.write(BatchService.method.batch, { operations, guards }, write)).results[0]!;
    return { id: fromResult(result) as EntryId, duplicate: result.result.case === 'append' && result.result.value.duplicate };
  }

  /** Sets how long a stream remembers idempotency keys, and creates a missing stream. A change discards the keys that it has. */
  async setIdempotencyWindow(stream: string, window: IdempotencyWindow, options: WriteOptions = {}): Promise<void> {
    const { durationMs, maxKeys } = check.object('window', window, ['durationMs', 'maxKeys']);
    const request = {
      ...toStream(stream),
      createStream: true,
      idempotencyDurationS: Math.ceil(check.integer('durationMs', durationMs, 1000, 86_400_000) / 1000),
      idempotencyKeysMax: check.integer('maxKeys', maxKeys, 1, 10_000),
    };
    await this.#calls.write(StreamService.method.configureStream, request, options);
  }

  /** Returns a producer, which appends to a stream in batches. Keep it for many entries: each producer opens a session. */
  producer(stream: string, options: ProducerOptions = {}): Producer {
    return new Producer(this.#calls, this.#producers, stream, options);
  }

  /** Applies a batch, and returns one result for each operation. In a refusal, `metadata.operation` is the index of its cause. */
  async commit(batch: Batch, options: WriteOptions = {}): Promise<(EntryId | number | boolean)[]> {
    if (!(batch instanceof Batch)) throw invalid('batch', 'must be a Batch');
    const request = { operations: [...batch.operations], guards: [...batch.guards] };
    return (await this.#calls.write(BatchService.method.batch, request, options)).results.map(fromResult);
  }

  /** Yields the entries between two ids. A missing stream has none. */
  range(stream: string, options: RangeOptions = {}): AsyncGenerator<Entry, void> {
    return pages.range(this.#calls, stream, options);
  }

  /**
   * Yields the entries after the id `after`, and waits for further ones. By default it starts at the end that the stream has when the
   * iteration begins. Once a node has answered, it reconnects without a time limit. Fails with TrimmedError if it has missed entries.
   */
  tail(stream: string, options: TailOptions = {}): AsyncGenerator<Entry, void> {
    return pages.tail(this.#calls, stream, options);
  }

  /** Describes a stream. Fails with NotFoundError if it is missing. */
  async info(stream: string, options: CallOptions = {}): Promise<StreamInfo> {
    const info = await this.#calls.read(StreamService.method.getStream, toStream(stream), options);
    return {
      length: Number(info.length),
      bytes: Number(info.bytes),
      lastId: fromId(info.lastId),
      entriesAdded: Number(info.entriesAdded),
      groups: Number(info.groups),
    };
  }

  /** Deletes the oldest entries, also if a group has not read them. Returns their number. */
  async trim(stream: string, threshold: Threshold, options: WriteOptions = {}): Promise<number> {
    const request = { ...toStream(stream), policy: toTrim(threshold) };
    return Number((await this.#calls.write(StreamService.method.trim, request, options)).trimmed);
  }

  /** Changes at least one setting, keeps the others, and returns all. A missing stream needs `createStream`. */
  async configureStream(
    stream: string, changes: StreamChanges, options: WriteOptions & { createStream?: boolean } = {},
  ): Promise<StreamSettings> {
    const { createStream = false, ...write } = check.options(options, 'createStream', 'key');
    const request = { ...toStream(stream), ...toChanges(changes), createStream: check.boolean('createStream', createStream) };
    return fromStreamSettings(await this.#calls.write(StreamService.method.configureStream, request, write));
  }

  /** Returns the settings that `configureStream` changes. Fails with NotFoundError if the stream is missing. */
  async getStreamSettings(stream: string, options: CallOptions = {}): Promise<StreamSettings> {
    return fromStreamSettings(await this.#calls.read(StreamService.method.getStream, toStream(stream), options));
  }

  /**
   * Replaces the defaults for a pattern of 1 to 256 bytes, such as 'jobs:*'. Returns true if it had defaults before.
   * Existing streams and groups keep their settings. All calls for defaults need administrative rights.
   */
  async setDefaults(pattern: string | Uint8Array, defaults: Defaults, options: WriteOptions = {}): Promise<boolean> {
    const request = { pattern: toPattern(pattern), defaults: toDefaults(defaults) };
    return (await this.#calls.write(DefaultsService.method.setDefaults, request, options)).replaced;
  }

  /** Deletes the defaults for a pattern. Returns false if it had none. */
  async deleteDefaults(pattern: string | Uint8Array, options: WriteOptions = {}): Promise<boolean> {
    const request = { pattern: toPattern(pattern) };
    return (await this.#calls.write(DefaultsService.method.deleteDefaults, request, options)).deleted;
  }

  /** Yields all patterns in byte order, each with its defaults. */
  listDefaults(options: CallOptions = {}): AsyncGenerator<PatternDefaults, void> {
    return pages.defaults(this.#calls, options);
  }

  /** Replaces the limits at which a stream refuses new entries. null removes them. Fails with NotFoundError if it is missing. */
  async setCapacity(stream: string, capacity: Capacity | null, options: WriteOptions = {}): Promise<void> {
    const request = { ...toStream(stream), capacity: capacity === null ? undefined : toCapacity(capacity) };
    await this.#calls.write(StreamService.method.setCapacity, request, options);
  }

  /** Returns the capacity of a stream, and how full it is. Fails with NotFoundError if it is missing. */
  async getCapacity(stream: string, options: CallOptions = {}): Promise<CapacityInfo> {
    return fromCapacityInfo(await this.#calls.read(StreamService.method.getCapacity, toStream(stream), options));
  }

  /** Deletes a stream with its groups. Returns false if it did not exist. */
  async deleteStream(stream: string, options: WriteOptions = {}): Promise<boolean> {
    return (await this.#calls.write(StreamService.method.deleteStream, toStream(stream), options)).deleted;
  }

  /**
   * Makes a stream and a group a queue of jobs for `consume`, and creates them if they are missing. A new group starts at the first entry.
   * The given options are set, and the others keep their values. A policy that lacks them gets a lease of 30 s, a backoff of 1 s to 1 min,
   * at most 20 deliveries, and the dead-letter stream `STREAM:dead`.
   * Returns false if the queue was like this already, so each instance can call this at its start.
   */
  async declareQueue(stream: string, group: string, options: QueueOptions = {}): Promise<boolean> {
    const { deleteFinished = false, key, signal, ...policy } = check.options(options, ...POLICY_OPTIONS, 'deleteFinished', 'key');
    const request = { ...toGroup(stream, group), policy: toPolicy(policy), deleteFinished: check.boolean('deleteFinished', deleteFinished) };
    return (await this.#calls.write(DeliveryService.method.declareQueue, request, { key, signal })).changed;
  }

  /**
   * Creates a group, and a missing stream. The group reads the entries after the id `after`: by default all, and with '$' only new ones.
   * Returns false, and changes nothing, if the group exists.
   */
  async createGroup(stream: string, group: string, options: WriteOptions & { after?: EntryId } = {}): Promise<boolean> {
    const { after = '0-0', ...write } = check.options(options, 'after', 'key');
    const request = { ...toGroup(stream, group), position: toPosition(after), createStream: true };
    try {
      await this.#calls.write(ConsumerGroupService.method.createGroup, request, write);
      return true;
    } catch (error) {
      if (error instanceof RefusedError && error.reason === 'GROUP_EXISTS') return false;
      throw error;
    }
  }

  /** Moves a group, so that it reads the entries after an id again, or skips those before. '0-0' is the start, and '$' the end. */
  async setGroupPosition(stream: string, group: string, after: EntryId, options: WriteOptions = {}): Promise<void> {
    await this.#calls.write(ConsumerGroupService.method.setGroupPosition, { ...toGroup(stream, group), position: toPosition(after) }, options);
  }

  /** Deletes a group with its pending entries. Returns false if it did not exist. */
  async deleteGroup(stream: string, group: string, options: WriteOptions = {}): Promise<boolean> {
    return (await this.#calls.write(ConsumerGroupService.method.deleteGroup, toGroup(stream, group), options)).deleted;
  }

  /**
   * Runs a worker: passes the entries of a group to a handler until `options.signal` aborts. The group needs a policy with a lease,
   * which `declareQueue` gives it.
   *
   * Fails with UnavailableError if the first connection takes `timeoutMs`; later it reconnects without a limit. Fails with RefusedError
   * if a node refuses it, as after the deletion of the group, and with OutcomeUnknownError if results remain unconfirmed after a stop.
   * Releases the entry and fails if the user may not apply a batch (AccessDeniedError), or for an invalid result (see `Handler`).
   */
  async consume(stream: string, group: string, handler: Handler, options: ConsumeOptions = {}): Promise<void> {
    await new Worker(this.#calls, this.#closing.signal, stream, group, { handler }, options).run(options.signal);
  }

  /**
   * Like `consume`, but passes up to `size` entries, 1 to 1,000, to each call of the handler, in the order of their delivery. A call starts
   * with fewer when the first has waited 50 ms, or when `maxEntries` or `maxBytes` allows no more.
   */
  async consumeBulk(stream: string, group: string, size: number, handler: BulkHandler, options: ConsumeOptions = {}): Promise<void> {
    await new Worker(this.#calls, this.#closing.signal, stream, group, { handler, size }, options).run(options.signal);
  }

  /** Yields the groups of a stream. Fails with NotFoundError if it is missing. */
  groups(stream: string, options: CallOptions = {}): AsyncGenerator<GroupInfo, void> {
    return pages.groups(this.#calls, stream, options);
  }

  /** Yields the consumers of a group. Fails with NotFoundError if it is missing. */
  consumers(stream: string, group: string, options: CallOptions = {}): AsyncGenerator<ConsumerInfo, void> {
    return pages.consumers(this.#calls, stream, group, options);
  }

  /** Yields the entries that a group has read but not acknowledged, the oldest first. */
  pending(stream: string, group: string, options: ListOptions = {}): AsyncGenerator<PendingEntry, void> {
    return pages.pending(this.#calls, stream, group, options);
  }

  /** Acknowledges up to 10,000 entries, whichever consumer has them. Returns the number of those that were pending. */
  async ack(stream: string, group: string, ids: readonly EntryId[], options: WriteOptions = {}): Promise<number> {
    const request = { ...toGroup(stream, group), ids: toIds('ids', ids) };
    if (ids.length === 0) return 0;
    return Number((await this.#calls.write(ConsumerGroupService.method.ack, request, options)).acknowledged);
  }

  /** Replaces the whole policy of a group. null removes it. */
  async setPolicy(stream: string, group: string, policy: Policy | null, options: WriteOptions = {}): Promise<void> {
    const request = { ...toGroup(stream, group), policy: policy === null ? undefined : toPolicy(policy) };
    await this.#calls.write(DeliveryService.method.setPolicy, request, options);
  }

  /** Sets the given options of a policy, removes those that are null, and keeps the others. */
  async updatePolicy(stream: string, group: string, changes: PolicyChanges, options: WriteOptions = {}): Promise<void> {
    const request = { ...toGroup(stream, group), ...toUpdate(changes) };
    await this.#calls.write(DeliveryService.method.setPolicy, request, options);
  }

  /** Returns the policy of a group with its counters. */
  async getPolicy(stream: string, group: string, options: CallOptions = {}): Promise<PolicyInfo> {
    return fromPolicyInfo(await this.#calls.read(DeliveryService.method.getPolicy, toGroup(stream, group), options));
  }

  /** Stops the deliveries of a group. Returns false if it was paused already. */
  async pauseGroup(stream: string, group: string, options: WriteOptions = {}): Promise<boolean> {
    return (await this.#calls.write(DeliveryService.method.pauseGroup, toGroup(stream, group), options)).changed;
  }

  /** Continues the deliveries of a group, and closes its circuit breaker. Returns false if it was not paused. */
  async resumeGroup(stream: string, group: string, options: WriteOptions = {}): Promise<boolean> {
    return (await this.#calls.write(DeliveryService.method.resumeGroup, toGroup(stream, group), options)).changed;
  }

  /**
   * Returns the group's dead letters to it: all that exist now, or those from `start` to `end`. `skipped` counts those that must stay,
   * such as pending ones. Each 1,000 dead letters are one command, so an error can leave a part of them returned.
   */
  redrive(
    stream: string, group: string, deadLetterStream: string, options: Pick<RangeOptions, 'start' | 'end' | 'signal'> = {},
  ): Promise<{ redriven: number; skipped: number }> {
    return pages.redrive(this.#calls, stream, group, deadLetterStream, options);
  }

  /** Yields the dead letters in a dead-letter stream, like `range`. It skips other entries. */
  deadLetters(deadLetterStream: string, options: RangeOptions = {}): AsyncGenerator<DeadLetter, void> {
    return pages.deadLetters(this.#calls, deadLetterStream, options);
  }

  /** Deletes up to 10,000 dead letters by their ids in that stream. Returns the number of those that existed. */
  discardDeadLetters(deadLetterStream: string, ids: readonly EntryId[], options: WriteOptions = {}): Promise<number> {
    return this.cancel(deadLetterStream, ids, options);
  }

  /**
   * Cancels up to 10,000 jobs in all groups, by deleting their entries and dead letters. The signal of a running handler aborts, and its
   * result is not stored. Returns the number of those that existed.
   */
  async cancel(stream: string, ids: readonly EntryId[], options: WriteOptions = {}): Promise<number> {
    const request = { ...toStream(stream), ids: toIds('ids', ids), references: References.DELETE };
    if (ids.length === 0) return 0;
    return Number((await this.#calls.write(StreamService.method.deleteEntries, request, options)).deleted);
  }

  /** Stores an entry that the server appends when it is due. Returns a ticket, which identifies the entry until then. */
  async schedule(stream: string, fields: Fields, due: Due, options: WriteOptions | (WriteOptions & ScheduleOptions) = {}): Promise<EntryId> {
    const all: WriteOptions & ScheduleOptions = options;
    const { key, signal } = check.options(all, 'name', 'keepDue', 'idempotency', 'key');
    const request = toSchedule(stream, fields, due, all);
    return fromId((await this.#calls.write(DeliveryService.method.schedule, request, { key, signal })).ticket);
  }

  /** Yields the scheduled entries in the order in which they are due. Each id is a ticket. */
  scheduled(stream: string, options: ListOptions = {}): AsyncGenerator<Entry, void> {
    return pages.scheduled(this.#calls, stream, options);
  }

  /** Appends 1 to 10,000 scheduled entries now, and returns their ids. Unknown tickets are ignored. */
  async runScheduled(stream: string, tickets: readonly EntryId[], options: WriteOptions = {}): Promise<EntryId[]> {
    const request = { ...toStream(stream), tickets: toIds('tickets', tickets) };
    return (await this.#calls.write(DeliveryService.method.runScheduled, request, options)).ids.map(fromId);
  }

  /** Deletes 1 to 10,000 scheduled entries. Returns the number of those that were not appended yet. */
  async cancelScheduled(stream: string, tickets: readonly EntryId[], options: WriteOptions = {}): Promise<number> {
    const request = { ...toStream(stream), tickets: toIds('tickets', tickets) };
    return Number((await this.#calls.write(DeliveryService.method.cancelScheduled, request, options)).cancelled);
  }

  /** Appends an entry at each tick. Returns false if the schedule was like this already, so each instance can call this at its start. */
  async setRecurringSchedule(
    stream: string, name: string, fields: Fields, recurrence: Recurrence, options: WriteOptions = {},
  ): Promise<boolean> {
    const request = { ...toNamed(stream, name), fields: toFields(fields), recurrence: toRecurrence(recurrence) };
    return (await this.#calls.write(DeliveryService.method.setRecurringSchedule, request, options)).changed;
  }

  /** Yields the recurring schedules and the scheduled entries with names, in byte order of those. */
  schedules(stream: string, options: CallOptions = {}): AsyncGenerator<NamedSchedule, void> {
    return pages.schedules(this.#calls, stream, options);
  }

  /** Stops the ticks of a recurring schedule. They are not made up later. Returns false if it was paused already. */
  async pauseSchedule(stream: string, name: string, options: WriteOptions = {}): Promise<boolean> {
    return (await this.#calls.write(DeliveryService.method.pauseSchedule, toNamed(stream, name), options)).changed;
  }

  /** Continues a schedule with its next tick. Returns false if it was not paused. */
  async resumeSchedule(stream: string, name: string, options: WriteOptions = {}): Promise<boolean> {
    return (await this.#calls.write(DeliveryService.method.resumeSchedule, toNamed(stream, name), options)).changed;
  }

  /** Appends the entry of a named schedule now, and returns its id. A recurring one keeps its next tick. */
  async triggerSchedule(stream: string, name: string, options: WriteOptions = {}): Promise<EntryId> {
    return fromId((await this.#calls.write(DeliveryService.method.triggerSchedule, toNamed(stream, name), options)).id);
  }

  /** Deletes a recurring schedule, or the entry that waits with this name. Returns false if there was none. */
  async deleteSchedule(stream: string, name: string, options: WriteOptions = {}): Promise<boolean> {
    return (await this.#calls.write(DeliveryService.method.deleteSchedule, toNamed(stream, name), options)).deleted;
  }

  /**
   * Lets a stream index its entries by a field, for `history` and `ifKeyLastId`. null removes the index. A missing stream is created,
   * and existing entries are indexed after the call.
   */
  async setKeyField(stream: string, field: string | null, options: WriteOptions = {}): Promise<void> {
    const request = { ...toStream(stream), keyField: Buffer.from(field === null ? '' : check.text('field', field)), createStream: true };
    await this.#calls.write(StreamService.method.setKeyField, request, options);
  }

  /** Returns the name of the key field, if the stream has one. Fails with NotFoundError if the stream is missing. */
  async getKeyField(stream: string, options: CallOptions = {}): Promise<string | undefined> {
    return fromBytes((await this.#calls.read(StreamService.method.getKeyField, toStream(stream), options)).keyField) || undefined;
  }

  /**
   * Makes a stream with a key field keep only the last entries of each key: one, unless `keep` says otherwise. null keeps all entries from
   * now on. The server deletes the others after the call, once all groups have finished them.
   */
  async setCompaction(stream: string, compaction: Compaction | null, options: WriteOptions = {}): Promise<void> {
    const request = { ...toStream(stream), compaction: compaction === null ? undefined : toCompaction(compaction) };
    await this.#calls.write(StreamService.method.setCompaction, request, options);
  }

  /** Returns the compaction of a stream, and how far it has come. Fails with NotFoundError if the stream is missing. */
  async getCompaction(stream: string, options: CallOptions = {}): Promise<CompactionInfo> {
    return fromCompactionInfo(await this.#calls.read(StreamService.method.getCompaction, toStream(stream), options));
  }

  /** Yields the entries with this value in the key field, like `range`. Fails with InvalidArgumentError if there is no index. */
  history(stream: string, key: Value, options: RangeOptions = {}): AsyncGenerator<Entry, void> {
    return pages.history(this.#calls, stream, key, options);
  }

  /**
   * Deletes all entries with this value in the key field, including retries, dead letters and scheduled entries, and returns their number.
   * An error can leave a part of them deleted.
   */
  eraseKey(stream: string, key: Value, options: CallOptions = {}): Promise<number> {
    return pages.eraseKey(this.#calls, stream, key, options);
  }

  /** Returns a string as UTF-8 text, if the key exists. A `Batch` sets it. */
  async getString(key: string, options: CallOptions = {}): Promise<string | undefined> {
    return optional((await this.#calls.read(ValueService.method.getString, toKey(key), options)).value, fromBytes);
  }

  /**
   * Returns all fields of a hash as UTF-8 text, or those of up to 10,000 `names` that it has. A missing hash is empty. Without `names`,
   * each 1,000 fields take a call, so they can be from different times.
   */
  getHash(key: string, options: CallOptions & { names?: readonly string[] } = {}): Promise<Record<string, string>> {
    return pages.hash(this.#calls, key, options);
  }

  /**
   * Makes any other unary call of `millstream.v1`, such as `call('ListStreams', { prefix: 'orders' })`, with retries. The request and
   * the response have the JSON form of Protocol Buffers: bytes are base64, and numbers of 64 bits are returned as strings.
   */
  call<Response = Record<string, unknown>>(method: string, request: object, options: WriteOptions = {}): Promise<Response> {
    return call(this.#calls, method, request, options) as Promise<Response>;
  }
}
