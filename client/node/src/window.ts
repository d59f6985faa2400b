// The number of entries that a worker asks for. Each refill takes a commit, so fast handlers need many entries at hand.

export const WINDOW_ENTRIES_MAX = 10_000;
/** The window doubles if the handlers finish all its entries within this time. */
const FAST_MS = 25;
/** It halves if they need more than this time. */
const SLOW_MS = 100;

export class Window {
  /** The first and smallest size. */
  readonly base: number;
  size: number;
  readonly #max: number;
  /** The entries that were finished in this round, and the time that the worker has needed for them. */
  #finished = 0;
  #busyMs = 0;

  /** Each handler takes up to `bulkSize` entries. A size that the user has `chosen` never changes. */
  constructor(private readonly concurrency: number, bulkSize: number, chosen: number | undefined) {
    this.size = this.base = chosen ?? Math.min(2 * bulkSize * concurrency, WINDOW_ENTRIES_MAX);
    this.#max = chosen ?? Math.min(Math.max(256, 8 * this.base), WINDOW_ENTRIES_MAX);
  }

  /** Records for how long some entries have occupied one of the handlers. */
  record(ms: number, entries: number): void {
    this.#busyMs += ms / this.concurrency;
    this.#finished += entries;
    if (this.#busyMs > SLOW_MS) this.#begin(this.size >> 1);
    else if (this.#finished >= this.size) this.#begin(this.#busyMs < FAST_MS ? 2 * this.size : this.size);
  }

  reset(): void {
    this.#begin(this.base);
  }

  #begin(size: number): void {
    this.size = Math.min(Math.max(size, this.base), this.#max);
    this.#finished = this.#busyMs = 0;
  }
}
