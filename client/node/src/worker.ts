// Runs the handlers of `Client.consume` and `Client.consumeBulk`, and stops them gracefully.

import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { isGeneratorFunction } from 'node:util/types';
import { create } from '@bufbuild/protobuf';
import { Batch } from './batch.js';
import type { Calls } from './calls.js';
import * as check from './check.js';
import { fromId, optional, toGroup } from './convert.js';
import {
  AccessDeniedError, AlreadyExistsError, ClosedError, ConflictError, invalid, InvalidArgumentError, MillstreamError, NotFoundError,
  OutcomeUnknownError, StreamFullError, UnavailableError,
} from './errors.js';
import { fullPauseMs } from './failure.js';
import { EntryIdSchema } from './gen/millstream/v1/common_pb.js';
import { ConsumeStartSchema, SettleAction, type ConsumeStart, type LeasedEntry } from './gen/millstream/v1/delivery_service_pb.js';
import { Delivery, Retry, Wait, type BulkHandler, type ConsumeOptions, type Handler } from './handler.js';
import { isDeliberate, isError, outcomeOf, problemOf } from './outcome.js';
import { lacksRoom, Results, type Result } from './results.js';
import { onAbort, within } from './signals.js';
import { Subscription, toSettlement } from './subscription.js';
import { Window, WINDOW_ENTRIES_MAX } from './window.js';

const BULK_SIZE_MAX = 1000;
/** For this time, an entry waits for others to share its call of the handler. */
const GATHER_MS = 50;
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

/** One call of the handler. */
interface Task {
  readonly entries: LeasedEntry[];
  /** One for each entry. A repetition gets new ones, and so new signals and no failures. */
  readonly deliveries: Delivery[];
  /** The entries were part of an earlier call. */
  readonly isRepeat: boolean;
  readonly startedAt: number;
  /** With tracing: what marks its span as failed. */
  failSpan?: (error: unknown) => void;
}

export class Worker {
  readonly #handler: BulkHandler;
  readonly #isBulk: boolean;
  /** The greatest number of entries in a task. */
  readonly #bulkSize: number;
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
  /** Deliveries whose handler has returned a batch. */
  readonly #committing = new Set<LeasedEntry>();
  /** The entries of tasks that must run again, before those that wait. Only a stop releases them, or a split might never end. */
  readonly #repeats: LeasedEntry[][] = [];
  /** The number of tasks. Those that store a batch count too, so that a concurrency of 1 keeps the results in order. */
  #tasks = 0;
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
  #gatherTimer?: NodeJS.Timeout;
  /** Checks the condition that `run` waits for. */
  #progressed = (): void => {};

  /** `closing` aborts when the client begins to close. */
  constructor(
    private readonly calls: Calls, private readonly closing: AbortSignal, stream: string, group: string,
    work: { handler: Handler } | { handler: BulkHandler; size: number }, options: ConsumeOptions,
  ) {
    check.options(options, 'concurrency', 'graceMs', 'handlerTimeoutMs', 'name', 'maxEntries', 'maxBytes', 'onError');
    const { concurrency = 1, graceMs = 30_000, maxEntries, maxBytes = 16 << 20, name = defaultName() } = options;
    const { onError = (error, delivery) => print(this.#start, error, delivery) } = options;
    this.#isBulk = 'size' in work;
    this.#bulkSize = 'size' in work ? check.integer('size', work.size, 1, BULK_SIZE_MAX) : 1;
    const { handler } = work;
    // The body of a generator would never run, and all entries would be acknowledged.
    if (typeof handler !== 'function' || isGeneratorFunction(handler)) throw invalid('handler', 'must be a plain or an async function');
    if (typeof onError !== 'function') throw invalid('onError', 'must be a function');
    // The handler may sort or empty its array.
    this.#handler = (deliveries) => ('size' in work ? (handler as BulkHandler)([...deliveries]) : (handler as Handler)(deliveries[0]!));
    this.#onError = onError;
    this.#concurrency = check.integer('concurrency', concurrency, 1, WINDOW_ENTRIES_MAX);
    this.#graceMs = check.integer('graceMs', graceMs, 0, check.TIMER_MS_MAX);
    this.#handlerTimeoutMs = optional(options.handlerTimeoutMs, (ms) => check.integer('handlerTimeoutMs', ms, 1, check.TIMER_MS_MAX));
    const chosenWindow = optional(maxEntries, (count) => check.integer('maxEntries', count, 1, WINDOW_ENTRIES_MAX));
    this.#window = new Window(this.#concurrency, this.#bulkSize, chosenWindow);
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
      clearTimeout(this.#gatherTimer);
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
    this.#release(this.#repeats.splice(0).flat());
    this.#releaseWaiting();
    this.#progressed();
  }

  /** Ends the worker for a fault that is not the entry's. Failing the delivery would make each entry a dead letter. */
  #stopWith(error: Error, entries: LeasedEntry[]): void {
    this.#fatal ??= error;
    this.#stop();
    this.#release(entries);
  }

  /** Unlike a failure or an expired lease, this uses up no delivery. */
  #release(entries: LeasedEntry[]): void {
    for (const entry of entries) this.#subscription.settle(entry, { action: SettleAction.RELEASE });
  }

  #releaseWaiting(kept = 0): void {
    this.#release(this.#waiting.splice(kept).map(({ entry }) => entry));
  }

