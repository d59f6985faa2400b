// Unary calls with retries, and the sessions that make the retry of a write safe.

import { create, fromBinary, toBinary, type DescMethodUnary, type MessageInitShape, type MessageShape } from '@bufbuild/protobuf';
import * as check from './check.js';
import { ClosedError, invalid, MillstreamError, OutcomeUnknownError, RefusedError, StreamFullError } from './errors.js';
import { BACKOFF_MS_MAX, Failure, fullPauseMs } from './failure.js';
import { SessionService } from './gen/millstream/v1/session_service_pb.js';
import { abortable } from './signals.js';
import type { Tracing } from './tracing.js';
import type { Overtime, Transport } from './transport.js';
import type { CallOptions, WriteOptions } from './types.js';

/** The server refuses a sequence that is this far ahead of the lowest unfinished one. */
const SESSION_WINDOW = 4096;
/** A server that forgets each new session must not cause endless retries. */
const SESSIONS_LOST_MAX = 3;
const CLOSE_MS = 1000;
/** The server keeps a request key for 5 minutes. A later retry could be applied again. */
const KEY_RETRY_MS_MAX = 240_000;
/** The wait for a full stream ends this long before the deadline. An attempt without time for its answer has an unknown outcome. */
const ANSWER_MS = 500;
const DEFAULT_TIMEOUT_MS = 10_000;
/** 1 Mbit/s, less the headers. */
const SLOW_LINK_BYTES_PER_MS = 100;
/** The calls that return entries, and the size of their largest responses with the default limits of a node. */
const PAGES = new Set(['Range', 'History', 'Read', 'ListScheduled', 'GetString', 'GetHashFields']);
const PAGE_BYTES_MAX = 5 << 20;

/** A request can have a function under this key, which gets its encoding and returns that with further fields. */
export const COMPLETE = Symbol('complete');
type Completed = { [COMPLETE]?: (encoded: Uint8Array) => Uint8Array };

type Request<M extends DescMethodUnary> = MessageInitShape<M['input']>;
type Response<M extends DescMethodUnary> = MessageShape<M['output']>;

class Session {
  next = 1;
  lowestUnfinished = 1;
  readonly #finished = new Set<number>();

  constructor(readonly id: bigint) {}

  get isExhausted(): boolean {
    return this.next - this.lowestUnfinished >= SESSION_WINDOW;
  }

  finish(sequence: number): void {
    this.#finished.add(sequence);
    while (this.#finished.delete(this.lowestUnfinished)) this.lowestUnfinished++;
  }
}

/** Executes calls. Its writes share a session, which is opened with the first one. */
export class Calls {
  readonly timeoutMs: number;
  /** The default time limit would be too short for a large message on a slow link. A chosen one is kept exactly. */
  readonly #allowsOvertime: boolean;
  #session?: Session;
  #opening?: Promise<void>;

  /** @internal */
  readonly tracing?: Tracing;

  /** @internal */
  constructor(readonly transport: Transport, timeoutMs: number | undefined, tracing?: Tracing) {
    this.tracing = tracing;
    this.timeoutMs = timeoutMs ?? DEFAULT_TIMEOUT_MS;
    this.#allowsOvertime = timeoutMs === undefined;
  }

  /** Makes a call that changes nothing. `waitMs` is the time that the request asks the server to wait. */
  read<M extends DescMethodUnary>(method: M, request: Request<M>, options: CallOptions, waitMs = 0): Promise<Response<M>> {
    return this.#exchange(method, request, performance.now() + this.timeoutMs + waitMs, check.options(options).signal);
  }

  /** Makes a call that is applied at most once. While a stream is full, it repeats the call, each time with a new sequence. */
  write<M extends DescMethodUnary>(method: M, request: Request<M>, options: WriteOptions, waitMs = 0): Promise<Response<M>> {
    if (!this.tracing) return this.#write(method, request, options, waitMs);
    return this.tracing.send(method.name, request, (traced) => this.#write(method, traced, options, waitMs));
  }

  async #write<M extends DescMethodUnary>(method: M, request: Request<M>, options: WriteOptions, waitMs: number): Promise<Response<M>> {
    const deadline = performance.now() + this.timeoutMs + waitMs;
    const lastStart = deadline - Math.min(ANSWER_MS, this.timeoutMs / 2);
    for (let refusals = 0; ; refusals++) {
      try {
        return await this.writeUnlessFull(method, request, options, deadline);
      } catch (error) {
        if (!(error instanceof StreamFullError)) throw error;
        await this.transport.pause(Math.max(0, Math.min(fullPauseMs(refusals), lastStart - performance.now())), options.signal);
        if (performance.now() >= lastStart) throw error;
      }
    }
  }

