// The deliveries that a worker holds, and the age of their leases.

import type { EntryId } from './gen/millstream/v1/common_pb.js';
import type { LeasedEntry } from './gen/millstream/v1/delivery_service_pb.js';

/** Up to this number of leases, it costs little to extend all of them often. */
const FEW = 256;
/** A shorter time could pass while an extension is being sent. */
const FRESH_MS_MIN = 100;
/** Further extensions of a lease would only pile up at a node that does not keep up. */
const UNCONFIRMED_MAX = 3;
/** A node also counts the encoding of a field against the window, with at most this size. */
const FIELD_BYTES = 8;

export interface Lease {
  readonly entry: LeasedEntry;
  /** When the lease began or was last extended, as a time of `performance.now`. */
  renewedAt: number;
  /** The number of extensions that this call has not confirmed. */
  unconfirmed: number;
  /** How many of those must be confirmed before a handler starts, because one was so late that it may be refused. */
  doubtful: number;
}

export class Leases {
  /** The lease of the group. */
  durationMs = 0;
  /** An upper bound for the size of all entries in the window. */
  bytes = 0;
  /** By token. */
  readonly #held = new Map<bigint, Lease>();
  /** No lease was renewed before this time. */
  #oldest = Infinity;
  #awakeAt = Infinity;
  /** The last time in which the event loop was blocked. */
  #blocked = { from: 0, until: -Infinity };

  get count(): number {
    return this.#held.size;
  }

  /** The greatest age of a lease at the start of a handler, which may block the event loop for the rest of that lease. */
  get freshMs(): number {
    const usualMs = this.durationMs / 3;
    return this.#held.size <= FEW ? Math.min(usualMs, Math.max(this.durationMs / 20, FRESH_MS_MIN)) : usualMs;
  }

  /** The interval at which `noteAwake` must be called. */
  get tickMs(): number {
    return Math.min(Math.max(this.durationMs / 40, 10), 500);
  }

  /** Records that the event loop runs. */
  noteAwake(now: number): void {
    if (now - this.#awakeAt > 2 * this.tickMs) this.#blocked = { from: this.#awakeAt, until: now };
    this.#awakeAt = now;
  }

  add(entries: LeasedEntry[], now: number): void {
    this.noteAwake(now);
    // The entries may have waited in the socket for as long as the event loop was blocked.
    const renewedAt = now - this.#blocked.until < 2 * this.tickMs ? this.#blocked.from : now;
    for (const entry of entries) {
      this.#held.set(entry.token, { entry, renewedAt, unconfirmed: 0, doubtful: 0 });
      this.bytes += bytesOf(entry);
    }
    this.#oldest = Math.min(this.#oldest, renewedAt);
  }

  get(token: bigint): Lease | undefined {
    return this.#held.get(token);
  }

  /** The deliveries of the entries with these ids. */
  find(ids: readonly EntryId[]): LeasedEntry[] {
    const textOf = (id?: EntryId): string => `${id?.ms}-${id?.seq}`;
    const wanted = new Set(ids.map(textOf));
    return [...this.#held.values()].map(({ entry }) => entry).filter(({ entry }) => wanted.has(textOf(entry?.id)));
  }

  delete(entry: LeasedEntry): void {
    if (this.#held.delete(entry.token)) this.bytes -= bytesOf(entry);
  }

  /** If a lease has reached `ageMs`, calls `extend` for those of at least half that age, so that they share a message. */
  renew(ageMs: number, now: number, extend: (lease: Lease) => void): void {
    if (now - this.#oldest < ageMs) return;
    this.#oldest = Infinity;
    for (const lease of this.#held.values()) {
      if (now - lease.renewedAt >= ageMs / 2) {
        if (lease.unconfirmed < UNCONFIRMED_MAX) {
          lease.unconfirmed++;
          if (now - lease.renewedAt > this.durationMs / 2) lease.doubtful = lease.unconfirmed;
          extend(lease);
        }
        lease.renewedAt = now;
      }
      this.#oldest = Math.min(this.#oldest, lease.renewedAt);
    }
  }

  /** Records that a node has accepted an extension. */
  confirm(lease: Lease): void {
    lease.unconfirmed--;
    if (lease.doubtful > 0) lease.doubtful--;
  }

  /** Records that the extensions of the last call get no answer. */
  callEnded(): void {
    for (const lease of this.#held.values()) lease.unconfirmed = lease.doubtful = 0;
  }
}

function bytesOf({ entry }: LeasedEntry): number {
  return entry?.fields.reduce((bytes, { name, value }) => bytes + FIELD_BYTES + name.length + value.length, 0) ?? 0;
}
