// Checks the settings of streams and groups, and converts them to and from messages. The descriptors supply the fields.

import { isUtf8 } from 'node:buffer';
import { isUint8Array } from 'node:util/types';
import { create, ScalarType, type DescField, type DescMessage, type Message } from '@bufbuild/protobuf';
import * as check from './check.js';
import { asBuffer, fromBytes, fromId, toBytes, toId } from './convert.js';
import { invalid } from './errors.js';
import * as common from './gen/millstream/v1/common_pb.js';
import * as patterns from './gen/millstream/v1/defaults_service_pb.js';
import * as pb from './gen/millstream/v1/delivery_service_pb.js';
import * as streams from './gen/millstream/v1/stream_service_pb.js';
import type {
  Capacity, CapacityInfo, Compaction, CompactionInfo, Condition, Defaults, EntryId, PatternDefaults, Policy, PolicyChanges, PolicyInfo,
  StreamChanges, StreamSettings,
} from './types.js';

type Properties = Record<string, unknown>;

/** The names by their numbers, without the unspecified value. */
const REFERENCES = new Map(common.ReferencesSchema.values.slice(1).map(({ number, localName }) => [number, localName.toLowerCase()]));

export const POLICY_OPTIONS = names(pb.PolicySchema.fields) as (keyof Policy)[];

/** Returns the settings in a request of ConfigureStream. */
export function toChanges(changes: StreamChanges): Properties {
  const others = ['stream', 'createStream', 'request'];
  const settings = streams.ConfigureStreamRequestSchema.fields.filter((field) => !others.includes(field.localName));
  return toProperties(settings, 'changes', changes, '');
}

export function toPattern(pattern: string | Uint8Array): Buffer {
  return toBytes('pattern', isUint8Array(pattern) ? pattern : check.text('pattern', pattern));
}

export function toDefaults(defaults: Defaults): patterns.Defaults {
  return toMessage(patterns.DefaultsSchema, 'defaults', defaults, '') as patterns.Defaults;
}

export function toCapacity(capacity: Capacity): streams.Capacity {
  return toMessage(streams.CapacitySchema, 'capacity', capacity, '') as streams.Capacity;
}

export function toCompaction(compaction: Compaction): streams.Compaction {
  return toMessage(streams.CompactionSchema, 'compaction', compaction, '') as streams.Compaction;
}

export function toPolicy(policy: Policy): pb.Policy {
  return toMessage(pb.PolicySchema, 'policy', policy, '') as pb.Policy;
}

export function toUpdate(changes: PolicyChanges): { policy: pb.Policy; update: pb.PolicyOption[] } {
  check.object('changes', changes, POLICY_OPTIONS);
  const changed = pb.PolicySchema.fields.filter((field) => changes[field.localName as keyof Policy] !== undefined);
  // An option has the number of its field.
  const update = changed.map((field) => field.number);
  // With an empty list, the server would replace the whole policy.
  if (update.length === 0) throw invalid('changes', 'at least one option is needed');
  return { policy: toPolicy(present(changes) as Policy), update };
}

function names(fields: DescField[]): string[] {
  return fields.map((field) => field.localName);
}

function toMessage(schema: DescMessage, name: string, object: unknown, prefix: string): Message {
  return create(schema, toProperties(schema.fields, name, object, prefix));
}

/** Errors call the object `name`, and put `prefix` before the names of its properties. */
function toProperties(fields: DescField[], name: string, object: unknown, prefix: string): Properties {
  const properties = check.object(name, object as Properties, names(fields));
  const message: Properties = {};
  for (const field of fields) {
    const path = prefix + field.localName;
    const value = properties[field.localName];
    const isRequired = field.fieldKind === 'scalar' && !field.proto.proto3Optional;
    if (value === undefined && !isRequired) continue;
    message[field.localName] = field.fieldKind === 'list'
      ? check.list(path, value as unknown[]).map((element) => toValue(field, path, element))
      : toValue(field, path, value);
  }
  return message;
}

function toValue(field: DescField, path: string, value: unknown): unknown {
  if (field.message === pb.FieldConditionSchema) return toCondition(value as Condition);
  if (field.message === common.EntryIdSchema) return toId(path, value as EntryId);
  if (field.enum === common.ReferencesSchema) return toReferences(path, value);
  if (field.message) return toMessage(field.message, path, value, `${path}.`);
  switch (field.scalar) {
    case ScalarType.UINT64: return check.uint64(path, value);
    case ScalarType.UINT32: return check.integer(path, value, 0, 2 ** 32 - 1);
    case ScalarType.STRING: return check.text(path, value);
    case ScalarType.BYTES: return Buffer.from(check.text(path, value));
    default: return check.boolean(path, value);
  }
}

