// The limits of a batch that the library puts together.

import { isUint8Array } from 'node:util/types';

export const BATCH_OPERATIONS_MAX = 1000;
/** With the rest of the request, less than the 1 MiB that nginx accepts by default. A larger part is sent alone. */
export const BATCH_BYTES_MAX = 1023 << 10;
/** A tag with a length or a number. */
const FIELD_BYTES = 12;

/** An upper bound for the encoded size of a part of a request. */
export function sizeOf(part: unknown): number {
  if (part === undefined) return 0;
  if (typeof part === 'string') return FIELD_BYTES + Buffer.byteLength(part);
  if (isUint8Array(part)) return FIELD_BYTES + part.length;
  let bytes = FIELD_BYTES;
  if (Array.isArray(part)) {
    for (const element of part) bytes += sizeOf(element);
  } else if (typeof part === 'object') {
    for (const name in part) if (name !== '$typeName' && name !== 'case') bytes += sizeOf(part[name as never]);
  }
  return bytes;
}
