// Runs the handlers of `Client.consume`, and stops them gracefully.

import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { inspect } from 'node:util';
import { isGeneratorFunction, isGeneratorObject, isNativeError } from 'node:util/types';
import { create } from '@bufbuild/protobuf';
import { Batch, IS_BATCH } from './batch.js';
import type { Calls } from './calls.js';
import * as check from './check.js';
import { optional, toGroup } from './convert.js';
import {
  AccessDeniedError, AlreadyExistsError, ClosedError, ConflictError, DecodeError, invalid, InvalidArgumentError, MillstreamError,
  NotFoundError, OutcomeUnknownError, StreamFullError, UnavailableError,
} from './errors.js';
import { fullPauseMs } from './failure.js';
import { ConsumeStartSchema, SettleAction, type ConsumeStart, type LeasedEntry } from './gen/millstream/v1/delivery_service_pb.js';
import { Delivery, Reject, Retry, type ConsumeOptions, type Handler } from './handler.js';
import { lacksRoom, Results, type Result } from './results.js';
import { onAbort, within } from './signals.js';
import { Subscription, toSettlement, type Outcome } from './subscription.js';
import { Window, WINDOW_ENTRIES_MAX } from './window.js';

const REASON_LENGTH_MAX = 1024;
/** After this time, handlers that never wait for I/O give way to the event loop, which sends results and extends leases. */
const TURN_MS = 10;
/** If an entry waits this long for a handler, those beyond the base of the window go to other consumers. */
const WAIT_MS = 200;
/** If all handlers are busy for this time, the entries that wait go to other consumers. */
const STALL_MS = 2000;
/** How a cluster that is not fully upgraded refuses a new operation in a batch. Every other entry would fail in the same way. */
const OLDER_NODE = /runs a version without|one of its choices must be set/;
const LEASE_LOST = 'the lease is lost; the entry may be processed again';
const DELIVERY_GONE = 'the lease is lost, or the group was moved back; the entry may be processed again';

export class Worker {
  readonly #start: ConsumeStart;
  readonly #subscription: Subscription;
  readonly #results: Results;
  readonly #window: Window;
  readonly #concurrency: number;
  readonly #graceMs: number;
  readonly #handlerTimeoutMs?: number;
  readonly #onError: NonNullable<ConsumeOptions['onError']>;
  readonly #waiting: { entry: LeasedEntry; since: number }[] = [];
  readonly #running = new Map<LeasedEntry, Delivery>();
  /** Deliveries whose handler has returned a batch. They count against the concurrency, so that 1 keeps the results in order. */
  readonly #committing = new Set<LeasedEntry>();
  /** With tracing: what marks the span of a delivery as failed. */
  readonly #spans = new WeakMap<Delivery, (error: unknown) => void>();
  readonly #ended = new AbortController();
  #stopping = false;
  #fatal?: Error;
  #turnEnd?: number;
  /** When a handler has last started, or entries have begun to wait. */
  #movedAt = 0;
  /** It limits the window after a slow handler, and is 0 while all handlers are stalled. */
  #entriesMax = Infinity;
  /** The window is closed until a node confirms the release of its surplus. Later entries would otherwise overtake the released ones. */
  #isShrinking = false;
  #waitTimer?: NodeJS.Timeout;
  /** Checks the condition that `run` waits for. */
  #progressed = (): void => {};

