// What a value that a handler returns or throws means for its entries.

import { inspect } from 'node:util';
import { isGeneratorObject, isNativeError, isPromise } from 'node:util/types';
import { Batch, IS_BATCH } from './batch.js';
import { DecodeError } from './errors.js';
import { SettleAction } from './gen/millstream/v1/delivery_service_pb.js';
import { Reject, Retry, Wait } from './handler.js';
import type { Outcome } from './subscription.js';

const REASON_LENGTH_MAX = 1024;

export function isError(value: unknown): boolean {
  return value instanceof Error || isNativeError(value);
}

/** Whether the handler has chosen this outcome, which therefore needs no report. */
export function isDeliberate(error: unknown): error is Reject | Retry | Wait {
  return error instanceof Reject || error instanceof Retry || error instanceof Wait;
}

/** The outcome of an entry that is not acknowledged. */
export function outcomeOf(error: unknown): Outcome {
  const reason = reasonOf(error);
  if (error instanceof Wait) return { action: SettleAction.WAIT, reason, delayMs: BigInt(error.delayMs), holdTenant: error.holdTenant };
  if (error instanceof Retry) return { action: SettleAction.FAIL, reason, delayMs: BigInt(error.delayMs) };
  return { action: error instanceof Reject || error instanceof DecodeError ? SettleAction.REJECT : SettleAction.FAIL, reason };
}

/** Tells why an acknowledgement would lose the work in a handler's result, if it would. */
export function problemOf(result: unknown, isBulk: boolean): string | undefined {
  if (isGeneratorObject(result)) return 'returned a generator, whose body would never run';
  if (isBatch(result) && !(result instanceof Batch)) return 'returned a Batch of another copy of millstream-client';
  if (!Array.isArray(result)) return undefined;
  if (result.some(isBatch)) return 'returned an array of batches; add all operations to one Batch';
  if (isBulk && result.some((item) => isError(item) || isRejection(item))) return 'returned an array with errors; pass each to `fail` of its delivery';
  if (isBulk && result.some(isPromise)) return 'returned an array of promises; await them';
  return undefined;
}

/** Recognises a failure among the results of `Promise.allSettled`. */
function isRejection(value: unknown): boolean {
  return typeof value === 'object' && value !== null && 'reason' in value && 'status' in value && value.status === 'rejected';
}

function isBatch(value: unknown): boolean {
  return typeof value === 'object' && value !== null && IS_BATCH in value;
}

function reasonOf(error: unknown): string {
  try {
    let text = error instanceof Error || typeof error === 'string' ? String(error) : inspect(error);
    if (error instanceof Wait || ((isDeliberate(error) || error instanceof DecodeError) && error.message)) text = error.message;
    return text.slice(0, REASON_LENGTH_MAX).toWellFormed();
  } catch {
    return 'the handler threw a value that has no text';
  }
}