  /** Makes each part a task of its own, without the entries that are lost. */
  #repeat(parts: LeasedEntry[][]): void {
    if (this.#stopping) return this.#release(parts.flat());
    const held = parts.map((part) => part.filter((entry) => this.#subscription.holds(entry)));
    this.#repeats.unshift(...held.filter((part) => part.length > 0));
  }

  #lose(entry: LeasedEntry, why: string): void {
    // The server refills the window, so lost entries would accumulate behind a handler that hangs.
    const index = this.#waiting.findIndex((waiting) => waiting.entry === entry);
    if (index >= 0) this.#waiting.splice(index, 1);
    else if (this.#repeats.some((part) => part.includes(entry))) this.#repeat(this.#repeats.splice(0));
    this.#abandon(entry, why);
  }

  #abandon(entry: LeasedEntry, why: string): void {
    const delivery = this.#running.get(entry);
    if (!delivery) return;
    const error = new MillstreamError(why);
    this.#release([entry]);
    delivery.abort(error);
    void this.#report(error, delivery);
  }

  get #isBusy(): boolean {
    return this.#tasks >= this.#concurrency;
  }

  /** Starts handlers for the entries that wait. */
  #continue(): void {
    if (this.#stopping) this.#releaseWaiting();
    this.#adjustWindow();
    while (this.#repeats.length + this.#waiting.length > 0 && !this.#isBusy && this.#subscription.isConnected) {
      const [now, isRepeat] = [performance.now(), this.#repeats.length > 0];
      if ((!isRepeat && this.#waitsForMore(now)) || !this.#hasTimeInTurn(now)) break;
      const entries = this.#repeats[0] ?? this.#waiting.slice(0, this.#bulkSize).map(({ entry }) => entry);
      if (!this.#subscription.prepare(entries, now)) break;
      if (isRepeat) this.#repeats.shift();
      // Unlike `splice`, this does not move the rest of a long array.
      else for (let left = entries.length; left > 0; left--) this.#waiting.shift();
      this.#movedAt = now;
      void this.#process({ entries, deliveries: entries.map((entry) => new Delivery(entry)), isRepeat, startedAt: now });
    }
    if (this.#waiting.length > 0 && !this.#waitTimer) {
      const now = performance.now();
      const leftMs = this.#waiting[0]!.since + WAIT_MS - now;
      this.#waitTimer = setTimeout(() => this.#checkStall(), Math.max(1, Math.min(leftMs > 0 ? leftMs : WAIT_MS, this.#movedAt + STALL_MS - now)));
    }
    this.#progressed();
  }

  /** Whether further entries may still join those that wait. If so, a timer ends that time. */
  #waitsForMore(now: number): boolean {
    const leftMs = this.#waiting[0]!.since + GATHER_MS - now;
    if (this.#waiting.length >= this.#bulkSize || leftMs <= 0 || this.#subscription.isFull) return false;
    this.#gatherTimer ??= setTimeout(() => {
      this.#gatherTimer = undefined;
      this.#continue();
    }, Math.ceil(leftMs));
    return true;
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
    this.#releaseWaiting(Math.max(0, base - this.#running.size - this.#committing.size - this.#repeats.flat().length));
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

  /** Gives the place of a task to the next one. Entries are fetched ahead only behind fast handlers. */
  #vacate({ deliveries, isRepeat, startedAt }: Task): void {
    const ms = performance.now() - startedAt;
    // If retries grew the window, the next ones would shrink it again.
    if (!isRepeat && deliveries.every(({ deliveryCount }) => deliveryCount === 1)) this.#window.record(ms, deliveries.length);
    this.#entriesMax = ms < STALL_MS ? Infinity : this.#concurrency * this.#bulkSize;
    this.#tasks--;
    this.#continue();
  }

  #process(task: Task): Promise<void> {
    this.#tasks++;
    const { tracing } = this.calls;
    if (!tracing) return this.#complete(task);
    return tracing.process(this.#start.stream, this.#start.group, task.deliveries, (fail) => {
      task.failSpan = fail;
      return this.#complete(task);
    });
  }

