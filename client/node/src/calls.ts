// Unary calls with retries, and the sessions that make the retry of a write safe.

import { create, fromBinary, toBinary, type DescMethodUnary, type MessageInitShape, type MessageShape } from '@bufbuild/protobuf';
import * as check from './check.js';
import { ClosedError, invalid, MillstreamError, OutcomeUnknownError, RefusedError } from './errors.js';
import { Failure } from './failure.js';
import { SessionService } from './gen/millstream/v1/session_service_pb.js';
import { abortable } from './signals.js';
import type { Transport } from './transport.js';
import type { CallOptions, WriteOptions } from './types.js';

/** The server refuses a sequence that is this far ahead of the lowest unfinished one. */
const SESSION_WINDOW = 4096;
/** A server that forgets each new session must not cause endless retries. */
const SESSIONS_LOST_MAX = 3;
const CLOSE_MS = 1000;
/** The server keeps a request key for 5 minutes. A later retry could be applied again. */
const KEY_RETRY_MS_MAX = 240_000;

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
  #session?: Session;
  #opening?: Promise<void>;

  constructor(readonly transport: Transport, readonly timeoutMs: number) {}

  /** Makes a call that changes nothing. `waitMs` is the time that the request asks the server to wait. */
  read<M extends DescMethodUnary>(method: M, request: Request<M>, options: CallOptions, waitMs = 0): Promise<Response<M>> {
    return this.#exchange(method, request, performance.now() + this.timeoutMs + waitMs, check.options(options).signal);
  }

  /** Makes a call that is applied at most once. */
  async write<M extends DescMethodUnary>(method: M, request: Request<M>, options: WriteOptions): Promise<Response<M>> {
    const { key, signal } = check.options(options, 'key');
    const deadline = performance.now() + this.timeoutMs;
    this.transport.checkActive(signal);
    if (key !== undefined) {
      if (check.text('key', key) === '') throw invalid('key', 'must not be empty');
      return this.#exchange(method, { ...request, request: { key } }, Math.min(deadline, performance.now() + KEY_RETRY_MS_MAX), signal);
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

  /** Repeats a request until it succeeds, is refused, or the deadline passes. */
  async #exchange<M extends DescMethodUnary>(
    method: M, request: Request<M>, deadline: number, signal?: AbortSignal,
  ): Promise<Response<M>> {
    const { transport } = this;
    const body = toBinary(method.input, create<M['input']>(method.input, request));
    const writes = 'request' in method.input.field;
    let maybeApplied = false;
    try {
      for (let failures = 0; ; failures++) {
        const node = transport.current;
        try {
          return fromBinary<M['output']>(method.output, await transport.unary(node, method, body, deadline, signal));
        } catch (failure) {
          if (!(failure instanceof Failure)) throw failure;
          maybeApplied ||= writes && !failure.noSideEffects;
          if (!failure.retryable) throw failure.toError(maybeApplied);
          transport.checkActive(signal);
          transport.moveOn(node, failure);
          const pauseMs = failure.pauseMs(failures);
          await transport.pause(Math.max(0, Math.min(pauseMs, deadline - performance.now())), signal);
          // An attempt without time for an answer would only make the outcome unknown, and hide the reason.
          if (deadline - performance.now() < pauseMs) {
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
