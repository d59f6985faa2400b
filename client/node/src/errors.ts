// The errors of the library.

import type { ErrorReason } from './gen/millstream/v1/errors_pb.js';

/** Why a node refused a call, such as 'GUARD_FAILED'. errors.proto explains each reason and its metadata. */
export type Reason = keyof typeof ErrorReason;

/** The base of all errors. `reason` is 'UNSPECIFIED' if no node gave one. */
export class MillstreamError extends Error {
  constructor(message: string, readonly reason: Reason = 'UNSPECIFIED', readonly metadata: Readonly<Record<string, string>> = {}) {
    super(message);
    this.name = new.target.name;
  }
}

/** The call changed nothing, and a retry would not help. */
export class RefusedError extends MillstreamError {}
/** An argument is invalid or exceeds a limit. */
export class InvalidArgumentError extends RefusedError {}
/** The stream or group does not exist. */
export class NotFoundError extends RefusedError {}
/** `ifLastId` or `ifKeyLastId` does not hold. The present id is in `metadata.last_id` or `metadata.key_last_id`. */
export class ConflictError extends RefusedError {}
/** The request key belongs to another request, or a batch was stored before: `metadata.first_id` is the id of its conditional append. */
export class AlreadyExistsError extends RefusedError {}
/** The user or password is wrong, or the user lacks a permission. */
export class AccessDeniedError extends RefusedError {}
/** No node served the call in time. The call changed nothing. */
export class UnavailableError extends MillstreamError {}
/** `metadata.stream` stayed at its capacity. The call changed nothing, and can be repeated, also with the same key. */
export class StreamFullError extends UnavailableError {}
/** The write may or may not have been applied. */
export class OutcomeUnknownError extends MillstreamError {}
/** The client or producer is closed. The call changed nothing. */
export class ClosedError extends MillstreamError {}
/** Too many entries of a producer have no result yet. The entry was not queued. */
export class QueueFullError extends MillstreamError {}

/** An entry does not fit `Entry.decode`. If a handler throws it, that counts as `Reject`. */
export class DecodeError extends MillstreamError {}

/** A tail has missed entries, because they were trimmed. No entry after `trimmedId` is missing, so another tail can continue there. */
export class TrimmedError extends MillstreamError {
  constructor(readonly trimmedId: string) {
    super(`entries up to ${trimmedId} were trimmed before they were read`);
  }
}

/** The signal of the call aborted; `cause` is its reason. A write that had begun may still be applied. */
export class AbortError extends MillstreamError {
  // Programs recognise an abort by this name, so it must survive a minifier.
  override name = 'AbortError';

  constructor(cause: unknown) {
    super('the call was aborted');
    this.cause = cause;
  }
}

const REFUSALS: Partial<Record<Reason, typeof RefusedError>> = {
  INVALID_ARGUMENT: InvalidArgumentError,
  LIMIT_EXCEEDED: InvalidArgumentError,
  STREAM_NOT_FOUND: NotFoundError,
  GROUP_NOT_FOUND: NotFoundError,
  GUARD_FAILED: ConflictError,
  IDEMPOTENCY_CONFLICT: AlreadyExistsError,
  UNAUTHENTICATED: AccessDeniedError,
  PERMISSION_DENIED: AccessDeniedError,
};

/** The fields of requests whose options have other names. */
const OPTIONS = new Map([['request.key', 'key'], ['unix_ms', 'at'], ['idempotency.producer_id', 'idempotency.producer']]);

/** Returns the most specific error for a reason. Its message names the option instead of the field of the request. */
export function refusal(message: string, reason: Reason, metadata: Record<string, string>): RefusedError {
  const { field } = metadata;
  return new (REFUSALS[reason] ?? RefusedError)(field ? message.replace(field, () => optionOf(field)) : message, reason, metadata);
}

function optionOf(field: string): string {
  const path = field.replace(/^(policy|capacity|recurrence|start)\./, '');
  return OPTIONS.get(field) ?? path.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

/** Returns the error that a node gives for an invalid field. */
export function invalid(field: string, problem: string): InvalidArgumentError {
  return new InvalidArgumentError(`${field}: ${problem}`, 'INVALID_ARGUMENT', { field, problem });
}