  async #complete(task: Task): Promise<void> {
    const { entries, deliveries } = task;
    entries.forEach((entry, index) => this.#running.set(entry, deliveries[index]!));
    let batch: Batch | undefined;
    try {
      const result = await this.#handle(deliveries);
      const problem = problemOf(result, this.#isBulk);
      if (problem) this.#stopWith(invalid('handler', problem), entries);
      else if (isError(result)) this.#failTask(task, result);
      else batch = this.#accept(task, result);
    } catch (error) {
      this.#failTask(task, error);
    }
    for (const entry of entries) this.#running.delete(entry);
    if (batch) await this.#commit(task, batch);
    this.#vacate(task);
  }

  /** Ends a task whose handler has returned, or returns the batch that must be stored first. */
  #accept(task: Task, result: unknown): Batch | undefined {
    for (const delivery of task.deliveries) delivery.end();
    // Only an acknowledgement keeps a batch from being stored twice.
    if (!(result instanceof Batch) || succeeded(task).length === 0) this.#settle(task);
    // The batch may contain the work for a lost entry.
    else if (!this.#holdsAll(task)) this.#repeat([task.entries]);
    else return this.#checked(result, task);
    return undefined;
  }

  #holdsAll({ entries }: Task): boolean {
    return entries.every((entry) => this.#subscription.holds(entry));
  }

  /** A second acknowledgement would look like a lost lease. */
  #checked(batch: Batch, { deliveries }: Task): Batch {
    for (const { operation } of batch.operations) {
      if (operation?.case !== 'ack' || operation.value.stream !== this.#start.stream || operation.value.group !== this.#start.group) continue;
      const ids = new Set(operation.value.ids?.map((id) => fromId(create(EntryIdSchema, id))));
      if (deliveries.some(({ id }) => ids.has(id))) {
        throw invalid('batch', "must not acknowledge the handler's own entry, because the worker does that");
      }
    }
    return batch;
  }

  /** Returns the result of the handler, or fails at its time limit. */
  #handle(deliveries: Delivery[]): Promise<unknown> {
    const limitMs = this.#handlerTimeoutMs;
    // The promise defers a synchronous exception, so that `#continue` does not recurse.
    const call = (): Promise<unknown> => new Promise((resolve) => resolve(this.#handler(deliveries)));
    if (limitMs === undefined) return call();
    return new Promise((resolve, reject) => {
      // It must not keep the process alive for a handler that a stop has abandoned.
      const timer = setTimeout(() => {
        const error = new MillstreamError(`the handler did not finish within its time limit of ${limitMs} ms`);
        reject(error);
        for (const delivery of deliveries) delivery.abort(error);
      }, limitMs).unref();
      call().finally(() => clearTimeout(timer)).then(resolve, reject);
    });
  }

  /** Applies a batch together with the acknowledgements. The leases are extended meanwhile. */
  #commit(task: Task, batch: Batch): Promise<void> {
    const acks = succeeded(task).map((entry) => toSettlement(entry, { action: SettleAction.ACK }));
    const result = { operations: [...batch.operations], guards: [...batch.guards], acks };
    const store = (traced: Result): Promise<void> => this.#store(task, traced);
    return this.calls.tracing ? this.calls.tracing.send('Batch', result, store) : store(result);
  }

  async #store(task: Task, result: Result): Promise<void> {
    for (const entry of task.entries) this.#committing.add(entry);
    this.#progressed();
    try {
      if (await this.#storeWhenPossible(task, result)) {
        for (const entry of succeeded(task)) this.#subscription.forget(entry);
        this.#settle(task);
      } else {
        this.#release(task.entries);
      }
    } catch (error) {
      this.#handleRefusal(task, error);
    }
    for (const entry of task.entries) this.#committing.delete(entry);
  }

