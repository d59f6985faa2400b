import { inspect } from 'node:util';
import { isUint8Array } from 'node:util/types';
import type { MessageInitShape } from '@bufbuild/protobuf';
import * as check from './check.js';
import {
  fromBytes, fromId, toAppend, toBytes, toFields, toGroup, toId, toIds, toKey, toNames, toPosition, toSchedule, toStream, toTrim,
} from './convert.js';
import { OutcomeUnknownError } from './errors.js';
import type * as pb from './gen/millstream/v1/batch_service_pb.js';
import { withNulls } from './json.js';
import type { AppendOptions, Due, EntryId, Fields, ScheduleOptions, Threshold, Value } from './types.js';

/** @internal */
export type Operation = MessageInitShape<typeof pb.BatchOperationSchema>;

/** @internal Unlike the class, it is the same in all copies of the package. */
export const IS_BATCH = Symbol.for('millstream.Batch');

/**
 * Up to 10,000 operations that are applied in their order, all or none. Pass it to `Client.commit`, or return it from a handler.
 * Each method adds an operation, or throws InvalidArgumentError. In tests, compare batches with `assert.deepEqual`.
 */
export class Batch {
  /** @internal */
  readonly [IS_BATCH] = true;
  /** @internal */
  readonly operations: Operation[] = [];
  /** @internal */
  readonly guards: MessageInitShape<typeof pb.GuardSchema>[] = [];

  /** Fails the batch with a ConflictError unless the stream has this last id before it. '0-0': the stream has never had an entry. */
  ifLastId(stream: string, id: EntryId): this {
    this.guards.push({ ...toStream(stream), condition: { case: 'lastId', value: toId('ifLastId', id) } });
    return this;
  }

  /** Its result is the id. */
  append(
    stream: string, fields: Fields,
    options: Pick<AppendOptions, 'maxLength'> | Pick<AppendOptions, 'idempotency'> | Pick<AppendOptions, 'ifKeyLastId'> = {},
  ): this {
    check.object('options', options, ['maxLength', 'idempotency', 'ifKeyLastId']);
    return this.#add({ operation: { case: 'append', value: toAppend(stream, fields, options) } });
  }

  /** Its result is the ticket. */
  schedule(stream: string, fields: Fields, due: Due, options: ScheduleOptions = {}): this {
    check.object('options', options, ['name', 'keepDue', 'idempotency']);
    return this.#add({ operation: { case: 'schedule', value: toSchedule(stream, fields, due, options) } });
  }

  /** Its result is the number of cancelled entries. */
  cancelScheduled(stream: string, tickets: readonly EntryId[]): this {
    return this.#add({ operation: { case: 'cancelScheduled', value: { ...toStream(stream), tickets: toIds('tickets', tickets) } } });
  }

  /** Its result is the number of acknowledged entries. A handler must not add its own entry. */
  ack(stream: string, group: string, ids: readonly EntryId[]): this {
    return this.#add({ operation: { case: 'ack', value: { ...toGroup(stream, group), ids: toIds('ids', ids) } } });
  }

  /** Its result is the number of deleted entries. */
  trim(stream: string, threshold: Threshold): this {
    return this.#add({ operation: { case: 'trim', value: { ...toStream(stream), policy: toTrim(threshold) } } });
  }

  /** Its result is whether the stream existed. */
  deleteStream(stream: string): this {
    return this.#add({ operation: { case: 'deleteStream', value: toStream(stream) } });
  }

  /** Moves a group, as `Client.setGroupPosition` does. Its result is true. */
  setGroupPosition(stream: string, group: string, after: EntryId): this {
    return this.#add({ operation: { case: 'setGroupPosition', value: { ...toGroup(stream, group), position: toPosition(after) } } });
  }

  /** Sets a string, which is deleted after `ttlMs`. A key of another type is refused. Its result is true. */
  setString(key: string, value: Value, options: { ttlMs?: number } = {}): this {
    const { ttlMs } = check.object('options', options, ['ttlMs']);
    const request = { ...toKey(key), value: toBytes('value', value), ttlMs: BigInt(ttlMs === undefined ? 0 : check.integer('ttlMs', ttlMs, 1)) };
    return this.#add({ operation: { case: 'setString', value: request } });
  }

  /** Sets up to 10,000 fields of a hash, and keeps the others. Its result is the number of new fields. */
  setHashFields(key: string, fields: Fields): this {
    return this.#add({ operation: { case: 'setHashFields', value: { ...toKey(key), fields: withNulls(toFields(fields)) } } });
  }

  /** Its result is the number of deleted fields. */
  deleteHashFields(key: string, names: readonly (string | Uint8Array)[]): this {
    return this.#add({ operation: { case: 'deleteHashFields', value: { ...toKey(key), names: toNames(names) } } });
  }

  /** Deletes a key of any type, also a stream. Its result is whether the key existed. */
  deleteKey(key: string): this {
    return this.deleteStream(check.text('key', key));
  }

  /** Its conditions and operations as text, for people. */
  toString(): string {
    const parts = [...this.guards, ...this.operations.map(({ operation }) => operation)];
    return `Batch ${inspect(readable(parts), { depth: null, breakLength: 120 })}`;
  }

  /** @internal */
  [inspect.custom](): string {
    return this.toString();
  }

  #add(operation: Operation): this {
    this.operations.push(operation);
    return this;
  }
}

/** Shows bytes as text, and omits what only protobuf needs. */
function readable(value: unknown): unknown {
  if (isUint8Array(value)) return fromBytes(value);
  if (Array.isArray(value)) return value.map(readable);
  if (typeof value !== 'object' || value === null) return value;
  if ('case' in value && 'value' in value) return { [String(value.case)]: readable(value.value) };
  const properties = Object.entries(value).filter(([name, content]) => name !== '$typeName' && content !== undefined);
  return Object.fromEntries(properties.map(([name, content]) => [name, readable(content)]));
}

/** @internal */
export function fromResult({ result }: pb.BatchResult): EntryId | number | boolean {
  switch (result.case) {
    case 'append': return fromId(result.value.id);
    case 'schedule': return fromId(result.value.ticket);
    case 'cancelScheduled': return Number(result.value.cancelled);
    case 'ack': return Number(result.value.acknowledged);
    case 'trim': return Number(result.value.trimmed);
    case 'deleteStream': return result.value.deleted;
    case 'setGroupPosition': case 'setString': return true;
    case 'setHashFields': return Number(result.value.added);
    case 'deleteHashFields': return Number(result.value.deleted);
    default: throw new OutcomeUnknownError('the response has the result of another operation');
  }
}
