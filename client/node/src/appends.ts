// Encodes the appends of a producer as the operations of a BatchRequest.
//
// The general encoder would convert each text to a buffer, and copy it into a buffer that doubles, and then into the result. With large
// entries, collecting those buffers takes more time than all other work. Here each value is written once, at its final place.

import type { Idempotency } from './gen/millstream/v1/stream_service_pb.js';

type Bytes = string | Uint8Array;

/** The tags of the fields that are written here, all of which have a length. */
const tag = (fieldNumber: number): number => (fieldNumber << 3) | 2;
const [OPERATIONS, APPEND] = [tag(1), tag(1)];
const [STREAM, FIELDS, IDEMPOTENCY] = [tag(1), tag(2), tag(7)];
/** A Field has a name and a value, and an Idempotency has a producer and a key. */
const [FIRST, SECOND] = [tag(1), tag(2)];

const SPARE_BYTES_MAX = 1 << 20;

/** A message of two values. */
class Pair {
  readonly firstBytes: number;
  readonly secondBytes: number;

  constructor(readonly tag: number, readonly first: Bytes, readonly second: Bytes) {
    this.firstBytes = Buffer.byteLength(first);
    this.secondBytes = Buffer.byteLength(second);
  }

  get bytes(): number {
    return framed(this.firstBytes) + framed(this.secondBytes);
  }
}

export class Append {
  readonly pairs: Pair[];
  /** The size of the AppendRequest. */
  readonly requestBytes: number;

  constructor(readonly stream: Uint8Array, fields: readonly { name: Bytes; value: Bytes }[], idempotency: Idempotency | undefined) {
    this.pairs = fields.map(({ name, value }) => new Pair(FIELDS, name, value));
    if (idempotency?.keyChoice.case === 'key') this.pairs.push(new Pair(IDEMPOTENCY, idempotency.producerId, idempotency.keyChoice.value));
    this.requestBytes = this.pairs.reduce((sum, { bytes }) => sum + framed(bytes), framed(stream.length));
  }

  /** Its size in a batch. */
  get bytes(): number {
    return framed(framed(this.requestBytes));
  }
}

/** The buffer of the last batch. V8 collects the whole heap after each 32 MiB of new buffers, so reusing one saves much time. */
let spare: Buffer | undefined;

/** Calls `send` with a function that adds the appends to an encoded BatchRequest. Its result is valid until the next one, or the end. */
export async function withEncoder<T>(appends: readonly Append[], send: (add: (rest: Uint8Array) => Buffer) => Promise<T>): Promise<T> {
  const appendsBytes = appends.reduce((sum, { bytes }) => sum + bytes, 0);
  let buffer = spare;
  spare = undefined;
  try {
    return await send((rest) => {
      if (!buffer || buffer.length < appendsBytes + rest.length) buffer = Buffer.allocUnsafe(appendsBytes + rest.length);
      return encode(appends, rest, buffer);
    });
  } finally {
    if (buffer && buffer.length <= SPARE_BYTES_MAX) spare = buffer;
  }
}

function encode(appends: readonly Append[], rest: Uint8Array, buffer: Buffer): Buffer {
  let at = 0;
  const begin = (tag: number, length: number): void => {
    buffer[at++] = tag;
    for (; length > 0x7f; length >>>= 7) buffer[at++] = length | 0x80;
    buffer[at++] = length;
  };
  const write = (tag: number, value: Bytes, length: number): void => {
    begin(tag, length);
    if (typeof value === 'string') buffer.write(value, at, length);
    else buffer.set(value, at);
    at += length;
  };
  for (const { stream, pairs, requestBytes } of appends) {
    begin(OPERATIONS, framed(requestBytes));
    begin(APPEND, requestBytes);
    write(STREAM, stream, stream.length);
    for (const pair of pairs) {
      begin(pair.tag, pair.bytes);
      write(FIRST, pair.first, pair.firstBytes);
      write(SECOND, pair.second, pair.secondBytes);
    }
  }
  buffer.set(rest, at);
  return buffer.subarray(0, at + rest.length);
}

/** The size of a value with its tag and its length, which takes a byte for each seven bits. */
function framed(bytes: number): number {
  return 1 + Math.ceil((32 - Math.clz32(bytes | 1)) / 7) + bytes;
}