function toReferences(path: string, value: unknown): number {
  for (const [number, name] of REFERENCES) if (name === value) return number;
  throw invalid(path, `must be one of ${[...REFERENCES.values()].join(', ')}`);
}

function toCondition(condition: Condition): pb.FieldCondition {
  check.object('filter', condition, ['field', 'equals', 'oneOf', 'prefix', 'exists']);
  const message = create(pb.FieldConditionSchema, { field: Buffer.from(check.text('filter.field', condition.field)) });
  if (Object.keys(condition).length !== 2) {
    throw invalid('filter', 'a condition needs exactly one of equals, oneOf, prefix and exists');
  }
  if ('equals' in condition) {
    message.test = { case: 'equals', value: toBytes('filter.equals', condition.equals) };
  } else if ('prefix' in condition) {
    message.test = { case: 'prefix', value: toBytes('filter.prefix', condition.prefix) };
  } else if ('oneOf' in condition) {
    const values = check.list('filter.oneOf', condition.oneOf).map((value) => toBytes('filter.oneOf', value));
    message.test = { case: 'oneOf', value: create(pb.FieldValuesSchema, { values }) };
  } else {
    if (condition.exists !== true) throw invalid('filter.exists', 'must be true');
    message.test = { case: 'exists', value: true };
  }
  return message;
}

export function fromStreamSettings({ config }: { config?: streams.StreamConfig }): StreamSettings {
  return fromMessage(streams.StreamConfigSchema, config ?? {}) as StreamSettings;
}

export function fromPatternDefaults({ pattern, defaults }: patterns.PatternDefaults): PatternDefaults {
  return { pattern: textOrBytes(pattern), defaults: fromMessage(patterns.DefaultsSchema, defaults ?? {}) };
}

export function fromCapacityInfo(info: streams.GetCapacityResponse): CapacityInfo {
  const { capacity, length, bytes, unfinished, full } = info;
  const limits = fromMessage(streams.CapacitySchema, capacity ?? {}) as Capacity;
  return { capacity: limits, length: Number(length), bytes: Number(bytes), unfinished: Number(unfinished), full };
}

export function fromCompactionInfo(info: streams.GetCompactionResponse): CompactionInfo {
  return fromMessage(streams.GetCompactionResponseSchema, { ...info, header: undefined }) as CompactionInfo;
}

export function fromPolicyInfo(info: pb.GetPolicyResponse): PolicyInfo {
  const properties = fromMessage(pb.GetPolicyResponseSchema, { ...info, header: undefined });
  return { policy: undefined, ...properties } as PolicyInfo;
}

/** Leaves out absent fields, empty lists and unspecified references, so that the result can be sent back unchanged. */
function fromMessage(schema: DescMessage, message: Properties): object {
  const object: Properties = {};
  for (const field of schema.fields) {
    const value = message[field.localName];
    if (Array.isArray(value)) {
      if (value.length > 0) object[field.localName] = value.map((element) => fromValue(field, element));
    } else if (value !== undefined) {
      const converted = fromValue(field, value);
      if (converted !== undefined) object[field.localName] = converted;
    }
  }
  return object;
}

function fromValue(field: DescField, value: unknown): unknown {
  if (field.message === pb.FieldConditionSchema) return fromCondition(value as pb.FieldCondition);
  if (field.message === common.EntryIdSchema) return fromId(value as common.EntryId);
  if (field.enum === common.ReferencesSchema) return REFERENCES.get(value as number);
  if (field.message) return fromMessage(field.message, value as Properties);
  if (field.scalar === ScalarType.BYTES) return fromBytes(value as Uint8Array);
  return typeof value === 'bigint' ? Number(value) : value;
}

function textOrBytes(bytes: Uint8Array): string | Uint8Array {
  return isUtf8(bytes) ? fromBytes(bytes) : asBuffer(bytes);
}

function fromCondition({ field: name, test }: pb.FieldCondition): Condition {
  const field = fromBytes(name);
  switch (test.case) {
    case 'equals': return { field, equals: textOrBytes(test.value) };
    case 'prefix': return { field, prefix: textOrBytes(test.value) };
    case 'oneOf': return { field, oneOf: test.value.values.map(textOrBytes) };
    default: return { field, exists: true };
  }
}

/** Returns a copy without the properties that are undefined or null. */
function present<T extends object>(object: T): T {
  return Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined && value !== null)) as T;
}
