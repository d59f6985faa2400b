// Stores the batches that handlers return, each with its acknowledgements. Those that wait for a call in progress share the next one.

import { setImmediate } from 'node:timers/promises';
import type { Batch, Operation } from './batch.js';
import type { Calls } from './calls.js';
import { RefusedError, StreamFullError, UnavailableError } from './errors.js';
import { BatchService } from './gen/millstream/v1/batch_service_pb.js';
import type { ConsumeStart, Settlement } from './gen/millstream/v1/delivery_service_pb.js';
import { BATCH_BYTES_MAX, BATCH_OPERATIONS_MAX, sizeOf } from './request-size.js';

export interface Result extends Pick<Batch, 'operations' | 'guards'> {
  readonly acks: Settlement[];
}

interface Waiting extends Omit<PromiseWithResolvers<void>, 'promise'> {
  readonly result: Result;
}

export class Results {
  readonly #waiting: Waiting[] = [];
  #bytes = 0;
  #operations = 0;
  #isSending = false;

  /** `ended` aborts all calls. */
  constructor(private readonly calls: Calls, private readonly start: ConsumeStart, private readonly ended: AbortSignal) {}

  /** Like `storeAlone`, but together with other results if that cannot change the outcome. */
  store(result: Result): Promise<void> {
    if (result.guards.length > 0 || result.operations.some(needsOwnCall)) return this.storeAlone(result);
    const [bytes, operations] = [sizeOf(result), result.operations.length + result.acks.length];
    // A full call gains nothing by waiting.
    if (this.#bytes + bytes > this.#bytesMax || this.#operations + operations > BATCH_OPERATIONS_MAX) void this.#sendWaiting();
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.#waiting.push({ result, resolve, reject });
    this.#bytes += bytes;
    this.#operations += operations;
    if (!this.#isSending) void this.#sendAll();
    return promise;
  }

  /** Fails as `Calls.writeUnlessFull`. */
  storeAlone(result: Result): Promise<void> {
    return this.#call([result]);
  }

  get #bytesMax(): number {
    const { stream, group, consumer } = this.start;
    return BATCH_BYTES_MAX - sizeOf([stream, group, consumer]);
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true;
    while (this.#waiting.length > 0) {
      // The other results of this turn of the event loop join the call.
      await setImmediate();
      await this.#sendWaiting();
    }
    this.#isSending = false;
  }

  async #sendWaiting(): Promise<void> {
    const shared = this.#waiting.splice(0);
    this.#bytes = this.#operations = 0;
    if (shared.length === 0) return;
    try {
      await this.#call(shared.map(({ result }) => result));
      for (const { resolve } of shared) resolve();
    } catch (error) {
      // Nothing was applied, and the cause may lie in only one of the results.
      const repeatsSingly = shared.length > 1 && (error instanceof RefusedError || lacksRoom(error));
      for (const { result, resolve, reject } of shared) {
        if (repeatsSingly) resolve(this.storeAlone(result));
        else reject(error);
      }
    }
  }

  async #call(results: Result[]): Promise<void> {
    const { stream, group, consumer } = this.start;
    const operations = results.flatMap((result) => result.operations);
    // It is last, so that an error has the index that the operation has in the handler's batch.
    operations.push({ operation: { case: 'settle', value: { stream, group, consumer, settlements: results.flatMap(({ acks }) => acks) } } });
    const guards = results.flatMap((result) => result.guards);
    await this.calls.writeUnlessFull(BatchService.method.batch, { operations, guards }, { signal: this.ended });
  }
}

/** Whether a result was refused only until its stream or the memory has room. */
export function lacksRoom(error: unknown): boolean {
  return error instanceof StreamFullError || (error instanceof UnavailableError && error.reason === 'OVERLOADED');
}

/**
 * A node decides some things once for a whole batch: whether a conditional append was stored before, how much it trims, and whether an
 * acknowledgement or a deletion makes room in a full stream.
 */
function needsOwnCall({ operation }: Operation): boolean {
  if (operation?.case === 'append') return operation.value.ifKeyLastId !== undefined || operation.value.trim !== undefined;
  return !['schedule', 'setString', 'setHashFields', 'deleteHashFields'].includes(operation?.case ?? '');
}
