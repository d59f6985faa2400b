// What the handler of a worker receives, returns and throws.

import { create } from '@bufbuild/protobuf';
import * as check from './check.js';
import { toFields, toId } from './convert.js';
import { Entry } from './entry.js';
import { invalid, MillstreamError } from './errors.js';
import { LeasedEntrySchema, type LeasedEntry } from './gen/millstream/v1/delivery_service_pb.js';
import type { EntryId, Fields } from './types.js';

const DELAY_MS_MAX = 30 * 86_400_000;

/**
 * Processes an entry, and may be async. If it returns, the entry is acknowledged: atomically with the result if that is a `Batch`, while
 * other results are ignored. If it throws or returns an error, the delivery fails, and the group's policy decides about a retry.
 * A generator, an array of batches, or a batch of another copy of the package ends the worker with InvalidArgumentError.
 */
export type Handler = (delivery: Delivery) => unknown;

/**
 * Processes several entries like a `Handler`. If it returns, they are acknowledged, except those for which it has called `Delivery.fail`.
 * A `Retry` or `Wait` that it throws or returns applies to all. After any other error, its time limit, or the refusal of its batch, it is
 * called again with each half, down to single entries, so it can see an entry several times in one delivery.
 * A returned array with errors or promises ends the worker with InvalidArgumentError.
 */
export type BulkHandler = (deliveries: Delivery[]) => unknown;

export interface ConsumeOptions {
  /** How many calls of the handler run at a time: 1 to 10,000. Default: 1. */
  concurrency?: number;
  /** Stops the worker: it releases waiting entries, lets running handlers finish, and returns. */
  signal?: AbortSignal;
  /** How long handlers may run after a stop. Then their signals abort, and their entries are released. Default: 30,000. */
  graceMs?: number;
  /**
   * After this time the delivery fails, its signal aborts, and another handler takes the place. The late result is ignored.
   * The time in which a returned batch waits does not count. Default: no limit.
   */
  handlerTimeoutMs?: number;
  /** The name of the consumer. The default is unique, contains the host name and the process id, and is deleted after a stop. */
  name?: string;
  /**
   * How many entries the worker holds, including those that wait for a handler: 1 to 10,000. Default: twice `concurrency`, and while the
   * handlers are fast, up to 16 times `concurrency` or 256, whichever is more. `consumeBulk` multiplies `concurrency` by its `size` for this.
   */
  maxEntries?: number;
  /** The size of the entries that the worker holds. The last entry can exceed it. Default: 16 MiB. */
  maxBytes?: number;
  /** Gets failed connections, lost leases, refused batches, and errors of handlers except Reject, Retry and Wait. Default: `console.error`. */
  onError?: (error: unknown, delivery?: Delivery) => unknown;
}

/** An entry that a worker has until its handler ends. */
export class Delivery extends Entry {
  /** The number of deliveries of the entry, including this one. */
  readonly deliveryCount: number;
  // Created on demand, because few handlers use it.
  #controller?: AbortController;
  #failure: unknown;
  #hasEnded = false;

  /** @internal */
  constructor({ entry, deliveryCount }: LeasedEntry) {
    super(entry ?? { fields: [] });
    this.deliveryCount = Number(deliveryCount);
  }

  /** Makes a delivery for the unit test of a handler, from the fields of an append. */
  static of(fields: Fields, options: { id?: EntryId; deliveryCount?: number } = {}): Delivery {
    const { id = '1-0', deliveryCount = 1 } = check.object('options', options, ['id', 'deliveryCount']);
    const entry = { id: toId('id', id), fields: toFields(fields) };
    return new Delivery(create(LeasedEntrySchema, { entry, deliveryCount: check.uint64('deliveryCount', deliveryCount) }));
  }

  /** Aborts when the handler's result can no longer count: the lease is lost, or `handlerTimeoutMs` or `graceMs` has passed. */
  get signal(): AbortSignal {
    return (this.#controller ??= new AbortController()).signal;
  }

  /**
   * Gives this entry the outcome that throwing `error` has in a `Handler`, such as a failure, `Reject`, `Retry` or `Wait`. It takes effect
   * when the handler returns, and is forgotten if the handler fails. A returned batch is stored with the acknowledgements of the other
   * entries, and dropped if there are none. Throws MillstreamError if the handler has already returned.
   */
  fail(error: unknown): void {
    if (this.#hasEnded) throw new MillstreamError(`cannot fail entry ${this.id}, because its handler has already returned`);
    this.#failure = error ?? new MillstreamError('the handler has failed the delivery without an error');
  }

  /** The last error that `fail` has got, for the unit test of a handler. */
  get failure(): unknown {
    return this.#failure;
  }

  /** @internal */
  end(): void {
    this.#hasEnded = true;
  }

  /** @internal */
  abort(reason: Error): void {
    (this.#controller ??= new AbortController()).abort(reason);
  }
}

/** A handler throws this for an entry that must not be delivered again. The message becomes the reason of the dead letter. */
export class Reject extends Error {
  override name = 'Reject';
}

/** A handler throws this to fail a delivery, and to have the entry wait `delayMs` instead of its backoff. */
export class Retry extends Error {
  override name = 'Retry';
  /** Limited to the range from 0 to 30 days. */
  readonly delayMs: number;

  constructor(delayMs: number, message?: string) {
    super(message);
    this.delayMs = toDelay(delayMs);
  }
}

/**
 * A handler throws or returns this for an entry that cannot be processed yet, as after HTTP 429. The entry is delivered again after
 * `delayMs`, and keeps its place in its ordering key. The delivery does not count, also not for the circuit breaker.
 */
export class Wait extends Error {
  override name = 'Wait';
  /** From 0 to 30 days. For another value, the constructor throws InvalidArgumentError, which fails the delivery. */
  readonly delayMs: number;
  /** The group delivers no other entry of the tenant meanwhile. In a group without tenants, the worker ends with InvalidArgumentError. */
  readonly holdTenant: boolean;

  constructor(delayMs: number, reason?: string, options: { holdTenant?: boolean } = {}) {
    super(reason);
    // Options in the place of the reason would silently hold no tenant.
    if (reason !== undefined && typeof reason !== 'string') throw invalid('reason', 'must be a string');
    const { holdTenant = false } = check.object('options', options, ['holdTenant']);
    this.delayMs = toDelay(delayMs);
    // A wait uses up no delivery, so no dead letter would ever show the mistake.
    if (delayMs < 0 || delayMs > DELAY_MS_MAX) throw invalid('delayMs', `a wait must be from 0 to 30 days, not ${delayMs} ms`);
    this.holdTenant = check.boolean('holdTenant', holdTenant);
  }
}

function toDelay(delayMs: number): number {
  if (typeof delayMs !== 'number' || Number.isNaN(delayMs)) throw invalid('delayMs', 'must be a number');
  // The delay often comes from another service, and a refused settlement would end the worker.
  return Math.ceil(Math.min(Math.max(delayMs, 0), DELAY_MS_MAX));
}