  /** The same, but fails with StreamFullError without waiting. */
  async writeUnlessFull<M extends DescMethodUnary>(
    method: M, request: Request<M>, options: WriteOptions, deadline = performance.now() + this.timeoutMs,
  ): Promise<Response<M>> {
    const { key, signal } = check.options(options, 'key');
    this.transport.checkActive(signal);
    if (key !== undefined) {
      if (check.text('key', key) === '') throw invalid('key', 'must not be empty');
      const keyDeadline = Math.min(deadline, performance.now() + KEY_RETRY_MS_MAX);
      return this.#exchange(method, { ...request, request: { key } }, keyDeadline, signal, true);
    }
    for (let lost = 1; ; lost++) {
      // An exhausted session is not closed, because calls still use it. It expires on the server.
      while (!this.#session || this.#session.isExhausted) {
        this.#opening ??= this.#open(deadline).finally(() => (this.#opening = undefined));
        await abortable(this.#opening, signal);
      }
      const session = this.#session;
      const sequence = session.next++;
      const identity = { sessionId: session.id, sequence: BigInt(sequence), completedBelow: BigInt(session.lowestUnfinished) };
      try {
        return await this.#exchange(method, { ...request, request: identity }, deadline, signal);
      } catch (error) {
        if (!(error instanceof MillstreamError) || error.reason !== 'SESSION_NOT_FOUND') throw error;
        if (this.#session === session) this.#session = undefined;
        // Only a refusal proves that no attempt was applied.
        if (!(error instanceof RefusedError) || lost === SESSIONS_LOST_MAX) throw error;
      } finally {
        session.finish(sequence);
      }
    }
  }

  /** Closes the session. If that fails, the session expires on the server. */
  async close(): Promise<void> {
    const session = this.#session;
    this.#session = undefined;
    if (!session) return;
    await this.#exchange(SessionService.method.closeSession, { sessionId: session.id }, performance.now() + CLOSE_MS).catch(() => {});
  }

  async #open(deadline: number): Promise<void> {
    this.#session = new Session((await this.#exchange(SessionService.method.openSession, {}, deadline)).sessionId);
  }

  #overtime({ name }: DescMethodUnary, requestBytes: number): Overtime {
    if (!this.#allowsOvertime) return { requestMs: 0, responseMs: 0 };
    return { requestMs: requestBytes / SLOW_LINK_BYTES_PER_MS, responseMs: PAGES.has(name) ? PAGE_BYTES_MAX / SLOW_LINK_BYTES_PER_MS : 0 };
  }

  /** Repeats a request until it succeeds, is refused, or the deadline passes. */
  async #exchange<M extends DescMethodUnary>(
    method: M, request: Request<M>, deadline: number, signal?: AbortSignal, hasKey = false,
  ): Promise<Response<M>> {
    const { transport } = this;
    const encoded = toBinary(method.input, create<M['input']>(method.input, request));
    const body = (request as Completed)[COMPLETE]?.(encoded) ?? encoded;
    const writes = 'request' in method.input.field;
    const overtime = this.#overtime(method, body.length);
    let maybeApplied = false;
    let previous: Failure | undefined;
    try {
      for (let failures = 0; ; failures++) {
        const node = transport.current;
        try {
          return fromBinary<M['output']>(method.output, await transport.unary(node, method, body, deadline, overtime, signal));
        } catch (failure) {
          if (!(failure instanceof Failure)) throw failure;
          if (failure.repeatsAtOnce) continue;
          previous = failure.after(previous);
          maybeApplied ||= writes && !failure.noSideEffects;
          // A session records this refusal for all attempts. A key does not, so a lost attempt may still be applied.
          if (failure.reason === 'STREAM_FULL' && !(hasKey && maybeApplied)) {
            throw new StreamFullError(failure.message, failure.reason, failure.metadata);
          }
          if (!failure.retryable) throw failure.toError(maybeApplied);
          transport.checkActive(signal);
          transport.moveOn(node, failure);
          if (failure.retryDelayMs > deadline - performance.now()) throw failure.toError(maybeApplied);
          const pauseMs = failure.pauseMs(failures);
          await transport.pause(Math.max(0, Math.min(pauseMs, deadline - performance.now())), signal);
          // An attempt without time for an answer would only make the outcome unknown, and hide the reason.
          if (deadline - performance.now() < Math.min(pauseMs, BACKOFF_MS_MAX)) {
            transport.checkActive(signal);
            throw failure.toError(maybeApplied);
          }
        }
      }
    } catch (error) {
      throw maybeApplied && error instanceof ClosedError ? new OutcomeUnknownError('the client was closed during the call') : error;
    }
  }
}
