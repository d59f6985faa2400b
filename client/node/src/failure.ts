// Classifies the failure of one attempt by the annotations in errors.proto.

import { fromBinary, getOption } from '@bufbuild/protobuf';
import { anyUnpack, durationMs } from '@bufbuild/protobuf/wkt';
import { status, type StatusObject } from '@grpc/grpc-js';
import { OutcomeUnknownError, refusal, UnavailableError, type MillstreamError, type Reason } from './errors.js';
import { ErrorReasonSchema, traits } from './gen/millstream/v1/errors_pb.js';
import { ErrorInfoSchema, RetryInfoSchema, StatusSchema, type ErrorInfo, type RetryInfo } from './gen/status_pb.js';

/** The longest pause between two attempts, unless a node asks for a longer one. */
export const BACKOFF_MS_MAX = 200;
const TRAITS = new Map(ErrorReasonSchema.values.slice(1).map((value) => [value.localName, getOption(value, traits)]));
/** Status codes without a reason that prove that the call was not executed. */
const NOT_EXECUTED = new Set([
  status.INVALID_ARGUMENT, status.NOT_FOUND, status.ALREADY_EXISTS, status.PERMISSION_DENIED, status.UNAUTHENTICATED,
  status.FAILED_PRECONDITION, status.UNIMPLEMENTED,
]);
/** A node gives these refusals without looking up the result of an earlier attempt. */
const INCONCLUSIVE = new Set<Reason>([
  'UNSPECIFIED', 'INVALID_ARGUMENT', 'LIMIT_EXCEEDED', 'SESSION_NOT_FOUND', 'SEQUENCE_OUT_OF_WINDOW', 'SEQUENCE_REUSED',
  'UNAUTHENTICATED', 'PERMISSION_DENIED',
]);
/** Only the text tells that grpc-js had no connection. If it changes, more outcomes count as unknown. */
const NOT_CONNECTED = /^(No connection established|Name resolution failed)/;
const TOO_LARGE = 'Received HTTP status code 413';

/** A failed attempt; by default one that was not sent. It does not leave the library: `toError` converts it. */
export class Failure extends Error {
  reason: Reason = 'UNSPECIFIED';
  metadata: Record<string, string> = {};
  retryable = true;
  noSideEffects = true;
  retryDelayMs = 0;
  /** The node has named its cluster, and expects the call again. */
  repeatsAtOnce = false;
  /** It tells only that time has passed. */
  #isTimeout = false;
  /** For a timeout: the message of the last attempt that failed for another reason. */
  #cause?: string;
  /** If no node has answered this attempt: the last one that a node has answered. */
  #answered?: Failure;

  /** Returns the failure of an attempt that had no time to be sent. */
  static timeout(message: string): Failure {
    const failure = new Failure(message);
    failure.#isTimeout = true;
    return failure;
  }

  static of(address: string, ended: StatusObject): Failure {
    const { info, retry } = detailsOf(ended);
    const known = info?.domain === 'millstream' && TRAITS.get(info.reason);
    const failure = new Failure(known ? ended.details : `${address}: ${status[ended.code]}: ${ended.details}`);
    failure.#isTimeout = ended.code === status.DEADLINE_EXCEEDED;
    if (known) {
      failure.reason = info.reason as Reason;
      failure.metadata = info.metadata;
      if (info.metadata.other_cluster) failure.message = `${address}: ${failure.message}`;
      failure.retryable = known.retryable;
      failure.noSideEffects = known.noSideEffects;
      failure.retryDelayMs = retry?.retryDelay ? durationMs(retry.retryDelay) : 0;
    } else if (ended.details.startsWith(TOO_LARGE)) {
      failure.message = `${address}: a proxy has refused the request as too large (HTTP status 413); raise its limit for request bodies`;
      failure.reason = 'LIMIT_EXCEEDED';
      failure.retryable = false;
    } else {
      failure.retryable = !NOT_EXECUTED.has(ended.code);
      failure.noSideEffects = !failure.retryable || NOT_CONNECTED.test(ended.details);
    }
    return failure;
  }

  /** Keeps the cause of the previous attempt if this one has only run out of time, or has met a node that is down. */
  after(previous: Failure | undefined): this {
    if (previous && this.#isTimeout) this.#cause = previous.#isTimeout ? previous.#cause : previous.message;
    if (previous && this.reason === 'UNSPECIFIED') this.#answered = previous.reason === 'UNSPECIFIED' ? previous.#answered : previous;
    return this;
  }

  /** Returns the error of a call that ends with this attempt. `maybeApplied`: any attempt may have changed data. */
  toError(maybeApplied: boolean): MillstreamError {
    const { reason, metadata, retryable, retryDelayMs } = this;
    const answered = retryable ? this.#answered : undefined;
    // That says more than the failed connections to the client's own cluster.
    if (answered?.metadata.other_cluster) return answered.toError(maybeApplied);
    let message = this.#cause ? `${this.message}; before that: ${this.#cause}` : this.message;
    if (answered?.reason === 'NO_LEADER') message += '; a node knew no leader: check that a majority of the nodes runs';
    if (retryDelayMs > 1000) message += `; try again in ${Math.ceil(retryDelayMs / 1000)} s`;
    if (maybeApplied && (retryable || INCONCLUSIVE.has(reason))) return new OutcomeUnknownError(message, reason, metadata);
    return retryable ? new UnavailableError(message, reason, metadata) : refusal(message, reason, metadata);
  }

  /** The pause before the next attempt. It is random, so that clients do not retry together, and shorter than an election. */
  pauseMs(earlierFailures: number): number {
    return Math.max(this.retryDelayMs, backoffMs(earlierFailures, BACKOFF_MS_MAX));
  }
}

/** The pause before the next attempt to add to a full stream. Each attempt is an entry of the log. */
export function fullPauseMs(earlierRefusals: number): number {
  return backoffMs(earlierRefusals, 500);
}

function backoffMs(earlierAttempts: number, maxMs: number): number {
  return (Math.min(10 * 2 ** earlierAttempts, maxMs) * (1 + Math.random())) / 2;
}

function detailsOf({ metadata }: StatusObject): { info?: ErrorInfo; retry?: RetryInfo } {
  const [trailer] = metadata.get('grpc-status-details-bin');
  if (!Buffer.isBuffer(trailer)) return {};
  try {
    const { details } = fromBinary(StatusSchema, trailer);
    return {
      info: details.map((detail) => anyUnpack(detail, ErrorInfoSchema)).find(Boolean),
      retry: details.map((detail) => anyUnpack(detail, RetryInfoSchema)).find(Boolean),
    };
  } catch {
    // The trailer does not come from a node.
    return {};
  }
}
