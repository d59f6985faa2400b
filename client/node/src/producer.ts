import { setImmediate } from 'node:timers/promises';
import { Append, withEncoder } from './appends.js';
import { Calls, COMPLETE } from './calls.js';
import * as check from './check.js';
import { fromId, optional, toFields, toFixedFields, toIdempotency } from './convert.js';
import { ClosedError, invalid, InvalidArgumentError, OutcomeUnknownError, QueueFullError, refusal, type Reason } from './errors.js';
import { fullPauseMs } from './failure.js';
import { BatchMode, BatchService } from './gen/millstream/v1/batch_service_pb.js';
import { ErrorReason } from './gen/millstream/v1/errors_pb.js';
import { BATCH_BYTES_MAX, BATCH_OPERATIONS_MAX } from './request-size.js';
import { abortable, throwIfAborted, within } from './signals.js';
import type { Tracing } from './tracing.js';
import { untilSent } from './transport.js';
import type { CallOptions, EntryId, Fields, IdempotencyKey } from './types.js';

export interface ProducerOptions {
  /** The maximum number of entries without a result. Default: 100,000. */
  maxEntries?: number;
  /** Their maximum size; a single entry can exceed it. Default: 32 MiB. */
  maxBytes?: number;
  /** The time limit of a batch with all its retries, and of the wait in `Client.close`. Default: 60,000. */
  timeoutMs?: number;
}

/** @internal The producers of one client. */
export interface Producers {
  /** Those with queued entries. The client holds no others, so a program need not close them. */
  readonly busy: Set<Producer>;
  areClosed: boolean;
}

interface Queued {
  append: Append;
  resolve(id: EntryId): void;
  reject(error: unknown): void;
}

/**
 * Appends entries to one stream in the order of the calls, each at most once, also across a failover. One batch is in progress at a
 * time, and the entries that arrive meanwhile form the next one. A failed entry does not stop later ones.
 *
 * While the stream is full, the entries wait without a time limit. Closing the client limits that wait to `timeoutMs`.
 */
export class Producer {
  readonly #calls: Calls;
  readonly #producers: Producers;
  readonly #tracing?: Tracing;
  readonly #stream: string;
  readonly #encodedStream: Buffer;
  readonly #maxEntries: number;
  readonly #maxBytes: number;
  /** The entries without a result, beginning with those of the batch in progress. */
  readonly #queue: Queued[] = [];
  #bytes = 0;
  /**
   * The batch in progress. There is one whenever the queue is not empty. A second one could overtake it, or be applied while this one is
   * refused, because a session does not order its calls.
   */
  #sending?: Promise<void>;
  #batchEntries = BATCH_OPERATIONS_MAX;
  /** The batches that have met a full stream since an entry last had room. */
  #refusals = 0;
  #closed = false;
  /** The first error of an entry since the client began to close. */
  #closingError?: Error;

  /** @internal */
  constructor({ transport, tracing }: Calls, producers: Producers, stream: string, options: ProducerOptions) {
    this.#producers = producers;
    this.#tracing = tracing;
    check.object('options', options, ['maxEntries', 'maxBytes', 'timeoutMs']);
    const { maxEntries = 100_000, maxBytes = 32 << 20, timeoutMs = 60_000 } = options;
    this.#stream = check.text('stream', stream);
    this.#encodedStream = Buffer.from(stream);
    this.#maxEntries = check.integer('maxEntries', maxEntries, 1);
    this.#maxBytes = check.integer('maxBytes', maxBytes, 1);
    // In a session of its own, each batch declares all earlier ones complete. The server then refuses a late attempt of an abandoned
    // batch, which would break the order.
    this.#calls = new Calls(transport, check.integer('timeoutMs', timeoutMs, 1, check.TIMER_MS_MAX));
  }

