// Checks of arguments. JavaScript callers have no compiler, and protobuf would turn a missing value into an empty one.

import { invalid } from './errors.js';

/** A longer timer of Node.js would fire at once. This leaves room for the time that `tail` adds. */
export const TIMER_MS_MAX = 2_000_000_000;

export function text(field: string, value: unknown): string {
  if (typeof value !== 'string') throw invalid(field, 'must be a string');
  // UTF-8 cannot represent it, so different strings would become equal.
  if (!value.isWellFormed()) throw invalid(field, 'contains half of a surrogate pair');
  return value;
}

export function boolean(field: string, value: unknown): boolean {
  if (typeof value !== 'boolean') throw invalid(field, 'must be true or false');
  return value;
}

export function integer(field: string, value: unknown, min: number, max = Number.MAX_SAFE_INTEGER): number {
  if (typeof value !== 'number' || !Number.isInteger(value) || value < min || value > max) {
    throw invalid(field, `must be an integer from ${min} to ${max}`);
  }
  return value;
}

export function uint64(field: string, value: unknown): bigint {
  return BigInt(integer(field, value, 0));
}

export function list<T>(field: string, value: readonly T[]): T[] {
  if (!Array.isArray(value)) throw invalid(field, 'must be an array');
  return Array.from<T>(value);
}

/** Refuses unknown properties: a misspelt `key` or `ifLastId` would silently remove a guarantee. */
export function object<T extends object>(field: string, value: T, known: readonly string[]): T {
  if (Object.prototype.toString.call(value) !== '[object Object]') throw invalid(field, 'must be a plain object');
  for (const name of Object.keys(value)) {
    if (!known.includes(name)) throw invalid(`${field}.${name}`, `is unknown; expected one of ${known.join(', ')}`);
  }
  return value;
}

/** Checks the last argument of a call, which can have `signal` and the properties in `others`. */
export function options<T extends { signal?: AbortSignal }>(value: T, ...others: (keyof T & string)[]): T {
  const { signal } = object('options', value, [...others, 'signal']);
  if (signal !== undefined && !(signal instanceof AbortSignal)) throw invalid('signal', 'must be an AbortSignal');
  return value;
}