  /** `closing` aborts when the client begins to close. */
  constructor(
    private readonly calls: Calls, private readonly closing: AbortSignal, stream: string, group: string, private readonly handler: Handler,
    options: ConsumeOptions,
  ) {
    check.options(options, 'concurrency', 'graceMs', 'handlerTimeoutMs', 'name', 'maxEntries', 'maxBytes', 'onError');
    const { concurrency = 1, graceMs = 30_000, maxEntries, maxBytes = 16 << 20, name = defaultName() } = options;
    const { onError = (error, delivery) => print(this.#start, error, delivery) } = options;
    // The body of a generator would never run, and all entries would be acknowledged.
    if (typeof handler !== 'function' || isGeneratorFunction(handler)) throw invalid('handler', 'must be a plain or an async function');
    if (typeof onError !== 'function') throw invalid('onError', 'must be a function');
    this.#onError = onError;
    this.#concurrency = check.integer('concurrency', concurrency, 1, WINDOW_ENTRIES_MAX);
    this.#graceMs = check.integer('graceMs', graceMs, 0, check.TIMER_MS_MAX);
    this.#handlerTimeoutMs = optional(options.handlerTimeoutMs, (ms) => check.integer('handlerTimeoutMs', ms, 1, check.TIMER_MS_MAX));
    this.#window = new Window(this.#concurrency, optional(maxEntries, (count) => check.integer('maxEntries', count, 1, WINDOW_ENTRIES_MAX)));
    this.#start = create(ConsumeStartSchema, {
      ...toGroup(stream, group),
      consumer: check.text('name', name),
      maxEntries: this.#window.base,
      maxBytes: BigInt(check.integer('maxBytes', maxBytes, 1)),
      extendsLeases: true,
      deleteConsumer: options.name === undefined,
    });
    this.#results = new Results(calls, this.#start, this.#ended.signal);
    this.#subscription = new Subscription(calls.transport, this.#start, {
      delivered: (entries) => {
        const [since, earlier] = [performance.now(), this.#waiting.length];
        if (earlier === 0) this.#movedAt = since;
        for (const entry of entries) this.#waiting.push({ entry, since });
        if (this.#isShrinking) this.#releaseWaiting(earlier);
        // A crash uses up a delivery of each entry that waits, and for a retry that may be the last one.
        if (entries.some(({ deliveryCount }) => deliveryCount > 1)) this.#returnToBase();
      },
      leaseLost: (entry) => this.#lose(entry, LEASE_LOST),
      cancelled: (entry) => {
        // The batch with the result may have removed the entry, and its reply tells.
        if (this.#committing.has(entry)) return;
        this.#subscription.forget(entry);
        this.#lose(entry, 'the entry was cancelled');
      },
      disconnected: (error) => {
        // The next call has an empty window, so waiting entries would accumulate. Their leases may also expire meanwhile.
        this.#releaseWaiting();
        void this.#report(error);
      },
      cannotConnect: (error) => void this.#report(error),
      progressed: () => this.#continue(),
    });
  }

  async run(signal: AbortSignal | undefined): Promise<void> {
    if (signal?.aborted) return;
    const subscription = this.#subscription;
    let failure: Error | undefined;
    const unsubscribe = onAbort(signal, () => this.#stop());
    const unsubscribeFromClient = onAbort(this.closing, () => {
      if (!this.#stopping) this.#fatal = new ClosedError('the client is closed');
      this.#stop();
    });
    const connection = subscription.run(this.calls.timeoutMs, this.#ended.signal).catch((error: Error) => {
      failure = withAdvice(this.#start, error);
      this.#stop();
    });
    try {
      await this.#until(() => this.#stopping);
      await within(this.#graceMs, this.#until(() => this.#running.size === 0));
      for (const entry of this.#running.keys()) this.#abandon(entry, 'the handler did not finish within graceMs');
      await within(this.calls.timeoutMs, this.#until(() => this.#committing.size === 0 && (!!failure || subscription.isSettled)));
      const unconfirmed = subscription.unconfirmedResults + this.#committing.size;
      await subscription.close();
      if (this.#fatal) throw this.#fatal;
      if (failure) throw failure;
      if (unconfirmed > 0) throw new OutcomeUnknownError(`no node confirmed the results of ${unconfirmed} deliveries`);
    } finally {
      unsubscribe();
      unsubscribeFromClient();
      clearTimeout(this.#waitTimer);
      this.#ended.abort();
      await connection;
    }
  }

  #until(condition: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      this.#progressed = () => {
        if (condition()) resolve();
      };
      this.#progressed();
    });
  }

  #stop(): void {
    this.#stopping = true;
    this.#subscription.drain();
    this.#releaseWaiting();
    this.#progressed();
  }

  /** Ends the worker for a fault that is not the entry's. Failing the delivery would make each entry a dead letter. */
  #stopWith(error: Error, entry: LeasedEntry): void {
    this.#fatal ??= error;
    this.#stop();
    this.#subscription.settle(entry, { action: SettleAction.RELEASE });
  }

  #releaseWaiting(kept = 0): void {
    for (const { entry } of this.#waiting.splice(kept)) this.#subscription.settle(entry, { action: SettleAction.RELEASE });
  }

  #lose(entry: LeasedEntry, why: string): void {
    // The server refills the window, so lost entries would accumulate behind a handler that hangs.
    const index = this.#waiting.findIndex((waiting) => waiting.entry === entry);
    if (index >= 0) this.#waiting.splice(index, 1);
    this.#abandon(entry, why);
  }

  #abandon(entry: LeasedEntry, why: string): void {
    const delivery = this.#running.get(entry);
    if (!delivery) return;
    const error = new MillstreamError(why);
    this.#subscription.settle(entry, { action: SettleAction.RELEASE });
    delivery.abort(error);
    void this.#report(error, delivery);
  }

