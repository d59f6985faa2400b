import { asBuffer, fromBytes, fromId, toBytes } from './convert.js';
import type * as pb from './gen/millstream/v1/common_pb.js';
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

  /** Returns the bytes of the first field with this name. */
  buffer(name: string | Uint8Array): Buffer | undefined {
    const wanted = toBytes('name', name);
    const field = this.#raw.find((candidate) => wanted.equals(candidate.name));
    return field && asBuffer(field.value);
  }
}
