// Checks ids, fields and other arguments, and converts them to and from messages.

import { isDate, isUint8Array } from 'node:util/types';
import { create } from '@bufbuild/protobuf';
import * as check from './check.js';
import { invalid } from './errors.js';
import * as pb from './gen/millstream/v1/common_pb.js';
import type { GroupPosition } from './gen/millstream/v1/consumer_group_service_pb.js';
import { ScheduleIdempotencySchema, type ScheduleRequest } from './gen/millstream/v1/delivery_service_pb.js';
import { IdempotencySchema, type Idempotency } from './gen/millstream/v1/stream_service_pb.js';
import type { AppendOptions, Due, EntryId, Fields, IdempotencyKey, ScheduleOptions, Threshold, Value } from './types.js';

const UINT64_MAX = 2n ** 64n - 1n;

export function optional<T, U>(value: T | undefined, convert: (value: T) => U): U | undefined {
  return value === undefined ? undefined : convert(value);
}

export function toId(field: string, id: EntryId): pb.EntryId {
  const [ms, seq] = /^\d{1,20}-\d{1,20}$/.test(check.text(field, id)) ? id.split('-').map(BigInt) : [];
  if (ms === undefined || seq === undefined || ms > UINT64_MAX || seq > UINT64_MAX) {
    throw invalid(field, "must be an id such as '1767225600000-0'");
  }
  return create(pb.EntryIdSchema, { ms, seq });
}

export function toIds(field: string, ids: readonly EntryId[]): pb.EntryId[] {
  return check.list(field, ids).map((id) => toId(field, id));
}

export function fromId(id: Pick<pb.EntryId, 'ms' | 'seq'> | undefined): EntryId {
  return id ? `${id.ms}-${id.seq}` : '0-0';
}

export function bound(kind: 'inclusive' | 'exclusive', id: pb.EntryId | undefined): pb.IdBound | undefined {
  return id && create(pb.IdBoundSchema, { bound: { case: kind, value: id } });
}

export function toBound(field: string, id: EntryId | undefined): pb.IdBound | undefined {
  return id === undefined ? undefined : bound('inclusive', toId(field, id));
}

/** Checks a value, and returns one that cannot change any more. */
function toFixed(field: string, value: Value): string | Buffer {
  if (typeof value === 'string') return check.text(field, value);
  // A copy, because the caller may reuse the buffer before the request is encoded.
  if (isUint8Array(value)) return Buffer.from(value);
  if (typeof value === 'bigint' || Number.isFinite(value)) return String(value);
  throw invalid(field, 'must be a string, a finite number, a bigint or a Uint8Array; jsonFields() stores other values');
}

export function toBytes(field: string, value: Value): Buffer {
  const fixed = toFixed(field, value);
  return typeof fixed === 'string' ? Buffer.from(fixed) : fixed;
}

/** Returns a view of the bytes, not a copy. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

export function fromBytes(bytes: Uint8Array): string {
  return asBuffer(bytes).toString();
}

export function toFields(fields: Fields): pb.Field[] {
  return convertFields(fields, toBytes).map((field) => create(pb.FieldSchema, field));
}

/** Like `toFields`, but texts are not encoded yet. */
export function toFixedFields(fields: Fields): { name: string | Buffer; value: string | Buffer }[] {
  return convertFields(fields, toFixed);
}

function convertFields<T>(fields: Fields, convert: (field: string, value: Value) => T): { name: T; value: T }[] {
  if (typeof fields !== 'object' || fields === null) throw invalid('fields', 'must be an object, or pairs of name and value');
  const converted = [];
  for (const pair of Symbol.iterator in fields ? fields : Object.entries(fields)) {
    if (!Array.isArray(pair) || pair.length !== 2) throw invalid('fields', 'each element must be a pair of name and value');
    converted.push({ name: convert('fields', pair[0]), value: convert(`fields.${String(pair[0])}`, pair[1]) });
  }
  if (converted.length === 0) throw invalid('fields', 'at least one is needed');
  return converted;
}

export function toStream(stream: string): { stream: string } {
  return { stream: check.text('stream', stream) };
}

export function toGroup(stream: string, group: string): { stream: string; group: string } {
  return { ...toStream(stream), group: check.text('group', group) };
}

export function toKey(key: string): { key: string } {
  return { key: check.text('key', key) };
}

export function toNames(names: readonly (string | Uint8Array)[]): Buffer[] {
  return check.list('names', names).map((name) => toBytes('names', name));
}

export function toPosition(after: EntryId): Pick<GroupPosition, 'position'> {
  return { position: after === '$' ? { case: 'end', value: true } : { case: 'after', value: toId('after', after) } };
}

export function toAppend(
  stream: string, fields: Fields, { maxLength, idempotency, ifKeyLastId }: AppendOptions,
): { stream: string; fields: pb.Field[]; trim?: pb.TrimPolicy; idempotency?: Idempotency; ifKeyLastId?: pb.EntryId } {
  return {
    ...toStream(stream),
    fields: toFields(fields),
    trim: maxLength === undefined ? undefined : toTrim({ maxLength }),
    idempotency: optional(idempotency, toIdempotency),
    ifKeyLastId: ifKeyLastId === undefined ? undefined : toId('ifKeyLastId', ifKeyLastId),
  };
}

export function toIdempotency(idempotency: IdempotencyKey): Idempotency {
  const { producer, key } = check.object('idempotency', idempotency, ['producer', 'key']);
  return create(IdempotencySchema, {
    producerId: Buffer.from(check.text('idempotency.producer', producer)),
    keyChoice: { case: 'key', value: Buffer.from(check.text('idempotency.key', key)) },
  });
}

export function toTrim(threshold: Threshold): pb.TrimPolicy {
  const { maxLength, minId } = check.object('threshold', threshold, ['maxLength', 'minId']);
  if ((maxLength === undefined) === (minId === undefined)) throw invalid('threshold', 'needs either maxLength or minId');
  return create(pb.TrimPolicySchema, {
    threshold: minId === undefined
      ? { case: 'maxLength', value: check.uint64('maxLength', maxLength) }
      : { case: 'minId', value: toId('minId', minId) },
  });
}

export function toSchedule(
  stream: string, fields: Fields, due: Due, { name, keepDue = false, idempotency }: ScheduleOptions,
): Omit<ScheduleRequest, '$typeName'> {
  if (name === '') throw invalid('name', 'must not be empty');
  const key = optional(idempotency, toIdempotency);
  const { delayMs, at } = check.object('due', due, ['delayMs', 'at']);
  if ((delayMs === undefined) === (at === undefined)) throw invalid('due', 'needs either delayMs or at');
  if (at !== undefined && !(isDate(at) && at.getTime() >= 0)) throw invalid('at', 'must be a valid Date from 1970 on');
  return {
    ...toStream(stream),
    fields: toFields(fields),
    due: at ? { case: 'unixMs', value: BigInt(at.getTime()) } : { case: 'delayMs', value: check.uint64('delayMs', delayMs) },
    name: check.text('name', name ?? ''),
    keepDue: check.boolean('keepDue', keepDue),
    idempotency: key && create(ScheduleIdempotencySchema, { producerId: key.producerId, keyChoice: key.keyChoice }),
  };
}
