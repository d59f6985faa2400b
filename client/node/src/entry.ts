import { asBuffer, fromBytes, fromId, toBytes } from './convert.js';
import { DecodeError } from './errors.js';
import type * as pb from './gen/millstream/v1/common_pb.js';
import { decode, ORIGIN } from './json.js';
import type { EntryId } from './types.js';

/** An entry of a stream. */
export class Entry {
  readonly id: EntryId;
  /** The fields as UTF-8 text. A repeated name has its first value, as in the filter of a policy. */
  readonly fields: Readonly<Record<string, string>>;
  readonly #raw: readonly pb.Field[];

  /** @internal */
  constructor(id: pb.EntryId | undefined, raw: readonly pb.Field[]) {
    const texts = new Map<string, string>();
    for (const field of raw) {
      const name = fromBytes(field.name);
      if (!texts.has(name)) texts.set(name, fromBytes(field.value));
    }
    this.id = fromId(id);
    // Unlike an assignment, this treats the name `__proto__` like any other.
    this.fields = Object.fromEntries(texts);
    this.#raw = raw;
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
    super(id, fields.slice(0, -ORIGIN.length));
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
