// Entries from and to objects, in the form that all our libraries share (docs/reference/libraries.md).

import { isUtf8 } from 'node:buffer';
import { fromBytes } from './convert.js';
import { invalid } from './errors.js';
import type * as pb from './gen/millstream/v1/common_pb.js';

/** The field that names the fields whose values are JSON. All others are text. */
const JSON_FIELDS = 'json-fields';
const NOT_PROPERTIES = new Set([JSON_FIELDS, 'traceparent', 'tracestate']);

/**
 * Returns the fields that store an object with its types, for `Entry.decode`. Each property is a field, so filters and ordering keys
 * see it. Values are converted as by JSON.stringify. Throws InvalidArgumentError.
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
  const fields = entries.map(([name, content]) => [name, typeof content === 'string' ? content : JSON.stringify(content)]);
  if (names.length > 0 || fields.length === 0) fields.push([JSON_FIELDS, JSON.stringify(names)]);
  return Object.fromEntries(fields) as Record<string, string>;
}

/** JSON.stringify would silently store null or another object for these. */
function refuseLoss(this: Record<string, unknown>, name: string, value: unknown): unknown {
  // `value` is the result of toJSON.
  if (ArrayBuffer.isView(this[name])) throw new Error(`${name || 'the value'} has bytes; store them as a string, such as base64`);
  if (value instanceof Map || value instanceof Set || (typeof value === 'number' && !Number.isFinite(value))) {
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

/** @internal Returns the object in an entry. Throws an Error that says why there is none. */
export function decode(fields: readonly pb.Field[]): Record<string, unknown> {
  const values = new Map<string, Uint8Array>();
  for (const field of fields) {
    const name = fromBytes(field.name);
    if (!values.has(name)) values.set(name, field.value);
  }
  const parse = (name: string, isJson: boolean): unknown => {
    const value = values.get(name)!;
    if (!isUtf8(value)) throw new Error(`the field ${name} is not UTF-8`);
    const text = fromBytes(value);
    if (!isJson) return text;
    let parsed: unknown;
    try {
      parsed = JSON.parse(text);
    } catch {
      throw new Error(`the field ${name} is not JSON`);
    }
    if (hasInexactInteger(text)) throw new Error(`the field ${name} has an integer that a number cannot hold; store it as a string`);
    return parsed;
  };
  const listed = values.has(JSON_FIELDS) ? parse(JSON_FIELDS, true) : [];
  if (!Array.isArray(listed)) throw new Error(`${JSON_FIELDS} is not a list of names`);
  const jsonNames = new Set<unknown>(listed);
  const names = [...values.keys()].filter((name) => !NOT_PROPERTIES.has(name));
  return Object.fromEntries(names.map((name) => [name, parse(name, jsonNames.has(name))]));
}