  get #isBusy(): boolean {
    return this.#running.size + this.#committing.size >= this.#concurrency;
  }

  /** Starts handlers for the entries that wait. */
  #continue(): void {
    if (this.#stopping) this.#releaseWaiting();
    this.#adjustWindow();
    while (this.#waiting.length > 0 && !this.#isBusy) {
      const now = performance.now();
      if (!this.#hasTimeInTurn(now) || !this.#subscription.prepare(this.#waiting[0]!.entry, now)) break;
      this.#movedAt = now;
      void this.#process(this.#waiting.shift()!.entry, now);
    }
    if (this.#waiting.length > 0 && !this.#waitTimer) {
      const now = performance.now();
      const leftMs = this.#waiting[0]!.since + WAIT_MS - now;
      this.#waitTimer = setTimeout(() => this.#checkStall(), Math.max(1, Math.min(leftMs > 0 ? leftMs : WAIT_MS, this.#movedAt + STALL_MS - now)));
    }
    this.#progressed();
  }

  #adjustWindow(): void {
    this.#isShrinking &&= this.#subscription.isReleasing;
    if (this.#waiting.length > 0 && performance.now() - this.#waiting[0]!.since >= WAIT_MS) this.#returnToBase();
    this.#subscription.resize(this.#isShrinking ? 0 : Math.min(this.#window.size, this.#entriesMax));
  }

  #returnToBase(): void {
    const { base } = this.#window;
    this.#window.reset();
    // Running entries are left out, because the window of a new call does not count those of the last one.
    if (this.#waiting.length <= base) return;
    this.#isShrinking = true;
    this.#subscription.resize(0);
    this.#releaseWaiting(Math.max(0, base - this.#running.size - this.#committing.size));
  }

  #hasTimeInTurn(now: number): boolean {
    if (this.#turnEnd !== undefined) return now < this.#turnEnd;
    this.#turnEnd = now + TURN_MS;
    setImmediate(() => {
      this.#turnEnd = undefined;
      this.#continue();
    });
    return true;
  }

  #checkStall(): void {
    this.#waitTimer = undefined;
    const now = performance.now();
    if (now - this.#movedAt >= STALL_MS) {
      this.#movedAt = now;
      if (this.#waiting.length > 0 && this.#isBusy && this.#subscription.isConnected) {
        // Otherwise the node would deliver the released entries to this worker again.
        this.#entriesMax = 0;
        this.#adjustWindow();
        this.#releaseWaiting();
      }
    }
    this.#continue();
  }

  /** Gives the place of a delivery to the next one. Entries are fetched ahead only behind fast handlers. */
  #vacate({ deliveryCount }: Delivery, startedAt: number): void {
    const ms = performance.now() - startedAt;
    // If retries grew the window, the next ones would shrink it again.
    if (deliveryCount === 1) this.#window.record(ms);
    this.#entriesMax = ms < STALL_MS ? Infinity : this.#concurrency;
    this.#continue();
  }

  #process(entry: LeasedEntry, startedAt: number): Promise<void> {
    const delivery = new Delivery(entry);
    const { tracing } = this.calls;
    if (!tracing) return this.#complete(entry, delivery, startedAt);
    return tracing.process(this.#start.stream, this.#start.group, delivery, (fail) => {
      this.#spans.set(delivery, fail);
      return this.#complete(entry, delivery, startedAt);
    });
  }

  async #complete(entry: LeasedEntry, delivery: Delivery, startedAt: number): Promise<void> {
    this.#running.set(entry, delivery);
    let batch: Batch | undefined;
    try {
      const result = await this.#handle(delivery);
      const problem = problemOf(result);
      if (problem) this.#stopWith(invalid('handler', problem), entry);
      else if (result instanceof Batch) batch = this.#checked(result, entry);
      else if (isError(result)) this.#fail(entry, delivery, result);
      else this.#subscription.settle(entry, { action: SettleAction.ACK });
    } catch (error) {
      this.#fail(entry, delivery, error);
    }
    this.#running.delete(entry);
    if (batch) await this.#commit(entry, delivery, batch);
    this.#vacate(delivery, startedAt);
  }

  /** A second acknowledgement would look like a lost lease. */
  #checked(batch: Batch, { entry }: LeasedEntry): Batch {
    for (const { operation } of batch.operations) {
      if (operation?.case !== 'ack' || operation.value.stream !== this.#start.stream || operation.value.group !== this.#start.group) continue;
      if (operation.value.ids?.some(({ ms, seq }) => ms === entry?.id?.ms && seq === entry?.id?.seq)) {
        throw invalid('batch', "must not acknowledge the handler's own entry, because the worker does that");
      }
    }
    return batch;
  }

  /** Returns the result of the handler, or fails at its time limit. */
  #handle(delivery: Delivery): Promise<unknown> {
    const { handler } = this;
    const limitMs = this.#handlerTimeoutMs;
    // The promise defers a synchronous exception, so that `#continue` does not recurse.
    const call = (): Promise<unknown> => new Promise((resolve) => resolve(handler(delivery)));
    if (limitMs === undefined) return call();
    return new Promise((resolve, reject) => {
      // It must not keep the process alive for a handler that a stop has abandoned.
      const timer = setTimeout(() => {
        const error = new MillstreamError(`the handler did not finish within its time limit of ${limitMs} ms`);
        reject(error);
        delivery.abort(error);
      }, limitMs).unref();
      call().finally(() => clearTimeout(timer)).then(resolve, reject);
    });
  }

  /** Applies a batch together with the acknowledgement. The lease is extended meanwhile. */
  #commit(entry: LeasedEntry, delivery: Delivery, batch: Batch): Promise<void> {
    const ack = toSettlement(entry, { action: SettleAction.ACK });
    const result = { operations: [...batch.operations], guards: [...batch.guards], ack };
    const store = (traced: Result): Promise<void> => this.#store(entry, delivery, traced);
    return this.calls.tracing ? this.calls.tracing.send('Batch', result, store) : store(result);
  }

  async #store(entry: LeasedEntry, delivery: Delivery, result: Result): Promise<void> {
    this.#committing.add(entry);
    this.#progressed();
    let [failures, isWaitReported] = [0, false];
    while (this.#subscription.holds(entry)) {
      try {
        // A result that has failed before would probably make the node refuse the others too.
        await (failures === 0 ? this.#results.store(result) : this.#results.storeAlone(result));
        this.#subscription.forget(entry);
      } catch (error) {
        if (this.#ended.signal.aborted) break;
        if (lacksRoom(error)) {
          if (!isWaitReported) void this.#report(error, delivery);
          isWaitReported = true;
          // Unlike a failure or an expired lease, a release uses up no delivery.
          if (this.#stopping) this.#subscription.settle(entry, { action: SettleAction.RELEASE });
          else await this.calls.transport.pause(fullPauseMs(failures++), this.#ended.signal);
        } else if (error instanceof UnavailableError || error instanceof OutcomeUnknownError) {
          // An outage is no failure of the entry. The token lets only one of the attempts succeed.
          void this.#report(error, delivery);
          await this.calls.transport.pause(fullPauseMs(failures++), this.#ended.signal);
        } else if (error instanceof ConflictError && 'id' in error.metadata) {
          // Only the settlement names an entry. Any other condition is the handler's, which then decides again.
          // After a move of the group, the entry holds its ordering key until the release.
          this.#subscription.settle(entry, { action: SettleAction.RELEASE });
          void this.#report(new MillstreamError(DELIVERY_GONE, error.reason, error.metadata), delivery);
        } else if (error instanceof AlreadyExistsError && 'first_id' in error.metadata) {
          // The work of this batch was stored before.
          this.#subscription.settle(entry, { action: SettleAction.ACK });
        } else if (error instanceof AccessDeniedError || (error instanceof MillstreamError && OLDER_NODE.test(error.message))) {
          this.#stopWith(error, entry);
        } else {
          this.#fail(entry, delivery, error);
        }
      }
    }
    this.#committing.delete(entry);
  }

  #fail(entry: LeasedEntry, delivery: Delivery, error: unknown): void {
    this.#spans.get(delivery)?.(error);
    // The loss was reported, and is the likely cause of the error.
    if (!this.#subscription.holds(entry)) return;
    if (error instanceof ClosedError && this.closing.aborted) return this.#stopWith(error, entry);
    const outcome: Outcome = { action: SettleAction.FAIL, reason: reasonOf(error) };
    if (error instanceof Reject || error instanceof DecodeError) outcome.action = SettleAction.REJECT;
    if (error instanceof Retry) outcome.delayMs = BigInt(error.delayMs);
    else if (!(error instanceof Reject)) void this.#report(error, delivery);
    // Failures are often fast, and a circuit breaker cannot hold back the entries that a worker already has.
    this.#returnToBase();
    this.#subscription.settle(entry, outcome);
  }

  async #report(error: unknown, delivery?: Delivery): Promise<void> {
    try {
      await this.#onError(error, delivery);
    } catch (thrown) {
      print(this.#start, thrown, delivery);
    }
  }
}

function isError(value: unknown): boolean {
  return value instanceof Error || isNativeError(value);
}

function isBatch(value: unknown): boolean {
  return typeof value === 'object' && value !== null && IS_BATCH in value;
}

/** Tells why an acknowledgement would lose the work in a handler's result, if it would. */
function problemOf(result: unknown): string | undefined {
  if (isGeneratorObject(result)) return 'returned a generator, whose body would never run';
  if (isBatch(result) && !(result instanceof Batch)) return 'returned a Batch of another copy of millstream-client';
  if (Array.isArray(result) && result.some(isBatch)) return 'returned an array of batches; add all operations to one Batch';
  return undefined;
}

function defaultName(): string {
  return `${hostname()}-${process.pid}-${randomBytes(3).toString('hex')}`;
}

/** Recommends the declaration if the group is missing or has no lease. */
function withAdvice({ stream, group }: ConsumeStart, error: Error): Error {
  const advice = `declare it with client.declareQueue(${JSON.stringify(stream)}, ${JSON.stringify(group)})`;
  if (error instanceof NotFoundError) return new NotFoundError(`${error.message}; ${advice}`, error.reason, error.metadata);
  if (error instanceof InvalidArgumentError && error.metadata.problem?.startsWith('needs a policy with a lease')) {
    return new InvalidArgumentError(`the group needs a policy with a lease; ${advice}`, error.reason, error.metadata);
  }
  return error;
}

function print({ stream, group }: ConsumeStart, error: unknown, delivery?: Delivery): void {
  // A reconnect and a full stream are routine, and their stack traces show only the library.
  if (error instanceof StreamFullError || (!delivery && error instanceof UnavailableError)) error = error.message;
  const event = delivery ? `delivery ${delivery.deliveryCount} of entry ${delivery.id}` : 'reconnecting';
  // A name can contain a percent sign, so it must not be part of the format.
  console.error('millstream: stream %s, group %s: %s:', stream, group, event, error);
}

function reasonOf(error: unknown): string {
  try {
    const isDeliberate = error instanceof Reject || error instanceof Retry || error instanceof DecodeError;
    const text = error instanceof Error || typeof error === 'string' ? String(error) : inspect(error);
    return ((isDeliberate && error.message) || text).slice(0, REASON_LENGTH_MAX).toWellFormed();
  } catch {
    return 'the handler threw a value that has no text';
  }
}
