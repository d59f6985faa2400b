import type { MessageInitShape } from '@bufbuild/protobuf';
import * as check from './check.js';
import { fromId, toAppend, toGroup, toId, toIds, toSchedule, toStream, toTrim } from './convert.js';
import { OutcomeUnknownError } from './errors.js';
import type * as pb from './gen/millstream/v1/batch_service_pb.js';
import type { AppendOptions, Due, EntryId, Fields, Threshold } from './types.js';

/** @internal */
export type Operation = MessageInitShape<typeof pb.BatchOperationSchema>;

/** @internal Unlike the class, it is the same in all copies of the package. */
export const IS_BATCH = Symbol.for('millstream.Batch');

/**
 * Up to 10,000 operations that are applied in their order, all or none. Pass it to `Client.commit`, or return it from a handler.
 * Each method adds the call of the same name in `Client`, or throws InvalidArgumentError.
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
  append(stream: string, fields: Fields, options: Pick<AppendOptions, 'maxLength'> | Pick<AppendOptions, 'idempotency'> = {}): this {
    const { maxLength, idempotency } = check.object<AppendOptions>('options', options, ['maxLength', 'idempotency']);
    return this.#add({ operation: { case: 'append', value: toAppend(stream, fields, maxLength, idempotency) } });
  }

  /** Its result is the ticket. */
  schedule(stream: string, fields: Fields, due: Due): this {
    return this.#add({ operation: { case: 'schedule', value: toSchedule(stream, fields, due) } });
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

  #add(operation: Operation): this {
    this.operations.push(operation);
    return this;
  }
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
    default: throw new OutcomeUnknownError('the response has the result of another operation');
  }
}
