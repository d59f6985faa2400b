import { fromBinary } from '@bufbuild/protobuf';
import { asBuffer, fromBytes, fromId, toBytes } from './convert.js';
import { readEntry } from './entry-reader.js';
import { DecodeError } from './errors.js';
import * as pb from './gen/millstream/v1/common_pb.js';
import { decode, ORIGIN } from './json.js';
import type { EntryId } from './types.js';

/** An entry of a stream. */
export class Entry {
  readonly id: EntryId;
  /** The fields as UTF-8 text. A repeated name has its first value, as in the filter of a policy. */
  readonly fields: Readonly<Record<string, string>>;
  /** The fields, or the whole encoded entry until they are needed. */
  #source: readonly pb.Field[] | Buffer;

  /** @internal */
  constructor(entry: Buffer | { id?: pb.EntryId; fields: readonly pb.Field[] }) {
    let texts: Record<string, string> = {};
    const add = (name: string, value: string): void => {
      if (!(name in texts)) texts[name] = value;
      // An assignment would fail for an inherited name, such as `__proto__`.
      else if (!Object.hasOwn(texts, name)) texts = { ...texts, [name]: value };
    };
    if (Buffer.isBuffer(entry)) {
      this.id = readEntry(entry, add);
      this.#source = entry;
    } else {
      for (const { name, value } of entry.fields) add(fromBytes(name), fromBytes(value));
      this.id = fromId(entry.id);
      this.#source = entry.fields;
    }
    this.fields = texts;
  }

  get #raw(): readonly pb.Field[] {
    if (Buffer.isBuffer(this.#source)) this.#source = fromBinary(pb.EntrySchema, this.#source).fields;
    return this.#source;
  }

  /** All fields in their order, as bytes. `append` accepts them. */
  get raw(): [name: Buffer, value: Buffer][] {
    return this.#raw.map(({ name, value }) => [asBuffer(name), asBuffer(value)]);
  }

  /**
   * Returns the object that `jsonFields` or another of our libraries has stored, without the fields that the server adds.
   * Only `check` verifies the type: pass a function that returns the object or throws, such as `schema.parse` of zod.
   *
   * The fields of Redis clients count as strings. If the `issues` of the error of `check` refuse the type of such a string, and it is the
   * JSON of an object, an array, a number or a boolean, `check` is called again with that value. Throws DecodeError.
   */
  decode<T = Record<string, unknown>>(check?: (value: unknown) => T): T {
    try {
      return decode(this.#raw, check ?? ((value) => value as T));
    } catch (cause) {
      const error = new DecodeError(`cannot decode entry ${this.id}: ${cause instanceof Error ? cause.message : String(cause)}`);
      throw Object.assign(error, { cause });
    }
  }

  /** Returns the bytes of the first field with this name. */
  buffer(name: string | Uint8Array): Buffer | undefined {
    const wanted = toBytes('name', name);
    const field = this.#raw.find((candidate) => wanted.equals(candidate.name));
    return field && asBuffer(field.value);
  }
}

/** `id` is that in the dead-letter stream, and `fields` are those of the original entry. */
export class DeadLetter extends Entry {
  readonly stream: string;
  readonly originalId: EntryId;
  readonly group: string;
  /** The last one. Empty if there was none. */
  readonly consumer: string;
  readonly deliveryCount: number;
  readonly reason: string;

  /** @internal */
  constructor({ id, fields }: pb.Entry) {
    super({ id, fields: fields.slice(0, -ORIGIN.length) });
    const origin = (index: number): string => fromBytes(fields.at(index - ORIGIN.length)!.value);
    this.stream = origin(0);
    this.originalId = origin(1);
    this.group = origin(2);
    this.consumer = origin(3);
    this.deliveryCount = Number(origin(4));
    this.reason = origin(5);
  }
}

/** @internal */
export function isDeadLetter({ fields }: pb.Entry): boolean {
  return fields.length >= ORIGIN.length && fields.slice(-ORIGIN.length).every(({ name }, index) => fromBytes(name) === ORIGIN[index]);
}