  /**
   * Returns the id when the entry is stored, or that of the first entry with its `idempotency` key. Fails as `Client.append`, or with
   * QueueFullError. After an abort, the entry stays queued.
   */
  async append(fields: Fields, options?: CallOptions | (CallOptions & { idempotency?: IdempotencyKey })): Promise<EntryId> {
    const all: (CallOptions & { idempotency?: IdempotencyKey }) | undefined = options;
    const signal = all === undefined ? undefined : check.options(all, 'idempotency').signal;
    throwIfAborted(signal);
    const entry = this.#prepare(fields, all?.idempotency);
    if (!this.#hasRoom(entry)) throw new QueueFullError(`${this.#queue.length} entries have no result yet; await them, or use appendAll`);
    return abortable(this.#enqueue(entry), signal);
  }

  /**
   * Appends all entries, and returns their number when they are stored. It reads at most 2,000 entries ahead. After an error it reads no
   * further ones, waits for those that it has queued, and fails with that error; the other entries stay appended.
   */
  async appendAll(entries: Iterable<Fields> | AsyncIterable<Fields>, options: CallOptions = {}): Promise<number> {
    const { signal } = check.options(options);
    if (!(Symbol.iterator in Object(entries) || Symbol.asyncIterator in Object(entries))) throw invalid('entries', 'must be iterable');
    return abortable(this.#appendAll(entries, signal), signal);
  }

  /** Refuses further entries, waits for the results of the queued ones, and closes the session. */
  async close(): Promise<void> {
    this.#closed = true;
    while (this.#sending) await this.#sending;
    await this.#calls.close();
  }

  /** @internal Closes the producer within its time limit. Returns an error unless all queued entries were stored. */
  async finish(): Promise<Error | undefined> {
    const { timeoutMs } = this.#calls;
    await within(timeoutMs, this.close());
    if (this.#queue.length === 0) return this.#closingError;
    const cause = this.#refusals > 0 ? 'the stream is full' : 'no node has confirmed them';
    return new OutcomeUnknownError(`${this.#queue.length} entries for ${this.#stream} were still queued after ${timeoutMs} ms: ${cause}`);
  }

  async #appendAll(entries: Iterable<Fields> | AsyncIterable<Fields>, signal: AbortSignal | undefined): Promise<number> {
    const errors: unknown[] = [];
    let queued = 0;
    let stored = 0;
    let last: Promise<unknown> | undefined;
    try {
      for await (const fields of entries) {
        const entry = this.#prepare(fields);
        while (errors.length === 0 && (!this.#hasRoom(entry) || queued - stored >= 2 * BATCH_OPERATIONS_MAX)) {
          await this.#sending;
          // Further entries are read while the nodes work on the next batch.
          await untilSent();
        }
        throwIfAborted(signal);
        if (errors.length > 0) break;
        last = this.#enqueue(entry).then(() => stored++, (error) => errors.push(error));
        queued++;
      }
    } finally {
      await last;
    }
    if (errors.length > 0) throw errors[0];
    return stored;
  }

  #prepare(fields: Fields, key?: IdempotencyKey): Append {
    if (!this.#tracing) return new Append(this.#encodedStream, toFixedFields(fields), optional(key, toIdempotency));
    const traced = { stream: this.#stream, fields: toFields(fields), idempotency: optional(key, toIdempotency) };
    this.#tracing.create(traced);
    return new Append(this.#encodedStream, traced.fields, traced.idempotency);
  }

  #hasRoom({ bytes }: Append): boolean {
    return this.#queue.length === 0 || (this.#queue.length < this.#maxEntries && this.#bytes + bytes <= this.#maxBytes);
  }

  #enqueue(append: Append): Promise<EntryId> {
    if (this.#producers.areClosed) throw new ClosedError('the client is closed');
    if (this.#closed) throw new ClosedError('the producer is closed');
    return new Promise((resolve, reject) => {
      this.#queue.push({ append, resolve, reject });
      this.#bytes += append.bytes;
      this.#producers.busy.add(this);
      this.#sending ??= this.#sendNextBatch();
    });
  }

  async #sendNextBatch(): Promise<void> {
    // The other entries of this turn of the event loop join the batch.
    await setImmediate();
    const batch: Append[] = [];
    let bytes = 0;
    for (const { append } of this.#queue) {
      if (batch.length === this.#batchEntries || (batch.length > 0 && bytes + append.bytes > BATCH_BYTES_MAX)) break;
      batch.push(append);
      bytes += append.bytes;
    }
    const outcomes = await this.#send(batch);
    for (const [index, entry] of this.#queue.splice(0, outcomes.length).entries()) {
      this.#bytes -= entry.append.bytes;
      const outcome = outcomes[index];
      if (typeof outcome === 'string') entry.resolve(outcome);
      else entry.reject(outcome);
      if (typeof outcome !== 'string' && this.#producers.areClosed) this.#closingError ??= outcome;
    }
    if (outcomes.length > 0) this.#refusals = 0;
    const isFull = outcomes.length < batch.length;
    // A refused batch also takes space in the log, so the next one is only as large as what had room.
    this.#batchEntries = isFull ? Math.max(1, outcomes.length) : Math.min(2 * this.#batchEntries, BATCH_OPERATIONS_MAX);
    if (isFull) await this.#calls.transport.pause(fullPauseMs(this.#refusals++), undefined);
    this.#sending = this.#queue.length > 0 ? this.#sendNextBatch() : undefined;
    if (!this.#sending) this.#producers.busy.delete(this);
  }

  /** Returns one outcome for each operation before the first one for which the stream has no room. */
  async #send(operations: Append[]): Promise<(EntryId | Error)[]> {
    try {
      const { results } = await withEncoder(operations, (add) => {
        const request = { mode: BatchMode.CONTINUE_ON_ERROR, [COMPLETE]: add };
        return this.#calls.write(BatchService.method.batch, request, {});
      });
      // Nothing in the batch makes room, so no entry after such a refusal was appended.
      const full = results.findIndex(({ result }) => result.case === 'error' && result.value.reason === ErrorReason.STREAM_FULL);
      return (full < 0 ? operations : operations.slice(0, full)).map((_, index) => {
        const result = results[index]?.result;
        if (result?.case === 'append') return fromId(result.value.id);
        if (result?.case !== 'error') return new OutcomeUnknownError('the response has no result for the entry');
        const { message, reason, metadata } = result.value;
        return refusal(message, (ErrorReason[reason] ?? 'UNSPECIFIED') as Reason, metadata);
      });
    } catch (error) {
      if (!(error instanceof InvalidArgumentError) || operations.length === 1) return operations.map(() => error as Error);
      // One malformed entry makes the node refuse the whole batch. Halving finds that entry.
      const half = operations.length >> 1;
      const first = await this.#send(operations.slice(0, half));
      return first.length < half ? first : [...first, ...(await this.#send(operations.slice(half)))];
    }
  }
}