  /** Waits during an outage, and until a stop also for room. Returns false if it gives up, and throws a refusal. */
  async #storeWhenPossible(task: Task, result: Result): Promise<boolean> {
    for (let [failures, isWaitReported] = [0, false]; this.#holdsAll(task); failures++) {
      try {
        // A result that has failed before would probably make the node refuse the others too.
        await (failures === 0 ? this.#results.store(result) : this.#results.storeAlone(result));
        return true;
      } catch (error) {
        if (this.#ended.signal.aborted) break;
        if (lacksRoom(error)) {
          if (!isWaitReported) void this.#report(error, task.deliveries[0]);
          isWaitReported = true;
          if (this.#stopping) break;
        } else if (error instanceof UnavailableError || error instanceof OutcomeUnknownError) {
          // An outage is no failure of an entry. The tokens let only one of the attempts succeed.
          void this.#report(error, task.deliveries[0]);
        } else {
          throw error;
        }
        await this.calls.transport.pause(fullPauseMs(failures), this.#ended.signal);
      }
    }
    return false;
  }

  #handleRefusal(task: Task, error: unknown): void {
    const { entries, deliveries } = task;
    if (error instanceof ConflictError && 'id' in error.metadata) {
      // Only a settlement names an entry. Any other condition is the handler's, which then decides again.
      // The other deliveries may be gone too. After a move of the group, each entry holds its ordering key until the release.
      this.#release(entries);
      const gone = deliveries.find(({ id }) => id === error.metadata.id) ?? deliveries[0];
      void this.#report(new MillstreamError(DELIVERY_GONE, error.reason, error.metadata), gone);
    } else if (error instanceof AlreadyExistsError && 'first_id' in error.metadata && entries.length === 1) {
      // The work of this batch was stored before. With several entries, that may be true for only one of them.
      this.#settle(task);
    } else if (error instanceof AccessDeniedError || (error instanceof MillstreamError && OLDER_NODE.test(error.message))) {
      this.#stopWith(error, entries);
    } else {
      this.#failTask(task, error);
    }
  }

  /** Gives each entry its own outcome. */
  #settle(task: Task): void {
    task.deliveries.forEach(({ failure }, index) => {
      if (failure === undefined) this.#subscription.settle(task.entries[index]!, { action: SettleAction.ACK });
      else this.#fail(task, index, failure);
    });
  }

  /** An error that may be the fault of only one entry splits the task, until that entry is alone. */
  #failTask(task: Task, error: unknown): void {
    const { entries } = task;
    if (entries.length === 1 || error instanceof Retry || error instanceof Wait) {
      for (const index of entries.keys()) this.#fail(task, index, error);
      return;
    }
    task.failSpan?.(error);
    // If both halves succeed, nothing else tells of the error.
    if (!task.isRepeat && !isDeliberate(error) && this.#holdsAll(task)) {
      const split = new MillstreamError(`a call with ${entries.length} entries has failed, and is repeated in halves`);
      void this.#report(Object.assign(split, { cause: error }), task.deliveries[0]);
    }
    const middle = Math.ceil(entries.length / 2);
    this.#returnToBase();
    this.#repeat([entries.slice(0, middle), entries.slice(middle)]);
  }

  #fail(task: Task, index: number, error: unknown): void {
    const entry = task.entries[index]!;
    if (!(error instanceof Wait)) task.failSpan?.(error);
    // The loss was reported, and is the likely cause of the error.
    if (!this.#subscription.holds(entry)) return;
    if (error instanceof ClosedError && this.closing.aborted) return this.#stopWith(error, [entry]);
    if (!isDeliberate(error)) void this.#report(error, task.deliveries[index]);
    // Failures are often fast, and neither a circuit breaker nor a held tenant stops the entries that a worker already has.
    if (!(error instanceof Wait) || error.holdTenant) this.#returnToBase();
    this.#subscription.settle(entry, outcomeOf(error));
  }

  async #report(error: unknown, delivery?: Delivery): Promise<void> {
    try {
      await this.#onError(error, delivery);
    } catch (thrown) {
      print(this.#start, thrown, delivery);
    }
  }
}

/** The entries that the handler has not failed. */
function succeeded({ entries, deliveries }: Task): LeasedEntry[] {
  return entries.filter((_, index) => deliveries[index]!.failure === undefined);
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
