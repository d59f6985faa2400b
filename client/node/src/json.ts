// Entries from and to objects, in the form that all our libraries share (docs/reference/libraries.md).

import { isUtf8 } from 'node:buffer';
import { isDate } from 'node:util/types';
import { fromBytes, toFields } from './convert.js';
import { invalid } from './errors.js';
import type * as pb from './gen/millstream/v1/common_pb.js';
import { mistypedProperties } from './schemas.js';

/** The field that names the properties whose values are JSON. All others are text. A name without a field stands for null. */
const JSON_FIELDS = 'json-fields';
/** @internal The last fields of a dead letter. */
export const ORIGIN = ['stream', 'id', 'group', 'consumer', 'deliveries', 'reason'].map((name) => `dead-letter-${name}`);
const NOT_PROPERTIES = new Set([JSON_FIELDS, 'traceparent', 'tracestate', 'schedule-name', 'schedule-planned', 'schedule-missed', ...ORIGIN]);

/**
 * Returns the fields that store an object with its types, for `Entry.decode`. Each property is a field, so filters and ordering keys
 * see it; one that is null or undefined has none. Values are converted as by JSON.stringify. Throws InvalidArgumentError.
 */
export function jsonFields<T extends object>(value: T): Record<string, string> {
  let properties: unknown;
  try {
    properties = JSON.parse(JSON.stringify(value, refuseLoss));
  } catch (error) {
    throw invalid('fields', (error as Error).message);
  }
  if (typeof properties !== 'object' || properties === null || Array.isArray(properties)) throw invalid('fields', 'must be an object');
  for (const name of NOT_PROPERTIES) if (name in properties) throw invalid('fields', `the name ${name} is reserved`);
  const entries = Object.entries(properties as Record<string, unknown>);
  const names = entries.filter(([, content]) => typeof content !== 'string').map(([name]) => name);
  const fields = entries
    .filter(([, content]) => content !== null)
    .map(([name, content]) => [name, typeof content === 'string' ? content : JSON.stringify(content)]);
  if (names.length > 0 || fields.length === 0) fields.push([JSON_FIELDS, JSON.stringify(names)]);
  return Object.fromEntries(fields) as Record<string, string>;
}

/** @internal A hash keeps the fields that a write leaves out, so there a property that is null must replace the earlier value. */
export function withNulls(fields: pb.Field[]): pb.Field[] {
  const values = new Map(fields.map(({ name, value }) => [fromBytes(name), value]));
  const listed = values.get(JSON_FIELDS);
  const names: unknown = listed && isValue(fromBytes(listed)) ? JSON.parse(fromBytes(listed)) : [];
  if (!Array.isArray(names)) return fields;
  const nulls = names.filter((name): name is string => typeof name === 'string' && !values.has(name));
  return [...fields, ...nulls.flatMap((name) => toFields([[name, 'null']]))];
}

/** JSON.stringify would silently store null or another object for these. */
function refuseLoss(this: Record<string, unknown>, name: string, value: unknown): unknown {
  // `value` is the result of toJSON.
  if (ArrayBuffer.isView(this[name])) throw new Error(`${name || 'the value'} has bytes; store them as a string, such as base64`);
  const becomesNull = (typeof value === 'number' && !Number.isFinite(value)) || (value === null && isDate(this[name]));
  if (value instanceof Map || value instanceof Set || becomesNull) {
    throw new Error(`${name || 'the value'} cannot be stored as JSON`);
  }
  return value;
}

/** Other languages have integers of 64 bits, which JSON.parse would silently round. */
function hasInexactInteger(json: string): boolean {
  if (!/\d{16}/.test(json)) return false;
  const numbers = json.replace(/\\./g, '').replace(/"[^"]*"/g, '').match(/[\d.eE+-]+/g) ?? [];
  return numbers.some((text) => /^-?\d{16,}$/.test(text) && String(Number(text)) !== text);
}

function parse(name: string, text: string): unknown {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch {
    throw new Error(`the field ${name} is not JSON`);
  }
  if (hasInexactInteger(text)) throw new Error(`the field ${name} has an integer that a number cannot hold; store it as a string`);
  return parsed;
}

/** Whether a text is the JSON of an object, an array, a number or a boolean. */
function isValue(text: string): boolean {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'boolean' || Number.isFinite(value) || (typeof value === 'object' && value !== null);
  } catch {
    return false;
  }
}

/** @internal Returns the result of `check` for the object in an entry. Throws an error that says why there is none. */
export function decode<T>(fields: readonly pb.Field[], check: (value: unknown) => T): T {
  const texts = new Map<string, string>();
  for (const { name: bytes, value } of fields) {
    const name = fromBytes(bytes);
    if (texts.has(name) || (NOT_PROPERTIES.has(name) && name !== JSON_FIELDS)) continue;
    if (!isUtf8(value)) throw new Error(`the field ${name} is not UTF-8`);
    texts.set(name, fromBytes(value));
  }
  const listed = parse(JSON_FIELDS, texts.get(JSON_FIELDS) ?? '[]');
  if (!Array.isArray(listed) || !listed.every((name) => typeof name === 'string')) throw new Error(`${JSON_FIELDS} is not a list of names`);
  texts.delete(JSON_FIELDS);
  const properties = new Map<string, unknown>(texts);
  let jsonNames = [...new Set(listed)].filter((name) => !NOT_PROPERTIES.has(name));
  // Redis clients name no JSON fields, so the schema tells which of the other texts it does not want as strings.
  for (;;) {
    for (const name of jsonNames) {
      properties.set(name, parse(name, texts.get(name) ?? 'null'));
      texts.delete(name);
    }
    try {
      return check(Object.fromEntries(properties));
    } catch (error) {
      jsonNames = mistypedProperties(error).filter((name) => isValue(texts.get(name) ?? ''));
      if (jsonNames.length === 0) throw error;
    }
  }
}
