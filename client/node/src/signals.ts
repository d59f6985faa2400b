// Abort signals, and waits that they end.

import { AbortError } from './errors.js';

/** npm forwards each signal, so its child gets the signal of a process group twice. */
const REPETITION_MS = 1000;

/** Returns a signal that aborts on the first SIGINT or SIGTERM. After a second, a further one ends the process as usual. */
export function shutdownSignal(): AbortSignal {
  const controller = new AbortController();
  const abort = (): void => {
    setTimeout(() => process.off('SIGINT', abort).off('SIGTERM', abort), REPETITION_MS).unref();
    controller.abort();
  };
  process.on('SIGINT', abort).on('SIGTERM', abort);
  return controller.signal;
}

export function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new AbortError(signal.reason);
}

// Thousands of calls can share a signal, but Node.js warns of more than ten listeners, and searches them linearly.
const callbacks = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls `callback` when the signal aborts, or now if it has. Returns a function that unsubscribes. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal?.aborted) callback();
  if (!signal || signal.aborted) return () => {};
  const subscribed = callbacks.get(signal) ?? new Set();
  if (!callbacks.has(signal)) {
    callbacks.set(signal, subscribed);
    signal.addEventListener('abort', () => subscribed.forEach((call) => call()), { once: true });
  }
  subscribed.add(callback);
  return () => subscribed.delete(callback);
}

/** Waits for a promise that others may share. An abort ends only the wait. */
export function abortable<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    const unsubscribe = onAbort(signal, () => reject(new AbortError(signal.reason)));
    promise.finally(unsubscribe).then(resolve, reject);
  });
}

/** Waits for a promise, but at most `ms` milliseconds. */
export async function within(ms: number, promise: Promise<void>): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  try {
    await Promise.race([promise, new Promise((resolve) => (timer = setTimeout(resolve, Math.max(ms, 0))))]);
  } finally {
    clearTimeout(timer);
  }
}
