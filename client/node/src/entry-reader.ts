// Reads an encoded millstream.v1.Entry. The general decoder creates a message and two views for each field, which halves a tail's rate.

import { BinaryReader, WireType } from '@bufbuild/protobuf/wire';
import { fromId } from './convert.js';
import type { EntryId } from './types.js';

const tag = (fieldNumber: number, type: WireType): number => (fieldNumber << 3) | type;
const [ID, FIELDS] = [tag(1, WireType.LengthDelimited), tag(2, WireType.LengthDelimited)];
const [MS, SEQ] = [tag(1, WireType.Varint), tag(2, WireType.Varint)];
const [NAME, VALUE] = [tag(1, WireType.LengthDelimited), tag(2, WireType.LengthDelimited)];

/** Passes each field to `add` as text, and returns the id. */
export function readEntry(bytes: Buffer, add: (name: string, value: string) => void): EntryId {
  const reader = new BinaryReader(bytes);
  const id = { ms: 0n, seq: 0n };
  while (reader.pos < reader.len) {
    const part = reader.uint32();
    if (part !== ID && part !== FIELDS) {
      skip(reader, part);
      continue;
    }
    let name = '';
    let value = '';
    for (const end = reader.uint32() + reader.pos; reader.pos < end;) {
      const member = reader.uint32();
      if (part === ID && member === MS) id.ms = reader.uint64() as bigint;
      else if (part === ID && member === SEQ) id.seq = reader.uint64() as bigint;
      else if (part === FIELDS && member === NAME) name = readText(reader, bytes);
      else if (part === FIELDS && member === VALUE) value = readText(reader, bytes);
      else skip(reader, member);
    }
    if (part === FIELDS) add(name, value);
  }
  return fromId(id);
}

function readText(reader: BinaryReader, bytes: Buffer): string {
  const length = reader.uint32();
  const start = reader.pos;
  reader.pos += length;
  if (reader.pos > reader.len) throw new RangeError('an entry is incomplete');
  return bytes.toString(undefined, start, reader.pos);
}

/** A later version of the node may send further fields. */
function skip(reader: BinaryReader, tag: number): void {
  reader.skip(tag & 7, tag >>> 3);
}
